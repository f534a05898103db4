//! The versions with which a server has run. Pure.

use std::time::SystemTime;

use machine::systemd::LoadTimes;
use node::service_files::version::number_of;
use serde::{Deserialize, Serialize};

/// Each of them can cost a failed start.
const LISTED_MAX: usize = 3;

/// How sure it is that a server can start with a version. The order is that of certainty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Usage {
    /// A running server had these files. A reload that only sends a signal succeeds with any mistake.
    Running,
    /// All servers have started with them, and then served.
    Started,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServedVersion {
    pub id: String,
    pub usage: Usage,
}

/// What the servers of a service prove about files that were last changed at this time.
pub fn usage(servers: &[LoadTimes], changed: SystemTime) -> Option<Usage> {
    let has_started = |server: &LoadTimes| server.started > changed;
    if !servers.iter().any(|server| has_started(server) || server.reloaded.is_some_and(|at| at > changed)) {
        return None;
    }
    Some(if servers.iter().all(has_started) { Usage::Started } else { Usage::Running })
}

/// Newest first, back to the last version with which the servers have started. The oldest one always stays.
pub fn merge(known: &[ServedVersion], more: &[ServedVersion]) -> Vec<ServedVersion> {
    let mut all = [known, more].concat();
    all.sort_by_key(|version| std::cmp::Reverse((number_of(&version.id), version.id.clone(), version.usage)));
    all.dedup_by_key(|version| version.id.clone());
    if let Some(place) = all.iter().position(|version| version.usage == Usage::Started) {
        all.truncate(place + 1);
    }
    if all.len() > LISTED_MAX {
        all.drain(LISTED_MAX - 1..all.len() - 1);
    }
    all
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_a_start_of_all_servers_after_the_change_is_proof() {
        let at = |second| SystemTime::UNIX_EPOCH + Duration::from_secs(second);
        let server = |started, reloaded: Option<u64>| LoadTimes { started: at(started), reloaded: reloaded.map(at) };
        for (servers, expected) in [
            (vec![], None),
            (vec![server(1, Some(4))], None),
            (vec![server(1, Some(6))], Some(Usage::Running)),
            (vec![server(6, None), server(1, None)], Some(Usage::Running)),
            (vec![server(6, None), server(7, None)], Some(Usage::Started)),
        ] {
            assert_eq!(usage(&servers, at(5)), expected, "{servers:?}");
        }
    }

    #[test]
    fn reloads_never_displace_the_last_version_that_has_started() {
        // A "!" marks a version with which the servers have started.
        let list = |text: &str| {
            let version = |word: &str| ServedVersion {
                id: word.trim_end_matches('!').to_owned(),
                usage: if word.ends_with('!') { Usage::Started } else { Usage::Running },
            };
            Vec::from_iter(text.split_whitespace().map(version))
        };
        for (known, more, expected) in [
            ("1!", "2", "2 1!"),
            ("9 8 1!", "10", "10 9 1!"),
            ("3 2 1!", "3!", "3!"),
            ("3!", "3 2 1!", "3!"),
            ("3 2 1", "4", "4 3 1"),
            ("1!", "", "1!"),
        ] {
            assert_eq!(merge(&list(known), &list(more)), list(expected), "{known} + {more}");
        }
    }
}

//! The cluster that `ha.cf` describes: nodes, timeouts and logging, and how each directive is converted.

use std::collections::{BTreeMap, BTreeSet};

use super::directives;
use super::ha_cf::{Entry, parse_switch};
use super::ping;
use super::settings::{Failback, Settings, place, program, seconds};
use super::stonith::is_stonith;
use crate::File;
use crate::report::{Outcome, Report, short};
use model::conf::Edit;
use model::conf::cluster::logging::FACILITIES;
use model::conf::edit::AttributeChanges;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;

/// Heartbeat's own limit.
const NODES_MAX: usize = 100;
/// A shorter token timeout makes a busy node look dead.
const TOKEN_MS_MIN: u64 = 1000;
/// The longest token timeout that Corosync accepts.
const TOKEN_MS_MAX: u64 = 1_000_000_000;
const PING_INTERVAL_MS_MIN: u64 = 200;

/// The nodes in the order of the file, under their new names.
pub(super) fn nodes(entries: &[Entry], renamed: &BTreeMap<String, String>, report: &mut Report) -> Vec<NodeName> {
    let mut nodes = Vec::new();
    let mut seen = BTreeSet::new();
    for entry in entries.iter().filter(|entry| entry.name == "node") {
        for word in entry.words() {
            let old = word.to_lowercase();
            let name = renamed.get(&old).cloned().unwrap_or_else(|| old.clone());
            let is_host = name.len() <= 255
                && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_' | ':'));
            if !is_host {
                let text = sentence!("{name} is not a valid hostname in ha.cf", name = short(&name));
                report.error(place(entry), "node-invalid", text, "use the output of uname -n");
            } else if !seen.insert(name.to_lowercase()) {
                let text = sentence!("the node {name} is listed more than once", name = short(&name));
                report.note(place(entry), "node-twice", text, "used once");
            } else if nodes.len() == NODES_MAX {
                let text = sentence!("a Heartbeat cluster has at most {limit} nodes", limit = NODES_MAX);
                report.error(place(entry), "too-many-nodes", text, "the others are left out");
                return nodes;
            } else {
                nodes.push(NodeName(name));
            }
        }
    }
    nodes
}

/// Reports nodes to be renamed that appear in neither file. Home nodes of groups are included, because they may differ
/// from `ha.cf`.
pub(super) fn check_renamed(
    entries: &[Entry],
    homes: &[&str],
    renamed: &BTreeMap<String, String>,
    report: &mut Report,
) {
    let words = entries.iter().filter(|entry| entry.name == "node").flat_map(Entry::words).map(String::as_str);
    let known: BTreeSet<String> = words.chain(homes.iter().copied()).map(str::to_lowercase).collect();
    for old in renamed.keys().filter(|old| !known.contains(*old)) {
        let text =
            sentence!("{name} cannot be renamed: the imported files contain no node with that name", name = short(old));
        report.error(File::HaCf.whole(), "node-unknown", text, "correct the old name");
    }
}

/// The token timeout that makes corosync detect a dead node after `deadtime`. Detection takes the token timeout plus
/// 1.2 times that for consensus.
fn token_ms(deadtime_ms: u64) -> u64 {
    (deadtime_ms.min(3 * TOKEN_MS_MAX) * 5 / 11).clamp(TOKEN_MS_MIN, TOKEN_MS_MAX)
}

/// How long corosync takes to detect a dead node.
fn detection_ms(token_ms: u64) -> u64 {
    token_ms * 11 / 5
}

fn ping_interval_ms(settings: &Settings, token_ms: u64) -> u64 {
    settings.keepalive_ms.clamp(PING_INTERVAL_MS_MIN, token_ms / 4)
}

fn changes(pairs: &[(&str, &str)]) -> AttributeChanges {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), Some((*value).to_owned()))).collect()
}

/// The edits that give a new cluster the settings of the old one.
pub(super) fn edits(entries: &[Entry], settings: &Settings, nodes: usize) -> Vec<Edit> {
    let token = token_ms(settings.deadtime_ms);
    let interval = ping_interval_ms(settings, token).to_string();
    let timeout = (token / 2).to_string();
    let pings = changes(&[("knet_ping_interval", &interval), ("knet_ping_timeout", &timeout)]);
    let delay = settings.initdead_ms.div_ceil(1000).to_string();
    let mut edits = vec![
        Edit::SetTotem { attributes: changes(&[("token", &token.to_string())]) },
        Edit::SetLink { number: 0, attributes: pings },
        Edit::SetFenceDaemon { attributes: changes(&[("post_join_delay", &delay)]) },
    ];
    if nodes == 2 {
        // The default for two nodes is shorter, and a node would be fenced before `deadtime`.
        let consensus = (token * 6 / 5).min(TOKEN_MS_MAX).to_string();
        edits.push(Edit::SetTotem { attributes: changes(&[("consensus", &consensus)]) });
    }
    if let Some(facility) = facility(entries) {
        let attributes = changes(&[("syslog_facility", facility)]);
        edits.push(Edit::SetLogging { daemon: None, subsys: None, attributes });
    }
    edits.extend(ping::edit(entries, settings));
    edits
}

fn facility(entries: &[Entry]) -> Option<&str> {
    let entry = entries.iter().rev().find(|entry| entry.name == "logfacility")?;
    Some(entry.word()).filter(|word| FACILITIES.contains(word))
}

/// Reports how each directive is converted.
pub(super) fn report_fates(entries: &[Entry], settings: &Settings, nodes: &[NodeName], report: &mut Report) {
    for entry in entries.iter().filter(|entry| !is_stonith(entry.name)) {
        let (outcome, reason) = match directives::find(entry.name).and_then(|directive| directive.dropped) {
            Some(reason) => (Outcome::Dropped, reason.into()),
            None => ping::fate(entry, entries, settings)
                .or_else(|| fate_of_ipfail(entry, entries, settings))
                .or_else(|| fate_of_setting(entry, settings, nodes))
                .unwrap_or_else(|| fate_of_part(entry)),
        };
        report.fate(place(entry), &entry.text, outcome, reason);
    }
}

fn fate_of_ipfail(entry: &Entry, entries: &[Entry], settings: &Settings) -> Option<(Outcome, Text)> {
    if entry.name != "respawn" || program(entry) != "ipfail" {
        return None;
    }
    let (outcome, reason) = match settings.follows_ping {
        _ if !ping::has_targets(entries) => (Outcome::Dropped, "ipfail has no effect without ping nodes"),
        true => (Outcome::Translated, "services move to a node that can reach the connectivity targets"),
        false => (Outcome::Dropped, "ipfail has no effect unless auto_failback is on or off"),
    };
    Some((outcome, reason.into()))
}

/// Directives whose value is converted to an equivalent setting.
fn fate_of_setting(entry: &Entry, settings: &Settings, nodes: &[NodeName]) -> Option<(Outcome, Text)> {
    let token = token_ms(settings.deadtime_ms);
    let reason: Text = match entry.name {
        "node" => {
            let is_node = |word: &String| nodes.iter().any(|node| node.0.eq_ignore_ascii_case(word));
            return Some(match entry.words().iter().all(is_node) {
                true => (Outcome::Used, "node of the cluster".into()),
                false => (Outcome::Translated, "imported as a cluster node with a different name".into()),
            });
        }
        "keepalive" => {
            sentence!("links are checked every {time}", time = seconds(ping_interval_ms(settings, token))).into()
        }
        "deadtime" => {
            let detection = seconds(detection_ms(token).next_multiple_of(100));
            sentence!("a failed node is noticed after about {detection} (token {token} ms)", detection, token).into()
        }
        "initdead" => sentence!(
            "a node that has not joined {time} after the cluster starts is fenced",
            time = seconds(settings.initdead_ms)
        )
        .into(),
        "auto_failback" | "nice_failback" if !settings.has_crm => match settings.failback {
            Failback::Off => "services stay where they are when their preferred node comes back online".into(),
            Failback::On | Failback::Legacy => {
                "services return to their preferred node when it comes back online".into()
            }
        },
        _ => return None,
    };
    Some((Outcome::Translated, reason))
}

/// All other directives.
fn fate_of_part(entry: &Entry) -> (Outcome, Text) {
    let (outcome, reason) = match entry.name {
        "cluster" => (Outcome::Used, "name of the cluster"),
        "logfacility" if FACILITIES.contains(&entry.word()) => (Outcome::Used, "corosync logs to this syslog facility"),
        "logfacility" => (Outcome::Dropped, "corosync does not support this syslog facility"),
        "bcast" | "udp" | "ucast" | "ucast6" | "mcast" | "mcast6" => (Outcome::Translated, "nodes connect by hostname"),
        "serial" => (Outcome::Dropped, "corosync has no serial links"),
        "tipc" | "rds" => (Outcome::Dropped, "corosync does not support this kind of link"),
        "warntime" => (Outcome::Dropped, "corosync logs late messages automatically"),
        "respawn" | "failfast" => (Outcome::Dropped, "the cluster does not start this program"),
        "watchdog" => (Outcome::Dropped, "the new cluster needs a longer watchdog timeout than Heartbeat did"),
        "quorum_server" => (Outcome::Dropped, "a quorum device replaces the quorum server"),
        "crm" | "pacemaker" if parse_switch(entry.word()) == Some(false) => (Outcome::Used, "haresources is used"),
        "crm" | "pacemaker" => (Outcome::Dropped, "haresources is not used"),
        "auto_failback" | "nice_failback" => {
            (Outcome::Dropped, "cib.xml determines whether services fail back to their preferred node")
        }
        "autojoin" => (Outcome::Dropped, "nodes join only if they are in cluster.conf"),
        _ => (Outcome::Dropped, "no successor"),
    };
    (outcome, reason.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dead_node_is_noticed_after_deadtime() {
        for (deadtime_ms, token) in
            [(20_000, 9090), (30_000, 13_636), (5000, 2272), (1000, 1000), (u64::MAX, 1_000_000_000)]
        {
            assert_eq!(token_ms(deadtime_ms), token, "{deadtime_ms} ms");
        }
        assert_eq!(detection_ms(9090), 19_998);
    }
}

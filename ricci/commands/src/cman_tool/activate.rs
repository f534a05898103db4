//! `cman_tool version -r`: activates the cluster.conf of this node on all members. The file is checked first, so that
//! all errors are reported at once. rgmanager distributes it, and the command waits until it is active.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use model::conf::agent_validation::only_agents_refuse;
use model::conf::{Severity, load};
use model::control_socket::{PutConfResult, Reply, SocketRequest};
use model::ids::ConfVersion;

use super::options::ActivationOptions;
use crate::cluster::client::{Client, socket_path};

use crate::cluster::conf_file::{default_path, news_of, read, render_findings};
use crate::cluster::stored_conf;
use crate::terminal::console::complain;

/// Time limit for queries that rgmanager answers from memory.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);

/// Time limit for the activation. At this point all members have saved the file.
const SWITCH_LIMIT: Duration = Duration::from_secs(30);

/// Polling interval.
const SWITCH_POLL: Duration = Duration::from_millis(100);

/// Hint if only agents reported errors.
const OVERRULING: &str = "\nTo activate it despite errors reported by agents, use: cman_tool version -r -D warn";

pub(super) fn activate(terms: ActivationOptions) -> Result<(), String> {
    let (path, text) = newest()?;
    let loaded = load(&text);
    let asked = ask_in_force();
    // Errors that the active version already has are ignored.
    let is_excused = |before: &String| load(&text).accept_after(before).is_ok();
    let version = match &loaded.conf {
        Some(conf) if !loaded.has_errors() || asked.as_ref().is_ok_and(|(_, _, before)| is_excused(before)) => {
            conf.version
        }
        _ => {
            let findings = render_findings(&path.display().to_string(), &loaded.findings, Severity::Error);
            return Err(format!("{} has errors; nothing was changed:\n{}", path.display(), findings.trim_end()));
        }
    };
    let (mut client, in_force, before) = asked?;
    // The file is already active, for example after a change with ccs.
    if version == in_force && before == text {
        return Ok(());
    }
    if version <= in_force {
        return Err(format!(
            "version {version} in {} is not higher than the active version {in_force}; set config_version to {} or higher",
            path.display(),
            in_force.0.saturating_add(1)
        ));
    }
    let origin = format!("{} with cman_tool", crate::operator());
    let offer = SocketRequest::PutConf { text: text.clone(), origin, despite_agents: terms.despite_agents };
    match ask(&mut client, &offer)? {
        Reply::PutConf { result: PutConfResult::Accepted { version, findings, .. } } => {
            let news = news_of(&text, &before, &findings);
            let told = render_findings(&path.display().to_string(), &news, Severity::Warning);
            if !told.is_empty() && !terms.is_silent {
                complain(told.trim_end());
            }
            wait_until_in_force(&mut client, version)
        }
        Reply::PutConf { result: PutConfResult::Refused { findings } } => {
            let what_to_do = if only_agents_refuse(&findings) { OVERRULING } else { "" };
            let told: Vec<String> = findings
                .iter()
                .filter(|finding| finding.severity == Severity::Error)
                .map(|finding| {
                    format!("{}:{}: {}; {}", finding.place.line, finding.place.column, finding.text, finding.hint)
                })
                .collect();
            Err(crate::cluster::wait_reasons::after(format!(
                "the cluster rejected version {version}; nothing was changed:\n{}{what_to_do}",
                told.join("\n")
            )))
        }
        _ => Err(unexpected()),
    }
}

/// cluster.conf, or the version of it that a client of the original protocol has stored.
fn newest() -> Result<(PathBuf, String), String> {
    let path = default_path();
    let stored_path = stored_conf::path();
    let text = read(&path).map_err(|error| model::chain(&error))?;
    let stored = read(&stored_path).unwrap_or_default();
    Ok(match stored_conf::pending(&stored, Some(&text)) {
        Some(stored) => (stored_path, stored.to_owned()),
        None => (path, text),
    })
}

fn ask_in_force() -> Result<(Client, ConfVersion, String), String> {
    let mut client = Client::connect(&socket_path(), ANSWER_LIMIT).map_err(|error| model::chain(&error))?;
    let (version, text) = in_force(&mut client)?;
    Ok((client, version, text))
}

fn in_force(client: &mut Client) -> Result<(ConfVersion, String), String> {
    match ask(client, &SocketRequest::Conf)? {
        Reply::Conf { version, text, .. } => Ok((version, text)),
        _ => Err(unexpected()),
    }
}

fn wait_until_in_force(client: &mut Client, version: ConfVersion) -> Result<(), String> {
    let begun = Instant::now();
    while begun.elapsed() < SWITCH_LIMIT {
        if in_force(client)?.0 >= version {
            return Ok(());
        }
        std::thread::sleep(SWITCH_POLL);
    }
    Err(format!(
        "all members saved version {version}, but it did not become active within {} seconds; check the members with clustat",
        SWITCH_LIMIT.as_secs()
    ))
}

/// Sends a request and converts general errors to messages.
fn ask(client: &mut Client, ask: &SocketRequest) -> Result<Reply, String> {
    let is_change = matches!(ask, SocketRequest::PutConf { .. });
    match if is_change { client.put_conf(ask) } else { client.ask(ask, ANSWER_LIMIT) } {
        Ok(Reply::PermissionDenied) => Err("Permission denied; run this command as root".into()),
        Ok(Reply::Error { text }) => Err(crate::cluster::wait_reasons::after(text)),
        Ok(reply) => Ok(reply),
        Err(error) => Err(model::chain(&error)),
    }
}

fn unexpected() -> String {
    "unexpected response from rgmanager; check that rgmanager and this command have the same version".into()
}

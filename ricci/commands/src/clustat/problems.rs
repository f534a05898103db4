//! `clustat --problems`: the problems in the status, as the console lists them. The console also has the results of its
//! checks and fencing tests. `--ready` begins with the answer for the cluster, and adds those for each service.

use std::collections::BTreeMap;
use std::time::Duration;

use management::health::{
    Health, Observation, Problem, ProblemKind, Readiness, ReadinessAnswer, Records, Severity, TaskActivity, caveat,
    health,
};
use model::agents::fence_names::is_same_argument;
use model::control_socket::{Reply, SocketRequest};
use model::status::ClusterStatus;
use model::status::legacy_texts::INVALID_REQUEST;

use super::{facts, remedies};
use crate::cluster::client::ask_once;
use crate::terminal::clock::{self, Zone};
use crate::terminal::console::{complain, print};

const EXIT_UNKNOWN: u8 = 255;
/// Longer than rgmanager's own limit.
const TRY_LIMIT: Duration = Duration::from_secs(100);

/// Returns the exit code: 0 without problems, 1 with warnings only, 2 with errors.
pub(super) fn show(ready: bool, tries: bool, json: bool) -> u8 {
    // Must come before the first query, which can leave a thread behind.
    let zone = Zone::local();
    let shown = if tries { read_after_trials() } else { read() }.and_then(|(health, status)| {
        let text = if ready { render_ready(&health, &status, zone, json) } else { render(&health, zone, json) };
        let notes = if json { String::new() } else { notes(&status, ready, zone) };
        Ok((text? + &notes, health.severity()))
    });
    match shown {
        Ok((text, severity)) => {
            print(&format!("{text}\n"));
            match severity {
                None => 0,
                Some(Severity::Warning) => 1,
                Some(Severity::Error) => 2,
            }
        }
        Err(text) => {
            complain(&format!("clustat: {text}"));
            EXIT_UNKNOWN
        }
    }
}

/// Fencing that no power cycle has proven. It leaves the exit code alone, because luci may have a proof that the
/// members lack.
fn notes(status: &ClusterStatus, is_answered: bool, zone: Zone) -> String {
    let all = with_proofs(status);
    let is_shown = |it: &&Problem| is_note(it) && status.evidence.is_some() && !all.is_disturbed();
    let exception = all.answer(Some(status)).exception().filter(|_| !is_answered);
    let notes = all.problems.iter().filter(is_shown).map(|it| block(it, None, zone));
    let notes = notes.chain(exception.map(|exception| format!("Note: Services recover, {exception}")));
    let notes = notes.chain(caveat(status).map(|caveat| format!("Note: {caveat}")));
    notes.flat_map(|note| ["\n\n".to_owned(), note]).collect()
}

fn with_proofs(status: &ClusterStatus) -> Health {
    health(&Observation::Live(status), &[], &Records::of_members(status), clock::now())
}

fn is_note(problem: &Problem) -> bool {
    matches!(problem.kind, ProblemKind::FencingUntested | ProblemKind::FenceMethodFailed)
}

/// Earlier results can show a problem, but not that there is none.
fn read_after_trials() -> Result<(Health, ClusterStatus), String> {
    match ask_once(&SocketRequest::Try, TRY_LIMIT).map_err(|error| model::chain(&error))? {
        Reply::Done => read(),
        Reply::PermissionDenied => Err("Permission denied; run this command as root".into()),
        Reply::Error { text } if !text.starts_with(INVALID_REQUEST) => {
            let (health, status) = read()?;
            if health.severity().is_none() {
                return Err("some checks have not finished, so the result is unknown; try again later".into());
            }
            complain(&format!("clustat: {text}"));
            Ok((health, status))
        }
        _ => Err("rgmanager is older than this command; run: systemctl reload rgmanager".into()),
    }
}

fn render_ready(health: &Health, status: &ClusterStatus, zone: Zone, json: bool) -> Result<String, String> {
    let mut judged = with_proofs(status);
    if let Some(work) = &health.work {
        judged = judged.during(work);
    }
    let services = judged.readiness(status);
    let answer = judged.answer(Some(status));
    if json {
        let Health { problems, accepted, .. } = health;
        let all =
            serde_json::json!({ "ready": answer, "problems": problems, "accepted": accepted, "services": services });
        return Ok(format!("{all:#}"));
    }
    let limits = answer.exception().map(|exception| format!("\n  Services recover, {exception}")).unwrap_or_default();
    let mut blocks = vec![format!("{}: {}{limits}", answer.verdict.word(), answer.reason)];
    blocks.extend(health.problems.iter().map(|problem| block(problem, health.work.as_ref(), zone)));
    blocks.extend(services.iter().map(|Readiness { service, served, survives, restorable }| {
        let answers = [("Served", Some(served)), ("Survives", Some(survives)), ("Restorable", restorable.as_ref())];
        let lines = answers.into_iter().filter_map(|(question, answer)| Some(answer_lines(question, answer?, zone)));
        format!("{service}{}", String::from_iter(lines))
    }));
    blocks.extend(health.accepted.iter().filter_map(|Problem { key, summary, accepted, .. }| {
        let (by, until, reason) = accepted.as_ref().map(|it| (&it.by, zone.ctime(it.until), &it.reason))?;
        Some(format!(
            "Accepted: {summary}\n  Reason       : {reason} ({by})\n  Until        : {until}\n  Risk         : {key}"
        ))
    }));
    Ok(blocks.join("\n\n"))
}

fn answer_lines(question: &str, answer: &ReadinessAnswer, zone: Zone) -> String {
    let time = |at: Option<_>| at.map(|at| format!(" ({})", zone.ctime(at))).unwrap_or_default();
    let exception = answer.exception().map(|exception| format!(", {exception}")).unwrap_or_default();
    let first = format!("{}{exception}: {}{}", answer.verdict.word(), answer.evidence, time(answer.at));
    let mut lines = vec![(question, first + if answer.accepted { " (accepted risk)" } else { "" })];
    lines.extend(answer.not_checked().into_iter().map(|text| ("Not checked", text.to_string())));
    if let Some(run) = &answer.last_run {
        lines.extend([("Last run", format!("{}{}", run.text, time(run.at))), ("Drill", run.command.clone())]);
    }
    lines.into_iter().map(|(name, value)| format!("\n  {name:<12} : {value}")).collect::<Vec<_>>().concat()
}

fn read() -> Result<(Health, ClusterStatus), String> {
    let facts = facts::gather().map_err(|problem| problem.text)?;
    if let Some(gap) = facts.gap {
        return Err(gap);
    }
    let records =
        Records { device_addresses: device_addresses(&facts.status).unwrap_or_default(), ..Records::default() };
    let judge = |records: &Records| health(&Observation::Live(&facts.status), &[], records, clock::now());
    let mut health = Health { accepted: judge(&Records::of_members(&facts.status)).accepted, ..judge(&records) };
    if let Some(work) = TaskActivity::of_marks(&facts.status).filter(|_| !health.problems.is_empty()) {
        health = health.during(&work);
    }
    Ok((health, facts.status))
}

/// Read only after an attempt to fence a node.
fn device_addresses(status: &ClusterStatus) -> Option<BTreeMap<String, String>> {
    status.nodes.iter().find_map(|node| node.fencing.as_ref()?.last.as_ref())?;
    let Reply::Conf { text, .. } = ask_once(&SocketRequest::Conf, super::LIMIT).ok()? else { return None };
    let conf = model::conf::load_view(&text)?;
    let addresses = conf.fence_devices.into_iter().filter_map(|device| {
        Some((device.name, device.attributes.into_iter().find(|(name, _)| is_same_argument(name, "ip"))?.1))
    });
    Some(addresses.collect())
}

fn render(health: &Health, zone: Zone, json: bool) -> Result<String, String> {
    if json {
        let text = serde_json::to_string_pretty(&health.problems);
        return text.map_err(|error| format!("cannot create JSON output: {error}"));
    }
    if health.problems.is_empty() {
        return Ok(format!("No problems. {}", health.headline));
    }
    Ok(health
        .problems
        .iter()
        .map(|problem| block(problem, health.work.as_ref(), zone))
        .collect::<Vec<_>>()
        .join("\n\n"))
}

/// The message of a fence agent does not name its device.
fn cause(problem: &Problem) -> Option<String> {
    let cause = problem.reason(problem.cause.as_ref())?;
    let agent = problem.agent.as_ref().filter(|_| problem.kind == ProblemKind::NodeFailed);
    Some(agent.map_or_else(|| cause.to_string(), |agent| format!("{cause} ({})", agent.meaning.trim_end_matches('.'))))
}

fn block(problem: &Problem, work: Option<&TaskActivity>, zone: Zone) -> String {
    let services: Vec<&str> = problem.services.iter().map(|service| service.as_str()).collect();
    let fields = [
        ("Services", Some(services.join(", ")).filter(|names| !names.is_empty())),
        ("Cause", cause(problem)),
        ("Since", problem.since.map(|since| zone.ctime(since))),
        ("Next", problem.next.as_ref().map(ToString::to_string)),
        ("What to do", problem.advice.as_ref().map(ToString::to_string)),
        ("Task", work.filter(|_| problem.planned).map(|work| work.next.to_string())),
    ];
    let commands = remedies::commands(problem).into_iter().map(|command| ("Command", Some(command)));
    let risk = ("Risk", problem.kind.can_be_accepted().then(|| problem.key.clone()));
    let word = match problem.severity {
        Severity::Error => "Error",
        Severity::Warning if is_note(problem) => "Note",
        Severity::Warning if problem.planned => "Planned",
        Severity::Warning => "Warning",
    };
    let lines = fields
        .into_iter()
        .chain(commands)
        .chain([risk])
        .filter_map(|(name, value)| Some(format!("  {name:<12} : {}", value?)));
    std::iter::once(format!("{word}: {}", problem.title())).chain(lines).collect::<Vec<_>>().join("\n")
}

//! How `ccs` prints the texts of procedures. Some commands keep the lines that earlier releases printed.

use std::collections::{BTreeMap, BTreeSet};

use imports::take_over::Row;
use management::health::checks::Severity;
use management::setup::review::{Finding, Review};
use management::wire::servers::{Account, Server};
use model::conf::changes::diff;
use model::conf::load_view;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;
use procedures::clusters::{leave, witness};
use procedures::databases::{add, restore};
use procedures::drills::{self, DrillClients, DrillConnection, DrillEffect, DrillReport, DrillService};
use procedures::{Failure, NoteKey, Plan, SavedTask, StepRecord, folders, templates};

use super::command_line::options::Options;
use super::connection::remote::describe;
use super::fault::{CcsError, warn};
use super::{consent, json};
use crate::cluster::conf_file::render_findings;
use crate::terminal::console::print;

pub(super) fn label(step: &StepRecord) -> &'static str {
    Plan::all_steps().find(|(name, _)| *name == step.name).map_or("", |(_, label)| label)
}

/// " on node1", or nothing for the cluster as a whole.
pub(super) fn place(step: &StepRecord) -> String {
    step.node.as_ref().map(|node| format!(" on {node}")).unwrap_or_default()
}

/// Empty for an empty text.
pub(super) fn line(step: &StepRecord, text: &Text) -> String {
    match &step.node {
        _ if text.is_empty() => String::new(),
        Some(node) => format!("{node}: {text}\n"),
        None => format!("{}\n", sentence!("{^text}.", text)),
    }
}

pub(super) fn step_done(task: &SavedTask, step: &StepRecord, text: &Text) -> String {
    let SavedTask { plan, addresses, notes, .. } = task;
    let name = step.name.as_str();
    let line = line(step, text);
    match plan {
        Plan::DestroyCluster(_) => {
            let own = addresses
                .iter()
                .filter(|(node, _)| step.node.as_ref() == Some(node) && name == leave::Step::Leave.name());
            own.map(|(_, address)| format!("Stopped {address}\n")).collect()
        }
        Plan::Witness(_) if name == witness::Step::Vote.name() => format!("{text}.\n"),
        Plan::Witness(_) => String::new(),
        Plan::Database(own) if name == add::Step::Save.name() => {
            line + &login(&own.creation.account, Some(own.creation.query.server))
        }
        Plan::Template(own) if name == templates::Step::Save.name() => {
            line + &own.setup.account.as_ref().map(|account| login(account, own.setup.server)).unwrap_or_default()
        }
        // The return of the node and of its services can take many minutes more.
        Plan::Drill(_) if name == drills::Step::Observe.name() => {
            let note = notes.get(&NoteKey::Drill.to_string()).cloned().unwrap_or_default();
            serde_json::from_value::<drills::DrillRecord>(note)
                .map(|record| observation(&record.report))
                .unwrap_or_default()
        }
        _ => line,
    }
}

fn login(Account { user, secret }: &Account, server: Option<Server>) -> String {
    let user = match server {
        Some(Server::Redis | Server::Valkey) => String::new(),
        Some(Server::Samba) => format!("User: {user}. "),
        _ => format!("User and database: {user}. "),
    };
    format!("{user}The password is in /etc/cluster/secrets/{secret} on the nodes.\n")
}

/// What a failed task leaves behind that needs attention soon.
pub(super) fn aftermath(plan: &Plan, step: &StepRecord) -> Option<&'static str> {
    match plan {
        Plan::TakeOver(_) => Some(
            "The services keep running, but nothing may be watching them. \
             Run the command again, or undo it with: ccs -h HOST --hand-back",
        ),
        Plan::HandBack(_) if step.stage > 2 => Some("The services keep running, but nothing watches them."),
        Plan::Keepalived(_) if step.stage > 2 => Some("The addresses stay, but nothing may be watching them."),
        Plan::Maintenance(_) => Some("A node may be in standby; to end that, run: clusvcadm --unstandby NODE"),
        Plan::Database(_) | Plan::Copy(_) if step.name == add::Step::Copy.name() => {
            Some("The cluster keeps trying. To see the state, run: clustat --problems")
        }
        Plan::Application(adoption) if !adoption.creates_folder() => {
            (step.name != folders::add::Step::Start.name()).then_some("No data is deleted.")
        }
        Plan::AddFolder(_) | Plan::Application(_) if step.name != folders::add::Step::Start.name() => {
            Some("No data is deleted. If you do not retry, free the space of a new folder with: ccs --rmfolder NAME")
        }
        Plan::Template(creation) if creation.has_stopped_server(step) => {
            Some("The task has stopped the server, and disabled it at boot. No data is deleted.")
        }
        Plan::Restore(_) if step.name == restore::Step::Restore.name() => Some("The database keeps its present data."),
        Plan::Restore(_) if step.name == restore::Step::Replace.name() => {
            Some("No data is deleted. To see whether the database runs, use clustat.")
        }
        _ => None,
    }
}

pub(super) fn failure(failure: &Failure) -> String {
    match failure {
        Failure::Ricci(error) => {
            error.node().map_or_else(|| error.to_string(), |node| describe(node.as_str(), error).text)
        }
        Failure::Refused(texts) if texts.len() > 1 => texts.iter().map(|text| format!("\n- {text}")).collect(),
        Failure::Findings(findings) => {
            format!("\n{}", render_findings("cluster.conf", findings, model::conf::Severity::Error).trim_end())
        }
        Failure::Invalid(fields) => {
            fields.iter().map(|it| format!("{}: {}", it.field, it.text)).collect::<Vec<_>>().join("\n")
        }
        other => other.to_string(),
    }
}

/// `text` may be a list on lines of its own.
pub(super) fn titled(title: &str, text: &str) -> String {
    format!("{title}:{}{text}", if text.starts_with('\n') { "" } else { " " })
}

/// For a failure before the first step.
impl From<Failure> for CcsError {
    fn from(error: Failure) -> Self {
        match error {
            Failure::Refused(_) | Failure::Findings(_) => Self::new(titled("nothing was changed", &failure(&error))),
            _ => Self::new(failure(&error)),
        }
    }
}

/// Prints the warnings of a review. Fails with its errors, to which it adds the line `advice`, and with the losses that
/// are not accepted.
pub(super) fn findings(options: &Options, all: &[Finding], advice: Option<&str>) -> Result<(), CcsError> {
    json::extend("findings", all.iter().map(json::of_review));
    let line = |finding: &Finding| format!("{}. {}", finding.text, finding.remedy);
    let (errors, warnings): (Vec<&Finding>, Vec<&Finding>) = all.iter().partition(|it| it.severity == Severity::Error);
    warnings.iter().filter(|it| it.loss.is_none() || !errors.is_empty()).for_each(|it| warn(line(it)));
    if errors.is_empty() {
        return consent::require(options, all);
    }
    let lines = errors.into_iter().map(line).chain(advice.map(str::to_owned));
    Err(CcsError::new(Vec::from_iter(lines).join("\n")))
}

pub(super) fn changes(changes: &[Text]) -> String {
    bullets("changes", changes)
}

/// `field`: the name of the list in JSON.
pub(super) fn bullets(field: &'static str, lines: &[Text]) -> String {
    json::extend(field, lines.iter().map(Text::as_str));
    lines.iter().map(|line| format!("- {line}\n")).collect()
}

fn effect(service: &DrillService, effect: &DrillEffect) -> String {
    match effect {
        DrillEffect::Unaffected => "is not affected".to_owned(),
        DrillEffect::Starts { node } if *node == service.before => format!("restarts on {node}"),
        DrillEffect::Starts { node } => format!("moves to {node}"),
        DrillEffect::StaysDown => "stays down".to_owned(),
    }
}

pub(super) fn prediction(report: &DrillReport) -> String {
    json::set("drill", serde_json::json!(report));
    let lines =
        report.services.iter().map(|it| format!("Prediction: {} {}.\n", it.name.bare(), effect(it, &it.predicted)));
    if report.services.is_empty() { "Prediction: no service is affected.\n".to_owned() } else { lines.collect() }
}

fn observation(report: &DrillReport) -> String {
    json::set("drill", serde_json::json!(report));
    let seconds = |ms: i64| format!("{}.{} s", ms / 1000, ms % 1000 / 100);
    let detected = report
        .detected_ms
        .map(|ms| format!("The failure of {} was handled after {}.\n", report.target.name(), seconds(ms)));
    let lines = report.services.iter().filter_map(|service| {
        let observed = effect(service, service.observed.as_ref()?);
        let started = service.started_ms.map(|ms| format!(" after {}", seconds(ms))).unwrap_or_default();
        let clients = match &service.clients {
            DrillClients::Interrupted { least_ms, most_ms } => {
                format!("; clients got no answer for {} to {}", seconds(*least_ms), seconds(*most_ms))
            }
            DrillClients::NotServed { cause } => format!("; clients get no answer: {cause}"),
            _ => String::new(),
        };
        let name = service.name.bare();
        let connected = match service.connection {
            Some(DrillConnection::WorkedAgain { after_ms }) => {
                format!("A client that was connected to {name} worked again after {}.\n", seconds(after_ms))
            }
            Some(DrillConnection::Stuck) => {
                format!("A client that was connected to {name} still waits for an answer.\n")
            }
            Some(DrillConnection::Open { .. }) | None => String::new(),
        };
        Some(format!("Observed: {name} {observed}{started}{clients}.\n{connected}"))
    });
    detected.into_iter().chain(lines).collect()
}

/// After a loss, only the services that move under either manager.
pub(super) fn placements(rows: &[Row]) -> String {
    let now: BTreeMap<_, _> = rows.iter().filter(|row| row.lost.is_none()).map(|row| (&row.service, row)).collect();
    let stays = |row: &Row| {
        let same = |now: &Row| now.pacemaker == row.pacemaker && now.rgmanager == row.rgmanager;
        row.lost.is_some() && now.get(&row.service).is_some_and(|now| same(now))
    };
    let mut lines = vec![["", "Service", "Pacemaker", "rgmanager", ""].map(str::to_owned)];
    lines.extend(rows.iter().filter(|row| !stays(row)).map(|row| {
        let case = row.lost.as_ref().map_or_else(|| "now".to_owned(), |node| format!("without {node}"));
        let mark = if row.pacemaker == row.rgmanager { "" } else { "differs" };
        [case, row.service.bare().to_owned(), list(&row.pacemaker), list(&row.rgmanager), mark.to_owned()]
    }));
    let width = |column: usize| lines.iter().map(|line| line[column].chars().count()).max().unwrap_or(0);
    let widths = [0, 1, 2, 3, 4].map(width);
    let mut text = String::new();
    for line in &lines {
        let cells: Vec<String> = line.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        text += cells.join("  ").trim_end();
        text.push('\n');
    }
    text
}

pub(super) fn list<'a>(nodes: impl IntoIterator<Item = &'a NodeName>) -> String {
    let names: BTreeSet<&str> = nodes.into_iter().map(NodeName::as_str).collect();
    if names.is_empty() { "-".to_owned() } else { Vec::from_iter(names).join(",") }
}

/// Prints the warnings and the changes. Fails as `findings` does.
pub(super) fn announce(options: &Options, review: &Review) -> Result<(), CcsError> {
    let names = review.other_data.iter().map(NodeName::as_str).collect::<Vec<_>>().join(",");
    let advice = (!names.is_empty()).then(|| format!("The option is: replace={names}"));
    findings(options, &review.findings, advice.as_deref())?;
    print(&changes(&review.changes));
    Ok(())
}

/// One line for each change.
pub(super) fn in_words(before: &str, after: &str) -> String {
    let changes = load_view(before).zip(load_view(after)).map(|(before, after)| diff::diff(&before, &after));
    super::wording::changes(&Vec::from_iter(changes.into_iter().flatten().map(|change| change.to_string().into())))
}

//! A node with its services, its daemons and its fencing.

use askama::Template;
use backend::app::Principal;
use backend::clock::duration;
use backend::language::filters;
use backend::repo::accounts::users::Role;
use backend::repo::nodes::Node;
use backend::tls::spoken_fingerprint;
use backend::watcher::{NodeObservation, Snapshot, StreamState};
use management::health::telling_line;
use management::wire::api::NodeReport;
use model::conf::types::Conf;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;
use model::status::failure_watch::Watch;
use model::status::{FenceConfirmationKind, FencingStatus, FencingStep, Membership, NodeStatus};

use super::usage::GraphsPanel;
use crate::components::badge::{self, Badge, Kind};
use crate::components::form_errors::FormErrors;
use crate::components::node_row::NodeRowForm;
use crate::fencing::fence_methods::{DeviceChoice, MethodForm};
use crate::fencing::fence_tests::StandingsPanel;
use crate::history::events::EventsPanel;
use crate::layout::header::HeadPanel;
use crate::layout::problems::beside_button;
use crate::{Shell, time};

/// What the list of nodes and the page of a node both show.
#[derive(Debug)]
pub struct NodeLine {
    pub name: String,
    pub id: String,
    pub votes: String,
    pub badge: Badge,
    pub note: Text,
    pub ricci: Badge,
    pub ricci_note: Text,
    pub address: String,
    pub conf_version: String,
    pub services: Vec<String>,
    pub paired: bool,
    pub can_join: bool,
    pub can_leave: bool,
    pub fencing: bool,
    /// The node is in standby and runs no services.
    pub standby: bool,
    pub can_standby: bool,
    /// Its ricci responds.
    pub can_reboot: bool,
}

pub(crate) fn line(name: NodeName, row: Option<&Node>, snapshot: &Snapshot, conf: Option<&Conf>) -> NodeLine {
    let status = snapshot.status.as_deref().and_then(|status| status.node(&name));
    let seen = snapshot.nodes.get(&name);
    let configured = conf.and_then(|conf| conf.node(&name));
    let (ricci, ricci_note) = ricci_state(seen);
    let running = seen.and_then(|seen| seen.report.as_ref()).map(|report| report.rgmanager.running);
    let member = snapshot.live().and_then(|s| s.node(&name)).map(|node| node.member);
    NodeLine {
        id: status
            .map(|node| node.id.to_string())
            .or_else(|| configured.map(|node| node.id.to_string()))
            .unwrap_or_else(|| "–".into()),
        votes: configured.map_or_else(|| "–".into(), |node| node.votes.to_string()),
        badge: node_badge(status, snapshot),
        note: status.map(fencing_note).unwrap_or_default(),
        ricci,
        ricci_note,
        address: row.map_or_else(|| "not managed by luci".into(), |row| format!("{}:{}", row.host, row.port)),
        conf_version: status.and_then(|node| node.conf_version).map_or_else(|| "–".into(), |v| v.to_string()),
        services: services_on(snapshot, &name),
        paired: row.is_some_and(|row| row.paired_at.is_some()),
        can_join: running != Some(true) && member != Some(Membership::Member),
        can_leave: running == Some(true) || member == Some(Membership::Member),
        fencing: status.is_some_and(|node| node.fencing.is_some()),
        standby: status.is_some_and(|node| node.standby),
        can_reboot: seen.is_some_and(|seen| seen.silent_since.is_none()),
        can_standby: member == Some(Membership::Member),
        name: name.0,
    }
}

/// Whether ricci on the node responds.
fn ricci_state(seen: Option<&NodeObservation>) -> (Badge, Text) {
    match seen {
        None => (Badge { kind: Kind::Warn, word: "not managed by luci" }, Text::default()),
        Some(seen) if !seen.paired => (Badge { kind: Kind::Warn, word: "not paired" }, Text::default()),
        Some(NodeObservation { silent_since: Some(since), silent_why, .. }) => (
            Badge { kind: Kind::Bad, word: "not responding" },
            sentence!(
                "since {time}: {why}",
                time = time(*since),
                why = silent_why.as_deref().unwrap_or("reason unknown")
            )
            .into(),
        ),
        Some(NodeObservation { report: Some(report), .. }) => {
            (Badge { kind: Kind::Ok, word: "responding" }, operation_note(report).unwrap_or_default())
        }
        Some(_) => (badge::UNKNOWN, "not queried yet".into()),
    }
}

/// Result of the last start, stop or reboot of the node.
fn operation_note(report: &NodeReport) -> Option<Text> {
    use management::wire::api::HostOperationKind;
    let operation = report.operation.as_ref()?;
    let word = match operation.kind {
        HostOperationKind::Start => "start",
        HostOperationKind::Stop => "stop",
        HostOperationKind::Reboot => "reboot",
    };
    match (&operation.failure, operation.ended_ms) {
        (Some(failure), _) => Some(sentence!("{word} failed: {failure}", word, failure).into()),
        (None, None) => {
            Some(sentence!("{word} in progress, requested by {origin}", word, origin = operation.origin).into())
        }
        (None, Some(_)) => None,
    }
}

fn services_on(snapshot: &Snapshot, name: &NodeName) -> Vec<String> {
    let Some(status) = snapshot.live() else { return Vec::new() };
    status.services.iter().filter(|s| s.running_on().contains(&name)).map(|s| s.name.to_string()).collect()
}

/// A daemon of the node.
#[derive(Debug)]
pub struct DaemonLine {
    pub name: &'static str,
    pub badge: Badge,
    pub version: String,
    pub at_boot: &'static str,
}

/// A failure detection mechanism of rgmanager on the node.
#[derive(Debug)]
pub struct WatchLine {
    pub source: &'static str,
    pub badge: Badge,
    /// Why the mechanism is not available; empty if it is.
    pub missing: String,
}

fn watches(report: &NodeReport, silent: bool) -> Vec<WatchLine> {
    let line = |watch: &Watch| WatchLine {
        source: watch.source.text(),
        badge: match watch.missing {
            _ if silent => badge::UNKNOWN,
            None => Badge { kind: Kind::Ok, word: "immediate" },
            Some(_) => Badge { kind: Kind::Warn, word: "at the next check" },
        },
        missing: watch.missing.clone().unwrap_or_default(),
    };
    report.watches.iter().map(line).collect()
}

/// The part of a node's page that updates live.
#[derive(Debug, Template)]
#[template(path = "nodes/node_panel.html")]
pub struct NodePanel {
    pub cluster: String,
    pub line: NodeLine,
    pub daemons: Vec<DaemonLine>,
    /// Failure detection mechanisms; empty if rgmanager is not running or has not reported them.
    pub watches: Vec<WatchLine>,
    pub daemons_age: Text,
    pub uptime: Text,
    pub boot_id: String,
    pub hostname: String,
    pub disk_conf: Text,
    pub last_fenced: Option<Text>,
    pub fencing_advice: Option<Text>,
    pub fencing_last: Option<Text>,
    /// What rgmanager on the node has found, and the remedy.
    pub alarms: Vec<(Text, Text)>,
    pub fingerprint: String,
    pub operator: bool,
    pub administrator: bool,
    pub csrf: String,
}

/// The tab of a node's page with its daemons and identity; updated live.
#[derive(Debug, Template)]
#[template(path = "nodes/system.html")]
pub struct SystemPanel<'a> {
    node: &'a NodePanel,
}

impl NodePanel {
    pub fn system(&self) -> SystemPanel<'_> {
        SystemPanel { node: self }
    }

    pub fn new(cluster: &str, row: &Node, snapshot: &Snapshot, conf: Option<&Conf>, who: &Principal) -> Self {
        let status = snapshot.status.as_deref().and_then(|status| status.node(&row.name));
        let seen = snapshot.nodes.get(&row.name).cloned().unwrap_or_default();
        let report = seen.report.as_ref();
        let unknown = || "unknown".to_owned();
        Self {
            cluster: cluster.to_owned(),
            line: line(row.name.clone(), Some(row), snapshot, conf),
            daemons: report.map(|report| daemons(report, seen.silent_since.is_some())).unwrap_or_default(),
            watches: report.map(|report| watches(report, seen.silent_since.is_some())).unwrap_or_default(),
            daemons_age: match (seen.silent_since, seen.report_at) {
                (Some(_), Some(at)) => sentence!("last reported at {time}", time = time(at)).into(),
                (_, Some(at)) => sentence!("as of {time}", time = time(at)).into(),
                (_, None) => "never responded".into(),
            },
            uptime: report
                .map_or_else(|| unknown().into(), |r| duration(i64::try_from(r.uptime_s).unwrap_or(0) * 1000)),
            boot_id: report.map_or_else(unknown, |report| report.boot_id.to_string()),
            hostname: report.map_or_else(unknown, |report| report.hostname.clone()),
            disk_conf: report.map_or_else(
                || Text::from("unknown"),
                |report| match &report.conf {
                    Some(conf) => sentence!(
                        "{cluster}, version {version}",
                        cluster = conf.cluster.to_string(),
                        version = conf.version
                    )
                    .into(),
                    None => "none".into(),
                },
            ),
            last_fenced: status.and_then(last_fenced),
            fencing_advice: status.and_then(|node| Some(advice(node, node.fencing.as_ref()?, snapshot))),
            fencing_last: status.and_then(last_attempt),
            alarms: status
                .iter()
                .flat_map(|node| &node.alarms)
                .map(|alarm| (alarm.cause.clone().into(), alarm.remedy.clone().into()))
                .collect(),
            fingerprint: row.fingerprint.as_deref().map_or_else(|| "none yet".into(), spoken_fingerprint),
            operator: who.may(Role::Operator),
            administrator: who.may(Role::Administrator),
            csrf: who.csrf().to_owned(),
        }
    }
}

fn last_attempt(node: &NodeStatus) -> Option<Text> {
    let last = node.fencing.as_ref()?.last.as_ref()?;
    let result = if last.succeeded { "succeeded" } else { "failed" };
    let devices: Vec<String> = last
        .devices
        .iter()
        .map(|run| {
            let code = run.code.map_or_else(|| "no exit code".into(), |code| format!("exit {code}"));
            format!("{} ({}): {code}, {} ms. {}", run.device, run.agent, run.duration_ms, telling_line(&run.output))
        })
        .collect();
    Some(
        sentence!(
            "attempt {attempt} by {by} with method {method} {result}. {devices}",
            attempt = last.attempt,
            by = last.by,
            method = last.method,
            result,
            devices = devices.join(" ")
        )
        .into(),
    )
}

/// The last report about the daemons is outdated when the node no longer responds.
fn daemons(report: &NodeReport, silent: bool) -> Vec<DaemonLine> {
    let now = |badge| if silent { badge::UNKNOWN } else { badge };
    let line = |name, daemon: &management::wire::api::DaemonState| DaemonLine {
        name,
        badge: now(badge::daemon(daemon.running, daemon.installed)),
        version: daemon.version.clone().unwrap_or_else(|| "–".into()),
        at_boot: if daemon.enabled_at_boot { "yes" } else { "no" },
    };
    let mut lines = vec![line("corosync", &report.corosync), line("rgmanager", &report.rgmanager)];
    lines.push(DaemonLine {
        name: "ricci",
        badge: now(Badge { kind: Kind::Ok, word: "running" }),
        version: report.ricci_version.clone(),
        at_boot: "–",
    });
    lines
}

#[derive(Debug, Template)]
#[template(path = "nodes/node.html")]
pub struct NodePage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub node: NodePanel,
    pub graphs: GraphsPanel,
    pub events: EventsPanel,
    pub name: String,
    pub cluster: String,
    /// Path of this page.
    pub root: String,
    pub methods: Vec<MethodForm>,
    /// Some service waits for fencing if a node fails.
    pub needs_fencing: bool,
    /// Test status of each fence method.
    pub standings: StandingsPanel,
    pub devices: Vec<DeviceChoice>,
    pub domains: Vec<(String, Text)>,
    pub votes: String,
    pub altname: String,
    pub base: String,
    pub configured: bool,
    pub errors: FormErrors,
}

/// The form to add or pair a node.
#[derive(Debug, Template)]
#[template(path = "nodes/form.html")]
pub struct NodeFormPage {
    pub shell: Shell,
    pub heading: Text,
    pub intro: String,
    pub action: String,
    pub button: String,
    pub back: String,
    pub row: NodeRowForm,
    /// The name cannot be changed.
    pub fixed_name: bool,
    /// Whether the box for a voter is checked. `None`: the form has none.
    pub is_voter: Option<bool>,
    /// The other unpaired nodes.
    pub others: String,
    pub errors: FormErrors,
}

/// State of a node, or unknown if there is no current data.
pub fn node_badge(node: Option<&NodeStatus>, snapshot: &Snapshot) -> Badge {
    match (&snapshot.link, node) {
        (StreamState::Live { .. }, Some(node)) => badge::node(node),
        (StreamState::NotRunning { .. }, _) => badge::NOT_A_MEMBER,
        _ => badge::UNKNOWN,
    }
}

/// Flags of a node besides its membership: fencing, standby.
pub fn fencing_note(node: &NodeStatus) -> Text {
    if let Some(fencing) = &node.fencing {
        let step = match fencing.step {
            FencingStep::Waiting => "waiting",
            FencingStep::Running => "running",
            FencingStep::NoMethod => "no fence method",
            FencingStep::NoQuorum => "no quorum",
            FencingStep::Unwitnessed => "not confirmed",
        };
        return Text::from(match (fencing.attempt, &fencing.method) {
            (0, _) => sentence!("fencing: {step}", step),
            (attempt, None) => sentence!("fencing attempt {attempt}: {step}", attempt, step),
            (attempt, Some(method)) => {
                sentence!("fencing attempt {attempt}: {step}, method {method}", attempt, step, method)
            }
        });
    }
    if node.standby {
        return "in standby: runs no services".into();
    }
    Text::default()
}

/// What to do about the fencing of a node. The pages have a button for the command that the engine suggests.
pub fn advice(node: &NodeStatus, fencing: &FencingStatus, snapshot: &Snapshot) -> Text {
    if snapshot.live().is_some_and(model::status::ClusterStatus::needs_no_fencing) {
        return fencing.advice_without_fencing(&node.name).into();
    }
    beside_button(fencing.advice_with_fencing(&node.name, node.member))
}

/// The last fencing of a node.
pub fn last_fenced(node: &NodeStatus) -> Option<Text> {
    let outcome = node.last_fenced.as_ref()?;
    let at = time(i64::try_from(outcome.at.0).unwrap_or(0));
    let how = match &outcome.how {
        FenceConfirmationKind::Agent { by, method } => sentence!("fenced by {by} with method {method}", by, method),
        FenceConfirmationKind::Acknowledged { origin } => sentence!("confirmed off by {origin}", origin),
        FenceConfirmationKind::Rebooted => sentence!("the node rebooted on its own"),
        FenceConfirmationKind::Assumed => {
            sentence!("assumed to be off without fencing (clean_start or skip_undefined is set in cluster.conf)")
        }
    };
    let witness = match (outcome.witnessed_gone, outcome.witnessed_reboot) {
        (_, Some(true)) => "proven: the node rebooted",
        (_, Some(false)) => "NOT proven: the node returned without rebooting",
        (true, None) => "the node disappeared from corosync",
        (false, None) => "not confirmed yet",
    };
    Some(sentence!("{at}: {how}; {witness}", at, how, witness).into())
}

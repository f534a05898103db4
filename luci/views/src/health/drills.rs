//! Drills: the list with the choice of a failure, the prediction to confirm, and the report.

use askama::Template;
use backend::clock::{now_ms, seconds};
use backend::incidents::Incident;
use backend::language::filters;
use backend::repo::health::drills::{
    Drill, DrillClients, DrillConnection, DrillEffect, DrillReport, DrillResult, DrillService, DrillTarget,
};
use backend::repo::tasks::{Step, StepState};
use model::sentence;
use model::sentence::Text;

use super::readiness;
use crate::components::badge::{Badge, Kind};
use crate::history::incidents::IncidentView;
use crate::layout::header::HeadPanel;
use crate::tasks::{StepLine, step_line};
use crate::{Shell, time};

/// Limits of an interruption that are closer than this are shown as one time.
const PRECISE_MS: i64 = 300;
/// A fencing that exceeds its estimate by more than this is pointed out.
const SLOWER_MS: i64 = 3_000;
/// The clocks of luci and the nodes can differ by this much.
const CLOCKS_APART_MS: i64 = 5_000;

pub fn result_badge(result: DrillResult) -> Badge {
    let (kind, word) = match result {
        DrillResult::Running => (Kind::Busy, "in progress"),
        DrillResult::AsPredicted => (Kind::Ok, "as predicted"),
        DrillResult::Different => (Kind::Warn, "not as predicted"),
        DrillResult::Aborted => (Kind::Off, "aborted"),
        DrillResult::Failed => (Kind::Bad, "failed"),
    };
    Badge { kind, word }
}

pub fn title(target: &DrillTarget) -> Text {
    match target {
        DrillTarget::Node(node) => sentence!("Drill: {node} fails", node).into(),
        DrillTarget::Service(service) => sentence!("Drill: service {service} fails", service = service.bare()).into(),
    }
}

fn effect(effect: &DrillEffect, service: &DrillService) -> Text {
    match effect {
        DrillEffect::Unaffected => sentence!("keeps running"),
        DrillEffect::Starts { node } if *node == service.before => sentence!("restarts on {node}", node),
        DrillEffect::Starts { node } => sentence!("moves to {node}", node),
        DrillEffect::StaysDown => sentence!("stays down"),
    }
    .into()
}

fn clients(clients: &DrillClients) -> Text {
    match clients {
        DrillClients::NoCheck => sentence!("no client check"),
        DrillClients::NotMeasured => sentence!("not measured"),
        DrillClients::Served => sentence!("clients are being served; no interruption was recorded"),
        DrillClients::Interrupted { least_ms, most_ms } if most_ms - least_ms <= PRECISE_MS => {
            sentence!("no answer for {time}", time = seconds(*most_ms))
        }
        DrillClients::Interrupted { least_ms, most_ms } => {
            sentence!("no answer for between {least} and {most}", least = seconds(*least_ms), most = seconds(*most_ms))
        }
        DrillClients::NotServed { cause } => sentence!("not served: {cause}", cause),
    }
    .into()
}

fn connection(connection: &DrillConnection) -> Option<Text> {
    let text = match connection {
        DrillConnection::Open { .. } => return None,
        DrillConnection::WorkedAgain { after_ms } => {
            sentence!("a connected client worked again after {time}", time = seconds(*after_ms))
        }
        DrillConnection::Stuck => sentence!("a connected client still waits for an answer"),
    };
    Some(text.into())
}

/// One service of a drill.
#[derive(Debug)]
pub struct DrillRow {
    pub name: String,
    pub before: String,
    pub predicted: Text,
    /// Empty until the recovery has ended.
    pub observed: Text,
    pub differs: bool,
    pub started: Text,
    pub clients: Text,
    /// The client that was connected before the failure.
    pub connection: Option<Text>,
}

impl DrillRow {
    fn new(service: &DrillService) -> Self {
        Self {
            name: service.name.bare().to_owned(),
            before: service.before.to_string(),
            predicted: effect(&service.predicted, service),
            observed: service.observed.as_ref().map(|observed| effect(observed, service)).unwrap_or_default(),
            differs: service.observed.is_some() && !service.is_as_predicted(),
            started: service.started_ms.map_or_else(|| "–".into(), seconds),
            clients: clients(&service.clients),
            connection: service.connection.as_ref().and_then(connection),
        }
    }
}

/// The paragraphs of the confirmation: what luci does, and what the cluster is predicted to do.
pub fn announcement(plan: &DrillReport) -> Vec<Text> {
    let action = match &plan.target {
        DrillTarget::Node(node) => sentence!(
            "The cluster fences {node} while it is running. Its services stop as in a power cut, and unsaved data is lost.",
            node
        ),
        DrillTarget::Service(service) => sentence!(
            "The drill stops one resource of {service} without notifying the cluster. Clients are interrupted \
                 until the cluster has detected the failure and recovered the service.",
            service = service.bare()
        ),
    };
    let mut paragraphs = vec![Text::from(action)];
    for line in &plan.services {
        let service = line.name.bare();
        let effect = effect(&line.predicted, line);
        paragraphs.push(Text::from(match line.clients {
            DrillClients::NoCheck => {
                sentence!(
                    "Prediction: {service} {effect}. The downtime cannot be measured, because the service has no \
                     client check.",
                    service,
                    effect
                )
            }
            _ => sentence!("Prediction: {service} {effect}.", service, effect),
        }));
    }
    if plan.services.is_empty() {
        paragraphs.push("Prediction: no service is affected.".into());
    }
    paragraphs.push("Afterwards, luci moves the services back, which interrupts them once more.".into());
    paragraphs
}

/// A drill in the list.
#[derive(Debug)]
pub struct DrillLine {
    pub id: String,
    pub title: Text,
    pub badge: Badge,
    pub user: String,
    pub at: String,
}

impl DrillLine {
    pub fn new(drill: &Drill) -> Self {
        Self {
            id: drill.id.clone(),
            title: title(&drill.report.target),
            badge: result_badge(drill.result),
            user: drill.user.clone(),
            at: time(drill.at),
        }
    }
}

#[derive(Debug, Template)]
#[template(path = "survival/drills.html")]
pub struct DrillsPage {
    pub verdict: readiness::VerdictPanel,
    pub shell: Shell,
    pub head: HeadPanel,
    pub root: String,
    /// Why no drill can start now.
    pub obstacle: Option<Text>,
    pub is_fencing_untested: bool,
    /// The obstacle is a risk that can be accepted.
    pub is_risk: bool,
    /// Why the chosen drill was refused.
    pub refusal: Option<Text>,
    pub nodes: Vec<String>,
    /// Full and bare names.
    pub services: Vec<(String, String)>,
    pub drills: Vec<DrillLine>,
}

/// The report of a drill; updated live.
#[derive(Debug, Template)]
#[template(path = "survival/drill_panel.html")]
pub struct DrillPanel {
    pub root: String,
    pub line: DrillLine,
    /// The result in a sentence.
    pub summary: Text,
    pub detected: Option<Text>,
    /// The fencing took much longer than the overview estimates.
    pub is_slow: bool,
    /// The outage with its phases.
    pub incident: Option<IncidentView>,
    pub rows: Vec<DrillRow>,
    pub steps: Vec<StepLine>,
    /// The form token, if the user can abort the drill.
    pub abort: Option<String>,
}

impl DrillPanel {
    pub fn new(root: String, drill: &Drill, steps: &[Step], csrf: Option<&str>) -> Self {
        let is_running = drill.result == DrillResult::Running;
        let summary = match (drill.result, drill.caused_at) {
            (DrillResult::Running, _) => {
                "If you abort the drill, the cluster still recovers the services, but luci does \
                not move them back."
                    .into()
            }
            (DrillResult::AsPredicted, _) => {
                "The cluster did what was predicted. The services are back on their original nodes.".into()
            }
            (DrillResult::Different, _) => {
                "The result differs from the prediction. The services are back on their original nodes.".into()
            }
            (DrillResult::Aborted, None) => {
                "The drill was aborted before the failure was triggered. Nothing was changed.".into()
            }
            (DrillResult::Aborted, Some(_)) => {
                "The drill was aborted. The services were not moved back to their original nodes.".into()
            }
            (DrillResult::Failed, _) => {
                sentence!("The drill failed: {error}.", error = drill.report.error.clone().unwrap_or_default()).into()
            }
        };
        let detected = drill.report.detected_ms.map(seconds).map(|time| match &drill.report.target {
            DrillTarget::Node(node) => match drill.report.estimated_ms.map(seconds) {
                Some(estimate) => {
                    sentence!("{node} was fenced after {time}; the estimate was {estimate}.", node, time, estimate)
                }
                None => sentence!("{node} was fenced after {time}.", node, time),
            },
            DrillTarget::Service(_) => sentence!("The cluster detected the failure after {time}.", time),
        });
        // The summary has the error; a step shows only what it waits for.
        let line = |step: &Step| match step.state {
            StepState::Waiting | StepState::Running => step_line(step),
            _ => StepLine { text: Text::default(), ..step_line(step) },
        };
        let is_shown = |step: &&Step| match drill.result {
            DrillResult::Aborted => step.state == StepState::Done,
            _ => is_running || step.state != StepState::Waiting,
        };
        Self {
            root,
            line: DrillLine::new(drill),
            summary,
            detected: detected.map(Text::from),
            is_slow: drill
                .report
                .detected_ms
                .zip(drill.report.estimated_ms)
                .is_some_and(|(took, estimate)| took > estimate + SLOWER_MS),
            incident: None,
            rows: drill.report.services.iter().map(DrillRow::new).collect(),
            steps: steps.iter().filter(is_shown).map(line).collect(),
            abort: csrf.filter(|_| is_running).map(str::to_owned),
        }
    }

    /// Adds the first incident after the failure that the drill caused. `incidents` are sorted newest first.
    pub fn with_incident(mut self, drill: &Drill, incidents: &[Incident]) -> Self {
        let period = drill.caused_at.map(|at| at - CLOCKS_APART_MS..drill.ended_at.unwrap_or(i64::MAX));
        let is_hit = |incident: &&Incident| match &drill.report.target {
            DrillTarget::Node(node) => incident.losses.iter().any(|loss| loss.node == node.as_str()),
            DrillTarget::Service(service) => incident.outages.iter().any(|outage| outage.service == service.as_str()),
        };
        let own = period.and_then(|period| incidents.iter().filter(is_hit).rfind(|one| period.contains(&one.from)));
        self.incident = own.cloned().map(|mut incident| {
            incident.is_drill = true;
            IncidentView::new(&incident, now_ms())
        });
        self
    }
}

#[derive(Debug, Template)]
#[template(path = "survival/drill.html")]
pub struct DrillPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub drill: DrillPanel,
}

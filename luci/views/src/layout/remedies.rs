//! The buttons of a problem. The first one mends it or checks again, and the last one accepts its risk.

use backend::app::Principal;
use backend::remedies::destination;
use backend::repo::accounts::users::Role;
use backend::url::{encode, part};
use backend::watcher::Snapshot;
use management::health::{self, Problem, ProblemKind};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;
use model::status::{ClientCheckState, ClusterStatus, Membership, TextParts};

use super::weak_point::WeakPointLine;
use crate::components::offers::Offers;

/// A button: opens a page, or sends a form with these fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remedy {
    pub label: Text,
    pub to: String,
    pub form: Option<Vec<(&'static str, String)>>,
    /// It can lose data, or leaves the problem as it is. Such a button is never the primary one.
    pub is_last_resort: bool,
    /// It does not mend the problem, and steps back behind the button that does.
    pub is_quiet: bool,
}

impl Remedy {
    /// Has a form that would end on the overview return to another page.
    pub(crate) fn return_to(&mut self, page: &str) {
        if let Some(fields) = &mut self.form {
            fields.retain(|(name, _)| *name != "from");
            fields.push(("from", page.to_owned()));
        }
    }

    /// The class of its button.
    pub fn look(&self, is_leading: bool) -> &'static str {
        match (self.is_quiet, is_leading && !self.is_last_resort) {
            (true, _) => "aside",
            (false, true) => "primary",
            (false, false) => "",
        }
    }

    /// A link to a page of the cluster.
    fn page(label: impl Into<Text>, cluster: &str, path: &str) -> Self {
        Self {
            label: label.into(),
            to: format!("/clusters/{}{path}", part(cluster)),
            form: None,
            is_last_resort: false,
            is_quiet: false,
        }
    }
}

/// Whether a node may be rebooted for a test of its fencing.
pub(crate) fn can_test_fencing(snapshot: &Snapshot) -> bool {
    let is_complete = |all: &ClusterStatus| all.nodes.iter().all(|node| node.member == Membership::Member);
    let is_reached = !snapshot.nodes.keys().any(|node| snapshot.is_unreachable(node));
    is_reached
        && snapshot.live().and_then(health::TaskActivity::of_marks).is_none()
        && snapshot.records.work.is_none()
        && snapshot.live().is_some_and(is_complete)
}

/// One form then sets up all nodes.
fn lacks_all_fencing(problem: &Problem, snapshot: &Snapshot) -> bool {
    problem.kind == ProblemKind::NoFenceMethod && problem.nodes.len() == snapshot.nodes.len()
}

/// Only those that this user may use and that the cluster would accept.
pub(crate) fn buttons(cluster: &str, problem: &Problem, snapshot: &Snapshot, who: &Principal) -> Vec<Remedy> {
    let mut all: Vec<Remedy> = Vec::new();
    for remedy in &problem.remedies {
        let is_quiet = *remedy == health::Remedy::CheckAgain && !all.is_empty();
        all.extend(button(cluster, remedy, snapshot, who).map(|button| Remedy { is_quiet, ..button }));
    }
    match (problem.kind, all.first_mut()) {
        (_, Some(first)) if lacks_all_fencing(problem, snapshot) => {
            *first = Remedy::page(sentence!("Set up fencing"), cluster, "/set-up-fencing");
        }
        (ProblemKind::FencingUntested, Some(first)) if problem.nodes.len() > 1 => {
            *first = Remedy::page(sentence!("Test fencing…"), cluster, "/fence-test");
        }
        // Nothing has failed that could be retried.
        (ProblemKind::NotServed, Some(first)) => first.label = "Start".into(),
        (ProblemKind::Check, _) if who.may(Role::Operator) => {
            let again = Remedy { form: Some(Vec::new()), ..Remedy::page("Check again", cluster, "/checks") };
            // It replaces the link to the same page.
            all.retain(|remedy| remedy.to != again.to);
            all.push(Remedy { is_quiet: !all.is_empty(), ..again });
        }
        (_, None) => all.extend(page_of(cluster, problem, snapshot, who)),
        _ => {}
    }
    if let Some(first) = first_step(cluster, problem, snapshot, who) {
        all.insert(0, first);
    }
    if problem.kind.can_be_accepted() && who.may(Role::Administrator) {
        let path = format!("/risks?key={}", part(&problem.key));
        all.push(Remedy {
            is_last_resort: true,
            is_quiet: true,
            ..Remedy::page(sentence!("Accept risk…"), cluster, &path)
        });
    }
    all
}

/// The page to look at before any remedy: a retry fails until the error is corrected, and a loss may be needless.
fn first_step(cluster: &str, problem: &Problem, snapshot: &Snapshot, who: &Principal) -> Option<Remedy> {
    match (problem.kind, problem.remedies.first()?) {
        (ProblemKind::ServiceDown, health::Remedy::Start { service }) => logs_of(cluster, service, who),
        (_, health::Remedy::AcceptLoss { service }) => {
            let status = snapshot.live()?;
            let awaited = status.service(service)?.database.as_ref()?.waits_for.as_ref()?.nodes();
            let node = awaited.iter().find(|node| status.node(node).is_some_and(|it| !it.online))?;
            Some(page_of_node(cluster, node))
        }
        _ => None,
    }
}

fn logs_of(cluster: &str, service: &ServiceName, who: &Principal) -> Option<Remedy> {
    let path = format!("/logs?service={}", encode(service.as_str()));
    who.may(Role::Operator).then(|| Remedy::page("Show logs", cluster, &path))
}

fn page_of_node(cluster: &str, node: &NodeName) -> Remedy {
    Remedy::page(sentence!("Open {name}", name = node), cluster, &format!("/nodes/{}", part(node.as_str())))
}

fn button(cluster: &str, remedy: &health::Remedy, snapshot: &Snapshot, who: &Principal) -> Option<Remedy> {
    use health::Remedy::{AcceptLoss, ConfirmOff, Disable, DiscardData, MoveTo, Start, StartEmpty, TestFencing};
    let offers = |name: &ServiceName| snapshot.live().and_then(|all| Some(Offers::of(all.service(name)?, all)));
    let is_possible = match remedy {
        Disable { service } => offers(service)?.disable.is_none(),
        Start { service } => offers(service)?.start.is_none(),
        MoveTo { service, .. } => offers(service)?.relocate.is_none(),
        TestFencing { .. } => can_test_fencing(snapshot),
        _ => true,
    };
    let to = destination(cluster, remedy);
    let manages = || who.access.everywhere() == Some(Role::Administrator);
    let is_allowed = to.role.map_or_else(manages, |role| who.may(role));
    // Its effect is shown first.
    let label = match remedy {
        Disable { service } => sentence!("Disable {name}…", name = service.bare()),
        _ => remedy.label(),
    };
    let is_last_resort =
        matches!(remedy, AcceptLoss { .. } | StartEmpty { .. } | DiscardData { .. } | ConfirmOff { .. });
    (is_possible && is_allowed).then(|| Remedy {
        label: label.into(),
        to: to.path,
        form: to.form,
        is_last_resort,
        is_quiet: false,
    })
}

/// The page on which a problem without a remedy of its own is mended.
fn page_of(cluster: &str, problem: &Problem, snapshot: &Snapshot, who: &Principal) -> Option<Remedy> {
    let of_service = |label: Text, rest: &str| {
        Some(Remedy::page(label, cluster, &format!("/services/{}{rest}", part(problem.services.first()?.as_str()))))
    };
    Some(match problem.kind {
        ProblemKind::NoQuorum => Remedy::page(sentence!("Show how to regain quorum"), cluster, "/diagnosis"),
        ProblemKind::Stopped if who.may(Role::Operator) => Remedy::page(sentence!("Join the nodes"), cluster, "/nodes"),
        ProblemKind::WeakPoint => {
            let point = snapshot.live()?.service(problem.services.first()?)?.evidence.as_ref()?.weak_point.as_ref()?;
            match WeakPointLine::new(point).button.filter(|_| who.may(Role::Administrator)) {
                Some((path, label)) => Remedy::page(label, cluster, &path),
                None => Remedy::page("Show remedies", cluster, "/survival"),
            }
        }
        // That page queries the nodes again.
        ProblemKind::Alarm => {
            let has_command = problem.advice.as_ref().is_some_and(|it| !TextParts::of(it).commands.is_empty());
            Remedy { is_quiet: has_command, ..Remedy::page("Diagnose", cluster, "/diagnosis") }
        }
        ProblemKind::Replication if is_alarm(problem, snapshot) => Remedy::page("Diagnose", cluster, "/diagnosis"),
        // Nothing is to be done, or the buttons that help are not for this user.
        _ if problem.advice.is_none() || !problem.remedies.is_empty() => return None,
        ProblemKind::ServiceDown if problem.agent.is_none() => of_service(sentence!("Show why").into(), "/why")?,
        ProblemKind::Connectivity | ProblemKind::Ricci => page_of_node(cluster, problem.nodes.first()?),
        // The diagnosis examines the firewall, and gives the command that opens the port.
        ProblemKind::ClientCheck if is_blocked(problem, snapshot) => {
            Remedy::page("Check the firewall", cluster, "/diagnosis")
        }
        ProblemKind::ClientCheck if who.may(Role::Operator) => logs_of(cluster, problem.services.first()?, who)?,
        ProblemKind::QuorumDevice => Remedy::page("Diagnose", cluster, "/diagnosis"),
        ProblemKind::NodeFailed | ProblemKind::NodeAbsent => return None,
        _ => of_service(sentence!("Open {name}", name = problem.services.first()?.bare()).into(), "")?,
    })
}

/// Whether the service answers on its owner, and not to the other nodes.
fn is_blocked(problem: &Problem, snapshot: &Snapshot) -> bool {
    let service = problem.services.first().and_then(|name| snapshot.live()?.service(name));
    service.is_some_and(|service| service.checks.iter().any(|check| check.state == ClientCheckState::OwnerOnly))
}

/// The alarm of a folder has the same kind as a copy that catches up by itself.
fn is_alarm(problem: &Problem, snapshot: &Snapshot) -> bool {
    let node = problem.nodes.first().and_then(|name| snapshot.live()?.node(name));
    node.is_some_and(|node| node.alarms.iter().any(|alarm| Some(&alarm.cause) == problem.summary.sentence()))
}

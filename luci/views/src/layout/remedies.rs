//! The buttons of a problem. The first one mends it or checks again, and the last one accepts its risk.

use backend::app::Principal;
use backend::remedies::destination;
use backend::repo::accounts::users::Role;
use backend::url::part;
use backend::watcher::Snapshot;
use management::health::{self, Problem, ProblemKind};
use model::ids::ServiceName;
use model::sentence;
use model::sentence::Text;
use model::status::{ClusterStatus, Membership};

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
}

impl Remedy {
    /// A link to a page of the cluster.
    fn page(label: impl Into<Text>, cluster: &str, path: &str) -> Self {
        Self {
            label: label.into(),
            to: format!("/clusters/{}{path}", part(cluster)),
            form: None,
            is_last_resort: false,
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
pub(crate) fn lacks_all_fencing(problem: &Problem, snapshot: &Snapshot) -> bool {
    problem.kind == ProblemKind::NoFenceMethod && problem.nodes.len() == snapshot.nodes.len()
}

/// Only those that this user may use and that the cluster would accept.
pub(crate) fn buttons(cluster: &str, problem: &Problem, snapshot: &Snapshot, who: &Principal) -> Vec<Remedy> {
    let mut all = Vec::from_iter(problem.remedies.iter().filter_map(|it| button(cluster, it, snapshot, who)));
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
            all.insert(0, Remedy { form: Some(Vec::new()), ..Remedy::page("Check again", cluster, "/checks") });
        }
        (_, None) => all.extend(page_of(cluster, problem, snapshot, who)),
        _ => {}
    }
    if problem.kind.can_be_accepted() && who.may(Role::Administrator) {
        let path = format!("/risks?key={}", part(&problem.key));
        all.push(Remedy { is_last_resort: true, ..Remedy::page(sentence!("Accept risk…"), cluster, &path) });
    }
    all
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
    (is_possible && is_allowed).then(|| Remedy { label: label.into(), to: to.path, form: to.form, is_last_resort })
}

/// The page on which a problem without a remedy of its own is mended.
fn page_of(cluster: &str, problem: &Problem, snapshot: &Snapshot, who: &Principal) -> Option<Remedy> {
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
        // That page asks the nodes again, and has the command that repairs the fault.
        ProblemKind::Alarm => Remedy::page("Diagnose", cluster, "/diagnosis"),
        ProblemKind::Replication if is_alarm(problem, snapshot) => Remedy::page("Diagnose", cluster, "/diagnosis"),
        ProblemKind::Backup | ProblemKind::Upkeep if let Some(remedy) = of_backups(cluster, problem, who) => remedy,
        ProblemKind::Backup | ProblemKind::Upkeep | ProblemKind::NoEvidence => {
            let service = problem.services.first()?;
            Remedy::page(
                sentence!("Open {name}", name = service.bare()),
                cluster,
                &format!("/services/{}", part(service.as_str())),
            )
        }
        _ => return None,
    })
}

/// The alarm of a folder has the same kind as a copy that catches up by itself.
fn is_alarm(problem: &Problem, snapshot: &Snapshot) -> bool {
    let node = problem.nodes.first().and_then(|name| snapshot.live()?.node(name));
    let summary = problem.summary.to_string();
    node.is_some_and(|node| node.alarms.iter().any(|alarm| alarm.cause.text() == summary))
}

/// Repeats what has failed, or opens the settings of a repository that cannot be written.
fn of_backups(cluster: &str, problem: &Problem, who: &Principal) -> Option<Remedy> {
    let service = part(problem.services.first()?.as_str());
    let (role, label, path, form) = match problem.key.rsplit('/').next()? {
        "backup" | "hole" | "expiry" => (Role::Operator, "Back up now", "back-up", Some(Vec::new())),
        "test" => (Role::Administrator, "Test restore…", "test-restore", None),
        "restore" => (Role::Administrator, "Restore…", "restore", None),
        "archive" => (Role::Administrator, "Backup settings", "backups", None),
        _ => return None,
    };
    who.may(role).then(|| Remedy { form, ..Remedy::page(label, cluster, &format!("/services/{service}/{path}")) })
}

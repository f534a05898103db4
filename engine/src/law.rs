//! Rules that no decision may break (architecture.md#the-law): nine short rules over the shared state. Every member
//! checks them at delivery, and all ignore an unlawful decision. The policy may be wrong or from another release;
//! these rules prevent damage.
//!
//! Rules 1 to 5 protect `Start` (and anything that frees a service), rule 3 also the goodbye. Rule 6 decides to which
//! history a decision may belong. Rule 7 protects the configuration, rule 8 disks and addresses, rule 9 the
//! commits of replicated databases.

use model::conf::types::Conf;
use model::ids::NodeId;
use model::rhel6_text::ServiceState;
use model::status::Command;

use crate::database::Condition;
use crate::message::{Decision, DecisionMessage, RosterChange};
use crate::state::databases::replication::Replication;
use crate::state::record::ServiceRecord;
use crate::state::replicated::ReplicatedState;
use crate::state::rivals;
use crate::types::AfterStop;

/// A proposal to check against the law.
#[derive(Debug, Clone, Copy)]
pub enum Proposal<'a> {
    /// A decision, and its sender.
    Decide(NodeId, &'a DecisionMessage),
    /// A member leaves without being fenced.
    Goodbye(NodeId),
}

/// The rule that a proposal would break, and the reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("law {rule}: {why}")]
pub struct LawViolation {
    pub rule: u8,
    pub why: String,
}

/// Checks all rules. The product uses `check`; the simulator can use a weaker law to prove that violations are
/// detected.
pub type LawCheck = fn(&ReplicatedState, &Conf, Proposal<'_>) -> Result<(), LawViolation>;

/// All rules.
pub fn check(state: &ReplicatedState, conf: &Conf, proposal: Proposal<'_>) -> Result<(), LawViolation> {
    RULES.iter().try_for_each(|rule| rule(state, conf, proposal))
}

/// The rules: rule N has index N-1.
pub const RULES: [LawCheck; 9] = [
    one_owner,
    lost_members_first,
    goodbye_holds_nothing,
    failed_stays,
    joiner_holds_no_truth,
    one_history,
    one_configuration,
    one_user,
    no_commit_lost,
];

pub(crate) fn unlawful(rule: u8, why: impl Into<String>) -> Result<(), LawViolation> {
    Err(LawViolation { rule, why: why.into() })
}

pub(crate) fn started<'a>(
    state: &'a ReplicatedState,
    proposal: Proposal<'a>,
) -> Option<(&'a ServiceRecord, NodeId, &'a str)> {
    let Proposal::Decide(_, DecisionMessage { decision, .. }) = proposal else { return None };
    let (Decision::Start { service, on, .. }
    | Decision::Migrate { service, to: on, .. }
    | Decision::Prepare { service, on: Some(on), .. }) = decision
    else {
        return None;
    };
    state.services.get(service).map(|record| (record, *on, service.as_str()))
}

/// Law 1: a service has at most one owner. It is started, or marked as stopped, only if it has none, and stopped only
/// by its owner.
fn one_owner(state: &ReplicatedState, conf: &Conf, proposal: Proposal<'_>) -> Result<(), LawViolation> {
    if let Proposal::Decide(_, DecisionMessage { decision: Decision::Migrate { service, .. }, .. }) = proposal {
        let started = state.services.get(service).is_some_and(|record| record.state == ServiceState::Started);
        return if started { Ok(()) } else { unlawful(1, "only a started service can migrate") };
    }
    if let Proposal::Decide(_, DecisionMessage { decision: Decision::Prepare { service, on, .. }, .. }) = proposal {
        let record = state.services.get(service).filter(|record| record.state == ServiceState::Started);
        let elsewhere = record.is_some_and(|record| record.owner != *on);
        return if elsewhere { Ok(()) } else { unlawful(1, "only a started service can be prepared on another node") };
    }
    if let Proposal::Decide(_, DecisionMessage { decision: Decision::Stop { service, .. }, .. }) = proposal {
        let owned = state.services.get(service).is_some_and(|record| record.owner.is_some());
        return if owned { Ok(()) } else { unlawful(1, "the service has no owner that could stop it") };
    }
    if let Proposal::Decide(_, DecisionMessage { decision: Decision::Start { service, .. }, .. }) = proposal
        && conf.services_with_copies().contains(service)
    {
        return unlawful(1, "a service that consists of copies has no owner");
    }
    if let Proposal::Decide(_, DecisionMessage { decision: Decision::Settle { service, state, .. }, .. }) = proposal
        && !matches!(state, ServiceState::Stopped | ServiceState::Disabled)
        && !(*state == ServiceState::Started && conf.services_with_copies().contains(service))
    {
        return unlawful(1, format!("a service without an owner cannot be {}", state.name()));
    }
    let owned = match proposal {
        Proposal::Decide(_, DecisionMessage { decision: Decision::Settle { service, state: next, .. }, .. }) => {
            let stays = |record: &ServiceRecord| record.is_stuck() && *next == ServiceState::Disabled;
            state.services.get(service).filter(|record| record.state != ServiceState::Failed && !stays(record))
        }
        Proposal::Decide(_, DecisionMessage { decision: Decision::Start { service, on, .. }, .. }) => {
            // A service that failed to stop can start again on the same node.
            let stays = |record: &ServiceRecord| record.is_stuck() && record.owner == Some(*on);
            state.services.get(service).filter(|record| record.state != ServiceState::Failed && !stays(record))
        }
        _ => None,
    };
    match owned.and_then(|record| record.owner) {
        Some(owner) => unlawful(1, format!("node ID {owner} owns the service")),
        None => Ok(()),
    }
}

/// Law 2: nothing starts while a lost node is not fenced; and only lost nodes are fenced. A watchdog has fenced a node
/// only if the node reported it armed, and the whole wait is over. The exception is `probed_instead`.
fn lost_members_first(state: &ReplicatedState, conf: &Conf, proposal: Proposal<'_>) -> Result<(), LawViolation> {
    if let Proposal::Decide(_, DecisionMessage { decision: Decision::Reset { victim, waited_ms }, .. }) = proposal {
        let is_victim = state.lost.get(victim).is_some_and(|lost| lost.victim);
        return match state.watchdog_wait_ms(conf, *victim).filter(|_| is_victim) {
            None => unlawful(2, format!("node ID {victim} is not being fenced by an armed watchdog")),
            // The node may already use the new version, with a longer lease or without its watchdog.
            Some(_) if state.offer.is_some() => unlawful(2, "a new configuration is being activated"),
            Some(_) if state.awaits_hypervisor(conf, *victim) => unlawful(2, format!("node ID {victim} may be paused")),
            Some(wait_ms) if *waited_ms < wait_ms => unlawful(2, format!("node ID {victim} may not have reset yet")),
            Some(_) => Ok(()),
        };
    }
    if let Proposal::Decide(_, DecisionMessage { decision: Decision::LeftCleanly { node }, .. }) = proposal
        && !state.accepts_clean_leave(*node)
    {
        return unlawful(2, format!("node ID {node} has joined since its leave, or is being fenced"));
    }
    if let Some(verdict) = probed_instead(state, conf, proposal) {
        return verdict;
    }
    // A migrating service always has a live owner.
    let migrates = matches!(proposal, Proposal::Decide(_, DecisionMessage { decision: Decision::Migrate { .. }, .. }));
    if !migrates
        && started(state, proposal).is_some()
        && let Some(lost) = state.lost.keys().next()
    {
        return unlawful(2, format!("node ID {lost} stopped responding and is not fenced yet"));
    }
    Ok(())
}

/// Law 2 for `require_fencing="0"`: such a service is taken from a lost owner, or starts beside a lost node, only after
/// its next node has probed the addresses. `None`: the proposal is about something else.
fn probed_instead(state: &ReplicatedState, conf: &Conf, proposal: Proposal<'_>) -> Option<Result<(), LawViolation>> {
    let Proposal::Decide(_, DecisionMessage { decision, .. }) = proposal else { return None };
    let (service, on) = match decision {
        Decision::TakeOver { service, .. } if !conf.skips_fencing(service) => {
            return Some(unlawful(2, "the service needs fencing"));
        }
        Decision::TakeOver { service, on, .. } => (service, *on),
        Decision::Start { service, on, .. } if conf.skips_fencing(service) => (service, *on),
        // An address never overlaps.
        Decision::Prepare { service, .. } if conf.skips_fencing(service) => return Some(Ok(())),
        _ => return None,
    };
    let record = state.services.get(service)?;
    let is_owner_lost = record.owner.is_some_and(|owner| state.lost.contains_key(&owner));
    if matches!(decision, Decision::TakeOver { .. }) && !is_owner_lost {
        return Some(unlawful(2, "the owner of the service is not lost"));
    }
    // A service that failed to stop starts again where it still is.
    let obstacle = state.address_obstacle(record, on).filter(|_| record.owner != Some(on));
    Some(obstacle.map_or(Ok(()), |obstacle| unlawful(2, obstacle.reason(conf).text())))
}

/// Law 3: a member that sends a goodbye owns no services.
fn goodbye_holds_nothing(state: &ReplicatedState, _: &Conf, proposal: Proposal<'_>) -> Result<(), LawViolation> {
    let Proposal::Goodbye(node) = proposal else { return Ok(()) };
    if let Some(service) = state.owes(node) {
        return unlawful(3, format!("node ID {node} still owns {service}, or is about to start it"));
    }
    match state.members.get(&node).and_then(|member| member.claims.keys().next()) {
        Some(service) => unlawful(3, format!("node ID {node} still runs {service}")),
        None => Ok(()),
    }
}

/// Law 4: a service that failed to stop stays with its node until it has stopped or that node is fenced. It is
/// `failed` until an operator disables it.
fn failed_stays(state: &ReplicatedState, _: &Conf, proposal: Proposal<'_>) -> Result<(), LawViolation> {
    let Proposal::Decide(_, decide) = proposal else { return Ok(()) };
    let (service, frees) = match &decide.decision {
        Decision::Start { service, .. } | Decision::Settle { service, .. } => (service, true),
        Decision::Stop { service, after, .. } => (service, *after != AfterStop::Disabled),
        _ => return Ok(()),
    };
    let Some(record) = state.services.get(service).filter(|record| record.state == ServiceState::Failed) else {
        return Ok(());
    };
    let disabled = matches!(&record.order, Some(order) if matches!(order.request.command, Command::Disable { .. }));
    if frees || !disabled {
        return unlawful(4, "the service has failed and was not disabled");
    }
    Ok(())
}

/// Law 5: a joining node gets no services before it has reported that it runs none that it does not own. Services
/// that it still runs do not start on other nodes.
fn joiner_holds_no_truth(state: &ReplicatedState, _: &Conf, proposal: Proposal<'_>) -> Result<(), LawViolation> {
    let Some((_, on, service)) = started(state, proposal) else { return Ok(()) };
    if !state.members.get(&on).is_some_and(|member| member.clean && !member.goodbye) {
        return unlawful(5, format!("node ID {on} cannot run services now"));
    }
    let claimant = state.members.iter().find(|(_, member)| member.claims.keys().any(|name| name.as_str() == service));
    match claimant {
        Some((node, _)) => unlawful(5, format!("node ID {node} still runs it and is stopping it")),
        None => Ok(()),
    }
}

/// Law 6: a decision belongs to the history in which it was made, and only the coordinator of that history makes
/// decisions. A node that has started alone decides only about services without fencing.
fn one_history(state: &ReplicatedState, conf: &Conf, proposal: Proposal<'_>) -> Result<(), LawViolation> {
    let Proposal::Decide(from, decide) = proposal else { return Ok(()) };
    if decide.branch != state.branch {
        return unlawful(6, "it was made before the membership changed, or on the other side of a partition");
    }
    if !state.members.get(&from).is_some_and(|member| member.has_state) {
        return unlawful(6, format!("node ID {from} does not have the cluster state"));
    }
    if state.is_alone && !decide.decision.service().is_some_and(|service| conf.starts_without_fencing(service)) {
        return unlawful(6, "the node has no quorum");
    }
    Ok(())
}

/// Law 7: a configuration becomes active when every member has saved it. A version never decreases and always has the
/// same content.
fn one_configuration(state: &ReplicatedState, _: &Conf, proposal: Proposal<'_>) -> Result<(), LawViolation> {
    let Proposal::Decide(_, DecisionMessage { decision: Decision::Switch { version, digest }, .. }) = proposal else {
        return Ok(());
    };
    let Some(offer) = &state.offer else { return unlawful(7, "no new configuration was sent") };
    if offer.conf.version != *version || offer.conf.digest != *digest {
        return unlawful(7, "another configuration was sent");
    }
    if *version <= state.conf.version {
        return unlawful(7, format!("version {version} is not higher than {}", state.conf.version));
    }
    match state.members.keys().find(|node| !offer.stored_by.contains(node)) {
        Some(node) => unlawful(7, format!("node ID {node} has not saved it")),
        None => Ok(()),
    }
}

/// Law 8: a service does not start while another one may use its address or disk.
fn one_user(state: &ReplicatedState, conf: &Conf, proposal: Proposal<'_>) -> Result<(), LawViolation> {
    let Proposal::Decide(_, DecisionMessage { decision: Decision::Start { service, .. }, .. }) = proposal else {
        return Ok(());
    };
    match rivals::precedes(state, conf, service) {
        Some(rival) => unlawful(8, format!("{} uses the same address, disk or server", rival.service)),
        None => Ok(()),
    }
}

/// Law 9: a copy that may lack an acknowledged commit is not promoted, unless an operator has accepted the loss. For
/// that, every acknowledged commit stays on a guarantor. A history that the cluster did not create proves nothing,
/// however long it is.
fn no_commit_lost(state: &ReplicatedState, conf: &Conf, proposal: Proposal<'_>) -> Result<(), LawViolation> {
    let Proposal::Decide(_, DecisionMessage { decision, .. }) = proposal else { return Ok(()) };
    match decision {
        Decision::Start { service, on, .. } if conf.services_with_database().contains(service) => {
            let database = state.database(conf, service);
            match database.and_then(|database| database.obstacle()) {
                Some(why) => unlawful(9, why.sentence().text()),
                None if database.is_some_and(|database| database.candidates().contains(on)) => Ok(()),
                None if database.is_some_and(|database| database.replication.is_stray(*on)) => {
                    unlawful(9, format!("the copy on node ID {on} has a history that the cluster did not create"))
                }
                None => unlawful(9, format!("the copy on node ID {on} may lack acknowledged commits")),
            }
        }
        Decision::Roster { .. } if !state.lost.is_empty() => unlawful(9, "a lost node may promote another copy"),
        Decision::Roster { service, change, .. } => match state.database(conf, service) {
            Some(database) => keeps_guarantor(database.replication, change),
            None => unlawful(9, "the service has no database"),
        },
        _ => Ok(()),
    }
}

fn keeps_guarantor(replication: &Replication, change: &RosterChange) -> Result<(), LawViolation> {
    let roster = replication.in_force().filter(|it| it.version == change.after && replication.vacancy.is_none());
    let Some(roster) = roster else { return unlawful(9, "the roles of the copies have changed since") };
    if !change.acknowledgers.is_subset(&change.guarantors) || change.acknowledgers.contains(&roster.primary) {
        return unlawful(9, "only standbys that are guarantors may confirm commits");
    }
    let is_covered = change.guarantors.contains(&roster.primary) || {
        let needed = if replication.is_settled() { &roster.acknowledgers } else { &roster.guarantors };
        let stays_guarded = !change.acknowledgers.is_empty() && change.is_synchronous == roster.is_synchronous;
        stays_guarded && !needed.is_empty() && needed.is_subset(&change.guarantors)
    };
    if !is_covered {
        return unlawful(9, "the remaining guarantors may lack acknowledged commits");
    }
    let mut cleared = roster.doubtful.difference(&change.doubtful);
    match cleared.find(|node| replication.condition(**node) != Some(&Condition::Empty)) {
        Some(node) => unlawful(9, format!("node ID {node} may have commits that the primary lacks")),
        None => Ok(()),
    }
}

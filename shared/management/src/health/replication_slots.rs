//! Problems of the replication slots of outside clients: those that a failover would lose, and those that one has lost.

use model::sentence;
use model::sentence::Text;
use model::status::{DatabaseStatus, ReplicationSlots, ServiceStatus, SlotLoss, lost_slots_key};

use super::problem::{Problem, ProblemKind};

pub(super) fn add_problems(service: &ServiceStatus, database: &DatabaseStatus, problems: &mut Vec<Problem>) {
    problems.extend(at_risk(service, database));
    problems.extend(lost(service, database));
}

/// Clauses that follow "unless". They stay when the risk is accepted.
pub(super) fn exceptions(service: &ServiceStatus) -> impl Iterator<Item = Text> {
    service.database.iter().flat_map(|database| database.slot_losses()).map(|loss| {
        let slots = loss.names();
        sentence!("clients need the replication slots {slots}, which {node} lacks", slots, node = loss.node).into()
    })
}

fn at_risk(service: &ServiceStatus, database: &DatabaseStatus) -> Option<Problem> {
    let losses = Vec::from_iter(database.slot_losses());
    losses.first()?;
    let advice = match losses.iter().any(SlotLoss::is_lasting) {
        true => sentence!(
            "Upgrade to PostgreSQL 17 or later, drop the slots if they are unused, or accept the risk and set up \
             their clients again after each failover."
        ),
        false => sentence!(
            "Make sure that the client of each slot is running, or drop the slots if they are unused. Logical \
             slots also need hot_standby_feedback=on."
        ),
    };
    let summary = sentence!("A failover of {name} would lose replication slots", name = service.name.bare());
    Some(Problem {
        key: lost_slots_key(&service.name),
        nodes: losses.iter().map(|loss| loss.node.clone()).collect(),
        services: vec![service.name.clone()],
        ..Problem::new(ProblemKind::Failover, "", summary)
            .cause(Text::clauses(losses.iter().map(|loss| Text::from(loss.cause()))))
            .next(sentence!("The cluster refuses a switchover. It still fails over after a failure or a shutdown."))
            .advice(advice)
    })
}

/// A slot that the previous primary still has is named with that node, because it keeps WAL there.
fn lost(service: &ServiceStatus, database: &DatabaseStatus) -> Option<Problem> {
    let primary = database.copy(database.primary.as_ref()?)?;
    let Some(ReplicationSlots::Primary { lost, .. }) = &primary.figures.slots else { return None };
    let holder = database.copies.iter().find_map(|copy| match &copy.figures.slots {
        Some(ReplicationSlots::Replica { left_behind, .. }) => Some((&copy.node, left_behind.first()?, left_behind)),
        _ => None,
    });
    let others = holder.into_iter().flat_map(|(_, _, all)| all).filter(|name| !lost.contains(name));
    let slots = Vec::from_iter(lost.iter().chain(others).map(String::as_str)).join(", ");
    let advice =
        sentence!("The clients of these slots receive no changes. Set them up again, with a new copy of the data.");
    let advice = match holder {
        Some((node, slot, _)) => advice.with_command(
            sentence!("If a slot is no longer needed, run in psql on {node}:", node),
            format!("SELECT pg_drop_replication_slot('{slot}')"),
        ),
        None => advice,
    };
    let name = service.name.bare();
    let summary = sentence!("The new primary of {name} lacks the replication slots {slots}", name, slots);
    let problem = Problem::new(ProblemKind::Upkeep, &format!("{}/slots", service.name), summary).advice(advice);
    (!slots.is_empty()).then(|| Problem { services: vec![service.name.clone()], ..problem })
}

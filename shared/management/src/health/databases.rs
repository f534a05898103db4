//! Problems of replicated databases: commits that are on one node only or cannot complete, and unusable copies.

use model::conf::services::databases::DatabaseKind;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{
    ClusterStatus, CopyRole, CopyStatus, DatabaseReason, DatabaseStatus, Membership, Protection, ServiceStatus,
};

use super::problem::{Problem, ProblemKind, Remedy};
use crate::setup::databases::state_text;

/// Runs after the problems of services: a database that is down has one already.
pub(super) fn add_problems(status: &ClusterStatus, problems: &mut Vec<Problem>) {
    for (service, database) in status.services.iter().filter_map(|it| Some((it, it.database.as_deref()?))) {
        if database.can_accept_loss || database.can_start_empty {
            offer_loss(status, service, database, problems);
        } else {
            advise_without_data(service, database, problems);
        }
        advise_on_source(status, service, database, problems);
        problems.extend(unprotected(service, database));
        problems.extend(warning(service, database));
        problems.extend(refused_settings(service, database));
        problems.extend(refused_rules(service, database));
        problems.extend(replaced_program(service, database));
        problems.extend(database.copies.iter().filter_map(|copy| unusable(service, database, copy)));
        super::database_copies::add_problems(service, database, problems);
        super::backups::add_problems(service, database, problems);
        super::replication_slots::add_problems(service, database, problems);
    }
}

fn is_outage(service: &ServiceStatus, problem: &Problem) -> bool {
    problem.kind == ProblemKind::ServiceDown && problem.services.contains(&service.name)
}

fn is_away(status: &ClusterStatus, node: &NodeName) -> bool {
    status.node(node).is_some_and(|it| it.member != Membership::Member || it.standby)
}

/// The database has served, and no copy is left.
fn advise_without_data(service: &ServiceStatus, database: &DatabaseStatus, problems: &mut [Problem]) {
    let has_no_data = matches!(database.waits_for, Some(DatabaseReason::MissingCopies { has_no_data: false, .. }))
        && database.copies.iter().all(|copy| copy.role == CopyRole::Empty);
    if let Some(problem) = problems.iter_mut().find(|problem| has_no_data && is_outage(service, problem)) {
        let advice = sentence!(
            "No database instance has any data: check that the data disks are mounted, or restore a backup. \
                 To start over, remove the database and add it again."
        );
        problem.advice = Some(advice.into());
    }
}

/// The first start waits for a node that is neither away nor failing: a named source without a copy.
fn advise_on_source(
    status: &ClusterStatus,
    service: &ServiceStatus,
    database: &DatabaseStatus,
    problems: &mut [Problem],
) {
    let Some(DatabaseReason::FirstStart { nodes }) = &database.waits_for else { return };
    let [node] = nodes.as_slice() else { return };
    if is_away(status, node) || database.copies.iter().any(|copy| copy.node == *node && copy.failure.is_some()) {
        return;
    }
    if let Some(problem) = problems.iter_mut().find(|problem| is_outage(service, problem)) {
        let advice = sentence!(
            "Check that {node} is in the failover domain of {name}, and that the source attribute of the \
                 database in cluster.conf is set to the node that has the data.",
            node,
            name = service.name.bare()
        );
        problem.advice = Some(advice.into());
    }
}

fn offer_loss(status: &ClusterStatus, service: &ServiceStatus, database: &DatabaseStatus, problems: &mut Vec<Problem>) {
    let name = service.name.bare();
    let place = problems.iter().position(|problem| is_outage(service, problem)).unwrap_or_else(|| {
        let problem =
            Problem::new(ProblemKind::Replication, service.name.as_str(), sentence!("{name} has no primary", name));
        let cause = database.waits_for.as_ref().map(|why| Text::from(why.sentence())).unwrap_or_default();
        problems.push(Problem { services: vec![service.name.clone()], ..problem.error().cause(cause) });
        problems.len() - 1
    });
    problems[place].advice = Some(advice_on_loss(status, service, database).into());
    if !database.has_no_data() || !nodes_with_other_data(database).is_empty() {
        problems[place].remedies.push(Remedy::AcceptLoss { service: service.name.clone() });
    }
    if database.can_start_empty {
        problems[place].remedies.push(Remedy::StartEmpty { service: service.name.clone() });
    }
}

/// Of a database that lacks its data. Only before its first primary can it continue with other data.
fn nodes_with_other_data(database: &DatabaseStatus) -> Vec<NodeName> {
    let copies = database.copies.iter().filter(|copy| database.term == 0 && copy.role == CopyRole::Waiting);
    copies.map(|copy| copy.node.clone()).collect()
}

fn advice_without_data(name: &str, database: &DatabaseStatus) -> Sentence {
    let offline = database.copies.iter().filter(|copy| copy.role == CopyRole::Offline);
    let offline = Vec::from_iter(offline.map(|copy| copy.node.clone()));
    let other = nodes_with_other_data(database);
    let search = if !other.is_empty() {
        // Only the source's data is compared with cluster.conf, so another node may have the recorded data.
        sentence!(
            "There is data on {nodes}. To use it, set the database's source attribute in cluster.conf to the \
                 node that has it. If it is the database's former data, the database then starts by itself.",
            nodes = super::problem::list(&other)
        )
        .with_command(
            sentence!("If it is different data and you still want to use it, run:"),
            format!("clusvcadm --accept-loss {name}"),
        )
    } else if offline.is_empty() && database.term == 0 && database.kind == DatabaseKind::Postgresql {
        // It has data by cluster.conf, but has never run in this cluster.
        sentence!(
            "If a rebuild of the cluster has not finished, repeat `ccs --rebuildcluster`. Otherwise check that the \
                disks with the data are mounted."
        )
    } else if offline.is_empty() {
        sentence!("Check that the disks with the data are mounted.")
    } else {
        sentence!("Bring {nodes} back.", nodes = super::problem::list(&offline))
    };
    let start_empty = format!("clusvcadm --start-empty {name}");
    if database.kind == DatabaseKind::Postgresql {
        search
            .with_command(
                sentence!("If the data is lost, restore a backup:"),
                format!("ccs --restoredatabase {name} time=latest"),
            )
            .with_command(sentence!("Or start with an empty database:"), start_empty)
    } else {
        search.with_command(
            sentence!("If the data is lost, start with an empty database, then load your backup:"),
            start_empty,
        )
    }
}

/// What to do while a database waits, and an operator can accept a loss.
pub fn advice_on_loss(status: &ClusterStatus, service: &ServiceStatus, database: &DatabaseStatus) -> Sentence {
    let name = service.name.bare();
    let nodes = database.waits_for.as_ref().map_or(&[][..], |why| why.nodes());
    let is_offline =
        |node: &NodeName| database.copies.iter().any(|copy| copy.node == *node && copy.role == CopyRole::Offline);
    let away = Vec::from_iter(nodes.iter().filter(|node| is_away(status, node) || is_offline(node)).cloned());
    if database.has_no_data() {
        return advice_without_data(name, database);
    }
    let lose_commits = sentence!("To start the database now, at the risk of losing committed transactions:");
    let (advice, purpose) = if database.has_lost_roles() {
        (
            sentence!(
                "The cluster no longer has a record of which database instance was the primary. In \
                     cluster.conf, set the database's source attribute to the node that last ran the primary."
            ),
            sentence!("Then continue with the data of that node:"),
        )
    } else if database.awaits_first_start() {
        (
            sentence!("Bring {nodes} back, and the database starts by itself.", nodes = super::problem::list(nodes)),
            sentence!("To start the database now, and lose any data that exists only on those nodes:"),
        )
    } else if let [node] = away.as_slice()
        && status.node(node).is_some_and(|it| !it.online)
    {
        let advice =
            sentence!("{node} is offline. Power it on or repair its network, and {name} starts by itself.", node, name);
        (advice, lose_commits)
    } else if !away.is_empty() {
        (sentence!("Bring {nodes} back.", nodes = super::problem::list(&away)), lose_commits)
    } else if database.has_lost_first_start() {
        (
            sentence!("If the database has run on {nodes}, restore a backup.", nodes = super::problem::list(nodes)),
            sentence!("Otherwise continue with the data that is left, if any:"),
        )
    } else {
        (sentence!("The database stays down until you decide whether to accept possible data loss."), lose_commits)
    };
    advice.with_command(purpose, format!("clusvcadm --accept-loss {name}"))
}

fn unprotected(service: &ServiceStatus, database: &DatabaseStatus) -> Option<Problem> {
    let name = service.name.bare();
    let node = database.primary.as_ref()?;
    let problem = |summary| Problem::new(ProblemKind::Replication, service.name.as_str(), summary);
    let problem = match database.protection {
        Protection::Alone => problem(sentence!("New transactions in {name} are stored only on {node}", name, node))
            .next(sentence!(
                "If {node} fails before a replica has caught up, {name} stays down until that node returns.",
                node,
                name
            )),
        Protection::CommitsWait => {
            problem(sentence!("{name} cannot commit transactions, because no replica is confirming them", name))
                .error()
                .next(sentence!("Commits continue as soon as a replica has caught up."))
        }
        Protection::TwoNodes | Protection::Asynchronous | Protection::NoPrimary => return None,
    };
    let others = || database.copies.iter().filter(|copy| copy.node != *node);
    // Without figures, so that the text does not change every second.
    let states = others().map(|copy| sentence!("{node}: {role}", node = copy.node, role = state_text::role(copy.role)));
    let is_coming = others().any(|copy| {
        use CopyRole::{CatchingUp, Copying, Rewinding, Starting, Streaming};
        matches!(copy.role, Streaming | CatchingUp | Starting | Copying | Rewinding)
    });
    let advice = match is_coming {
        true => sentence!("Keep {node} running until a replica has caught up.", node),
        false => sentence!("Bring a node with a replica back online, or add a replica on another node."),
    };
    let problem = problem.cause(Text::clauses(states.map(Text::from))).advice(advice);
    Some(Problem { nodes: vec![node.clone()], services: vec![service.name.clone()], ..problem })
}

/// The copies have the same settings, so they usually have the same warning.
fn warning(service: &ServiceStatus, database: &DatabaseStatus) -> Option<Problem> {
    let (node, text) = database.copies.iter().find_map(|copy| Some((&copy.node, copy.figures.warning.as_ref()?)))?;
    let name = service.name.bare();
    let summary = sentence!("The database {name} has a warning on {node}", name, node);
    let problem = Problem::new(ProblemKind::ServiceDegraded, &format!("{}/warning", service.name), summary)
        .cause(text)
        .advice(sentence!("Check the database settings of {name}, and the log of its server.", name))
        .remedies([Remedy::EditDatabase { service: service.name.clone() }]);
    Some(Problem { nodes: vec![node.clone()], services: vec![service.name.clone()], ..problem })
}

fn refused_settings(service: &ServiceStatus, database: &DatabaseStatus) -> Option<Problem> {
    let refused = database.copies.iter().map(|copy| &copy.figures.refused_settings).find(|it| !it.is_empty())?;
    let name = service.name.bare();
    let settings = Vec::from_iter(refused.keys().map(String::as_str)).join(", ");
    let summary = sentence!("The server of {name} cannot run with the new value of {settings}", name, settings);
    let removals: String = refused.keys().flat_map(|setting| [" ", setting, "="]).collect();
    let problem = Problem::new(ProblemKind::ServiceDegraded, &format!("{}/settings", service.name), summary)
        .cause(refused.values().next()?)
        .next(sentence!("The instances keep the previous value."))
        .advice(
            sentence!("Set another value, or remove the setting.")
                .with_command(sentence!("Run:"), format!("ccs --setparameter {name}{removals}")),
        )
        .remedies([Remedy::EditDatabase { service: service.name.clone() }]);
    Some(Problem { services: vec![service.name.clone()], ..problem })
}

fn refused_rules(service: &ServiceStatus, database: &DatabaseStatus) -> Option<Problem> {
    let copy = database.copies.iter().find(|copy| !copy.figures.refused_rules.is_empty())?;
    let name = service.name.bare();
    let node = &copy.node;
    let summary = sentence!(
        "An access rule of {name} is ignored, because the database server on {node} rejects the rule",
        name,
        node
    );
    let problem = Problem::new(ProblemKind::ServiceDegraded, &format!("{}/access", service.name), summary)
        .cause(copy.figures.refused_rules.join("; "))
        .advice(
            sentence!("Correct the rule in the database settings.")
                .with_command(sentence!("Or use:"), format!("ccs --setaccess {name}")),
        )
        .remedies([Remedy::EditDatabase { service: service.name.clone() }]);
    Some(Problem { nodes: vec![node.clone()], services: vec![service.name.clone()], ..problem })
}

/// A package upgrade does not restart the servers of the cluster.
fn replaced_program(service: &ServiceStatus, database: &DatabaseStatus) -> Option<Problem> {
    let outdated = || database.copies.iter().filter_map(|it| Some((&it.node, it.figures.replaced_program.as_ref()?)));
    let (first, program) = outdated().next()?;
    let name = service.name.bare();
    let all: Vec<_> = outdated().map(|(node, _)| node.clone()).collect();
    let nodes = super::problem::list(&all);
    let summary =
        sentence!("{name} is still running the previous version of its server program on {nodes}", name, nodes);
    let problem = Problem::new(ProblemKind::ServiceDegraded, &format!("{}/program", service.name), summary)
        .cause(sentence!("{program} was replaced after the server started", program))
        .advice(
            sentence!("Upgrade all nodes, then restart the instances one by one.")
                .with_command(sentence!("Run:"), format!("ccs -h {first} --restartdatabase {name}")),
        )
        .remedies([Remedy::RestartDatabase { service: service.name.clone() }]);
    Some(Problem { nodes: all.clone(), services: vec![service.name.clone()], ..problem })
}

fn unusable(service: &ServiceStatus, database: &DatabaseStatus, copy: &CopyStatus) -> Option<Problem> {
    let name = service.name.bare();
    let node = &copy.node;
    let full_name = service.name.clone();
    let problem = |summary| Problem::new(ProblemKind::ServiceDegraded, &format!("{}/{node}", service.name), summary);
    let rebuild = sentence!("Remove the cause; the node retries by itself.")
        .with_command(sentence!("To rebuild the replica, run:"), format!("clusvcadm --rebuild {name} -m {node}"));
    let primary = database.primary.as_ref().and_then(|primary| database.copy(primary));
    let is_in_service = !matches!(copy.role, CopyRole::Stopped | CopyRole::Offline | CopyRole::Starting);
    let problem = match copy.role {
        _ if is_in_service && primary.is_some_and(|it| copy.figures.is_older_than(&it.figures)) => problem(sentence!(
            "The server version of {name} on {node} is too old to replicate from the primary",
            name,
            node
        ))
        .advice(sentence!(
            "The replica's data is kept. Put {node} in standby, and upgrade the database server on it.",
            node
        )),
        CopyRole::Failed => problem(sentence!("The instance of {name} on {node} has failed", name, node))
            .advice(rebuild)
            .remedies([Remedy::RebuildCopy { service: full_name, node: node.clone() }]),
        CopyRole::NeedsDiscard => problem(sentence!(
            "The database instance on {node} contains data that the rest of the replicated database {name} \
                 does not have",
            node,
            name
        ))
        .advice(
            sentence!("Save any data that you need from this instance, then discard its data.")
                .with_command(sentence!("Run:"), format!("clusvcadm --discard {name} -m {node}")),
        )
        .remedies([Remedy::DiscardData { service: full_name, node: node.clone() }]),
        _ if copy.figures.obstacle.is_none() => return None,
        _ if database.primary.is_some() => {
            problem(sentence!("The instance of {name} on {node} is not ready", name, node))
                .advice(rebuild)
                .remedies([Remedy::RebuildCopy { service: full_name, node: node.clone() }])
        }
        _ => problem(sentence!("The instance of {name} on {node} is not ready", name, node)).advice(
            sentence!("Remove the cause.").with_command(
                sentence!("To continue without this instance, run on {node}:", node),
                "systemctl stop rgmanager",
            ),
        ),
    };
    let problem = problem.cause(copy.failure.clone().or_else(|| copy.figures.obstacle.clone()).unwrap_or_default());
    Some(Problem { nodes: vec![node.clone()], services: vec![service.name.clone()], ..problem })
}

//! Restores the databases of a rebuilt cluster with the usual procedure. Until then, `data_id` keeps each one from
//! serving. A database that has data on a node is never restored, because that data may be newer than its repository.

use calls::tasks::TaskCopy;
use management::setup::databases::backups::{BackupEntries, RepositoryQuery, RestoreEntries};
use model::conf::load_view;
use model::conf::services::databases::Database;
use model::conf::types::Service;
use model::ids::{NodeName, ServiceName};
use model::rhel6_text::{ServiceState, shell_word};
use model::status::{ClusterStatus, DatabaseStatus};
use procedures::databases::backups::{find_rival, inspect};
use procedures::{Cluster as _, Failure, Plan, SavedTask};

use super::review::Review;
use super::source::RebuildSource;
use super::wait_for;
use crate::ccs::command_line::options::Options;
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::block_on;
use crate::ccs::fault::CcsError;
use crate::ccs::plans::backups::start_restore;
use crate::ccs::tasks::run::retry;
use crate::ccs::wording;
use crate::terminal::console::print;

fn with_backups(source: &RebuildSource) -> impl Iterator<Item = (&Service, &Database)> {
    let databases = source.conf.services.iter().filter_map(|service| Some((service, service.database.as_deref()?)));
    databases.filter(|(_, database)| database.backup().is_some())
}

/// A restore would enable a disabled service.
pub(super) fn restorable(source: &RebuildSource) -> impl Iterator<Item = (&Service, &Database)> {
    with_backups(source).filter(|(service, _)| !source.is_disabled(service))
}

/// Finds an original cluster that runs in another network. Its fence devices are those of the rebuilt one, so this
/// precedes the start. Other faults of a repository do not keep the other services down.
pub(super) fn refuse_other_writers(source: &RebuildSource, nodes: &Nodes) -> Result<(), CcsError> {
    for (service, database) in with_backups(source) {
        let setup = BackupEntries::default().parse(database, 0).map_err(Failure::from)?;
        let query = RepositoryQuery { only_reads: true, ..setup.query(None) };
        let names: Vec<NodeName> = source.conf.copy_nodes(service).map(|node| node.name.clone()).collect();
        let repository = setup.repository();
        print(&format!("Checking that no other cluster writes to {repository}.\n"));
        let rival = block_on(async { Ok(find_rival(nodes, &inspect(nodes, &names, &query).await, &query).await) })?;
        if rival.is_some() {
            return Err(CcsError::new(format!(
                "the cluster was not started: another cluster still writes to {repository}. Stop it first"
            )));
        }
    }
    Ok(())
}

/// Returns one error for each database that is not back.
pub(super) fn restore_all(options: &Options, source: &RebuildSource, review: &Review) -> Result<Vec<String>, CcsError> {
    let mut errors = Vec::new();
    for (service, database) in restorable(source) {
        match restore(options, review, &service.name, database) {
            Ok(()) => {}
            Err(fault) if fault.is_interruption => return Err(fault),
            Err(fault) => {
                errors.push(wording::titled(&format!("{} is not restored", service.name.bare()), &fault.text))
            }
        }
    }
    Ok(errors)
}

fn database<'s>(status: &'s ClusterStatus, service: &ServiceName) -> Option<&'s DatabaseStatus> {
    status.service(service)?.database.as_deref()
}

/// `archived`: the database in the cluster.conf of the rebuild.
fn restore(options: &Options, review: &Review, service: &ServiceName, archived: &Database) -> Result<(), CcsError> {
    let nodes = &review.nodes;
    let view = wait_for(nodes, |status| {
        let is_disabled = status.service(service).is_some_and(|own| own.state == ServiceState::Disabled);
        database(status, service).is_some_and(|it| is_disabled || it.primary.is_some() || it.has_no_data())
    })?;
    let status = view.live().and_then(|status| database(status, service));
    let status = status.ok_or_else(|| CcsError::new("the cluster has not reported its state"))?;
    let copies = review.copies.get(service);
    let is_empty = copies.is_none() && status.term == 0;
    let name = shell_word(service.bare());
    if let Some(id) = unfinished_restore(nodes, service, archived, is_empty)? {
        print(&format!("Continuing the restore of {name}.\n"));
        return retry(options, nodes.host.clone(), &id).map(drop);
    }
    if is_empty {
        print(&format!("Restoring {name}.\n"));
        let entries = RestoreEntries { time: "latest".into(), ..RestoreEntries::default() };
        return start_restore(options, nodes, service, &entries, false).map(drop);
    }
    if let Some(primary) = &status.primary {
        print(&format!("{name} is running with its data on {primary}, and needs no restore.\n"));
        return Ok(());
    }
    Err(CcsError::new(format!(
        "it has data on {}, which may be newer than the repository. To use that data, see: clustat --why {name}\n\
         To replace it, run: ccs --restoredatabase {name} time=latest",
        wording::list(copies.into_iter().flatten())
    )))
}

/// The task of an earlier run, if the database is still empty or has the data of that task.
fn unfinished_restore(
    nodes: &Nodes,
    service: &ServiceName,
    archived: &Database,
    is_empty: bool,
) -> Result<Option<String>, CcsError> {
    let conf = load_view(&block_on(nodes.conf())?);
    let restored = conf.and_then(|conf| Some(conf.service(service)?.database.as_ref()?.restored())).unwrap_or_default();
    let listed = block_on(async { Ok(nodes.tasks(calls::TASKS).await) })?;
    for TaskCopy { id, .. } in listed.into_iter().filter(|copy| !copy.progress.has_ended()) {
        // The list has no plans.
        let copy = block_on(async { Ok(nodes.tasks(calls::TASK.of(&id).optional()).await.pop()) })?;
        let plan = copy.and_then(|copy| SavedTask::parse(&copy.saved).ok()).map(|saved| saved.plan);
        let Some(Plan::Restore(task)) = plan else { continue };
        let is_due = task.number == restored || (is_empty && restored == archived.restored());
        if task.service == *service && !task.is_test && is_due {
            return Ok(Some(id));
        }
    }
    Ok(None)
}

//! Problems of backups: times of a database that cannot be restored, now or soon.

use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;
use model::status::{BackupStatus, CopyRole, CopyStatus, DatabaseStatus, ServiceStatus};

use super::problem::{Problem, ProblemKind, Remedy};
use crate::setup::databases::backups::state_text;

fn problem(service: &ServiceStatus, topic: &str, summary: Sentence) -> Problem {
    let problem = Problem::new(ProblemKind::Backup, &format!("{}/{topic}", service.name), summary);
    Problem { services: vec![service.name.clone()], ..problem }
}

/// A database without a primary has a more urgent problem.
pub(super) fn add_problems(service: &ServiceStatus, database: &DatabaseStatus, problems: &mut Vec<Problem>) {
    problems.extend(unfinished_restore(service, database));
    if let Some((backup, node)) = database.backup().zip(database.primary.as_ref()) {
        problems.extend(archive(service, backup, node));
        problems.extend(base_backup(service, backup, node));
        problems.extend(test(service, database));
        problems.extend(damaged_pages(service, backup, node));
        problems.extend(expiry(service, backup, node));
        let standbys = database.copies.iter().filter(|copy| copy.node != *node && backup.archive_failure.is_none());
        problems.extend(standbys.filter_map(|copy| standby(service, copy)));
    }
}

fn unfinished_restore(service: &ServiceStatus, database: &DatabaseStatus) -> Option<Problem> {
    database.copies.iter().find(|copy| copy.figures.has_unfinished_restore && database.primary.is_none())?;
    let name = service.name.bare();
    let advice = sentence!("If the restore task is no longer running, repeat the restore or start the database.")
        .with_command(sentence!("To start the service, run:"), format!("clusvcadm -e {name}"));
    Some(
        problem(service, "restore", sentence!("{name} is stopped for a restore that is not finished", name))
            .advice(advice)
            .remedies([Remedy::Restore { service: service.name.clone() }]),
    )
}

fn standby(service: &ServiceStatus, copy: &CopyStatus) -> Option<Problem> {
    let name = service.name.bare();
    let node = &copy.node;
    let report = copy.figures.backup.as_ref().filter(|_| copy.role == CopyRole::Streaming)?;
    let failure = report.archive_failure.as_ref()?;
    let problem = problem(
        service,
        node.as_str(),
        sentence!("{node} would not be able to continue the backups of {name} after a failover", node, name),
    )
    .cause(&failure.why)
    .since(failure.at)
    .advice(sentence!(
        "Install pgBackRest on this node, and give it the same access to the backup repository as the \
                 primary."
    ));
    Some(Problem { nodes: vec![node.clone()], ..problem })
}

fn archive(service: &ServiceStatus, backup: &BackupStatus, node: &NodeName) -> Option<Problem> {
    let name = service.name.bare();
    Some(match &backup.archive_failure {
        Some(failure) => problem(service, "archive", sentence!("The WAL of {name} is not being archived", name))
            .consequence(sentence!("New transactions in {name} cannot be restored from the backups", name))
            .cause(&failure.why)
            .since(failure.at)
            .next(match backup.room_minutes.map(state_text::minutes) {
                Some(time) => sentence!("At this rate, the disk of {node} will be full in about {time}.", node, time),
                None => sentence!("WAL files that are not archived will eventually fill the primary's disk."),
            })
            .advice(
                sentence!("Repair the backup repository, or choose another one.")
                    .with_command(sentence!("Run:"), format!("ccs -h {node} --setbackup {name} repository=…")),
            )
            .remedies([Remedy::EditBackups { service: service.name.clone() }]),
        None if backup.has_hole => problem(service, "hole", sentence!("The WAL archive of {name} has a gap", name))
            .cause(sentence!(
                "the database can be restored to any time in these periods: {periods}",
                periods = state_text::periods(&backup.periods)
            ))
            .next(sentence!(
                "A new backup starts automatically. You will be able to restore to any time after that backup \
                 finishes."
            ))
            .remedies([Remedy::BackUp { service: service.name.clone() }]),
        None => return None,
    })
}

fn base_backup(service: &ServiceStatus, backup: &BackupStatus, node: &NodeName) -> Option<Problem> {
    let name = service.name.bare();
    let problem = match &backup.failure {
        Some(failure) => {
            problem(service, "backup", sentence!("The last backup of {name} failed", name)).cause(&failure.why)
        }
        None if backup.is_overdue => {
            problem(service, "backup", sentence!("The backup of {name} is overdue", name)).since(backup.next)
        }
        None => return None,
    };
    Some(problem.advice(retry_advice(name, node)).remedies([Remedy::BackUp { service: service.name.clone() }]))
}

fn retry_advice(name: &str, node: &NodeName) -> Sentence {
    sentence!("Remove the cause; the primary retries by itself.")
        .with_command(sentence!("To retry now:"), format!("ccs -h {node} --runbackup {name}"))
}

fn damaged_pages(service: &ServiceStatus, backup: &BackupStatus, node: &NodeName) -> Option<Problem> {
    let name = service.name.bare();
    let last = backup.last.as_ref().filter(|last| last.has_page_errors)?;
    let advice = sentence!(
        "Check the primary's disk for errors. Then make a replica the new primary, and rebuild the former primary."
    )
    .with_command(sentence!("Then run:"), format!("ccs -h {node} --runbackup {name}"));
    let problem =
        problem(service, "pages", sentence!("The last backup of {name} found damaged pages in the database", name))
            .since(last.finished)
            .next(sentence!(
                "The last undamaged backup and all later ones are kept, so the backup repository keeps growing."
            ));
    Some(problem.advice(advice))
}

/// It has another kind, because the database can still be restored.
fn expiry(service: &ServiceStatus, backup: &BackupStatus, node: &NodeName) -> Option<Problem> {
    let name = service.name.bare();
    let failure = backup.expiry_failure.as_ref()?;
    let summary = sentence!("Old backups of {name} cannot be deleted", name);
    let problem = Problem::new(ProblemKind::Upkeep, &format!("{}/expiry", service.name), summary)
        .cause(&failure.why)
        .since(failure.at)
        .next(sentence!("New backups are still made, but will eventually fill the backup repository."))
        .advice(retry_advice(name, node))
        .remedies([Remedy::BackUp { service: service.name.clone() }]);
    Some(Problem { services: vec![service.name.clone()], ..problem })
}

fn test(service: &ServiceStatus, database: &DatabaseStatus) -> Option<Problem> {
    let name = service.name.bare();
    let (node, test) = database.restore_test().filter(|_| database.tested().is_none())?;
    let problem = problem(service, "test", sentence!("The last test restore of {name} failed on {node}", name, node))
        .cause(test.failure.as_ref()?)
        .since(test.at)
        .advice(
            sentence!("Remove the cause or make a new backup, then test again.")
                .with_command(sentence!("Run:"), format!("ccs -h {node} --testrestore {name}")),
        )
        .remedies([Remedy::TestRestore { service: service.name.clone() }]);
    Some(Problem { nodes: vec![node.clone()], ..problem })
}

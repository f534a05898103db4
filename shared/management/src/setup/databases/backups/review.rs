//! What setting up backups, or a restore, would do with the nodes and the repository as they are. Asks no node.

use model::conf::services::backups::{Backup, KEEP_DAYS_MAX, Storage};
use model::conf::services::databases::Database;
use model::ids::{NodeName, Time};
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::RestorablePeriod;
use schemars::JsonSchema;
use serde::Serialize;

use super::configuration::lost_settings;
use super::{Catalog, Configuration, RepositoryFacts, RestoreOptions, Setup, Writer, state_text};
use crate::setup::databases::findings::RESERVE_BYTES;
use crate::setup::review::{Finding, Loss, Review, error, grouped, loss, sorted, unchecked, warning};
use crate::setup::storage::size_text;

/// The answer of one node, or why there is none.
#[derive(Debug, Clone)]
pub struct RepositoryReport {
    pub node: NodeName,
    pub facts: Result<RepositoryFacts, Text>,
}

/// The result of the checks before a restore.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct RestoreReview {
    #[serde(flatten)]
    pub review: Review,
    /// The time that the entries name; absent for the end of the archive.
    pub target: Option<Time>,
    /// What the repository can restore.
    pub periods: Vec<RestorablePeriod>,
}

/// A restore and its circumstances.
#[derive(Debug, Clone, Copy)]
pub struct RestoreContext<'a> {
    pub database: &'a Database,
    pub setup: &'a Setup,
    pub target_us: Option<u64>,
    pub is_test: bool,
    /// The primary runs and archives into this repository.
    pub is_archiving: bool,
    /// Nodes with a copy that are offline or in standby.
    pub absent: &'a [NodeName],
    pub options: RestoreOptions,
    /// Another cluster that still writes to the repository.
    pub rival: Option<&'a Writer>,
    /// The nodes do not have the database of the repository.
    pub is_fresh: bool,
}

impl RestoreContext<'_> {
    /// What the restore adds to cluster.conf. `None`: the repository has no record of it.
    pub fn configuration(self, reports: &[RepositoryReport]) -> Option<Configuration> {
        if !self.is_fresh || self.is_test {
            return Some(Configuration::default());
        }
        Some(writers(reports).last()?.configuration.clone().missing_in(self.database))
    }
}

/// The repository as the first node that can read it sees it.
pub(super) fn catalog(reports: &[RepositoryReport]) -> Option<&Catalog> {
    answers(reports).find_map(|(_, facts)| facts.catalog.as_ref())
}

fn writers(reports: &[RepositoryReport]) -> &[Writer] {
    catalog(reports).map_or(&[], |catalog| &catalog.writers)
}

/// The last writer of the repository whose data none of these nodes has.
pub fn other_writer(reports: &[RepositoryReport]) -> Option<Writer> {
    let is_other = |writer: &&Writer| answers(reports).all(|(_, facts)| facts.lineage != Some(writer.lineage));
    writers(reports).iter().rfind(is_other).cloned().or_else(|| {
        let writes: Option<Vec<Time>> = answers(reports).map(|(_, it)| it.catalog.as_ref()?.unrecorded_write).collect();
        Some(Writer { lineage: Writer::UNRECORDED, at: writes?.into_iter().max()?, ..Writer::default() })
    })
}

fn still_written(setup: &Setup, Writer { node, lineage, .. }: &Writer) -> Sentence {
    let repository = setup.repository();
    if *lineage == Writer::UNRECORDED {
        sentence!("Another cluster still writes to {repository}", repository)
    } else {
        sentence!("Another cluster still writes to {repository}, from {node}", repository, node)
    }
}

fn answers(reports: &[RepositoryReport]) -> impl Iterator<Item = (&NodeName, &RepositoryFacts)> {
    reports.iter().filter_map(|report| Some((&report.node, report.facts.as_ref().ok()?)))
}

/// Whether the nodes have pgBackRest and reach the repository.
fn check_nodes(setup: &Setup, reports: &[RepositoryReport]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for RepositoryReport { node, facts } in reports {
        if let Err(why) = facts {
            findings.push(unchecked(node, why));
        }
    }
    for (_, nodes) in grouped(answers(reports).filter(|(_, it)| it.program.is_none()).map(|(node, _)| (node, ()))) {
        findings.push(error(
            sentence!("{program} is not installed on {nodes}", program = "pgBackRest", nodes),
            sentence!("Install the package {package} on {node}.", package = "pgbackrest", node = nodes),
        ));
    }
    let remedy = match Backup::read(&setup.attributes).ok().flatten().map(|backup| backup.repository.storage) {
        Some(Storage::Ssh { .. }) => sentence!(
            "Install the same version of pgBackRest on the repository host. Set up SSH keys so that this host \
                 and the user postgres on each node can log in to each other."
        ),
        Some(Storage::S3(_)) => {
            sentence!("Check the S3 endpoint and its certificate, the bucket name and the access key.")
        }
        _ => sentence!("Mount the backup folder on every node, and give the user postgres write access to it."),
    };
    for (why, nodes) in grouped(answers(reports).filter_map(|(node, it)| Some((node, it.failure.as_ref()?)))) {
        let text = sentence!("Cannot use {repository} on {nodes}: {why}", repository = setup.repository(), nodes, why);
        let cipher = sentence!(
            "Enter the passphrase with which the repository was created. To change the encryption, choose a new folder."
        );
        let is_cipher = why.contains("passphrase");
        findings.push(error(text, if is_cipher { cipher } else { remedy.clone() }));
    }
    findings
}

/// What a new repository means for the servers.
fn check_archive(database: &Database, setup: &Setup, reports: &[RepositoryReport]) -> (Option<Finding>, Vec<Sentence>) {
    if setup.is_repository_of(database) {
        return (None, Vec::new());
    }
    let is_set =
        |name: &str| database.settings.iter().any(|(it, value)| it.eq_ignore_ascii_case(name) && !value.is_empty());
    let has_other =
        is_set("archive_command") || is_set("archive_library") || answers(reports).any(|it| it.1.has_other_archiver);
    let mut changes =
        vec![sentence!("Archive the WAL of the primary in {repository}", repository = setup.repository())];
    changes.extend(has_other.then(|| {
        sentence!("Replace the current archive_command, so that the existing archive no longer receives WAL files")
    }));
    changes.extend(database.backup().map(|earlier| {
        sentence!("Leave the earlier backups in {repository}", repository = earlier.repository.to_string())
    }));
    let finding = (has_other && !setup.replaces_archiver).then(|| {
        error(
            sentence!("{name} already has an archive_command", name = database.name),
            sentence!(
                "If you no longer need the WAL archive that the current archive_command writes, confirm with \
                     replace_archive_command=yes."
            ),
        )
    });
    (finding, changes)
}

/// The nodes have reached the repository, but not from the SELinux domain of the server.
fn check_confinement(reports: &[RepositoryReport]) -> impl Iterator<Item = Finding> {
    let confined = answers(reports).filter(|(_, facts)| facts.is_confined).map(|(node, _)| (node, ()));
    grouped(confined).into_iter().map(|((), nodes)| {
        warning(
            sentence!(
                "SELinux on {nodes} may keep PostgreSQL from archiving its WAL, which then fills the disk",
                nodes
            ),
            sentence!(
                "For a repository on S3, SSH or NFS, first run on these nodes: setsebool -P \
                     cluster_postgresql_archive on. A folder on a disk needs the SELinux label postgresql_db_t."
            ),
        )
    })
}

fn expiry(days: u32) -> Sentence {
    match days {
        KEEP_DAYS_MAX => sentence!("Keep all backups for {days} days", days),
        _ => sentence!("Delete backups that are not needed to restore the last {days} days", days),
    }
}

/// Checks new or changed backups. `reports` has all nodes with a copy, the primary first. `rival`: another cluster
/// that still writes to the repository.
pub fn review_setup(
    database: &Database,
    setup: &Setup,
    reports: &[RepositoryReport],
    rival: Option<&Writer>,
) -> Review {
    let name = &database.name;
    let repository = setup.repository();
    let mut findings = check_nodes(setup, reports);
    let (archiver, mut changes) = check_archive(database, setup, reports);
    findings.extend(archiver);
    findings.extend(check_confinement(reports).filter(|_| !setup.is_repository_of(database)));
    let primary = reports.first().and_then(|report| report.facts.as_ref().ok());
    let is_other = |own: &RepositoryFacts| {
        let differs = |it: &Catalog| Some(&it.system) != own.system.as_ref() || it.version != own.version;
        own.catalog.as_ref().is_some_and(|it| it.has_other_history || differs(it))
    };
    if primary.is_some_and(is_other) {
        findings.push(error(
            sentence!(
                "{repository} already contains the backups of a different database that is also named {name}",
                repository,
                name
            ),
            sentence!(
                "Choose another folder. If you want the data in those backups, restore {name} from this \
                 repository instead.",
                name
            ),
        ));
    }
    findings.extend(rival.map(|rival| error(still_written(setup, rival), sentence!("Choose another folder."))));
    if setup.new_passphrase.is_some() {
        changes.push(sentence!(
            "Encrypt the repository. Store the passphrase outside the cluster, because you cannot restore a \
                 backup without it"
        ));
    }
    if database.backup().is_none() {
        changes
            .push(sentence!("Restart the instances one by one if WAL archiving is not on yet; clients must reconnect"));
    }
    if let Ok(Some(Backup { schedule, keep_days: days, tests_weekly, .. })) = Backup::read(&setup.attributes) {
        changes.push(sentence!("Make a backup on this schedule: {schedule}", schedule = schedule.to_string()));
        changes.push(expiry(days));
        if tests_weekly == Some(true) {
            changes.push(sentence!("Test a restore on a replica every week, which reads the whole repository"));
        }
    }
    sorted(findings, changes)
}

fn of_target(restoring: RestoreContext<'_>, catalog: &Catalog, now: Time) -> Option<Finding> {
    let target_us = restoring.target_us?;
    let last = catalog.periods.last()?;
    let at = Time(target_us / 1000);
    let time = state_text::exact_time(target_us);
    let possible = sentence!("Choose one of these times: {periods}.", periods = state_text::periods(&catalog.periods));
    // The repository has whole seconds.
    let covers = |all: &[RestorablePeriod]| all.iter().any(|it| (it.from..it.until.plus_ms(1000)).contains(&at));
    if at > now {
        Some(error(sentence!("{time} is in the future", time), sentence!("Check the time zone, or enter latest.")))
    } else if covers(&catalog.periods) {
        just_before_last_commit(catalog, at)
    } else if covers(&catalog.archived_periods) {
        Some(hole_loss(restoring, catalog))
    } else if at > last.until {
        let text = sentence!("The archive ends at {until}", until = state_text::time(last.until));
        let remedy = sentence!(
            "The restore fails unless the archive contains a commit after the time that you chose. To restore \
             everything in the archive, enter latest."
        );
        (!restoring.is_archiving || catalog.has_hole).then(|| warning(text, remedy))
    } else {
        Some(error(sentence!("The database cannot be restored to {time}", time), possible))
    }
}

/// A period is shown in whole seconds, so a restore to its end leaves out the last commit before a hole.
fn just_before_last_commit(catalog: &Catalog, target: Time) -> Option<Finding> {
    let archived = &catalog.archived_periods;
    // The commit can seem later than its file: the repository has whole seconds, and a clock of its own.
    let ends_at_hole = |until| !archived.is_empty() && archived.iter().all(|it| it.until != until);
    let mut ends = catalog.periods.iter().filter(|period| period.from < period.until).map(|period| period.until);
    let until = ends.find(|&until| target.0 / 1000 == until.0 / 1000 && target <= until && ends_at_hole(until))?;
    let time = state_text::exact_time(until.plus_ms(1).0.saturating_mul(1000));
    Some(loss(
        Loss::MissingCommits,
        sentence!(
            "The backup archive has a gap. The last commit before the gap is a fraction of a second later \
                 than the time that you chose, so it will not be restored"
        ),
        sentence!("To include that commit, enter {time}.", time),
    ))
}

fn hole_loss(restoring: RestoreContext<'_>, catalog: &Catalog) -> Finding {
    let name = &restoring.database.name;
    let periods = state_text::periods(&catalog.periods);
    let remedy = sentence!(
        "Commits after the gap in the backup archive will not be restored. You can restore to these times: \
             {periods}.",
        periods
    );
    loss(Loss::MissingCommits, sentence!("The WAL archive of {name} has a gap", name), remedy)
}

/// What the repository has, but a restore does not reach.
fn of_gaps(restoring: RestoreContext<'_>, catalog: &Catalog) -> impl Iterator<Item = Finding> {
    let ends_early = catalog.periods.is_empty() || (catalog.has_hole && restoring.target_us.is_none());
    let hole = ends_early.then(|| hole_loss(restoring, catalog));
    let foreign = catalog.foreign_timeline.map(|timeline| {
        let text = sentence!(
            "Another PostgreSQL server has also archived its WAL in this backup repository (timeline {timeline})",
            timeline
        );
        loss(
            Loss::ForeignCommits,
            text,
            sentence!(
                "The restore ignores the commits of that server. Make sure that the server no longer archives to this \
             repository."
            ),
        )
    });
    hole.into_iter().chain(foreign)
}

/// A primary that runs archives its last commits during the restore. A stopped database cannot.
fn of_unarchived(restoring: RestoreContext<'_>, reports: &[RepositoryReport]) -> Option<Finding> {
    let mut found = answers(reports).filter_map(|(node, it)| Some((node, it.catalog.as_ref()?.unarchived.as_ref()?)));
    let (node, file) = found.next().filter(|_| restoring.target_us.is_none() && !restoring.is_archiving)?;
    Some(loss(
        Loss::MissingCommits,
        sentence!("{node} has commits that are not archived, starting with the WAL file {file}", file, node),
        sentence!("The restore would leave them out. Start the database, and wait until it has archived them."),
    ))
}

/// What a restore does to cluster.conf.
fn of_configuration(restoring: RestoreContext<'_>, reports: &[RepositoryReport]) -> (Vec<Finding>, Vec<Sentence>) {
    let RestoreContext { database, setup, .. } = restoring;
    let (mut findings, mut changes): (Vec<_>, Vec<_>) = match restoring.configuration(reports) {
        Some(added) => (added.findings().collect(), added.changes().collect()),
        None if setup.is_repository_of(database) => Default::default(),
        None => {
            let text = sentence!(
                "The backup repository does not contain the settings and access rules of the database that \
                     was backed up"
            );
            (vec![lost_settings(text)], Vec::new())
        }
    };
    if restoring.options.is_clone {
        // The original keeps its settings.
        for finding in &mut findings {
            finding.loss = None;
        }
        changes.push(sentence!(
            "Only read from {repository}. The restored copy (clone) will not be backed up",
            repository = setup.repository()
        ));
        findings.extend(database.backup().map(|_| {
            let text = sentence!(
                "{name} cannot be restored as a clone while its own backups are turned on",
                name = database.name
            );
            error(text, sentence!("Turn off the backups first: ccs --rmbackup {name}", name = database.name))
        }));
    } else {
        let (archiver, archive) = check_archive(database, setup, reports);
        findings.extend(archiver);
        let days = Backup::read(&setup.attributes).ok().flatten().map(|backup| backup.keep_days);
        let is_new = !archive.is_empty() || days != database.backup().map(|backup| backup.keep_days);
        changes.extend((!setup.is_repository_of(database)).then(|| {
            sentence!("Take over {repository}, which no other cluster writes to", repository = setup.repository())
        }));
        changes.extend(archive.into_iter().chain(days.filter(|_| is_new).map(expiry)));
    }
    (findings, changes)
}

fn of_catalog(restoring: RestoreContext<'_>, reports: &[RepositoryReport], own: &RepositoryFacts) -> Vec<Finding> {
    let name = &restoring.database.name;
    let repository = restoring.setup.repository();
    let Some(catalog) = own.catalog.as_ref().filter(|catalog| !catalog.backups.is_empty()) else {
        let text = sentence!("{repository} has no backup of a database named {name}", repository, name);
        return vec![error(
            text,
            sentence!("Check the repository. The database must have the same name as when it was backed up."),
        )];
    };
    let mut findings: Vec<Finding> = of_target(restoring, catalog, own.now).into_iter().collect();
    findings.extend(of_gaps(restoring, catalog));
    if catalog.version != own.version {
        findings.push(error(
            sentence!("The backups were made with PostgreSQL {version}", version = catalog.version),
            sentence!("Create the database on nodes where that PostgreSQL version is installed."),
        ));
    }
    let needed = catalog.backups.last().map_or(0, |backup| backup.size_bytes).saturating_add(RESERVE_BYTES);
    for (place, (node, facts)) in answers(reports).enumerate().filter(|(_, (_, facts))| facts.free_bytes < needed) {
        let size = size_text(needed);
        let free = size_text(facts.free_bytes);
        let text = sentence!(
            "{node} needs {size} of disk space in addition to its current data, but has only {free} free",
            node,
            size,
            free
        );
        let remedy = sentence!("Free up disk space on that node. Otherwise, the restored data cannot be copied to it.");
        findings.push(if place == 0 { error(text, remedy) } else { warning(text, remedy) });
    }
    if let Some(rival) = restoring.rival {
        let remedy = sentence!(
            "To restore a copy of the database without writing to the backup repository, add clone=yes. To \
                 take over the repository, first stop the other cluster that uses it, or run on that cluster: ccs \
                 --rmbackup {name}",
            name
        );
        findings.push(error(still_written(restoring.setup, rival), remedy));
    }
    findings
}

/// Checks a restore or its test. `reports` has the node that does the work first, then the others that get its data.
pub fn review_restore(restoring: RestoreContext<'_>, reports: &[RepositoryReport]) -> RestoreReview {
    let RestoreContext { database, setup, target_us, is_test, absent, options, .. } = restoring;
    let mut findings = check_nodes(setup, reports);
    let mut changes = Vec::new();
    let mut periods = Vec::new();
    let first = reports.first().and_then(|report| Some((&report.node, report.facts.as_ref().ok()?)));
    if let Some((node, own)) = first.filter(|(_, own)| own.program.is_some() && own.failure.is_none()) {
        findings.extend(of_catalog(restoring, reports, own));
        periods = own.catalog.as_ref().map(|catalog| catalog.periods.clone()).unwrap_or_default();
        let name = &database.name;
        let target = state_text::target(target_us);
        let directory = &own.directory;
        changes.push(sentence!("Restore {name} up to {target} into a new folder on {node}", name, target, node));
        if let Some(stay_s) = options.stay_s {
            changes.push(sentence!(
                "Keep the restored copy available for queries on a local socket for {time}",
                time = state_text::minutes(stay_s / 60)
            ));
        } else if is_test {
            changes.push(sentence!(
                "Start a server on the restored data without network access, run a test query, and delete the folder"
            ));
        } else {
            let (found, configured) = of_configuration(restoring, reports);
            findings.extend(found.into_iter().chain(of_unarchived(restoring, reports)));
            changes.extend([
                sentence!("Stop {name} and start it with the restored data, without any later commits", name),
                sentence!("Keep the current data of each node in {directory}.before-restore", directory),
                sentence!("Create new replicas on the other nodes"),
            ]);
            changes.extend(configured);
        }
    }
    for (_, nodes) in grouped(absent.iter().filter(|_| !is_test).map(|node| (node, ()))) {
        findings.push(warning(
            sentence!("These nodes are not available for the restore: {nodes}", nodes),
            sentence!(
                "When one of these nodes is back online, the cluster creates a new replica on it. The node's \
                     data from before the restore is never used for the primary."
            ),
        ));
    }
    // A test replaces no data.
    for finding in findings.iter_mut().filter(|_| is_test) {
        finding.loss = None;
    }
    RestoreReview { review: sorted(findings, changes), target: target_us.map(|at_us| Time(at_us / 1000)), periods }
}

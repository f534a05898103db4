//! The files that clusters keep beside the WAL in a repository: who writes there, and what the last test has found.
//! `archive-push` stores any file, and encrypts it like the others.

use std::collections::BTreeSet;
use std::time::Duration;

use management::setup::databases::backups::{Configuration, Writer};
use model::ids::{NodeName, Time};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::archiver_status::ask_archiver;
use super::catalog::Archive;
use super::pgbackrest::Pgbackrest;
use super::{CONFIG, Task, now};
use crate::databases::DriverResult;
use crate::databases::folder::{self, text};
use crate::databases::postgresql::files::Files;
use crate::databases::server::Context;

pub(super) const PREFIX: &str = "rgmanager-";
pub(super) const VERDICT: &str = "rgmanager-test.json";
/// Each restore on fresh nodes adds one.
const WRITERS_MAX: usize = 4;
/// Between two looks for the permit to archive.
const PERMIT_WAIT: Duration = Duration::from_secs(1);

/// The lineage in the name of a `Writer` record.
pub(super) fn writer_lineage(name: &str) -> Option<u64> {
    name.strip_prefix(PREFIX)?.strip_prefix("writer-")?.strip_suffix(".json")?.parse().ok()
}

/// The result of the last test restore.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RestoreTestRecord {
    pub(super) at: Time,
    pub(super) has_passed: bool,
    /// Labels of backups, and names of WAL files.
    pub(super) damaged: BTreeSet<String>,
}

impl Pgbackrest {
    pub(super) async fn store(&self, name: &str, record: &impl Serialize) -> DriverResult<()> {
        self.files.generate(name, &serde_json::to_string(record).map_err(text)?)?;
        self.push(&self.files.run.join(name)).await
    }

    /// A record that is missing or damaged must not prevent a restore.
    pub(super) async fn load<T: DeserializeOwned>(&self, id: &str, name: &str) -> Option<T> {
        serde_json::from_str(&self.get(id, name).await.ok()?).ok()
    }

    /// Also finds whose history counts: ours in our repository, else that of the last writer. `listed`: when the
    /// listing of `archive` began.
    pub(super) async fn read_records(&self, archive: &mut Archive, listed: Time) {
        let names = archive.records.iter().rev().map(|(_, name)| name);
        if names.clone().any(|name| name == VERDICT) {
            archive.verdict = self.load(&archive.id, VERDICT).await.unwrap_or_default();
        }
        let names: Vec<&String> = names.filter(|name| *name != VERDICT).take(WRITERS_MAX).collect();
        for name in names {
            archive.writers.extend(self.load::<Writer>(&archive.id, name).await);
        }
        archive.writers.sort_by_key(|writer| writer.at);
        let writer = match self.has_data_of(archive) {
            true => archive.writers.iter().find(|it| Some(it.lineage) == folder::lineage(&self.files.layout.data)),
            false => archive.writers.last(),
        };
        let local = self.local_history(archive).map(|(timeline, _)| timeline);
        archive.own = writer.map(|it| it.timeline).into_iter().chain(local).filter(|it| archive.knows(*it)).max();
        archive.archived = writer.filter(|it| it.at <= listed).map(|it| it.archived.clone()).unwrap_or_default();
    }

    /// A stopped database still uses its repository, so the node of its last primary goes on renewing the record.
    pub(super) async fn renew_stopped(&self, node: &NodeName) -> DriverResult<()> {
        let data = &self.files.layout.data;
        if self.files.postmaster().is_some() || !folder::is_current(data, self.restored) {
            return Ok(());
        }
        self.configure()?;
        let last = self.outline().await?.and_then(|mut archive| archive.writers.pop());
        match last.filter(|it| it.node == node.as_str() && Some(it.lineage) == folder::lineage(data)) {
            Some(writer) => self.store_writer(&Writer { at: now(), ..writer }).await,
            None => Ok(()),
        }
    }

    async fn store_writer(&self, writer: &Writer) -> DriverResult<()> {
        self.store(&format!("{PREFIX}writer-{}.json", writer.lineage), writer).await
    }

    pub(super) fn has_data_of(&self, archive: &Archive) -> bool {
        self.is_configured && self.is_own(archive)
    }

    /// The timeline of this copy and its history file, unless the cluster has given that history up.
    pub(super) fn local_history(&self, archive: &Archive) -> Option<(u64, String)> {
        let is_current = self.has_data_of(archive) && folder::is_current(&self.files.layout.data, self.restored);
        is_current.then(|| self.files.last_history())
    }
}

/// Runs beside the primary, and renews its `Writer`. The backup scheduler reports a repository that fails.
pub(super) fn start_renewals(ctx: &Context, files: &Files) -> Task {
    let job = ctx.job.clone();
    let secrets = ctx.surroundings.secrets.clone();
    let files = files.clone();
    Task(tokio::spawn(async move {
        let lineage = job.lineage;
        let configuration = Configuration::of(&job.database);
        let keep_days = job.database.backup().map(|backup| backup.keep_days);
        let mut writer =
            Writer { lineage, node: job.node.1.to_string(), configuration, keep_days, ..Writer::default() };
        let mut ticks = tokio::time::interval(Duration::from_millis(Writer::RENEWED_EVERY_MS));
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let Ok(row) = ask_archiver(&mut None, &files).await else { continue };
            let Ok(program) = Pgbackrest::new(&files, &job.database, &secrets, CONFIG) else { continue };
            // The record would make the repository ours.
            if !program.may_archive() {
                ticks.reset_after(PERMIT_WAIT);
                continue;
            }
            writer.at = now();
            writer.timeline = row.number(3).unwrap_or(1);
            if let Err(why) = program.store_writer(&writer).await {
                tracing::debug!("database {}: cannot renew its record in the repository: {why}", job.database.name);
            }
            // One renewal late, because the clock of a reader may differ.
            row.text(6).clone_into(&mut writer.archived);
        }
    }))
}

//! The folders beside the data into which backups are restored. Work on one holds its lock. The folder of a test is
//! deleted when nobody does, unless the test stays open for the administrator.

use std::fs::File;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use management::setup::databases::state_text::bytes_text;
use model::status::OpenRestore;
use node::databases::beside;
use node::databases::postgresql::Layout;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::databases::folder::{self, RELEASED, RESTORED_SUFFIX, text};
use crate::databases::postgresql::SLOW_POLL;
use crate::databases::postgresql::files::{Files, word};
use crate::databases::postgresql::settings::ConfiguredRole;
use crate::databases::{DriverResult, disk, unit};

/// No restore takes this space from the copy.
const RESERVE_BYTES: u64 = 256 << 20;
/// For the deletion of an earlier folder, and for the start of a server.
const WAIT: Duration = Duration::from_secs(600);
/// A generated file with the `OpenRestoreRecord`.
const STAY: &str = "stay.json";
/// Beside the folder of a restore that has no result yet. An administrator may have a folder of the same name.
pub(super) const UNFINISHED: &str = "unfinished";
const TESTS: [ScratchPurpose; 3] = [ScratchPurpose::Test, ScratchPurpose::WeeklyTest, ScratchPurpose::Open];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ScratchPurpose {
    Restore,
    Test,
    WeeklyTest,
    /// A test that stays readable.
    Open,
}

#[derive(Serialize, Deserialize)]
struct OpenRestoreRecord {
    open: OpenRestore,
    /// The administrator has chosen the node of the primary.
    is_beside_primary: bool,
}

impl ScratchPurpose {
    fn suffix(self) -> &'static str {
        match self {
            Self::Restore => RESTORED_SUFFIX,
            Self::Test => "restore-test",
            Self::WeeklyTest => "restore-weekly",
            Self::Open => "restore-open",
        }
    }
}

impl Files {
    /// A rename must move the data, not a link to it.
    pub(super) fn real_data(&self) -> PathBuf {
        self.layout.data.canonicalize().unwrap_or_else(|_| self.layout.data.clone())
    }

    /// The files of the scratch server. Only an open one has a unit.
    pub(super) fn scratch(&self, purpose: ScratchPurpose) -> Self {
        let layout = Layout { data: beside(&self.real_data(), purpose.suffix()), ..self.layout.clone() };
        let unit = self.unit.replacen("database", purpose.suffix(), 1);
        Self { layout, run: self.run.join(purpose.suffix()), unit, account: self.account }
    }

    /// Those of a restore stay in use, so they have its number.
    pub(super) fn scratch_tablespaces(&self, purpose: ScratchPurpose, number: u64) -> PathBuf {
        let suffix = purpose.suffix().strip_prefix("restore-").map_or_else(|| number.to_string(), str::to_owned);
        beside(&self.real_data(), &format!("tablespaces-{suffix}"))
    }

    /// The release goes first, so that rgmanager never takes a half-deleted folder.
    pub(super) async fn remove_scratch(&self, purpose: ScratchPurpose, number: u64) -> DriverResult<()> {
        let Self { layout, run, unit, .. } = self.scratch(purpose);
        if purpose == ScratchPurpose::Open {
            unit::stop(&unit).await?;
        }
        let note = beside(&layout.data, UNFINISHED);
        for path in [layout.data.join(RELEASED), self.scratch_tablespaces(purpose, number), layout.data, note, run] {
            // The processes of a killed server write for another moment.
            if folder::remove(path.clone()).await.is_err() {
                sleep(SLOW_POLL * 5).await;
                folder::remove(path).await?;
            }
        }
        Ok(())
    }

    fn try_lock(&self, purpose: ScratchPurpose) -> Option<File> {
        machine::atomic_files::create_folder(&self.run, 0o755).ok()?;
        File::create(self.run.join(format!("{}.lock", purpose.suffix()))).ok().filter(|file| file.try_lock().is_ok())
    }

    pub(super) async fn lock_scratch(&self, purpose: ScratchPurpose) -> DriverResult<File> {
        let begun = Instant::now();
        while begun.elapsed() < WAIT {
            match self.try_lock(purpose) {
                Some(lock) => return Ok(lock),
                None => sleep(SLOW_POLL).await,
            }
        }
        Err(format!("{} is in use", self.scratch(purpose).data()))
    }

    /// Whether the folder exists, and nobody works on it.
    pub(super) fn is_left(&self, purpose: ScratchPurpose) -> bool {
        self.scratch(purpose).layout.data.exists() && self.try_lock(purpose).is_some()
    }

    /// Fails if the scratch folder, with so many more bytes, would take room that the copy needs.
    pub(super) fn check_room(&self, purpose: ScratchPurpose, more: u64) -> DriverResult<()> {
        let data = self.real_data();
        let Some(room) = data.ancestors().find_map(folder::room) else { return Ok(()) };
        let reserve = match purpose {
            ScratchPurpose::Restore => RESERVE_BYTES / 2,
            _ if beside(&data, "new").exists() => return Err("this node needs the disk space for a new replica".into()),
            ScratchPurpose::WeeklyTest => disk::low_bytes(room.total).max(RESERVE_BYTES),
            ScratchPurpose::Test | ScratchPurpose::Open => RESERVE_BYTES,
        };
        if room.free < reserve.saturating_add(more) {
            let free = bytes_text(room.free);
            let reserve = bytes_text(reserve);
            return Err(format!(
                "there is no room beside {}: {free} are free, and the database keeps {reserve}",
                word(&data)
            ));
        }
        Ok(())
    }

    fn is_primary(&self) -> bool {
        matches!(self.part(), ConfiguredRole::Primary | ConfiguredRole::Promoting)
    }

    /// Starts a standby of nobody on the restored folder, so that not even a superuser can write.
    pub(super) async fn open_scratch(&self, stay_s: u64) -> DriverResult<OpenRestore> {
        let files = self.scratch(ScratchPurpose::Open);
        files.account.write(&files.layout.data.join("standby.signal"), "")?;
        let own = "hot_standby = on\nwal_retrieve_retry_interval = 1h\nrecovery_target_timeline = current\n";
        files.generate("recovery.conf", own)?;
        let limit = format!("RuntimeMaxSec={stay_s}");
        let config = format!("config_file={}", word(&files.run.join("postgresql.conf")));
        let properties = ["User=postgres", "KillSignal=SIGQUIT", "Nice=10", &limit];
        let until = super::now().plus_ms(stay_s.saturating_mul(1000));
        let begun = Instant::now();
        unit::start(&files.unit, &properties, &[&files.program("postgres"), "-D", &files.data(), "-c", &config])
            .await?;
        while files.postmaster().is_none_or(|postmaster| postmaster.status != "ready") {
            if begun.elapsed() > WAIT || !unit::is_active(&files.unit).await? {
                return Err(format!("PostgreSQL did not start: {}", unit::last_words(&files.unit, &["FATAL: "]).await));
            }
            sleep(SLOW_POLL).await;
        }
        let command =
            format!("{} -h {} -p 5432 -U postgres -t TABLE DATABASE", files.program("pg_dump"), word(&files.run));
        let stay = OpenRestoreRecord { open: OpenRestore { until, command }, is_beside_primary: self.is_primary() };
        files.generate(STAY, &serde_json::to_string(&stay).map_err(text)?).map(|_| stay.open)
    }

    /// Deletes the tests that have ended or must end. Returns the one that stays open.
    pub(super) async fn sweep_tests(&self) -> DriverResult<Option<OpenRestore>> {
        let mut open = None;
        for purpose in TESTS {
            let files = self.scratch(purpose);
            let Some(_lock) = files.layout.data.exists().then(|| self.try_lock(purpose)).flatten() else { continue };
            let stay = serde_json::from_str::<OpenRestoreRecord>(&files.generated(STAY))
                .ok()
                .filter(|_| files.postmaster().is_some());
            let why = match (stay, self.check_room(purpose, 0)) {
                (None, _) => "it has ended".to_owned(),
                (_, Err(why)) => why,
                (Some(stay), _) if self.is_primary() && !stay.is_beside_primary => "this node was promoted".to_owned(),
                (Some(stay), _) => {
                    open = Some(stay.open);
                    continue;
                }
            };
            tracing::info!("deleting the test restore {}: {why}", files.data());
            self.remove_scratch(purpose, 0).await?;
        }
        Ok(open)
    }

    /// Deletes a restore that was interrupted before it had a result. A retry begins anew, and needs the room.
    pub(super) async fn sweep_restore(&self) -> DriverResult<()> {
        let data = self.scratch(ScratchPurpose::Restore).layout.data;
        let is_useless = || beside(&data, UNFINISHED).exists() && !data.join(RELEASED).exists();
        let lock = is_useless().then(|| self.try_lock(ScratchPurpose::Restore)).flatten();
        if lock.is_some() && is_useless() {
            tracing::info!("deleting {}: its restore was interrupted", word(&data));
            self.remove_scratch(ScratchPurpose::Restore, 0).await?;
        }
        Ok(())
    }

    /// The database leaves this node.
    pub(in crate::databases::postgresql) async fn end_tests(&self) -> DriverResult<()> {
        for purpose in TESTS {
            if self.scratch(purpose).layout.data.exists() {
                self.remove_scratch(purpose, 0).await?;
            }
        }
        Ok(())
    }
}

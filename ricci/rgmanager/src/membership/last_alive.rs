//! Records until when this node was a working member. If all nodes lose power, nobody sees when their services stop.
//! After the boot, this record tells. Only people read it, so a file that is lost or damaged counts as none.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use machine::atomic_files::{off_loop, write_atomic};
use machine::{clock, ticks};
use model::ids::{BootId, Time};
use model::status::{NodeInterruption, Phase};
use serde::{Deserialize, Serialize};

use crate::control::status_stream::Feed;

/// In the state directory of the cluster. Its modification time is the last sign of life, and a clean stop removes it.
pub(crate) const FILE: &str = "alive.json";
const EVERY: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AliveRecord {
    boot: BootId,
    /// What has preceded this boot. It is saved for the next daemon.
    pub(crate) interruption: Option<NodeInterruption>,
}

impl AliveRecord {
    /// The record for this boot.
    pub(crate) fn load(path: &Path, boot: BootId, (now, uptime): (Time, Duration)) -> Self {
        let stored = std::fs::read(path).ok().and_then(|bytes| serde_json::from_slice::<Self>(&bytes).ok());
        let interruption = match stored {
            Some(stored) if stored.boot == boot => stored.interruption,
            Some(_) => modified(path).filter(|at| *at <= now).map(|last_alive| {
                let booted = Time(now.0.saturating_sub(clock::millis(uptime)));
                // A container can show the uptime of its host.
                NodeInterruption { last_alive, booted: if booted > last_alive { booted } else { now } }
            }),
            None => None,
        };
        Self { boot, interruption }
    }

    /// Runs until the driver ends.
    pub(crate) async fn keep(self, path: PathBuf, feed: Feed) {
        let mut is_written = false;
        loop {
            let status = feed.status();
            if status.phase == Phase::Member && (status.quorum.quorate || status.has_started_alone()) {
                let path = path.clone();
                let bytes = serde_json::to_vec(&self).unwrap_or_default();
                is_written = match is_written {
                    true => off_loop(move || File::open(path)?.set_modified(SystemTime::now())).await.is_ok(),
                    false => off_loop(move || write_atomic(&path, &bytes, 0o600)).await.is_ok(),
                };
            }
            ticks::sleep(if is_written { EVERY } else { EVERY / 5 }).await;
        }
    }
}

fn modified(path: &Path) -> Option<Time> {
    let since_epoch = std::fs::metadata(path).ok()?.modified().ok()?.duration_since(SystemTime::UNIX_EPOCH).ok()?;
    Some(Time(clock::millis(since_epoch)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_of_another_boot_gives_the_interruption_and_a_new_daemon_keeps_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(FILE);
        let load = |boot: &str| AliveRecord::load(&path, BootId(boot.into()), (Time(90_000), Duration::from_secs(20)));
        let save = |record: &AliveRecord| {
            std::fs::write(&path, serde_json::to_vec(record).unwrap()).unwrap();
            File::open(&path).unwrap().set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(5)).unwrap();
        };
        assert_eq!(load("a").interruption, None);
        save(&load("a"));
        let expected = Some(NodeInterruption { last_alive: Time(5_000), booted: Time(70_000) });
        assert_eq!((load("a").interruption, load("b").interruption), (None, expected));
        save(&load("b"));
        assert_eq!(load("b").interruption, expected);
    }
}

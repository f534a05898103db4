//! Reads the journal of this node for `management::wire::logs`, with the secrets of this node masked. Used by ricci and by
//! `clustat --bundle`. Needs neither rgmanager nor corosync.

use std::io;
use std::path::Path;
use std::time::Duration;

use machine::systemd;
use management::formats::masking::Mask;
use management::wire::logs::{JournalRecord, LogQuery, NodeLog, Selection};
use model::conf::document::encoding::DecodedText;
use node::output::server_passwords;
use node::secrets::Secrets;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::process::Child;

use crate::cluster::conf_file::{self, ConfFileError};

/// Longer entries are skipped. journald splits the output of a unit into lines of 48 KiB.
const ENTRY_MAX_BYTES: u64 = 1024 * 1024;
/// Maximum size of the error message of `journalctl`.
const ERROR_MAX_BYTES: u64 = 1024;

/// Why the journal cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error("cannot run journalctl")]
    Run(#[from] io::Error),
    #[error("journalctl failed: {0}")]
    Failed(String),
    #[error("journalctl did not respond within {0} seconds")]
    Late(u64),
}

/// The cluster.conf of this node and all secrets that it knows.
#[derive(Default)]
pub struct LocalConf {
    /// With its secrets.
    conf: Option<String>,
    pub mask: Mask,
}

impl LocalConf {
    /// Blocks. Fails if cluster.conf exists and cannot be read, because its secrets could then not be masked.
    pub fn read(conf: &Path) -> Result<Self, ConfFileError> {
        let text = match conf_file::read(conf) {
            Ok(text) => Some(text),
            Err(ConfFileError::Unreadable { source, .. }) if source.kind() == io::ErrorKind::NotFound => None,
            Err(ConfFileError::NotText { path, .. }) => match std::fs::read(&path) {
                Ok(bytes) => Some(DecodedText::of(&bytes).text),
                Err(source) => return Err(ConfFileError::Unreadable { path, source }),
            },
            Err(error) => return Err(error),
        };
        let secrets = Secrets::beside(conf);
        let stored: Vec<String> = secrets.names().iter().filter_map(|name| secrets.read(name).ok()).collect();
        Ok(Self { mask: Mask::of_conf(text.as_deref().unwrap_or_default(), &stored), conf: text })
    }

    pub fn masked_conf(&self) -> Option<String> {
        self.conf.as_deref().map(|text| self.mask.hide_in_conf(text))
    }

    pub fn selection(&self, query: &LogQuery) -> Selection {
        let conf = self.conf.as_deref().and_then(model::conf::load_view);
        Selection::new(query, conf.as_ref(), self.mask.clone())
    }
}

/// Reads from the newest entry until the selection is full. After `limit`, it returns the lines so far.
pub async fn read(mut selection: Selection, limit: Duration) -> Result<NodeLog, LogError> {
    let end = tokio::time::Instant::now() + limit;
    let settings = server_passwords::Settings::of_units(selection.units.iter().cloned().collect());
    selection.passwords = Box::pin(settings.passwords(limit / 2)).await;
    let mut journalctl = systemd::read_journal(&selection.arguments())?;
    let filled = tokio::time::timeout_at(end, Box::pin(fill(&mut selection, &mut journalctl))).await;
    match filled {
        Ok(filled) => filled.map(|()| selection.finish()),
        Err(_) => selection.interrupt().ok_or(LogError::Late(limit.as_secs())),
    }
}

async fn fill(selection: &mut Selection, journalctl: &mut Child) -> Result<(), LogError> {
    let (Some(stdout), Some(stderr)) = (journalctl.stdout.take(), journalctl.stderr.take()) else {
        return Err(io::Error::from(io::ErrorKind::BrokenPipe).into());
    };
    let mut lines = BufReader::new(stdout);
    let mut line = Vec::new();
    while (&mut lines).take(ENTRY_MAX_BYTES).read_until(b'\n', &mut line).await? > 0 {
        if JournalRecord::parse(&line).is_some_and(|record| !selection.take(record)) {
            return Ok(());
        }
        line.clear();
    }
    if journalctl.wait().await?.success() {
        return Ok(());
    }
    stderr.take(ERROR_MAX_BYTES).read_to_end(&mut line).await?;
    Err(LogError::Failed(String::from_utf8_lossy(&line).trim().to_owned()))
}

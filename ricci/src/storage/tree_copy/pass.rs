//! `ricci copy-files`: one pass of a copy. Its caller has the time limit, and kills its process group.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use machine::atomic_files;
use machine::process::inheriting;
use management::setup::folders::CopyProgress;

use super::Pass;
use super::changes::{self, Scan, Versions};

/// In the state folder, which a running pass has locked.
pub(super) const PROGRESS: &str = "progress";
/// `--modify-window=-1` also compares nanoseconds.
const OPTIONS: &str = "--archive --hard-links --acls --xattrs --sparse --numeric-ids --one-file-system --delete --force \
    --modify-window=-1 --info=progress2 --no-human-readable --outbuf=N";
/// The exit codes of rsync for files that were truncated or deleted while it read them.
const SOURCE_CHANGED: [i32; 2] = [23, 24];
/// Code 23 also stands for these error numbers, which the last pass would meet again: rights, faults of a disk, and limits.
const LASTING: [u8; 11] = [1, 5, 7, 13, 27, 28, 30, 31, 36, 95, 122];
/// Each further round of the first pass copies what has changed during the one before.
const ROUNDS_MAX: usize = 3;

#[derive(Debug, clap::Args)]
pub struct CopyFiles {
    pass: Pass,
    source: PathBuf,
    target: PathBuf,
    /// Directory for the progress, and for the results of the first pass.
    state: PathBuf,
}

impl CopyFiles {
    pub fn run(&self) -> Result<()> {
        atomic_files::create_folder(&self.state, 0o700)?;
        let lock = File::open(&self.state)?;
        lock.lock()?;
        self.report(CopyProgress::default());
        atomic_files::create_folder(&self.target, 0o700)?;
        let list = self.state.join(model::conf::digest(&self.target.to_string_lossy()).0);
        let copied = changes::decode(&atomic_files::read(&list)?.unwrap_or_default());
        atomic_files::remove(&list)?;
        match self.pass {
            // Without the list, the last pass only takes longer.
            Pass::First => drop(atomic_files::write_atomic(&list, &changes::encode(&self.first()?), 0o600)),
            Pass::Last => self.last(&copied)?,
        }
        Ok(())
    }

    /// Returns the files that the target has for certain.
    fn first(&self) -> Result<Versions> {
        let mut copied = Versions::new();
        for round in 0..ROUNDS_MAX {
            let scan = Scan::of(&self.source)?;
            let settled = scan.settled();
            if round > 0 && settled == copied {
                break;
            }
            self.mirror(&scan, &copied)?;
            copied = settled;
        }
        Ok(copied)
    }

    fn last(&self, copied: &Versions) -> Result<()> {
        let before = Scan::of(&self.source)?;
        if let Some(path) = &before.foreign {
            bail!("{} is another file system; unmount it, or move it elsewhere", path.display());
        }
        self.mirror(&before, copied)?;
        let is_at_rest = Scan::of(&self.source)?.versions == before.versions;
        ensure!(is_at_rest, "files have changed during the last pass; stop the program that writes them");
        let [wanted, found] = [before, Scan::of(&self.target)?].map(|scan| (scan.versions.len(), scan.bytes));
        ensure!(
            wanted == found,
            "the copy has {} files with {} bytes instead of {} with {}",
            found.0,
            found.1,
            wanted.0,
            wanted.1
        );
        Ok(())
    }

    fn mirror(&self, scan: &Scan, copied: &Versions) -> Result<()> {
        let kept_bytes = changes::correct(&self.source, &self.target, scan, copied)?;
        self.report(CopyProgress { done_bytes: kept_bytes.min(scan.bytes), total_bytes: scan.bytes });
        let (output, writer) = std::io::pipe()?;
        // The final slash selects the contents of a directory.
        let folders = [std::path::absolute(&self.source)?.join(""), std::path::absolute(&self.target)?.join("")];
        let arguments = OPTIONS.split(' ').map(OsString::from).chain(folders.map(OsString::from));
        let mut rsync = inheriting::start_writing_to("rsync", arguments, writer)
            .context("cannot run rsync; install its package")?;
        let mut errors = Vec::new();
        let mut lasting = None;
        let mut shown_mb = None;
        for part in BufReader::new(output).split(b'\r').map_while(Result::ok) {
            let part = String::from_utf8_lossy(&part);
            let said = part.lines().filter_map(|line| Some(line[line.find("rsync")?..].to_owned()));
            lasting = lasting
                .or_else(|| said.clone().find(|line| LASTING.iter().any(|it| line.ends_with(&format!(" ({it})")))));
            errors.extend(said.take(2_usize.saturating_sub(errors.len())));
            if let Some(sent) = part.split_whitespace().next().and_then(|bytes| bytes.parse::<u64>().ok())
                && shown_mb.replace(sent >> 20) != Some(sent >> 20)
            {
                self.report(CopyProgress {
                    done_bytes: kept_bytes.saturating_add(sent).min(scan.bytes),
                    total_bytes: scan.bytes,
                });
            }
        }
        let status = rsync.wait()?;
        let is_expected = self.pass == Pass::First
            && lasting.is_none()
            && status.code().is_some_and(|code| SOURCE_CHANGED.contains(&code));
        ensure!(
            status.success() || is_expected,
            "rsync failed ({status}): {}",
            lasting.unwrap_or_else(|| errors.join("; "))
        );
        sync(&self.target).with_context(|| format!("cannot sync {}", self.target.display()))
    }

    /// The copy also works without it.
    fn report(&self, progress: CopyProgress) {
        let text = serde_json::to_vec(&(std::process::id(), progress)).unwrap_or_default();
        let new = self.state.join("new");
        let _ = fs::write(&new, text).and_then(|()| fs::rename(new, self.state.join(PROGRESS)));
    }
}

fn sync(directory: &Path) -> std::io::Result<()> {
    Ok(rustix::fs::syncfs(File::open(directory)?)?)
}

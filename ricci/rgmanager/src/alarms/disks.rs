//! Tests the folders that the node writes to only when something changes, so that a full or read-only file system is
//! found before it matters.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use machine::ticks;
use model::sentence;
use model::status::{Alarm, AlarmKind};
use node::conf::store::Paths;
use rustix::fs::{Access, Mode, OFlags, access, open};
use rustix::io::Errno;
use tokio::sync::watch;

use super::{AlarmReport, AlarmSource, Context};

const EVERY: Duration = Duration::from_secs(2);
/// A test does not wait for the disk, unless the file system itself is blocked.
const LIMIT: Duration = Duration::from_secs(60);
/// One block: small files can fit into their inode.
const SAMPLE: [u8; 4096] = [0; 4096];

/// Runs until the driver ends.
pub(super) async fn run(context: Context, paths: Paths) {
    let of_files = [&paths.intents, &paths.cluster_conf, &paths.corosync_conf].into_iter().filter_map(|it| it.parent());
    let folders: Vec<PathBuf> = [paths.corosync_state.as_path()].into_iter().chain(of_files).map(Into::into).collect();
    let report = async |failed: &[(PathBuf, String)]| {
        let alarms = failed.iter().map(|(folder, why)| alarm(&context, &paths, folder, why)).collect();
        context.reports.send(AlarmReport::Found(AlarmSource::Disks, alarms)).await.is_ok()
    };
    let mut before: Vec<(PathBuf, String)> = Vec::new();
    loop {
        let (progress, current) = watch::channel(PathBuf::new());
        let tested = folders.clone();
        let mut test = tokio::task::spawn_blocking(move || failures(tested, &progress));
        let result = match tokio::time::timeout(LIMIT, &mut test).await {
            Ok(result) => result,
            Err(_) => {
                let blocked = current.borrow().clone();
                report(&[(blocked, describe(&Errno::TIMEDOUT.into()))]).await;
                // Another test would only block another thread.
                test.await
            }
        };
        let failed = result.unwrap_or_default();
        // A single failure can be a temporary file that filled the disk.
        let lasting: Vec<_> = failed.iter().filter(|failure| before.contains(failure)).cloned().collect();
        if !report(&lasting).await {
            return;
        }
        before = failed;
        ticks::sleep(EVERY).await;
    }
}

/// The folders that cannot be written, each with the cause. `progress` shows the folder that is being tested.
fn failures(folders: Vec<PathBuf>, progress: &watch::Sender<PathBuf>) -> Vec<(PathBuf, String)> {
    let failure = |folder: PathBuf| {
        progress.send_replace(folder.clone());
        try_writing(&folder).err().map(|error| (folder, describe(&error)))
    };
    folders.into_iter().filter_map(failure).collect()
}

/// Writes a file without a name. It is gone before it reaches the disk, and no program that watches the folder sees it.
fn try_writing(folder: &Path) -> io::Result<()> {
    match open(folder, OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC, Mode::RUSR) {
        Ok(file) => File::from(file).write_all(&SAMPLE),
        // A missing folder is created when it is needed.
        Err(Errno::NOENT) => folder.parent().map_or(Ok(()), try_writing),
        Err(Errno::OPNOTSUPP | Errno::ISDIR) => Ok(access(folder, Access::WRITE_OK)?),
        // These say nothing about the disk.
        Err(Errno::MFILE | Errno::NFILE | Errno::NOMEM | Errno::INTR) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

fn describe(error: &io::Error) -> String {
    error.to_string().split(" (os error").next().unwrap_or_default().to_owned()
}

fn alarm(context: &Context, paths: &Paths, path: &Path, error: &str) -> Alarm {
    let node = &context.node;
    let folder = path.display().to_string();
    let (kind, cause) = if path == paths.corosync_state {
        let cause = sentence!(
            "{node} cannot write to {folder} ({error}), so its corosync will fail when a node joins or leaves",
            node,
            folder,
            error
        );
        (AlarmKind::CorosyncStateUnwritable, cause)
    } else {
        let cause =
            sentence!("{node} cannot write to {folder} ({error}), so it cannot save changes", node, folder, error);
        (AlarmKind::FilesUnwritable, cause)
    };
    let remedy =
        sentence!("Free up space or repair the file system on this node before you stop or reboot any other node.")
            .with_command(sentence!("Check the file system on {node} with:", node), format!("findmnt -D -T {folder}"));
    Alarm::new(kind, cause, remedy, context.clock.now())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_leaves_no_file_and_names_the_error() {
        let root = tempfile::tempdir().unwrap();
        try_writing(&root.path().join("not/yet")).unwrap();
        assert_eq!(std::fs::read_dir(root.path()).unwrap().count(), 0);
        std::fs::write(root.path().join("file"), "").unwrap();
        assert_eq!(describe(&try_writing(&root.path().join("file")).unwrap_err()), "Not a directory");
    }
}

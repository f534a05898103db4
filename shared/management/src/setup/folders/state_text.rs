//! The state of a folder and of its copies in the words of databases, for `clustat`, the console and notifications.

use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{FolderCopy, FolderProtection, FolderReport, FolderState, FolderStatus};

use crate::setup::storage::size_text;

/// Where the writes are, as a clause.
pub fn protection(folder: &FolderStatus) -> Sentence {
    match folder.protection() {
        FolderProtection::TwoNodes => sentence!("every write is on two nodes"),
        FolderProtection::Alone(node) => sentence!("new writes are only on {node}", node),
        FolderProtection::NoCopy => sentence!("no available replica is up to date"),
        FolderProtection::Unknown => sentence!("no node reports a running replica"),
    }
}

/// The state of a copy, as a label.
pub fn label(report: &FolderReport) -> &'static str {
    match report.state {
        FolderState::InSync | FolderState::Alone if report.is_primary => "in use",
        FolderState::InSync | FolderState::Alone => "up to date",
        FolderState::Copying => "copying",
        FolderState::Outdated => "outdated",
        FolderState::Disconnected => "disconnected",
        FolderState::DiskFailed => "disk failed",
        FolderState::Stopped => "stopped",
        FolderState::Absent => "no data",
        FolderState::Offline => "offline",
        FolderState::Unknown => "unknown",
    }
}

/// How much of the folder a node has that is copying, from 0 to 100.
pub fn percent_copied(report: &FolderReport) -> Option<u64> {
    let done = report.size_bytes.saturating_sub(report.behind_bytes).saturating_mul(100);
    done.checked_div(report.size_bytes).filter(|_| report.state == FolderState::Copying)
}

/// The progress of a copy, or the size of the primary.
pub fn detail(report: &FolderReport) -> Option<Text> {
    let done = size_text(report.size_bytes.saturating_sub(report.behind_bytes));
    let size = size_text(report.size_bytes);
    match report.state {
        _ if report.size_bytes == 0 => None,
        FolderState::Copying => Some(sentence!("{done} of {size}", done, size).into()),
        _ => report.is_primary.then(|| size.into()),
    }
}

/// The label as a part of a sentence.
pub fn role(copy: &FolderCopy) -> Sentence {
    Sentence::new(label(&copy.report), Vec::new())
}

/// The label with the detail: `copying, 12 GB of 20 GB`.
pub fn state(copy: &FolderCopy) -> Text {
    Text::list([role(copy).into()].into_iter().chain(detail(&copy.report)))
}

/// For the review of a new folder.
pub fn copy_in(directory: &str, node: &NodeName) -> Sentence {
    sentence!(
        "Copy {directory} from {node} into the replicated folder, and keep the originals in {directory}.original",
        directory,
        node
    )
}

/// What can be done with a folder that no service uses.
pub fn attach_or_remove(name: &str, mountpoint: &str) -> Sentence {
    sentence!(
        "To use the files again, add the replicated folder {name} to a service, with the mount point \
             {mountpoint} (ccs --addfolder). To copy the files out and free the space, use: ccs --rmfolder {name}",
        name,
        mountpoint
    )
}

/// Why a folder is not filled again.
pub fn has_served(name: &str) -> Sentence {
    sentence!(
        "the replicated folder {name} is not overwritten, because its files may be newer than those in the \
             directory at its mount point; add the replicated folder to a service, or remove it",
        name
    )
}

/// Why a folder is not freed.
pub fn not_copied(name: &str) -> Sentence {
    sentence!(
        "the folder {name} is not deleted, because the cluster has no verified copy of its current files; \
             start the removal again",
        name
    )
}

/// What to do about a folder that cannot be read.
pub fn repair(name: &str) -> Sentence {
    sentence!(
        "Disable the service that uses the replicated folder, then run on the node with the damaged file \
             system: drbdadm primary {name}; e2fsck -f /dev/drbd/by-res/{name}/0; drbdadm secondary {name}",
        name
    )
}

//! The state of a folder and of its copies in the words of databases, for `clustat`, the console and notifications.

use shared::sentence;
use shared::sentence::{Sentence, Text};
use shared::status::{FolderCopy, FolderProtection, FolderReport, FolderState, FolderStatus};

use crate::setup::storage::size_text;

/// Where the writes are, as a clause.
pub fn protection(folder: &FolderStatus) -> Sentence {
    match folder.protection() {
        FolderProtection::TwoNodes => sentence!("every write is on two nodes"),
        FolderProtection::Alone(node) => sentence!("new writes are only on {node}", node),
        FolderProtection::NoCopy => sentence!("no available copy is up to date"),
        FolderProtection::Unknown => sentence!("no node reports a running copy"),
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
    let (done, size) = (size_text(report.size_bytes.saturating_sub(report.behind_bytes)), size_text(report.size_bytes));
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

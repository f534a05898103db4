//! The files of this node as the last reviews found them, so that their tasks replace no later edit. Managers get no
//! hashes, so the node must remember these.

use std::collections::VecDeque;
use std::sync::Arc;

use model::conf::services::service_files::FileSet;
use node::service_files::version::{Tree, changed, copy_entries};

use super::local::replica::IncomingVersion;

const KEPT: usize = 8;

#[derive(Default)]
pub(super) struct Reviews(VecDeque<(u32, Arc<Tree>)>);

impl Reviews {
    pub(super) fn add(&mut self, review: u32, disk: Arc<Tree>) {
        self.0.push_front((review, disk));
        self.0.truncate(KEPT);
    }

    /// `None`: the review is unknown.
    pub(super) fn edits_since(&self, review: u32, files: &FileSet, disk: &Tree) -> Option<Vec<String>> {
        let (_, seen) = self.0.iter().find(|(number, _)| *number == review)?;
        Some(changed(seen, disk).into_iter().filter(|path| files.covers(path)).collect())
    }

    /// A copy is no edit of this node.
    pub(super) fn note_copy(&mut self, taking: &IncomingVersion) {
        for (_, seen) in &mut self.0 {
            copy_entries(&taking.tree, Arc::make_mut(seen), &taking.plan.take);
        }
    }

    /// The choice of one task outdates all others.
    pub(super) fn keep_only(&mut self, review: u32) {
        self.0.retain(|(number, _)| *number == review);
    }
}

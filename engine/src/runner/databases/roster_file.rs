//! The roster of one database on this node's disk. One save runs at a time, and a failed save is repeated.

use model::ids::{NodeId, Time};

use super::backoff::Backoff;
use crate::database::{Roster, SavedRoster};
use crate::event::Action;
use crate::state::databases::view::DatabaseView;

#[derive(Debug, Clone, Default)]
pub(super) struct RosterFile {
    /// The contents after the last successful save.
    pub(super) saved: Option<SavedRoster>,
    /// The contents that the driver is writing.
    pub(super) saving: Option<SavedRoster>,
    /// The last roster that could not be saved, and why.
    failed: Option<(Roster, String)>,
    /// The file may say that no other node can continue without this one. A failed save may have written that, too.
    pub(super) may_be_sole: bool,
    pub(super) backoff: Backoff,
}

/// What the shared state expects in the file of this node.
pub(super) fn wanted_contents(view: DatabaseView<'_>, me: NodeId) -> Option<SavedRoster> {
    let roster = view.replication.roster.clone()?;
    let is_sole = roster.is_sole() && roster.primary == me && view.replication.sole == Some(me);
    Some(SavedRoster { roster, is_sole })
}

impl RosterFile {
    pub(super) fn handle_loaded(&mut self, saved: SavedRoster) {
        self.may_be_sole = saved.is_sole;
        self.saved = Some(saved);
    }

    pub(super) fn handle_saved(&mut self, now: Time, result: Result<(), String>) {
        let Some(saved) = self.saving.take() else { return };
        match result {
            Ok(()) => *self = Self { may_be_sole: saved.is_sole, saved: Some(saved), ..Self::default() },
            Err(why) => {
                self.failed = Some((saved.roster, why));
                self.backoff.note_failure(now);
            }
        }
    }

    pub(super) fn roster(&self) -> Option<&Roster> {
        self.saved.as_ref().map(|saved| &saved.roster)
    }

    /// Why this roster could not be saved.
    pub(super) fn failure_of(&self, roster: &Roster) -> Option<&String> {
        self.failed.as_ref().filter(|(failed, _)| failed == roster).map(|(_, why)| why)
    }

    /// Starts a save, unless the file is up to date, a save is running, or this roster has just failed.
    pub(super) fn save(&mut self, database: &str, wanted: SavedRoster, actions: &mut Vec<Action>) {
        let is_up_to_date = self.saved.as_ref() == Some(&wanted) && self.failed.is_none();
        let is_paused = self.failure_of(&wanted.roster).is_some() && self.backoff.retry_at.is_some();
        if is_up_to_date || is_paused || self.saving.is_some() {
            return;
        }
        self.may_be_sole |= wanted.is_sole;
        self.saving = Some(wanted.clone());
        actions.push(Action::SaveRoster { database: database.to_owned(), saved: wanted });
    }

    pub(super) fn check_invariants(&self) {
        let says_sole = self.saved.iter().chain(&self.saving).any(|contents| contents.is_sole);
        assert!(self.may_be_sole || !says_sole, "a roster that needs this node is not noted as such");
    }
}

//! Backups of PostgreSQL with pgBackRest, as users see them: their entries, the checks before a set-up or a restore,
//! and their state in words. `procedures` has the steps.

mod entries;
mod review;
mod wire;
pub mod words;

pub use entries::{BackupEntries, RestoreEntries, Setup, edit, find, removal};
pub use review::{RepositoryReport, RestoreReview, Restoring, review_restore, review_setup};
pub use wire::{Catalog, RepositoryFacts, RepositoryQuery, Work, WorkKind, WorkState};

//! Backups of PostgreSQL with pgBackRest, as users see them: their entries, the checks before a set-up or a restore,
//! and their state in words. `procedures` has the steps.

mod configuration;
mod entries;
mod retention;
mod review;
pub mod state_text;
mod wire;

pub use entries::{BackupEntries, RestoreEntries, Setup, edit, find, removal, restore_edit};
pub use review::{RepositoryReport, RestoreContext, RestoreReview, other_writer, review_restore, review_setup};
pub use wire::{
    BackupWorkRequest, Catalog, Configuration, RepositoryFacts, RepositoryQuery, RestoreOptions, WorkKind, WorkState,
    Writer,
};

//! Procedures for replicated databases: add one or a copy, restart its servers, back it up and restore it.

pub mod add;
pub mod add_copy;
pub mod backups;
pub mod restore;
pub mod rolling_restart;

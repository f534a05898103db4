//! What `App` keeps in memory beside the database. Nothing here imports `App`.

pub mod events;
pub mod factors;
pub mod locks;
pub mod logins;
pub mod shown_drafts;
pub mod storage;
pub mod survival;
pub mod tasks;

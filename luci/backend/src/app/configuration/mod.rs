//! Changes to cluster.conf: saving a version, drafts, secrets, and deleting an object that is in use.

pub mod conf;
pub(super) mod conf_cache;
pub mod conflicts;
pub mod detach;
pub mod drafts;
pub mod form_base;
pub mod forms;
pub mod secrets;

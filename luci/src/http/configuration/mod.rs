//! Pages for cluster.conf as a whole: versions, drafts and settings, and what all pages that edit it share.

pub(super) mod conf;
pub(super) mod deletions;
pub(super) mod drafts;
pub(super) mod origin;
pub(super) mod settings;
pub(super) mod versions;
mod versions_panel;

//! Views of cluster.conf as a whole: versions, drafts, settings, and the question before a deletion.

pub mod deletions;
pub mod drafts;
pub mod settings;
pub mod versions;

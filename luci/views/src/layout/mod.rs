//! What surrounds the pages: the sidebar, the header of a cluster with its problems and their buttons, and the error
//! page.

pub mod error;
pub mod header;
pub mod problems;
pub mod recovery_steps;
pub mod remedies;
pub mod sidebar;
pub mod weak_point;

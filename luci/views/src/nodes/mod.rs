//! Views of nodes: the page of one, its usage and connectivity, and rolling maintenance.

pub mod connectivity;
pub mod maintenance;
pub mod pages;
pub mod usage;

//! The overview of a cluster.

pub(super) mod pages;
pub(super) mod panels;

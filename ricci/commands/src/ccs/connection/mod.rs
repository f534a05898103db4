//! How `ccs` reaches a configuration or a cluster: a file, this node, or the ricci of other nodes, with its
//! certificates.

pub(super) mod cluster;
pub(super) mod home;
pub(super) mod remote;
pub(super) mod root;
pub(super) mod target;

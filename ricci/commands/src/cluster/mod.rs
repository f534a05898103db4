//! How a command reaches the cluster from a node: rgmanager's socket, corosync, the files on disk, and the other nodes.

pub mod client;
pub(crate) mod completions;
pub mod conf_file;
pub mod logs;
pub(crate) mod members;
pub mod peer_client;
pub(crate) mod request;
pub(crate) mod rgmanager_status;
pub mod root_ticket;
pub mod stored_conf;
pub mod time_limit;
pub(crate) mod wait_reasons;

//! What ricci and its clients send to each other.

pub mod api;
pub mod bundle;
pub mod clean_leave;
pub mod logs;
pub mod managers;
pub mod node_list;
pub mod packages;
pub mod servers;
pub mod service_files;
pub mod severity;
pub mod usage;

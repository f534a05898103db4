//! The lists of nodes, services, resources, fence devices and failover domains, and actions on several of their rows.

pub(super) mod bulk;
pub(super) mod panels;

//! The network of a lab: its addresses and names, its servers for DNS and iSCSI, and the way in from outside.

pub(crate) mod dns;
pub(crate) mod forward;
pub mod iscsi;
pub(crate) mod plan;

//! The output of agents and servers on its way to logs and pages: the cause of a failure, without passwords or quoted
//! settings.

pub(crate) mod cause;
pub(crate) mod excerpt;
pub(super) mod known_passwords;
pub(crate) mod masking;
pub(crate) mod ports;
pub(crate) mod quoted_settings;
pub mod server_passwords;

//! The output of agents and servers on its way to logs and pages: the cause of a failure, without passwords or quoted
//! settings.

pub(crate) mod cause;
pub(super) mod known_passwords;
pub(crate) mod ports;
pub(crate) mod quoted_settings;

//! Switches failed nodes off and checks that they are: fence agents, hypervisors and the watchdog. The engine decides
//! when.

pub(crate) mod attempt;
pub(crate) mod attempt_note;
pub mod fence_agents;
pub mod hypervisor;
pub mod own_bmc;
pub(crate) mod power_on;
pub(crate) mod presence;
mod refused_logins;
pub(crate) mod warm_up;
pub(crate) mod watchdog;

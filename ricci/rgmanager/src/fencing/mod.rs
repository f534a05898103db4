//! Switches failed nodes off and checks that they are: attempts with the agents of `node::fencing`, hypervisors and the
//! watchdog. The engine decides when.

pub(crate) mod attempt;
pub(crate) mod attempt_note;
pub(crate) mod hypervisor;
pub(crate) mod own_bmc;
pub(crate) mod power_on;
pub(crate) mod presence;
pub(crate) mod stopped_sbd;
pub(crate) mod unsafe_methods;
pub(crate) mod warm_up;
pub(crate) mod watchdog;

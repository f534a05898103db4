//! Runs the servers of systemd as resources: units, and the init scripts that end in one. `machine::systemd` says what
//! belongs to a server.
//!
//! `resource` starts and checks a server, with `liveness`, `record` and `planned_work`; `stop` stops it; both wait for
//! their `jobs`. `drop_ins` and `permits` keep others from starting it.

pub(crate) mod drop_ins;
mod jobs;
mod liveness;
pub(crate) mod permits;
pub(crate) mod planned_work;
mod record;
pub(super) mod remaining_processes;
mod resource;
mod stop;

pub(crate) use jobs::Jobs;
pub(crate) use liveness::LASTING;
pub(crate) use record::ServerRecord;
pub(crate) use resource::{Resource, Servers};

/// The unit of this daemon.
pub(crate) const OWN_UNIT: &str = "rgmanager.service";

//! The read and write tests of `<fs>`, `<clusterfs>` and `<netfs>` (rhel6.md#checks).
//!
//! Used by `agents` and `plan`. The tests run in a process of their own, because I/O on a lost disk can block.

use std::ffi::OsString;
use std::path::PathBuf;

use engine::Operation;
use model::agents::mapping;
use model::ids::ResourceName;

use super::run::{OCF_SUCCESS, RunResult, RunSpec};

const SCRIPT: &str = include_str!("file_system_check.sh");
const READ_TEST_DEPTH: u32 = 10;

/// After a restart or failover, an NFS server holds writes back for its grace period of 90 s.
const NETWORK_TIMEOUT_MS: u64 = 150_000;

/// The type of the resource, if this run tests its file system.
fn tested_kind(resource: &ResourceName, operation: Operation, depth: u32) -> Option<&'static str> {
    let kind = mapping::kind(resource.as_str().split_once(':')?.0)?;
    (operation == Operation::Monitor && depth >= READ_TEST_DEPTH && !kind.deep_checks.is_empty()).then_some(kind.name)
}

/// The program and the arguments for a run of this OCF agent.
pub(crate) fn command(spec: &RunSpec, agent: PathBuf) -> (PathBuf, Vec<OsString>) {
    match tested_kind(&spec.resource, spec.operation, spec.depth) {
        Some(_) => ("/bin/sh".into(), vec!["-c".into(), SCRIPT.into(), agent.into()]),
        None => (agent, vec![spec.operation.name().into()]),
    }
}

/// The default timeout, if it is not the agent's.
pub(crate) fn timeout_ms(run: &engine::Run) -> Option<u64> {
    (tested_kind(&run.resource.name, run.operation, run.depth) == Some("netfs")).then_some(NETWORK_TIMEOUT_MS)
}

/// GFS2 blocks on healthy nodes until a failed node is fenced. A test that times out meanwhile has not failed.
pub(super) fn with_locks(spec: &RunSpec, finished: RunResult) -> RunResult {
    let is_waiting = finished.timed_out
        && tested_kind(&spec.resource, spec.operation, spec.depth) == Some("clusterfs")
        && node::lock_managers::read().lockspaces.iter().any(|lockspace| lockspace.blocked);
    if is_waiting { RunResult { code: Some(OCF_SUCCESS), timed_out: false, ..finished } } else { finished }
}

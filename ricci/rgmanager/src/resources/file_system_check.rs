//! The read and write tests of `<fs>`, `<clusterfs>` and `<netfs>` (rhel6.md#checks).
//!
//! Used by `agents` and `plan`. The tests run in a process of their own, because I/O on a lost disk can block.
//! That process calls `rgmanager` for direct I/O, because the `dd` of the Rust coreutils does not align its buffer.

use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use engine::Operation;
use model::agents::mapping;
use model::ids::ResourceName;
use rustix::fs::OFlags;
use rustix::io::Errno;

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
pub(crate) fn command(spec: &RunSpec, agent: PathBuf, rgmanager: &Path) -> (PathBuf, Vec<OsString>) {
    match tested_kind(&spec.resource, spec.operation, spec.depth) {
        Some(_) => ("/bin/sh".into(), vec!["-c".into(), SCRIPT.into(), agent.into(), rgmanager.into()]),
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

/// Direct I/O needs a buffer that is aligned to the blocks of the device.
#[repr(align(4096))]
struct Block([u8; 4096]);

fn flags(flags: OFlags) -> i32 {
    flags.bits().cast_signed()
}

/// Reads the first block of a device, bypassing the cache. `false`: the device has no blocks any more.
pub fn read_block(device: &Path) -> io::Result<bool> {
    let mut block = Block([0; _]);
    let count = OpenOptions::new().read(true).custom_flags(flags(OFlags::DIRECT)).open(device)?.read(&mut block.0)?;
    Ok(count == block.0.len())
}

/// Writes one block to the disk. `is_new`: the file must not exist yet.
pub fn write_block(path: &Path, is_new: bool) -> io::Result<()> {
    let block = Block([0; _]);
    let file = OpenOptions::new().write(true).create_new(is_new).custom_flags(flags(OFlags::NOFOLLOW)).open(path)?;
    let set = |flags| rustix::fs::fcntl_setfl(&file, flags).map_err(io::Error::from);
    match set(OFlags::DIRECT).and_then(|()| file.write_all_at(&block.0, 0)) {
        // fsync would wait for the writes of other programs, so it is only for file systems without direct I/O.
        Err(error) if Errno::from_io_error(&error) == Some(Errno::INVAL) => {
            set(OFlags::empty())?;
            file.write_all_at(&block.0, 0)?;
            file.sync_all()
        }
        result => result,
    }
}

//! Resets connections on a kernel that cannot destroy sockets: it borrows each socket from a process that has it.

use std::collections::BTreeSet;
use std::os::fd::{OwnedFd, RawFd};
use std::path::Path;
use std::time::Duration;

use node::databases::entries;
use rustix::net::{Shutdown, connect_unspec, shutdown, sockopt};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

/// Resets the sockets with these inodes. It reads the descriptors of all processes.
pub(super) fn disconnect(mut inodes: BTreeSet<u32>) {
    if inodes.is_empty() {
        return;
    }
    for process in entries(Path::new("/proc")) {
        let Some(pid) = number(&process).and_then(Pid::from_raw) else { continue };
        for link in entries(&process.join("fd")) {
            let Some(inode) = socket_inode(&link).filter(|inode| inodes.contains(inode)) else { continue };
            let Some(descriptor) = number(&link) else { continue };
            if let Err(error) = reset(pid, descriptor, inode) {
                tracing::warn!("cannot close a connection of process {}: {error}", pid.as_raw_nonzero());
            }
            inodes.remove(&inode);
            if inodes.is_empty() {
                return;
            }
        }
    }
}

fn number(path: &Path) -> Option<i32> {
    path.file_name()?.to_str()?.parse().ok()
}

fn socket_inode(link: &Path) -> Option<u32> {
    std::fs::read_link(link).ok()?.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
}

fn reset(pid: Pid, descriptor: RawFd, inode: u32) -> rustix::io::Result<()> {
    let socket: OwnedFd = pidfd_getfd(pidfd_open(pid, PidfdFlags::empty())?, descriptor, PidfdGetfdFlags::empty())?;
    // The process may have used the number for another file meanwhile.
    if rustix::fs::fstat(&socket)?.st_ino != u64::from(inode) || connect_unspec(&socket).is_ok() {
        return Ok(());
    }
    // Some kernels refuse that while a thread waits on the socket. Its process then sends the reset by closing it.
    sockopt::set_socket_linger(&socket, Some(Duration::ZERO))?;
    shutdown(&socket, Shutdown::Both)
}

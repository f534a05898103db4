//! Messages of a unit's program to systemd (sd_notify(3)): its status line, its keepalives, and its store of file descriptors.
//!
//! systemd never answers. Nothing is sent if it has not started this program.

use std::fs;
use std::io::IoSlice;
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd as _, BorrowedFd, RawFd};
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, SocketAddrUnix, sendmsg_addr};

/// The limit for a systemd whose queue is full.
const SEND_WAIT: Duration = Duration::from_millis(200);

/// Sets the line that `systemctl status` shows.
pub fn status(text: &str) {
    send(&format!("STATUS={text}"), &[]);
}

/// Whether systemd has started this program, and accepts its messages.
pub fn is_available() -> bool {
    std::env::var_os("NOTIFY_SOCKET").is_some()
}

/// Asks systemd to kill this program unless it calls this again within `limit`. `None` withdraws that. The unit needs
/// no `WatchdogSec=`.
pub fn watch(limit: Option<Duration>) {
    send(&format!("WATCHDOG_USEC={}", limit.unwrap_or_default().as_micros()), &[]);
}

/// Asks systemd to keep a copy of a descriptor until it is removed or the unit stops. Returns whether it was asked.
pub fn store(name: &str, file: BorrowedFd<'_>) -> bool {
    send(&format!("FDSTORE=1\nFDPOLL=0\nFDNAME={name}"), &[file]).is_some()
}

/// Asks systemd to close the copies with this name.
pub fn remove(name: &str) {
    send(&format!("FDSTOREREMOVE=1\nFDNAME={name}"), &[]);
}

/// The number under which systemd has the file of this descriptor open. It ignores [`store`] if the unit has no store.
pub fn find_stored(file: BorrowedFd<'_>) -> Option<RawFd> {
    let entries = fs::read_dir("/proc/1/fd").ok()?.flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).find(|number| is_stored_as(file, *number))
}

/// Whether systemd has the file open under this number.
pub fn is_stored_as(file: BorrowedFd<'_>, number: RawFd) -> bool {
    let path = |process: &str, number: RawFd| fs::read_link(format!("/proc/{process}/fd/{number}")).ok();
    path("1", number).is_some_and(|stored| Some(stored) == path("self", file.as_raw_fd()))
}

fn send(message: &str, files: &[BorrowedFd<'_>]) -> Option<usize> {
    let address = SocketAddrUnix::new(std::env::var_os("NOTIFY_SOCKET")?).ok()?;
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if !files.is_empty() {
        control.push(SendAncillaryMessage::ScmRights(files));
    }
    let socket = UnixDatagram::unbound().ok()?;
    socket.set_write_timeout(Some(SEND_WAIT)).ok()?;
    sendmsg_addr(socket, &address, &[IoSlice::new(message.as_bytes())], &mut control, SendFlags::NOSIGNAL).ok()
}

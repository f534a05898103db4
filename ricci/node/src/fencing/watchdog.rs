//! The system calls for watchdogs that have no safe wrapper (Documentation/watchdog/watchdog-api.rst). Used by
//! rgmanager only.

use std::ffi::c_int;
use std::fs::File;
use std::io;

use rustix::ioctl::{Getter, Opcode, Updater, ioctl, opcode};

/// `struct watchdog_info`: the options, the firmware version and 32 bytes of identity.
type WatchdogInfo = [u32; 10];

const GETSUPPORT: Opcode = opcode::read::<WatchdogInfo>(b'W', 0);
const SETOPTIONS: Opcode = opcode::read::<c_int>(b'W', 4);
const SETTIMEOUT: Opcode = opcode::read_write::<c_int>(b'W', 6);
const SETPRETIMEOUT: Opcode = opcode::read_write::<c_int>(b'W', 8);

const DISABLECARD: c_int = 1;

/// The `WDIOF_` flags of an open watchdog.
pub fn options(device: &File) -> io::Result<u32> {
    // SAFETY: the opcode contains the size of `WatchdogInfo`, which the kernel fills completely.
    let info = unsafe { ioctl(device, Getter::<GETSUPPORT, WatchdogInfo>::new()) }?;
    Ok(info[0])
}

/// Sets the timeout, which also feeds the device. Returns the timeout that the device uses instead.
pub fn set_timeout_s(device: &File, seconds: u64) -> io::Result<u64> {
    let mut value = c_int::try_from(seconds).map_err(io::Error::other)?;
    // SAFETY: the kernel reads and writes one `int`.
    unsafe { ioctl(device, Updater::<SETTIMEOUT, c_int>::new(&mut value)) }?;
    u64::try_from(value).map_err(io::Error::other)
}

/// Turns off the interrupt that the device raises some time before its timeout.
pub fn clear_pretimeout(device: &File) -> io::Result<()> {
    let mut seconds: c_int = 0;
    // SAFETY: the kernel reads one `int`.
    Ok(unsafe { ioctl(device, Updater::<SETPRETIMEOUT, c_int>::new(&mut seconds)) }?)
}

/// Stops the device at once, although another process may still have it open.
pub fn disable(device: &File) -> io::Result<()> {
    let mut options = DISABLECARD;
    // SAFETY: the kernel reads one `int`.
    Ok(unsafe { ioctl(device, Updater::<SETOPTIONS, c_int>::new(&mut options)) }?)
}

/// The clock of `Instant` in milliseconds, which has the same value in every process.
pub fn monotonic_ms() -> u64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the pointer is valid. The call cannot fail with this clock.
    unsafe { libc::clock_gettime(libc::CLOCK_MONOTONIC, &raw mut time) };
    u64::try_from(time.tv_sec).unwrap_or(0) * 1000 + u64::try_from(time.tv_nsec).unwrap_or(0) / 1_000_000
}

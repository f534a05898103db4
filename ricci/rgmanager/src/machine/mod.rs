//! Interfaces of the kernel: cgroups, netlink, the clock and reboots.

pub mod cgroup;
pub mod clock;
pub(crate) mod links;
pub(crate) mod netlink;
pub(crate) mod reboot;

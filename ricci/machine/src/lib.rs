//! The operating system of a node. Only this crate starts programs, and talks to systemd, cgroups, netlink and the
//! package manager. It knows nothing of corosync or the engine, and decides nothing.
// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod atomic_files;
pub mod cgroup;
pub mod clock;
pub mod links;
pub mod mutex;
pub mod netlink;
pub mod open_files;
pub mod packages;
pub mod ping;
pub mod process;
pub mod selinux;
pub mod systemd;
pub mod ticks;

/// Reads a text as what systemd, the package manager and the kernel report. Only for tests with damaged text.
#[doc(hidden)]
pub fn read_output(text: &str) {
    systemd::read_output(text);
    packages::read_output(text);
    for (_, body) in netlink::messages(text.as_bytes()) {
        drop((netlink::OwnAddress::read(body), netlink::Link::read(body)));
    }
}

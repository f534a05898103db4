//! The distribution of this node, which decides how a missing agent or program is installed.

use model::agents::packages::Distribution;
use model::agents::programs::Platform;
use model::ids::NodeName;
use model::sentence::Sentence;

pub fn here() -> Distribution {
    Distribution::from_os_release(&os_release())
}

pub fn platform() -> Platform {
    Platform::from_os_release(&os_release())
}

/// How to get a program that is missing on this node.
pub fn advice(program: &str) -> Sentence {
    platform().advice(program, &NodeName::from(&*rustix::system::uname().nodename().to_string_lossy()))
}

/// Read each time: an upgrade of the system does not restart the daemons.
fn os_release() -> String {
    std::fs::read_to_string("/etc/os-release").unwrap_or_default()
}

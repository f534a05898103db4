// SPDX-License-Identifier: MIT OR Apache-2.0
//! The lab: several cluster hosts on one machine, made of namespaces.
//!
//! Each host is a Debian system with systemd as pid 1 and our packages installed by apt, at native speed. It has its
//! own network, mounts, process tree, host name and boot id; a switch joins the hosts by two rings and a management
//! network, where each has a BMC that speaks real IPMI. Hosts can be cut from power or network, frozen, hung and
//! restored. Used by the tests of this crate, the browser tests, `cargo xtask demo` and the benches.
//!
//! A [`Lab`] is a handle: the work is done by a *keeper* process (this crate's binary `lab`), which lives as long
//! as its owner and takes everything down when the owner ends, however it ends. All namespaces are anonymous and held
//! by the keeper, so the kernel frees them with it. Needs root; never touches the machine's own network.

pub mod archives;
pub mod canary;
pub mod chaos;
pub mod cluster;
pub mod database;
mod downloads;
mod evidence;
mod fast_detection;
pub mod guides;
mod handle;
mod image;
#[doc(hidden)]
pub mod inside;
pub mod kept_clients;
pub mod late_kills;
pub mod loop_folder;
mod machine;
pub mod network;
mod not_begun;
mod options;
pub mod pacemaker;
mod probe;
mod protocol;
mod run;
pub mod shop;
mod wait;
pub mod without_fencing;

pub use downloads::download;
pub use evidence::EvidenceGuard;
pub use handle::{Lab, list};
pub use image::{HostProfile, image_has};
pub use machine::sweep::{base_folder, sweep};
pub use network::dns::DnsServer;
pub use network::forward::Forward;
pub use network::plan::{BMC_PASSWORD, BMC_USER, Endpoint, MAX_HOSTS, Nic, bmc_address, host_name};
pub use options::{DiskOptions, LabOptions};
pub use probe::holder::{HolderWatch, Overlap, Span};
pub use probe::holding::ExclusiveResource;
pub use probe::http::{Answer, HttpPoller, Outcome, longest_gap, longest_wait};
pub use protocol::{BmcMode, CableFault, HostState, LabState};
pub use run::{BackgroundCommand, CommandOutput};
pub use wait::{before_the_test, epoch_s, poll_pause, wait_for};

//! Lab options, as given by the caller and as stored for the keeper.
//!
//! The creator of a lab fills in `LabOptions`. The keeper reads them once from `lab.json` in the lab's directory.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use crate::image::{self, HostProfile};
use crate::network::plan::CONSOLE;

/// Options for a new lab. Start with `LabOptions::hosts(3)` and chain the methods below.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LabOptions {
    /// Name, unique among the running labs of the machine; `None` picks one.
    pub name: Option<String>,
    /// Number of hosts, named node1 to nodeN.
    pub hosts: usize,
    /// Power the hosts on at once; otherwise they stay off until [`crate::Lab::power_on`].
    pub powered: bool,
    /// Start a BMC per host.
    pub bmcs: bool,
    /// Add a machine for luci: [`crate::Endpoint::Luci`] is then a booted host and not only a place in the network.
    pub console: bool,
    /// Layers of the Debian system that the hosts boot, the uppermost first; detected automatically if empty.
    pub image: Vec<PathBuf>,
    /// Folder with the kernel of the hosts; without one they share the machine's.
    pub kernel: Option<PathBuf>,
    /// Only for hosts with a kernel of their own.
    pub disks: Vec<DiskOptions>,
    /// Additional directories or files of the machine, mounted read-only on the hosts at the second path.
    pub binds: Vec<(PathBuf, PathBuf)>,
    /// Folders of the machine that all hosts can write to, at the second path.
    #[serde(default)]
    pub shares: Vec<(PathBuf, PathBuf)>,
    /// Units that every host starts at boot, in addition to those that their packages enable.
    pub enabled: Vec<String>,
    /// Units that no host starts, even if their packages enable them.
    pub masked: Vec<String>,
    /// Files written to every host's disk before the first boot: path, content, mode.
    pub files: Vec<(PathBuf, String, u32)>,
    /// Delay between power-on and the start of systemd, to simulate firmware and kernel startup.
    pub boot_delay: Duration,
}

/// A disk, which hosts see as `/dev/disk/by-id/virtio-SERIAL`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DiskOptions {
    pub serial: String,
    pub size_mb: u64,
    /// `None`: it is connected to all hosts.
    pub host: Option<usize>,
}

impl LabOptions {
    /// A lab of `hosts` powered hosts with BMCs.
    pub fn hosts(hosts: usize) -> LabOptions {
        LabOptions {
            name: None,
            hosts,
            powered: true,
            bmcs: true,
            console: false,
            image: Vec::new(),
            kernel: None,
            disks: Vec::new(),
            binds: Vec::new(),
            shares: Vec::new(),
            enabled: Vec::new(),
            masked: Vec::new(),
            files: Vec::new(),
            boot_delay: Duration::ZERO,
        }
    }

    /// Sets the name.
    pub fn name(mut self, name: impl Into<String>) -> LabOptions {
        self.name = Some(name.into());
        self
    }

    /// Leaves the hosts off, so that their disks can be prepared first.
    pub fn powered_off(mut self) -> LabOptions {
        self.powered = false;
        self
    }

    /// Starts no BMCs (then `openipmi` need not be installed).
    pub fn without_bmcs(mut self) -> LabOptions {
        self.bmcs = false;
        self
    }

    /// Adds a machine for luci.
    pub fn with_console(mut self) -> LabOptions {
        self.console = true;
        self
    }

    /// Boots a system on which Pacemaker and pcs are installed, but not enabled.
    pub fn with_pacemaker(mut self) -> Result<LabOptions> {
        self.image = image::find_with_rivals()?;
        Ok(self)
    }

    /// Boots a system with the package `ricci` of an earlier release, and without luci.
    pub fn with_release(mut self, commit: &str) -> Result<LabOptions> {
        self.image = image::find_with_release(commit)?;
        Ok(self)
    }

    /// Boots a system with libvirt and QEMU.
    pub fn with_libvirt(mut self) -> Result<LabOptions> {
        self.image = image::find_with_libvirt()?;
        Ok(self)
    }

    /// Boots Debian 13 with Docker, Compose and Podman.
    pub fn with_docker(mut self) -> Result<LabOptions> {
        self.image = image::find_with_docker()?;
        Ok(self)
    }

    /// Boots a system with the habits of another distribution. Our packages are in its repository.
    pub fn like(mut self, profile: HostProfile) -> Result<LabOptions> {
        self.image = image::find_like(profile)?;
        Ok(self)
    }

    /// Runs each host in QEMU with its own kernel. `cargo xtask lab --kernel` builds the prerequisites.
    pub fn with_kernels(mut self) -> Result<LabOptions> {
        let kernel = image::find_kernel()?;
        if self.image.is_empty() {
            self.image = image::find()?;
        }
        self.image.insert(0, kernel.join("tree"));
        self.kernel = Some(kernel);
        Ok(self)
    }

    /// Adds a disk shared by all hosts that run their own kernel.
    pub fn disk(mut self, serial: impl Into<String>, size_mb: u64) -> LabOptions {
        self.disks.push(DiskOptions { serial: serial.into(), size_mb, host: None });
        self
    }

    /// Gives host N a disk of its own with the serial number `localN`.
    pub fn local_disks(mut self, size_mb: u64) -> LabOptions {
        let disk = |host| DiskOptions { serial: format!("local{host}"), size_mb, host: Some(host) };
        self.disks.extend((1..=self.hosts).map(disk));
        self
    }

    /// Bind-mounts a directory or file of the machine on the hosts, read-only.
    pub fn bind(mut self, from: impl Into<PathBuf>, to: impl Into<PathBuf>) -> LabOptions {
        self.binds.push((from.into(), to.into()));
        self
    }

    /// Gives all hosts the same writable folder, as a network file system would.
    pub fn share(mut self, from: impl Into<PathBuf>, to: impl Into<PathBuf>) -> LabOptions {
        self.shares.push((from.into(), to.into()));
        self
    }

    /// Starts a unit at every boot, as `systemctl enable` does.
    pub fn enable(mut self, unit: impl Into<String>) -> LabOptions {
        self.enabled.push(unit.into());
        self
    }

    /// Keeps a unit from being started, as `systemctl mask` does.
    pub fn mask(mut self, unit: impl Into<String>) -> LabOptions {
        self.masked.push(unit.into());
        self
    }

    /// A file on every host's disk.
    pub fn file(mut self, path: impl Into<PathBuf>, content: impl Into<String>, mode: u32) -> LabOptions {
        self.files.push((path.into(), content.into(), mode));
        self
    }

    /// Time between power on and the start of systemd.
    pub fn boot_delay(mut self, delay: Duration) -> LabOptions {
        self.boot_delay = delay;
        self
    }

    /// Numbers of all machines: the hosts, then luci's.
    pub(crate) fn machines(&self) -> impl Iterator<Item = usize> + use<> {
        (1..=self.hosts).chain(self.console.then_some(CONSOLE))
    }
}

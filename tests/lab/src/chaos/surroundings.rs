//! Faults of what a cluster depends on without running it: name resolution, and the disks for the nodes' state.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::{DnsServer, Endpoint, Lab, host_name};

/// What a node stores about its cluster, relative to its root.
const STATE: [&str; 4] = ["etc/cluster", "etc/corosync", "var/lib/cluster", "var/lib/corosync"];

pub(super) const MAKE_READ_ONLY: &str = "mountpoint -q /var/lib || mount --bind -o ro /var/lib /var/lib";

/// The hosts share the machine's disk, so each folder gets a small one with its own content.
pub(super) const FILL: &str = "for folder in /var/lib/cluster /var/lib/corosync; do
    mountpoint -q $folder || (cd $folder && mount -t tmpfs -o size=1m,mode=700 full $folder && cp -a . $folder)
    cat /dev/zero >$folder/filler
done";

const REPAIR_DISKS: &str = "for folder in /var/lib/cluster /var/lib/corosync; do
    if mountpoint -q $folder; then (cd $folder && rm -f filler && umount -l $folder && cp -a . $folder); fi
done
! mountpoint -q /var/lib || umount -l /var/lib";

/// The DNS server and the copies of the hosts' disks.
pub(super) struct Infrastructure<'a> {
    lab: &'a Lab,
    dns: Option<DnsServer>,
}

impl<'a> Infrastructure<'a> {
    /// Copies the state of every host of a cluster that has formed.
    pub(super) fn new(lab: &'a Lab, dns: DnsServer) -> Result<Self> {
        let made = Self { lab, dns: Some(dns) };
        for host in 1..=lab.hosts() {
            fs::create_dir(made.copy_of(host))?;
            copy_state(lab.disk_of(Endpoint::Host(host)), made.copy_of(host))?;
        }
        Ok(made)
    }

    fn copy_of(&self, host: usize) -> PathBuf {
        self.lab.folder().join(format!("copy-of-{}", host_name(host)))
    }

    pub(super) fn stop_dns(&mut self) {
        self.dns = None;
    }

    pub(super) fn silence_dns(&mut self) -> Result<()> {
        self.stop_dns();
        self.dns = Some(self.lab.serve_silent_dns()?);
        Ok(())
    }

    /// Boots a host with the state that it had when the cluster first formed.
    pub(super) fn restore_old_disk(&self, host: usize) -> Result<()> {
        self.lab.power_off(host)?;
        let disk = self.lab.disk_of(Endpoint::Host(host));
        STATE.iter().try_for_each(|folder| fs::remove_dir_all(disk.join(folder)))?;
        copy_state(self.copy_of(host), disk)?;
        self.lab.power_on(host).map(drop)
    }

    /// The hosts must be running.
    pub(super) fn repair(&mut self) -> Result<()> {
        self.stop_dns();
        self.dns = Some(self.lab.serve_dns()?);
        (1..=self.lab.hosts()).try_for_each(|host| self.lab.sh_ok(Endpoint::Host(host), REPAIR_DISKS).map(drop))
    }
}

fn copy_state(from: PathBuf, to: PathBuf) -> Result<()> {
    let status = Command::new("cp").args(["-a", "--parents"]).args(STATE).arg(&to).current_dir(from).status()?;
    ensure!(status.success(), "cannot copy a host's state to {}", to.display());
    Ok(())
}

//! Fast failure detection as tests and benchmarks see it, in the logs of the hosts.

use std::time::Duration;

use anyhow::{Context, Result};

use crate::cluster::Cluster;
use crate::{Endpoint, host_name, wait_for};

impl Cluster {
    /// Waits until a power cut of this host would be detected early. All hosts must be members.
    pub fn wait_watched(&self, host: usize, limit: Duration) -> Result<()> {
        let watcher = self.others(host)[0];
        let script = format!(
            "journalctl -b -r -o cat -u corosync -u rgmanager | sed '/A new membership/q' | grep 'is ready for {}'",
            host_name(host)
        );
        let ready = wait_for("fast failure detection", limit, || self.lab.sh_ok(Endpoint::Host(watcher), &script).ok());
        ready.map(drop).with_context(|| self.log(watcher))
    }

    /// How often corosync has been made to skip its timeouts, on all hosts that have power.
    pub fn forced_gathers(&self) -> usize {
        let logs = (1..=self.options.hosts).filter_map(|host| self.lab.get(host, "/var/log/cluster/corosync.log").ok());
        logs.map(|log| log.matches("Forcing into GATHER").count()).sum()
    }
}

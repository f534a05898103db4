//! A running Pacemaker cluster of three hosts, made with `pcs`.

use std::time::Duration;

use anyhow::{Result, ensure};

use crate::cluster::SERVICE_ADDRESS;
use crate::{BMC_PASSWORD, BMC_USER, Endpoint, Lab, bmc_address, wait_for};

const SOON: Duration = Duration::from_secs(240);

/// The arguments of `fence_ipmilan` for a host.
pub fn device(host: usize) -> String {
    format!("ip={} username={BMC_USER} password={BMC_PASSWORD} lanplus=1 cipher=3", bmc_address(host))
}

/// Sets up the cluster `shop`: a group with a web server on node2, a clone, a promotable resource, and fencing.
pub fn set_up(lab: &Lab) -> Result<()> {
    let run = |host, script: &str| {
        let done = lab.exec_within(SOON, Endpoint::Host(host), &["sh", "-ec", &format!("cd /root; {script}")])?;
        ensure!(done.ok(), "{script}\n{}{}", done.stdout, done.stderr);
        Ok(())
    };
    (1..=3).try_for_each(|host| run(host, "echo hacluster:secret | chpasswd; systemctl start pcsd"))?;
    wait_for("pcsd", SOON, || run(1, "pcs host auth node1 node2 node3 -u hacluster -p secret").ok())?;
    run(1, "pcs cluster setup shop node1 node2 node3 --force --start --enable --wait=180")?;
    (1..=3).try_for_each(|host| run(host, "systemctl stop pcsd pcsd-ruby"))?;
    let devices = (1..=3)
        .map(|host| format!("p stonith create bmc{host} fence_ipmilan {} pcmk_host_list=node{host}\n", device(host)));
    run(
        1,
        &format!(
            "pcs cluster cib cib.xml; p() {{ pcs -f cib.xml \"$@\"; }}
            {}
            p property set load-threshold=0%
            p resource defaults update resource-stickiness=100
            p resource create address IPaddr2 ip={SERVICE_ADDRESS} cidr_netmask=24 --group web
            p resource create site apache configfile=/etc/apache2/apache2.conf --group web
            p resource create state ocf:heartbeat:Dummy --group web
            p resource create cache systemd:redis-server clone interleave=true
            p resource create role ocf:pacemaker:Stateful promotable
            p constraint colocation add web with cache-clone
            p constraint order cache-clone then web
            p constraint location web prefers node2=50 node3=20
            pcs cluster cib-push cib.xml --config --wait=120",
            String::from_iter(devices)
        ),
    )
}

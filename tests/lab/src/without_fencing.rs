//! Services with `require_fencing="0"` as tests and benchmarks see them.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};

use crate::{Endpoint, Lab, Nic, host_name, wait_for};

/// After a reconnection, two nodes may answer for an address for this long.
pub const ONE_HOLDER_WITHIN: Duration = Duration::from_secs(1);

/// The frames that a half-broken interface loses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Incoming,
    Outgoing,
}

impl Lab {
    /// The interfaces drop all frames in one direction, and keep their carriers.
    pub fn filter(&self, host: usize, nics: &[Nic], direction: Direction) -> Result<SystemTime> {
        let hook = if direction == Direction::Incoming { "ingress" } else { "egress" };
        let chain = |device| {
            format!(
                "add chain netdev cut {device} {{ type filter hook {hook} device {device} priority 0; policy drop; }};"
            )
        };
        let chains = String::from_iter(nics.iter().map(|nic| chain(nic.device())));
        let begun = SystemTime::now();
        self.sh_ok(Endpoint::Host(host), &format!("nft 'add table netdev cut; {chains}'")).map(|_| begun)
    }

    /// Ends [`Lab::filter`].
    pub fn unfilter(&self, host: usize) -> Result<SystemTime> {
        self.sh_ok(Endpoint::Host(host), "nft delete table netdev cut").map(|_| SystemTime::now())
    }

    /// The client keeps its ARP entries for hours, as routers do, so that only an announcement changes them.
    pub fn keep_arp_entries(&self) -> Result<()> {
        let script = "echo 14400000 >/proc/sys/net/ipv4/neigh/eth0/base_reachable_time_ms && ip neighbour flush all";
        self.sh_ok(Endpoint::Client, script).map(drop)
    }

    /// Waits until both hosts of a pair are members, and `clustat --ready` gives this answer to "Survives". The standby
    /// takes nothing over before it has verified that the owner answers its probes.
    pub fn wait_survives(&self, answer: &str, limit: Duration) -> Result<()> {
        let script = format!(
            "[ $(clustat | grep -c 'Online.*rgmanager') = 2 ] && clustat --ready | grep 'Survives *: {answer}'"
        );
        (1..=2).try_for_each(|host| {
            let what = format!("two members and \"Survives: {answer}\" on {}", host_name(host));
            wait_for(&what, limit, || self.sh_ok(Endpoint::Host(host), &script).ok()).map(drop)
        })
    }

    /// Ends a fault with `repair`, and waits until the pair has merged. Fails unless `holder` alone has held the address
    /// from a second after the repair until then.
    pub fn reconnect(
        &self,
        (address, holder): (IpAddr, usize),
        limit: Duration,
        repair: impl FnOnce(&Lab) -> Result<SystemTime>,
    ) -> Result<()> {
        let watch = self.watch_address(address);
        let repaired = repair(self)?;
        let merged = self.wait_survives("Yes", limit);
        let sole = watch.sole_holder();
        merged?;
        let (host, since) = sole.with_context(|| format!("{address} has the holders {:?}", watch.holders()))?;
        ensure!(host == holder, "{} holds {address}: {:?}", host_name(host), watch.history());
        let took = since.duration_since(repaired).unwrap_or_default();
        ensure!(took <= ONE_HOLDER_WITHIN, "{address} has one holder only after {took:?}: {:?}", watch.history());
        Ok(())
    }
}

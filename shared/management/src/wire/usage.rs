//! How busy a node is, computed from the tables of `/proc` (proc(5)). ricci reads them; luci keeps the last day.

use model::ids::NodeId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::wire::api::FileSystem;

/// The current use of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NodeUsage {
    pub load: Load,
    pub processors: u32,
    pub memory_bytes: u64,
    /// The fullest file system that the cluster software writes to.
    pub disk: FileSystem,
    /// To the other nodes. Empty if corosync is not running or does not use knet.
    pub links: Vec<LinkLatency>,
}

/// Shares are in thousandths, rates in bytes per second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Load {
    /// Of all processors together.
    pub processor_permille: u64,
    /// Without the caches that the kernel can free.
    pub memory_permille: u64,
    pub disk_permille: u64,
    pub read_rate: u64,
    pub write_rate: u64,
    pub receive_rate: u64,
    pub send_rate: u64,
}

impl Load {
    /// The fields in their order.
    pub fn values(self) -> [u64; 7] {
        let Self { processor_permille, memory_permille, disk_permille, read_rate, write_rate, receive_rate, send_rate } =
            self;
        [processor_permille, memory_permille, disk_permille, read_rate, write_rate, receive_rate, send_rate]
    }

    pub fn from_values(values: [u64; 7]) -> Self {
        let [processor_permille, memory_permille, disk_permille, read_rate, write_rate, receive_rate, send_rate] =
            values;
        Self { processor_permille, memory_permille, disk_permille, read_rate, write_rate, receive_rate, send_rate }
    }

    pub fn mean(loads: &[Self]) -> Self {
        let sum = |field: usize| loads.iter().fold(0_u64, |sum, load| sum.saturating_add(load.values()[field]));
        Self::from_values(std::array::from_fn(|field| sum(field) / (loads.len() as u64).max(1)))
    }
}

/// One link of corosync to another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LinkLatency {
    pub node_id: NodeId,
    pub number: u8,
    pub connected: bool,
    /// Average round trip. `None` while the link is down or not yet measured.
    pub latency_us: Option<u64>,
}

/// The links in the statistics of corosync (cmap_keys(7)), without the loopback link of the local node.
pub fn links(statistics: &[(String, u64)], local: NodeId) -> Vec<LinkLatency> {
    let link = |(key, connected): &(String, u64)| {
        let stem = key.strip_suffix(".connected")?;
        let value = |name| statistics.iter().find(|(key, _)| key.strip_prefix(stem) == Some(name)).map(|(_, it)| *it);
        let (node, number) = stem.strip_prefix("stats.knet.node")?.split_once(".link")?;
        let is_measured = *connected != 0 && value(".latency_samples").is_some_and(|samples| samples > 0);
        Some(LinkLatency {
            node_id: NodeId(node.parse().ok()?),
            number: number.parse().ok()?,
            connected: *connected != 0,
            latency_us: value(".latency_ave").filter(|_| is_measured),
        })
    };
    let mut links: Vec<LinkLatency> = statistics.iter().filter_map(link).filter(|link| link.node_id != local).collect();
    links.sort_by_key(|link| (link.node_id, link.number));
    links
}

/// The content of the files in `/proc`.
#[derive(Debug, Clone, Copy)]
pub struct Tables<'a> {
    pub stat: &'a str,
    pub meminfo: &'a str,
    pub vmstat: &'a str,
    pub net_dev: &'a str,
}

/// The counters of the kernel at one time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    processors: u32,
    busy_ticks: u64,
    idle_ticks: u64,
    memory_bytes: u64,
    available_bytes: u64,
    read_bytes: u64,
    written_bytes: u64,
    received_bytes: u64,
    sent_bytes: u64,
}

impl Counters {
    /// Counts the interfaces that are devices, because bonds, bridges and VLANs repeat their traffic. A container has
    /// no devices; there all interfaces but loopback count.
    pub fn read(tables: Tables<'_>, is_device: impl Fn(&str) -> bool) -> Self {
        let kib = |table, name| row(table, name).first().map_or(0, |kib| kib.saturating_mul(1024));
        let ticks = row(tables.stat, "cpu");
        // user, nice, system, idle, iowait, irq, softirq, steal. The time of guests is part of user and nice.
        let sum_of = |columns: &[usize]| sum(columns.iter().filter_map(|column| ticks.get(*column).copied()));
        let interfaces = tables.net_dev.lines().filter_map(|line| line.rsplit_once(':'));
        let interfaces =
            interfaces.map(|(name, counts)| (name.trim(), numbers(counts))).filter(|(name, _)| *name != "lo");
        let (devices, others): (Vec<_>, Vec<_>) = interfaces.partition(|(name, _)| is_device(name));
        let counted = if devices.is_empty() { others } else { devices };
        let traffic = |column: usize| sum(counted.iter().filter_map(|(_, counts)| counts.get(column).copied()));
        let processors = tables.stat.lines().filter(|line| line.starts_with("cpu") && !line.starts_with("cpu "));
        Self {
            processors: u32::try_from(processors.count()).unwrap_or(u32::MAX),
            busy_ticks: sum_of(&[0, 1, 2, 5, 6, 7]),
            idle_ticks: sum_of(&[3, 4]),
            memory_bytes: kib(tables.meminfo, "MemTotal:"),
            available_bytes: kib(tables.meminfo, "MemAvailable:"),
            read_bytes: kib(tables.vmstat, "pgpgin"),
            written_bytes: kib(tables.vmstat, "pgpgout"),
            received_bytes: traffic(0),
            sent_bytes: traffic(8),
        }
    }

    /// The use since `earlier`, without links.
    pub fn usage(&self, earlier: &Self, elapsed_ms: u64, disks: Vec<FileSystem>) -> NodeUsage {
        let grown = |counter: fn(&Self) -> u64| counter(self).saturating_sub(counter(earlier));
        let rate = |counter: fn(&Self) -> u64| grown(counter).saturating_mul(1000) / elapsed_ms.max(1);
        let busy = grown(|it| it.busy_ticks);
        let idle = grown(|it| it.idle_ticks);
        let filled = |disk: &FileSystem| permille(disk.size_bytes.saturating_sub(disk.free_bytes), disk.size_bytes);
        let disk = disks.into_iter().max_by_key(filled).unwrap_or_default();
        let load = Load {
            processor_permille: permille(busy, busy.saturating_add(idle)),
            memory_permille: permille(self.memory_bytes.saturating_sub(self.available_bytes), self.memory_bytes),
            disk_permille: filled(&disk),
            read_rate: rate(|it| it.read_bytes),
            write_rate: rate(|it| it.written_bytes),
            receive_rate: rate(|it| it.received_bytes),
            send_rate: rate(|it| it.sent_bytes),
        };
        NodeUsage { load, processors: self.processors, memory_bytes: self.memory_bytes, disk, links: Vec::new() }
    }
}

fn row(table: &str, name: &str) -> Vec<u64> {
    table.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).map(numbers).unwrap_or_default()
}

fn numbers(text: &str) -> Vec<u64> {
    text.split_whitespace().map_while(|word| word.parse().ok()).collect()
}

fn sum(numbers: impl Iterator<Item = u64>) -> u64 {
    numbers.fold(0, u64::saturating_add)
}

fn permille(part: u64, whole: u64) -> u64 {
    u64::try_from(u128::from(part) * 1000 / u128::from(whole.max(1))).unwrap_or(1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counters(times: u64, is_device: fn(&str) -> bool) -> Counters {
        let stat =
            format!("cpu  {} 0 0 {} {} 0 0 0 {} 0\ncpu0 1\ncpu1 1\n", 25 * times, 70 * times, 5 * times, 9 * times);
        let interface = |name: &str| format!("{name:>6}:{} 1 0 0 0 0 0 0 {} 1\n", 4000 * times, 2000 * times);
        let net_dev = format!("Inter-|   Receive\n{}", ["lo", "eth0", "bond0"].map(interface).concat());
        let meminfo = "MemTotal:        4000 kB\nMemFree:          100 kB\nMemAvailable:    1000 kB\n";
        let vmstat = format!("pgpgin {}\npgpgout {}\n", 2 * times, 4 * times);
        Counters::read(Tables { stat: &stat, meminfo, vmstat: &vmstat, net_dev: &net_dev }, is_device)
    }

    #[test]
    fn usage_is_the_difference_of_two_readings() {
        let disk = |size_bytes, free_bytes| FileSystem { size_bytes, free_bytes, ..FileSystem::default() };
        let eth = |name: &str| name == "eth0";
        let usage = counters(2, eth).usage(&counters(1, eth), 2000, vec![disk(1000, 500), disk(10, 1)]);
        assert_eq!(usage.load.values(), [250, 750, 900, 1024, 2048, 2000, 1000]);
        assert_eq!((usage.processors, usage.memory_bytes, usage.disk.size_bytes), (2, 4_096_000, 10));
        let in_container = counters(2, |_| false).usage(&counters(1, |_| false), 2000, Vec::new());
        assert_eq!(in_container.load.receive_rate, 4000);
        // Counters fall when an interface is removed.
        assert_eq!(counters(1, eth).usage(&counters(2, eth), 2000, Vec::new()).load.receive_rate, 0);
    }

    #[test]
    fn link_that_is_down_has_no_latency() {
        let link = |stem: &str, connected| {
            [("connected", connected), ("latency_ave", 420), ("latency_samples", 9)]
                .map(|(name, value)| (format!("stats.knet.{stem}.{name}"), value))
        };
        let statistics = [link("node2.link1", 0), link("node1.link0", 1), link("node2.link0", 1)].concat();
        let found: Vec<_> =
            links(&statistics, NodeId(1)).iter().map(|it| (it.node_id.0, it.number, it.latency_us)).collect();
        assert_eq!(found, [(2, 0, Some(420)), (2, 1, None)]);
    }
}

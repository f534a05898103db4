//! The load of the whole machine. The processor time of hosts is not accounted to the test that has made them.

use std::fs;
use std::time::Duration;

/// Processor time since the boot.
pub(crate) fn busy() -> Duration {
    let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
    let ticks: Vec<u64> = stat.split_whitespace().skip(1).map_while(|word| word.parse().ok()).collect();
    // user, nice, system, irq and softirq, in hundredths of a second
    Duration::from_millis([0, 1, 2, 5, 6].iter().filter_map(|&column| ticks.get(column)).sum::<u64>() * 10)
}

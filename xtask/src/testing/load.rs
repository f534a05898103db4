//! The load of the whole machine. The processor time of hosts is not accounted to the test that has made them.

use std::fs;
use std::time::Duration;

/// Processor time since the boot.
pub(crate) fn busy() -> Duration {
    // nice
    busy_with_priority() + sum_of(&[1])
}

/// Without the work that has a lowered priority, because that gives way to a test.
pub(crate) fn busy_with_priority() -> Duration {
    // user, system, irq and softirq
    sum_of(&[0, 2, 5, 6])
}

fn sum_of(columns: &[usize]) -> Duration {
    let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
    let ticks: Vec<u64> = stat.split_whitespace().skip(1).map_while(|word| word.parse().ok()).collect();
    // In hundredths of a second.
    Duration::from_millis(columns.iter().filter_map(|&column| ticks.get(column)).sum::<u64>() * 10)
}

//! The addresses of the management board (BMC) of this machine, which ipmitool reads without the network.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use machine::process::capture;

/// The names under which ipmitool looks for the kernel's driver.
const DEVICES: [&str; 3] = ["dev/ipmi0", "dev/ipmi/0", "dev/ipmidev/0"];
/// Any of these channels can be a network interface (IPMI 2.0, table 6-1).
const CHANNELS: RangeInclusive<u8> = 1..=11;
const WAIT: Duration = Duration::from_secs(20);

/// Of all channels. `None` if one cannot be read: a part of the addresses would look like a difference.
pub async fn addresses(root: &Path) -> Option<BTreeSet<Ipv4Addr>> {
    if !is_readable(root) {
        return None;
    }
    let mut own = BTreeSet::new();
    for channel in CHANNELS {
        own.extend(read_address(&print(channel).await?));
    }
    Some(own)
}

/// The address of the first channel that has one.
pub async fn address(root: &Path) -> Option<Ipv4Addr> {
    for channel in CHANNELS.filter(|_| is_readable(root)) {
        if let Some(address) = read_address(&print(channel).await?) {
            return Some(address);
        }
    }
    None
}

fn is_readable(root: &Path) -> bool {
    DEVICES.iter().any(|path| root.join(path).exists())
}

async fn print(channel: u8) -> Option<String> {
    let arguments = &["lan", "print", &channel.to_string()];
    Some(capture("ipmitool", arguments, WAIT).await.ok()?.stdout)
}

/// From the output of `ipmitool lan print`.
pub fn read_address(text: &str) -> Option<Ipv4Addr> {
    let (_, value) =
        text.lines().filter_map(|line| line.split_once(':')).find(|(name, _)| name.trim() == "IP Address")?;
    value.trim().parse().ok().filter(|address: &Ipv4Addr| !address.is_unspecified())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_read_from_a_channel_that_has_one() {
        let print =
            |address| format!("IP Address Source       : Static Address\nIP Address              : {address}\n");
        assert_eq!(read_address(&print("192.0.2.7")), Some(Ipv4Addr::new(192, 0, 2, 7)));
        assert_eq!([&print("0.0.0.0"), "Invalid channel: 2"].map(read_address), [None, None]);
    }
}

//! The list of floating IP addresses that rgmanager publishes on its node. These addresses are for the clients of
//! services and can be public, so ricci and luci do not answer on them. luci cannot read cluster.conf.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use crate::agents::footprint::{FootprintItem, things};
use crate::conf::services::start_order::start_order;
use crate::conf::types::Conf;

/// `socket`: the control socket of rgmanager.
pub fn path(socket: &Path) -> PathBuf {
    socket.with_file_name("floating-ips")
}

/// One address per line.
pub fn render(conf: &Conf) -> String {
    let all = conf.services.iter().flat_map(start_order).flat_map(things);
    all.filter_map(|thing| match thing {
        FootprintItem::Address(address) if !address.is_loopback() => Some(format!("{address}\n")),
        _ => None,
    })
    .collect()
}

/// Whether the text of [`render`] has the local address of a connection.
pub fn lists(text: &str, address: IpAddr) -> bool {
    text.lines().any(|line| line.parse() == Ok(address.to_canonical()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_services_are_found_in_any_notation() {
        let rm = "<service name='a'><ip address='192.0.2.80/24'/><ip address='2001:DB8:0::80/64'/></service>";
        let conf = crate::conf::load_view(&format!("<cluster name='c' config_version='1'><rm>{rm}</rm></cluster>"));
        let text = render(&conf.unwrap());
        for (address, expected) in
            [("192.0.2.80", true), ("::ffff:192.0.2.80", true), ("2001:db8::80", true), ("192.0.2.8", false)]
        {
            assert_eq!(lists(&text, address.parse().unwrap()), expected, "{address}");
        }
    }
}

//! Virtual services whose fallback server is the node itself.

use std::net::{IpAddr, SocketAddr};

use model::conf::services::ldirectord::parse;

/// The addresses that clients of these services are sent to when no real server responds.
pub fn page_addresses(config: &str) -> Vec<SocketAddr> {
    let director = parse(config);
    let is_local = |fallback: &str| {
        let mut words = fallback.split_whitespace();
        let address = words.next().unwrap_or_default();
        let method = words.next().unwrap_or("gate");
        let host = address.parse::<SocketAddr>().map(|address| address.ip()).or_else(|_| address.parse::<IpAddr>());
        // Only `gate` leaves the connection to this node; the kernel does not translate to a loopback address.
        method == "gate"
            && (host.is_ok_and(|host| host.is_loopback()) || address.split(':').next() == Some("localhost"))
    };
    let services = director.services.iter().filter_map(|service| {
        let address: SocketAddr = service.address.parse().ok()?;
        let general = if address.is_ipv4() { "fallback" } else { "fallback6" };
        let own = service.setting("fallback").or_else(|| service.setting("fallback6"));
        own.or_else(|| director.setting(general)).is_some_and(is_local).then_some(address)
    });
    services.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_is_served_for_services_whose_fallback_is_the_node_itself() {
        let config = "fallback=127.0.0.1:80\nvirtual=192.0.2.80:80\n    service=http\nvirtual=192.0.2.81:80\n    \
            fallback=192.0.2.9:80 masq\nvirtual=192.0.2.82:8080\n    fallback=localhost:80 gate\nvirtual=7\n    \
            service=http\nvirtual6=[2001:db8::80]:80\n    fallback6=[::1]:80\nvirtual6=[2001:db8::81]:80\n    service=http\n";
        let expected = ["192.0.2.80:80", "192.0.2.82:8080", "[2001:db8::80]:80"];
        assert_eq!(page_addresses(config), expected.map(|address| address.parse().unwrap()));
    }
}

//! Finds the gateway that a template proposes as a connectivity target, and tests it as rgmanager would.

use std::net::IpAddr;
use std::time::Duration;

use machine::process::capture;
use model::conf::services::addresses::is_in_subnet;

const ROUTES_WAIT: Duration = Duration::from_secs(3);
const PING_WAIT: Duration = Duration::from_millis(500);
const PINGS: usize = 3;

/// `entered`, or else the default gateway in the `network` of the service's `address`, if it answers a ping.
pub(super) async fn answering(entered: Option<IpAddr>, address: IpAddr, network: Option<&str>) -> Option<IpAddr> {
    let gateway = match entered {
        Some(gateway) => gateway,
        None => {
            let family = if address.is_ipv4() { "-4" } else { "-6" };
            let routes = capture("ip", &[family, "-oneline", "route", "show", "default"], ROUTES_WAIT).await.ok()?;
            gateway_in(&routes.stdout, network?).filter(|gateway| *gateway != address)?
        }
    };
    for _ in 0..PINGS {
        if matches!(tokio::time::timeout(PING_WAIT, machine::ping::ping(gateway, 0)).await, Ok(Ok(()))) {
            return Some(gateway);
        }
    }
    None
}

/// A gateway in another network says nothing about the link of the service.
fn gateway_in(routes: &str, network: &str) -> Option<IpAddr> {
    let (first, prefix) = network.split_once('/')?;
    let first: IpAddr = first.parse().ok()?;
    let prefix: u8 = prefix.parse().ok()?;
    let mut gateways = routes.split(" via ").skip(1).filter_map(|rest| rest.split_whitespace().next()?.parse().ok());
    gateways.find(|gateway| is_in_subnet(*gateway, first, prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_gateway_in_the_network_of_the_service_counts() {
        let routes = "default via 198.51.100.1 dev eth1 metric 10\ndefault via 192.0.2.254 dev eth0 metric 20\n\
            default dev ppp0\ndefault via fe80::1 dev eth0\n";
        assert_eq!(gateway_in(routes, "192.0.2.0/24"), Some(IpAddr::from([192, 0, 2, 254])));
        assert_eq!(gateway_in(routes, "203.0.113.0/24"), None);
        assert_eq!(gateway_in(routes, "2001:db8::/64"), None);
    }
}

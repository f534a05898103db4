//! Reads the network settings for the checklist of a load balancer. Sends no packets and changes nothing.

use std::path::Path;
use std::time::Duration;

use machine::atomic_files::{self, off_loop};
use machine::process::capture;
use management::setup::balancer::NodeNetwork;

use crate::http::problem::ApiError;

const WAIT: Duration = Duration::from_secs(3);

pub(crate) async fn network() -> Result<NodeNetwork, ApiError> {
    // `table all` includes IPv6 and the tables of policy routing.
    let arguments = &["-oneline", "route", "show", "table", "all"];
    let routes = capture("ip", arguments, WAIT).await?;
    if !routes.is_success() {
        return Err(ApiError::refused(format!("cannot list the routes of this node: {}", routes.stderr.trim())));
    }
    Ok(NodeNetwork {
        forwards_ipv4: is_enabled("/proc/sys/net/ipv4/ip_forward").await?,
        forwards_ipv6: is_enabled("/proc/sys/net/ipv6/conf/all/forwarding").await?,
        attached: attached_networks(&routes.stdout),
    })
}

async fn is_enabled(setting: &'static str) -> Result<bool, ApiError> {
    let value = off_loop(move || atomic_files::read(Path::new(setting))).await?;
    Ok(value.is_some_and(|value| !value.starts_with(b"0")))
}

/// The destinations of unicast routes that have no gateway.
fn attached_networks(routes: &str) -> Vec<String> {
    let direct = routes.lines().filter(|route| !route.contains(" via "));
    let destinations = direct.filter_map(|route| route.split(' ').next());
    destinations.filter(|word| word.contains(['.', ':'])).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_routes_without_a_gateway_are_attached() {
        let routes = "default via 192.0.2.1 dev eth0\n192.0.2.0/24 dev eth0 proto kernel scope link\n\
            10.1.0.0/16 via 192.0.2.2 dev eth0\nblackhole 10.2.0.0/16\nlocal 127.0.0.0/8 dev lo table local\n\
            2001:db8::/64 dev eth0 proto kernel metric 256\n";
        assert_eq!(attached_networks(routes), ["192.0.2.0/24", "2001:db8::/64"]);
    }
}

//! Reverse proxies in front of luci. All their connections come from one address, and a header identifies the client.
//! The header can be forged, so it is accepted only from trusted proxies. Used by `http` and `connections`.

use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;
use std::sync::Arc;

use axum::extract::{ConnectInfo, Request, State};
use axum::http::{HeaderMap, HeaderName, header};
use axum::middleware::Next;
use axum::response::Response;

const X_FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");

/// Addresses of trusted proxies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Proxies(Arc<[Network]>);

/// An address, or a range of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Network {
    address: IpAddr,
    prefix: u32,
}

impl Network {
    fn contains(self, other: IpAddr) -> bool {
        let differs = match (self.address, other) {
            (IpAddr::V4(own), IpAddr::V4(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            _ => return false,
        };
        differs >= self.prefix
    }
}

impl FromStr for Network {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || format!("'{text}' is not an IP address or range; use for example 10.0.0.5 or 10.0.0.0/24");
        let (address, prefix) = text.split_once('/').map_or((text, None), |(address, prefix)| (address, Some(prefix)));
        let address: IpAddr = address.parse().map_err(|_| invalid())?;
        let longest = if address.is_ipv4() { 32 } else { 128 };
        let prefix = prefix.map_or(Ok(longest), str::parse).map_err(|_| invalid())?;
        if prefix <= longest { Ok(Self { address, prefix }) } else { Err(invalid()) }
    }
}

/// Parses a list separated by commas or spaces; it can be empty.
impl FromStr for Proxies {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let words = text.split([',', ' ']).filter(|word| !word.is_empty());
        words.map(str::parse).collect::<Result<Vec<Network>, String>>().map(|networks| Self(networks.into()))
    }
}

impl Proxies {
    pub fn trusts(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.0.iter().any(|network| network.contains(address))
    }

    /// The client of a request that came from `peer`.
    pub fn client(&self, peer: IpAddr, headers: &HeaderMap) -> IpAddr {
        if !self.trusts(peer) {
            return peer;
        }
        let simple = named(headers, &X_FORWARDED_FOR).map(|hops| self.last_untrusted(peer, hops.map(read_address)));
        let standard = named(headers, &header::FORWARDED).map(|hops| self.last_untrusted(peer, hops.map(read_hop)));
        match (simple, standard) {
            // A proxy sets one header and forwards the other unchanged from the client; luci cannot determine which.
            (Some(simple), Some(standard)) if simple != standard => peer,
            (simple, standard) => simple.or(standard).unwrap_or(peer),
        }
    }

    /// Each proxy appends its peer's address, so the last address that is not a trusted proxy is the client. Earlier
    /// entries come from the client and cannot be trusted.
    fn last_untrusted(&self, peer: IpAddr, hops: impl DoubleEndedIterator<Item = Option<IpAddr>>) -> IpAddr {
        let mut client = peer;
        for hop in hops.rev() {
            let Some(address) = hop else { break };
            client = address;
            if !self.trusts(address) {
                break;
            }
        }
        client
    }
}

/// The parts of all headers with this name, in order; `None` without one.
fn named<'h>(headers: &'h HeaderMap, name: &HeaderName) -> Option<impl DoubleEndedIterator<Item = &'h str>> {
    headers.get(name)?;
    let values: Vec<&str> = headers.get_all(name).iter().map(|value| value.to_str().unwrap_or_default()).collect();
    Some(values.into_iter().flat_map(|value| value.split(',')))
}

/// One part of `Forwarded` (RFC 7239): `for=10.0.0.1;proto=https`.
fn read_hop(hop: &str) -> Option<IpAddr> {
    let mut pairs = hop.split(';').filter_map(|pair| pair.split_once('='));
    let (_, client) = pairs.find(|(name, _)| name.trim().eq_ignore_ascii_case("for"))?;
    read_address(client)
}

/// An address as proxies write it: `10.0.0.1`, `10.0.0.1:4711`, `2001:db8::1`, `"[2001:db8::1]:4711"`.
fn read_address(text: &str) -> Option<IpAddr> {
    let text = text.trim().trim_matches('"');
    let with_port = || text.parse::<SocketAddr>().map(|address| address.ip());
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    bare.parse().or_else(|_| with_port()).ok().map(|address: IpAddr| address.to_canonical())
}

/// Replaces the proxy's address with the client's for all later handlers.
pub async fn find_client(State(proxies): State<Proxies>, mut request: Request, next: Next) -> Response {
    if let Some(ConnectInfo(peer)) = request.extensions().get::<ConnectInfo<SocketAddr>>().copied() {
        let client = proxies.client(peer.ip(), request.headers());
        request.extensions_mut().insert(ConnectInfo(SocketAddr::new(client, peer.port())));
    }
    next.run(request).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(peer: &str, headers: &[(&'static str, &str)]) -> String {
        let proxies: Proxies = "10.0.0.5, 10.1.0.0/16 fd00::/8".parse().expect("proxies");
        let headers = headers.iter().map(|(name, value)| {
            (HeaderName::from_static(name), value.parse::<axum::http::HeaderValue>().expect("a value"))
        });
        proxies.client(peer.parse().expect("an address"), &headers.collect()).to_string()
    }

    #[test]
    fn the_client_is_the_last_address_that_is_no_trusted_proxy() {
        const SIMPLE: &str = "x-forwarded-for";
        const STANDARD: &str = "forwarded";
        for (peer, headers, expected) in [
            ("10.0.0.5", &[][..], "10.0.0.5"),
            ("10.0.0.5", &[(SIMPLE, "192.0.2.1")], "192.0.2.1"),
            ("::ffff:10.0.0.5", &[(SIMPLE, "192.0.2.1")], "192.0.2.1"),
            ("10.0.0.5", &[(SIMPLE, "1.1.1.1, 192.0.2.1, 10.1.2.3")], "192.0.2.1"),
            ("10.0.0.5", &[(SIMPLE, "1.1.1.1"), (SIMPLE, "192.0.2.1:4711")], "192.0.2.1"),
            ("10.0.0.5", &[(SIMPLE, "1.1.1.1, unknown")], "10.0.0.5"),
            ("10.0.0.5", &[(SIMPLE, "10.1.0.1, 10.1.0.2")], "10.1.0.1"),
            ("fd00::1", &[(STANDARD, "for=1.1.1.1, by=x;For=\"[2001:db8::1]:4711\";proto=https")], "2001:db8::1"),
            ("10.0.0.5", &[(STANDARD, "for=_hidden")], "10.0.0.5"),
            // One of these two may have come from the client itself.
            ("10.0.0.5", &[(SIMPLE, "192.0.2.1"), (STANDARD, "for=1.1.1.1")], "10.0.0.5"),
            ("10.0.0.5", &[(SIMPLE, "192.0.2.1"), (STANDARD, "for=192.0.2.1")], "192.0.2.1"),
            // Headers from other peers are ignored.
            ("10.0.0.6", &[(SIMPLE, "192.0.2.1")], "10.0.0.6"),
            ("10.2.0.1", &[(STANDARD, "for=192.0.2.1")], "10.2.0.1"),
        ] {
            assert_eq!(client(peer, headers), expected, "{peer} {headers:?}");
        }
    }

    #[test]
    fn only_addresses_and_ranges_can_be_trusted() {
        assert_eq!("".parse(), Ok(Proxies::default()));
        assert!(!Proxies::default().trusts(IpAddr::from([127, 0, 0, 1])));
        assert!("0.0.0.0/0".parse::<Proxies>().expect("all").trusts(IpAddr::from([203, 0, 113, 1])));
        for text in ["proxy.example.com", "10.0.0.1/33", "10.0.0.1/", "10.0.0/8"] {
            assert!(text.parse::<Proxies>().is_err(), "{text}");
        }
    }
}

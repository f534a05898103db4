//! Parses `haresources` addresses: `ADDRESS/PREFIX/INTERFACE:LABEL/BROADCAST`, everything after the address being
//! optional. Used by `scripts`.

use std::net::{IpAddr, Ipv4Addr};

use super::dropped::report_dropped;
use crate::report::{Report, SourceLocation, short};
use model::sentence;

/// The settings of an address resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) address: IpAddr,
    /// `None` uses the interface's prefix length.
    pub(super) prefix: Option<u8>,
    pub(super) interface: Option<String>,
}

impl Address {
    /// The address in cluster.conf syntax.
    pub(super) fn text(&self) -> String {
        match self.prefix {
            Some(prefix) => format!("{}/{prefix}", self.address),
            None => self.address.to_string(),
        }
    }
}

/// Parses an address; `None` if it is invalid.
pub(super) fn parse(specification: &str, place: SourceLocation, report: &mut Report) -> Option<Address> {
    let mut fields = specification.split('/');
    let Some(address) = fields.next().and_then(|text| text.parse::<IpAddr>().ok()) else {
        let text = sentence!("{address} is not a valid address", address = short(specification));
        report.error(place, "address-invalid", text, "correct the address");
        return None;
    };
    let mut fields = fields.peekable();
    let has_gap = fields.next_if(|field| field.is_empty()).is_some();
    let prefix = fields.peek().and_then(|field| read_prefix(field, address));
    if let Some(prefix) = prefix {
        fields.next();
        if has_gap {
            let text = sentence!(
                "Heartbeat ignores the prefix length of {address}, because it follows two slashes instead of one",
                address
            );
            report.warning(place, "prefix-misplaced", text, sentence!("read as /{prefix}", prefix));
        }
    } else if let Some(field) = fields.peek().filter(|_| !has_gap) {
        let text = sentence!(
            "{address} is followed by {field} where a prefix length is expected",
            field = short(field),
            address
        );
        report.warning(place, "prefix-missing", text, "the prefix length of the interface applies");
        // A number is valid here only as a prefix length.
        fields.next_if(|field| field.starts_with(|c: char| c.is_ascii_digit()));
    }
    let mut rest: Vec<&str> = fields.collect();
    let interface = rest.iter().position(|field| is_interface(field.split(':').next().unwrap_or_default()));
    let interface = interface.map(|index| rest.remove(index));
    rest.retain(|field| !is_default_broadcast(field, address, prefix));
    report_dropped(&address.to_string(), &rest, place, report);
    let interface = interface.map(|field| match field.split_once(':') {
        Some((interface, label)) => {
            let text = sentence!(
                "{address} has the label {interface}:{label}, which ifconfig may show differently",
                address,
                interface,
                label
            );
            report.note(place, "label-dropped", text, "addresses no longer need a label; ip address shows them all");
            interface.to_owned()
        }
        None => field.to_owned(),
    });
    Some(Address { address, prefix, interface })
}

/// Whether the field is the broadcast address that the prefix length gives anyway.
fn is_default_broadcast(field: &str, address: IpAddr, prefix: Option<u8>) -> bool {
    let (IpAddr::V4(address), Some(prefix)) = (address, prefix) else { return false };
    let host_bits = u32::MAX.checked_shr(prefix.into()).unwrap_or(0);
    field.parse() == Ok(Ipv4Addr::from(u32::from(address) | host_bits))
}

/// Parses a prefix length or an ifconfig-style netmask.
fn read_prefix(field: &str, address: IpAddr) -> Option<u8> {
    let longest = if address.is_ipv4() { 32 } else { 128 };
    if let Ok(bits) = field.parse::<u8>() {
        return Some(bits).filter(|bits| (1..=longest).contains(bits));
    }
    let mask = u32::from(field.parse::<Ipv4Addr>().ok().filter(|_| address.is_ipv4())?);
    let bits = mask.leading_ones();
    (bits > 0 && mask.count_ones() == bits).then(|| u8::try_from(bits).ok()).flatten()
}

/// Linux allows more names, but they are not used in practice.
fn is_interface(name: &str) -> bool {
    (1..=15).contains(&name.len())
        && !name.starts_with(|c: char| c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::File;

    #[test]
    fn fields_are_told_apart_as_heartbeat_does_or_as_they_were_meant() {
        let table: [(&str, &str, Option<&str>, &[&str]); 13] = [
            ("10.1.0.1", "10.1.0.1", None, &[]),
            ("10.1.0.1/24", "10.1.0.1/24", None, &[]),
            ("10.1.0.1/24/eth0", "10.1.0.1/24", Some("eth0"), &[]),
            ("10.1.0.1/24/eth0:1", "10.1.0.1/24", Some("eth0"), &["label-dropped"]),
            ("10.1.0.1/24/eth0/10.1.0.255", "10.1.0.1/24", Some("eth0"), &[]),
            ("10.1.0.1/24/10.1.0.255", "10.1.0.1/24", None, &[]),
            ("10.1.0.1/eth0", "10.1.0.1", Some("eth0"), &["prefix-missing"]),
            ("10.1.0.1/255.255.255.0/eth0", "10.1.0.1/24", Some("eth0"), &[]),
            ("10.1.0.1/255.0.255.0/eth0", "10.1.0.1", Some("eth0"), &["prefix-missing"]),
            ("10.1.0.1/99/eth0", "10.1.0.1", Some("eth0"), &["prefix-missing"]),
            ("2001:db8::1/64/eth0", "2001:db8::1/64", Some("eth0"), &[]),
            ("10.1.0.1//eth0", "10.1.0.1", Some("eth0"), &[]),
            ("10.1.0.1//8/eth0", "10.1.0.1/8", Some("eth0"), &["prefix-misplaced"]),
        ];
        for (text, expected, interface, rules) in table {
            let mut report = Report::default();
            let address = parse(text, File::Haresources.line(1), &mut report).unwrap();
            assert_eq!((address.text().as_str(), address.interface.as_deref()), (expected, interface), "{text}");
            let found: Vec<_> = report.mistakes.iter().map(|mistake| mistake.rule).collect();
            assert_eq!(found, rules, "{text}");
        }
    }

    #[test]
    fn what_is_no_address_is_refused() {
        for text in ["1.2.3.4.5", "10.1.0.300/24", "", "/24"] {
            let mut report = Report::default();
            assert_eq!(parse(text, File::Haresources.line(1), &mut report), None, "{text}");
            assert!(report.has_errors(), "{text}");
        }
    }
}

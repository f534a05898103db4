//! The entries by which clients find a new service: a floating address, a probe port, or both.

use model::conf::services::client_checks::{self, CheckKind};
use model::conf::services::probe_port;
use model::conf::types::{Conf, Service};
use model::sentence;
use model::sentence::Sentence;
use serde::{Deserialize as _, Deserializer};
use serde_json::Value;

use super::databases::Invalid;
use super::databases::input::{bare, invalid, network};

/// SSH, luci and ricci.
const RESERVED: [u16; 3] = [22, 8084, 11111];

/// The API accepts the port as a number, too.
pub(super) fn as_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(match Value::deserialize(deserializer)? {
        Value::Null => String::new(),
        Value::String(text) => text,
        other => other.to_string(),
    })
}

/// The problem and its remedy, if a probe port is one of the `used` ports or of those of a node.
pub fn conflict(port: Option<u16>, used: impl IntoIterator<Item = u16>) -> Option<(Sentence, Sentence)> {
    let port = used.into_iter().chain(RESERVED).find(|used| Some(*used) == port)?;
    Some((sentence!("The probe port {port} is already in use", port), sentence!("Enter a free port, such as 8008.")))
}

/// The ports of a service, as far as cluster.conf shows them.
pub fn ports_of(service: &Service) -> impl Iterator<Item = u16> {
    let (_, server) = client_checks::defaults(CheckKind::Tcp, &service.tree);
    service.checks.iter().filter_map(|check| check.port).chain(server).chain(probe_port::port(&service.tree))
}

/// The address, which is empty only with a probe port, and that port.
pub(super) fn parse(conf: &Conf, address: &str, port: &str) -> Result<(String, Option<u16>), Invalid> {
    let port = match bare(port) {
        "" => None,
        text => Some(
            text.parse()
                .ok()
                .filter(|port| *port > 0)
                .ok_or_else(|| invalid("probe_port", sentence!("enter a port from 1 to 65535")))?,
        ),
    };
    if let Some((text, _)) = conflict(port, conf.services.iter().flat_map(ports_of)) {
        return Err(invalid("probe_port", text));
    }
    match bare(address) {
        "" if port.is_some() => Ok((String::new(), port)),
        text => Ok((network("address", text)?, port)),
    }
}

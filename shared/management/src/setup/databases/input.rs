//! What an administrator enters for a new database, and its validation.

use std::net::IpAddr;

use model::agents::footprint::parse_address;
use model::conf::services::databases::{DatabaseKind, ReplicationMode, is_valid_name};
use model::conf::types::Conf;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Sentence;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{CopyQuery, OFFERS, Offer};
use crate::setup::probe_port;

/// A database to add. Lists are separated by commas or blanks; empty values get their default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewDatabase {
    /// Also the name of its service.
    pub name: String,
    /// The server: `postgresql`, `mariadb`, `redis` or `valkey`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The floating address of the primary, optionally with a prefix length.
    #[serde(default)]
    pub address: String,
    /// A port that answers HTTP 200 only on the active node, for a load balancer. It makes `address` optional.
    #[serde(default, deserialize_with = "probe_port::as_text", skip_serializing_if = "String::is_empty")]
    pub probe_port: String,
    /// The networks from which clients may log in with a password. Default: the network of the address.
    #[serde(default)]
    pub clients: String,
    /// The nodes that get a copy. Default: all.
    #[serde(default)]
    pub nodes: String,
    /// The node whose data is used. Default: the only node with data, or else the first one.
    #[serde(default)]
    pub source: String,
    /// A second floating address, on a standby.
    #[serde(default)]
    pub read_address: String,
    /// `sync` (default), `strict` (always two copies) or `async`.
    #[serde(default)]
    pub mode: String,
    /// The nodes whose other data may be set aside.
    #[serde(default)]
    pub replace: String,
    /// For the API: make the changes that the review lists, and continue despite its warnings.
    #[serde(default)]
    pub accept: bool,
}

/// An invalid entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invalid {
    /// The name of the option.
    pub field: &'static str,
    pub text: Sentence,
}

/// The valid entries of a `NewDatabase`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewDatabaseSpec {
    pub name: String,
    pub offer: &'static Offer,
    /// Can be empty with a probe port.
    pub address: String,
    pub probe_port: Option<u16>,
    pub read_address: Option<String>,
    pub clients: Vec<String>,
    pub nodes: Vec<NodeName>,
    pub source: Option<NodeName>,
    pub mode: ReplicationMode,
    /// The administrator has entered the mode.
    pub is_mode_chosen: bool,
    pub replace: Vec<NodeName>,
}

pub(crate) fn invalid(field: &'static str, text: Sentence) -> Invalid {
    Invalid { field, text }
}

/// Without the blanks and quotes that come with pasted text.
pub(crate) fn bare(text: &str) -> &str {
    text.trim_matches(|letter: char| letter.is_whitespace() || "\"'“”‘’".contains(letter))
}

pub(crate) fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| letter == ',' || letter.is_whitespace()).map(bare).filter(|item| !item.is_empty())
}

/// An address with an optional prefix length.
pub(crate) fn network(field: &'static str, text: &str) -> Result<String, Invalid> {
    let (address, prefix) = text.split_once('/').map_or((text, None), |(address, prefix)| (address, Some(prefix)));
    let fits = |address: IpAddr| {
        prefix.is_none_or(|prefix| {
            prefix.parse::<u8>().is_ok_and(|bits| bits <= if address.is_ipv4() { 32 } else { 128 })
        })
    };
    match address.parse::<IpAddr>().is_ok_and(fits) {
        true => Ok(text.to_owned()),
        false if text.is_empty() => Err(invalid(field, sentence!("{parameter} is required", parameter = field))),
        false => Err(invalid(field, sentence!("{text} is not a valid address; example: 192.0.2.0/24", text))),
    }
}

/// The networks of the option `clients`.
pub(super) fn clients(offer: &Offer, text: &str) -> Result<Vec<String>, Invalid> {
    if offer.kind.is_like_redis() && items(text).next().is_some() {
        let text = sentence!("Redis and Valkey cannot limit the networks of clients; use a firewall instead");
        return Err(invalid("clients", text));
    }
    items(text).map(|item| network("clients", item)).collect()
}

/// The option `mode`.
pub(super) fn mode(offer: &Offer, text: &str) -> Result<ReplicationMode, Invalid> {
    let mode = if bare(text).is_empty() { offer.modes.first().copied() } else { ReplicationMode::parse(bare(text)) };
    mode.filter(|mode| offer.modes.contains(mode)).ok_or_else(|| {
        let choices = offer.modes.iter().map(|mode| mode.name()).collect::<Vec<_>>().join(", ");
        invalid("mode", sentence!("{text} is not available; choose one of: {choices}", text = bare(text), choices))
    })
}

/// The named nodes, in the order and spelling of cluster.conf.
pub(crate) fn nodes(conf: &Conf, field: &'static str, text: &str) -> Result<Vec<NodeName>, Invalid> {
    let is = |node: &NodeName, name: &str| node.as_str().eq_ignore_ascii_case(name);
    if let Some(name) = items(text).find(|name| !conf.nodes.iter().any(|node| is(&node.name, name))) {
        return Err(invalid(field, sentence!("{name} is not a node of this cluster", name)));
    }
    let all = conf.nodes.iter().map(|node| &node.name);
    Ok(all.filter(|node| items(text).any(|name| is(node, name))).cloned().collect())
}

pub(crate) fn new_service_name(conf: &Conf, text: &str) -> Result<String, Invalid> {
    let name = bare(text).to_owned();
    if !is_valid_name(&name) {
        return Err(invalid("name", sentence!("enter a name of at most 48 letters, digits, dots, - and _")));
    }
    if conf.service(&ServiceName::parse(&name)).is_some() {
        return Err(invalid("name", sentence!("{what} {name} already exists", what = "service", name)));
    }
    Ok(name)
}

impl NewDatabase {
    /// Validates the entries against a configuration.
    pub fn parse(&self, conf: &Conf) -> Result<NewDatabaseSpec, Invalid> {
        let name = new_service_name(conf, &self.name)?;
        let offer = DatabaseKind::parse(bare(&self.kind)).and_then(Offer::of).ok_or_else(|| {
            let choices = OFFERS.iter().map(|offer| offer.kind.name()).collect::<Vec<_>>().join(", ");
            invalid("type", sentence!("{text} is not available; choose one of: {choices}", text = self.kind, choices))
        })?;
        let (address, probe_port) = probe_port::parse(conf, &self.address, &self.probe_port)?;
        if address.is_empty() && !offer.kind.is_like_redis() && items(&self.clients).next().is_none() {
            return Err(invalid(
                "clients",
                sentence!(
                    "if the database has no floating IP address, enter the load balancer's network as the client \
                     network"
                ),
            ));
        }
        let second = Some(bare(&self.read_address)).filter(|text| !text.is_empty());
        let read_address = second.map(|text| network("read_address", text)).transpose()?;
        if read_address.is_some() && read_address.as_deref().and_then(parse_address) == parse_address(&address) {
            return Err(invalid("read_address", sentence!("enter an address that differs from the primary's address")));
        }
        let mut copies = nodes(conf, "nodes", &self.nodes)?;
        if copies.is_empty() {
            copies = conf.nodes.iter().map(|node| node.name.clone()).collect();
        }
        if copies.len() < 2 {
            return Err(invalid("nodes", sentence!("a replicated database needs at least two nodes")));
        }
        let source = match nodes(conf, "source", &self.source)?.as_slice() {
            [] => None,
            [node] if copies.contains(node) => Some(node.clone()),
            _ => {
                return Err(invalid(
                    "source",
                    sentence!("choose one of the nodes that you selected for an instance or replica"),
                ));
            }
        };
        Ok(NewDatabaseSpec {
            clients: clients(offer, &self.clients)?,
            mode: mode(offer, &self.mode)?,
            is_mode_chosen: !bare(&self.mode).is_empty(),
            replace: nodes(conf, "replace", &self.replace)?,
            nodes: copies,
            name,
            offer,
            probe_port,
            address,
            read_address,
            source,
        })
    }
}

impl NewDatabaseSpec {
    /// The query for each of `nodes`.
    pub fn query(&self) -> CopyQuery {
        let addresses = std::iter::once(&self.address).chain(&self.read_address);
        CopyQuery {
            server: self.offer.server,
            directory: None,
            port: None,
            addresses: addresses.filter_map(|text| parse_address(text)).collect(),
        }
    }
}

//! `<clientcheck>`: a request to a service as a client would send it. It is a child of a service, but not a resource.
//!
//! Read by `view` and validated by `check::services::client_checks`. rgmanager sends the requests.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::agents::footprint::{FootprintItem, parse_address, things};
use crate::conf::cluster::connectivity::words;
use crate::conf::document::ElementId;
use crate::conf::duration::parse_duration_ms;
use crate::conf::edit::{Attributes, ResourceSpec};
use crate::conf::types::{Conf, Resource, Service};
use crate::conf::view::{Names, Reader, unique_name};
use crate::ids::ResourceName;

/// The name of the element, and the `kind` of a check in `edit::ResourceSpec`.
pub const ELEMENT: &str = "clientcheck";

/// Maximum number of checks of one service.
pub const CHECKS_MAX: usize = 8;

/// One check, with its defaults filled in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientCheck {
    /// Unique within the service. Default: the type; the second one of a name gets `#2`.
    pub name: String,
    pub kind: CheckKind,
    /// `None` only for a program.
    pub address: Option<IpAddr>,
    /// The service has a probe port and no address, so the requests go to the address of its owner.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follows_owner: bool,
    pub port: Option<u16>,
    pub interval_ms: u64,
    pub timeout_ms: u64,
    /// How long the check must fail on the owner before the service counts as failed.
    pub recover_after_ms: u64,
    /// Silence and refused connections lead to recovery.
    pub recovers: bool,
    /// Error answers lead to recovery, too.
    pub recovers_errors: bool,
    /// All attributes that are not empty, as written.
    pub attributes: BTreeMap<String, String>,
}

/// The protocol of a client check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CheckKind {
    Tcp,
    Http,
    Https,
    Postgresql,
    Mysql,
    Redis,
    Dns,
    Smtp,
    Nfs,
    Smb,
    Program,
}

impl CheckKind {
    /// In the order of `NAMES`.
    pub const ALL: [Self; 11] = [
        Self::Tcp,
        Self::Http,
        Self::Https,
        Self::Postgresql,
        Self::Mysql,
        Self::Redis,
        Self::Dns,
        Self::Smtp,
        Self::Nfs,
        Self::Smb,
        Self::Program,
    ];
    /// The keywords in cluster.conf.
    pub const NAMES: [&'static str; 11] =
        ["tcp", "http", "https", "postgresql", "mysql", "redis", "dns", "smtp", "nfs", "smb", "program"];

    /// The keyword in cluster.conf.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// Ignores case, and knows the other common names of the servers.
    pub fn parse(text: &str) -> Option<Self> {
        match text.trim().to_ascii_lowercase().as_str() {
            "postgres" | "pgsql" => Some(Self::Postgresql),
            "mariadb" => Some(Self::Mysql),
            "samba" | "cifs" => Some(Self::Smb),
            word => Self::ALL.into_iter().find(|kind| kind.name() == word),
        }
    }

    /// The well-known port.
    pub fn port(self) -> Option<u16> {
        match self {
            Self::Tcp | Self::Program => None,
            Self::Http => Some(80),
            Self::Https => Some(443),
            Self::Postgresql => Some(5432),
            Self::Mysql => Some(3306),
            Self::Redis => Some(6379),
            Self::Dns => Some(53),
            Self::Smtp => Some(25),
            Self::Nfs => Some(2049),
            Self::Smb => Some(445),
        }
    }

    /// The attributes that only this type, or a few types, have.
    pub fn attributes(self) -> &'static [&'static str] {
        match self {
            Self::Tcp | Self::Smtp | Self::Nfs | Self::Smb => &[],
            Self::Http => &["path", "host", "status", "text"],
            Self::Https => &["path", "host", "status", "text", "verify"],
            Self::Postgresql | Self::Mysql => &["user", "password", "database"],
            Self::Redis => &["user", "password"],
            Self::Dns => &["query"],
            Self::Program => &["program"],
        }
    }

    /// Whether the attribute has an effect on a check of this type.
    pub fn has(self, attribute: &str) -> bool {
        self.attributes().contains(&attribute) || Self::ALL.iter().all(|kind| !kind.attributes().contains(&attribute))
    }
}

impl ClientCheck {
    /// The value of an attribute, if it is set.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.get(name).map(String::as_str)
    }

    /// Where the requests go.
    pub fn socket(&self) -> Option<SocketAddr> {
        Some(SocketAddr::new(self.address?, self.port?))
    }

    /// What is checked, for people: `192.0.2.10:80`, or the program.
    pub fn target(&self) -> String {
        match (self.kind, self.socket()) {
            (CheckKind::Program, _) | (_, None) => {
                self.attribute("program").and_then(|line| line.split(' ').next()).unwrap_or_default().to_owned()
            }
            (_, Some(socket)) => socket.to_string(),
        }
    }

    /// The name under which the check appears in a failure of its service.
    pub fn resource_name(&self) -> ResourceName {
        ResourceName(format!("{ELEMENT}:{}", self.name))
    }
}

/// The name of the check, if a failure names a client check instead of a resource.
pub fn check_of(resource: &ResourceName) -> Option<&str> {
    resource.0.strip_prefix(ELEMENT)?.strip_prefix(':')
}

/// Reads `status`: codes and ranges, such as `200, 301-308`.
pub fn parse_statuses(text: &str) -> Option<Vec<RangeInclusive<u16>>> {
    let code = |text: &str| text.parse().ok().filter(|code| (100..600).contains(code));
    let range = |word: &str| {
        let (least, most) = word.split_once('-').unwrap_or((word, word));
        Some(code(least)?..=code(most)?).filter(|range| !range.is_empty())
    };
    words(text).map(range).collect::<Option<Vec<_>>>().filter(|ranges| !ranges.is_empty())
}

/// The protocol that a resource serves, and its port if an attribute sets one.
fn server(resource: &Resource) -> Option<(CheckKind, Option<u16>)> {
    let attribute = |name: &str| resource.attributes.get(name).map(|value| value.trim());
    let program = match resource.kind.as_str() {
        "ocf" => attribute("type")?,
        "replicated" => crate::agents::mapping::split_agent(attribute("agent")?)?.1,
        "systemd" => attribute("unit")?.split(['.', '@']).next()?,
        kind => kind,
    };
    let kind = match program {
        "apache" | "apache2" | "httpd" | "nginx" => CheckKind::Http,
        "postgres-8" => CheckKind::Postgresql,
        "redis-server" => CheckKind::Redis,
        "named" | "bind9" => CheckKind::Dns,
        "postfix" | "exim4" => CheckKind::Smtp,
        "nfsserver" | "nfs-server" => CheckKind::Nfs,
        "smbd" => CheckKind::Smb,
        other => CheckKind::parse(other)?,
    };
    Some((kind, attribute("pgport").or(attribute("port")).and_then(|port| port.parse().ok())))
}

fn flatten<'t>(tree: &'t [Resource], all: &mut Vec<&'t Resource>) {
    for resource in tree {
        all.push(resource);
        flatten(&resource.children, all);
    }
}

/// The address and the port of a check that sets neither: those of the service.
pub fn defaults(kind: CheckKind, tree: &[Resource]) -> (Option<IpAddr>, Option<u16>) {
    let mut resources = Vec::new();
    flatten(tree, &mut resources);
    let address = resources.iter().copied().flat_map(things).find_map(|thing| match thing {
        FootprintItem::Address(address) => Some(address),
        _ => None,
    });
    let is_asked = |served: CheckKind| served == kind || kind.port().is_none();
    let served = resources.into_iter().filter_map(server).find(|(served, _)| is_asked(*served));
    (address, served.and_then(|(served, port)| port.or(served.port())).or(kind.port()))
}

/// The type of check that fits the first known server of a service.
pub fn suggested_kind(tree: &[Resource]) -> Option<CheckKind> {
    let mut resources = Vec::new();
    flatten(tree, &mut resources);
    resources.into_iter().find_map(server).map(|(kind, _)| kind)
}

/// The services whose servers answer at the address of this one: itself, and those that it needs on its node.
pub fn serving<'c>(conf: &'c Conf, service: &'c Service) -> impl Iterator<Item = &'c Service> {
    [service].into_iter().chain(service.needs.iter().filter_map(|name| conf.service(name)))
}

/// The main check of a service, as templates and imports write it. `None`: the usual port of the service.
pub fn main_check(kind: CheckKind, port: Option<u16>) -> ResourceSpec {
    let port = port.filter(|port| kind.port() != Some(*port)).map(|port| ("port".to_owned(), port.to_string()));
    let attributes: Attributes = [("type".to_owned(), kind.name().to_owned())].into_iter().chain(port).collect();
    ResourceSpec { kind: ELEMENT.to_owned(), reference: None, attributes, actions: Vec::new(), children: Vec::new() }
}

impl Reader<'_> {
    /// Leaves out checks without a valid type, which `check` reports.
    pub(in crate::conf) fn read_client_checks(&mut self, service: ElementId, tree: &[Resource]) -> Vec<ClientCheck> {
        let document = self.document;
        let mut names = Names::new();
        let mut checks = Vec::new();
        for element in document.children_named(service, ELEMENT) {
            let Some(kind) = self.text(element, "type").and_then(CheckKind::parse) else { continue };
            let (address, default_port) = defaults(kind, tree);
            let port = self.number(element, "port").or(default_port);
            let time = |name: &str, default: u64| self.text(element, name).map_or(default, parse_duration_ms);
            let says =
                |name: &str, word: &str| self.text(element, name).is_some_and(|it| it.eq_ignore_ascii_case(word));
            let given = document.attributes(element).iter().map(|(name, value)| {
                (name.clone(), if name == "password" { value.as_str() } else { value.trim() }.to_owned())
            });
            let recovers = !says("on_failure", "report");
            checks.push(ClientCheck {
                name: unique_name(self.text(element, "name").unwrap_or(kind.name()).to_owned(), &mut names),
                kind,
                address: self.text(element, "address").map_or(address, parse_address),
                follows_owner: address.is_none()
                    && self.text(element, "address").is_none()
                    && super::probe_port::port(tree).is_some(),
                port,
                interval_ms: time("interval", 10_000),
                timeout_ms: time("timeout", 5_000),
                recover_after_ms: time("recover_after", 15_000),
                recovers,
                recovers_errors: recovers && says("on_error", "recover"),
                attributes: given.filter(|(_, value)| !value.is_empty()).collect(),
            });
        }
        checks
    }
}

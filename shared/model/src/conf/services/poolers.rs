//! `<pooler>` below a PostgreSQL database: a PgBouncer that is paused during a switchover. The cluster does not run it.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::conf::document::ElementId;
use crate::conf::view::Reader;

/// The name of the element.
pub const ELEMENT: &str = "pooler";

/// The default of PgBouncer's `listen_port`.
pub const PORT: u16 = 6432;

/// The admin console of one PgBouncer, or of one on each node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pooler {
    pub host: String,
    pub port: u16,
    pub user: String,
    /// As written; usually a reference to a secret.
    pub password: Option<String>,
}

impl Pooler {
    /// Whether it stands for the PgBouncer of each node.
    pub fn is_on_each_node(&self) -> bool {
        self.host.eq_ignore_ascii_case("localhost") || self.host.parse::<IpAddr>().is_ok_and(|it| it.is_loopback())
    }

    pub fn has_address_of(&self, other: &Self) -> bool {
        self.host.eq_ignore_ascii_case(&other.host) && self.port == other.port
    }
}

/// Whether the text is an IP address, or can be the name of a machine.
pub fn is_host(text: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_' | '.');
    text.parse::<IpAddr>().is_ok() || ((1..=253).contains(&text.len()) && text.chars().all(is_plain))
}

/// Shows the address.
impl fmt::Display for Pooler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port, .. } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

impl Reader<'_> {
    /// Leaves out those without a host or a user, which `check` reports.
    pub(super) fn read_poolers(&mut self, database: ElementId) -> Vec<Pooler> {
        let document = self.document;
        let read = |element| {
            Some(Pooler {
                port: self.number(element, "port").unwrap_or(PORT),
                host: self.text(element, "host")?.to_owned(),
                user: self.text(element, "user")?.to_owned(),
                password: document.attribute(element, "password").filter(|it| !it.is_empty()).map(str::to_owned),
            })
        };
        document.children_named(database, ELEMENT).filter_map(read).collect()
    }
}

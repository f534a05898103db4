//! `<database>`: a replicated database without shared storage. It is a child of a service, but not a resource.
//!
//! Every node of the service's failover domain has a copy, and the owner of the service has the primary. The resources
//! of the service start after the promotion. Read by `view` and validated by `check::services::databases`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::data_id::{self, DATA_ID};
use super::database_access;
use super::overlap::DRAIN;
use super::poolers::Pooler;
use crate::conf::cluster::connectivity::words;
use crate::conf::document::ElementId;
use crate::conf::duration::parse_duration_ms;
use crate::conf::types::{Conf, Node, Service};
use crate::conf::view::Reader;
use crate::ids::NodeName;

/// The name of the element.
pub const ELEMENT: &str = "database";

/// The name of its children: `<setting name= value=>`.
pub const SETTING: &str = "setting";

/// The attribute for `Database::switchover_lag_ms`.
pub const SWITCHOVER_LAG: &str = "switchover_lag";

/// One database, with its defaults filled in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Database {
    /// Unique in the cluster, and safe as a part of a file name. A rename of the service does not change it.
    pub name: String,
    pub kind: DatabaseKind,
    pub mode: ReplicationMode,
    pub port: u16,
    /// The node whose data is used, or created, at the first start. Default: the first node with a copy.
    pub source: Option<NodeName>,
    /// The networks from which clients may log in.
    pub clients: Vec<String>,
    /// The valid lines of pg_hba.conf, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub access: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub poolers: Vec<Pooler>,
    /// The settings of the server, for all copies.
    pub settings: BTreeMap<String, String>,
    /// All attributes that are not empty, as written, except `data_id`.
    pub attributes: BTreeMap<String, String>,
}

/// The server of a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DatabaseKind {
    #[default]
    Postgresql,
    Mariadb,
    Redis,
    Valkey,
}

/// What a commit waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ReplicationMode {
    /// One standby. Without any standby, the primary continues alone.
    #[default]
    Sync,
    /// One standby, always: without any standby, commits wait.
    Strict,
    /// Nothing. A failover can lose the last commits.
    Async,
}

impl DatabaseKind {
    /// In the order of `NAMES`.
    pub const ALL: [Self; 4] = [Self::Postgresql, Self::Mariadb, Self::Redis, Self::Valkey];
    /// The keywords in cluster.conf.
    pub const NAMES: [&'static str; 4] = ["postgresql", "mariadb", "redis", "valkey"];

    /// The keyword in cluster.conf.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// The name of the product.
    pub fn title(self) -> &'static str {
        ["PostgreSQL", "MariaDB", "Redis", "Valkey"][self as usize]
    }

    /// Ignores case, and knows the other common names of the servers.
    pub fn parse(text: &str) -> Option<Self> {
        match text.trim().to_ascii_lowercase().as_str() {
            "postgres" | "pgsql" => Some(Self::Postgresql),
            "mysql" => Some(Self::Mariadb),
            word => Self::ALL.into_iter().find(|kind| kind.name() == word),
        }
    }

    /// The well-known port.
    pub fn port(self) -> u16 {
        [5432, 3306, 6379, 6379][self as usize]
    }

    /// Redis or Valkey. They replicate only asynchronously, and have no rules for the networks of clients.
    pub fn is_like_redis(self) -> bool {
        matches!(self, Self::Redis | Self::Valkey)
    }
}

impl ReplicationMode {
    /// In the order of `NAMES`.
    pub const ALL: [Self; 3] = [Self::Sync, Self::Strict, Self::Async];
    /// The keywords in cluster.conf.
    pub const NAMES: [&'static str; 3] = ["sync", "strict", "async"];

    /// The keyword in cluster.conf.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// Ignores case.
    pub fn parse(text: &str) -> Option<Self> {
        match text.trim().to_ascii_lowercase().as_str() {
            "synchronous" => Some(Self::Sync),
            "asynchronous" => Some(Self::Async),
            word => Self::ALL.into_iter().find(|mode| mode.name() == word),
        }
    }
}

impl Database {
    /// The value of an attribute, if it is set.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.get(name).map(String::as_str)
    }

    /// The number of the last request for a rolling restart; 0 if there was none.
    pub fn restart(&self) -> u64 {
        self.attribute("restart").and_then(|number| number.parse().ok()).unwrap_or(0)
    }

    /// How long open transactions may take to end before a planned demotion.
    pub fn drain_ms(&self) -> u64 {
        self.attribute(DRAIN).map_or(2_000, parse_duration_ms)
    }

    /// How far the replay of the next primary may be behind when a switchover begins.
    pub fn switchover_lag_ms(&self) -> u64 {
        self.attribute(SWITCHOVER_LAG).map_or(0, parse_duration_ms).max(1_000)
    }

    /// Changes with the settings and with each rolling restart. Either makes the copies try refused settings again.
    pub fn settings_id(&self) -> String {
        let lines: String = self.settings.iter().flat_map(|(name, value)| [name.as_str(), "=", value, "\n"]).collect();
        format!("{:.8}", crate::conf::digest(&format!("{lines}{}", self.restart())).0)
    }
}

/// Whether a text can be the name of a database: it becomes a part of the names of files and units.
pub fn is_valid_name(name: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_' | '.');
    name.len() <= 48 && name.starts_with(|first: char| first.is_ascii_alphanumeric()) && name.chars().all(is_plain)
}

impl Conf {
    /// The nodes that have a copy of the service's database: those of its failover domain, or else all.
    pub fn copy_nodes<'a>(&'a self, service: &Service) -> impl Iterator<Item = &'a Node> + use<'a> {
        let domain = service.domain.as_ref().and_then(|name| self.domain(name));
        self.nodes.iter().filter(move |node| domain.is_none_or(|it| it.nodes.iter().any(|one| one.0 == node.name)))
    }
}

impl Reader<'_> {
    pub(in crate::conf) fn read_data_id(&self, service: ElementId) -> Option<u64> {
        data_id::read(self.document, self.document.child(service, ELEMENT)?)
    }

    /// Leaves out a database without a valid name or type, which `check` reports.
    pub(in crate::conf) fn read_database(&mut self, service: ElementId) -> Option<Database> {
        let document = self.document;
        let element = document.child(service, ELEMENT)?;
        let kind = self.text(element, "type").and_then(DatabaseKind::parse)?;
        let port = self.number(element, "port").unwrap_or(kind.port());
        let mode = self.text(element, "mode").and_then(ReplicationMode::parse).unwrap_or_default();
        let given = document.attributes(element).iter().map(|(name, value)| {
            (name.clone(), if name == "password" { value.as_str() } else { value.trim() }.to_owned())
        });
        let settings = document.children_named(element, SETTING).filter_map(|setting| {
            Some((self.text(setting, "name")?.to_owned(), self.text(setting, "value").unwrap_or_default().to_owned()))
        });
        let settings = settings.collect();
        let rules =
            document.children_named(element, database_access::ELEMENT).filter_map(|rule| self.text(rule, "rule"));
        let rules =
            rules.filter_map(|rule| database_access::parse(rule).ok()).filter(|rule| !rule.is_empty()).collect();
        Some(Database {
            access: rules,
            poolers: self.read_poolers(element),
            name: self.text(element, "name").filter(|name| is_valid_name(name))?.to_owned(),
            kind,
            mode: if kind.is_like_redis() { ReplicationMode::Async } else { mode },
            port,
            source: self.text(element, "source").map(NodeName::from),
            clients: self.text(element, "clients").into_iter().flat_map(words).map(str::to_owned).collect(),
            settings,
            attributes: given.filter(|(name, value)| !value.is_empty() && name != DATA_ID).collect(),
        })
    }
}

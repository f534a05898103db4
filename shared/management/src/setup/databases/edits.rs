//! The changes of cluster.conf that concern a database: its options and settings, its copies, and its removal.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use model::conf::Document;
use model::conf::cluster::connectivity::words;
use model::conf::edit::{AttributeChanges, Attributes, DomainNodeSpec, DomainSpec, Edit, ResourceSpec, ServiceSpec};
use model::conf::services::database_access;
use model::conf::services::databases::{self, Database, DatabaseKind};
use model::conf::services::overlap::DRAIN;
use model::conf::services::poolers::{self, Pooler};
use model::conf::types::{Conf, Service};
use model::ids::{DomainName, NodeName, ServiceName};
use model::sentence;

use super::Offer;
use super::input::{self, Invalid, invalid};

/// Maximum number of server settings in a text.
const SETTINGS_MAX: usize = 200;
/// Maximum number of access rules in a text.
const RULES_MAX: usize = 500;

/// What to change. `None` and absent names stay as they are.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SettingsChange {
    pub clients: Option<String>,
    pub mode: Option<String>,
    /// `None` as a value removes the setting.
    pub settings: BTreeMap<String, Option<String>>,
    /// All access rules, as the text of a pg_hba.conf.
    pub access: Option<String>,
    /// All PgBouncers. One without a user or a password keeps its present one.
    pub poolers: Option<Vec<Pooler>>,
    /// An empty text restores the default.
    pub drain: Option<String>,
    pub switchover_lag: Option<String>,
    /// The number of a rolling restart.
    pub restart: Option<u64>,
}

pub(super) fn attributes(pairs: &[(&str, &str)]) -> Attributes {
    let given = pairs.iter().filter(|(_, value)| !value.is_empty());
    given.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

pub(super) fn element(kind: &str, pairs: &[(&str, &str)]) -> ResourceSpec {
    let kind = kind.to_owned();
    let attributes = attributes(pairs);
    ResourceSpec { kind, reference: None, attributes, actions: Vec::new(), children: Vec::new() }
}

/// The service that holds the second address of a database.
pub(super) fn reader(service: &ServiceSpec, address: &str) -> ServiceSpec {
    let name = service.name.bare();
    let domain = service.attributes.get("domain").map_or("", String::as_str);
    ServiceSpec {
        name: ServiceName::parse(&format!("{name}-read")),
        attributes: attributes(&[("domain", domain), ("needs", name), ("recovery", "relocate")]),
        resources: vec![element("ip", &[("address", address)])],
    }
}

/// The services that read from the database of this one.
pub fn readers<'a>(conf: &'a Conf, name: &'a ServiceName) -> impl Iterator<Item = &'a Service> {
    conf.services.iter().filter(move |service| service.needs.contains(name))
}

/// The readers that consist only of an address.
pub fn read_services<'a>(conf: &'a Conf, name: &'a ServiceName) -> impl Iterator<Item = &'a Service> {
    readers(conf, name)
        .filter(|it| it.tree.iter().all(|resource| resource.kind == "ip" && resource.children.is_empty()))
}

/// A new failover domain for the copies.
pub(super) fn own_domain(conf: &Conf, database: &str, nodes: &[NodeName]) -> DomainSpec {
    let mut name = DomainName::from(format!("{database}-copies"));
    let mut number = 1;
    while conf.domain(&name).is_some() {
        number += 1;
        name = DomainName::from(format!("{database}-copies-{number}"));
    }
    let nodes = nodes.iter().map(|name| DomainNodeSpec { name: name.clone(), priority: None }).collect();
    DomainSpec { name, ordered: false, restricted: true, nofailback: false, nodes }
}

/// A service with its database.
pub fn find<'a>(conf: &'a Conf, name: &ServiceName) -> Result<(&'a Service, &'a Database, &'static Offer), Invalid> {
    let found = conf.service(name).and_then(|service| {
        let database = service.database.as_deref()?;
        Some((service, database, Offer::of(database.kind)?))
    });
    found.ok_or_else(|| no_database(name))
}

fn no_database(name: &ServiceName) -> Invalid {
    invalid("name", sentence!("there is no replicated database {name}", name = name.bare()))
}

pub(super) fn one_node(conf: &Conf, text: &str) -> Result<NodeName, Invalid> {
    match input::nodes(conf, "node", text)?.as_slice() {
        [node] => Ok(node.clone()),
        _ => Err(invalid("node", sentence!("choose one node"))),
    }
}

/// Reads server settings as they stand in a configuration file: `name = value`, one per line.
pub fn read_settings(text: &str) -> Result<BTreeMap<String, String>, Invalid> {
    let mut settings = BTreeMap::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let unreadable = || invalid("settings", sentence!("write each setting as name = value, not: {line}", line));
        let end = line.find(|letter: char| letter == '=' || letter.is_whitespace()).filter(|end| *end > 0);
        let (name, rest) = line.split_at(end.ok_or_else(unreadable)?);
        let rest = rest.trim_start();
        let value = read_value(rest.strip_prefix('=').unwrap_or(rest).trim_start()).ok_or_else(unreadable)?;
        if settings.insert(name.to_owned(), value).is_some() {
            return Err(invalid("settings", sentence!("{name} is listed twice", name)));
        }
        if settings.len() > SETTINGS_MAX {
            return Err(invalid("settings", sentence!("at most {max} settings are allowed", max = SETTINGS_MAX)));
        }
    }
    Ok(settings)
}

/// A value without its single quotes and its comment. `None` if a quote is not closed, or text follows it.
fn read_value(text: &str) -> Option<String> {
    let Some(quoted) = text.strip_prefix('\'') else {
        return Some(text.split('#').next().unwrap_or_default().trim_end().to_owned());
    };
    let mut value = String::new();
    let mut rest = quoted;
    loop {
        let (part, after) = rest.split_once('\'')?;
        value.push_str(part);
        match after.strip_prefix('\'') {
            Some(more) => rest = more,
            None => return (after.trim().is_empty() || after.trim().starts_with('#')).then_some(value),
        }
        value.push('\'');
    }
}

/// The text that `read_settings` reads.
pub fn write_settings(settings: &BTreeMap<String, String>) -> String {
    let line = |(name, value): (&String, &String)| {
        let is_plain =
            !value.is_empty() && !value.contains(|letter: char| "#'".contains(letter) || letter.is_whitespace());
        if is_plain { format!("{name} = {value}\n") } else { format!("{name} = '{}'\n", value.replace('\'', "''")) }
    };
    settings.iter().map(line).collect()
}

/// Reads access rules as they stand in pg_hba.conf, one per line.
pub fn read_access(text: &str) -> Result<Vec<String>, Invalid> {
    let mut rules = Vec::new();
    for (index, line) in text.trim_start_matches('\u{feff}').lines().enumerate() {
        let number = index + 1;
        let rule = database_access::parse(line.trim_end()).map_err(|hint| {
            invalid("access", sentence!("the rule in line {number} is not valid: {hint}", number, hint))
        })?;
        rules.extend(Some(rule).filter(|rule| !rule.is_empty()));
        if rules.len() > RULES_MAX {
            return Err(invalid("access", sentence!("at most {max} access rules are allowed", max = RULES_MAX)));
        }
    }
    Ok(rules)
}

/// The text that `read_access` reads.
pub fn write_access(rules: &[String]) -> String {
    rules.iter().flat_map(|rule| [rule.as_str(), "\n"]).collect()
}

/// Reads a list such as `app1, app2:6433 [fd00::7]:6432`. All get the same login.
pub fn read_poolers(text: &str, user: &str, password: Option<&str>) -> Result<Vec<Pooler>, Invalid> {
    let read = |word: &str| {
        let (host, port) = match (word.parse::<SocketAddr>(), word.split_once(':')) {
            (Ok(address), _) => (address.ip().to_string(), address.port()),
            (_, Some((host, port))) if !poolers::is_host(word) => (host.to_owned(), port.parse().unwrap_or(0)),
            _ => (word.to_owned(), poolers::PORT),
        };
        if port == 0 || !poolers::is_host(&host) {
            return Err(invalid("poolers", sentence!("write each PgBouncer as HOST or HOST:PORT, not: {word}", word)));
        }
        Ok(Pooler { host, port, user: user.trim().to_owned(), password: password.map(str::to_owned) })
    };
    words(text).map(read).collect()
}

fn pooler_element(pooler: &Pooler, present: &[Pooler]) -> Result<ResourceSpec, Invalid> {
    let known = present.iter().find(|it| it.has_address_of(pooler));
    let user = Some(&pooler.user).filter(|user| !user.is_empty()).or(known.map(|it| &it.user));
    let user = user.ok_or_else(|| invalid("pooler_user", sentence!("enter a user from PgBouncer's admin_users")))?;
    let same_user = || known.into_iter().chain(present).find(|it| it.user == *user)?.password.as_deref();
    let password = pooler.password.as_deref().or_else(same_user).unwrap_or_default();
    let port = pooler.port.to_string();
    Ok(element(poolers::ELEMENT, &[("host", &pooler.host), ("port", &port), ("user", user), ("password", password)]))
}

/// The edit for changed options and settings.
pub fn change(document: &Document, conf: &Conf, name: &ServiceName, change: &SettingsChange) -> Result<Edit, Invalid> {
    let (_, present, offer) = find(conf, name)?;
    let mut resources = ServiceSpec::read(document, name).map(|service| service.resources).unwrap_or_default();
    let own = resources.iter_mut().find(|child| child.kind == databases::ELEMENT).ok_or_else(|| no_database(name))?;
    let clients = change.clients.as_ref().map(|text| input::clients(offer, text)).transpose()?;
    if let Some(clients) = clients.filter(|_| !offer.kind.is_like_redis()) {
        own.attributes.insert("clients".into(), clients.join(" "));
    }
    if let Some(text) = &change.mode {
        own.attributes.insert("mode".into(), input::mode(offer, text)?.name().into());
    }
    own.attributes.extend(change.restart.map(|number| ("restart".to_owned(), number.to_string())));
    for (attribute, value) in [(DRAIN, &change.drain), (databases::SWITCHOVER_LAG, &change.switchover_lag)] {
        match value.as_deref().map(str::trim) {
            Some("") => drop(own.attributes.remove(attribute)),
            Some(value) => drop(own.attributes.insert(attribute.into(), value.into())),
            None => {}
        }
    }
    if let Some(wanted) = &change.poolers {
        let elements = |all: &[Pooler]| all.iter().map(|it| pooler_element(it, &present.poolers)).collect();
        let new: Result<Vec<_>, _> = elements(wanted);
        if new != elements(&present.poolers) {
            own.children.retain(|child| child.kind != poolers::ELEMENT);
            own.children.extend(new?);
        }
    }
    // Unchanged rules keep their place among the settings.
    if let Some(rules) = change.access.as_deref().map(read_access).transpose()?.filter(|it| *it != present.access) {
        if offer.kind != DatabaseKind::Postgresql {
            return Err(invalid("access", sentence!("only PostgreSQL has access rules")));
        }
        own.children.retain(|child| child.kind != database_access::ELEMENT);
        own.children.extend(rules.iter().map(|rule| element(database_access::ELEMENT, &[("rule", rule)])));
    }
    for (setting, value) in &change.settings {
        let place = own.children.iter().position(|child| child.attributes.get("name") == Some(setting));
        let new = value.as_ref().map(|value| element(databases::SETTING, &[("name", setting), ("value", value)]));
        match (place, new) {
            (Some(place), Some(new)) => own.children[place] = new,
            (Some(place), None) => drop(own.children.remove(place)),
            (None, new) => own.children.extend(new),
        }
    }
    Ok(Edit::SetService { name: name.clone(), attributes: AttributeChanges::new(), resources: Some(resources) })
}

/// The failover domain of a database, unless other services than its readers use it.
fn unshared_domain<'a>(conf: &Conf, service: &'a Service) -> Option<&'a DomainName> {
    let name = service.domain.as_ref()?;
    let is_other = |other: &&Service| other.name != service.name && !other.needs.contains(&service.name);
    let mut domains = conf.services.iter().filter(is_other).filter_map(|other| other.domain.as_ref());
    domains.all(|other| !other.as_str().eq_ignore_ascii_case(name.as_str())).then_some(name)
}

/// The edits that change the nodes of the copies. Other services keep their nodes.
fn set_nodes(
    document: &Document,
    conf: &Conf,
    service: &Service,
    change: impl Fn(&mut Vec<DomainNodeSpec>),
) -> Vec<Edit> {
    let present = service.domain.as_ref().and_then(|name| DomainSpec::read(document, name));
    let nodes: Vec<NodeName> = conf.copy_nodes(service).map(|node| node.name.clone()).collect();
    let own = own_domain(conf, service.name.bare(), &nodes);
    let mut domain = present.unwrap_or_else(|| own.clone());
    change(&mut domain.nodes);
    if let Some(name) = unshared_domain(conf, service) {
        return vec![Edit::SetDomain { name: name.clone(), domain }];
    }
    let attributes = AttributeChanges::from([("domain".to_owned(), Some(own.name.to_string()))]);
    let users = std::iter::once(service).chain(readers(conf, &service.name).filter(|it| it.domain == service.domain));
    let moves =
        users.map(|it| Edit::SetService { name: it.name.clone(), attributes: attributes.clone(), resources: None });
    std::iter::once(Edit::AddDomain { domain: DomainSpec { name: own.name, ..domain } }).chain(moves).collect()
}

/// The edits that give a node a copy. In an ordered domain, it gets the lowest priority in use.
pub fn add_copy(document: &Document, conf: &Conf, name: &ServiceName, node: &NodeName) -> Result<Vec<Edit>, Invalid> {
    let (service, ..) = find(conf, name)?;
    Ok(set_nodes(document, conf, service, |nodes| {
        let priority = nodes.iter().filter_map(|node| node.priority).max();
        nodes.push(DomainNodeSpec { name: node.clone(), priority });
    }))
}

/// The edits that take the copy of a node out of the cluster. `primary`: the present one, if it is known.
pub fn remove_copy(
    document: &Document,
    conf: &Conf,
    (name, node): (&ServiceName, &str),
    primary: Option<&NodeName>,
) -> Result<Vec<Edit>, Invalid> {
    let (service, ..) = find(conf, name)?;
    let node = one_node(conf, node)?;
    let name = name.bare();
    if !conf.copy_nodes(service).any(|one| one.name == node) {
        return Err(invalid("node", sentence!("the database {name} has no instance on {node}", node, name)));
    }
    if primary == Some(&node) {
        return Err(invalid(
            "node",
            sentence!("the primary runs on {node}; relocate {name} to another node first", node, name),
        ));
    }
    if conf.copy_nodes(service).count() <= 2 {
        return Err(invalid(
            "node",
            sentence!("{name} needs at least two instances; add one on another node before you remove this one", name),
        ));
    }
    Ok(set_nodes(document, conf, service, |nodes| nodes.retain(|one| one.name != node)))
}

/// The edits that remove a database with its service, its second address and its own failover domain.
pub fn remove(conf: &Conf, name: &ServiceName) -> Result<Vec<Edit>, Invalid> {
    let (service, ..) = find(conf, name)?;
    let services = read_services(conf, name).chain([service]).map(|it| Edit::RemoveService { name: it.name.clone() });
    let domain = unshared_domain(conf, service).map(|name| Edit::RemoveDomain { name: name.clone() });
    Ok(services.chain(domain).collect())
}

//! What adding a database or a copy would do with the nodes as they are. Asks no node.

use model::agents::footprint::{FootprintItem, things};
use model::conf::edit::{Edit, ResourceSpec, ServiceSpec};
use model::conf::secrets::sealed;
use model::conf::services;
use model::conf::services::client_checks;
use model::conf::services::databases::{self, ReplicationMode};
use model::conf::services::start_order::start_order;
use model::conf::types::Conf;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Sentence;
use serde::{Deserialize, Serialize};

use super::edits::{self, attributes, element};
use super::findings::{self, Host, hosts};
use super::input::{Invalid, invalid, nodes};
use super::{Contents, CopyQuery, NewDatabaseSpec, Offer, Report};
use crate::setup::probe_port;
use crate::setup::review::{Finding, Loss, Review, error, grouped, loss, warning};
use crate::setup::storage::size_text;
use crate::wire::servers::{Account, plain_name};
use crate::wire::severity::Severity;

/// The steps that add a database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Creation {
    pub service: ServiceSpec,
    /// They add the failover domain, `service`, and the service of the second address.
    pub edits: Vec<Edit>,
    /// The nodes that get a copy, the first primary first.
    pub nodes: Vec<NodeName>,
    pub query: CopyQuery,
    pub set_aside: Vec<NodeName>,
    /// The names of the passwords to generate.
    pub secrets: Vec<String>,
    pub account: Account,
}

/// The steps that add a copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyPlan {
    pub node: NodeName,
    pub query: CopyQuery,
    /// The nodes that have a copy already.
    pub others: Vec<NodeName>,
    offer: &'static Offer,
    may_replace: bool,
}

impl Review {
    /// Checks the nodes that receive the data of `source`, and lists what happens to them.
    fn add_targets(&mut self, source: Host<'_>, targets: &[Host<'_>], replace: &[NodeName]) {
        let node = source.0;
        let bytes = source.1.bytes;
        for &(target, installed) in targets {
            self.findings.extend(findings::of_target((target, installed), bytes, replace.contains(target)));
            self.findings.extend(findings::of_equipment(source, (target, installed)));
            if installed.has_data() {
                let directory = &installed.directory;
                let size = size_text(installed.bytes);
                self.change(sentence!(
                    "Rename {directory} on {target} ({size}) to keep its current data",
                    directory,
                    target,
                    size
                ));
                self.other_data.push(target.clone());
            }
        }
        let fresh = targets.iter().filter(|(_, it)| it.contents == Contents::Fresh);
        for (directory, nodes) in grouped(fresh.map(|(node, it)| (*node, &it.directory))) {
            self.change(sentence!(
                "Set aside the empty database in {directory} on {nodes} by renaming the folder",
                directory,
                nodes
            ));
        }
        let nodes = targets.iter().map(|(node, _)| node.as_str()).collect::<Vec<_>>().join(", ");
        self.change(sentence!("Copy the data from {node} to {nodes} over an encrypted connection", node, nodes));
        self.findings.sort_by_key(|finding| finding.severity != Severity::Error);
    }

    fn add_units(&mut self, hosts: &[Host<'_>]) {
        for (unit, nodes) in grouped(hosts.iter().filter_map(|(node, it)| Some((*node, it.unit.as_ref()?)))) {
            self.change(sentence!(
                "Stop and mask {unit} on {nodes}, because the cluster starts the database server from now on",
                unit,
                nodes
            ));
        }
    }

    fn change(&mut self, text: Sentence) {
        self.changes.push(text.into());
    }
}

/// The node whose data is used, or the finding if the administrator must choose.
fn source<'a>(wanted: &NewDatabaseSpec, hosts: &[Host<'a>]) -> Result<Option<Host<'a>>, Finding> {
    let holders: Vec<Host<'a>> =
        hosts.iter().copied().filter(|(node, it)| it.has_data() && !wanted.replace.contains(node)).collect();
    match (&wanted.source, holders.as_slice()) {
        (Some(chosen), _) => Ok(hosts.iter().copied().find(|(node, _)| *node == chosen)),
        (None, [only]) => Ok(Some(*only)),
        (None, []) if hosts.is_empty() || hosts.iter().any(|(_, it)| !it.has_data()) => {
            Ok(hosts.iter().copied().find(|(_, it)| !it.has_data()))
        }
        (None, _) => {
            let with_data = hosts.iter().filter(|(_, it)| it.has_data());
            let sizes: Vec<String> = with_data.map(|(node, it)| format!("{node} ({})", size_text(it.bytes))).collect();
            Err(error(
                sentence!("Several nodes have data: {nodes}", nodes = sizes.join(", ")),
                sentence!("Choose the node whose data the database should start with (the source node)."),
            ))
        }
    }
}

fn of_options(wanted: &NewDatabaseSpec, conf: &Conf) -> Vec<Finding> {
    let mut findings = Vec::new();
    for address in wanted.query().addresses {
        let mut users = conf.services.iter().filter(|service| {
            start_order(service).into_iter().flat_map(things).any(|thing| thing == FootprintItem::Address(address))
        });
        findings.extend(users.next().map(|service| {
            error(
                sentence!("The service {service} already uses {thing}", service = service.name.bare(), thing = address),
                sentence!("Enter a free address in the network of the nodes."),
            )
        }));
    }
    match wanted.mode {
        ReplicationMode::Async => {
            let text = sentence!("A failover can lose the last commits, without asking for confirmation");
            let remedy = sentence!(
                "cluster.conf records that you accept the risk of losing commits. After a failover, the data \
                     of the old primary is set aside, not deleted."
            );
            findings.push(if wanted.is_mode_chosen {
                warning(text, remedy)
            } else {
                loss(Loss::LastWrites, text, remedy)
            });
        }
        ReplicationMode::Strict if wanted.nodes.len() == 2 => findings.push(warning(
            sentence!("With only two nodes, the mode “Always two copies” blocks commits whenever either node is down"),
            sentence!(
                "Use three nodes, or choose the synchronous mode, in which the primary continues without a replica."
            ),
        )),
        ReplicationMode::Strict | ReplicationMode::Sync => {}
    }
    findings
}

/// Checks a new database against the reports of `wanted.nodes`. `unique` becomes a part of the names of its secrets.
/// There are no steps if the review has errors.
pub fn review_database(
    wanted: &NewDatabaseSpec,
    conf: &Conf,
    reports: &[Report],
    unique: u32,
) -> (Review, Option<Creation>) {
    let mut findings = findings::of_servers(wanted.offer, reports);
    findings.extend(findings::of_new_nodes(conf, reports));
    findings.extend(of_options(wanted, conf));
    let hosts = hosts(reports);
    let taken = probe_port::conflict(wanted.probe_port, hosts.iter().map(|(_, installed)| installed.port));
    findings.extend(taken.map(|(text, remedy)| error(text, remedy)));
    let source = source(wanted, &hosts).unwrap_or_else(|finding| {
        findings.push(finding);
        None
    });
    let network = reports.iter().find_map(|report| report.facts.as_ref().ok()?.network.clone());
    let network = network.filter(|_| !wanted.offer.kind.is_like_redis());
    let clients = if wanted.clients.is_empty() { network.unwrap_or_default() } else { wanted.clients.join(" ") };
    findings.sort_by_key(|finding| finding.severity != Severity::Error);
    let mut review = Review { findings, ..Review::default() };
    let Some((first, installed)) = source else { return (review, None) };
    review.findings.extend(findings::of_settings((first, installed)));
    review.add_units(&hosts);
    let directory = &installed.directory;
    let size = size_text(installed.bytes);
    review.change(match installed.has_data() {
        true => {
            sentence!(
                "Restart the database server on {first} with its existing data in {directory} ({size})",
                first,
                directory,
                size
            )
        }
        false => sentence!("Start with an empty database server on {first}", first),
    });
    let targets: Vec<Host<'_>> = hosts.iter().copied().filter(|(node, _)| *node != first).collect();
    review.add_targets((first, installed), &targets, &wanted.replace);
    let name = plain_name(&wanted.name);
    let account = Account { user: format!("{name}_app"), secret: format!("{name}.password.{unique:08x}") };
    review.change(match wanted.offer.has_user {
        true => sentence!("Create the user and database {user}, with a generated password", user = account.user),
        false => sentence!("Set a generated password"),
    });
    if wanted.offer.kind.is_like_redis() {
        review.change(sentence!("Let clients in any network log in with that password, without encryption"));
        review.change(sentence!(
            "Turn on persistence with the append-only file (AOF); the database server's own configuration file is \
             no longer used"
        ));
    } else if !clients.is_empty() {
        review.change(sentence!("Let clients in {clients} log in with a password", clients));
    }
    if !installed.settings.is_empty() {
        let settings = Vec::from_iter(installed.settings.keys().map(String::as_str)).join(", ");
        review.change(sentence!("Apply these settings of {first} to all instances: {settings}", first, settings));
    }
    if review.has_errors() {
        return (review, None);
    }
    let replication = format!("{name}.replication.{unique:08x}");
    let domain = edits::own_domain(conf, &wanted.name, &wanted.nodes);
    let mut service = service(wanted, (first, installed), &account, &clients);
    service.attributes.insert("domain".into(), domain.name.to_string());
    service.resources[0].attributes.insert("password".into(), sealed::reference(&replication));
    let reader = wanted.read_address.as_ref().map(|address| edits::reader(&service, address));
    let services = std::iter::once(service.clone()).chain(reader).map(|service| Edit::AddService { service });
    let creation = Creation {
        edits: std::iter::once(Edit::AddDomain { domain }).chain(services).collect(),
        nodes: std::iter::once(first).chain(targets.iter().map(|(node, _)| *node)).cloned().collect(),
        query: wanted.query(),
        set_aside: review.other_data.clone(),
        secrets: vec![replication, account.secret.clone()],
        service,
        account,
    };
    (review, Some(creation))
}

/// The service, with the database as its first child.
fn service(wanted: &NewDatabaseSpec, (source, installed): Host<'_>, account: &Account, clients: &str) -> ServiceSpec {
    let Offer { kind, check, has_user, .. } = *wanted.offer;
    let port = if installed.port == kind.port() { String::new() } else { installed.port.to_string() };
    let user = if has_user { account.user.as_str() } else { "" };
    let password = sealed::reference(&account.secret);
    let own = [
        ("name", wanted.name.as_str()),
        ("type", kind.name()),
        ("mode", wanted.mode.name()),
        ("port", port.as_str()),
        ("source", source.as_str()),
        ("clients", clients),
        ("user", user),
        ("user_password", password.as_str()),
    ];
    let login = [
        ("type", check.name()),
        ("port", port.as_str()),
        ("user", user),
        ("database", user),
        ("password", password.as_str()),
    ];
    let setting = |(name, value): (&String, &String)| element(databases::SETTING, &[("name", name), ("value", value)]);
    let children = installed.settings.iter().map(setting).collect();
    let mut resources = vec![ResourceSpec { children, ..element(databases::ELEMENT, &own) }];
    resources.extend((!wanted.address.is_empty()).then(|| element("ip", &[("address", &wanted.address)])));
    resources.extend(wanted.probe_port.map(services::probe_port::resource));
    resources.push(element(client_checks::ELEMENT, &login));
    ServiceSpec {
        name: ServiceName::parse(&wanted.name),
        attributes: attributes(&[("recovery", "relocate")]),
        resources,
    }
}

/// What to ask the nodes before `node` gets a copy. `replace`: the names that the administrator has typed.
pub fn new_copy_query(conf: &Conf, name: &ServiceName, node: &str, replace: &str) -> Result<CopyPlan, Invalid> {
    let (service, database, offer) = edits::find(conf, name)?;
    let node = edits::one_node(conf, node)?;
    let others: Vec<NodeName> = conf.copy_nodes(service).map(|node| node.name.clone()).collect();
    if others.contains(&node) {
        return Err(invalid("node", sentence!("{node} already has an instance of {name}", node, name = name.bare())));
    }
    let addresses = start_order(service).into_iter().flat_map(things).filter_map(|thing| match thing {
        FootprintItem::Address(address) => Some(address),
        _ => None,
    });
    let query = CopyQuery {
        server: offer.server,
        directory: database.attribute("directory").map(str::to_owned),
        port: Some(database.port),
        addresses: addresses.collect(),
    };
    Ok(CopyPlan { may_replace: nodes(conf, "replace", replace)?.contains(&node), node, query, others, offer })
}

/// Checks a new copy. `new`: the report of its node; `present`: the report of a node that has a copy, preferably the
/// primary.
pub fn review_copy(plan: &CopyPlan, conf: &Conf, new: Report, present: Report) -> Review {
    let reports = [present, new];
    let mut findings = findings::of_servers(plan.offer, &reports);
    findings.extend(findings::of_new_nodes(conf, &reports[1..]));
    let mut review = Review { findings, ..Review::default() };
    if let [source, target] = hosts(&reports)[..] {
        review.add_units(&[target]);
        let replace = if plan.may_replace { std::slice::from_ref(&plan.node) } else { &[] };
        review.add_targets(source, &[target], replace);
    }
    review
}

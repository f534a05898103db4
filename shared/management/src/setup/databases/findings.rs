//! The checks of the nodes that are to hold copies of a database. Asks no node.

use model::agents::footprint::{FootprintItem, things};
use model::conf::services::start_order::start_order;
use model::conf::types::{Conf, Service};
use model::ids::NodeName;
use model::placement::is_allowed;
use model::sentence;

use super::{Contents, CopyFacts, InstalledServer, Offer, Report};
use crate::setup::review::{Finding, Loss, error, grouped, loss, unchecked, warning};
use crate::setup::storage::size_text;

/// Room for the log beside the data.
pub(super) const RESERVE_BYTES: u64 = 512 << 20;

/// A node with its installed server.
pub(super) type Host<'a> = (&'a NodeName, &'a InstalledServer);

fn answers(reports: &[Report]) -> impl Iterator<Item = (&NodeName, &CopyFacts)> {
    reports.iter().filter_map(|report| Some((&report.node, report.facts.as_ref().ok()?)))
}

pub(super) fn hosts(reports: &[Report]) -> Vec<Host<'_>> {
    answers(reports).filter_map(|(node, facts)| Some((node, facts.installed.as_ref()?))).collect()
}

/// Whether the nodes respond and have the same server.
pub(super) fn of_servers(offer: &Offer, reports: &[Report]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let program = offer.kind.title();
    let hosts = hosts(reports);
    for Report { node, facts } in reports {
        if let Err(why) = facts {
            findings.push(unchecked(node, why));
        }
    }
    let lacking = answers(reports).filter(|(_, facts)| facts.installed.is_none());
    for (package, nodes) in grouped(lacking.map(|(node, facts)| (node, facts.package.as_deref()))) {
        let package = package.unwrap_or(offer.kind.name());
        let remedy = match package {
            "valkey" if offer.kind.name() != package => {
                sentence!("This system provides Valkey instead. Install Valkey, and choose it as the database type.")
            }
            _ => sentence!("Install the package {package} on {node}.", package, node = nodes),
        };
        findings.push(error(sentence!("{program} is not installed on {nodes}", program, nodes), remedy));
    }
    for (version, nodes) in grouped(hosts.iter().filter_map(|(node, it)| Some((*node, it.version_needed.as_ref()?)))) {
        let remedy = match answers(reports).find_map(|(_, facts)| facts.package.as_ref()?.strip_prefix('@')) {
            Some(stream) => sentence!("Install a later version: dnf module switch-to {stream}", stream),
            None => sentence!("Install version {version} or later.", version),
        };
        findings.push(error(sentence!("{program} on {nodes} is too old", program, nodes), remedy));
    }
    let differing = |value: fn(&InstalledServer) -> String| {
        let groups = grouped(hosts.iter().map(|(node, installed)| (*node, value(installed))));
        let values: Vec<String> = groups.iter().map(|(value, nodes)| format!("{value} ({nodes})")).collect();
        (values.len() > 1).then(|| values.join(", "))
    };
    let differences = [
        differing(|it| it.version.clone())
            .map(|values| sentence!("The nodes have different versions: {values}", values)),
        differing(|it| it.architecture.clone())
            .map(|values| sentence!("The nodes have different processor types: {values}", values)),
        differing(|it| it.port.to_string()).map(|values| sentence!("The nodes use different ports: {values}", values)),
    ];
    let same = |text| error(text, sentence!("Install and configure the server software in the same way on all nodes."));
    findings.extend(differences.into_iter().flatten().map(same));
    findings
}

/// Whether nodes that have no copy yet can run one.
pub(super) fn of_new_nodes(conf: &Conf, reports: &[Report]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let hosts = hosts(reports);
    for &host in &hosts {
        findings.extend(conf.services.iter().find_map(|service| rival(conf, service, host)));
    }
    // The server of another service also listens on the port.
    let is_explained = !findings.is_empty();
    let taken = hosts.iter().filter_map(|(node, it)| Some((*node, (it.port, &it.listeners.first()?.program))));
    for ((port, program), nodes) in grouped(taken.filter(|_| !is_explained)) {
        findings.push(error(
            sentence!("Port {port} is in use by {program} on {nodes}", port, program, nodes),
            sentence!("Stop and disable that program."),
        ));
    }
    for (directory, nodes) in
        grouped(hosts.iter().filter(|(_, it)| it.is_mounted).map(|(node, it)| (*node, &it.directory)))
    {
        findings.push(error(
            sentence!("{directory} on {nodes} is a mount point or on a shared file system", directory, nodes),
            sentence!(
                "Each instance needs a local data folder that the cluster can rename. Mount the disk on the \
                 parent folder instead."
            ),
        ));
    }
    let outside = answers(reports).flat_map(|(node, facts)| facts.unattached.iter().map(move |it| (node, *it)));
    for (address, nodes) in grouped(outside) {
        let text = sentence!("{address} is not in any network that is connected to {nodes}", address, nodes);
        findings.push(warning(text, sentence!("Enter a free address in the network of the nodes.")));
    }
    findings
}

/// The finding if a service uses this server of this node.
fn rival(conf: &Conf, service: &Service, (node, installed): Host<'_>) -> Option<Finding> {
    let has_copy = service.database.as_ref().is_some_and(|database| {
        let is_there = installed.contents == Contents::Managed { database: database.name.clone() };
        conf.copy_nodes(service).any(|one| one.name == *node) && (is_there || database.port == installed.port)
    });
    let stem = |unit: &str| unit.split(['@', '.']).next().unwrap_or_default().to_owned();
    let is_server = |thing: FootprintItem| match thing {
        FootprintItem::Server { agent, own, .. } if agent == "systemd" => {
            own.first().map(|unit| stem(unit)).is_some_and(|own| Some(own) == installed.unit.as_deref().map(stem))
        }
        FootprintItem::MountPoint { path, .. } => format!("{}/", installed.directory).starts_with(&format!("{path}/")),
        _ => false,
    };
    let runs_server = conf.node(node).is_some_and(|node| is_allowed(conf, service, node.id))
        && start_order(service).into_iter().flat_map(things).any(is_server);
    (has_copy || runs_server).then(|| {
        error(
            sentence!(
                "The cluster service {service} already uses the database server on {node}",
                service = service.name.bare(),
                node
            ),
            sentence!("Remove that service first, or choose other nodes."),
        )
    })
}

/// What the server of the source has, and would lose in the cluster.
pub(super) fn of_settings((node, installed): Host<'_>) -> Option<Finding> {
    let settings = Some(installed.unsupported_settings.join(", ")).filter(|settings| !settings.is_empty())?;
    Some(loss(
        Loss::ServerSettings,
        sentence!(
            "The server on {node} has settings that a replicated database cannot keep: {settings}",
            node,
            settings
        ),
        sentence!("Check that no client depends on them, and remove them from the server's configuration file."),
    ))
}

/// What the source has and another node lacks. Whether the data uses it shows when the copy runs.
pub(super) fn of_equipment((source, theirs): Host<'_>, (node, own): Host<'_>) -> Option<Finding> {
    const NAMED_MAX: usize = 8;
    let (theirs, own) = theirs.provides.as_ref().zip(own.provides.as_ref())?;
    let mut missing: Vec<&str> = theirs.iter().filter(|it| !own.contains(it)).map(String::as_str).collect();
    if missing.len() > NAMED_MAX {
        missing.splice(NAMED_MAX.., ["…"]);
    }
    let missing = Some(missing.join(", ")).filter(|missing| !missing.is_empty())?;
    Some(warning(
        sentence!("Installed on {source} but missing on {node}: {missing}", node, source, missing),
        sentence!("Install and configure the server software in the same way on all nodes."),
    ))
}

/// Whether a node has room for a copy of `bytes`, and whether its own data may be set aside.
pub(super) fn of_target((node, installed): Host<'_>, bytes: u64, may_replace: bool) -> Vec<Finding> {
    let directory = &installed.directory;
    let free = size_text(installed.free_bytes);
    let needed = bytes.saturating_add(RESERVE_BYTES);
    let mut findings = Vec::new();
    if installed.has_data() && !may_replace {
        let size = size_text(installed.bytes);
        findings.push(error(
            sentence!("{directory} on {node} contains other data ({size})", directory, node, size),
            sentence!(
                "To continue, list {node} among the nodes whose data is to be replaced. Its existing data \
                     folder is then renamed, not deleted.",
                node
            ),
        ));
    }
    if installed.free_bytes < needed {
        findings.push(error(
            sentence!("{node} has {free} free, but a replica needs {size}", node, free, size = size_text(needed)),
            sentence!("Free or add space for {directory}.", directory),
        ));
    } else if installed.free_bytes < needed.saturating_add(bytes) {
        findings.push(warning(
            sentence!(
                "{node} has only {free} of free space, which is not enough to keep the old data while a replica \
                 is rebuilt",
                node,
                free
            ),
            sentence!("Free or add space for {directory}.", directory),
        ));
    }
    findings
}

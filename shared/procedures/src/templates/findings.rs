//! The checks of a template, from what the nodes report and from the other services. Asks no node.

use std::net::IpAddr;

use management::formats::commands;
use management::health::checks::Severity;
use management::setup::probe_port;
use management::setup::review::{self, Finding, Loss, error, loss, unchecked, warning};
use management::wire::servers::{Login, Profile, ServerFacts, Settings};
use model::agents::footprint::{FootprintItem, is_on_device, things};
use model::agents::servers::{self, outsiders_fault};
use model::conf::services;
use model::conf::services::client_checks::{self, CheckKind};
use model::conf::services::start_order::start_order;
use model::conf::types::{Conf, Service};
use model::ids::{NodeName, ServiceName};
use model::placement::is_allowed;
use model::sentence;
use model::sentence::Text;
use schemars::JsonSchema;

use super::input::{ResolvedValues, ServiceFromTemplate, ServiceTemplate, distinct};
use super::second_address;

/// An error prevents the service from being created. A warning must be accepted.
// Only a name in the schemas of the API.
#[derive(Debug, JsonSchema)]
pub struct TemplateFinding(pub Finding);

/// The report of one node.
#[derive(Debug, Clone)]
pub struct Report {
    pub node: NodeName,
    /// The failover domain allows the service there.
    pub may_run: bool,
    pub facts: Result<ServerFacts, Text>,
}

/// A node that responded.
pub type RespondingNode<'a> = (&'a NodeName, &'a ServerFacts);

/// The nodes that can run the service and responded.
pub fn hosts(reports: &[Report]) -> Vec<RespondingNode<'_>> {
    reports.iter().filter(|it| it.may_run).filter_map(|it| Some((&it.node, it.facts.as_ref().ok()?))).collect()
}

/// The names of the nodes for each value that they report.
pub(super) fn grouped<'a, K: Ord>(
    nodes: &[RespondingNode<'a>],
    key: impl Fn(&'a ServerFacts) -> Option<K>,
) -> Vec<(K, String)> {
    review::grouped(nodes.iter().filter_map(|&(node, facts)| Some((node, key(facts)?))))
}

/// The names of the nodes for which this is true, if there are any.
pub fn those<'a>(nodes: &[RespondingNode<'a>], test: impl Fn(&'a ServerFacts) -> bool) -> Option<String> {
    grouped(nodes, |facts| test(facts).then_some(())).pop().map(|((), names)| names)
}

fn overlaps(one: IpAddr, other: IpAddr) -> bool {
    one == other || (one.is_ipv4() == other.is_ipv4() && (one.is_unspecified() || other.is_unspecified()))
}

pub(super) fn listens_on(settings: &Settings, address: IpAddr) -> bool {
    settings.addresses.iter().any(|own| overlaps(*own, address))
}

pub(super) fn of_nodes(wanted: &ServiceFromTemplate, found: &ResolvedValues, reports: &[Report]) -> Vec<Finding> {
    let mut findings: Vec<Finding> = reports.iter().filter_map(|report| unanswered(wanted, report)).collect();
    let hosts = hosts(reports);
    findings.extend(missing_program(wanted, found, &hosts));
    findings.extend(other_units(wanted, found, &hosts));
    findings.extend(differences(wanted, found, &hosts));
    findings.extend(network(wanted, found, &hosts));
    findings.extend(logins(wanted, &hosts));
    findings.extend(local_data(wanted, found, &hosts, reports.iter().filter(|it| it.may_run).count() > 1));
    if let Some(device) = wanted.shared_device() {
        findings.extend(disk(device, &found.mountpoint, &hosts));
        findings.extend(disk_in_use(device, reports));
        findings.extend(covered_data(device, &found.mountpoint, &hosts));
    }
    findings
}

fn unanswered(wanted: &ServiceFromTemplate, report: &Report) -> Option<Finding> {
    let node = &report.node;
    let why = report.facts.as_ref().err()?;
    let text = sentence!("Cannot check {node}: {why}", node, why);
    let remedy = sentence!(
        "Fix the problem on {node} and try again, or choose a restricted failover domain that does not include \
         that node.",
        node
    );
    match (report.may_run, wanted.template.server().is_some(), wanted.device.is_some()) {
        (true, false, false) => {
            let remedy = sentence!("Make sure that the program is installed on {node}, and does not run there.", node);
            Some(loss(Loss::DoubleUse, text, remedy))
        }
        (true, ..) => Some(error(text, remedy)),
        (false, _, true) => {
            Some(loss(Loss::DoubleUse, text, sentence!("Make sure that {node} has not mounted the disk.", node)))
        }
        (false, _, false) => None,
    }
}

fn missing_program(wanted: &ServiceFromTemplate, found: &ResolvedValues, hosts: &[RespondingNode<'_>]) -> Vec<Finding> {
    let script = wanted.file.as_ref().filter(|_| wanted.template == ServiceTemplate::Script);
    if script.is_some_and(|file| wanted.device.is_some() && is_below(file, &found.mountpoint)) {
        return Vec::new();
    }
    let program = script.or(wanted.unit.as_ref());
    let finding = |(package, nodes): (Option<&str>, String)| match (program, package) {
        (None, Some(package)) => error(
            sentence!("{program} is not installed on {nodes}", program = package, nodes),
            sentence!("Install the package {package} on {node}.", package, node = nodes),
        ),
        _ => error(
            sentence!(
                "{program} is not installed on {nodes}",
                program = program.map_or(wanted.template.id(), String::as_str),
                nodes
            ),
            sentence!("Correct the name, or install the program on every node that can run the service."),
        ),
    };
    grouped(hosts, |facts| facts.program.is_none().then_some(facts.package.as_deref()))
        .into_iter()
        .map(finding)
        .collect()
}

/// The further units that a node lacks, and the units that would stay behind at a move.
fn other_units(wanted: &ServiceFromTemplate, found: &ResolvedValues, hosts: &[RespondingNode<'_>]) -> Vec<Finding> {
    let missing = wanted.further_units().into_iter().filter_map(|program| {
        let nodes = those(hosts, |facts| facts.program.is_some() && !facts.units.contains_key(&program))?;
        let remedy = sentence!("Correct the name, or install the program on every node that can run the service.");
        Some(error(sentence!("{program} is not installed on {nodes}", program, nodes), remedy))
    });
    let staying = hosts.iter().take(1).flat_map(|(_, facts)| facts.profiles()).filter_map(|profile| {
        let mut others = profile.outsiders.clone();
        others.retain(|other| *other != found.unit && !found.further_units.contains(other));
        let (text, remedy) = outsiders_fault(&profile.unit, &others);
        (!others.is_empty()).then(|| error(text, remedy))
    });
    missing.chain(staying).collect()
}

/// What must be the same on all nodes, because cluster.conf or the disk has it only once.
fn differences(wanted: &ServiceFromTemplate, found: &ResolvedValues, hosts: &[RespondingNode<'_>]) -> Vec<Finding> {
    let differing = |groups: Vec<(String, String)>| {
        let values: Vec<String> = groups.iter().map(|(value, nodes)| format!("{value} ({nodes})")).collect();
        (values.len() > 1).then(|| values.join(", "))
    };
    let setting = |value: fn(&Settings) -> Option<String>| differing(grouped(hosts, |it| value(it.settings.as_ref()?)));
    let mut texts = vec![
        differing(grouped(hosts, |facts| Some(facts.program.as_ref()?.name.clone())))
            .map(|values| sentence!("The nodes use different systemd units for this server: {values}", values)),
        setting(|it| Some(it.port.to_string()))
            .map(|values| sentence!("The nodes use different ports: {values}", values)),
    ];
    let has = |login: &Login| those(hosts, |facts| facts.settings.as_ref().is_some_and(|it| it.login == *login));
    let passwords = has(&Login::OwnPassword).filter(|_| has(&Login::NewAccount).is_some());
    texts.push(passwords.map(|nodes| {
        sentence!("The server is configured with a password on {nodes}, but not on the other nodes", nodes)
    }));
    let mut users = None;
    if wanted.device.is_some() {
        let places = setting(|it| Some(it.data.as_ref()?.directory.clone()));
        texts
            .push(places.map(|values| sentence!("The nodes keep the data in different directories: {values}", values)));
        users =
            differing(grouped(hosts, |it| Some(it.data_at(&found.mountpoint)?.user_id?.to_string()))).map(|values| {
                error(
                    sentence!("The account that runs the server has different user IDs on the nodes: {values}", values),
                    sentence!(
                        "Use usermod to give the account the same user ID on all nodes. Otherwise, the server \
                         cannot read files that it wrote on another node."
                    ),
                )
            });
    }
    let same = |text| error(text, sentence!("Install and configure the server software in the same way on all nodes."));
    texts.into_iter().flatten().map(same).chain(users).collect()
}

fn network(wanted: &ServiceFromTemplate, found: &ResolvedValues, hosts: &[RespondingNode<'_>]) -> Vec<Finding> {
    let Some(address) = wanted.listen() else {
        let text = sentence!("The service has no IP address, so clients cannot follow it to another node");
        let remedy = wanted.remedy(
            sentence!("Enter an IP address. Without one, the service gets no client check."),
            sentence!(
                "Enter an address. Without one, the service gets no client check. With ccs, add address=ADDRESS/PREFIX."
            ),
        );
        return wanted.template.server().map(|_| warning(text, remedy)).into_iter().collect();
    };
    let taken = probe_port::conflict(wanted.probe_port.filter(|_| wanted.cloud.is_none()), found.port);
    let mut findings = Vec::from_iter(taken.map(|(text, remedy)| error(text, remedy)));
    if let Some(address) = wanted.ip()
        && let Some(nodes) = those(hosts, |facts| facts.network.is_none() && wanted.interface.is_none())
    {
        let text = sentence!("{address} is not in any network that is connected to {nodes}", address, nodes);
        findings.push(warning(text, sentence!("Enter a free address in the network of the nodes.")));
    }
    let is_bound = |it: &Profile| !it.ports.is_empty() && it.ports.iter().all(|port| port.is_bound);
    if let Some(nodes) = those(hosts, |facts| address.is_ipv4() && facts.profile.as_ref().is_some_and(is_bound)) {
        let text =
            sentence!("The server program on {nodes} listens only on specific IP addresses, not on all of them", nodes);
        findings.push(warning(
            text,
            sentence!("Make sure that the server is also configured to listen on {address}.", address),
        ));
    }
    let Some(port) = found.port else { return findings };
    // ricci changes the addresses of databases itself.
    let is_fixed = matches!(wanted.template, ServiceTemplate::Apache | ServiceTemplate::Nginx | ServiceTemplate::Samba);
    let deaf = grouped(hosts, |facts| {
        let settings = facts.settings.as_ref().filter(|it| is_fixed && !it.addresses.is_empty())?;
        (!listens_on(settings, address)).then_some(&settings.config)
    });
    findings.extend(deaf.into_iter().map(|(config, nodes)| {
        error(
            sentence!("The server on {nodes} does not listen on {address}", nodes, address),
            sentence!(
                "Add the IP address of the service to the listen addresses in {config}, or in a file that it \
                 includes.",
                config
            ),
        )
    }));
    let taken = grouped(hosts, |facts| {
        let own = || facts.settings.iter().flat_map(|it| it.addresses.iter().copied()).chain([address]);
        facts.listeners.iter().find(|other| own().any(|own| overlaps(own, other.address))).map(|other| &other.program)
    });
    findings.extend(taken.into_iter().map(|(program, nodes)| {
        error(
            sentence!("Port {port} is in use by {program} on {nodes}", port, program, nodes),
            sentence!(
                "Stop and disable the program that uses the port, or configure the two programs to listen on \
                 different IP addresses."
            ),
        )
    }));
    findings
}

fn logins(wanted: &ServiceFromTemplate, hosts: &[RespondingNode<'_>]) -> Vec<Finding> {
    if wanted.template == ServiceTemplate::Nfs && wanted.target.is_none() {
        return vec![error(
            sentence!("NFS does not ask for a password, so every allowed client can read and write the exported files"),
            wanted.remedy(
                sentence!("Enter the machine or the network that may mount the export."),
                sentence!("Add target=HOST or target=NETWORK with the clients that may mount the export."),
            ),
        )];
    }
    let open = grouped(hosts, |facts| match &facts.settings.as_ref()?.login {
        Login::Passwordless { file, setting } if wanted.listen().is_some() => Some((file, setting)),
        _ => None,
    });
    let finding = |((file, setting), nodes): ((&String, &String), String)| {
        error(
            sentence!("The server on {nodes} lets clients connect without a password: {setting}", nodes, setting),
            sentence!("Require a password in {file}.", file),
        )
    };
    open.into_iter().map(finding).collect()
}

fn is_below(path: &str, directory: &str) -> bool {
    std::path::Path::new(path).starts_with(directory)
}

/// `may_move`: several nodes can run the service.
fn local_data(
    wanted: &ServiceFromTemplate,
    found: &ResolvedValues,
    hosts: &[RespondingNode<'_>],
    may_move: bool,
) -> Vec<Finding> {
    let local = hosts.iter().flat_map(|(_, facts)| facts.folders()).filter(|data| !data.is_shared);
    let share = (wanted.template == ServiceTemplate::Samba).then(|| found.mountpoint.clone());
    let all = distinct(share.clone().into_iter().chain(local.map(|data| data.directory.clone())));
    let moves = |directory: &String| wanted.device.is_some() && is_below(directory, &found.mountpoint);
    let holds_other = all.iter().any(moves) || wanted.template.server().is_none();
    let of_server = |directory: &str| {
        let mut data = hosts.iter().filter_map(|(_, facts)| facts.settings.as_ref()?.data.as_ref());
        data.any(|data| data.directory == directory) || share.as_deref() == Some(directory)
    };
    let is_web = matches!(wanted.template, ServiceTemplate::Apache | ServiceTemplate::Nginx);
    let finding = |directory: &String| {
        let finding = local_folder(wanted, directory, holds_other);
        match of_server(directory) {
            // Clients write nothing to the pages of a web server, and a cache can be filled again.
            is_own if (is_own && is_web) || !may_move || is_below(directory, "/var/cache") => finding,
            true if wanted.device.is_none() => error_without_storage(wanted, directory, finding.text),
            true => Finding { severity: Severity::Error, ..finding },
            false => Finding { loss: Some(Loss::LocalData), ..finding },
        }
    };
    all.iter().filter(|it| !moves(it) && !wanted.allows_local(it)).map(finding).collect()
}

/// After a failover, clients would log in to a second server and write to other data.
fn error_without_storage(wanted: &ServiceFromTemplate, directory: &str, text: Text) -> Finding {
    let storage = wanted.remedy(
        sentence!(
            "Choose a replicated folder or a shared disk. If each node may keep its own separate data, enter \
             {directory} under Advanced as data that stays on each node.",
            directory
        ),
        sentence!(
            "Add size=20G for a replicated folder, or device=DISK for a shared disk. If each node may keep its own \
             separate data, add local={directory}",
            directory
        ),
    );
    let replicas = (wanted.template != ServiceTemplate::Samba).then(|| {
        wanted.remedy(
            sentence!("To give each node a replica, add a replicated database instead"),
            sentence!("To give each node a replica, use ccs --adddatabase instead"),
        )
    });
    let remedy = Text::sentences(replicas.into_iter().chain([storage]).map(Text::from));
    Finding { node: None, severity: Severity::Error, text, remedy, loss: None }
}

/// `holds_other`: the disk, if there is one, is meant for another folder.
fn local_folder(wanted: &ServiceFromTemplate, directory: &str, holds_other: bool) -> Finding {
    let text = sentence!(
        "The data in {directory} stays on the local disk of each node. When the service moves, clients lose \
             access to the data that they wrote",
        directory
    );
    match wanted.device {
        Some(_) if holds_other && wanted.is_from_console => warning(
            text,
            sentence!(
                "If clients need this data, enter its directory as the mount point under Advanced, or add a \
                     replicated folder later on the service's page."
            ),
        ),
        Some(_) if holds_other => warning(
            text,
            sentence!(
                "If clients need this data, enter its directory as the mount point, or add a second \
                     replicated folder for it. With ccs, use mountpoint=DIR or --addfolder."
            ),
        ),
        Some(_) => warning(
            text,
            sentence!("Leave the mount point empty, so that the disk is mounted on the server's data directory."),
        ),
        None if wanted.skips_fencing() => warning(
            text,
            sentence!(
                "Keep the data files identical on all nodes yourself. If clients write data, the service cannot \
                 safely fail over without fencing."
            ),
        ),
        None if wanted.is_from_console => warning(
            text,
            sentence!(
                "Data on local disks is fine if it is read-only and identical on all nodes. Otherwise choose \
                     a replicated folder or a shared disk below, or add a replicated folder later on the \
                     service's page."
            ),
        ),
        None => warning(
            text,
            sentence!(
                "If the data changes or differs between the nodes, enter the size of a replicated folder \
                     (size=20G) or the name of a shared disk (device=DISK). To replicate the data later, run: \
                     {command}",
                command = commands::line([
                    "ccs",
                    "--addfolder",
                    wanted.name.as_str(),
                    &format!("mountpoint={directory}"),
                    "size=20G"
                ])
            ),
        ),
    }
}

fn disk(device: &str, mountpoint: &str, hosts: &[RespondingNode<'_>]) -> Vec<Finding> {
    let shared = || sentence!("Enter a disk that all nodes can access, using its name in /dev/disk/by-id.");
    let mut findings = Vec::new();
    if let Some(nodes) = those(hosts, |facts| facts.disk.is_none()) {
        findings.push(error(sentence!("The disk {device} does not exist on {nodes}", device, nodes), shared()));
    }
    let contents = grouped(hosts, |facts| facts.disk.as_ref().map(|disk| (&disk.content, &disk.uuid)));
    match contents.as_slice() {
        [_, _, ..] => findings.push(error(sentence!("{device} is not the same disk on all nodes", device), shared())),
        [((Some(content), _), _)] if !is_on_device(content) => findings.push(error(
            sentence!("{device} contains {content}, which the template cannot mount", device, content),
            sentence!("Enter a blank disk, or one with ext4 or xfs."),
        )),
        _ if ["/dev/sd", "/dev/vd", "/dev/nvme", "/dev/dm-"].iter().any(|start| device.starts_with(start)) => {
            findings.push(loss(
                Loss::WrongDisk,
                sentence!("The name {device} can change when a node reboots", device),
                shared(),
            ));
        }
        _ => {}
    }
    if let Some(nodes) = those(hosts, |facts| facts.is_mountpoint_taken) {
        findings.push(error(
            sentence!("Another file system is mounted at {mountpoint} on {nodes}", mountpoint, nodes),
            sentence!("Unmount it, and remove it from /etc/fstab."),
        ));
    }
    findings
}

/// A disk that has files is never filled, so the server would serve those, which may be an old copy.
fn covered_data(device: &str, mountpoint: &str, hosts: &[RespondingNode<'_>]) -> Option<Finding> {
    let nodes = those(hosts, |facts| {
        facts.disk.as_ref().is_some_and(|disk| disk.has_files)
            && facts.data_at(mountpoint).is_some_and(|it| it.bytes > 0)
    })?;
    Some(loss(
        Loss::HiddenFiles,
        sentence!("The files on {device} would hide the data in {mountpoint} on {nodes}", device, mountpoint, nodes),
        sentence!("To keep using that data, enter an empty disk."),
    ))
}

/// After one node has created the file system, all nodes of the service must read it.
pub(super) fn unshared_disk(device: &str, reports: &[Report]) -> Vec<Finding> {
    let mut findings = disk(device, "", &hosts(reports));
    let needed = reports.iter().filter(|report| report.may_run);
    findings.extend(needed.filter_map(|report| Some(unchecked(&report.node, report.facts.as_ref().err()?))));
    findings
}

/// On any node of the cluster.
pub(super) fn disk_in_use(device: &str, reports: &[Report]) -> Option<Finding> {
    let all: Vec<RespondingNode<'_>> =
        reports.iter().filter_map(|it| Some((&it.node, it.facts.as_ref().ok()?))).collect();
    let nodes = those(&all, |facts| facts.disk.as_ref().is_some_and(|disk| !disk.users.is_empty()))?;
    Some(error(
        sentence!("The disk {device} is in use on {nodes}", device, nodes),
        sentence!("Unmount it, and remove it from /etc/fstab."),
    ))
}

/// Conflicts with the other services of a configuration that contains the new one.
pub(super) fn of_services(conf: &Conf, name: &ServiceName) -> Vec<Finding> {
    let Some(own) = conf.service(name) else { return Vec::new() };
    let used = |service: &Service| start_order(service).into_iter().flat_map(things).collect::<Vec<FootprintItem>>();
    let port_of = |service: &Service| {
        service.checks.iter().find_map(|check| check.port).or(client_checks::defaults(CheckKind::Tcp, &service.tree).1)
    };
    let ours = used(own);
    let own_port = port_of(own);
    let conflict = |other: &Service| {
        let meets = conf.nodes.iter().any(|node| is_allowed(conf, own, node.id) && is_allowed(conf, other, node.id));
        let theirs = used(other);
        let service = other.name.bare();
        let is_taken = |thing: &&FootprintItem| theirs.iter().any(|their| their == *thing || their.collides(thing));
        let things = ours.iter().filter(is_taken).filter_map(|thing| match thing {
            FootprintItem::Disk(device) => Some(device.clone()),
            FootprintItem::Address(address) => Some(address.to_string()),
            FootprintItem::MountPoint { path, .. } if meets => Some(path.clone()),
            FootprintItem::Server { agent, own, .. } if meets && agent == "systemd" => own.first().cloned(),
            FootprintItem::Server { agent, .. } if meets => Some(agent.clone()),
            _ => None,
        });
        let (shared, taken): (Vec<_>, Vec<_>) =
            things.partition(|thing| second_address::is_shared(thing, [own, other]));
        let apart = sentence!("Put the two services in restricted failover domains that have no node in common.");
        match (taken.first(), own_port.filter(|port| meets && shared.is_empty() && port_of(other) == Some(*port))) {
            (Some(thing), _) => Some(error(
                sentence!("The service {service} already uses {thing}", service, thing),
                sentence!(
                    "Each service needs its own IP address and disk. Two services that can run on the same \
                         node must also use different mount points, and different server programs or systemd \
                         units."
                ),
            )),
            (None, Some(port)) => {
                Some(warning(sentence!("The service {service} also uses port {port}", service, port), apart))
            }
            (None, None) => None,
        }
    };
    let others = || conf.services.iter().filter(|other| other.name != *name);
    let taken = probe_port::conflict(services::probe_port::port(&own.tree), others().flat_map(probe_port::ports_of));
    others().filter_map(conflict).take(10).chain(taken.map(|(text, remedy)| error(text, remedy))).collect()
}

/// A service that took over the unit of a replicated database would stop that database.
pub(super) fn of_database_units(conf: &Conf, name: &ServiceName) -> Vec<Finding> {
    let own = servers::all_of(conf).into_iter().filter(|server| server.services.contains(name));
    let refusal = |unit: String| {
        error(
            sentence!("{unit} belongs to a replicated database of this cluster", unit),
            sentence!("Leave this unit out. The cluster already starts and stops it."),
        )
    };
    own.map(|server| server.unit).filter(|unit| unit.starts_with(servers::DATABASE_UNIT_PREFIX)).map(refusal).collect()
}

/// The warnings of cluster.conf about new addresses that clients cannot use, such as a broadcast address.
pub(super) fn of_addresses(before: &str, after: &str) -> Vec<Finding> {
    let unusable = |text: &str| model::conf::load(text).findings.into_iter().filter(|it| it.rule == "address-unusable");
    let known = Vec::from_iter(unusable(before).map(|it| it.text));
    let new = unusable(after).filter(|it| !known.contains(&it.text));
    new.map(|it| Finding { node: None, severity: Severity::Warning, text: it.text, remedy: it.hint, loss: None })
        .collect()
}

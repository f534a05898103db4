//! Joins the groups of all nodes that share an address into one service. The priorities become its failover domain.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use model::conf::Edit;
use model::conf::cluster::connectivity::{NO_TARGETS, TARGETS_MAX};
use model::conf::edit::{ResourceSpec, ServiceSpec};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Sentence;

use super::differences::{self, Difference};
use super::groups::{Address, Group};
use super::targets::Targets;
use super::tracking::{Script, Timing, TrackedCheck};
use crate::ImportedGroup;
use crate::ledger::Ledger;
use crate::specs::{self, attributes, chain, label, resource};

/// VRRP has this many router IDs.
pub const SERVICES_MAX: usize = 255;
/// Stays within the nesting limit of cluster.conf. Addresses do not count, because they are siblings.
const CHAIN_MAX: usize = 50;

/// The groups of one service, with the highest priority first.
type Peers<'g> = Vec<(&'g NodeName, &'g Group)>;

fn join<'g>(groups: &'g [(NodeName, Group)], ledger: &mut Ledger) -> Vec<Peers<'g>> {
    let mut services: Vec<Peers<'g>> = Vec::new();
    for (node, group) in groups {
        let shares_address = |peers: &Peers<'_>| group.addresses.iter().any(|own| peers[0].1.has(own.address));
        let reason = match services.iter().position(shares_address) {
            _ if group.addresses.is_empty() => "it has no address",
            Some(index) if services[index].iter().any(|(peer, _)| *peer == node) => {
                "another instance has the same address"
            }
            None if services.len() == SERVICES_MAX => "the files have too many instances",
            Some(index) => {
                services[index].push((node, group));
                continue;
            }
            None => {
                services.push(vec![(node, group)]);
                continue;
            }
        };
        group.items.iter().for_each(|item| ledger.refused(*item, reason));
    }
    services.iter_mut().for_each(|peers| peers.sort_by_key(|(_, group)| Reverse(group.priority)));
    services
}

/// The edits, and a summary of each service.
pub(super) fn edits(groups: &[(NodeName, Group)], ledger: &mut Ledger) -> (Vec<Edit>, Vec<ImportedGroup>) {
    let services = join(groups, ledger);
    let mut edits = Vec::new();
    let mut imported = Vec::new();
    let mut names = BTreeSet::new();
    for unit in services.iter().flat_map(|peers| units(peers[0].1)).collect::<BTreeSet<&str>>() {
        names.insert(unit.to_lowercase());
        let resources = vec![resource("systemd", attributes([("unit", unit)]))];
        let name = ServiceName::from(format!("service:{unit}"));
        let attributes = attributes([("copies", "all")]);
        edits.push(Edit::AddService { service: ServiceSpec { name, attributes, resources } });
    }
    let mut all_targets = Targets::default();
    let targets = Vec::from_iter(services.iter().map(|peers| all_targets.add(peers.iter().map(|(_, group)| *group))));
    let connectivity = all_targets.edit();
    let if_none = if connectivity.is_some() { NO_TARGETS } else { "" };
    edits.extend(connectivity);
    for (peers, targets) in services.iter().zip(targets) {
        let first = peers[0].1;
        let name = unique_name(&first.name, &mut names);
        let scores: Vec<(&NodeName, i64)> =
            peers.iter().map(|(node, group)| (*node, group.priority.unwrap_or(0))).collect();
        let domain = specs::domain(&name, &scores, first.is_patient);
        let autostart = report(&name, peers, targets.is_some(), ledger);
        let targets = targets.filter(|names| !names.is_empty()).map_or(if_none.to_owned(), |names| names.join(","));
        let (resources, labels) = resources(&name, peers);
        let service = service(&name, first, (autostart, &targets), resources);
        let home = specs::home(&domain);
        let failback = domain.ordered && !domain.nofailback;
        imported.push(ImportedGroup { service: name, home, resources: labels, failback, autostart });
        edits.extend([Edit::AddDomain { domain }, Edit::AddService { service }]);
    }
    (edits, imported)
}

fn units(group: &Group) -> impl Iterator<Item = &str> {
    group
        .tracked
        .keys()
        .filter_map(|tracked| if let TrackedCheck::Unit(unit) = tracked { Some(unit.as_str()) } else { None })
}

/// `taken` has the other names in lower case.
pub(super) fn unique_name(wanted: &str, taken: &mut BTreeSet<String>) -> String {
    let is_plain = |c: &char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let plain: String = wanted.chars().filter(is_plain).take(60).collect();
    let plain = if plain.trim_matches('.').is_empty() { "vrrp".to_owned() } else { plain };
    let mut names = std::iter::once(plain.clone()).chain((2..u32::MAX).map(|number| format!("{plain}-{number}")));
    names.find(|name| taken.insert(name.to_lowercase())).unwrap_or_default()
}

fn service(name: &str, group: &Group, (autostart, targets): (bool, &str), resources: Vec<ResourceSpec>) -> ServiceSpec {
    let needs = Vec::from_iter(units(group)).join(",");
    let attributes = attributes([
        ("autostart", if autostart { "1" } else { "0" }),
        ("domain", name),
        ("recovery", "relocate"),
        ("needs", needs.as_str()),
        ("targets", targets),
    ]);
    ServiceSpec { name: ServiceName::from(format!("service:{name}")), attributes, resources }
}

/// Reports the service, and returns whether it is complete.
fn report(name: &str, peers: &Peers<'_>, has_targets: bool, ledger: &mut Ledger) -> bool {
    let (home, first) = peers[0];
    let mut obstacle: Option<Sentence> =
        (!has_targets).then(|| sentence!("a cluster has at most {limit} connectivity targets", limit = TARGETS_MAX));
    for (node, group) in peers {
        group.items.iter().for_each(|item| ledger.translated(*item, sentence!("service {name}", name)));
        match differences::between(first, group) {
            Difference::None => {}
            Difference::Details => ledger.changed(
                group.items[0],
                sentence!(
                    "the import uses the timing, weights and prefix lengths configured on {home}, and runs \
                         every keepalived check on every node",
                    home
                ),
            ),
            Difference::Substance => {
                let reason = sentence!(
                    "the addresses, checks, scripts or virtual servers on {node} differ from those on {home}",
                    node,
                    home
                );
                group.items.iter().for_each(|item| ledger.refused(*item, &reason));
                obstacle.get_or_insert(reason);
            }
        }
        let has_other_interface =
            |own: &Address| first.address(own.address).is_some_and(|other| other.interface != own.interface);
        if let Some(item) = group.items.first().filter(|_| group.addresses.iter().any(has_other_interface)) {
            ledger.changed(
                *item,
                "the nodes use different network interfaces, so each node chooses the interface from its routing \
                 table",
            );
        }
        obstacle = obstacle
            .or_else(|| group.gaps.first().map(|gap| sentence!("{part} is not translated", part = ledger.text(*gap))));
    }
    if first.tracked.len() + first.hooks.len() > CHAIN_MAX {
        obstacle = Some(sentence!(
            "a service can have at most {limit} resources that start one after the other",
            limit = CHAIN_MAX
        ));
    }
    let place = ledger.place(first.items[0]);
    if peers.len() == 1 {
        let text = sentence!("only {home} has the addresses of {name}, so the service cannot fail over", home, name);
        ledger.report.warning(place, "single-node", text, "import the files of all nodes");
    }
    if let Some(reason) = &obstacle {
        let text = sentence!("{name} does not start: {reason}", name, reason);
        ledger.report.warning(
            place,
            "service-incomplete",
            text,
            "add the missing parts to the service, then enable it",
        );
    }
    obstacle.is_none()
}

/// The tree, and the names in start order. Checks come first, so that a node that fails one never gets the addresses.
fn resources(name: &str, peers: &Peers<'_>) -> (Vec<ResourceSpec>, Vec<String>) {
    let first = peers[0].1;
    let checks = first.tracked.iter().filter_map(|(tracked, timing)| match tracked {
        TrackedCheck::Command(script) => Some((script, *timing)),
        TrackedCheck::Unit(_) | TrackedCheck::Ping(_) => None,
    });
    let checks = checks
        .zip(1_u32..)
        .map(|((script, timing), number)| check_resource(&format!("{name}-check{number}"), script, timing));
    let mut all: Vec<ResourceSpec> = checks.take(CHAIN_MAX).collect();
    if !first.balancer.is_empty() {
        all.push(resource("lvs", attributes([("name", name), ("config", first.balancer.as_str())])));
    }
    let mut addresses: Vec<ResourceSpec> =
        first.addresses.iter().map(|address| address_resource(address, peers)).collect();
    let hooks = first.hooks.iter().zip(1_u32..).take(CHAIN_MAX.saturating_sub(all.len())).map(|(hook, number)| {
        let own = [("on_start", hook.start.as_str()), ("on_stop", hook.stop.as_str()), ("user", hook.user.as_str())];
        command(&format!("{name}-notify{number}"), own)
    });
    // Siblings of the type <ocf> start in document order, after the addresses.
    addresses.extend(hooks);
    let labels = all.iter().chain(&addresses).map(label).collect();
    (chain(all, addresses), labels)
}

fn command<'a>(name: &'a str, parameters: impl IntoIterator<Item = (&'a str, &'a str)>) -> ResourceSpec {
    resource(
        "ocf",
        attributes([("name", name), ("provider", "ricci"), ("type", "command")].into_iter().chain(parameters)),
    )
}

fn check_resource(name: &str, script: &Script, check: Timing) -> ResourceSpec {
    let mut spec = command(name, [("check", script.command.as_str()), ("user", script.user.as_str())]);
    if check.fall > 1 {
        let failures = (check.fall - 1).to_string();
        let window = (check.fall.saturating_mul(check.interval_s)).to_string();
        spec.attributes.extend(attributes([("__max_failures", &*failures), ("__failure_expire_time", &*window)]));
    }
    let timeout = if check.timeout_s > 0 { check.timeout_s.to_string() } else { String::new() };
    let interval = check.interval_s.to_string();
    spec.actions.push(attributes([
        ("name", "status"),
        ("depth", "0"),
        ("interval", &*interval),
        ("timeout", &*timeout),
    ]));
    spec
}

/// If the nodes name different interfaces, each finds its own by the network of the address.
fn address_resource(own: &Address, peers: &Peers<'_>) -> ResourceSpec {
    let mut others = peers.iter().filter_map(|(_, group)| group.address(own.address));
    let interface = if others.all(|other| other.interface == own.interface) { own.interface.as_str() } else { "" };
    let is_alone = own.prefix == if own.address.is_ipv4() { 32 } else { 128 };
    let prefix = if interface.is_empty() && is_alone { String::new() } else { own.prefix.to_string() };
    let address = own.address.to_string();
    if own.label.is_empty() {
        let address = format!("{address}/{prefix}");
        return resource(
            "ip",
            attributes([("address", address.trim_end_matches('/')), ("prefer_interface", interface)]),
        );
    }
    let name = format!("ip-{address}").replace(':', "-");
    let parameters =
        [("ip", &*address), ("cidr_netmask", &*prefix), ("nic", interface), ("iflabel", own.label.as_str())];
    resource("ocf", attributes([("name", name.as_str()), ("type", "IPaddr2")].into_iter().chain(parameters)))
}

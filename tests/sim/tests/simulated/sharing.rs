//! An address, a disk or a volume is never in use on two nodes, whatever the configuration: definitions that several
//! services refer to, references below references, several notations of one address or device, and changes while
//! everything runs. Checked against what agents have started, not against the engines' state.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use model::agents::footprint::{FootprintItem, things};
use model::conf::changes::handover;
use model::conf::load;
use model::conf::services::start_order;
use model::ids::{NodeId, ResourceName, ServiceName};
use sim::conf::from_text;
use sim::rng::Rng;
use sim::sim::{EPOCH_MS, Sim, Task};
use sim::world::params::Params;

const NODES: u32 = 3;
/// Simulated time of one run.
const LIFE_MS: u64 = 120_000;

/// Three resources that only one node may hold, each in its different notations.
const EXCLUSIVE: [&[&str]; 6] = [
    &["<ip address='10.0.0.5'", "<ip address='10.0.0.5/24'", "<ip address='::ffff:10.0.0.5'"],
    &["<ip address='2001:db8::5'", "<ip address='2001:DB8:0::0005/64'"],
    &["<ip address='10.0.0.6/24'"],
    &[
        "<fs name='NAME' fstype='ext4' mountpoint='/srv/NAME' device='/dev/vg-a/lv'",
        "<fs name='NAME' fstype='xfs' mountpoint='/srv/NAME' device='/dev/mapper/vg--a-lv'",
        "<ocf name='NAME' type='Filesystem' directory='/mnt/NAME' device='/dev//vg-a/lv'",
    ],
    &[
        "<fs name='NAME' mountpoint='/srv/NAME' device='UUID=AB-12'",
        "<fs name='NAME' mountpoint='/srv/NAME' device='-U ab-12'",
    ],
    &["<lvm name='NAME' vg_name='data'", "<lvm name='NAME' vg_name='data' lv_name='web'"],
];
const HARMLESS: &[&str] = &[
    "<script name='NAME' file='/etc/init.d/NAME'",
    "<clusterfs name='NAME' fstype='gfs2' mountpoint='/g' device='/dev/g'",
];

/// A random, carelessly written configuration. Most are refused.
fn draw(rng: &mut Rng) -> String {
    let mut text = "<cluster name='sim' config_version='1'><clusternodes>".to_owned();
    let (mut domains, mut resources, mut services) = (String::new(), String::new(), String::new());
    for id in 1..=NODES {
        // Writing to a String cannot fail.
        let _ = write!(
            text,
            "<clusternode name='n{id}' nodeid='{id}'><fence><method name='m'><device name='d'/></method></fence></clusternode>"
        );
        let _ = write!(
            domains,
            "<failoverdomain name='d{id}' ordered='1'><failoverdomainnode name='n{id}' priority='1'/></failoverdomain>"
        );
    }
    let mut references = Vec::new();
    for number in 0..rng.below(4) {
        let (element, reference) = resource(&format!("r{number}"), rng);
        let _ = write!(resources, "{element}/>");
        references.push(reference);
    }
    for number in 0..2 + rng.below(2) {
        let domain = 1 + rng.below(u64::from(NODES));
        let _ = write!(services, "<service name='s{number}' domain='d{domain}' recovery='relocate'>");
        let mut open = Vec::new();
        for place in 0..1 + rng.below(3) {
            let element = match rng.pick(&references).cloned().filter(|_| rng.chance(500)) {
                Some(reference) => reference,
                None => resource(&format!("s{number}x{place}"), rng).0,
            };
            let kind = element[1..].split(' ').next().unwrap().to_owned();
            // Nest the next resource in this one.
            if rng.chance(500) {
                let _ = write!(services, "{element}>");
                open.push(kind);
            } else {
                let _ = write!(services, "{element}/>");
            }
        }
        open.iter().rev().for_each(|kind| services.push_str(&format!("</{kind}>")));
        services.push_str("</service>");
    }
    format!(
        "{text}</clusternodes><fencedevices><fencedevice name='d' agent='fence_ipmilan'/></fencedevices><rm><failoverdomains>\
         {domains}</failoverdomains><resources>{resources}</resources>{services}</rm></cluster>"
    )
}

/// An unclosed element, and a reference to it.
fn resource(name: &str, rng: &mut Rng) -> (String, String) {
    let text = if rng.chance(750) { EXCLUSIVE[rng.index(EXCLUSIVE.len())] } else { HARMLESS };
    let element = text[rng.index(text.len())].replace("NAME", name);
    let kind = element[1..].split(' ').next().unwrap();
    let primary = element.split('\'').nth(1).unwrap();
    let reference = format!("<{kind} ref='{primary}'");
    (element, reference)
}

/// The started resources on each node, and what they occupy.
#[derive(Default)]
struct StartedResources(BTreeMap<(NodeId, ServiceName, ResourceName), Vec<FootprintItem>>);

impl StartedResources {
    /// Updates from the simulation; returns anything that is now in use on two nodes.
    fn follow(&mut self, sim: &Sim) -> Option<String> {
        self.0.retain(|(id, service, resource), _| {
            sim.nodes.get(id).is_some_and(|node| node.running.contains(&(service.clone(), resource.clone())))
        });
        for (id, node) in &sim.nodes {
            for (service, resource) in &node.running {
                let key = (*id, service.clone(), resource.clone());
                if self.0.contains_key(&key) {
                    continue;
                }
                // The most recently started tree is last.
                let trees = node.started.get(service).into_iter().flatten().rev();
                let found = trees.flat_map(start_order::start_order).find(|known| known.name == *resource);
                let taken: Vec<FootprintItem> =
                    found.map(things).unwrap_or_default().into_iter().filter(FootprintItem::is_for_one_node).collect();
                let elsewhere = self.0.iter().find(|((other, _, _), held)| {
                    other != id && taken.iter().any(|thing| held.iter().any(|held| thing.collides(held)))
                });
                if let Some(((other, user, _), _)) = elsewhere {
                    return Some(format!("{service} starts {resource} on n{id} while {user} has it on n{other}"));
                }
                self.0.insert(key, taken);
            }
        }
        None
    }
}

/// Whether the daemon of this node would accept the version now.
fn is_taken(sim: &Sim, node: NodeId, next: &str) -> bool {
    let holds = |service: &ServiceName| {
        let state = sim.daemon(node).and_then(|daemon| daemon.engine.replicated());
        state.and_then(|state| state.services.get(service)).is_some_and(|record| record.owner.is_some())
    };
    let present = &sim.nodes[&node].disk.conf.text;
    load(next).accept_after(present).is_ok() && handover::refused(present, next, holds).is_empty()
}

/// The first `count` generated configurations that satisfy `wanted`.
fn some(count: usize, wanted: impl Fn(&str) -> bool) -> Vec<String> {
    let mut rng = Rng::new(1);
    std::iter::repeat_with(|| draw(&mut rng)).filter(|text| wanted(text)).take(count).collect()
}

/// Runs a cluster that starts with `first` and receives `others` while running. Returns the first resource in use on
/// two nodes, and the number of changes.
fn live(seed: u64, first: &str, others: &[String]) -> (Option<String>, u32) {
    let mut rng = Rng::new(seed);
    let params = Params::draw(false, &mut rng);
    let mut sim = Sim::new(params, rng, engine::law::check, NODES, &from_text(first));
    sim.draw_rates();
    for id in 1..=NODES {
        let delay = sim.rng.below(500);
        sim.later(delay, Task::Boot(NodeId(id)));
    }
    let (mut held, mut version, mut changes) = (StartedResources::default(), 1, 0);
    let mut next = EPOCH_MS + 15_000;
    while sim.now < EPOCH_MS + LIFE_MS {
        sim.step();
        if let Some(wrong) = held.follow(&sim) {
            return (Some(wrong), changes);
        }
        if sim.now < next {
            continue;
        }
        next = sim.now + sim.rng.below(8000);
        match sim.rng.below(8) {
            0 => sim.draw_fault(),
            1 => sim.heal_network(),
            2 | 3 => sim.draw_request(),
            _ => {
                let Some(node) = sim.some_daemon() else { continue };
                let number = format!("config_version='{}'", version + 1);
                let text = others[sim.rng.index(others.len())].replacen("config_version='1'", &number, 1);
                if is_taken(&sim, node, &text) {
                    (version, changes) = (version + 1, changes + 1);
                    sim.offer(node, &from_text(&text));
                }
            }
        }
    }
    (None, changes)
}

#[test]
fn no_accepted_configuration_puts_an_address_disk_or_volume_on_two_nodes() {
    let accepted = some(40, |text| !load(text).has_errors());
    let mut changes = 0;
    for (seed, first) in (0..).zip(&accepted) {
        let (wrong, changed) = live(seed, first, &accepted);
        assert_eq!(wrong, None, "seed {seed}");
        changes += changed;
    }
    assert!(changes > 0, "no configuration changed while the clusters ran");
}

/// An older release may have accepted it, or it may have been copied to the disk.
#[test]
fn active_invalid_configuration_puts_no_resource_on_two_nodes() {
    let accepted = some(20, |text| !load(text).has_errors());
    let refused = some(20, |text| load(text).findings.iter().any(|finding| finding.rule == "shared-by-services"));
    let mut changes = 0;
    for (seed, first) in (0..).zip(&refused) {
        let (wrong, changed) = live(seed, first, &accepted);
        assert_eq!(wrong, None, "seed {seed}");
        changes += changed;
    }
    assert!(changes > 0, "no configuration changed while the clusters ran");
}

#[test]
fn a_disk_on_two_nodes_is_noticed() {
    let disk = |name: &str, device: &str| {
        format!("<service name='{name}'><fs name='{name}' device='{device}' mountpoint='/{name}'/></service>")
    };
    let text = format!(
        "<cluster name='c' config_version='1'><clusternodes><clusternode name='n1' nodeid='1'/><clusternode name='n2' \
         nodeid='2'/></clusternodes><rm>{}{}</rm></cluster>",
        disk("a", "/dev/vg/lv"),
        disk("b", "/dev/mapper/vg-lv")
    );
    let mut sim = Sim::new(Params::calm(false), Rng::calm(), engine::law::check, 2, &from_text(&text));
    let services = load(&text).conf.unwrap().services;
    let mut held = StartedResources::default();
    for (id, service) in (1..).map(NodeId).zip(services) {
        assert_eq!(held.follow(&sim), None);
        let node = sim.nodes.get_mut(&id).unwrap();
        node.running.insert((service.name.clone(), service.tree[0].name.clone()));
        node.started.insert(service.name.clone(), vec![service]);
    }
    assert_eq!(held.follow(&sim).unwrap(), "service:b starts fs:b on n2 while service:a has it on n1");
}

//! Causes that stop nothing now, but will at the next boot, move or fencing.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use model::agents::servers::guard_command;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;
use model::status::{CheckCode, FenceEvidence, FenceState, Hazard};

use super::facts::{Interface, NodeFacts, Peer, ProgramFault, ProgramProblem};
use super::firewall::advice_for_ricci;
use super::{Cause, Cluster, network, word};

const NO_HEARTBEATS: &str = CheckCode::NoHeartbeats.row().name;
const SLOW_FENCE_DEVICE: &str = CheckCode::SlowFenceDevice.row().name;
const SHORT_TOKEN: &str = CheckCode::ShortToken.row().name;
const UNSAFE_FENCING: &str = CheckCode::UnsafeFencing.row().name;
pub(super) const LARGE_PACKETS_LOST: &str = CheckCode::LargePacketsLost.row().name;

/// Those of working members. Other nodes have a more urgent cause, unless it is their MTU.
pub(super) fn causes(cluster: &Cluster<'_>) -> Vec<Cause> {
    let working = Vec::from_iter(cluster.known.iter().filter(|it| it.1.working().is_some()).cloned());
    let mut causes = Vec::from_iter(lacks(&working).filter_map(|(node, lack)| of_lack(node, lack)));
    let evidence = cluster.facts.local.working().and_then(|status| status.evidence.as_ref());
    let methods = evidence.into_iter().flat_map(|it| &it.fencing);
    causes.extend(methods.filter(|method| method.state == FenceState::Silent).map(of_device));
    causes.extend(packet_sizes(&cluster.known));
    causes.extend(not_enabled(&working));
    causes.extend(unchecked(cluster));
    causes.extend(removers(&cluster.known).map(|(cause, _)| cause));
    causes.extend(clones(&cluster.known));
    // Only rgmanager can find these.
    for hazard in evidence
        .into_iter()
        .flat_map(|it| &it.hazards)
        .filter(|it| [NO_HEARTBEATS, SLOW_FENCE_DEVICE, SHORT_TOKEN, UNSAFE_FENCING].contains(&it.code.as_str()))
    {
        let Hazard { code, node, problem, advice, .. } = hazard.clone();
        causes.push(Cause { code, node: Some(node), service: None, problem, advice, command: None, run_on: None });
    }
    causes
}

/// The causes that rgmanager adds to the status. It gathers only the facts that they need.
pub fn hazards(members: &[(NodeName, &NodeFacts)]) -> Vec<Hazard> {
    let of_lacks = lacks(members).filter_map(|(node, lack)| hazard(of_lack(node, lack)?, object_of(lack)));
    let others = packet_sizes(members).into_iter().chain(not_enabled(members));
    let of_removers = removers(members).filter_map(|(cause, interface)| hazard(cause, interface));
    of_lacks.chain(of_removers).chain(others.filter_map(|cause| hazard(cause, ""))).collect()
}

/// A fault of cluster.conf is the same on every node, and is reported for the first one.
fn lacks<'a>(known: &'a [(NodeName, &NodeFacts)]) -> impl Iterator<Item = (&'a NodeName, &'a ProgramProblem)> {
    let all = known.iter().flat_map(|(node, facts)| facts.lacks.iter().map(move |lack| (node, lack)));
    let is_of_conf =
        |it: &ProgramProblem| matches!(it.fault, ProgramFault::Unguarded | ProgramFault::LeavesUnits { .. });
    let mut reported = BTreeSet::new();
    all.filter(move |(_, lack)| !is_of_conf(lack) || reported.insert((&lack.service, object_of(lack))))
}

/// Each cause with its interface.
fn removers<'a>(known: &'a [(NodeName, &NodeFacts)]) -> impl Iterator<Item = (Cause, &'a str)> {
    let all = known.iter().flat_map(|(node, facts)| facts.address_removers.iter().map(move |it| (node, it)));
    all.filter_map(|(node, it)| Some((network::of_remover(node, it)?, it.interface.as_str())))
}

fn hazard(Cause { code, node, problem, advice, command, .. }: Cause, object: &str) -> Option<Hazard> {
    let whole = command.map(|command| Text::from(sentence!("{advice} {command}", advice, command)));
    Some(Hazard { code, node: node?, object: Some(object.to_owned()), problem, advice: whole.unwrap_or(advice) })
}

/// It is part of the key of an accepted risk, so it must stay as it is.
fn object_of(lack: &ProgramProblem) -> &str {
    match lack.fault {
        ProgramFault::Enabled { .. } | ProgramFault::InFstab { .. } => &lack.name,
        ProgramFault::LeavesUnits { .. } => &lack.name,
        ProgramFault::Unguarded => lack.service.as_ref().map_or("", ServiceName::as_str),
        ProgramFault::Masked if lack.service.is_none() => &lack.name,
        _ => "",
    }
}

/// `node` watches `other`, a member whose release sends heartbeats.
pub fn no_heartbeats(node: &NodeName, other: &NodeName, port: u16) -> Hazard {
    let problem = sentence!("{node} receives no heartbeats from {other}, so a failover takes longer.", node, other);
    let advice = sentence!("Allow UDP port {port} from {other} to {node} in all firewalls.", port, other, node);
    Hazard {
        code: NO_HEARTBEATS.to_owned(),
        node: node.clone(),
        object: Some(String::new()),
        problem: problem.into(),
        advice: advice.into(),
    }
}

/// Different MTUs explain lost packets. Otherwise the node that is part of most losses stands for them.
fn packet_sizes(known: &[(NodeName, &NodeFacts)]) -> Vec<Cause> {
    let mut causes = mtus(known);
    let losses = known.iter().flat_map(|(from, facts)| facts.lose_large_packets.iter().map(move |to| [from, to]));
    let losses = Vec::from_iter(losses.filter(|_| causes.is_empty()));
    let of = |node: &NodeName| Vec::from_iter(losses.iter().filter(|pair| pair.contains(&node)).flatten().copied());
    if let Some(node) = losses.iter().flatten().copied().max_by_key(|node| of(node).len()) {
        let others = super::list(BTreeSet::from_iter(of(node).into_iter().filter(|other| *other != node)));
        let problem =
            sentence!("Large packets get lost between {node} and {others}, while small ones arrive.", node, others);
        let advice = sentence!("Compare the MTU of the nodes with that of the switches and tunnels between them.");
        causes.push(Cause::of_node(LARGE_PACKETS_LOST, node, problem).advise(advice));
    }
    causes
}

fn of_lack(node: &NodeName, ProgramProblem { name, service, fault }: &ProgramProblem) -> Option<Cause> {
    let (code, problem, command) = match fault {
        ProgramFault::Missing { command } => {
            ("not-installed", sentence!("{name} is not installed on {node}.", name, node), command.clone())
        }
        ProgramFault::NotExecutable { path } => (
            "agent-not-executable",
            sentence!("{name} is not executable on {node}.", name, node),
            Some(format!("chmod 755 {}", word(path))),
        ),
        ProgramFault::Masked => (
            "unit-masked",
            sentence!("The unit {unit} is masked on {node}.", unit = name, node),
            Some(format!("systemctl unmask {}", word(name))),
        ),
        ProgramFault::Enabled { quadlet } => return Some(enabled(node, name, quadlet.as_deref(), service.as_ref())),
        ProgramFault::Unguarded => return Some(unguarded(node, name, service.as_ref()?)),
        ProgramFault::LeavesUnits { others } => return Some(leaves_units(node, name, others, service.as_ref()?)),
        ProgramFault::InFstab { field } => return Some(in_fstab(node, name, field)),
        ProgramFault::Unknown => return None,
    };
    let problem = match service {
        Some(service) => sentence!("{service} cannot start on {node}. {cause}", service, node, cause = problem),
        None => problem,
    };
    let cause = Cause { service: service.clone(), ..Cause::of_node(code, node, problem) };
    Some(match command {
        Some(command) => cause.run_on(node, command),
        None => cause.advise(sentence!("Install it as on the other nodes.")),
    })
}

/// `unguarded`: the service of the unit, if a guard would help.
fn enabled(node: &NodeName, unit: &str, quadlet: Option<&str>, unguarded: Option<&ServiceName>) -> Cause {
    let problem = sentence!("{node} starts {unit} at boot, so it can run on two nodes.", node, unit);
    let command = match quadlet {
        Some(file) => format!("sed -i '/^WantedBy/d' {} && systemctl daemon-reload", word(file)),
        None => unguarded.map_or_else(|| format!("systemctl disable {}", word(unit)), guard_command),
    };
    Cause::of_node(CheckCode::UnitEnabled.row().name, node, problem).run_on(node, command)
}

fn unguarded(node: &NodeName, unit: &str, service: &ServiceName) -> Cause {
    let name = service.bare();
    let problem = sentence!("{name} has no start guard, so systemd can start {unit} on a second node.", name, unit);
    Cause::of_node(CheckCode::NoStartGuard.row().name, node, problem).run_on(node, guard_command(service))
}

fn leaves_units(node: &NodeName, unit: &str, others: &[String], service: &ServiceName) -> Cause {
    let problem = sentence!(
        "{unit} starts {others} but does not stop them, so they keep running on the old node after a move.",
        unit,
        others = others.join(", ")
    );
    let add = |other| format!("ccs --addsubservice {} systemd {}", word(service.bare()), word(format!("unit={other}")));
    let command = Vec::from_iter(others.iter().map(add)).join(" && ");
    Cause::of_node(CheckCode::LeavesUnits.row().name, node, problem).run_on(node, command)
}

fn in_fstab(node: &NodeName, path: &str, field: &str) -> Cause {
    let problem = sentence!(
        "{node} mounts {path} at boot. If another node runs its service then, that destroys the file system.",
        node,
        path
    );
    let escaped = field.chars().flat_map(|it| r"\/.*+?^$|()[]{}".contains(it).then_some('\\').into_iter().chain([it]));
    let script = word(format!(r"/\s{}(\s|$)/s/^/#/", String::from_iter(escaped)));
    let command = format!("sed -i -E {script} /etc/fstab && systemctl daemon-reload");
    Cause::of_node(CheckCode::MountedAtBoot.row().name, node, problem).run_on(node, command)
}

/// Some administrators start all nodes by hand, so only a difference counts.
fn not_enabled(members: &[(NodeName, &NodeFacts)]) -> Vec<Cause> {
    let Some((other, _)) = members.iter().find(|(_, facts)| facts.starts_at_boot == Some(true)) else {
        return Vec::new();
    };
    let cause = |(node, facts): &(NodeName, &NodeFacts)| {
        let problem = sentence!("Unlike {other}, {node} does not rejoin the cluster after a reboot.", other, node);
        let witness = facts.outline().and_then(|it| it.qdevice.as_ref()).map_or("", |_| " corosync-qdevice");
        Cause::of_node(CheckCode::NotEnabled.row().name, node, problem)
            .run_on(node, format!("systemctl enable corosync rgmanager{witness}"))
    };
    members.iter().filter(|(_, facts)| facts.starts_at_boot == Some(false)).map(cause).collect()
}

/// Guests from a template in which ricci has run. The first of them may keep the key.
fn clones(known: &[(NodeName, &NodeFacts)]) -> Vec<Cause> {
    let cause = |(node, own): &(NodeName, &NodeFacts)| {
        let twins = known
            .iter()
            .filter(|(other, it)| other < node && it.certificate.is_some() && it.certificate == own.certificate);
        let other = twins.map(|(other, _)| other).min()?;
        let problem = sentence!(
            "ricci on {node} has the same key as on {other}, so one can pose as the other. They may be clones.",
            node,
            other
        );
        let advice = sentence!(
            "Create a new key on {node}. Then pair it again in luci, and remove it from ~/.ccs/known_nodes:",
            node
        );
        let command = "rm /var/lib/ricci/certificate.pem /var/lib/ricci/key.pem && systemctl restart ricci";
        Some(Cause::of_node("cloned-key", node, problem).run_on(node, command.to_owned()).advise(advice))
    };
    known.iter().filter_map(cause).collect()
}

/// Members whose faults the diagnosis cannot see.
fn unchecked(cluster: &Cluster<'_>) -> Vec<Cause> {
    let is_online =
        |node| cluster.facts.local.working().and_then(|status| status.node(node)).is_some_and(|it| it.online);
    let cause = |(node, peer): &(NodeName, Peer)| match peer {
        Peer::NoRicci => {
            let problem =
                sentence!("ricci on {node} refuses connections, so the node cannot be checked or configured.", node);
            Some(Cause::of_node("ricci-stopped", node, problem).run_on(node, "systemctl start ricci".to_owned()))
        }
        Peer::NoKey | Peer::OtherKey => None,
        Peer::Facts(facts) if !facts.is_partial => None,
        Peer::Silent | Peer::Filtered => {
            let problem = sentence!("{local} cannot reach ricci on {node}.", local = cluster.local(), node);
            Some(Cause::of_node("not-checked", node, problem).advise(advice_for_ricci(node)))
        }
        Peer::NoFacts | Peer::Facts(_) => {
            let problem = sentence!("{node} was not checked, because its ricci did not report.", node);
            let advice = sentence!(
                "Try again. If it stays so, update ricci there, and open TCP port 11111 for the other nodes."
            );
            Some(Cause::of_node("not-checked", node, problem).advise(advice))
        }
    };
    cluster.facts.peers.iter().filter(|(node, _)| is_online(node)).filter_map(cause).collect()
}

fn of_device(FenceEvidence { node, by, devices: device, .. }: &FenceEvidence) -> Cause {
    let by = by.as_ref().unwrap_or(node);
    let problem = sentence!("{by} may be unable to fence {node}: its last query of {device} failed.", by, node, device);
    let advice =
        sentence!("Check the power, network, address and login of {device}. Then test it on {by}:", device, by);
    Cause::of_node("fence-device-fails", node, problem)
        .run_on(by, format!("fence_node -S -v {}", word(node)))
        .advise(model::status::with_password_advice(device, advice))
}

/// A node drops frames that are larger than its MTU. The most frequent value of a subnet counts, else the lowest.
fn mtus(known: &[(NodeName, &NodeFacts)]) -> Vec<Cause> {
    let mut all = Vec::from_iter(known.iter().filter_map(|(node, facts)| Some((node, facts.interface.as_ref()?))));
    all.sort_by_key(|(node, _)| *node);
    let cause = |&(node, own): &(&NodeName, &Interface)| {
        let near = || all.iter().filter(|(_, other)| other.subnet == own.subnet);
        let count = |mtu: u32| near().filter(|(_, other)| other.mtu == mtu).count();
        let (other, usual) = near().min_by_key(|(_, it)| (Reverse(count(it.mtu)), it.mtu))?;
        let interface = &own.name;
        let mtu = own.mtu;
        let expected = usual.mtu;
        let problem = sentence!(
            "{interface} of {node} has the MTU {mtu}, but {other} in the same subnet has {expected}, so large packets get lost.",
            interface,
            node,
            mtu,
            other,
            expected
        );
        let cause = Cause::of_node(CheckCode::MtuDiffers.row().name, node, problem)
            .run_on(node, format!("ip link set {} mtu {expected}", word(interface)));
        (mtu != expected)
            .then(|| cause.advise(sentence!("Correct the network settings. To change it now, run on {node}:", node)))
    };
    all.iter().filter_map(cause).collect()
}

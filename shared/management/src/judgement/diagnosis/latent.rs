//! Causes that stop nothing now, but will at the next boot, move or fencing.

use std::cmp::Reverse;

use shared::ids::NodeName;
use shared::sentence;

use super::facts::{Interface, Lack, LackFault, SilentDevice};
use super::{Cause, Cluster, word};

/// Those of working members. Other nodes have a more urgent cause, unless it is their MTU.
pub(super) fn causes(cluster: &Cluster<'_>) -> Vec<Cause> {
    let mut causes = Vec::new();
    for (node, facts) in cluster.known.iter().filter(|(_, facts)| facts.working().is_some()) {
        causes.extend(facts.lacks.iter().map(|lack| of_lack(node, lack)));
    }
    for (node, facts) in cluster.known.iter().filter(|(_, facts)| facts.working().is_some()) {
        causes.extend(facts.silent_devices.iter().map(|device| of_device(node, device)));
    }
    causes.extend(mtus(cluster));
    causes
}

fn of_lack(node: &NodeName, Lack { name, service, fault }: &Lack) -> Cause {
    let (code, problem, command) = match fault {
        LackFault::Missing { command } => {
            ("not-installed", sentence!("{name} is not installed on {node}.", name, node), command.clone())
        }
        LackFault::NotExecutable { path } => (
            "agent-not-executable",
            sentence!("{name} is not executable on {node}.", name, node),
            Some(format!("chmod 755 {}", word(path))),
        ),
        LackFault::Masked => (
            "unit-masked",
            sentence!("The unit {unit} is masked on {node}.", unit = name, node),
            Some(format!("systemctl unmask {}", word(name))),
        ),
    };
    let problem = match service {
        Some(service) => sentence!("{service} cannot start on {node}. {cause}", service, node, cause = problem),
        None => problem,
    };
    let cause = Cause { service: service.clone(), ..Cause::of_node(code, node, problem) };
    match command {
        Some(command) => cause.run_on(node, command),
        None => cause.advise(sentence!("Install it as on the other nodes.")),
    }
}

fn of_device(by: &NodeName, SilentDevice { node, device }: &SilentDevice) -> Cause {
    let problem = sentence!("{by} may be unable to fence {node}: its last query of {device} failed.", by, node, device);
    let advice =
        sentence!("Check the power, network, address and login of {device}. Then test it on {by}:", device, by);
    Cause::of_node("fence-device-fails", node, problem)
        .run_on(by, format!("fence_node -S -v {}", word(node)))
        .advise(advice)
}

/// A node drops frames that are larger than its MTU. The most frequent value of a subnet counts, else the lowest.
fn mtus(cluster: &Cluster<'_>) -> Vec<Cause> {
    let mut all =
        Vec::from_iter(cluster.known.iter().filter_map(|(node, facts)| Some((node, facts.interface.as_ref()?))));
    all.sort_by_key(|(node, _)| *node);
    let cause = |&(node, own): &(&NodeName, &Interface)| {
        let near = || all.iter().filter(|(_, other)| other.subnet == own.subnet);
        let count = |mtu: u32| near().filter(|(_, other)| other.mtu == mtu).count();
        let (other, usual) = near().min_by_key(|(_, it)| (Reverse(count(it.mtu)), it.mtu))?;
        let (interface, mtu, expected) = (&own.name, own.mtu, usual.mtu);
        let problem = sentence!(
            "{interface} of {node} has the MTU {mtu}, but {other} in the same subnet has {expected}, so large packets get lost.",
            interface,
            node,
            mtu,
            other,
            expected
        );
        let cause = Cause::of_node("mtu-differs", node, problem)
            .run_on(node, format!("ip link set {} mtu {expected}", word(interface)));
        (mtu != expected)
            .then(|| cause.advise(sentence!("Correct the network settings. To change it now, run on {node}:", node)))
    };
    all.iter().filter_map(cause).collect()
}

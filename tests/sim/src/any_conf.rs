//! Runs a valid cluster.conf whose nodes the simulator can model. Whatever its values are, no member may panic or flood
//! the group, and the invariants must hold. Used by `tests/any_conf.rs` and by the fuzz target `running-conf`.

use engine::law;
use model::conf::types::Conf;
use model::ids::NodeId;

use crate::conf::{Spec, from_text};
use crate::faults::NodeFaultKind;
use crate::rng::Rng;
use crate::sim::Sim;
use crate::world::params::Params;

/// Larger clusters only take longer.
const NODES_MAX: usize = 4;
/// Simulated time after each disturbance: enough to fence a node and to check each resource.
const PAUSE_MS: u64 = 12_000;

/// Every setting that the engine calculates with.
pub const EVERY_NUMBER: &str = r#"<cluster name="sim" config_version="2">
<cman two_node="1" expected_votes="1"/><totem token="3000"/>
<fence_daemon post_join_delay="6" post_fail_delay="1" override_time="3" require_witness="1" witness_timeout="5"/>
<clusternodes>
<clusternode name="n1" nodeid="1"><fence><method name="m"><device name="d" port="a" action="off" delay="2"/>
<device name="d" port="c" action="off" delay="1"/></method></fence></clusternode>
<clusternode name="n2" nodeid="2"><fence><method name="m"><device name="d" port="b"/></method></fence></clusternode>
</clusternodes>
<fencedevices><fencedevice name="d" agent="fence_apc" ip="10.9.0.1" username="a" password="right"/></fencedevices>
<rm central_processing="1" quorum_loss_reboot="60">
<failoverdomains><failoverdomain name="first" ordered="1"><failoverdomainnode name="n1" priority="1"/>
<failoverdomainnode name="n2" priority="2"/></failoverdomain></failoverdomains>
<connectivity interval="2" lost_after="6" hold="5" max_moves="2" window="600">
<target name="gateway" address="10.9.9.1"/></connectivity>
<service name="web" domain="first" priority="2" recovery="restart" max_restarts="2" restart_expire_time="300">
<ip address="10.1.0.1"/>
<script name="a" file="/opt/a" __independent_subtree="1" __max_restarts="2" __restart_expire_time="60"
__max_failures="2" __failure_expire_time="60" __enforce_timeouts="1">
<action name="status" depth="0" interval="5" timeout="10"/><action name="start" timeout="30"/>
<action name="stop" timeout="30"/></script>
</service>
<service name="db" exclusive="2" priority="1" depend="service:web"><script name="b" file="/opt/b"/></service>
</rm></cluster>
"#;

/// Valid configurations, to be changed.
pub fn samples() -> Vec<String> {
    let drawn = (0..40).map(|seed| Spec::draw(&mut Rng::new(seed)));
    let small = drawn.filter(|spec| spec.nodes <= 3 && spec.services.len() <= 4);
    small.map(|spec| spec.render(false).text).chain([EVERY_NUMBER.to_owned()]).collect()
}

/// Starts the cluster and disturbs it. Returns `false` if the checks refuse the text or the simulator has no model of
/// its nodes. Panics if a member panics or an invariant is violated.
pub fn run(text: &str, seed: u64) -> bool {
    let Some(conf) = model::conf::load(text).accept().ok().filter(is_modelled) else { return false };
    let count = u32::try_from(conf.nodes.len()).unwrap_or_default();
    let mut sim = Sim::new(Params::calm(count == 2), Rng::new(seed), law::check, count, &from_text(text));
    (1..=count).for_each(|id| sim.boot(NodeId(id)));
    let lose_a_node: fn(&mut Sim) = |sim| {
        if let Some(node) = sim.some_daemon() {
            sim.strike(node, NodeFaultKind::Power);
        }
    };
    pause(&mut sim);
    for disturb in [Sim::lose_a_resource, Sim::draw_target_fault, Sim::draw_request, lose_a_node, Sim::draw_fault] {
        disturb(&mut sim);
        pause(&mut sim);
    }
    assert!(sim.violation.is_none(), "seed {seed}: {}\n{text}", sim.violation.unwrap_or_default());
    true
}

/// The simulated nodes are n1, n2 and so on, with one vote each. Two settings give up the guarantees.
fn is_modelled(conf: &Conf) -> bool {
    let numbered = (1..).zip(&conf.nodes).all(|(id, node)| node.id.0 == id && node.name.0 == format!("n{id}"));
    let plain_votes = conf.nodes.iter().all(|node| node.votes == 1) && conf.qdevice.is_none();
    let count = conf.nodes.len();
    let is_safe = !conf.fence_daemon.clean_start && !conf.fence_daemon.skip_undefined;
    numbered && plain_votes && is_safe && count <= NODES_MAX && conf.cman.two_node == (count == 2)
}

fn pause(sim: &mut Sim) {
    let until = sim.now + PAUSE_MS;
    // A timer may be due in a million years.
    while sim.violation.is_none() && sim.tasks.keys().next().is_some_and(|(at, _)| *at <= until) {
        sim.step();
    }
    sim.now = until;
}

//! The detectors of a cluster, connected in memory.

use std::collections::BTreeSet;
use std::net::{IpAddr, UdpSocket};
use std::sync::Arc;

use machine::clock::Clock;
use model::detection::fast_detection::Evidence;
use model::ids::{NodeId, Time};
use rustix::event::{EventfdFlags, eventfd};

use super::detector::{BEAT_MS, Detector, Input, Output, Power, View};
use super::packet::{Key, Message, Packet};
use super::{Network, Thread};

struct Cluster {
    now: Time,
    view: View,
    /// By node ID minus 1.
    detectors: Vec<Detector>,
    /// These nodes neither send nor receive.
    silent: BTreeSet<u32>,
    /// Their corosync fails its check.
    unsteady: BTreeSet<u32>,
    off: BTreeSet<u32>,
    outputs: Vec<(u32, Output)>,
}

fn view(nodes: u32, address: &str) -> View {
    let node = |id| {
        format!(
            "<clusternode name='n{id}' nodeid='{id}'><fence><method name='m'><device name='d' port='{id}'/></method>\
             </fence></clusternode>"
        )
    };
    let text = format!(
        "<cluster name='c' config_version='1'><totem token='3000'/><clusternodes>{}</clusternodes>\
         <fencedevices><fencedevice name='d' agent='fence_apc' ip='{address}'/></fencedevices></cluster>",
        (1..=nodes).map(node).collect::<String>()
    );
    let ids: Vec<NodeId> = (1..=nodes).map(NodeId).collect();
    let conf = Arc::new(model::conf::load_view(&text).unwrap());
    View {
        me: NodeId(0),
        conf,
        ring_seq: 5,
        ring: ids.clone(),
        members: ids,
        is_fencing: false,
        is_victim: false,
        disproved: Vec::new(),
    }
}

impl Cluster {
    fn new(nodes: u32) -> Self {
        let mut cluster = Self {
            now: Time(1_000_000),
            view: view(nodes, "a"),
            detectors: (0..nodes).map(|_| Detector::default()).collect(),
            silent: BTreeSet::new(),
            unsteady: BTreeSet::new(),
            off: BTreeSet::new(),
            outputs: Vec::new(),
        };
        cluster.change(|_| {});
        cluster
    }

    /// Every device has reported its node as on.
    fn ready(nodes: u32) -> Self {
        let mut cluster = Self::new(nodes);
        cluster.run(2000);
        assert_eq!(cluster.count(|output| matches!(output, Output::Ready { .. })), nodes as usize);
        assert_eq!(cluster.queries(), nodes as usize);
        cluster.outputs.clear();
        cluster
    }

    fn change(&mut self, change: impl FnOnce(&mut View)) {
        change(&mut self.view);
        for (id, detector) in (1..).zip(&mut self.detectors) {
            detector.take(self.now, Input::View(Some(View { me: NodeId(id), ..self.view.clone() })));
        }
    }

    fn power_off(&mut self, node: u32) {
        self.silent.insert(node);
        self.off.insert(node);
    }

    fn run(&mut self, ms: u64) {
        for _ in 0..ms / BEAT_MS {
            self.now = self.now.plus_ms(BEAT_MS);
            for (_, detector) in (1..).zip(&mut self.detectors).filter(|(id, _)| !self.silent.contains(id)) {
                detector.tick(self.now);
            }
            while (1..=self.view.conf.nodes.len() as u32).filter(|id| self.carry_out(*id)).count() > 0 {}
        }
    }

    fn carry_out(&mut self, id: u32) -> bool {
        let out = std::mem::take(&mut self.detectors[id as usize - 1].out);
        for (to, packet) in out.sends.iter().filter(|(to, _)| !self.silent.contains(&to.0)) {
            // Two links.
            (0..2).for_each(|_| self.detectors[to.0 as usize - 1].receive(self.now, *packet));
        }
        for &output in &out.outputs {
            self.outputs.push((id, output));
            let answer = match output {
                Output::Query { node } => Input::Power(if self.off.contains(&node.0) { Power::Off } else { Power::On }),
                Output::Check(_) => Input::Checked { is_steady: !self.unsteady.contains(&id) },
                _ => continue,
            };
            self.detectors[id as usize - 1].take(self.now, answer);
        }
        !out.sends.is_empty() || !out.outputs.is_empty()
    }

    fn count(&self, is_wanted: impl Fn(&Output) -> bool) -> usize {
        self.outputs.iter().filter(|(_, output)| is_wanted(output)).count()
    }

    fn queries(&self) -> usize {
        self.count(|output| matches!(output, Output::Query { .. }))
    }

    /// Who has forced a gather for whom.
    fn forced_gathers(&self) -> Vec<(u32, u32)> {
        let gather = |(by, output): &(u32, Output)| match output {
            Output::ForceGather { node, .. } => Some((*by, node.0)),
            _ => None,
        };
        self.outputs.iter().filter_map(gather).collect()
    }
}

#[test]
fn one_node_forces_a_gather_once_when_a_silent_node_is_off() {
    for (nodes, failed, by) in [(2, 1, 2), (2, 2, 1), (3, 1, 2), (3, 3, 1), (5, 1, 2), (5, 4, 1)] {
        let mut cluster = Cluster::ready(nodes);
        let at = cluster.now;
        cluster.power_off(failed);
        cluster.run(100);
        assert_eq!(cluster.outputs, []);
        cluster.run(50);
        assert_eq!(cluster.forced_gathers(), [(by, failed)]);
        cluster.run(10_000);
        assert_eq!((cluster.forced_gathers().len(), cluster.queries()), (1, 1));
        let knows = |output: &Output| match output {
            Output::Found(it) | Output::Check(it) => {
                (it.node.0, it.evidence, it.at) == (failed, Evidence::PowerOff, at)
            }
            _ => false,
        };
        assert_eq!(cluster.count(knows), nodes as usize - 1, "every other member is prepared");
    }
}

#[test]
fn pauses_cause_no_forced_gather_and_few_queries() {
    let mut cluster = Cluster::ready(3);
    for pause in 0..200 {
        cluster.silent.insert(2 + pause % 2);
        cluster.run(2000);
        cluster.silent.clear();
        cluster.run(500);
    }
    assert_eq!(cluster.forced_gathers(), []);
    assert!((40..=54).contains(&cluster.queries()), "{} queries in 500 s", cluster.queries());
}

#[test]
fn device_that_reports_the_change_late_is_queried_again() {
    let mut cluster = Cluster::ready(3);
    cluster.silent.insert(3);
    cluster.run(400);
    cluster.off.insert(3);
    cluster.run(200);
    assert_eq!((cluster.forced_gathers(), cluster.queries()), (vec![(1, 3)], 3));
}

#[test]
fn device_that_never_reported_on_is_not_believed_and_rarely_queried() {
    let mut cluster = Cluster::new(2);
    cluster.off.insert(2);
    cluster.run(500_000);
    assert_eq!(cluster.count(|output| *output == Output::NotReady { node: NodeId(2) }), 4);
    cluster.silent.insert(2);
    cluster.run(5000);
    assert_eq!(cluster.forced_gathers(), []);
}

#[test]
fn changed_device_must_report_on_again() {
    let mut cluster = Cluster::ready(3);
    cluster.change(|old| *old = view(3, "b"));
    cluster.power_off(3);
    cluster.run(5000);
    assert_eq!(cluster.forced_gathers(), []);
}

#[test]
fn forced_gather_waits_for_a_paused_member() {
    for (failed, paused, by) in [(1, 3, 2), (3, 2, 1)] {
        let mut cluster = Cluster::ready(5);
        cluster.power_off(failed);
        cluster.silent.insert(paused);
        cluster.run(800);
        assert_eq!(cluster.forced_gathers(), []);
        cluster.silent.remove(&paused);
        cluster.run(300);
        assert_eq!(cluster.forced_gathers(), [(by, failed)]);
    }
}

#[test]
fn no_forced_gather_while_another_corosync_is_not_steady_nor_after_the_token_timeout() {
    let mut cluster = Cluster::ready(5);
    cluster.unsteady.insert(5);
    cluster.power_off(1);
    cluster.run(3000);
    cluster.unsteady.clear();
    cluster.run(3000);
    assert_eq!(cluster.forced_gathers(), []);
}

#[test]
fn confirmations_of_different_rounds_do_not_add_up() {
    let mut cluster = Cluster::ready(4);
    cluster.power_off(1);
    for round in 0..10 {
        cluster.unsteady = [3 + round % 2].into();
        cluster.run(200);
    }
    assert_eq!(cluster.forced_gathers(), []);
}

#[test]
fn two_failures_and_earlier_releases_get_the_usual_timeouts() {
    for (first, second) in [(1, 2), (1, 5), (4, 5)] {
        let mut cluster = Cluster::ready(5);
        cluster.power_off(first);
        cluster.power_off(second);
        cluster.run(10_000);
        assert_eq!(cluster.forced_gathers(), []);
    }
    let mut cluster = Cluster::new(3);
    cluster.silent.insert(3);
    cluster.run(11_000);
    assert_eq!(cluster.count(|output| *output == Output::Unheard { node: NodeId(3) }), 1);
    cluster.power_off(2);
    cluster.run(10_000);
    assert_eq!(cluster.forced_gathers(), []);
}

#[test]
fn announcement_ends_if_the_node_returns_or_the_ring_changes() {
    let endings: [fn(&mut Cluster); 2] = [|it| it.silent.clear(), |it| it.change(|view| view.ring_seq += 1)];
    for end in endings {
        let mut cluster = Cluster::ready(3);
        cluster.unsteady.insert(2);
        cluster.power_off(3);
        cluster.run(400);
        end(&mut cluster);
        cluster.run(50);
        cluster.unsteady.clear();
        cluster.run(3000);
        assert_eq!(cluster.forced_gathers(), []);
    }
}

#[test]
fn no_query_during_fencing_or_after_a_pause_of_the_watcher() {
    let mut cluster = Cluster::ready(2);
    cluster.now = cluster.now.plus_ms(1000);
    cluster.run(1000);
    cluster.change(|view| view.is_fencing = true);
    cluster.power_off(2);
    cluster.run(1000);
    assert_eq!(cluster.queries(), 0);
}

#[test]
fn death_of_corosync_needs_no_device() {
    let mut cluster = Cluster::new(3);
    cluster.detectors[0].report(cluster.now, Message::Died);
    cluster.run(50);
    assert_eq!((cluster.forced_gathers(), cluster.queries()), (vec![(2, 1)], 0));
}

#[test]
fn old_packets_and_reports_to_the_wrong_member_are_ignored() {
    let died = Packet { from: NodeId(3), ring_seq: 5, serial: u64::MAX, message: Message::Died };
    let (replayed, of_old_ring) = (Packet { serial: 1, ..died }, Packet { ring_seq: 4, ..died });
    for (to, packet, forced_gathers) in [(0, replayed, 0), (0, of_old_ring, 0), (1, died, 0), (0, died, 1)] {
        let mut cluster = Cluster::ready(3);
        cluster.detectors[to].receive(cluster.now, packet);
        cluster.run(500);
        assert_eq!(cluster.forced_gathers().len(), forced_gathers, "{packet:?}");
    }
}

#[test]
fn delayed_forced_gather_needs_new_confirmations() {
    let mut cluster = Cluster::ready(3);
    cluster.power_off(3);
    cluster.run(150);
    cluster.unsteady.insert(2);
    cluster.detectors[0].take(cluster.now, Input::Delayed);
    cluster.run(400);
    assert_eq!(cluster.forced_gathers().len(), 1);
    cluster.unsteady.clear();
    cluster.run(400);
    assert_eq!(cluster.forced_gathers().len(), 2);
}

#[test]
fn off_for_a_node_that_is_heard_during_the_query_disqualifies_the_device() {
    let mut cluster = Cluster::ready(2);
    let mut now = cluster.now;
    for _ in 0..3 {
        now = now.plus_ms(BEAT_MS);
        cluster.detectors[0].tick(now);
    }
    assert_eq!(std::mem::take(&mut cluster.detectors[0].out).outputs, [Output::Query { node: NodeId(2) }]);
    cluster.now = now;
    cluster.run(50);
    cluster.off.insert(2);
    cluster.detectors[0].take(cluster.now, Input::Power(Power::Off));
    cluster.run(100);
    cluster.silent.insert(2);
    cluster.run(1000);
    assert_eq!(cluster.forced_gathers(), []);
}

#[test]
fn member_that_has_switched_a_node_off_forces_a_gather_only_if_its_heartbeats_have_ended() {
    for (sends, goes_silent, expected) in [(true, true, vec![(3, 1)]), (true, false, vec![]), (false, true, vec![])] {
        let mut cluster = Cluster::ready(3);
        cluster.change(|view| (view.members, view.is_fencing) = (vec![NodeId(2), NodeId(3)], true));
        let victim = View { me: NodeId(1), members: Vec::new(), is_victim: sends, ..cluster.view.clone() };
        cluster.detectors[0].take(cluster.now, Input::View(Some(victim)));
        let ordered = cluster.now;
        cluster.run(200);
        if goes_silent {
            cluster.power_off(1);
        }
        cluster.detectors[2].take(cluster.now, Input::SwitchedOff { node: NodeId(1), ordered });
        cluster.run(100);
        // A pause after a false report is no evidence.
        cluster.silent.insert(1);
        cluster.run(1000);
        assert_eq!(cluster.forced_gathers(), expected, "{sends} {goes_silent}");
    }
}

#[test]
fn disproved_device_is_not_queried_and_causes_no_forced_gather() {
    let mut cluster = Cluster::ready(3);
    cluster.change(|view| view.disproved = vec![NodeId(3)]);
    cluster.power_off(3);
    cluster.run(2000);
    assert_eq!((cluster.queries(), cluster.forced_gathers()), (0, vec![]));
}

#[test]
fn heartbeats_that_end_later_are_reported_once() {
    let mut cluster = Cluster::ready(3);
    cluster.silent.insert(3);
    cluster.run(25_000);
    assert_eq!(cluster.count(|output| *output == Output::Unheard { node: NodeId(3) }), 1);
}

#[test]
fn signed_packet_counts_only_from_an_address_of_its_sender() {
    let address = |last: u8| IpAddr::from([127, 0, 0, last]);
    let key = Key::derive(b"key").unwrap();
    // node2 has two links. node3 is at 127.0.0.3, and no node at 127.0.0.9.
    for (source, is_believed) in [(9, false), (3, false), (2, true), (22, true)] {
        let mut cluster = Cluster::ready(3);
        let wake = Arc::new(eventfd(0, EventfdFlags::CLOEXEC).unwrap());
        let detector = cluster.detectors.remove(0);
        let mut thread = Thread { clock: Clock::start(), wake, detector, network: None, sockets: [].into() };
        let links = |remote: &[u8]| Vec::from_iter(remote.iter().map(|last| (address(1), address(*last))));
        let routes = [(NodeId(2), links(&[2, 22])), (NodeId(3), links(&[3]))].into();
        thread.use_network(Some(Box::new(Network { key: key.clone(), port: 0, routes })));

        let packet = Packet { from: NodeId(2), ring_seq: 5, serial: u64::MAX, message: Message::Died };
        let target = thread.sockets[&address(1)].local_addr().unwrap();
        UdpSocket::bind((address(source), 0)).unwrap().send_to(&key.seal(packet), target).unwrap();
        thread.wait(thread.clock.now().plus_ms(60_000));
        thread.receive(cluster.now);
        let has_found = thread.detector.out.outputs.iter().any(|output| matches!(output, Output::Found(_)));
        assert_eq!(has_found, is_believed, "127.0.0.{source}");
    }
}

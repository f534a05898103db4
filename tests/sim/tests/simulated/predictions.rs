//! Tests predictions and explanations. Without random faults, every prediction must match the outcome, and every
//! service that is not running must have a check that blocks it.

use std::collections::BTreeMap;

use engine::law;
use engine::{ConfText, Event, KnownFaults, ReplicatedState};
use model::ids::{NodeId, NodeName, ServiceName, Time};
use model::placement::why::{Assumption, NodeEligibility, Prediction};
use model::rhel6_text::ServiceState;
use model::status::{Command, FactKind};
use sim::conf::Spec;
use sim::rng::Rng;
use sim::sim::{Sim, Task};
use sim::world::params::Params;

/// Long enough for any fencing delay in a generated configuration, and for service restarts.
const COURSE_MS: u64 = 200_000;

type ServicePositions = BTreeMap<ServiceName, (ServiceState, Option<NodeId>)>;

fn calm(seed: u64) -> (Sim, Rng, Spec) {
    let mut rng = Rng::new(seed);
    let spec = Spec::draw(&mut rng);
    let mut params = Params::calm(spec.nodes == 2);
    // Fenced nodes stay off until the test powers them on.
    params.reboot_ms = (1_000_000_000, 1_000_000_000);
    let mut sim = Sim::new(params, Rng::calm(), law::check, spec.nodes, &spec.render(false));
    for id in 1..=spec.nodes {
        sim.later(0, Task::Boot(NodeId(id)));
    }
    go_on(&mut sim);
    (sim, rng, spec)
}

fn go_on(sim: &mut Sim) {
    let until = sim.now + COURSE_MS;
    while sim.now < until {
        sim.step();
    }
    assert_eq!(sim.violation, None);
}

fn state(sim: &Sim, on: NodeId) -> &ReplicatedState {
    sim.daemon(on).and_then(|daemon| daemon.engine.replicated()).expect("the member holds the state")
}

/// A service whose owner is lost waits for its recovery, although its record changes only after the fencing.
fn places(state: &ReplicatedState) -> ServicePositions {
    let places = state.services.iter().map(|(name, record)| {
        let is_lost = record.owner.is_some_and(|owner| state.lost.contains_key(&owner));
        let waits = is_lost && record.state != ServiceState::Failed;
        (name.clone(), if waits { (ServiceState::Recoverable, None) } else { (record.state, record.owner) })
    });
    places.collect()
}

fn members(sim: &Sim) -> Vec<NodeId> {
    sim.nodes.keys().copied().filter(|id| sim.daemon(*id).is_some_and(|d| d.engine.is_quorate())).collect()
}

fn predicted(mut now: ServicePositions, prediction: &Prediction) -> ServicePositions {
    for change in &prediction.changes {
        if change.to.0 == ServiceState::Uninitialized {
            now.remove(&change.service);
            continue;
        }
        let owner = change.to.1.as_ref().map(|NodeName(name)| NodeId(name[1..].parse().expect("nodes are n1, n2, …")));
        now.insert(change.service.clone(), (change.to.0, owner));
    }
    now
}

fn draw(rng: &mut Rng, sim: &Sim, at: NodeId) -> Assumption {
    let nodes: Vec<NodeName> = sim.nodes.keys().map(|id| NodeName(format!("n{id}"))).collect();
    let services: Vec<ServiceName> = state(sim, at).services.keys().cloned().collect();
    let node = rng.pick(&nodes).cloned().expect("there are nodes");
    let service = rng.pick(&services).cloned().expect("there are services");
    let to = rng.chance(500).then(|| node.clone());
    let command = match rng.index(9) {
        0 | 1 => return Assumption::NodeLost { node },
        2 => Command::Enable { service, on: to, by_domain: false },
        3 => Command::Enable { service, on: None, by_domain: true },
        4 => Command::Disable { service },
        5 => Command::Stop { service },
        6 => Command::Restart { service },
        _ => Command::Relocate { service, to },
    };
    Assumption::Request { command }
}

/// Applies the assumption to the simulation.
fn carry_out(sim: &mut Sim, at: NodeId, assumption: &Assumption) {
    match assumption {
        Assumption::Request { command } => {
            sim.request(at, command.clone()).expect("the member takes requests");
        }
        Assumption::NodeLost { node } => {
            let id = NodeId(node.0[1..].parse().expect("nodes are n1, n2, …"));
            if sim.nodes[&id].power {
                sim.power_off(id);
            }
        }
        Assumption::ServiceFails { .. } => unreachable!("tested in survival.rs"),
        Assumption::Rebalance => unreachable!("tested in rules.rs"),
        Assumption::Conf { text } => {
            let conf = model::conf::load(text).conf.expect("a drawn configuration is valid");
            let conf = ConfText { version: conf.version, digest: model::conf::digest(text), text: text.clone() };
            sim.offer(at, &conf);
        }
    }
}

/// No service is stopped although its explanation allows it to run.
fn check_explanations(sim: &Sim, at: NodeId) {
    let engine = &sim.daemon(at).expect("it is a member").engine;
    for (name, record) in &state(sim, at).services {
        let explanation = engine.explain(Time(sim.now), name).expect("it is in the state");
        match record.owner {
            None => assert!(
                !engine::why::lets_run(&explanation),
                "{name} is {} and nothing blocks it: {explanation:#?}",
                record.state.name()
            ),
            Some(owner) => {
                let shown = explanation.nodes.iter().find(|node| node.verdict == NodeEligibility::Owner);
                assert_eq!(shown.map(|node| node.node.0.clone()), Some(format!("n{owner}")));
            }
        }
    }
}

#[test]
fn prediction_matches_outcome() {
    let (mut compared, mut refused) = (0, 0);
    for seed in 0..30 {
        let (mut sim, mut rng, _) = calm(seed);
        for round in 0..6 {
            let Some(at) = rng.pick(&members(&sim)).copied() else { break };
            check_explanations(&sim, at);
            let assumption = draw(&mut rng, &sim, at);
            let before = places(state(&sim, at));
            let prediction = sim.daemon(at).expect("a member").engine.predict(Time(sim.now), &assumption);
            let observer = members(&sim).into_iter().find(|id| match &assumption {
                Assumption::NodeLost { node } => node.0 != format!("n{id}"),
                Assumption::Request { .. }
                | Assumption::Conf { .. }
                | Assumption::ServiceFails { .. }
                | Assumption::Rebalance => true,
            });
            let Some(observer) = observer else { break };
            carry_out(&mut sim, at, &assumption);
            go_on(&mut sim);
            if prediction.refused.is_some() {
                refused += 1;
            } else {
                compared += 1;
            }
            let expected = predicted(before, &prediction);
            assert_eq!(
                places(state(&sim, observer)),
                expected,
                "seed {seed}, round {round}, on n{at}: {assumption:?}\n{}",
                prediction.steps.iter().map(|step| format!("  {}\n", step.text)).collect::<String>()
            );
            let off: Vec<NodeId> = sim.nodes.iter().filter(|(_, node)| !node.power).map(|(&id, _)| id).collect();
            for id in off {
                sim.later(0, Task::Boot(id));
            }
            go_on(&mut sim);
        }
    }
    assert!(compared > 80 && refused > 5, "{compared} compared, {refused} refused");
}

#[test]
fn prediction_for_new_configuration_matches_outcome() {
    let (mut compared, mut moved) = (0, 0);
    for seed in 100..120 {
        let (mut sim, mut rng, mut spec) = calm(seed);
        for round in 0..4 {
            let Some(at) = rng.pick(&members(&sim)).copied() else { break };
            for _ in 0..3 {
                spec.change(&mut rng);
            }
            let assumption = Assumption::Conf { text: spec.render(false).text };
            let before = places(state(&sim, at));
            let prediction = sim.daemon(at).expect("a member").engine.predict(Time(sim.now), &assumption);
            assert_eq!(prediction.refused, None, "seed {seed}, round {round}");
            carry_out(&mut sim, at, &assumption);
            go_on(&mut sim);
            compared += 1;
            moved += prediction.changes.len();
            assert_eq!(
                places(state(&sim, at)),
                predicted(before, &prediction),
                "seed {seed}, round {round}, on n{at}: {}\n{}",
                spec.render(false).text,
                prediction.steps.iter().map(|step| format!("  {}\n", step.text)).collect::<String>()
            );
        }
    }
    assert!(compared > 60 && moved > 20, "{compared} compared, {moved} services moved");
}

#[test]
fn prediction_refuses_invalid_configuration() {
    let (sim, _, mut spec) = calm(1);
    let at = members(&sim)[0];
    let ask = |text: String| {
        sim.daemon(at).expect("a member").engine.predict(Time(sim.now), &Assumption::Conf { text }).refused
    };
    let same = ask(spec.render(false).text).expect("the version in force is not newer");
    assert!(same.text.contains("is not newer than the active version"), "{}", same.text);
    spec.version += 1;
    let broken = spec.render(false).text.replace("</cluster>", "");
    let broken = ask(broken).expect("not well formed");
    assert!(broken.text.contains("has errors"), "{}", broken.text);
}

#[test]
fn quorum_prediction_uses_current_expected_votes() {
    let conf = sim::conf::from_text(include_str!("../../../scenarios/conf/five-nodes.conf"));
    let mut params = Params::calm(false);
    params.reboot_ms = (1_000_000_000, 1_000_000_000);
    let mut sim = Sim::new(params, Rng::calm(), law::check, 5, &conf);
    for id in 1..=5 {
        sim.later(0, Task::Boot(NodeId(id)));
    }
    go_on(&mut sim);
    sim.power_off(NodeId(4));
    sim.power_off(NodeId(5));
    go_on(&mut sim);
    let everything_stops = |sim: &Sim| {
        let engine = &sim.daemon(NodeId(1)).expect("n1 is up").engine;
        let prediction = engine.predict(Time(sim.now), &Assumption::NodeLost { node: "n3".into() });
        assert_eq!(prediction.refused, None);
        prediction.steps.iter().any(|step| step.kind == FactKind::QuorumLost)
    };
    assert!(everything_stops(&sim), "two of five votes are not enough");
    // As after `corosync-quorumtool -e 3`.
    let now = Time(sim.now);
    let node = sim.nodes.get_mut(&NodeId(1)).expect("there is n1");
    let event = Event::QuorumChanged {
        ring_seq: node.quorum.0,
        quorate: true,
        votes: Some(3),
        votes_expected: Some(3),
        members: Vec::new(),
    };
    node.daemon.as_mut().expect("n1 is up").engine.handle(now, event);
    assert!(!everything_stops(&sim), "two of three votes are");
}

/// A settled cluster with the given number of nodes.
fn running(nodes: u32, text: &str) -> Sim {
    let mut params = Params::calm(false);
    params.reboot_ms = (1_000_000_000, 1_000_000_000);
    let mut sim = Sim::new(params, Rng::calm(), law::check, nodes, &sim::conf::from_text(text));
    for id in 1..=nodes {
        sim.later(0, Task::Boot(NodeId(id)));
    }
    go_on(&mut sim);
    sim
}

#[test]
fn prediction_accepts_new_version_with_existing_error() {
    let text = include_str!("../../../scenarios/conf/five-nodes.conf");
    let old = text.replacen("</rm>", "<service name=\"old\" domain=\"gone\"/></rm>", 1);
    assert!(model::conf::load(&old).has_errors());
    let sim = running(5, &old);
    let version = model::conf::load(&old).conf.expect("nodes are understood").version;
    let ask = |text: &str| {
        let raised = format!("config_version=\"{}\"", version.0 + 1);
        let text = text.replacen(&format!("config_version=\"{version}\""), &raised, 1);
        sim.daemon(NodeId(1)).expect("n1 is up").engine.predict(Time(sim.now), &Assumption::Conf { text }).refused
    };
    assert_eq!(ask(&old), None);
    let worse = old.replacen("</rm>", "<service name=\"new\" domain=\"gone too\"/></rm>", 1);
    assert!(ask(&worse).is_some_and(|refusal| refusal.text.contains("gone too")));
}

#[test]
fn one_of_two_nodes_is_predicted_quorate_with_quorum_device() {
    let of = |device: &str| {
        format!(
            "<cluster name=\"c\" config_version=\"1\">{device}<clusternodes><clusternode name=\"n1\" nodeid=\"1\"/>\
             <clusternode name=\"n2\" nodeid=\"2\"/></clusternodes><rm/></cluster>"
        )
    };
    let stops = |text: &str, votes: u32, expected: u32| {
        let mut sim = running(2, text);
        let ring_seq = sim.nodes[&NodeId(1)].quorum.0;
        let (votes, votes_expected) = (Some(votes), Some(expected));
        sim.happen(
            NodeId(1),
            Event::QuorumChanged { ring_seq, quorate: true, votes, votes_expected, members: Vec::new() },
        );
        let engine = &sim.daemon(NodeId(1)).expect("n1 is up").engine;
        let prediction = engine.predict(Time(sim.now), &Assumption::NodeLost { node: "n2".into() });
        assert_eq!(prediction.refused, None);
        prediction.steps.iter().any(|step| step.kind == FactKind::QuorumLost)
    };
    assert!(stops(&of(""), 2, 2), "one of two votes is not enough");
    assert!(!stops(&of("<qdevice host=\"witness\"/>"), 3, 3), "two of three votes are");
    assert!(stops(&of("<qdevice host=\"witness\"/>"), 2, 3), "the device has no vote now");
}

#[test]
fn prediction_uses_the_faults_that_the_checks_have_found() {
    let conf = sim::conf::from_text(include_str!("../../../scenarios/conf/five-nodes.conf"));
    let mut sim = Sim::new(Params::calm(false), Rng::calm(), law::check, 5, &conf);
    for id in 1..=5 {
        sim.later(0, Task::Boot(NodeId(id)));
    }
    go_on(&mut sim);
    let web = ServiceName::parse("web");
    let owner = NodeName(format!("n{}", places(state(&sim, NodeId(1)))[&web].1.expect("an owner").0));
    let after = |known: &KnownFaults| {
        let engine = &sim.daemon(NodeId(1)).expect("n1 is up").engine;
        let prediction = engine.predict_with(Time(sim.now), &Assumption::NodeLost { node: owner.clone() }, known);
        let failures = prediction.steps.iter().filter(|step| step.kind == FactKind::ResourceFailed).count();
        (prediction.changes.into_iter().find(|change| change.service == web).expect("a change").to, failures)
    };
    let failing = |nodes: &[NodeName]| KnownFaults {
        starts: nodes.iter().map(|node| ((web.clone(), node.clone()), "a typo".into())).collect(),
        ..KnownFaults::default()
    };
    let ((ServiceState::Started, Some(best)), 0) = after(&KnownFaults::default()) else { panic!("web stays down") };
    let ((ServiceState::Started, Some(next)), 1) = after(&failing(std::slice::from_ref(&best))) else {
        panic!("web is not started on another node")
    };
    assert_ne!(next, best);
    let all = Vec::from_iter((1..=5).map(|id| NodeName(format!("n{id}"))));
    assert_eq!(after(&failing(&all)), ((ServiceState::Stopped, None), 4));
    let silent = KnownFaults { silent: [(owner.clone(), "power".to_owned())].into(), ..KnownFaults::default() };
    assert_eq!(after(&silent).0.0, ServiceState::Recoverable);
}

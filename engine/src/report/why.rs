//! Explains the state of a service: every check of the policy and the law with its result, from the same functions
//! that decide. Read only.

use std::collections::BTreeMap;

use model::conf::types::{Conf, Service};
use model::ids::{NodeId, ServiceName, Time};
use model::placement::rules::Veto;
use model::placement::usage::Usage as _;
use model::placement::why::{
    Explanation, NodeEligibility, NodeExplanation, NodeTargets, RuleKind, TargetMoves, Test, TestOutcome,
};
use model::placement::{NodeRating, RatingContext, RatingLevel, RatingReason, constraints, evaluate};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::status::{Reason, RequestStatus, ServiceStatus};

use crate::engine::Engine;
use crate::policy::next::{NextStep, Wait};
use crate::policy::node_choice::choose_node;
use crate::policy::precedence::Queue;
use crate::policy::services::ServiceView;
use crate::runner::assignment::LocalQuorum;
use crate::state::copies::{CopyState, is_in_domain};
use crate::state::placement::{Load, eligible_nodes, situation};
use crate::state::record::{ServiceRecord, restarts_used};
use crate::state::replicated::{ReplicatedState, node_name};
use crate::state::{dependency, rivals};

impl Engine {
    /// Why a service is in its state, and on its node; `None`: this node does not know the service.
    pub fn explain(&self, now: Time, service: &ServiceName) -> Option<Explanation> {
        let joined = self.joined.as_ref()?;
        let state = &joined.state;
        let conf = &*joined.conf;
        let record = state.services.get(service)?;
        let shown = self.service(state, conf, service, record);
        // A check that the service does not need would be shown as the one that blocks it.
        let mut tests = match conf.starts_without_fencing(service) {
            true => self.tests_without_fencing(state, &shown),
            false => vec![self.quorum_test(), self.fencing_test(state, conf)],
        };
        tests.extend(service_tests(state, conf, service, record, now));
        Some(Explanation {
            service: service.clone(),
            state: shown.state,
            owner: shown.owner,
            reason: shown.reason,
            tests,
            nodes: self.explain_nodes(state, conf, service, record, now),
            target_moves: target_moves(conf, service, record, now),
            next_attempt_s: record.next_attempt().map(|at| at.since_ms(now).div_ceil(1000)),
            waits_for: match self.next_step(now, service) {
                // The test without fencing says that already.
                Some(NextStep::Wait(Wait::Addresses(_)))
                    if matches!(shown.waits_for, Some(Reason::WithoutFencing { .. })) =>
                {
                    None
                }
                Some(NextStep::Wait(wait)) if self.may_decide() => wait.sentence(conf),
                _ => None,
            },
        })
    }

    /// What the policy would do with each service. For the simulator.
    pub fn next_steps(&self, now: Time) -> BTreeMap<ServiceName, NextStep> {
        let names = self.replicated().into_iter().flat_map(|state| state.services.keys());
        names.filter_map(|name| Some((name.clone(), self.next_step(now, name)?))).collect()
    }

    fn next_step(&self, now: Time, name: &ServiceName) -> Option<NextStep> {
        let state = self.replicated()?;
        let conf = self.conf()?;
        let load = Load::of(state, conf).with_reachability(&self.connectivity.members);
        Some(
            ServiceView::new(state, conf, name, state.services.get(name)?, &eligible_nodes(state))
                .next_step(&load, now),
        )
    }

    fn quorum_test(&self) -> Test {
        let quorate = match self.quorum_here() {
            LocalQuorum::Yes => Some(true),
            LocalQuorum::No => Some(false),
            LocalQuorum::Unknown => None,
        };
        let report = self.quorum;
        Test::Quorate {
            quorate,
            votes: report.and_then(|report| report.votes),
            votes_expected: report.and_then(|report| report.votes_expected),
        }
    }

    /// They replace the tests of quorum and fencing.
    fn tests_without_fencing(&self, state: &ReplicatedState, service: &ServiceStatus) -> Vec<Test> {
        let quorum = if state.is_alone { Test::StartedAlone } else { self.quorum_test() };
        let waits_for = service.waits_for.clone().filter(|reason| matches!(reason, Reason::WithoutFencing { .. }));
        std::iter::once(quorum).chain((!service.copies).then_some(Test::WithoutFencing { waits_for })).collect()
    }

    fn fencing_test(&self, state: &ReplicatedState, conf: &Conf) -> Test {
        let waits_for: Vec<_> = state.lost.keys().map(|&id| node_name(conf, id)).collect();
        let awaits_daemon =
            !waits_for.is_empty() && state.lost.iter().all(|(&id, lost)| self.in_grace(id) && !lost.victim);
        Test::AllFenced { waits_for, awaits_daemon }
    }

    fn explain_nodes(
        &self,
        state: &ReplicatedState,
        conf: &Conf,
        name: &ServiceName,
        record: &ServiceRecord,
        now: Time,
    ) -> Vec<NodeExplanation> {
        let Some(service) = conf.service(name) else { return Vec::new() };
        let eligible_nodes = eligible_nodes(state);
        let load = Load::of(state, conf).with_reachability(&self.connectivity.members);
        let retried = ServiceView::new(state, conf, name, record, &eligible_nodes).record_for_retry(now);
        let record = retried.as_ref().unwrap_or(record);
        let online = &self.ring.members;
        let around =
            ExplanationContext { state, conf, service, record, eligible_nodes: &eligible_nodes, load: &load, online };
        let mut nodes: Vec<(NodeId, NodeExplanation)> =
            conf.nodes.iter().map(|node| (node.id, around.explain(node.id))).collect();
        if service.copies {
            return nodes.into_iter().map(|(id, node)| around.explain_copy(id, node)).collect();
        }
        let view = ServiceView::new(state, conf, name, record, &eligible_nodes);
        let mut order = choose_node(&view, service, &load, now);
        for obstacle in if service.skips_fencing { view.dropped_nodes(service, &load) } else { Vec::new() } {
            order.retain(|id| *id != obstacle.node);
            if let Some((_, node)) = nodes.iter_mut().find(|(id, _)| *id == obstacle.node) {
                node.tests.push(Test::WithoutFencing { waits_for: Some(obstacle.reason(conf)) });
            }
        }
        let others = order.iter().filter(|id| record.is_stuck() || record.owner != Some(**id));
        for (rank, id) in (1..).zip(others) {
            if let Some((_, node)) = nodes.iter_mut().find(|(node, _)| node == id) {
                node.verdict = NodeEligibility::Candidate { rank };
            }
        }
        let place = |id: NodeId| order.iter().position(|other| *other == id).unwrap_or(usize::MAX);
        nodes.sort_by_key(|(id, node)| (node.verdict != NodeEligibility::Owner, place(*id), *id));
        nodes.into_iter().map(|(_, node)| node).collect()
    }
}

fn target_moves(conf: &Conf, name: &ServiceName, record: &ServiceRecord, now: Time) -> Option<TargetMoves> {
    let rules = &conf.connectivity;
    let counts = conf.service(name).is_some_and(|service| !conf.targets_of(service).is_empty());
    let moves = record.moves.for_targets.iter().filter(|made| made.at.plus_ms(rules.window_ms) > now).count();
    let moves = u32::try_from(moves).unwrap_or(u32::MAX);
    (counts && moves > 0).then_some(TargetMoves { moves, allowed: rules.max_moves })
}

/// Checks that do not depend on the node, in the order of the law and of `policy::obstacles`.
fn service_tests(
    state: &ReplicatedState,
    conf: &Conf,
    name: &ServiceName,
    record: &ServiceRecord,
    now: Time,
) -> Vec<Test> {
    let mut tests = Vec::new();
    if record.state == ServiceState::Failed
        && let Some(owner) = record.owner
    {
        tests.push(Test::StopFailed { node: node_name(conf, owner) });
    }
    let service = conf.service(name);
    let autostart = service.is_none_or(|service| service.autostart);
    let kept_down = !autostart && !record.enabled_by_hand && record.last_transition.is_none();
    let asked_up = record.order.as_ref().is_some_and(|order| !order.wants_down());
    let down = record.state == ServiceState::Disabled || (record.state == ServiceState::Stopped && kept_down);
    let disabled = down && !asked_up;
    tests.push(Test::Enabled { disabled, autostart });
    tests.push(Test::Frozen { frozen: record.frozen });
    tests.push(Test::Locked { locked: state.locked });
    if let Some(order) = &record.order {
        tests.push(Test::Request {
            request: RequestStatus {
                id: order.request.id.clone(),
                command: order.request.command.clone(),
                origin: order.request.origin.clone(),
                since: order.since,
            },
        });
    } else if record.state == ServiceState::Stopped && record.pause.parked && record.next_attempt().is_none() {
        tests.push(Test::Parked);
    }
    if let Some((&by, _)) = state.members.iter().find(|(_, member)| member.claims.contains_key(name)) {
        tests.push(Test::Claimed { by: node_name(conf, by) });
    }
    if record.owner.is_none()
        && let Some(rival) = rivals::precedes(state, conf, name)
    {
        tests.push(Test::Exclusive { with: vec![rival.service.clone()], rival: Some(rival) });
    }
    let database = state.database(conf, name).filter(|_| record.owner.is_none() && state.lost.is_empty());
    tests.extend(database.and_then(|database| database.waits_for()).map(|why| Test::Database { why }));
    for on in service.into_iter().flat_map(|service| &service.depend) {
        tests.push(Test::Dependency { on: on.clone(), started: dependency::is_started(state, conf, on) });
    }
    tests.extend(
        service
            .into_iter()
            .flat_map(|service| &service.rules.after)
            .map(|other| after_test(state, conf, (name, record), other)),
    );
    if let Some(service) = service.filter(|_| !record.restarts.times.is_empty()) {
        tests.push(Test::Restarts { used: restarts_used(service, record, now), allowed: service.max_restarts });
    }
    if let Some(failure) = &record.failure {
        tests.push(Test::LastFailure { failure: failure.clone() });
    }
    tests
}

fn after_test(
    state: &ReplicatedState,
    conf: &Conf,
    (name, record): (&ServiceName, &ServiceRecord),
    service: &ServiceName,
) -> Test {
    let queue = Queue { state, conf, eligible_nodes: &eligible_nodes(state), load: &Load::of(state, conf) };
    let (outcome, why) = if record.owner.is_some() || !queue.waits_for(name, service) {
        (
            TestOutcome::Passes,
            sentence!(
                "the service is configured to start after {service}, but does not need to wait for it at the moment",
                service
            ),
        )
    } else {
        // Until the other one has a node, a third service may take its place.
        let is_placed = state.services.get(service).is_some_and(|other| other.owner.is_some());
        let outcome = if is_placed { TestOutcome::Blocks } else { TestOutcome::Told };
        (outcome, sentence!("the service is configured to start after {service}, which is still starting", service))
    };
    Test::Rule { rule: RuleKind::After, outcome, why }
}

struct ExplanationContext<'a> {
    state: &'a ReplicatedState,
    conf: &'a Conf,
    service: &'a Service,
    record: &'a ServiceRecord,
    eligible_nodes: &'a [NodeId],
    load: &'a Load<'a>,
    /// Online according to corosync.
    online: &'a [NodeId],
}

impl ExplanationContext<'_> {
    fn explain(&self, id: NodeId) -> NodeExplanation {
        let member = self.state.members.get(&id);
        let mut tests = vec![Test::Member {
            member: member.is_some_and(|member| member.clean),
            leaving: member.is_some_and(|member| member.leaving || member.goodbye),
            online: self.online.contains(&id),
            standby: self.state.standby.contains(&id),
        }];
        // The first check shows why a member takes no services; its failover domain is rated as if it did.
        let mut eligible_nodes = self.eligible_nodes.to_vec();
        if member.is_some_and(|member| member.clean) && !eligible_nodes.contains(&id) {
            eligible_nodes.push(id);
        }
        let situation: RatingContext<'_> = situation(self.record, &eligible_nodes);
        tests.push(Test::Domain { judgement: evaluate(self.conf, self.service, id, situation) });
        let with = self.load.excluded_by(id, self.service);
        let exclusive_matters = self.service.exclusive > 0 || !with.is_empty();
        if exclusive_matters {
            tests.push(Test::Exclusive { with, rival: self.load.rival(id, self.service).cloned() });
        }
        // The copy of an absent node is unknown, and may be the best one.
        let is_known = |test: &Test| member.is_some() || !matches!(test, Test::DatabaseCopy { .. });
        tests.extend(self.load.vetoes(id, self.service).filter_map(Veto::test).filter(is_known));
        tests.extend(constraints::tests(self.conf, self.service, id, self.load));
        let database = self.state.database(self.conf, &self.service.name);
        if member.is_some() && database.is_some_and(|database| database.has_data(id)) {
            tests.push(Test::DatabaseCopy { is_current: true });
        }
        if let Some(node) = self.record.owner.filter(|owner| self.record.is_stuck() && *owner != id) {
            tests.push(Test::StopFailed { node: node_name(self.conf, node) });
        }
        if self.record.round.tried.contains(&id) {
            tests.push(Test::Tried);
        }
        if self.record.round.avoid == Some(id) {
            tests.push(Test::Avoided);
        }
        if self.record.round.prefer == Some(id) {
            tests.push(Test::Wanted);
        }
        let services = u32::try_from(self.load.count_others(id, &self.service.name)).unwrap_or(u32::MAX);
        tests.push(Test::Load { services });
        let owner = self.record.owner == Some(id) && !self.record.is_stuck();
        let verdict = if owner { NodeEligibility::Owner } else { NodeEligibility::MayNot };
        NodeExplanation { node: node_name(self.conf, id), verdict, tests, targets: self.targets(id) }
    }

    /// For `copies="all"`: every node that runs a copy counts as an owner. Load and ratings do not matter.
    fn explain_copy(&self, id: NodeId, mut node: NodeExplanation) -> NodeExplanation {
        node.tests.retain(|test| matches!(test, Test::Member { .. } | Test::Dependency { .. } | Test::Rule { .. }));
        node.targets = None;
        if !is_in_domain(self.conf, &self.service.name, id) {
            node.tests.push(Test::Domain {
                judgement: NodeRating { level: RatingLevel::Illegal, why: RatingReason::Outside },
            });
        }
        if let Some(CopyState::Failed(failure)) = self.record.copies.nodes.get(&id) {
            node.tests.push(Test::LastFailure { failure: failure.clone() });
        }
        if self.record.copies.runs_on(id) {
            node.verdict = NodeEligibility::Owner;
        } else if node.tests.iter().all(|test| test.outcome() != TestOutcome::Blocks) {
            node.verdict = NodeEligibility::Candidate { rank: 1 };
        }
        node
    }

    fn targets(&self, id: NodeId) -> Option<NodeTargets> {
        let reachability = self.load.reachability()?;
        let wanted = self.conf.targets_of(self.service);
        let report = reachability.of(id).iter().filter(|target| wanted.contains(&target.name.as_str()));
        let known = report.clone().count() == wanted.len();
        let lost = report.filter(|target| !target.reached).map(|target| target.name.clone()).collect();
        (!wanted.is_empty()).then_some(NodeTargets { known, lost })
    }
}

/// Whether the service could run on some node: no check fails, and a node can run it.
pub fn lets_run(explanation: &Explanation) -> bool {
    let blocks = |tests: &[Test]| tests.iter().any(|test| test.outcome() == TestOutcome::Blocks);
    !blocks(&explanation.tests)
        && explanation.nodes.iter().any(|node| node.verdict != NodeEligibility::MayNot && !blocks(&node.tests))
}

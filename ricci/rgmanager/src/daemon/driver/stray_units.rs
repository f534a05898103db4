//! Guarded units that may run although the cluster has not started them: their service was disabled, or their guard is
//! new. Once the service has an owner, every other member stops them, and the owner starts the service only after all
//! have confirmed that.
//!
//! The members exchange this in a corosync group of their own, which earlier releases do not join. The recovery of a
//! service that was running does not wait here.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engine::{Event, Operation, Run, RunId};
use machine::systemd::{self, is_needed_by_node};
use model::agents::servers::ConfiguredServer;
use model::ids::{ConfVersion, NodeId, ServiceName};
use model::rhel6_text::ServiceState;
use model::status::{ClusterStatus, with_cause};
use serde::{Deserialize, Serialize};

use super::{BackgroundResult, Driver};
use crate::membership::side_group::{self, GroupEvent, GroupSender};
use crate::resources::run::OCF_ERR_GENERIC;
use crate::resources::without_cluster;

const GROUP: &str = "rgmanager-units";

/// A server may take as long to stop as when its node leaves the cluster.
const ANSWER_LIMIT: Duration = Duration::from_mins(15);

type Units = BTreeSet<String>;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct StopQuery {
    id: String,
    /// The member must have this cluster.conf before it answers.
    version: ConfVersion,
    units: Units,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Message {
    Query(StopQuery),
    /// `running`: the units that did not stop.
    Answer {
        id: String,
        running: Units,
    },
}

/// From a background task.
pub(super) enum StrayEvent {
    Group(GroupEvent<Message>),
    Stopped { unit: String, has_stopped: bool },
    TimedOut { id: String },
}

/// A start on this node that waits.
struct HeldStart {
    query: StopQuery,
    /// The members that have not answered.
    awaited: BTreeSet<NodeId>,
}

#[derive(Default)]
pub(super) struct StrayUnits {
    /// `None` before the first cluster.conf. At that time, the engine's probes find what runs.
    guarded: Option<Units>,
    /// They may run here.
    suspected: Units,
    stopping: Units,
    /// Their stop has failed. The next query repeats it.
    unstopped: Units,
    /// They may run on another node.
    unconfirmed: Units,
    group: GroupSender<Message>,
    members: BTreeSet<NodeId>,
    /// The queries that this node has yet to answer, each with its sender.
    queries: Vec<(NodeId, StopQuery)>,
    held: BTreeMap<ServiceName, HeldStart>,
}

impl StrayUnits {
    /// `permitted`: the units that the cluster may be running here.
    pub(super) fn follow(&mut self, servers: &[ConfiguredServer], permitted: &Units) {
        let guarded = servers.iter().filter(|it| it.is_guarded && !is_needed_by_node(&it.unit));
        let guarded: Units = guarded.map(|server| server.unit.clone()).collect();
        let new = self.guarded.as_ref().map(|before| &(&guarded - before) - permitted).unwrap_or_default();
        self.suspected = &(&self.suspected & &guarded) | &new;
        self.unconfirmed = &(&self.unconfirmed & &guarded) | &new;
        self.unstopped = &self.unstopped & &guarded;
        self.guarded = Some(guarded);
    }

    /// An administrator or a package may start these now.
    pub(super) fn note_free(&mut self, free: &Units) {
        for unit in self.guarded.iter().flat_map(|guarded| free.intersection(guarded)) {
            self.suspected.insert(unit.clone());
            self.unconfirmed.insert(unit.clone());
        }
    }

    fn answer_queries(&mut self, version: ConfVersion) {
        let is_settled = |(_, query): &mut (NodeId, StopQuery)| {
            query.version <= version
                && query.units.is_disjoint(&self.suspected)
                && query.units.is_disjoint(&self.stopping)
        };
        for (_, StopQuery { id, units, .. }) in self.queries.extract_if(.., is_settled) {
            self.group.send(&Message::Answer { id, running: &units & &self.unstopped });
        }
    }
}

impl Driver {
    pub(super) fn join_stray_group(&mut self) {
        if systemd::is_running() {
            let wrap = |event| BackgroundResult::Strays(StrayEvent::Group(event));
            self.tasks.spawn(side_group::stay_in(GROUP, self.beside.clone(), wrap));
        }
    }

    /// `owned`: the units of the services of this node.
    pub(super) fn stop_stray_units(&mut self, status: &ClusterStatus, owned: &Units) {
        let strays = &mut self.strays;
        strays.suspected = &strays.suspected - owned;
        strays.unstopped = &strays.unstopped - owned;
        for service in status.services.iter().filter(|it| it.owner.is_some() && !it.frozen) {
            for unit in self.servers.units.get(&service.name).into_iter().flatten() {
                if service.state == ServiceState::Started && !owned.contains(unit) {
                    strays.unconfirmed.remove(unit);
                }
                if strays.stopping.contains(unit) || !strays.suspected.remove(unit) {
                    continue;
                }
                strays.stopping.insert(unit.clone());
                let runs = self.agents.runs.clone();
                let done = self.beside.clone();
                let unit = unit.clone();
                let allows_leftovers = self.servers.with_leftovers.contains(&service.name);
                self.tasks.spawn(async move {
                    runs.servers().drop_ins.written().await;
                    let result = without_cluster::stop_unit(&runs, &unit, allows_leftovers).await;
                    if let Err(cause) = &result {
                        tracing::error!("cannot stop {unit}, although its service belongs to another node: {cause}");
                    }
                    let event = StrayEvent::Stopped { unit, has_stopped: result.is_ok() };
                    let _ = done.send(BackgroundResult::Strays(event)).await;
                });
            }
        }
    }

    /// After each status.
    pub(super) fn answer_stop_queries(&mut self) {
        // A node that has not joined stops what it finds running before it becomes a member.
        let active = self.conf.text.as_ref().filter(|_| self.engine.replicated().is_some());
        self.strays.answer_queries(active.map_or(ConfVersion(u64::MAX), |conf| conf.version));
    }

    /// Whether a run must wait until the units of its service have stopped on all other members.
    pub(super) fn waits_for_strays(&mut self, run: &Run) -> bool {
        let strays = &mut self.strays;
        if run.operation != Operation::Start {
            if run.operation == Operation::Stop {
                strays.held.remove(&run.service);
            }
            return false;
        }
        if strays.held.contains_key(&run.service) {
            return true;
        }
        let own = self.servers.units.get(&run.service).into_iter().flatten();
        let units: Units =
            own.filter(|it| strays.unconfirmed.contains(*it) || strays.stopping.contains(*it)).cloned().collect();
        if units.is_empty() || strays.members.is_empty() {
            return false;
        }
        let id = uuid::Uuid::new_v4().to_string();
        let version = self.conf.text.as_ref().map(|conf| conf.version).unwrap_or_default();
        let query = StopQuery { id: id.clone(), version, units };
        strays.group.send(&Message::Query(query.clone()));
        strays.held.insert(run.service.clone(), HeldStart { query, awaited: strays.members.clone() });
        let done = self.beside.clone();
        self.tasks.spawn(async move {
            tokio::time::sleep(ANSWER_LIMIT).await;
            let _ = done.send(BackgroundResult::Strays(StrayEvent::TimedOut { id })).await;
        });
        true
    }

    pub(super) fn take_stray_event(&mut self, event: StrayEvent) {
        match event {
            StrayEvent::Group(event) => self.take_stray_group_event(event),
            StrayEvent::Stopped { unit, has_stopped } => {
                self.strays.stopping.remove(&unit);
                self.strays.unstopped.extend((!has_stopped).then_some(unit));
                self.status_changes();
            }
            StrayEvent::TimedOut { id } => {
                let held = self.strays.held.values().find(|held| held.query.id == id);
                if let Some((node, units)) = held.and_then(|it| Some((*it.awaited.first()?, it.query.units.clone()))) {
                    self.fail_held_start(&id, node, &units);
                }
            }
        }
        let ready = Vec::from_iter(self.strays.held.extract_if(.., |_, held| held.awaited.is_empty()));
        for (service, held) in ready {
            let runs = self.take_held_runs(&service);
            // Without them, the start was canceled, and the service may be disabled again.
            self.strays.unconfirmed.retain(|unit| runs.is_empty() || !held.query.units.contains(unit));
            runs.into_iter().for_each(|(id, run)| self.run_agent(id, run));
        }
    }

    fn take_stray_group_event(&mut self, event: GroupEvent<Message>) {
        let strays = &mut self.strays;
        match event {
            GroupEvent::Joined(sender) => strays.group = sender,
            GroupEvent::Members { members, has_newcomers, .. } => {
                strays.members = members.iter().map(|member| member.node).collect();
                strays.queries.retain(|(from, _)| strays.members.contains(from));
                for held in strays.held.values_mut() {
                    held.awaited.retain(|node| strays.members.contains(node));
                    if has_newcomers {
                        strays.group.send(&Message::Query(held.query.clone()));
                    }
                }
            }
            GroupEvent::Message { from, message: Message::Query(query), .. } => {
                strays.suspected.extend(strays.unstopped.extract_if(.., |unit| query.units.contains(unit)));
                strays.queries.retain(|(node, known)| (*node, &known.units) != (from.node, &query.units));
                strays.queries.push((from.node, query));
                self.status_changes();
            }
            GroupEvent::Message { from, message: Message::Answer { id, running }, .. } => {
                if !running.is_empty() {
                    return self.fail_held_start(&id, from.node, &running);
                }
                for held in strays.held.values_mut().filter(|held| held.query.id == id) {
                    held.awaited.remove(&from.node);
                }
            }
            GroupEvent::Unreadable { .. } => {}
            // The waiting starts repeat their queries when this node has joined again.
            GroupEvent::Lost => strays.group = GroupSender::default(),
        }
    }

    fn take_held_runs(&mut self, service: &ServiceName) -> Vec<(RunId, Box<Run>)> {
        let is_held = |run: &Run| run.service == *service && run.operation == Operation::Start;
        self.agents.untimed.extract_if(.., |(_, run)| is_held(run)).collect()
    }

    fn fail_held_start(&mut self, query: &str, node: NodeId, units: &Units) {
        let Some((service, _)) = self.strays.held.extract_if(.., |_, held| held.query.id == query).next() else {
            return;
        };
        let units = Vec::from_iter(units.iter().map(String::as_str)).join(", ");
        let cause = format!("{units} did not stop on {}; stop it there", self.name_of(node));
        for (id, _) in self.take_held_runs(&service) {
            self.happen(Event::RunFinished { id, code: Some(OCF_ERR_GENERIC), output: with_cause("", &cause) });
        }
    }
}

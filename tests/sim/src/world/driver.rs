//! The pure equivalent of the daemon's loop: passes events to a node's engine and simulates the resulting actions.

use std::sync::Arc;

use engine::{
    Action, DoubtCause, Event, ExitReason, FenceId, GroupMember, LeftReason, Message, MethodFinding, Operation, Run,
    RunId,
};
use model::conf::types::{FenceInstance, FenceMethod};
use model::ids::{NodeId, NodeName, Time};
use model::status::{AlarmKind, Answer, Command, Fact, FactKind, FenceDeviceRun};

use crate::checks::outcomes;
use crate::meter::processor_time;
use crate::sim::{MessageDelay, Node, Sim, Task, summary};

/// How long a slow agent takes: longer than a ring takes to form.
const SLOW_MS: u64 = 5000;

impl Sim {
    /// Passes an event to the daemon of a node.
    pub fn happen(&mut self, id: NodeId, event: Event) {
        self.note_end_of_pause(&event);
        let now = self.time_on(id);
        let (before, inherited) = (self.history_of(id), self.inherited(&event));
        let twin = self.daemon(id).filter(|_| self.compares).map(|daemon| (daemon.engine.afresh(), event.clone()));
        let (owners, convalesced) = (self.owners_at_requests(id), outcomes::convalesced(&event));
        let begun = self.meter.is_some().then(processor_time);
        let Some(daemon) = self.daemon_mut(id) else { return };
        let actions = daemon.engine.handle(now, event);
        let timeout = daemon.engine.next_timeout(now);
        if let Some((meter, begun)) = self.meter.as_mut().zip(begun) {
            meter.note(id, processor_time().saturating_sub(begun), before.is_some(), &actions);
        }
        if let Some((twin, event)) = twin {
            self.compare(id, twin, event, (&actions, timeout));
        }
        if self.history_of(id) != before {
            self.enter_history(id, inherited);
        }
        self.note_attempts(id, &actions);
        // With a snapshot, a node applies many messages at once.
        if before.is_some() {
            self.check_outcomes(id, &actions, &owners, convalesced.as_ref());
        }
        let has_switched = actions.iter().any(|action| matches!(action, Action::SwitchConf { .. }));
        for action in actions {
            self.perform(id, action);
        }
        if has_switched && self.daemon(id).is_some() {
            self.follow_watchdog(id, false);
        }
        if let Some(at) = timeout {
            self.arm_timer(id, at);
        }
    }

    fn arm_timer(&mut self, id: NodeId, at: Time) {
        let (now, drift) = (self.time_on(id), self.nodes.get(&id).map_or(0, |node| node.drift_permille));
        let Some(daemon) = self.daemon_mut(id) else { return };
        // An overdue timer fires at once, but the clock still advances.
        let delay = at.since_ms(now).max(1);
        let due = now.0 + delay;
        let pid = daemon.pid;
        if daemon.timer.is_none_or(|timer| timer > due) {
            daemon.timer = Some(due);
            self.later(delay - delay.saturating_mul(drift) / (1000 + drift), Task::Timer(id, pid, due));
        }
    }

    fn perform(&mut self, id: NodeId, action: Action) {
        let Some(pid) = self.daemon(id).map(|daemon| daemon.pid) else { return };
        let Some(action) = self.distort(id, action) else { return };
        self.note_signs(id, &action);
        self.check_voter(id, &action);
        match action {
            Action::JoinGroup => self.join_group(id, pid),
            Action::LeaveGroup => {
                self.cpg.leave(GroupMember { node: id, pid }, LeftReason::Leave);
                self.wake_token(id);
            }
            Action::Multicast(message) => {
                self.check_reasons(id, &message);
                self.multicast(id, *message);
            }
            Action::RunAgent { id: run, run: what } => self.run_agent(id, run, *what),
            Action::AbortRun { id: run } => self.abort_run(id, run),
            Action::FinishConnections { servers, .. } => self.finish_connections(id, servers.instance()),
            Action::EndLingering { instance, .. } => self.end_lingering(id, &instance),
            Action::RunFence { id: fence, victim, method } => self.run_fence(id, fence, &victim, &method),
            Action::QueryGuest { victim, .. } => {
                let delay = self.rng.between(self.params.fence_ms);
                self.later(delay, Task::GuestAnswer { by: id, pid, victim });
            }
            Action::QueryLeave { node, query } => self.query_leave(id, pid, node, query),
            Action::StoreConf { conf } => {
                let stored = !self.full_disks.contains(&id) && !self.suffers("failed-saves");
                let task =
                    Task::ConfStored { node: id, pid, version: conf.version, digest: conf.digest.clone(), stored };
                if let Some(node) = self.nodes.get_mut(&id).filter(|_| stored) {
                    node.disk.stored = Some(conf);
                }
                let slow = if self.slow_disks.contains(&id) { SLOW_MS } else { 0 };
                let delay = slow + self.rng.between(self.params.store_ms);
                self.later(delay, task);
            }
            Action::SwitchConf { conf, reload_corosync: _ } => {
                let before = self.nodes.get(&id).map(|node| node.disk.conf.clone());
                self.switch_conf(id, conf);
                before.iter().for_each(|before| self.follow_node_changes(id, before));
                self.plan_look(id, 0);
            }
            Action::KeepStarted { service, trees } => {
                if let Some(node) = self.nodes.get_mut(&id) {
                    node.started.insert(service.clone(), trees.iter().map(|tree| (**tree).clone()).collect());
                    node.started.retain(|_, trees| !trees.is_empty());
                }
            }
            Action::SaveIntents(intents) => {
                let history = self.history_of(id);
                if let Some(node) = self.nodes.get_mut(&id) {
                    node.disk.intents = Some(intents);
                    node.disk.history = history;
                }
            }
            Action::Answer { id: request, answer } => {
                self.tell(|| match &answer {
                    Answer::Accepted => format!("n{id}: {request} accepted"),
                    Answer::Refused(refusal) => {
                        format!("n{id}: {request} refused: {}. {}", refusal.code.text(), refusal.text)
                    }
                });
                if let Some(asked) = self.asked.get_mut(&request) {
                    asked.accepted = Some(answer == Answer::Accepted);
                    if let (Command::Enable { service, .. }, Answer::Accepted) = (&asked.command, &answer) {
                        let service = service.clone();
                        self.disabled.remove(&self.instance_of(id, &service));
                    }
                }
            }
            Action::Finish { id: request, outcome } => {
                let owner = outcome.owner.as_ref().map(|owner| format!(", on {owner}")).unwrap_or_default();
                let text = if outcome.text.is_empty() { String::new() } else { format!(" ({})", outcome.text) };
                let code = outcome.code;
                self.tell_once(format!("finish {request} {code:?}"), || {
                    format!("{request} ended: {}{owner}{text}", code.text())
                });
                self.mark_finished(id, &request, code);
            }
            Action::AnswerConf { offer, result } => {
                self.tell(|| match &result {
                    model::control_socket::PutConfResult::Accepted { version, .. } => {
                        format!("n{id}: configuration {version} taken")
                    }
                    model::control_socket::PutConfResult::Refused { findings } => format!(
                        "n{id}: configuration refused: {}",
                        findings.first().map(|finding| finding.text.to_string()).unwrap_or_default()
                    ),
                });
                self.open_offers.remove(&offer.0);
            }
            Action::Publish(fact) => self.publish(id, fact),
            Action::Addresses(job) => self.run_address_job(id, pid, *job),
            Action::FeedWatchdog { until } => self.lease_watchdog(id, until),
            Action::Reboot { .. } => {
                self.power_off(id);
                let delay = self.rng.between(self.params.reboot_ms);
                self.later(delay, Task::Boot(id));
            }
            Action::SaveRoster { database, saved } => self.save_roster(id, database, saved),
            Action::RunDatabase { id: job_id, job } => self.run_database(id, job_id, *job),
            Action::ReleaseDatabase { database, was_primary } => self.release_database(id, &database, was_primary),
            Action::AttributeSet { .. } | Action::StatusChanged | Action::ReloadCorosync => {}
            Action::Exit { reason } => self.exit(id, pid, reason),
        }
    }

    fn join_group(&mut self, id: NodeId, pid: u32) {
        if let Some(daemon) = self.daemon_mut(id) {
            daemon.joined = true;
        }
        self.cpg.join(GroupMember { node: id, pid });
        self.wake_token(id);
        let votes = self.cpg.ring(id).map_or(1, |(_, members)| members.len());
        self.plan_quorum(id, u32::try_from(votes).unwrap_or(0));
    }

    /// A multicast by the daemon of a node, or one forged in its name.
    pub fn multicast(&mut self, id: NodeId, message: Message) {
        match self.held.get_mut(&id) {
            Some(MessageDelay::Messages(held)) => return held.push(message),
            Some(held) if matches!(message, Message::Ready { .. }) => {
                return *held = MessageDelay::Messages(vec![message]);
            }
            _ => {}
        }
        if !matches!(message, Message::Beat { .. } | Message::Progress { .. }) {
            (self.messages_sent, self.last_message_at) = (self.messages_sent + 1, self.now);
        }
        self.note(|| format!("  n{id} sends {}", summary(&message)));
        let second = self.now / 1000;
        let (known, count) = self.messages_second;
        self.messages_second = if known == second { (second, count + 1) } else { (second, 1) };
        if count > self.messages_max {
            self.violate(|| format!("more than {count} messages within one second"));
        }
        if let Some(heard) = &mut self.heard {
            heard.push(message.encode());
        }
        self.cpg.multicast(id, Arc::new(message));
        self.wake_token(id);
    }

    pub(crate) fn resume(&mut self, id: NodeId) {
        if let Some(MessageDelay::Messages(held)) = self.held.remove(&id) {
            held.into_iter().for_each(|message| self.multicast(id, message));
        }
    }

    fn wake_token(&mut self, id: NodeId) {
        let delay = self.rng.between(self.params.token_ms);
        self.later(delay, Task::Token(id));
    }

    fn publish(&mut self, id: NodeId, fact: Fact) {
        self.check_target_move(id, &fact);
        self.check_detail(&fact);
        let local = matches!(
            fact.kind,
            FactKind::QuorumLost | FactKind::QuorumRegained | FactKind::DecisionIgnored | FactKind::StoppedForeign
        );
        let Fact { at, text, reason, .. } = fact;
        let because = reason.map(|reason| reason.text()).filter(|reason| !text.contains(reason.as_str()));
        let because = because.map(|reason| format!(" [{reason}]")).unwrap_or_default();
        if local {
            self.tell(|| format!("n{id}: {text}{because}"));
        } else {
            self.tell_once(format!("{at:?} {text}"), || format!("{text}{because}"));
        }
    }

    fn exit(&mut self, id: NodeId, pid: u32, reason: ExitReason) {
        self.tell(|| match &reason {
            ExitReason::Left => format!("n{id}: rgmanager ends, left"),
            ExitReason::Restart => format!("n{id}: rgmanager ends for its successor"),
            ExitReason::CorosyncLost { failed_to_stop } => {
                let failed = failed_to_stop.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(", ");
                let failed = if failed.is_empty() { failed } else { format!("; not stopped: {failed}") };
                format!("n{id}: rgmanager ends, corosync is gone{failed}")
            }
            ExitReason::ConfUnusable { .. } => format!("n{id}: rgmanager ends, its cluster.conf cannot be used"),
        });
        match reason {
            ExitReason::Left => {
                if let Some(node) = self.nodes.get_mut(&id) {
                    node.starts = false;
                    node.has_left = node.daemon.as_ref().is_some_and(|daemon| daemon.engine.has_left_cleanly());
                }
            }
            ExitReason::Restart => {
                let delay = self.rng.between(self.params.start_ms);
                self.later(delay, Task::StartDaemon(id));
            }
            ExitReason::CorosyncLost { .. } => {
                let delay = self.rng.between(self.params.start_ms);
                self.later(delay, Task::StartCorosync(id));
            }
            ExitReason::ConfUnusable { findings } => {
                self.violate(|| format!("n{id} cannot use its configuration: {findings:?}"));
            }
        }
        self.close_watchdog(id, true);
        self.cpg.leave(GroupMember { node: id, pid }, LeftReason::ProcessDown);
        self.drop_daemon(id);
        self.wake_token(id);
    }

    /// Kills the daemon; its resources keep running.
    pub fn kill_daemon(&mut self, id: NodeId) {
        let Some(pid) = self.daemon(id).map(|daemon| daemon.pid) else { return };
        self.tell(|| format!("world: rgmanager of n{id} is killed"));
        self.close_watchdog(id, false);
        self.cpg.leave(GroupMember { node: id, pid }, LeftReason::ProcessDown);
        self.drop_daemon(id);
        self.wake_token(id);
    }

    // Agents.

    fn run_agent(&mut self, id: NodeId, run_id: RunId, run: Run) {
        self.check_run(id, &run);
        self.note_lingering(id, &run);
        if let Some(operations) = &mut self.operations {
            operations.insert((run.resource.name.clone(), run.operation));
        }
        let behaviour = self.behaviour(id, &run);
        if run.operation == Operation::Stop && behaviour != crate::sim::Behaviour::Works {
            self.failed_stops.insert((id, run.instance.clone()));
        }
        let key = self.new_key();
        let agent = self.begin_run(id, run_id, &run, behaviour);
        self.note(|| {
            format!("  n{id} runs {} {} of {}: {behaviour:?}", run.operation.name(), run.resource.name, run.service)
        });
        if run.operation != Operation::Monitor && self.trace.as_ref().is_some_and(|trace| trace.agents) {
            let how = if run.hands_over { " for a move without an outage" } else { "" };
            self.tell(|| format!("n{id}: {} {}{how}", run.operation.name(), run.resource.name));
        }
        let duration = match behaviour {
            crate::sim::Behaviour::Hangs => self.params.timeout_ms,
            crate::sim::Behaviour::Slow | crate::sim::Behaviour::Late => SLOW_MS,
            _ => self.rng.between(self.params.run_ms),
        };
        let effect_at =
            if behaviour == crate::sim::Behaviour::Late { duration } else { self.rng.between((0, duration)) };
        if let Some(daemon) = self.daemon_mut(id) {
            daemon.runs.insert(run_id, key);
        }
        if let Some(node) = self.nodes.get_mut(&id) {
            node.runs.insert(key, agent);
        }
        self.later(effect_at, Task::RunEffect(id, key));
        self.later(duration, Task::RunEnd(id, key));
    }

    fn abort_run(&mut self, id: NodeId, run: RunId) {
        let Some(key) = self.daemon(id).and_then(|daemon| daemon.runs.get(&run).copied()) else { return };
        if let Some(agent) = self.nodes.get_mut(&id).and_then(|node| node.runs.get_mut(&key)) {
            agent.takes_effect = false;
            agent.code = None;
        }
        self.later(0, Task::RunEnd(id, key));
    }

    // Fencing.

    fn run_fence(&mut self, by: NodeId, id: FenceId, victim: &NodeName, method: &FenceMethod) {
        let Some(pid) = self.daemon(by).map(|daemon| daemon.pid) else { return };
        if self.must_skip(by, id.victim, method) {
            self.violate(|| format!("n{by} runs the disproved method {} against {victim}", method.name));
        }
        let broken = self.broken_fences.contains(&None) || self.broken_fences.contains(&Some(id.victim));
        let wrong = method.devices.iter().position(|device| self.is_broken(by, device));
        let lies = self.lying_fences.contains(&None) || self.lying_fences.contains(&Some(id.victim));
        let fails = broken || wrong.is_some() || self.suffers("failed-fences");
        let lies = lies || self.suffers("lying-fences");
        // An agent that reports failure may still have fenced the node.
        let effect = !lies && !fails || (!broken && wrong.is_none() && self.rng.chance(300));
        // The agent itself waits for the delay that its device has.
        let delays = method.devices.iter().flat_map(|device| &device.arguments).filter(|(key, _)| key == "delay");
        let delay: u64 = delays.filter_map(|(_, value)| value.parse::<u32>().ok()).map(u64::from).sum();
        let duration = delay * 1000 + self.rng.between(self.params.fence_ms);
        self.note(|| {
            format!(
                "  n{by} fences {victim} with {}: {}",
                method.name,
                if fails {
                    "fails"
                } else if lies {
                    "lies"
                } else {
                    "works"
                }
            )
        });
        if effect {
            let boots = !self.fences_leave_off && !self.suffers("stays-off");
            let at = self.rng.between(((duration + delay * 1000) / 2, duration));
            let waited_on = self.nodes.get(&by).filter(|_| delay > 0).map(|node| (by, node.boots));
            self.later(at, Task::FenceEffect { victim: id.victim, boots, waited_on });
        }
        // The agent reports success only after the power is off.
        let failed_at = if fails { Some(wrong.unwrap_or(0)) } else { None };
        let devices =
            method.devices.iter().enumerate().map(|(at, device)| (device.device.clone(), Some(at) != failed_at));
        let devices = devices.take(failed_at.map_or(usize::MAX, |at| at + 1)).collect();
        self.later(duration, Task::FenceEnd { by, pid, id, succeeded: !fails, devices });
    }

    pub(crate) fn query_power(&mut self, node: NodeId) {
        let is_broken = self.broken_fences.contains(&None) || self.broken_fences.contains(&Some(node));
        let is_off = self.nodes.get(&node).is_some_and(|node| !node.power);
        let asker = self.nodes.iter().find(|(id, other)| **id != node && other.daemon.is_some() && !other.frozen);
        if let Some((&by, _)) = asker.filter(|_| is_off && !is_broken) {
            self.tell(|| format!("world: the fence device of n{node} reports to n{by} that it is off"));
            self.happen(by, Event::FoundOff { node });
        }
    }

    /// The driver of `by` reports a finding about the first fence method of a node.
    pub(crate) fn find_fault(&mut self, by: NodeId, node: NodeId, cause: Option<DoubtCause>) -> Option<()> {
        let engine = &self.daemon(by)?.engine;
        let target = engine.conf()?.node_by_id(node)?.methods.first()?.target();
        let boot = engine.replicated()?.boot_of(node).cloned();
        self.happen(by, Event::MethodFinding { finding: MethodFinding { node, target, boot, cause } });
        Some(())
    }

    /// The fence device of a running member tells another member that it is off. That member must raise the alarm.
    pub(crate) fn report_false_off(&mut self, node: NodeId) {
        let Some(by) = self.some_daemon() else { return };
        let state = self.daemon(by).and_then(|daemon| daemon.engine.replicated());
        let is_member = state.is_some_and(|state| state.members_with_state().any(|id| id == node));
        if by == node || !is_member || self.find_fault(by, node, Some(DoubtCause::ReportsOff)).is_none() {
            return;
        }
        self.tell(|| format!("world: the fence device of n{node} wrongly reports to n{by} that it is off"));
        let Some(status) = self.daemon(by).map(|daemon| daemon.engine.status(Time(self.now))) else { return };
        if !status.nodes.iter().flat_map(|it| &it.alarms).any(|alarm| alarm.kind == AlarmKind::FenceMethod) {
            self.violate(|| format!("n{by} has no alarm for the fence device of n{node}"));
        }
    }

    /// Whether a member has disproved a method for a lost node, and nobody has ordered a test.
    fn must_skip(&self, by: NodeId, victim: NodeId, method: &FenceMethod) -> bool {
        self.daemon(by).map(|daemon| &daemon.engine).is_some_and(|engine| {
            let is_test = engine.replicated().and_then(|state| state.lost.get(&victim)).is_none_or(|lost| lost.ordered);
            let retries = engine.conf().is_some_and(|conf| conf.fence_daemon.require_witness);
            engine.distrust(victim, method).is_some() && !is_test && !retries
        })
    }

    /// Whether this device fails for the node, because of a wrong password or because the scenario broke it.
    pub(crate) fn is_broken(&self, by: NodeId, device: &FenceInstance) -> bool {
        let said = |node: Option<NodeId>| self.broken_devices.contains(&(node, device.device.clone()));
        device.arguments.iter().any(|(_, value)| value == "wrong") || said(None) || said(Some(by))
    }

    pub(crate) fn fence_effect(&mut self, victim: NodeId, boots: bool, waited_on: Option<(NodeId, u32)>) {
        let lives = |(by, life)| self.nodes.get(&by).is_some_and(|node: &Node| node.power && node.boots == life);
        if !waited_on.is_none_or(lives) {
            return;
        }
        self.power_off(victim);
        if boots {
            let delay = self.rng.between(self.params.reboot_ms);
            self.later(delay, Task::Boot(victim));
        }
    }

    pub(crate) fn fence_end(
        &mut self,
        by: NodeId,
        pid: u32,
        id: FenceId,
        succeeded: bool,
        devices: Vec<(String, bool)>,
    ) {
        if !self.lives(by, pid) {
            return;
        }
        let devices = devices.into_iter().map(|(device, worked)| FenceDeviceRun {
            device,
            agent: "fence_ipmilan".to_owned(),
            code: Some(i32::from(!worked)),
            output: if worked { "Success: Rebooted".to_owned() } else { "ERROR: Unable to login".to_owned() },
            duration_ms: 0,
        });
        let devices = devices.collect();
        self.happen(by, Event::FenceFinished { id, succeeded, devices });
    }
}

//! How the driver finds fence methods that do not act on their node, before they are needed: it queries the power of
//! running members, compares addresses with this machine's management board, and reads the note of an earlier boot.
//! The engine gets the findings.

use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::{DoubtCause, Event, MethodFinding};
use machine::{clock, ticks};
use model::agents::fence_arguments::may_be_false_switch;
use model::conf::types::{Conf, FenceInstance, FenceMethod, Node};
use model::ids::{NodeId, Time};
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind, FenceEvidence, FenceState, FenceVerdict, Prober};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::evidence::Message;
use super::{BackgroundResult, Driver};
use crate::alarms::AlarmSource;
use crate::fast_detection::Power;
use crate::fencing::attempt_note::FenceNote;
use crate::fencing::presence::AFTER_OFF;
use crate::fencing::{own_bmc, warm_up};

/// How often the driver looks for a check that is due. A new member or method waits once, so that the first query of
/// fast failure detection serves both.
const LOOK_EVERY: Duration = Duration::from_secs(2);
const QUERY_EVERY: Duration = Prober::FenceQuery.period();
/// A single failure can be a collision with another query at a device that has one session.
const CONFIRM_AFTER: Duration = Duration::from_secs(20);
/// The pause after a failed query doubles up to this, because failed logins can lock an account.
const PAUSE_MAX: Duration = Duration::from_secs(6 * 3600);
/// A busy node alone does not make a query this slow.
const SLOW_MIN: Duration = Duration::from_secs(7);
const BOARD_EVERY: Duration = Duration::from_secs(3600);
/// How much the clocks of two nodes may differ.
const CLOCKS_MS: u64 = 60_000;

/// The state of the checks.
#[derive(Default)]
pub(super) struct FenceChecks {
    pub(super) due: Option<Instant>,
    watched: Vec<WatchedMethod>,
    /// Cancelled when the query has ended, or to end it.
    query: Option<CancellationToken>,
    /// The configuration that was last compared with the management board, and when.
    board: Option<(Arc<Conf>, Instant)>,
    note: Option<FenceNote>,
}

/// A method of a member that this node would fence first.
struct WatchedMethod {
    node: NodeId,
    method: FenceMethod,
    due: Instant,
    pause: Duration,
    /// Its last query failed.
    is_silent: bool,
    /// The last answer or confirmed failure, with the duration of its query.
    result: Option<(FenceState, Time, Duration)>,
}

impl FenceChecks {
    pub(super) fn new(note: Option<FenceNote>) -> Self {
        Self { due: Some(Instant::now()), note, ..Self::default() }
    }

    /// Whether a query of a silent node would outlast the token timeout. It would gain nothing, and could keep a device
    /// with one session from fencing.
    pub(super) fn is_too_slow(&self, node: NodeId, conf: &Conf) -> bool {
        let limit = Duration::from_millis(conf.totem.token_ms).max(SLOW_MIN);
        let first = self.watched.iter().find(|watched| watched.node == node).and_then(|watched| watched.result);
        first.is_some_and(|(state, _, took)| state == FenceState::Answered && took > limit)
    }

    /// An administrator or a script asks for new answers. A device that has failed keeps its pause.
    pub(super) fn query_again(&mut self) {
        for watched in self.watched.iter_mut().filter(|watched| !watched.is_silent && watched.result.is_some()) {
            watched.due = watched.due.min(Instant::now());
            self.due = Some(watched.due);
        }
    }

    /// Another program has got a different result from the devices of a method. Its failure counts as the first of two.
    pub(super) fn query_now(&mut self, node: NodeId, method: &str, has_answered: bool) {
        for watched in self.watched.iter_mut().filter(|it| it.node == node && it.method.name == method) {
            if !has_answered {
                watched.is_silent = true;
                watched.result = None;
            }
            watched.due = Instant::now();
            self.due = Some(watched.due);
        }
    }

    /// The likely cause of their failure has ended.
    pub(super) fn query_failed_again(&mut self) {
        for watched in self.watched.iter_mut().filter(|watched| watched.is_silent && watched.pause >= QUERY_EVERY) {
            watched.due = watched.due - watched.pause + CONFIRM_AFTER;
            watched.pause = CONFIRM_AFTER;
        }
    }

    pub(super) fn cancel_query(&self) {
        self.query.iter().for_each(CancellationToken::cancel);
    }

    fn take_power(&mut self, node: NodeId, method: &FenceMethod, power: Power, (at, took): (Time, Duration)) {
        for watched in self.watched.iter_mut().filter(|it| it.node == node && it.method == *method) {
            // Fast detection can query again while the same other session lasts.
            if power == Power::Unknown && watched.is_silent && Instant::now() < watched.due {
                continue;
            }
            watched.result = match power {
                Power::On => Some((FenceState::Answered, at, took)),
                Power::Unknown if watched.is_silent => Some((FenceState::Silent, at, took)),
                Power::Off | Power::Unknown => None,
            };
            watched.pause = match power {
                Power::On => QUERY_EVERY,
                // The node has failed or the method is disproved, unless a membership change hid the result.
                Power::Off => LOOK_EVERY * 5,
                // Two members whose queries have collided try again at different times.
                Power::Unknown if !watched.is_silent => CONFIRM_AFTER + CONFIRM_AFTER / 2 * ((node.0 + 1) % 2),
                Power::Unknown => (watched.pause * 2).clamp(QUERY_EVERY, PAUSE_MAX),
            };
            watched.due = Instant::now() + watched.pause;
            watched.is_silent = power == Power::Unknown;
        }
    }

    fn watch(&mut self, methods: Vec<(NodeId, &FenceMethod)>) {
        self.watched.retain(|known| methods.contains(&(known.node, &known.method)));
        for (node, method) in methods {
            if !self.watched.iter().any(|known| known.node == node && known.method == *method) {
                let due = ticks::after(LOOK_EVERY);
                self.watched.push(WatchedMethod {
                    node,
                    method: method.clone(),
                    due,
                    pause: Duration::ZERO,
                    is_silent: false,
                    result: None,
                });
            }
        }
    }
}

impl Driver {
    pub(super) fn check_fence_methods(&mut self) {
        let now = Instant::now();
        self.fence_checks.due = Some(ticks::after(LOOK_EVERY));
        let (Some(conf), Some(state)) = (self.conf.model.clone(), self.engine.replicated()) else { return };
        let me = self.replication.me;
        let is_fencing = !state.lost.is_empty() || !state.by_hand.is_empty();
        let is_watched = |node: &&Node| {
            state.members.contains_key(&node.id) && state.members_with_state().find(|id| *id != node.id) == Some(me)
        };
        let methods = conf.nodes.iter().filter(is_watched).flat_map(|node| node.methods.iter().map(|it| (node.id, it)));
        let is_believed = |node, method| self.engine.distrust(node, method).is_none();
        let methods =
            methods.filter(|(node, method)| !method.power_devices().is_empty() && is_believed(*node, *method));
        let methods = methods.collect();
        self.fence_checks.watch(methods);
        self.report_false_switches();
        self.report_note();
        self.report_sbd();
        self.check_board(&conf, now);
        let is_querying = self.fence_checks.query.as_ref().is_some_and(|query| !query.is_cancelled());
        let due = self.fence_checks.watched.iter().filter(|it| it.due <= now).min_by_key(|it| it.due);
        if let Some(WatchedMethod { node, method, .. }) =
            due.filter(|_| !is_fencing && !is_querying && !self.is_detecting())
        {
            let abort = CancellationToken::new();
            let check = self.check_power(*node, method, abort.clone(), drop);
            self.fence_checks.query = Some(abort);
            self.tasks.spawn(async move {
                check.await;
            });
        }
    }

    pub(super) fn take_power(&mut self, node: NodeId, method: &FenceMethod, power: Power, took: Duration) {
        self.fence_checks.take_power(node, method, power, (self.clock.now(), took));
        self.report_false_switches();
        if self.is_undisturbed() {
            self.share_fence_answers();
        }
    }

    /// The results of this node's queries. A failure that is not confirmed yet is unknown.
    pub(super) fn fence_evidence(&self) -> Vec<FenceEvidence> {
        let evidence = |WatchedMethod { node, method, result, .. }: &WatchedMethod| FenceEvidence {
            node: self.name_of(*node),
            method: method.name.clone(),
            devices: method.device_list(),
            state: result.map_or(FenceState::Unknown, |(state, ..)| state),
            by: Some(self.name_of(self.replication.me)),
            at: result.map(|(_, at, _)| at),
            took_ms: result.map(|(.., took)| clock::millis(took)),
        };
        self.fence_checks.watched.iter().map(evidence).collect()
    }

    /// Up to 0.4.0, agents took a switch with the value 0 for on. A device may have worked only because of that.
    fn report_false_switches(&mut self) {
        let alarms = self.fence_checks.watched.iter().filter(|watched| watched.is_silent).filter_map(|watched| {
            let switches = watched.method.devices.iter().flat_map(|device| &device.arguments);
            let switches = Vec::from_iter(switches.filter(|it| may_be_false_switch(it)).map(|(name, _)| name.as_str()));
            let device = watched.method.device_list();
            let node = self.name_of(watched.node);
            let switches = switches.join(", ");
            let cause = sentence!(
                "Fence device {device} of {node} does not work while these options are turned off: {switches}",
                device,
                node,
                switches
            );
            let remedy = sentence!(
                "Earlier releases turned these fence device options on even if they were set to off. If the \
                     device needs one of them, set that option to 1."
            )
            .with_command(sentence!("Then run:"), format!("fence_node -S -v {node}"));
            (!switches.is_empty()).then(|| Alarm::new(AlarmKind::Other, cause, remedy, self.clock.now()))
        });
        if self.alarms.set(AlarmSource::FenceSwitches, alarms.collect()) {
            self.status_changes();
        }
    }

    /// Queries the power of a node, passes it to `on_power` and cancels `abort`. Returns whether the node kept running
    /// after "off".
    pub(super) fn check_power<F: FnOnce(Power) + Send + 'static>(
        &self,
        node: NodeId,
        method: &FenceMethod,
        abort: CancellationToken,
        on_power: F,
    ) -> impl Future<Output = bool> + Send + use<F> {
        let agents = self.options.fence_agents.clone();
        let done = self.beside.clone();
        let method = method.clone();
        let presence = self.fencing.ring.presence(node, &self.detection.steady);
        let boot = self.engine.replicated().and_then(|state| state.boot_of(node)).cloned();
        async move {
            let begun = Instant::now();
            let power = warm_up::power(&method.power_devices(), &agents, &abort).await;
            let is_answer = !abort.is_cancelled();
            on_power(power);
            abort.cancel();
            let finding = MethodFinding { node, target: method.target(), boot, cause: Some(DoubtCause::ReportsOff) };
            if is_answer {
                let _ = done.send(BackgroundResult::Power { node, method, power, took: begun.elapsed() }).await;
            }
            let Some(presence) = presence.filter(|_| power == Power::Off) else { return false };
            presence.still_runs_after(AFTER_OFF).await && done.send(BackgroundResult::Found(finding)).await.is_ok()
        }
    }

    /// Another program has queried a device. It may have run on another node than the one that would fence, so its result
    /// only makes that node query again.
    pub(super) fn compare_query(
        &mut self,
        agent: &str,
        arguments: &[(String, String)],
        has_answered: bool,
        reply: oneshot::Sender<()>,
    ) {
        let is_device = |device: &FenceInstance| device.agent == agent && device.query_arguments() == arguments;
        let uses_device = |answer: &&FenceEvidence| {
            let methods = self.conf.model.iter().filter_map(|conf| conf.node(&answer.node)).flat_map(|it| &it.methods);
            methods.filter(|it| it.name == answer.method).any(|it| it.power_devices().iter().any(is_device))
        };
        let expected = if has_answered { FenceState::Answered } else { FenceState::Silent };
        let differing = self.evidence.ledger.fence_answers().filter(|it| it.state != expected).filter(uses_device);
        let differing: Vec<FenceEvidence> = differing.cloned().collect();
        for FenceEvidence { node, method, .. } in differing.clone() {
            self.share(Message::QueryDevice { node, method, has_answered });
        }
        self.await_new_answers(differing, reply);
    }

    /// Another program has got "off" from a device.
    pub(super) fn verify_off(
        &mut self,
        agent: &str,
        arguments: &[(String, String)],
        reply: oneshot::Sender<Option<Sentence>>,
    ) {
        let is_device = |device: &FenceInstance| device.agent == agent && device.query_arguments() == arguments;
        let nodes = self.conf.model.iter().flat_map(|conf| &conf.nodes);
        let found = nodes
            .filter(|node| self.fencing.ring.presence(node.id, &self.detection.steady).is_some())
            .find_map(|node| Some((node, node.methods.iter().find(|it| it.devices.iter().any(is_device))?)));
        // Fencing must get the device.
        let is_fencing =
            self.engine.replicated().is_some_and(|state| state.lost.values().any(|it| it.running.is_some()));
        let Some((node, method)) = found.filter(|_| !is_fencing) else { return drop(reply.send(None)) };
        let devices = method.device_list();
        let name = &node.name;
        let why = sentence!("{devices} reported {node} as off while it was running", devices, node = name);
        let check = self.check_power(node.id, method, CancellationToken::new(), drop);
        self.tasks.spawn(async move { drop(reply.send(check.await.then_some(why))) });
    }

    fn check_board(&mut self, conf: &Arc<Conf>, now: Instant) {
        let is_fresh = |(known, at): &(Arc<Conf>, Instant)| Arc::ptr_eq(known, conf) && now < *at + BOARD_EVERY;
        if self.fence_checks.board.as_ref().is_some_and(is_fresh) {
            return;
        }
        self.fence_checks.board = Some((Arc::clone(conf), now));
        let root = self.options.root.clone();
        let conf = Arc::clone(conf);
        let me = self.replication.me;
        let done = self.beside.clone();
        self.tasks.spawn(async move {
            for finding in own_bmc::check(&root, &conf, me).await {
                let _ = done.send(BackgroundResult::Found(finding)).await;
            }
        });
    }

    /// `fence_sbd` reports success even if no daemon reads its message, so the other members must know in advance.
    pub(super) fn report_sbd(&mut self) {
        for finding in self.engine.sbd_findings(!self.alarms.is_sbd_unarmed()) {
            self.happen(Event::MethodFinding { finding });
        }
    }

    /// The loser of a race between two halves also goes down while it fences.
    fn report_note(&mut self) {
        let Some(FenceNote { at, victim, target, is_race, .. }) = self.fence_checks.note.take() else { return };
        let proofs = self.engine.replicated().and_then(|state| state.proofs.get(&self.replication.me));
        let was_fenced = proofs.into_iter().flat_map(|proofs| proofs.values()).any(|proof| {
            matches!(proof.verdict, FenceVerdict::Claimed | FenceVerdict::Proven) && proof.at.plus_ms(CLOCKS_MS) >= at
        });
        if !(is_race && was_fenced) {
            let finding = MethodFinding { node: victim, target, boot: None, cause: Some(DoubtCause::FencerWentDown) };
            self.happen(Event::MethodFinding { finding });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_for_new_answers_does_not_repeat_a_failed_login() {
        let (mut checks, method) = (FenceChecks::default(), FenceMethod { name: "power".into(), devices: Vec::new() });
        checks.watch(vec![(NodeId(1), &method)]);
        for (power, is_repeated) in [(Power::On, true), (Power::Unknown, false), (Power::Unknown, false)] {
            checks.watched[0].due = Instant::now();
            checks.take_power(NodeId(1), &method, power, (Time(0), Duration::ZERO));
            let planned = checks.watched[0].due;
            checks.query_again();
            assert_eq!(checks.watched[0].due < planned, is_repeated);
        }
    }
}

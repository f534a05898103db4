//! How the driver serves fast failure detection: it reports the cluster to the detector, and carries out its outputs
//! with the fence agents, the engine and corosync.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use engine::Event;
use model::conf::cluster::corosync::consensus_ms;
use model::detection::fast_detection::{self, Detection, Evidence};
use model::ids::{NodeId, NodeName};
use model::sentence;
use model::status::{Fact, FactDetail, FactKind, LossDetail, Subject};
use node::corosync::forced_gather::{self, ForcedGather, GatherOutcome};
use node::corosync::{LastToken, monitor};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::{COROSYNC_DEADLINE, Driver};
use crate::fast_detection::{Failure, Heartbeats, Input, Network, Output, Power, View};
use crate::fencing::warm_up;

/// No forced gather this close to the token timeout: corosync could begin the change itself between check and request.
/// The arrival of the token is known only to 100 ms.
const TOKEN_MARGIN: Duration = Duration::from_millis(300);
/// A later answer is of no use.
const CHECK_DEADLINE: Duration = Duration::from_secs(1);
const RESTORE_PAUSE: Duration = Duration::from_millis(500);
/// How long a quorum device can delay the report of a loss.
pub(super) const QDEVICE_MS: u64 = 30_000;
const LOSS_MARGIN_MS: u64 = 1000;

/// The driver's part of fast failure detection.
pub(super) struct FastDetection {
    heartbeats: Heartbeats,
    /// Written by the thread that samples the token.
    pub(super) steady: Arc<Mutex<Option<LastToken>>>,
    /// The sequence number and the nodes.
    pub(super) ring: Option<(u64, Vec<NodeId>)>,
    view: Option<View>,
    /// The watched members whose heartbeats do not arrive.
    pub(super) unheard: Vec<NodeId>,
    /// Cancelled when the query has ended, or to end it.
    query: Option<CancellationToken>,
    failure: Option<Failure>,
    /// Completes when the death of corosync has been reported.
    pub(super) last_report: Option<oneshot::Receiver<()>>,
}

impl FastDetection {
    pub(super) fn new(heartbeats: Heartbeats) -> Self {
        Self {
            heartbeats,
            steady: Arc::default(),
            ring: None,
            view: None,
            unheard: Vec::new(),
            query: None,
            failure: None,
            last_report: None,
        }
    }

    /// Called before fencing begins, because some devices accept only one session.
    pub(super) fn cancel_query(&self) {
        self.query.iter().for_each(CancellationToken::cancel);
    }

    pub(super) fn corosync_lost(&mut self) {
        self.last_report = Some(self.heartbeats.corosync_lost());
    }
}

impl Driver {
    /// Called after every event.
    pub(super) fn follow_view(&mut self) {
        let view = self.view();
        let is_same = match (&view, &self.detection.view) {
            (Some(new), Some(old)) => {
                Arc::ptr_eq(&new.conf, &old.conf)
                    && (new.ring_seq, &new.members, new.is_fencing) == (old.ring_seq, &old.members, old.is_fencing)
                    && (&new.disproved, new.is_victim) == (&old.disproved, old.is_victim)
            }
            (new, old) => new.is_none() && old.is_none(),
        };
        if !is_same {
            let same_ring = view
                .as_ref()
                .filter(|new| self.detection.view.as_ref().is_some_and(|old| old.ring_seq == new.ring_seq));
            self.detection.unheard.retain(|node| same_ring.is_some_and(|view| view.watcher_of(*node) == Some(view.me)));
            self.detection.view.clone_from(&view);
            self.detection.heartbeats.tell(Input::View(view));
        }
    }

    fn view(&self) -> Option<View> {
        let conf = self.conf.model.clone().filter(|conf| fast_detection::is_on(conf))?;
        let me = self.connection.handle.as_ref()?.local().node;
        let (ring_seq, ring) = self.detection.ring.clone()?;
        let Some(state) = self.engine.replicated() else {
            // A member that is marked for fencing discards its state.
            let before = self.detection.view.clone().filter(|view| view.ring_seq == ring_seq)?;
            return Some(View { members: Vec::new(), is_victim: true, ..before });
        };
        let is_fencing = !state.lost.is_empty() || !state.by_hand.is_empty();
        let is_victim = state.by_hand.contains_key(&me);
        let disproved = ring.iter().copied().filter(|node| !self.engine.believes_power_status(*node)).collect();
        let members = state.members_with_state().collect();
        Some(View { me, conf, ring_seq, ring, members, is_fencing, is_victim, disproved })
    }

    /// For a fence method that begins now: reports to the detector that it has switched the node off.
    pub(super) fn on_switched_off(&self, node: NodeId) -> Box<dyn Fn() + Send + Sync> {
        let heartbeats = self.detection.heartbeats.clone();
        let ordered = self.clock.now();
        Box::new(move || heartbeats.tell(Input::SwitchedOff { node, ordered }))
    }

    /// Called with every count of the votes: after a membership change or a reload, and regularly with a quorum device.
    pub(super) fn follow_links(&mut self) {
        let conf = self.conf.model.as_deref().filter(|conf| fast_detection::is_on(conf));
        let heartbeats = self.detection.heartbeats.clone();
        let Some(port) = conf.and_then(fast_detection::heartbeat_port) else { return heartbeats.use_network(None) };
        let key = self.options.paths.corosync_key();
        self.tasks.spawn(async move {
            let key = machine::atomic_files::off_loop(move || std::fs::read(key)).await;
            match (key, monitor::link_status(COROSYNC_DEADLINE).await) {
                (Ok(key), Ok(nodes)) => heartbeats.use_network(Network::new(&key, port, &nodes)),
                (Err(error), _) => tracing::info!("no fast failure detection: cannot read corosync's key: {error}"),
                (_, Err(error)) => tracing::debug!("cannot query the links for heartbeats: {}", model::chain(&error)),
            }
        });
    }

    /// The previous daemon may have been killed during a forced gather.
    pub(super) fn restore_consensus(&mut self) {
        self.tasks.spawn(restore_consensus());
    }

    pub(super) fn take_detector_output(&mut self, output: Output) {
        match output {
            Output::Query { node } => self.query_power(node),
            Output::Found(failure) => self.take_failure(failure),
            Output::Check(failure) => {
                self.expect_loss(failure);
                let steady = self.steady_ring();
                let heartbeats = self.detection.heartbeats.clone();
                self.tasks.spawn(async move {
                    let is_steady = match steady {
                        Some(steady) => {
                            forced_gather::is_unchanged(steady.rings, CHECK_DEADLINE).await.unwrap_or(false)
                        }
                        None => false,
                    };
                    heartbeats.tell(Input::Checked { is_steady });
                });
            }
            Output::ForceGather { node, latest } => self.force_gather(node, self.clock.instant_of(latest)),
            Output::Ready { node } => tracing::info!("fast failure detection is ready for {}", self.name_of(node)),
            Output::NotReady { node } => tracing::warn!(
                "the fence device of {0} does not report it as on, so a power failure is detected only by the token \
                 timeout. Check the device with: fence_node -S {0}",
                self.name_of(node)
            ),
            Output::Heard { node } => self.detection.unheard.retain(|other| *other != node),
            Output::Unheard { node } => {
                self.detection.unheard.push(node);
                let port = self.conf.model.as_deref().and_then(fast_detection::heartbeat_port).unwrap_or_default();
                tracing::info!(
                    "no fast failure detection: no heartbeats from {}. The network is down, it runs an earlier \
                     release, or UDP port {port} is blocked",
                    self.name_of(node)
                );
            }
        }
    }

    fn query_power(&mut self, node: NodeId) {
        let heartbeats = self.detection.heartbeats.clone();
        let abort = CancellationToken::new();
        let method = self.conf.model.as_ref().and_then(|conf| conf.node_by_id(node)?.methods.first());
        let Some(method) = method else { return heartbeats.tell(Input::Power(Power::Unknown)) };
        if self.conf.model.as_ref().is_some_and(|conf| self.fence_checks.is_too_slow(node, conf)) {
            // Its last answer, which leaves the detection to corosync.
            return heartbeats.tell(Input::Power(Power::On));
        }
        self.fence_checks.cancel_query();
        let check = self.check_power(node, method, abort.clone(), move |power| {
            tracing::debug!("power of node ID {node}: {power:?}");
            heartbeats.tell(Input::Power(power));
        });
        self.detection.query = Some(abort);
        self.tasks.spawn(async move {
            check.await;
        });
    }

    fn take_failure(&mut self, failure: Failure) {
        let Some(conf) = self.conf.model.clone() else { return };
        let Some(node) = conf.node_by_id(failure.node) else { return };
        match failure.evidence {
            Evidence::PowerOff => warm_up::log_power(node, Power::Off),
            Evidence::CorosyncDied => tracing::warn!("{} reports that its corosync died", node.name),
        }
        self.expect_loss(failure);
        // Without corosync, a node cannot fence back either.
        self.happen(Event::FoundOff { node: failure.node });
        if self.detection.view.as_ref().is_none_or(|view| !view.is_fencing) {
            self.options.fence_agents.start_early(warm_up::first_devices(node));
        }
    }

    fn expect_loss(&mut self, failure: Failure) {
        self.detection.failure = Some(failure);
        self.happen(Event::FailureAnnounced { node: failure.node });
    }

    /// When the token last went round a complete ring.
    pub(super) fn last_token(&self) -> Option<std::time::Instant> {
        self.detection.steady.lock().unwrap_or_else(PoisonError::into_inner).map(|steady| steady.token_at)
    }

    /// `None` unless the ring was complete recently, and its token timeout is not about to expire.
    fn steady_ring(&self) -> Option<LastToken> {
        let token = Duration::from_millis(self.conf.model.as_ref()?.totem.token_ms);
        let steady = *self.detection.steady.lock().unwrap_or_else(PoisonError::into_inner);
        steady.filter(|steady| steady.token_at.elapsed() + TOKEN_MARGIN < token)
    }

    fn force_gather(&mut self, node: NodeId, latest: std::time::Instant) {
        let name = self.name_of(node);
        let view = self.detection.view.as_ref().filter(|view| view.ring.contains(&node));
        let Some((view, steady)) = view.zip(self.steady_ring()) else {
            return tracing::info!("waiting for corosync's timeouts for {name}: the membership is not stable");
        };
        let short_ms = fast_detection::short_consensus_ms(&view.conf, view.ring.len() - 1);
        let latest = latest.min(std::time::Instant::now() + TOKEN_MARGIN / 2);
        let gather =
            ForcedGather { node, rings: steady.rings, consensus_ms: short_ms.try_into().unwrap_or(u32::MAX), latest };
        let heartbeats = self.detection.heartbeats.clone();
        self.tasks.spawn(async move {
            let why = match forced_gather::force(gather, COROSYNC_DEADLINE).await {
                Ok(GatherOutcome::Done) => {
                    return tracing::info!("removing {name} without waiting for the token timeout");
                }
                Ok(GatherOutcome::NoQuorum) => "the other nodes would have no quorum".to_owned(),
                Ok(GatherOutcome::Changing) => "the membership is already changing".to_owned(),
                Ok(GatherOutcome::TooLate) => return heartbeats.tell(Input::Delayed),
                Err(error) => {
                    restore_consensus().await;
                    model::chain(&error)
                }
            };
            tracing::info!("waiting for corosync's timeouts for {name}: {why}");
        });
    }

    /// The failure that has been found, until corosync must have reported it.
    fn certain_failure(&self) -> Option<Failure> {
        let conf = self.conf.model.as_ref()?;
        let margin_ms = if conf.qdevice.is_some() { QDEVICE_MS } else { LOSS_MARGIN_MS };
        let limit_ms = conf.totem.token_ms.saturating_add(consensus_ms(conf)).saturating_add(margin_ms);
        self.detection.failure.filter(|failure| self.clock.now().since_ms(failure.at) < limit_ms)
    }

    /// Whether the fence devices are being queried, or a failure is already certain.
    pub(super) fn is_detecting(&self) -> bool {
        self.detection.query.as_ref().is_some_and(|query| !query.is_cancelled()) || self.certain_failure().is_some()
    }

    /// Whether the devices of the first method have just reported this node as off.
    pub(super) fn is_found_off(&self, node: NodeId) -> bool {
        self.certain_failure().is_some_and(|it| (it.node, it.evidence) == (node, Evidence::PowerOff))
    }

    /// Called for nodes that join the group: a later loss of theirs has another cause.
    pub(super) fn forget_failure(&mut self, node: NodeId) {
        self.detection.failure.take_if(|failure| failure.node == node);
    }

    /// Adds to the event of a loss how the failure was detected, and whether an operator has caused it.
    pub(super) fn explain_loss(&self, fact: &mut Fact) {
        let (FactKind::NodeLost, Subject::Node(name)) = (fact.kind, &fact.subject) else { return };
        let mut detail = LossDetail::default();
        if let Some(failure) = self.certain_failure().filter(|failure| self.name_of(failure.node) == *name) {
            let detection = Detection { evidence: failure.evidence, after_ms: fact.at.since_ms(failure.at) };
            fact.text = detection.sentence(name).into();
            detail.detection = Some(detection);
        }
        let mut by_hand = self.engine.replicated().into_iter().flat_map(|state| &state.by_hand);
        if let Some((_, by)) = by_hand.find(|(victim, _)| self.name_of(**victim) == *name) {
            fact.text =
                sentence!("{loss} (fence_node was run on {by})", loss = fact.text, by = self.name_of(*by)).into();
            detail.by_hand = true;
        }
        fact.detail = Some(FactDetail::NodeLoss(detail));
    }

    pub(super) fn name_of(&self, id: NodeId) -> NodeName {
        let node = self.conf.model.as_ref().and_then(|conf| conf.machine_by_id(id));
        node.map_or_else(|| NodeName(format!("node ID {id}")), |node| node.name.clone())
    }
}

/// Retries while corosync does not respond. The daemon exits if corosync has ended.
async fn restore_consensus() {
    loop {
        match forced_gather::restore(COROSYNC_DEADLINE).await {
            Ok(true) => return tracing::warn!("restored the usual consensus timeout of corosync"),
            Ok(false) => return,
            Err(error) => tracing::debug!("{}", model::chain(&error)),
        }
        tokio::time::sleep(RESTORE_PAUSE).await;
    }
}

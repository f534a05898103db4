//! How the driver answers the clients of the control socket, and publishes the status.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::{Event, KnownFaults};
use model::placement::why::{Assumption, Prediction};
use model::status::Command;
use model::survival::{Survival, SurvivalQuery};
use node::corosync::query;
use tokio::net::UnixListener;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::{BackgroundResult, COROSYNC_DEADLINE, Driver};
use crate::control::socket::{self, ConfInForce, Question};
use crate::control::status_stream::Feed;
use crate::control::waiting_clients::PendingReplies;

/// How long a changed status waits for further changes, so that many changes at once (a lost node with hundreds of
/// services) are published once.
const STATUS_GATHERING: Duration = Duration::from_millis(5);
/// A status costs time for every service. Changes wait this many times as long as the last status took, so that a
/// burst of events in a large cluster leaves most of the loop's time to the engine.
const GATHERING_PER_COST: u32 = 4;
/// Limits of that wait, because a stalled machine makes even a small status look expensive.
const GATHERING_PER_SERVICE: Duration = Duration::from_millis(1);
const STATUS_GATHERING_MAX: Duration = Duration::from_secs(1);

/// A question whose answer depends on the current votes.
#[derive(Debug)]
pub(super) enum Forecast {
    Prediction(Assumption, oneshot::Sender<Prediction>),
    Survival(SurvivalQuery, oneshot::Sender<Survival>),
}

/// The control socket and its clients.
pub(super) struct Clients {
    pub(super) feed: Feed,
    pub(super) waiting: PendingReplies,
    /// When the changed status is published.
    pub(super) status_due: Option<Instant>,
    /// How long the next change waits.
    pub(super) gathering: Duration,
    pub(super) stop: CancellationToken,
    pub(super) server: Option<JoinHandle<()>>,
    /// Allows one search for weak points at a time.
    searches: Arc<Semaphore>,
}

impl Clients {
    /// Starts answering on the socket.
    pub(super) fn serve(listener: UnixListener, feed: Feed, ask: mpsc::Sender<Question>) -> Self {
        let stop = CancellationToken::new();
        let server = tokio::spawn(socket::serve(listener, feed.clone(), ask, stop.clone()));
        Self {
            feed,
            waiting: PendingReplies::default(),
            status_due: None,
            gathering: STATUS_GATHERING,
            stop,
            server: Some(server),
            searches: Arc::new(Semaphore::new(1)),
        }
    }
}

impl Driver {
    pub(super) fn take_question(&mut self, question: Question) {
        match question {
            Question::Request { request, reply } => match request.command {
                Command::AcknowledgeFence { .. } => self.take_confirmation(request, reply),
                _ => self.take_request(request, reply),
            },
            Question::Try { reply } => self.try_all(reply),
            Question::TestFiles { service, reply } => self.test_files(&service, reply),
            Question::Await { id, reply } => {
                if let Some(outcome) = self.engine.outcome(&id) {
                    drop(reply.send(outcome.clone()));
                } else {
                    self.clients.waiting.for_outcome(id, reply);
                }
            }
            Question::Conf { reply } => {
                let conf = self.conf.text.as_ref().map(|conf| ConfInForce {
                    version: conf.version,
                    digest: conf.digest.clone(),
                    text: conf.text.clone(),
                });
                drop(reply.send(conf));
            }
            Question::PutConf { text, origin, despite_agents, reply } => {
                self.validate(&text, origin, despite_agents, reply);
            }
            Question::CheckConf { text, reply } => self.check(&text, reply),
            Question::Explain { service, reply } => {
                drop(reply.send(self.engine.explain(self.clock.now(), &service)));
            }
            Question::Services { reply } => {
                let state = self.engine.replicated();
                drop(reply.send(state.map(|state| state.services.keys().cloned().collect())));
            }
            Question::Predict { assumption, reply } => self.forecast(Forecast::Prediction(assumption, reply)),
            Question::Survival { query, reply } => self.forecast(Forecast::Survival(query, reply)),
            Question::FailService { service, origin, reply } => drop(reply.send(self.fail_service(&service, &origin))),
            Question::FenceNode { node, operation, reply } => self.fence_node(node, operation, reply),
            Question::VerifyOff { agent, arguments, reply } => self.verify_off(&agent, &arguments, reply),
            Question::DeviceQueried { agent, arguments, has_answered, reply } => {
                self.compare_query(&agent, &arguments, has_answered, reply);
            }
            Question::Attributes { reply } => drop(reply.send(self.attributes_for_agents())),
            Question::SetAttribute { change, reply } => self.set_attribute(change, reply),
            Question::StopCluster { powers_off, reply } => {
                tracing::info!("leaving the cluster: all nodes are stopping");
                self.happen(Event::ClusterStopRequested { powers_off });
                self.leave();
                let _ = reply.send(());
            }
            Question::Leave { reply } => {
                tracing::info!("leaving the cluster: stop requested");
                self.shutdown.waiters.push(reply);
                self.leave();
            }
        }
    }

    /// Queries the votes again, because `corosync-quorumtool -e` may have changed them since the last quorum event.
    fn forecast(&mut self, forecast: Forecast) {
        let ring_seq = self.connection.ring_seq().unwrap_or(0);
        let done = self.beside.clone();
        self.tasks.spawn(async move {
            // If there is no response, the last report counts.
            let counted = query::votes(COROSYNC_DEADLINE).await.ok();
            let counted = counted.map(|counted| (counted.votes_total, counted.votes_expected));
            let _ = done.send(BackgroundResult::Counted { ring_seq, counted, forecast }).await;
        });
    }

    fn known_faults(&self, assumption: &Assumption) -> KnownFaults {
        let status = self.clients.feed.status();
        let starts = match assumption {
            // The checks were made for the active configuration.
            Assumption::Conf { .. } => BTreeMap::new(),
            Assumption::NodeLost { .. }
            | Assumption::ServiceFails { .. }
            | Assumption::Request { command: Command::Fence { .. } | Command::AcknowledgeFence { .. } } => {
                status.failing_starts(false)
            }
            Assumption::Request { .. } | Assumption::Rebalance => status.failing_starts(true),
        };
        KnownFaults { silent: self.evidence.ledger.silent_methods(), starts }
    }

    pub(super) fn answer_forecast(&mut self, forecast: Forecast) {
        let now = self.clock.now();
        match forecast {
            Forecast::Prediction(assumption, reply) => {
                let mut prediction = self.engine.predict_with(now, &assumption, &self.known_faults(&assumption));
                if let Assumption::Request { command: command @ Command::Relocate { .. } } = &assumption
                    && let refused @ Some(_) = self.refuse_move(command)
                {
                    prediction = Prediction { refused, steps: Vec::new(), changes: Vec::new() };
                }
                drop(reply.send(prediction));
            }
            Forecast::Survival(query, reply) => {
                // Hundreds of predictions would stall the loop, so a thread makes them with a copy of the engine.
                let engine = self.engine.clone();
                let searches = Arc::clone(&self.clients.searches);
                let status = self.clients.feed.status();
                let silent = self.evidence.ledger.silent_methods();
                let search = move || {
                    let mut survival = engine.survival(now, &query, &silent);
                    survival.add_evidence(&status);
                    if let Some(conf) = engine.conf() {
                        survival.forecasts.iter_mut().for_each(|forecast| forecast.use_measured(conf, &status));
                    }
                    survival
                };
                self.tasks.spawn(async move {
                    let _turn = searches.acquire().await;
                    if !reply.is_closed() {
                        let _ = tokio::task::spawn_blocking(move || drop(reply.send(search()))).await;
                    }
                });
            }
        }
    }

    pub(super) fn status_changes(&mut self) {
        let gathering = self.clients.gathering;
        self.clients.status_due.get_or_insert_with(|| Instant::now() + gathering);
    }

    pub(super) fn publish(&mut self) {
        let begun = Instant::now();
        self.clients.status_due = None;
        let mut status = self.engine.status(self.clock.now());
        for node in status.nodes.iter_mut().filter(|node| node.local) {
            node.watches = self.watched.sources();
            node.interruption = self.evidence.interruption;
        }
        self.watched.follow(&status, &self.options.places.servers);
        self.alarms.complete(&mut status);
        self.addresses.complete(&mut status);
        self.follow_permits(&status);
        self.answer_stop_queries();
        for event in self.client_checks.complete(&mut status) {
            self.recover_unless_planned(event, &status);
        }
        for request in self.evacuation.requests(&status, |service| self.engine.explain(status.at, service)) {
            self.happen(Event::RequestReceived { request });
        }
        let limit = (GATHERING_PER_SERVICE * u32::try_from(status.services.len()).unwrap_or(u32::MAX))
            .min(STATUS_GATHERING_MAX);
        self.stalls.complete(&mut status);
        self.add_evidence(&mut status);
        self.files.follow_status(&status);
        self.databases.follow_status(&status);
        self.connections.follow_status(&status);
        if let Some(conf) = &self.conf.model {
            self.poolers.follow(conf, &status);
        }
        self.clients.feed.publish(status);
        self.clients.gathering = (begun.elapsed() * GATHERING_PER_COST).min(limit).max(STATUS_GATHERING);
    }
}

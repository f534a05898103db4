//! Runs the agents of `<replicated>` (`model::conf::services::replicated`). The engine starts, stops and checks a copy
//! and its promotion like any other resource; here these operations become the agent's actions, with the notifications
//! that the other copies expect.
//!
//! `view` is what this node knows of the other copies, `agent` calls the agent, and `operations` orders the calls. Only
//! the engine decides where a copy is promoted.

mod agent;
mod operations;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use engine::{Operation, ReplicaMessage, Run, RunId};
use model::attributes::{AttributeChange, Role};
use model::conf::services::replicated::{self, ReplicatedPart};
use model::ids::NodeId;
use model::sentence::Sentence;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;

use self::agent::Agent;
use self::view::Notice;
pub(crate) use self::view::View;
use crate::resources::agents::Runs;
use crate::resources::run::RunResult;
use crate::resources::timeouts::Times;
use machine::mutex::lock;

/// Time limit for the delivery of an attribute. It can take as long as corosync needs to form a new ring.
const DELIVERY_LIMIT: Duration = Duration::from_secs(30);

/// The engine counts its runs from 0, and never reaches this ID.
const FIRST_OWN_RUN: u64 = 1 << 62;

/// What the driver does for the copies.
#[derive(Debug)]
pub(crate) enum ReplicaRequest {
    Set(AttributeChange, oneshot::Sender<Result<(), Sentence>>),
    Send(ReplicaMessage),
}

/// All copies of this node.
pub(crate) struct Replicas {
    context: Arc<Context>,
    view: watch::Sender<View>,
    /// Notifications that no run of the engine waits for.
    notifications: JoinSet<()>,
}

/// What the running operations share.
struct Context {
    runs: Runs,
    view: watch::Receiver<View>,
    /// `None` without a daemon.
    errands: Option<mpsc::Sender<ReplicaRequest>>,
    /// An agent gets one call at a time, in the order of arrival. By instance.
    turns: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>,
    /// The nodes that have not confirmed each notification yet.
    unconfirmed: watch::Sender<BTreeMap<u64, BTreeSet<NodeId>>>,
    next_id: AtomicU64,
}

impl Replicas {
    pub(crate) fn new(runs: Runs, errands: Option<mpsc::Sender<ReplicaRequest>>) -> Self {
        let (view, seen) = watch::channel(View::default());
        let context = Context {
            runs,
            view: seen,
            errands,
            turns: Mutex::default(),
            unconfirmed: watch::Sender::default(),
            next_id: AtomicU64::new(FIRST_OWN_RUN),
        };
        Self { context: Arc::new(context), view, notifications: JoinSet::new() }
    }

    /// Like `Runs::start`. `Err`: the result of a run that cannot be attempted.
    pub(crate) fn start(&self, id: RunId, run: &Run, is_probe: bool, times: &Times) -> Result<(), RunResult> {
        let agent = Agent::new(&self.context, id, run, is_probe, times)?;
        let part = replicated::part(&run.resource);
        let operation = run.operation;
        let name = run.resource.name.clone();
        self.context.runs.start_with((id, is_probe), agent.check.settings(), |abort| async move {
            let agent = agent.aborted_by(abort);
            let finished = match (part, operation) {
                (Some(ReplicatedPart::Copy), Operation::Start) => agent.start().await,
                (Some(ReplicatedPart::Copy), Operation::Stop) => agent.stop().await,
                (Some(ReplicatedPart::Copy), _) => agent.check_copy().await,
                (_, Operation::Start) => agent.promote().await,
                (_, Operation::Stop) => agent.demote().await,
                _ => agent.check_promotion().await,
            };
            RunResult { resource: name, operation, ..finished }
        });
        Ok(())
    }

    /// Takes the new view. A fenced node cannot announce the end of its copy, so every node tells its own agent.
    pub(crate) fn follow(&mut self, view: View, times: &Times) {
        if *self.view.borrow() == view {
            return;
        }
        let before = self.view.send_replace(view.clone());
        for (instance, node, role) in before.fenced_in(&view) {
            let actions = [(role != Role::Unpromoted).then_some("demote"), Some("stop")].into_iter().flatten();
            let notice = |action| Notice { is_before: false, action, node: &node };
            let variables = actions.map(|action| before.variables(&instance, &notice(action))).collect();
            self.notify(&instance, variables, None, times);
        }
    }

    pub(crate) fn take(&mut self, from: NodeId, news: ReplicaMessage, times: &Times) {
        let me = self.view.borrow().me;
        match news {
            ReplicaMessage::Notify { id, instance, to, variables } if me.is_some_and(|me| to.contains(&me)) => {
                self.notify(&instance, vec![variables], Some(ReplicaMessage::Notified { id, by: from }), times);
            }
            ReplicaMessage::Notified { id, by } if Some(by) == me => self.context.unconfirmed.send_modify(|all| {
                all.entry(id).and_modify(|nodes| nodes.retain(|node| *node != from));
            }),
            ReplicaMessage::Notify { .. } | ReplicaMessage::Notified { .. } => {}
        }
    }

    /// Notifies the copy on this node, if it runs, and then sends the confirmation.
    fn notify(
        &mut self,
        instance: &str,
        notices: Vec<BTreeMap<String, String>>,
        done: Option<ReplicaMessage>,
        times: &Times,
    ) {
        let context = Arc::clone(&self.context);
        let run = self.view.borrow().check_of(instance);
        let agent = run.and_then(|run| Agent::new(&context, RunId(context.new_id()), &run, false, times).ok());
        while self.notifications.try_join_next().is_some() {}
        self.notifications.spawn(async move {
            if let Some(agent) = agent {
                agent.receive(&notices).await;
            }
            if let Some(done) = done {
                context.send(ReplicaRequest::Send(done)).await;
            }
        });
    }
}

impl Context {
    fn new_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }

    fn view(&self) -> View {
        self.view.borrow().clone()
    }

    fn turn(&self, instance: &str) -> Arc<tokio::sync::Mutex<()>> {
        Arc::clone(lock(&self.turns).entry(instance.to_owned()).or_default())
    }

    async fn send(&self, errand: ReplicaRequest) {
        if let Some(errands) = &self.errands {
            // The daemon is exiting if this fails.
            let _ = errands.send(errand).await;
        }
    }

    /// Returns when all members have the attribute. A failure must not keep an agent from stopping its server.
    async fn set(&self, change: AttributeChange) {
        let name = change.name.clone();
        let (reply, answer) = oneshot::channel();
        self.send(ReplicaRequest::Set(change, reply)).await;
        match tokio::time::timeout(DELIVERY_LIMIT, answer).await {
            Ok(Ok(Err(why))) => tracing::warn!("cannot set the attribute {name}: {why}"),
            Err(_) => tracing::warn!("the attribute {name} was not delivered in time"),
            Ok(_) => {}
        }
    }

    /// Returns when the nodes have notified their agents, or have left.
    async fn notify_others(
        &self,
        instance: &str,
        to: BTreeSet<NodeId>,
        variables: BTreeMap<String, String>,
        limit: Duration,
    ) {
        if to.is_empty() {
            return;
        }
        let id = self.new_id();
        self.unconfirmed.send_modify(|all| drop(all.insert(id, to.clone())));
        let mut unconfirmed = self.unconfirmed.subscribe();
        let mut view = self.view.clone();
        self.send(ReplicaRequest::Send(ReplicaMessage::Notify { id, instance: instance.to_owned(), to, variables }))
            .await;
        let confirmed = async {
            while unconfirmed.borrow().get(&id).is_some_and(|nodes| !nodes.is_disjoint(&view.borrow().members)) {
                tokio::select! {
                    _ = unconfirmed.changed() => {}
                    changed = view.changed() => if changed.is_err() { return },
                }
            }
        };
        if tokio::time::timeout(limit, confirmed).await.is_err() {
            tracing::warn!("not all copies of {instance} have confirmed a notification; continuing");
        }
        self.unconfirmed.send_modify(|all| drop(all.remove(&id)));
    }
}

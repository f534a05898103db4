//! How the driver connects the copies of `<replicated>` and the attributes of agents to the engine and the group.

use std::collections::BTreeMap;

use engine::{ChangeId, Event, Message};
use model::attributes::{AttributeChange, Attributes};
use model::ids::NodeId;
use model::sentence::Sentence;
use tokio::sync::oneshot;

use super::Driver;
use crate::resources::replicas::{ReplicaRequest, Replicas, View};

type Reply = oneshot::Sender<Result<(), Sentence>>;

pub(super) struct Replication {
    pub(super) replicas: Replicas,
    /// This daemon has run such an agent. Most never do, and need not keep the view up to date.
    pub(super) is_used: bool,
    pub(super) me: NodeId,
    /// Changes of attributes that have not been delivered yet.
    waiting: BTreeMap<ChangeId, Reply>,
    next_id: u64,
}

impl Replication {
    pub(super) fn new(replicas: Replicas) -> Self {
        Self { replicas, is_used: false, me: NodeId(0), waiting: BTreeMap::new(), next_id: 0 }
    }
}

impl Driver {
    pub(super) fn show_replicas(&mut self) {
        if self.replication.is_used {
            let view = View::of(&self.engine, self.replication.me);
            self.replication.replicas.follow(view, &self.agents.times);
        }
    }

    pub(super) fn take_errand(&mut self, errand: ReplicaRequest) {
        match errand {
            ReplicaRequest::Set(change, reply) => self.set_attribute(change, reply),
            ReplicaRequest::Send(news) => {
                self.connection.outbox.push_back(Message::Replica(Box::new(news)).encode());
                self.send_outbox();
            }
        }
    }

    pub(super) fn set_attribute(&mut self, change: AttributeChange, reply: Reply) {
        let id = ChangeId(self.replication.next_id);
        self.replication.next_id += 1;
        self.replication.waiting.retain(|_, reply| !reply.is_closed());
        self.replication.waiting.insert(id, reply);
        self.happen(Event::SetAttribute { id, change });
    }

    pub(super) fn answer_attribute(&mut self, id: ChangeId, result: Result<(), Sentence>) {
        self.show_replicas();
        if let Some(reply) = self.replication.waiting.remove(&id) {
            drop(reply.send(result));
        }
    }

    /// For agents, the attributes of cluster.conf are permanent ones that they have not set yet.
    pub(super) fn attributes_for_agents(&self) -> Attributes {
        let mut attributes = self.engine.attributes();
        for node in self.engine.conf().into_iter().flat_map(|conf| &conf.nodes) {
            for (name, value) in &node.attributes {
                let kept = attributes.kept.nodes.entry(node.name.clone()).or_default();
                kept.entry(name.clone()).or_insert_with(|| value.clone());
            }
        }
        attributes
    }
}

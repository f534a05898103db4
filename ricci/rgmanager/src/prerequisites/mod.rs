//! Observes what this node has of the folders and applications in cluster.conf, and reports it as attributes of the
//! node. Placement and health read them. `folders` reads DRBD; `containers` asks Docker, and removes the containers of
//! services that run elsewhere.

mod containers;
mod folder_alarms;
mod folders;
mod notices;

use std::sync::Arc;
use std::time::Duration;

use machine::clock::Clock;
use model::attributes::{AttributeChange, Scope, Values};
use model::conf::services::prerequisites::{application_attribute, folder_attribute};
use model::conf::types::Conf;
use model::status::{ClusterStatus, Membership, NodeStatus};
use tokio::sync::{mpsc, oneshot, watch};

use crate::alarms::{AlarmReport, AlarmSource};
use crate::control::status_stream::Feed;
use crate::resources::replicas::ReplicaRequest;

const EVERY: Duration = Duration::from_secs(1);
/// A change of the membership can drop an attribute on its way. The next round repeats it.
const DELIVERY_WAIT: Duration = Duration::from_secs(5);
/// After a refusal, for example because a member is too old.
const REFUSED_PAUSE: Duration = Duration::from_secs(60);

/// The ways to the driver.
#[derive(Clone)]
pub(crate) struct Observer {
    pub(crate) conf: watch::Receiver<Option<Arc<Conf>>>,
    pub(crate) feed: Feed,
    pub(crate) errands: mpsc::Sender<ReplicaRequest>,
    pub(crate) alarms: mpsc::Sender<AlarmReport>,
    pub(crate) clock: Clock,
}

fn local(status: &ClusterStatus) -> Option<&NodeStatus> {
    status.nodes.iter().find(|node| node.local && matches!(node.member, Membership::Member | Membership::Joining))
}

impl Observer {
    /// Runs until the driver ends. A hanging Docker does not delay the state of DRBD.
    pub(crate) async fn run(self) {
        tokio::join!(
            self.clone().observe_folders(),
            Box::pin(folder_alarms::watch(self.clone())),
            self.observe_containers()
        );
    }

    async fn observe_folders(mut self) -> Option<()> {
        let mut drbd = folders::Drbd::default();
        loop {
            let conf = self.conf.borrow_and_update().clone();
            let values = drbd.observe(conf.as_deref(), &self.feed.status()).await;
            let is_idle = conf.iter().flat_map(|conf| &conf.services).all(|service| service.prerequisites.is_empty());
            self.report(values, &folder_attribute(""), is_idle).await?;
        }
    }

    async fn observe_containers(mut self) -> Option<()> {
        let mut docker = containers::Docker::default();
        let mut sent = Vec::new();
        loop {
            let conf = self.conf.borrow_and_update().clone();
            let values = docker.observe(conf.as_deref(), &self.feed, self.clock.now()).await;
            let alarms = docker.alarms(self.clock.now());
            let is_idle =
                alarms.is_empty() && conf.iter().flat_map(|conf| &conf.services).all(|it| it.prerequisites.is_empty());
            if alarms != sent {
                sent.clone_from(&alarms);
                self.alarms.send(AlarmReport::Found(AlarmSource::Containers, alarms)).await.ok()?;
            }
            self.report(values, &application_attribute(""), is_idle).await?;
        }
    }

    /// Makes the node's attributes with this prefix equal to `values`, and waits for the next round. `is_idle`: only a
    /// new configuration can bring work. `None`: the driver has ended.
    async fn report(&mut self, values: Values, prefix: &str, is_idle: bool) -> Option<()> {
        let status = self.feed.status();
        let mut pause = (!is_idle).then_some(EVERY);
        if let Some(own) = local(&status) {
            let ended = own.attributes.keys().filter(|name| name.starts_with(prefix) && !values.contains_key(*name));
            let changed = values.iter().filter(|(name, value)| own.attributes.get(*name) != Some(value));
            for (name, value) in
                changed.map(|(name, value)| (name, Some(value.clone()))).chain(ended.map(|name| (name, None)))
            {
                let change = AttributeChange { scope: Scope::Boot(own.name.clone()), name: name.clone(), value };
                let (reply, result) = oneshot::channel();
                if change.check().is_ok() {
                    self.errands.send(ReplicaRequest::Set(change, reply)).await.ok()?;
                    let is_refused = matches!(tokio::time::timeout(DELIVERY_WAIT, result).await, Ok(Ok(Err(_))));
                    pause = pause.max(Some(if is_refused { REFUSED_PAUSE } else { EVERY }));
                }
            }
        }
        match pause {
            Some(pause) => tokio::time::timeout(pause, self.conf.changed()).await.unwrap_or(Ok(())).ok(),
            None => self.conf.changed().await.ok(),
        }
    }
}

//! Delivers the messages queued in the database. Each channel has its own task, so that a server that hangs delays no
//! other channel. Safe to interrupt: unsent messages are retried.

pub mod heartbeat;
pub mod problems;
mod queue;
mod receipts;

use std::collections::HashMap;
use std::time::Duration;

use tokio::task::{Id, JoinSet};
use tokio::time::sleep;

use crate::app::{App, AppError};
use crate::clock;
use crate::ids::ChannelId;
use crate::repo::RepoError;
use crate::repo::history::notifications::Channel;

/// Retry delay after a database error.
const RETRY: Duration = Duration::from_secs(30);

#[derive(Default)]
struct Deliveries {
    /// Each returns the time until which its server has asked for a pause.
    running: JoinSet<Option<i64>>,
    busy: HashMap<Id, ChannelId>,
    /// A new message does not end such a pause.
    paused_until: HashMap<ChannelId, i64>,
}

/// Runs until luci stops.
pub async fn run(app: App) {
    let mut deliveries = Deliveries::default();
    loop {
        let wait = match deliveries.begin(&app).await {
            Ok(Some(due_at)) => Duration::from_millis(u64::try_from(due_at - clock::now_ms()).unwrap_or_default()),
            Ok(None) => Duration::MAX,
            Err(error) => {
                tracing::warn!(error = model::chain(&error), "cannot read the notifications to send");
                RETRY
            }
        };
        tokio::select! {
            () = app.outbox.notified() => {}
            Some(ended) = deliveries.running.join_next_with_id() => {
                let (id, until) = ended.unwrap_or_else(|error| (error.id(), None));
                deliveries.paused_until.extend(deliveries.busy.remove(&id).zip(until));
            }
            () = sleep(wait) => {}
        }
    }
}

impl Deliveries {
    /// Starts a pass for each idle channel with a message that is due; returns when the next one is due.
    async fn begin(&mut self, app: &App) -> Result<Option<i64>, RepoError> {
        let mut channels = app.repo.due_channels().await?;
        channels.retain(|(channel, _)| !self.busy.values().any(|busy| busy == channel));
        let now = clock::now_ms();
        self.paused_until.retain(|_, until| *until > now);
        let mut later = Vec::new();
        for (channel, due_at) in channels {
            let due_at = self.paused_until.get(&channel).map_or(due_at, |until| due_at.max(*until));
            if due_at > now {
                later.push(due_at);
                continue;
            }
            let app = app.clone();
            let delivery = self.running.spawn(async move {
                Box::pin(queue::deliver(&app, channel)).await.unwrap_or_else(|error| {
                    tracing::warn!(error = model::chain(&error), "cannot record the delivery of a notification");
                    Some(clock::now_ms() + queue::PAUSE_MS)
                })
            });
            self.busy.insert(delivery.id(), channel);
        }
        Ok(later.into_iter().min())
    }
}

/// A failing channel is a problem of its clusters.
async fn record_result(app: &App, channel: &Channel, error: &str) -> Result<(), AppError> {
    if app.repo.set_channel_error(channel.id, error).await? {
        for cluster in app.repo.clusters().await?.iter().filter(|cluster| channel.covers(cluster.id)) {
            app.refresh_health(cluster).await?;
        }
    }
    Ok(())
}

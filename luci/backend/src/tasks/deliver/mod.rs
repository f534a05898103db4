//! Delivers the messages queued in the database. Each channel has its own task, so that a server that hangs delays no
//! other channel. Safe to interrupt: unsent messages are retried.

pub mod heartbeat;
pub mod problems;
mod receipts;

use std::collections::HashMap;
use std::time::Duration;

use tokio::task::{Id, JoinSet};
use tokio::time::sleep;

use self::receipts::Turn;
use crate::app::{App, AppError};
use crate::clock;
use crate::ids::ChannelId;
use crate::notify::{of_failing_channel, send};
use crate::repo::RepoError;
use crate::repo::history::notifications::{Channel, Notice, NoticeKind, Severity};

/// Attempts over about two hours.
const TRIES_MAX: i64 = 9;
/// Delay before the second attempt; doubles with each retry.
const PAUSE_MS: i64 = 30_000;
/// Retry delay after a database error.
const RETRY: Duration = Duration::from_secs(30);

/// The channels to which a message is being sent.
type BusyChannels = HashMap<Id, ChannelId>;

/// Runs until luci stops.
pub async fn run(app: App) {
    let mut deliveries = JoinSet::new();
    let mut busy = BusyChannels::new();
    loop {
        let wait = match begin(&app, &mut deliveries, &mut busy).await {
            Ok(Some(due_at)) => Duration::from_millis(u64::try_from(due_at - clock::now_ms()).unwrap_or_default()),
            Ok(None) => Duration::MAX,
            Err(error) => {
                tracing::warn!(error = model::chain(&error), "cannot read the notifications to send");
                RETRY
            }
        };
        tokio::select! {
            () = app.outbox.notified() => {}
            Some(ended) = deliveries.join_next_with_id() => {
                busy.remove(&ended.map_or_else(|error| error.id(), |(id, ())| id));
            }
            () = sleep(wait) => {}
        }
    }
}

/// Starts sending one due message per idle channel; returns when the next one is due.
async fn begin(app: &App, deliveries: &mut JoinSet<()>, busy: &mut BusyChannels) -> Result<Option<i64>, RepoError> {
    let mut waiting = app.repo.next_notices().await?;
    waiting.retain(|notice| !busy.values().any(|channel| *channel == notice.channel_id));
    let now = clock::now_ms();
    let (due, later): (Vec<_>, Vec<_>) = waiting.into_iter().partition(|one| one.next_at.is_some_and(|at| at <= now));
    for notice in due {
        let channel = notice.channel_id;
        let app = app.clone();
        let delivery = deliveries.spawn(async move {
            if let Err(error) = deliver(&app, &notice).await {
                tracing::warn!(error = model::chain(&error), "cannot record the delivery of a notification");
                sleep(RETRY).await;
            }
        });
        busy.insert(delivery.id(), channel);
    }
    Ok(later.iter().filter_map(|notice| notice.next_at).min())
}

async fn deliver(app: &App, notice: &Notice) -> Result<(), AppError> {
    let channels = app.repo.channels().await?;
    let Some(channel) = channels.iter().find(|channel| channel.id == notice.channel_id) else { return Ok(()) };
    let turn = Box::pin(Turn::take(app, &channel.target, notice)).await?;
    if turn.is_needless() {
        turn.end(&channel.target, |_| false).await;
        app.repo.set_sent_by_other(notice.id).await?;
        app.watchers.touch(None);
        return Ok(());
    }
    let mut delivered: Vec<String> = notice.delivered.lines().map(str::to_owned).collect();
    delivered.extend(turn.informed_mailboxes(&channel.target));
    let error = send(&channel.target, notice, &mut delivered).await.err().unwrap_or_default();
    turn.end(&channel.target, |to| error.is_empty() || delivered.iter().any(|reached| reached == to)).await;
    if !error.is_empty() {
        tracing::warn!(channel = channel.name, error, tries = notice.tries + 1, "a notification was not sent");
        app.repo.set_delivered(notice.id, &delivered).await?;
    }
    app.repo.end_try(notice.id, &error, next_try(notice, &error)).await?;
    record_result(app, channel, &error).await?;
    // One failure can be a hiccup. The second one is reported, unless the channel was failing before this message.
    if !error.is_empty() && notice.tries == 1 && channel.failing_since.is_some_and(|since| since >= notice.at) {
        let is_told = |other: &&Channel| {
            let is_concerned = other.cluster.is_none() || other.cluster == channel.cluster;
            is_concerned && other.failing_since.is_none() && other.takes(Severity::Warning)
        };
        let others: Vec<ChannelId> = channels.iter().filter(is_told).map(|other| other.id).collect();
        app.write_notice(&others, &of_failing_channel(&channel.name, &error, &app.console)).await?;
    }
    app.watchers.touch(None);
    Ok(())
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

/// Test messages are not retried, because a user is waiting for the result.
fn next_try(notice: &Notice, error: &str) -> Option<i64> {
    let is_last = notice.kind == NoticeKind::Test || notice.tries + 1 >= TRIES_MAX;
    (!error.is_empty() && !is_last).then(|| clock::now_ms() + (PAUSE_MS << notice.tries))
}

//! One pass over the pending messages of a channel. Each recipient gets them in the order in which they were written,
//! and never hears of a failure that has ended in the meantime as if it still lasted.

use calls::receipts::Topic;

use super::receipts::Turn;
use super::record_result;
use crate::app::{App, AppError};
use crate::clock;
use crate::ids::ChannelId;
use crate::notify::{SendError, of_failing_channel, send, topics};
use crate::repo::history::notifications::{Channel, Notice, NoticeKind, Severity};

/// A message is given up when it has had this many attempts, and is this old. A new message brings an attempt forward.
const TRIES_MIN: i64 = 9;
const AGE_MIN_MS: i64 = 2 * 3600 * 1000;
/// Delay before the second attempt; doubles with each retry, this many times.
pub(super) const PAUSE_MS: i64 = 30_000;
const DOUBLINGS_MAX: i64 = 6;

/// Returns the time until which the server has asked for a pause.
pub(super) async fn deliver(app: &App, id: ChannelId) -> Result<Option<i64>, AppError> {
    let channels = app.repo.channels().await?;
    let Some(channel) = channels.iter().find(|channel| channel.id == id) else { return Ok(None) };
    let mut pending = app.repo.pending_notices(id).await?;
    // A user waits for the result of a test.
    pending.sort_by_key(|notice| notice.kind != NoticeKind::Test);
    let mut pass = Pass { app, channel, channels: &channels, waiting: Vec::new(), refused: Vec::new(), outage: None };
    for notice in &pending {
        if is_outdated(app, notice).await? {
            app.repo.set_outdated(notice.id).await?;
        } else {
            pass.attempt(notice).await?;
        }
        app.watchers.touch(None);
    }
    Ok(pass.outage.as_ref().and_then(pause_until))
}

struct Pass<'a> {
    app: &'a App,
    channel: &'a Channel,
    channels: &'a [Channel],
    /// The recipients who lack an earlier message.
    waiting: Vec<String>,
    /// The earlier messages that the server has refused, each with its error.
    refused: Vec<(&'a Notice, String)>,
    /// The server takes no messages, so the later ones fail without a request.
    outage: Option<SendError>,
}

impl<'a> Pass<'a> {
    async fn attempt(&mut self, notice: &'a Notice) -> Result<(), AppError> {
        let Self { app, channel, .. } = *self;
        if let Some(error) = &self.outage {
            return Ok(app.repo.end_try(notice.id, &error.text, next_try(notice, error)).await?);
        }
        let turn = Box::pin(Turn::take(app, &channel.target, notice)).await?;
        if turn.is_needless() {
            turn.end(&channel.target, |_| false).await;
            return Ok(app.repo.set_sent_by_other(notice.id).await?);
        }
        let mut delivered: Vec<String> = notice.delivered.lines().map(str::to_owned).collect();
        delivered.extend(turn.informed_mailboxes(&channel.target));
        let result = send(&channel.target, notice, &mut delivered, &self.waiting).await;
        turn.end(&channel.target, |to| result.is_ok() || delivered.iter().any(|reached| reached == to)).await;
        let Err(error) = result else { return self.succeed(notice).await };
        tracing::warn!(
            channel = channel.name,
            error = error.text,
            tries = notice.tries + 1,
            "a notification was not sent"
        );
        app.repo.set_delivered(notice.id, &delivered).await?;
        app.repo.end_try(notice.id, &error.text, next_try(notice, &error)).await?;
        self.report_failure(notice, &error.text).await?;
        if error.is_of_server {
            self.outage = Some(error);
        } else if notice.kind != NoticeKind::Test {
            self.waiting.extend(error.deferred);
            self.refused.push((notice, error.text));
        }
        Ok(())
    }

    /// The server takes messages, so it will never take those that it has just refused. They would come too late, too.
    async fn succeed(&mut self, notice: &Notice) -> Result<(), AppError> {
        self.app.repo.end_try(notice.id, "", None).await?;
        for (earlier, error) in self.refused.drain(..) {
            self.app.repo.end_try(earlier.id, &error, None).await?;
        }
        record_result(self.app, self.channel, "").await
    }

    /// One failure can be a hiccup. The second one is reported, unless the channel was failing before this message.
    async fn report_failure(&self, notice: &Notice, error: &str) -> Result<(), AppError> {
        let Self { app, channel, channels, .. } = *self;
        record_result(app, channel, error).await?;
        let is_first = self.refused.is_empty() && channel.failing_since.is_some_and(|since| since >= notice.at);
        if notice.tries != 1 || !is_first {
            return Ok(());
        }
        let is_told = |other: &&Channel| {
            let is_concerned = other.cluster.is_none() || other.cluster == channel.cluster;
            is_concerned && other.failing_since.is_none() && other.takes(Severity::Warning)
        };
        let others: Vec<ChannelId> = channels.iter().filter(is_told).map(|other| other.id).collect();
        app.write_notice(&others, &of_failing_channel(&channel.name, error, &app.console)).await
    }
}

/// Whether the incident or all problems whose beginning a message reports are over. Their end has its own message.
async fn is_outdated(app: &App, notice: &Notice) -> Result<bool, AppError> {
    if notice.kind != NoticeKind::Begun {
        return Ok(false);
    }
    if let Some(incident) = notice.incident {
        let end = (notice.channel_id, incident, NoticeKind::Over);
        return Ok(app.repo.noticed(&notice.cluster, incident).await?.contains(&end));
    }
    let topics: Vec<Topic> = serde_json::from_str(&notice.topics).unwrap_or_default();
    let keys = Vec::from_iter(topics.iter().filter_map(topics::begun_problem));
    let clusters = app.repo.clusters().await?;
    let Some(cluster) = clusters.iter().find(|it| it.name == notice.cluster && !keys.is_empty()) else {
        return Ok(false);
    };
    Ok(app.repo.reported_problems(cluster.id).await?.iter().all(|problem| !keys.contains(&problem.name.as_str())))
}

fn pause_until(error: &SendError) -> Option<i64> {
    let pause_ms = i64::try_from(error.retry_after?.as_millis()).unwrap_or(i64::MAX);
    Some(clock::now_ms() + pause_ms.clamp(1_000, AGE_MIN_MS))
}

/// Test messages are not retried, because a user is waiting for the result.
fn next_try(notice: &Notice, error: &SendError) -> Option<i64> {
    let now = clock::now_ms();
    let is_last = notice.kind == NoticeKind::Test || (notice.tries + 1 >= TRIES_MIN && now - notice.at >= AGE_MIN_MS);
    (!is_last).then(|| pause_until(error).unwrap_or(now + (PAUSE_MS << notice.tries.min(DOUBLINGS_MAX))))
}

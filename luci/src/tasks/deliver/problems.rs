//! Queues notifications about problems that are neither part of an incident nor findings of a check: a cluster or ricci
//! that does not respond, a missing quorum device, an alarm of a node. Each is reported once, and once more at its end.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use management::health::{Kind, Problem};

use crate::app::{App, AppError};
use crate::clock;
use crate::ids::{ChannelId, ClusterId};
use crate::notify::{Subject, severity_of};
use crate::repo::checks::Message;
use crate::repo::clusters::{Cluster, ClusterState};
use crate::repo::notifications::{Channel, Severity};
use crate::repo::problems::Reported;

const EVERY: Duration = Duration::from_secs(3);
/// A restart of ricci or luci is over sooner than this.
pub const HOLD_MS: i64 = 15_000;

/// Whether a problem of this kind causes a message here.
fn is_reported(kind: Kind) -> bool {
    match kind {
        Kind::Unknown
        | Kind::Stopped
        | Kind::ClientCheck
        | Kind::ServiceDegraded
        | Kind::NodeAbsent
        | Kind::Connectivity
        | Kind::QuorumDevice
        | Kind::Alarm
        | Kind::Ricci
        | Kind::FenceMethodFailed => true,
        // Incidents, checks and deliveries have their own messages.
        Kind::NoQuorum | Kind::NodeFailed | Kind::ServiceDown | Kind::Check | Kind::Channel => false,
        // An operator has caused these, and sees them in the console.
        Kind::Locked | Kind::NoFenceMethod | Kind::FencingUntested => false,
    }
}

/// Runs until luci stops.
pub async fn run(app: App) {
    let mut reporter = Reporter::default();
    loop {
        tokio::time::sleep(EVERY).await;
        if let Err(error) = reporter.pass(&app, clock::now_ms()).await {
            tracing::warn!(error = shared::chain(&error), "cannot report the problems of the clusters");
        }
    }
}

/// The problems of each cluster between two passes.
#[derive(Debug, Default)]
pub struct Reporter(HashMap<ClusterId, Seen>);

#[derive(Debug, Default)]
struct Seen {
    /// When each present problem was first seen.
    since: BTreeMap<String, i64>,
    /// Whether the last pass left nothing to report or to end.
    is_settled: bool,
}

impl Reporter {
    /// Queues the messages that are due.
    pub async fn pass(&mut self, app: &App, now: i64) -> Result<(), AppError> {
        let channels = app.repo.channels().await?;
        if channels.is_empty() {
            return Ok(());
        }
        let clusters = app.repo.clusters().await?;
        self.0.retain(|id, _| clusters.iter().any(|cluster| cluster.id == *id));
        for cluster in clusters.iter().filter(|cluster| cluster.state == ClusterState::Managed) {
            self.0.entry(cluster.id).or_default().report(app, cluster, &channels, now).await?;
        }
        Ok(())
    }
}

impl Seen {
    async fn report(&mut self, app: &App, cluster: &Cluster, channels: &[Channel], now: i64) -> Result<(), AppError> {
        let mut problems = app.watchers.snapshot_or_unknown(cluster).health().problems;
        // These hide other problems, which therefore cannot count as solved.
        let hides =
            |one: &Problem| matches!(one.kind, Kind::Unknown | Kind::Stopped | Kind::NoQuorum | Kind::NodeFailed);
        let is_obscured = problems.iter().any(hides);
        problems.retain(|problem| is_reported(problem.kind) && problem.advice.is_some());
        let since = problems.iter().map(|one| (one.key.clone(), self.since.get(&one.key).copied().unwrap_or(now)));
        self.since = since.collect();
        if problems.is_empty() && self.is_settled {
            return Ok(());
        }
        self.is_settled = false;
        let is_over = |one: &Reported| !is_obscured && !self.since.contains_key(&one.name);
        let (over, mut reported): (Vec<_>, Vec<_>) =
            app.repo.reported_problems(cluster.id).await?.into_iter().partition(is_over);
        let work = app.repo.planned_work(cluster.id).await?;
        let is_planned = work.is_some_and(|work| (work.from_at..=work.until_at).contains(&now));
        problems.retain(|one| {
            !is_planned && now - self.since[&one.key] >= HOLD_MS && reported.iter().all(|old| old.name != one.key)
        });
        let subject = Subject { cluster: &cluster.name, console: &app.console };
        let mut messages: Vec<Message> = Vec::new();
        for severity in [Severity::Error, Severity::Warning] {
            let takers = channels.iter().filter(|channel| channel.covers(cluster.id) && channel.takes(severity));
            let takers: Vec<ChannelId> = takers.map(|channel| channel.id).collect();
            let begun: Vec<&Problem> = problems.iter().filter(|one| severity_of(one) == severity).collect();
            let over: Vec<&str> = over.iter().filter(|one| one.severity == severity).map(|one| &*one.summary).collect();
            let notices = [subject.of_problems(&begun), subject.of_solved_problems(&over)];
            messages.extend(notices.into_iter().flatten().map(|notice| (takers.clone(), notice)));
        }
        reported.extend(problems.iter().map(|problem| Reported {
            name: problem.key.clone(),
            severity: severity_of(problem),
            summary: problem.summary.to_string(),
        }));
        if !messages.is_empty() {
            app.repo.report_problems(cluster.id, &reported, &messages).await?;
            app.outbox.notify_one();
        }
        self.is_settled = reported.is_empty();
        Ok(())
    }
}

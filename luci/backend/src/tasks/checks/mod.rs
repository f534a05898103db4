//! Checks every cluster nightly and on request: queries all nodes and their fence devices, and evaluates the results
//! with `management::health::checks`. The due time is stored, so an interrupted check is repeated. Started by `app`.
//! Fence devices are also queried in between, and so is a cluster with findings, so that they end with their faults.

pub mod devices;

use std::collections::HashMap;
use std::time::Duration;

use futures_util::future::join_all;
use management::health::checks::{ClockOffset, Facts, NodeFacts, evaluate};
use model::agents::metadata::AgentClass;
use model::conf;
use model::conf::finding::Finding;
use tokio::task::{Id, JoinSet};
use tokio::time::sleep;

use crate::app::{App, AppError};
use crate::clock;
use crate::ids::ClusterId;
use crate::repo::clusters::Cluster;
use crate::repo::health::checks::StoredFinding;
use crate::repo::nodes::Node;
use crate::ricci_client::RicciError;
use devices::Devices;

/// Polling interval, so that newly added clusters get scheduled.
const LOOK_EVERY: Duration = Duration::from_secs(600);
/// A new cluster gets this time for its setup.
const FIRST_CHECK_MS: i64 = 15 * 60 * 1000;
/// How often a cluster with findings is checked for their end.
const RECHECK_MS: i64 = 60_000;
/// Retry delay after a database error.
const RETRY: Duration = Duration::from_secs(60);

/// The checks in progress, and the devices of the other clusters.
#[derive(Default)]
struct Checker {
    running: JoinSet<Devices>,
    busy: HashMap<Id, ClusterId>,
    idle: HashMap<ClusterId, Devices>,
    /// When the last check of each cluster began.
    begun: HashMap<ClusterId, i64>,
}

/// Runs until luci stops.
pub async fn run(app: App) {
    let mut checker = Checker::default();
    loop {
        let wait = match begin(&app, &mut checker).await {
            Ok(next_at) => Duration::from_millis(u64::try_from(next_at - clock::now_ms()).unwrap_or_default()),
            Err(error) => {
                tracing::warn!(error = model::chain(&error), "cannot read which clusters to check");
                RETRY
            }
        };
        tokio::select! {
            () = app.check_requested.notified() => {}
            Some(ended) = checker.running.join_next_with_id() => {
                let (id, devices) = ended.map_or_else(|error| (error.id(), None), |(id, devices)| (id, Some(devices)));
                checker.idle.extend(checker.busy.remove(&id).zip(devices));
            }
            () = sleep(wait.min(LOOK_EVERY)) => {}
        }
    }
}

/// Starts the checks that are due; returns when the next one is due.
async fn begin(app: &App, Checker { running, busy, idle, begun }: &mut Checker) -> Result<i64, AppError> {
    let mut next_at = i64::MAX;
    let clusters = app.repo.clusters().await?;
    idle.retain(|id, _| clusters.iter().any(|cluster| cluster.id == *id));
    for cluster in clusters {
        if busy.values().any(|id| *id == cluster.id) {
            continue;
        }
        let now = clock::now_ms();
        let due_at = match app.repo.check_schedule(cluster.id).await? {
            Some(schedule) => schedule.due_at,
            None => {
                let due_at = app.next_check(&cluster, now).min(now + FIRST_CHECK_MS);
                app.repo.schedule_check(cluster.id, due_at).await?;
                due_at
            }
        };
        let devices = idle.entry(cluster.id).or_insert_with(|| Devices::new(&cluster, now));
        let devices_at = devices.due_at(app, &cluster).await?;
        let has_findings = app.checks(&cluster).await?.findings.iter().any(StoredFinding::awaits_repair);
        let recheck_at = if has_findings { *begun.entry(cluster.id).or_insert(now) + RECHECK_MS } else { i64::MAX };
        let first_at = due_at.min(devices_at).min(recheck_at);
        if first_at > now {
            next_at = next_at.min(first_at);
            continue;
        }
        let id = cluster.id;
        begun.insert(id, now);
        let app = app.clone();
        let mut devices = devices.clone();
        let check = running.spawn(async move {
            let checked = match due_at <= now {
                true => check(&app, &cluster, &mut devices).await,
                false if devices_at <= now => devices.check(&app, &cluster, now).await,
                false => recheck(&app, &cluster).await,
            };
            if let Err(error) = checked {
                tracing::warn!(cluster = cluster.name, error = model::chain(&error), "cannot check the cluster");
                sleep(RETRY).await;
            }
            devices
        });
        busy.insert(check.id(), id);
    }
    Ok(next_at)
}

async fn check(app: &App, cluster: &Cluster, devices: &mut Devices) -> Result<(), AppError> {
    let facts = collect(app, cluster, Some(devices)).await?;
    let findings = evaluate(&facts);
    tracing::info!(cluster = cluster.name, findings = findings.len(), "cluster checked");
    app.end_check(cluster, findings).await
}

async fn recheck(app: &App, cluster: &Cluster) -> Result<(), AppError> {
    let facts = collect(app, cluster, None).await?;
    app.end_recheck(cluster, evaluate(&facts)).await
}

async fn collect(app: &App, cluster: &Cluster, devices: Option<&mut Devices>) -> Result<Facts, AppError> {
    let mut nodes = app.repo.nodes_of(cluster.id).await?;
    let conf = app.known_conf(cluster.id).await?;
    // A node that is still being added has nothing to check.
    nodes.retain(|node| conf.as_ref().is_none_or(|conf| conf.node(&node.name).is_some()));
    let listed = app.repo.agents(cluster.id, AgentClass::Resource).await?;
    let asked = join_all(nodes.iter().map(|node| ask(app, node))).await;
    let nodes: Vec<(NodeFacts, &Node)> = asked
        .into_iter()
        .zip(&nodes)
        .map(|(facts, node)| (NodeFacts { has_agents: listed.contains_key(&node.name), ..facts }, node))
        .collect();
    let testers: Vec<(&Node, bool)> = nodes.iter().map(|(facts, node)| (*node, facts.report.is_ok())).collect();
    let schedule = app.repo.check_schedule(cluster.id).await?;
    let is_nightly =
        schedule.is_some_and(|it| it.ended_at.is_some_and(|end| app.next_check(cluster, end) == it.due_at));
    let devices = match conf.as_ref().zip(devices) {
        Some((conf, devices)) => devices.query_now(app, cluster, (conf, &testers), !is_nightly).await?,
        None => Vec::new(),
    };
    let now_ms = u64::try_from(clock::now_ms()).unwrap_or_default();
    Ok(Facts {
        now_ms,
        nodes: nodes.into_iter().map(|(facts, _)| facts).collect(),
        devices,
        agents: agent_differences(app, cluster).await?,
        console_certificate_ms: app.certificate.as_ref().and_then(|files| files.near_end_ms(now_ms)),
    })
}

/// Queries a node's report.
async fn ask(app: &App, node: &Node) -> NodeFacts {
    let report = async { app.clients.paired(node)?.call(calls::NODE.short_timeout(), &()).await };
    // This opens the connection, so the next response time excludes connection setup.
    let report = report.await.map_err(|error: RicciError| error.to_string());
    let health = async {
        let ricci = app.clients.paired(node)?;
        let asked = clock::now_ms();
        let health = ricci.call(calls::HEALTH, &()).await?;
        let took_ms = i64::try_from(health.took_ms).unwrap_or(i64::MAX);
        let on_the_way = (clock::now_ms() - asked).saturating_sub(took_ms).max(0);
        let there = i64::try_from(health.at_ms).unwrap_or(i64::MAX);
        let here = asked.saturating_add(took_ms).saturating_add(on_the_way / 2);
        Ok((health, ClockOffset { ahead_ms: there.saturating_sub(here), within_ms: on_the_way / 2 }))
    };
    NodeFacts {
        name: node.name.clone(),
        health: match &report {
            Ok(_) => health.await.map_err(|error: RicciError| error.to_string()),
            Err(why) => Err(why.clone()),
        },
        report,
        has_agents: false,
    }
}

/// Agents that differ between the nodes, and missing fence agents. The readiness checks find missing resource agents.
async fn agent_differences(app: &App, cluster: &Cluster) -> Result<Vec<Finding>, AppError> {
    let Some(newest) = app.repo.newest_conf(cluster.id).await? else { return Ok(Vec::new()) };
    // A large configuration takes a second of CPU time.
    let loaded = tokio::task::spawn_blocking(move || conf::load(&newest.text)).await;
    let loaded = loaded.map_err(|error| AppError::Internal(error.to_string()))?;
    let mut found = app.agent_differences(cluster, &loaded).await?;
    found.retain(|finding| finding.rule == "agent-differs" || finding.place.path.starts_with("/cluster/fencedevices"));
    Ok(found)
}

//! Polls each node's ricci independently, so that a hanging node does not delay the others.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use management::wire::api::{NodeReport, ProblemCode};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::usage::Poller;
use super::{NodeObservation, Watcher};
use crate::clock;
use crate::ids::NodeRow;
use crate::repo::nodes::Node;
use crate::ricci_client::RicciError;

/// Polling interval.
const EVERY: Duration = Duration::from_secs(5);
/// The delay between the polls of consecutive clusters. It has no common divisor with the interval.
const STAGGER_MS: u64 = 1_913;
/// An unchanged report is stored again this often, so that its age is about right after a restart of luci.
const STORE_EVERY_MS: i64 = 600_000;

type ReportResponse = (Node, Result<NodeReport, RicciError>);

pub(super) async fn run(watcher: Arc<Watcher>) {
    let mut asking: HashSet<NodeRow> = HashSet::new();
    let mut calls: JoinSet<ReportResponse> = JoinSet::new();
    let mut usage = Poller::default();
    ask_all(&watcher, &mut asking, &mut calls).await;
    // All watchers start together. Their polls would delay pages if they stayed in step.
    let offset_ms = watcher.cluster.0.unsigned_abs().wrapping_mul(STAGGER_MS) % (EVERY.as_secs() * 1000);
    let mut next = tokio::time::interval_at(Instant::now() + EVERY - Duration::from_millis(offset_ms), EVERY);
    next.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = next.tick() => ask_all(&watcher, &mut asking, &mut calls).await,
            () = watcher.nudge.notified() => ask_all(&watcher, &mut asking, &mut calls).await,
            Some(answer) = calls.join_next() => {
                if let Ok((node, report)) = answer {
                    asking.remove(&node.id);
                    let corosync = report.as_ref().ok().map(|report| report.corosync.running);
                    take(&watcher, &node, report).await;
                    usage.follow_report(&watcher, node, corosync).await;
                }
            }
            Some(answer) = usage.calls.join_next() => {
                if let Ok(answer) = answer {
                    usage.take(&watcher, answer);
                }
            }
        }
    }
}

async fn ask_all(watcher: &Watcher, asking: &mut HashSet<NodeRow>, calls: &mut JoinSet<ReportResponse>) {
    let nodes = match watcher.repo.nodes_of(watcher.cluster).await {
        Ok(nodes) => nodes,
        Err(error) => {
            tracing::error!(error = model::chain(&error), "the nodes cannot be read");
            return;
        }
    };
    forget_removed(watcher, &nodes);
    for node in nodes {
        if node.paired_at.is_none() || !asking.insert(node.id) {
            continue;
        }
        let ricci = watcher.clients.paired(&node);
        calls.spawn(async move {
            let report = match ricci {
                Ok(ricci) => ricci.call(calls::NODE.short_timeout(), &()).await,
                Err(error) => Err(error),
            };
            (node, report)
        });
    }
}

/// Removes deleted nodes from the snapshot and adds new ones.
fn forget_removed(watcher: &Watcher, nodes: &[Node]) {
    let differs = {
        let snapshot = watcher.snapshot.borrow();
        snapshot.nodes.len() != nodes.len()
            || nodes
                .iter()
                .any(|node| snapshot.nodes.get(&node.name).is_none_or(|seen| seen.paired != node.paired_at.is_some()))
    };
    if !differs {
        return;
    }
    watcher.update(|snapshot| {
        let known = Arc::make_mut(&mut snapshot.nodes);
        let mut kept = std::mem::take(known);
        for node in nodes {
            let mut seen = kept.remove(&node.name).unwrap_or_else(|| NodeObservation::of(node));
            seen.paired = node.paired_at.is_some();
            known.insert(node.name.clone(), seen);
        }
    });
}

async fn take(watcher: &Watcher, node: &Node, answer: Result<NodeReport, RicciError>) {
    let now = clock::now_ms();
    let before = watcher.snapshot.borrow().nodes.get(&node.name).cloned().unwrap_or_default();
    let stored = match answer {
        Ok(report) => {
            let same = before.silent_since.is_none()
                && before.report.as_ref().is_some_and(|old| same_but_uptime(old, &report));
            set(watcher, node, !same, |seen| {
                let has_rebooted = seen.report.as_ref().is_some_and(|old| old.boot_id != report.boot_id);
                seen.is_booting_on_order |= has_rebooted && seen.reboot_ordered_at.is_some();
                // ricci answers before the cluster software has started.
                if seen.is_booting_on_order && (report.rgmanager.running || !report.rgmanager.enabled_at_boot) {
                    seen.is_booting_on_order = false;
                    seen.reboot_ordered_at = None;
                }
                seen.report = Some(report.clone());
                seen.report_at = Some(now);
                seen.silent_since = None;
                seen.silent_why = None;
                seen.needs_pairing = false;
            });
            if same && node.report_at.is_some_and(|at| now - at < STORE_EVERY_MS) {
                return;
            }
            watcher.repo.store_report(node.id, &report, now).await
        }
        Err(error) => {
            let why = error.to_string();
            let since = before.silent_since.unwrap_or(now);
            let same = before.silent_since.is_some() && before.silent_why.as_deref() == Some(&why);
            set(watcher, node, !same, |seen| {
                seen.silent_since = Some(since);
                seen.silent_why = Some(why.clone());
                seen.needs_pairing = matches!(error, RicciError::OtherCertificate { .. })
                    || error.code() == Some(ProblemCode::NotPaired);
            });
            if same {
                return;
            }
            tracing::warn!(node = %node.name, error = model::chain(&error), "ricci cannot be asked");
            watcher.repo.store_silence(node.id, since, &why).await
        }
    };
    if let Err(error) = stored {
        tracing::error!(error = model::chain(&error), "a node's report cannot be stored");
    }
}

fn same_but_uptime(old: &NodeReport, new: &NodeReport) -> bool {
    NodeReport { uptime_s: 0, ..old.clone() } == NodeReport { uptime_s: 0, ..new.clone() }
}

pub(super) fn set(watcher: &Watcher, node: &Node, tell: bool, change: impl FnOnce(&mut NodeObservation)) {
    let change = |snapshot: &mut super::Snapshot| {
        if let Some(seen) = Arc::make_mut(&mut snapshot.nodes).get_mut(&node.name) {
            change(seen);
        }
    };
    if tell {
        watcher.update(change);
    } else {
        // Only the age has changed, which needs no redraw.
        watcher.snapshot.send_if_modified(|snapshot| {
            change(snapshot);
            false
        });
    }
}

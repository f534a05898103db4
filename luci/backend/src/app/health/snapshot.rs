//! Collects the stored inputs of a cluster's health for its snapshot, and accepts problems.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use management::health::{
    Acceptance, FailingChannel, Health, Problem, ProblemKind, Records, UnprovenMethod, risks_of_checks,
};
use model::agents::fence_names::is_same_argument;
use model::conf::types::Conf;
use model::ids::{NodeName, Time};
use model::status::risks::{AcceptedRisk, REASON_CHARS_MAX, meant};

use crate::app::fencing::fence_tests::{MethodStanding, MethodTestStatus};
use crate::app::{App, AppError, FieldError, Principal};
use crate::clock;
use crate::incidents::Incident;
use crate::repo::clusters::{Cluster, ClusterState};
use crate::repo::fence_tests::RungVerdict;

/// An acceptance must be renewed at least once a year.
const ACCEPTED_MS_MAX: i64 = 367 * 24 * 3600 * 1000;
const SHOWN_WAIT: std::time::Duration = std::time::Duration::from_secs(2);

/// When each node failed that is not fenced yet, and each service that is still down.
fn open_failures(incidents: &[Incident]) -> BTreeMap<String, Time> {
    let losses = incidents.iter().flat_map(|incident| &incident.losses).map(|loss| (&loss.node, loss.from, loss.until));
    let outages =
        incidents.iter().flat_map(|incident| &incident.outages).map(|one| (&one.service, one.from, one.until));
    let open = losses.chain(outages).filter(|(.., until)| until.is_none());
    open.map(|(name, from, _)| (name.clone(), clock::time(from))).collect()
}

/// `incidents` are sorted newest first.
fn last_losses(incidents: &[Incident]) -> BTreeMap<String, (Time, Time)> {
    let losses = incidents.iter().rev().flat_map(|incident| &incident.losses);
    losses.filter_map(|it| Some((it.node.clone(), (clock::time(it.from), clock::time(it.until?))))).collect()
}

fn device_addresses(conf: &Conf) -> BTreeMap<String, String> {
    let addresses = conf.fence_devices.iter().filter_map(|device| {
        let (_, address) = device.attributes.iter().find(|(name, _)| is_same_argument(name, "ip"))?;
        Some((device.name.clone(), address.clone()))
    });
    addresses.collect()
}

impl App {
    /// Reads what the database knows about a cluster's problems into its snapshot. `history` calls it after every
    /// change.
    pub async fn refresh_health(&self, cluster: &Cluster) -> Result<(), AppError> {
        let conf = self.known_conf(cluster.id).await?;
        let nodes = self.repo.machines_of(cluster.id).await?;
        let is_paired = |name: &NodeName| nodes.iter().any(|node| node.name == *name && node.paired_at.is_some());
        let configured =
            conf.iter().flat_map(|conf| conf.machines()).filter(|_| cluster.state == ClusterState::Managed);
        let unpaired = configured.map(|node| node.name.clone()).filter(|name| !is_paired(name)).collect();
        // A single node has no peer to fence it.
        let conf = conf.as_deref().filter(|conf| conf.nodes.len() > 1);
        let to_fence = conf.into_iter().filter(|conf| conf.needs_fencing()).flat_map(|conf| &conf.nodes);
        let unprotected = to_fence.filter(|node| node.methods.is_empty());
        let unprotected = unprotected.map(|node| node.name.clone()).collect();
        let unproven = match conf {
            Some(conf) => self.unproven_methods(cluster, conf).await?,
            None => Vec::new(),
        };
        let findings = self.repo.check_findings(cluster.id).await?.into_iter();
        let findings = findings.filter(|one| one.ended_at.is_none() && one.finding.is_of_console());
        let channels = self.repo.channels().await?.into_iter().filter(|channel| channel.covers(cluster.id));
        let incidents = self.recent_incidents(cluster).await?;
        let records = Records {
            findings: findings.map(|one| (one.finding, clock::time(one.since_at))).collect(),
            unprotected,
            unproven,
            unpaired,
            channels: channels
                .filter_map(|channel| {
                    let since = clock::time(channel.failing_since?);
                    // Viewers see the problems.
                    let error = crate::notify::without_reply(&channel.error).to_owned();
                    Some(FailingChannel { name: channel.name, error, since })
                })
                .collect(),
            acceptances: self.repo.acceptances(cluster.id, clock::now_ms()).await?,
            failures: open_failures(&incidents),
            losses: last_losses(&incidents),
            device_addresses: conf.map(device_addresses).unwrap_or_default(),
            work: self.work(cluster, &nodes).await?,
        };
        self.watchers.set_records(cluster.id, Arc::new(records));
        Ok(())
    }

    /// The methods without a valid proof. A failed test without a power cycle counts, too, until it is repeated, the
    /// method is changed, or the node is fenced with it.
    async fn unproven_methods(&self, cluster: &Cluster, conf: &Conf) -> Result<Vec<UnprovenMethod>, AppError> {
        let mut unproven = Vec::new();
        for MethodStanding { node, method, standing, at, .. } in self.method_standings(cluster, None).await? {
            let mut failed_at =
                at.filter(|_| matches!(standing, MethodTestStatus::Failed | MethodTestStatus::Disproved));
            let tests = self.repo.rungs(cluster.id, node.as_str()).await?;
            let failed = tests.iter().filter(|test| test.method == method && test.verdict == RungVerdict::Failed);
            let failed = failed.filter(|test| conf.node(&test.tester.as_str().into()).is_some());
            let tested_at = failed.map(|test| test.at).max().filter(|tested_at| Some(*tested_at) > at);
            let configured = conf.node(&node).and_then(|node| node.methods.iter().find(|one| one.name == method));
            if let (Some(tested_at), Some(configured)) = (tested_at, configured) {
                let digests = self.repo.digests(cluster.id).await?;
                if !self.is_method_changed(cluster, &digests, (&node, configured), tested_at).await? {
                    failed_at = Some(tested_at);
                }
            }
            // A silent device has its own problem.
            if failed_at.is_some() || !matches!(standing, MethodTestStatus::Proven | MethodTestStatus::Silent) {
                unproven.push(UnprovenMethod { node, method, failed_at: failed_at.map(clock::time) });
            }
        }
        Ok(unproven)
    }

    /// The problems of a cluster, with the latest stored data.
    pub async fn health(&self, cluster: &Cluster) -> Result<Health, AppError> {
        self.refresh_health(cluster).await?;
        Ok(self.watchers.snapshot_or_unknown(cluster).health())
    }

    /// The problem with this key, accepted or not.
    pub async fn problem(&self, cluster: &Cluster, key: &str) -> Result<Problem, AppError> {
        let Health { problems, accepted, .. } = self.health(cluster).await?;
        let problem = problems.into_iter().chain(accepted).find(|problem| !meant(key, [&problem.key]).is_empty());
        problem.ok_or_else(|| AppError::NoSuch { what: "problem", name: key.to_owned() })
    }

    /// The risks that a key stands for.
    async fn risks(&self, cluster: &Cluster, key: &str) -> Result<BTreeSet<String>, AppError> {
        let of_checks = self.watchers.snapshot_or_unknown(cluster).live().map(risks_of_checks);
        let known = of_checks.into_iter().chain(self.shared_risks(cluster)).flatten();
        let known: Vec<String> = known.chain([self.problem(cluster, key).await?.key]).collect();
        Ok(meant(key, &known))
    }

    /// Accepts a risk until a time: the problem then no longer counts.
    pub async fn accept_problem(
        &self,
        who: &Principal,
        cluster: &Cluster,
        key: &str,
        reason: &str,
        until: i64,
    ) -> Result<(), AppError> {
        let kind = self.problem(cluster, key).await?.kind;
        if !kind.can_be_accepted() {
            return Err(AppError::Conflict(
                "you cannot mark this problem as an accepted risk, because it is something that has already \
                     happened"
                    .into(),
            ));
        }
        let reason = reason.trim();
        let now = clock::now_ms();
        let mut fields = Vec::new();
        if reason.is_empty() || reason.chars().count() > REASON_CHARS_MAX {
            fields.push(FieldError::new("reason", "enter a reason of at most 500 characters"));
        }
        if !(now + 1..=now + ACCEPTED_MS_MAX).contains(&until) {
            fields.push(FieldError::new("until", "enter a date within the next year"));
        }
        if !fields.is_empty() {
            return Err(AppError::Invalid { fields });
        }
        let detail = format!("{}: {reason}", clock::text(until));
        self.audit(who, Some(&cluster.name), "accept-problem", key, &detail, "done").await?;
        let acceptance = Acceptance { by: who.name.clone(), reason: reason.to_owned(), until: clock::time(until) };
        // The nodes keep what `clustat` shows too, so that a command can withdraw it.
        let is_of_nodes = kind != ProblemKind::Check;
        let mut keys = self.risks(cluster, key).await?;
        // What an earlier release has accepted is not renewed with its wider scope.
        if keys.len() > 1 {
            keys.remove(key);
        }
        for key in &keys {
            let is_shared = is_of_nodes
                && self.shared_risks(cluster).is_some()
                && self.share_risk(cluster, key, acceptance.clone()).await.is_ok();
            self.repo.set_acceptance(cluster.id, key, (!is_shared).then_some(&acceptance)).await?;
        }
        self.refresh_health(cluster).await
    }

    /// The keys of the accepted risks that the nodes keep; `None` if they cannot.
    fn shared_risks(&self, cluster: &Cluster) -> Option<Vec<String>> {
        let snapshot = self.watchers.snapshot_or_unknown(cluster);
        Some(snapshot.live()?.evidence.as_ref()?.accepted.iter().map(|risk| risk.key.clone()).collect())
    }

    /// Saves an acceptance on the nodes, and waits a moment until the status shows that.
    async fn share_risk(
        &self,
        cluster: &Cluster,
        key: &str,
        Acceptance { by, reason, until }: Acceptance,
    ) -> Result<(), AppError> {
        let risk = &AcceptedRisk { key: key.to_owned(), by, reason, until };
        let mut changes = self.watchers.subscribe_any();
        self.ask_members(cluster, |ricci| async move { ricci.call(calls::ACCEPT_RISK, risk).await }).await?;
        let is_shown = || self.shared_risks(cluster).is_some_and(|keys| keys.contains(&risk.key) == (until > Time(0)));
        let _ =
            tokio::time::timeout(SHOWN_WAIT, async { while !is_shown() && changes.changed().await.is_ok() {} }).await;
        Ok(())
    }

    /// Withdraws the acceptance of a problem.
    pub async fn reopen_problem(&self, who: &Principal, cluster: &Cluster, key: &str) -> Result<(), AppError> {
        let keys = self.risks(cluster, key).await?;
        self.audit(who, Some(&cluster.name), "reopen-problem", key, "", "done").await?;
        for key in &keys {
            if self.shared_risks(cluster).is_some_and(|keys| keys.iter().any(|known| known == key)) {
                let ended = Acceptance { by: who.name.clone(), reason: String::new(), until: Time(0) };
                self.share_risk(cluster, key, ended).await?;
            }
            self.repo.set_acceptance(cluster.id, key, None).await?;
        }
        self.refresh_health(cluster).await
    }
}

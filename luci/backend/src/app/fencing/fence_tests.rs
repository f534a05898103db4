//! Fencing tests: starts them, and determines the status of each fence method.

use model::conf::types::{FenceMethod, Node as ConfNode};
use model::ids::{ConfDigest, NodeName};
use model::status::{FenceState, FenceVerdict};
use procedures::Plan;
use procedures::fence_tests::{Depth, FenceTest, fingerprint};

use crate::app::tasks::inputs::outline;
use crate::app::tasks::lifecycle::Start;
use crate::app::{App, AppError, Principal};
use crate::clock;
use crate::repo::clusters::Cluster;
use crate::repo::fence_tests::{ProofCard, ProofVerdict};
use crate::repo::tasks::TaskState;

/// How long a successful test is valid.
pub const PROOF_LIFE_MS: i64 = model::status::FENCE_PROOF_LIFE_MS.cast_signed();

/// Whether a test record refers to the current methods.
pub fn is_current(card_methods: &str, node: &ConfNode) -> bool {
    card_methods == fingerprint(node)
}

/// Test status of a fence method.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MethodTestStatus {
    /// The node was fenced and rebooted recently.
    Proven,
    /// The node was fenced and rebooted, but the test has expired.
    Expired,
    /// The node was fenced and rebooted, but the method has changed since.
    Changed,
    /// The agent reported success, but no reboot was detected.
    Claimed,
    /// The agent reported success, but the node did not reboot.
    Disproved,
    Failed,
    /// The node was fenced and rebooted, but the device does not respond now.
    Silent,
    Untried,
}

impl MethodTestStatus {
    pub fn is_proven(self) -> bool {
        self == Self::Proven
    }

    /// Label on pages.
    pub fn word(self) -> &'static str {
        match self {
            Self::Proven => "proven",
            Self::Expired => "test expired",
            Self::Changed => "changed since last test",
            Self::Claimed => "reboot not confirmed",
            Self::Disproved => "disproved: the agent reported success but the node did not reboot",
            Self::Failed => "failed",
            Self::Silent => "device not responding",
            Self::Untried => "untested",
        }
    }

    /// Value in the API.
    pub fn key(self) -> &'static str {
        match self {
            Self::Proven => "proven",
            Self::Expired => "expired",
            Self::Changed => "changed",
            Self::Claimed => "claimed",
            Self::Disproved => "disproved",
            Self::Failed => "failed",
            Self::Silent => "silent",
            Self::Untried => "untried",
        }
    }
}

/// A node's fence method with its test status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MethodStanding {
    pub node: NodeName,
    pub method: String,
    pub devices: Vec<String>,
    pub standing: MethodTestStatus,
    pub at: Option<i64>,
    pub by: Option<String>,
}

/// Combines reports of the members (including real fencing), luci's test records and the current configuration.
fn standing(
    members: Option<(FenceVerdict, Option<i64>)>,
    card: Option<&ProofCard>,
    current: bool,
    now: i64,
) -> (MethodTestStatus, Option<i64>) {
    let expires = |at: i64| if now - at > PROOF_LIFE_MS { MethodTestStatus::Expired } else { MethodTestStatus::Proven };
    let of_card = card.and_then(|card| {
        let at = card.back_at.or(card.fenced_at).unwrap_or(card.asked_at);
        let standing = match card.verdict {
            ProofVerdict::UnderWay => return None,
            ProofVerdict::Proven if !current => MethodTestStatus::Changed,
            ProofVerdict::Proven => expires(at),
            ProofVerdict::Disproved => MethodTestStatus::Disproved,
            ProofVerdict::Failed => MethodTestStatus::Failed,
        };
        Some((standing, at))
    });
    let of_members = members.and_then(|(verdict, at)| {
        let at = at?;
        let standing = match verdict {
            FenceVerdict::Untried => return None,
            FenceVerdict::Failed => MethodTestStatus::Failed,
            FenceVerdict::Claimed => MethodTestStatus::Claimed,
            FenceVerdict::Disproved => MethodTestStatus::Disproved,
            FenceVerdict::Proven => expires(at),
        };
        Some((standing, at))
    });
    match (of_members, of_card) {
        // The configuration has changed since luci's test: a report of the members about this method name refers to the
        // old method, unless it is newer.
        (Some((_, at)), Some((MethodTestStatus::Changed, proven))) if at <= proven + STEP_APART_MS => {
            (MethodTestStatus::Changed, Some(proven))
        }
        (Some((standing, at)), Some((_, other))) if at + STEP_APART_MS >= other => (standing, Some(at)),
        (_, Some((standing, at))) | (Some((standing, at)), None) => (standing, Some(at)),
        (None, None) => (MethodTestStatus::Untried, None),
    }
}

/// Maximum time difference between reports of the same event by the members and by luci.
const STEP_APART_MS: i64 = 60_000;

impl App {
    /// All fence methods of all nodes, or of one node.
    pub async fn method_standings(
        &self,
        cluster: &Cluster,
        only: Option<&NodeName>,
    ) -> Result<Vec<MethodStanding>, AppError> {
        let Some(conf) = self.known_conf(cluster.id).await? else { return Ok(Vec::new()) };
        let cards = self.repo.newest_proofs(cluster.id).await?;
        let digests = self.repo.digests(cluster.id).await?;
        let snapshot = self.watchers.snapshot(cluster.id);
        let status = snapshot.as_ref().and_then(|snapshot| snapshot.status.as_deref());
        let now = clock::now_ms();
        let mut standings = Vec::new();
        for node in conf.nodes.iter().filter(|node| only.is_none_or(|only| *only == node.name)) {
            let card = cards.iter().find(|card| card.node == node.name.as_str());
            let current = card.is_some_and(|card| is_current(&card.methods, node));
            let proofs = status.and_then(|status| status.node(&node.name)).map(|own| own.fence_proofs.as_slice());
            for method in &node.methods {
                let proof = proofs.unwrap_or_default().iter().find(|proof| proof.method == method.name);
                let members = proof.map(|proof| (proof.verdict, proof.at.and_then(|at| i64::try_from(at.0).ok())));
                // A record without a method belongs to an attempt that failed before a method was chosen; it counts for
                // the first method.
                let own_card = card.filter(|card| match &card.method {
                    Some(used) => *used == method.name,
                    None => node.methods.first().is_some_and(|first| first.name == method.name),
                });
                let (mut standing, at) = standing(members, own_card, current, now);
                if let Some(at) = at
                    && self.is_method_changed(cluster, &digests, (&node.name, method), at).await?
                {
                    standing = MethodTestStatus::Changed;
                }
                let mut answers = status.iter().flat_map(|it| &it.evidence).flat_map(|it| &it.fencing);
                if standing.is_proven()
                    && answers
                        .any(|it| it.node == node.name && it.method == method.name && it.state == FenceState::Silent)
                {
                    standing = MethodTestStatus::Silent;
                }
                let by = proof.and_then(|proof| proof.by.as_ref()).map(ToString::to_string);
                standings.push(MethodStanding {
                    node: node.name.clone(),
                    method: method.name.clone(),
                    devices: method.devices.iter().map(|device| device.device.clone()).collect(),
                    standing,
                    at,
                    by: by.or_else(|| own_card.and_then(|card| card.fencer.clone())),
                });
            }
        }
        Ok(standings)
    }

    /// Whether a fence method had different devices, addresses or passwords at that time. Member reports and
    /// fingerprints do not contain passwords, so the configuration versions are compared. `digests`: `Repo::digests`.
    pub async fn is_method_changed(
        &self,
        cluster: &Cluster,
        digests: &[(i64, ConfDigest)],
        (node, method): (&NodeName, &FenceMethod),
        at: i64,
    ) -> Result<bool, AppError> {
        // luci has no configuration from that time.
        let Some((_, digest)) = digests.iter().find(|(made, _)| *made <= at) else { return Ok(false) };
        let then = self.conf_with(cluster.id, digest).await?;
        Ok(then.is_some_and(|then| then.node(node).is_none_or(|node| !node.methods.contains(method))))
    }

    /// Fails if the test cannot begin now, unless it will wait in line.
    pub async fn plan_fence_test(&self, cluster: &Cluster, names: &[&str], depth: Depth) -> Result<Plan, AppError> {
        let mut tested = Vec::new();
        for name in names {
            tested.push(self.node(cluster, name).await?.name);
        }
        let nodes = self.repo.nodes_of(cluster.id).await?.into_iter();
        let paired: Vec<NodeName> = nodes.filter(|node| node.paired_at.is_some()).map(|node| node.name).collect();
        let plan = FenceTest::plan(&self.reach(cluster), &tested, &paired, depth).await?.into();
        self.admit(cluster, &plan).await?;
        Ok(plan)
    }

    /// Starts the fencing test of nodes; returns the task ID.
    pub async fn prove_fencing(
        &self,
        who: &Principal,
        cluster: &Cluster,
        names: &[&str],
        depth: Depth,
    ) -> Result<String, AppError> {
        let plan = self.plan_fence_test(cluster, names, depth).await?;
        // The new test replaces one that has failed.
        for task in self.repo.open_tasks().await? {
            let is_repeated = |node: &NodeName| names.contains(&node.as_str());
            let is_replaced =
                matches!(outline(&task), Some(Plan::FenceTest(test)) if test.nodes.iter().any(is_repeated));
            if is_replaced && task.state == TaskState::Failed && task.cluster_id == Some(cluster.id) {
                self.give_up_task(who, &task.id).await?;
            }
        }
        let detail = if depth == Depth::Checks { "without power cycle" } else { "with a power cycle" };
        self.start(who, cluster, Start::new(plan, "prove-fencing", &names.join(", "), detail)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::ClusterId;

    const NOW: i64 = 1_000 * 24 * 3600 * 1000;
    const DAY: i64 = 24 * 3600 * 1000;

    fn card(verdict: ProofVerdict, at: i64) -> ProofCard {
        ProofCard {
            task_id: "t".into(),
            cluster_id: ClusterId(1),
            node: "n1".into(),
            user_name: "alice".into(),
            methods: "m".into(),
            standby: false,
            boot_before: "a".into(),
            fenced_before: None,
            asked_at: at,
            lost_at: None,
            method: Some("power".into()),
            fencer: None,
            answer: String::new(),
            fenced_at: Some(at),
            boot_after: None,
            back_at: Some(at),
            verdict,
        }
    }

    #[test]
    fn fence_proof_is_valid_until_it_expires_or_method_changes() {
        use MethodTestStatus::{Changed, Claimed, Disproved, Expired, Proven, Untried};
        let proven = card(ProofVerdict::Proven, NOW - DAY);
        let old = card(ProofVerdict::Proven, NOW - 91 * DAY);
        let lie = card(ProofVerdict::Disproved, NOW - DAY);
        let known = |verdict, at| Some((verdict, Some(at)));
        for (members, card, current, expected) in [
            (None, None, true, Untried),
            (Some((FenceVerdict::Untried, None)), None, true, Untried),
            (None, Some(&proven), true, Proven),
            (None, Some(&proven), false, Changed),
            (None, Some(&old), true, Expired),
            (None, Some(&lie), true, Disproved),
            (known(FenceVerdict::Proven, NOW - DAY), None, true, Proven),
            (known(FenceVerdict::Proven, NOW - 91 * DAY), None, true, Expired),
            // The members report the same event, and the method was changed afterwards.
            (known(FenceVerdict::Proven, NOW - DAY + 5), Some(&proven), false, Changed),
            // The node was fenced with the new method since then.
            (known(FenceVerdict::Proven, NOW - DAY / 2), Some(&proven), false, Proven),
            (known(FenceVerdict::Claimed, NOW), Some(&proven), true, Claimed),
            (known(FenceVerdict::Proven, NOW - 2 * DAY), Some(&lie), true, Disproved),
        ] {
            assert_eq!(standing(members, card, current, NOW).0, expected, "{members:?} {current}");
        }
    }
}

//! Tests a node's fence methods: checks that switch nothing from every node that may have to fence it, then optionally
//! a real power cycle of the drained node. Only a new boot ID proves a method; the agent's report is not enough.

mod checks;
mod power_cycle;

use calls::claims::Claim;
use serde::{Deserialize, Serialize};
use shared::ids::NodeName;
use shared::sentence;
use shared::sentence::{Sentence, Text};

use self::checks::target;
use crate::cluster::{Cluster, model};
use crate::context::Context;
use crate::failure::{Failure, Result};
use crate::procedure::{Procedure, Risk, Stage, Terms, called};

pub use checks::{Check, Rung, RungVerdict, fingerprint, rung_verdict};
pub use power_cycle::{PowerCycle, ProofVerdict};

steps! {
    Check = "fence-test": "Test fence devices from this node",
    Drain = "drain": "Move services away",
    PowerCycle = "power-cycle": "Power cycle",
    ComeBack = "come-back": "Reboot",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceTest {
    pub node: NodeName,
    /// The nodes that may have to fence it.
    pub testers: Vec<NodeName>,
    /// Up to a real power cycle.
    pub power: bool,
}

impl FenceTest {
    /// `reachable`: the nodes that can run checks.
    pub async fn plan(cluster: &dyn Cluster, name: &NodeName, reachable: &[NodeName], power: bool) -> Result<Self> {
        let conf = model(&cluster.conf().await?)?;
        if conf.node(name).is_none_or(|node| node.methods.is_empty()) {
            return Err(Failure::refused(sentence!("{name} has no fence method; add one first", name)));
        }
        // Any member may have to fence the node. A power cycle begins only when all nodes are members, and if the
        // members are unknown, all nodes are tested.
        let view = cluster.view().await;
        let may_fence = |other: &&NodeName| *other != name && (power || view.live().is_none() || view.is_member(other));
        let testers: Vec<NodeName> = reachable.iter().filter(may_fence).cloned().collect();
        if testers.is_empty() {
            return Err(Failure::refused(sentence!("no other paired cluster member can fence {name}", name)));
        }
        Ok(Self { node: name.clone(), testers, power })
    }
}

impl Procedure for FenceTest {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!("Testing the fencing of {name} in {cluster}", name = self.node, cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let cycle = [Step::Drain, Step::PowerCycle, Step::ComeBack].map(|step| Stage::at(step, &self.node));
        [Stage::on(Step::Check, &self.testers)].into_iter().chain(cycle.into_iter().filter(|_| self.power)).collect()
    }

    fn terms(&self, step: Step, _: Option<&NodeName>) -> Terms {
        match step {
            _ if !self.power => Terms::of(Claim::Nothing),
            Step::Check | Step::Drain | Step::PowerCycle => Terms::node(&self.node, Risk::Planned),
            Step::ComeBack => Terms::node(&self.node, Risk::None),
        }
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        target(cluster, &self.node).await?;
        if self.power { power_cycle::require_members(&cluster.view().await, &self.node) } else { Ok(()) }
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match step {
            Step::Check => checks::run(ctx, &self.node).await,
            Step::Drain => power_cycle::drain(ctx).await,
            Step::PowerCycle => power_cycle::fence(ctx).await,
            Step::ComeBack => power_cycle::come_back(ctx).await,
        }
    }

    async fn undo(&self, ctx: &Context<'_>) -> Result<()> {
        power_cycle::end_standby(ctx, &self.node).await
    }
}

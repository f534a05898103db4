//! Tests the fence methods of nodes: checks that switch nothing from every node that may have to fence them, then
//! optionally a real power cycle of one drained node after the other. Only a new boot ID proves a method; the agent's
//! report is not enough.

mod checks;
mod power_cycle;
pub mod unsaved;
mod watchdog;

use calls::claims::Claim;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::Command;
use serde::{Deserialize, Serialize};

use self::checks::target;
use crate::runner::cluster::{Cluster, model};
use crate::runner::context::Context;
use crate::runner::failure::{Failure, Result};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Risk, Stage, called};

pub use checks::{Check, Rung, RungVerdict, fingerprint, rung_verdict};
pub use power_cycle::{PowerCycle, ProofVerdict};

steps! {
    Check = "fence-test": "Test fence devices from this node",
    Drain = "drain": "Move services away",
    Watchdog = "watchdog-reset": "Reset by the watchdog",
    PowerCycle = "power-cycle": "Power cycle",
    ComeBack = "come-back": "Reboot",
}

/// How far a test goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// No power is switched.
    Checks,
    /// The cluster fences each node as after a failure.
    PowerCycle,
    /// A watchdog behind a fence device also resets its node.
    EveryMethod,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceTest {
    pub nodes: Vec<NodeName>,
    /// The nodes that may have to fence one of them.
    pub testers: Vec<NodeName>,
    /// Up to a real power cycle.
    pub power: bool,
    /// The nodes that their watchdog resets before the power cycle.
    pub watchdogs: Vec<NodeName>,
}

impl FenceTest {
    /// `reachable`: the nodes that can run checks.
    pub async fn plan(cluster: &dyn Cluster, nodes: &[NodeName], reachable: &[NodeName], depth: Depth) -> Result<Self> {
        let conf = model(&cluster.conf().await?)?;
        let view = cluster.view().await;
        let power = depth != Depth::Checks;
        // Any member may have to fence a node. A power cycle begins only when all nodes are members, and if the members
        // are unknown, all nodes are tested.
        let may_fence = |other: &&NodeName| {
            nodes.iter().any(|name| name != *other) && (power || view.live().is_none() || view.is_member(other))
        };
        let testers: Vec<NodeName> = reachable.iter().filter(may_fence).cloned().collect();
        let mut watchdogs = Vec::new();
        for name in nodes {
            let Some(node) = conf.node(name).filter(|node| !node.methods.is_empty()) else {
                return Err(Failure::refused(sentence!("{name} has no fence method; add one first", name)));
            };
            if testers.iter().all(|tester| tester == name) {
                return Err(Failure::refused(sentence!("no other paired cluster member can fence {name}", name)));
            }
            if depth == Depth::EveryMethod && node.methods.len() > 1 && node.watchdog_method().is_some() {
                watchdogs.push(name.clone());
            }
        }
        Ok(Self { nodes: nodes.to_vec(), testers, power, watchdogs })
    }

    /// Releases up to 0.3.0 have stored the request of a single node without its name.
    fn request_word(&self, node: &NodeName) -> String {
        if self.nodes.len() == 1 { "fence".to_owned() } else { format!("fence-{node}") }
    }
}

impl Procedure for FenceTest {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        let name = Text::list(self.nodes.iter().map(|node| Text::from(node.as_str())));
        let cluster = called(cluster);
        if self.power {
            sentence!("Testing the fencing of {name} in {cluster}", name, cluster)
        } else {
            sentence!("Checking the fence devices of {name} in {cluster}", name, cluster)
        }
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let mut stages = vec![Stage::on(Step::Check, &self.testers)];
        for node in self.nodes.iter().filter(|_| self.power) {
            let steps = [Step::Drain, Step::Watchdog, Step::PowerCycle, Step::ComeBack].into_iter();
            let steps = steps.filter(|step| *step != Step::Watchdog || self.watchdogs.contains(node));
            stages.extend(steps.map(|step| Stage::at(step, node)));
        }
        stages
    }

    fn terms(&self, step: Step, node: Option<&NodeName>) -> Preconditions {
        let node = if step == Step::Check { self.nodes.first() } else { node };
        match node.filter(|_| self.power) {
            None => Preconditions::of(Claim::Nothing),
            Some(node) if step == Step::ComeBack => Preconditions::node(node, Risk::None),
            Some(node) => Preconditions::node(node, Risk::Planned),
        }
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        for node in &self.nodes {
            target(cluster, node).await?;
            if self.power {
                power_cycle::require_members(&cluster.view().await, node)?;
            }
        }
        Ok(())
    }

    fn moves(&self) -> Vec<Command> {
        self.nodes.iter().filter(|_| self.power).map(|node| Command::Standby { node: node.clone() }).collect()
    }

    async fn preview(&self, _: &mut Preview<'_>) -> Result<()> {
        Ok(())
    }

    /// No step touches data, and a node is drained before it loses power.
    async fn guard(&self, _: Step, _: &Context<'_>) -> Result<()> {
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        let node = ctx.node()?;
        match step {
            Step::Check => checks::run(ctx, &self.nodes).await,
            Step::Drain if self.nodes.first() == Some(node) => power_cycle::drain(ctx).await,
            Step::Drain => {
                power_cycle::wait_for_rest(ctx).await?;
                power_cycle::drain(ctx).await
            }
            Step::Watchdog => watchdog::reset(ctx, &self.testers).await,
            Step::PowerCycle => power_cycle::fence(ctx, &self.request_word(node)).await,
            Step::ComeBack => power_cycle::come_back(ctx).await,
        }
    }

    async fn undo(&self, ctx: &Context<'_>) -> Result<()> {
        power_cycle::end_standby(ctx, ctx.node()?).await
    }
}

//! Hands a cluster back to Pacemaker, after a take-over that has ended or failed. The services keep running.

use calls::claims::Claim;
use imports::pacemaker::successors;
use imports::take_over::{Review, TakeOverStep, hand_back_obstacles};
use model::conf::load_view;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use serde::{Deserialize, Serialize};

use crate::runner::context::Context;
use crate::runner::failure::{Result, refuse};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Pause, Preconditions, Procedure, Stage, called};
use crate::take_over::shared_steps::{Nodes, accept, not_taken_over};

steps! {
    /// Pacemaker must know everything that runs. Changes nothing.
    Check = "hand-back-check": "Check the cluster",
    /// All daemons exit, and the services keep running.
    Release = "hand-back-release": "Stop rgmanager",
    StartPacemaker = "start-pacemaker": "Start Pacemaker",
    End = "hand-back-end": "End maintenance mode",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandBack {
    pub nodes: Vec<NodeName>,
}

/// If the take-over has failed early, a node has no daemon, and perhaps no record.
async fn check(nodes: Nodes<'_>) -> Result<Text> {
    for node in nodes.all {
        let record = nodes.record(node).await?;
        if let Ok(status) = nodes.cluster.call(node, calls::STATUS, &()).await
            && let Some(now) = load_view(&nodes.cluster.call(node, calls::CONF, &()).await?.text)
        {
            refuse(hand_back_obstacles(&accept(&record.ok_or_else(not_taken_over)?)?, &now, &status))?;
        }
    }
    Ok("all resources are defined in Pacemaker".into())
}

async fn release(nodes: Nodes<'_>) -> Result<Text> {
    let released = nodes.on_all(TakeOverStep::ReleaseServices).await;
    if released.is_err() {
        // The daemons that are left would fence the other nodes. The first error is the one to report.
        let _ = nodes.on_all(TakeOverStep::StartRgmanager).await;
    }
    released
}

async fn end_maintenance(nodes: Nodes<'_>) -> Result<Text> {
    let cluster = nodes.cluster;
    let first = nodes.first()?;
    // An earlier attempt may have deleted some records.
    if let Some(text) = nodes.record(first).await? {
        nodes.on(first, TakeOverStep::Reprobe).await?;
        let files = cluster.call(first, calls::PACEMAKER_FILES, &()).await?;
        let pacemaker = cluster.call(first, calls::PACEMAKER_FORECAST, &()).await?;
        // An administrator who has ended maintenance mode has accepted the moves.
        if pacemaker.now.is_in_maintenance {
            let conf = accept(&text)?;
            let facts = nodes.inspect(&text).await?;
            let review = Review { conf: &conf, successors: &successors(&files), facts: &facts, pacemaker: &pacemaker };
            let mut problems = review.disagreements();
            if !problems.is_empty() {
                problems.push(
                    "to accept these differences and let Pacemaker manage the resources, run: crm_attribute \
                     --name maintenance-mode --update false"
                        .into(),
                );
            }
            refuse(problems)?;
            nodes.on(first, TakeOverStep::EndMaintenance).await?;
        }
    }
    nodes.on_all(TakeOverStep::DeleteRecord).await
}

impl Procedure for HandBack {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!("Handing {cluster} back to Pacemaker", cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let start = Stage::on(Step::StartPacemaker, &self.nodes);
        vec![Stage::once(Step::Check), Stage::once(Step::Release), start, Stage::once(Step::End)]
    }

    fn terms(&self, step: Step, _: Option<&NodeName>) -> Preconditions {
        match step {
            Step::Check => Preconditions::of(Claim::Nothing),
            Step::Release => Preconditions::of(Claim::Cluster).pausing(Pause::Confirm),
            Step::StartPacemaker | Step::End => Preconditions::of(Claim::Cluster),
        }
    }

    async fn preview(&self, _: &mut Preview<'_>) -> Result<()> {
        Ok(())
    }

    /// Pacemaker knows everything that runs when rgmanager lets go of it.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        if step == Step::Release {
            check(Nodes { cluster: ctx.cluster, all: &self.nodes }).await?;
        }
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        let nodes = Nodes { cluster: ctx.cluster, all: &self.nodes };
        match step {
            Step::Check => check(nodes).await,
            Step::Release => release(nodes).await,
            Step::StartPacemaker => nodes.on(ctx.node()?, TakeOverStep::StartPacemaker).await,
            Step::End => end_maintenance(nodes).await,
        }
    }
}

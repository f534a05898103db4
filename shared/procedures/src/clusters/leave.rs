//! Takes nodes out of a cluster for good: deletes one node, or destroys the cluster. Data on disks stays.

use std::time::Duration;

use calls::claims::Claim;
use management::wire::api::{HostOperationKind, ProblemCode, StopCluster};
use model::conf::Edit;
use model::conf::services::prerequisites::Prerequisite;
use model::conf::types::Conf;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{Command, only_copy_refusal};
use serde::{Deserialize, Serialize};

use crate::runner::cluster::{Cluster, View, model};
use crate::runner::context::{Context, saved};
use crate::runner::failure::{Failure, Result, outdated};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Risk, Stage, called};
use crate::runner::task::{NoteKey, Registration};
use crate::steps::planned_moves::{self, ServedServices};

/// Timeout for a node to move its services away and stop.
const LEAVE_WAIT: Duration = Duration::from_secs(600);
/// ricci does not report the end of a stop by itself.
const POLL: Duration = Duration::from_millis(500);

steps! {
    Leave = "leave": "Leave the cluster",
    ClusterConf = "cluster-conf": "Prepare the configuration",
    Forget = "forget": "Delete the cluster key and configuration",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteNode {
    pub node: NodeName,
    /// The node is only removed from the configuration.
    pub out_of_reach: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DestroyCluster {
    pub name: String,
    pub nodes: Vec<NodeName>,
}

/// The copies of databases and folders that the cluster loses with a node.
pub fn lost_copies(conf: &Conf, node: &NodeName) -> Vec<Text> {
    let mut lost = Vec::new();
    for service in conf.services.iter().filter(|service| conf.copy_nodes(service).any(|own| own.name == *node)) {
        if service.database.is_some() {
            let name = service.name.bare();
            lost.push(sentence!(
                "The database {name} loses its instance on {node}. The files stay on that node.",
                name,
                node
            ));
        }
        for prerequisite in &service.prerequisites {
            if let Prerequisite::Folder { name, .. } = prerequisite {
                lost.push(sentence!(
                    "The replicated folder {name} loses its replica on {node}. The files stay on that node.",
                    name,
                    node
                ));
            }
        }
    }
    lost.into_iter().map(Text::from).collect()
}

impl DeleteNode {
    async fn has_begun_standby(&self, ctx: &Context<'_>) -> Result<bool> {
        Ok(ctx.recall::<ServedServices>(NoteKey::OfStep(Step::Leave.name(), Some(&self.node))).await?.is_some())
    }

    fn edits(&self, text: &str) -> Result<Vec<Edit>> {
        let edit = Edit::RemoveNode { name: self.node.clone(), from_domains: true };
        Ok(Vec::from_iter(model(text)?.machine(&self.node).is_some().then_some(edit)))
    }

    /// The cluster would refuse the new version, but only after the node has left.
    fn refuse_only_copy(&self, view: &View) -> Result<()> {
        let mut services = view.live().into_iter().flat_map(|status| &status.services);
        let needy = services.find(|it| it.database.as_ref().is_some_and(|it| it.irreplaceable.contains(&self.node)));
        let Some(service) = needy else { return Ok(()) };
        let (why, hint) = only_copy_refusal(&self.node, &service.name);
        Err(self.refusal(Text::clauses([why.into(), hint.into()])))
    }

    /// The usual advice for a watchdog is to add a third node.
    fn explain(&self, mut failure: Failure) -> Failure {
        let Failure::Findings(findings) = &mut failure else { return failure };
        for finding in findings.iter_mut().filter(|finding| finding.rule == "watchdog-two-quorums") {
            finding.hint = sentence!(
                "remove watchdog fencing first, under Fence devices or with ccs --rmwatchdog. Two nodes \
                     can use watchdogs only with a voter or a witness"
            )
            .into();
        }
        self.refusal(failure.text())
    }

    fn refusal(&self, why: Text) -> Failure {
        Failure::refused(sentence!("Cannot delete {node}: {why}", node = self.node, why))
    }
}

impl Procedure for DeleteNode {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!("Deleting {node} from {cluster}", node = self.node, cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let conf = Stage::once(Step::ClusterConf);
        if self.out_of_reach {
            return vec![conf];
        }
        vec![Stage::at(Step::Leave, &self.node), conf, Stage::at(Step::Forget, &self.node)]
    }

    fn terms(&self, step: Step, _: Option<&NodeName>) -> Preconditions {
        match step {
            Step::Leave => Preconditions::node(&self.node, Risk::Planned),
            Step::ClusterConf => Preconditions::node(&self.node, Risk::None),
            Step::Forget => Preconditions::of(Claim::Nothing),
        }
    }

    /// A node that another procedure reboots is out of reach, too.
    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        let node = &self.node;
        if self.out_of_reach && cluster.view().await.node(node).is_some_and(|own| own.online) {
            return Err(Failure::refused(sentence!(
                "{node} is online again; cancel this task, and start it again",
                node
            )));
        }
        Ok(())
    }

    fn moves(&self) -> Vec<Command> {
        vec![Command::Standby { node: self.node.clone() }]
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        self.refuse_only_copy(&preview.cluster.view().await)?;
        preview.change_conf(&|text| self.edits(text)).await.map_err(|failure| self.explain(failure))
    }

    /// The node stops only if it can be removed, and loses its key only while cluster.conf does not name it.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        match step {
            Step::Leave if !ctx.is_reviewed => crate::preview(self, ctx.cluster).await.map(drop),
            Step::Forget if model(&ctx.cluster.conf().await?)?.machine(&self.node).is_some() => Err(outdated()),
            _ => Ok(()),
        }
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        let name = &self.node;
        match step {
            Step::Leave => {
                let view = ctx.cluster.view().await;
                let mut services = view.live().into_iter().flat_map(|status| &status.services);
                let is_owner = services.any(|service| service.owner.as_ref() == Some(name));
                if view.is_member(name) && (is_owner || self.has_begun_standby(ctx).await?) {
                    planned_moves::drain(ctx, Step::Leave.name()).await?;
                }
                leave(ctx, false).await
            }
            Step::ClusterConf => {
                ctx.change_conf(sentence!("node {name} deleted", name), &|text| self.edits(text)).await.map(saved)
            }
            Step::Forget => forget(ctx).await,
        }
    }

    async fn undo(&self, ctx: &Context<'_>) -> Result<()> {
        let is_in_standby = ctx.cluster.view().await.node(&self.node).is_some_and(|own| own.standby);
        if is_in_standby && self.has_begun_standby(ctx).await? {
            ctx.request(Command::Unstandby { node: self.node.clone() }).await?;
        }
        Ok(())
    }
}

impl Procedure for DestroyCluster {
    type Step = Step;

    /// The cluster must not vanish hours after the command.
    const LINE_LIMIT: Duration = Duration::from_secs(60);

    fn title(&self, _: Option<&str>) -> Sentence {
        sentence!("Destroying {cluster}", cluster = self.name)
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        vec![Stage::on(Step::Leave, &self.nodes), Stage::on(Step::Forget, &self.nodes)]
    }

    /// A node that is no longer paired could not end the lease.
    fn terms(&self, step: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(if step == Step::Leave { Claim::Cluster } else { Claim::Nothing })
    }

    /// A node that keeps the configuration and the key would start the services again.
    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        for node in &self.nodes {
            match cluster.call(node, calls::CONF, &()).await {
                Err(error) if error.code() != Some(ProblemCode::NotFound) => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    async fn preview(&self, _: &mut Preview<'_>) -> Result<()> {
        Ok(())
    }

    /// The data of services stays. ricci deletes its key and configuration only while the cluster is stopped there.
    async fn guard(&self, _: Step, _: &Context<'_>) -> Result<()> {
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        if step == Step::Leave { leave(ctx, true).await } else { forget(ctx).await }
    }
}

/// With `all_nodes`, the services stop without failing over.
async fn leave(ctx: &Context<'_>, all_nodes: bool) -> Result<Text> {
    let node = ctx.node()?;
    let deadline = ctx.cluster.deadline(LEAVE_WAIT);
    ctx.call(calls::STOP_CLUSTER, &StopCluster { disable: true, all_nodes }).await?;
    while !deadline.has_passed(ctx.cluster) {
        let report = ctx.call(calls::NODE, &()).await?;
        let stop = report.operation.filter(|operation| operation.kind == HostOperationKind::Stop);
        let is_over = stop.as_ref().is_none_or(|stop| stop.ended_ms.is_some());
        if is_over && !report.rgmanager.running && !report.corosync.running {
            ctx.cluster.refresh();
            return Ok("cluster software stopped".into());
        }
        if let Some(failure) = stop.and_then(|stop| stop.failure) {
            let text = sentence!("the cluster software failed to stop on {node}: {failure}", node, failure);
            return Err(Failure::unreachable(text));
        }
        ctx.wait(POLL, None).await?;
    }
    Err(Failure::unreachable(sentence!(
        "the cluster software on {node} did not stop within {seconds} s; check for services that fail to stop",
        node,
        seconds = LEAVE_WAIT.as_secs()
    )))
}

async fn forget(ctx: &Context<'_>) -> Result<Text> {
    match ctx.call(calls::FORGET_CLUSTER, &()).await {
        // An earlier attempt has come to the end.
        Err(error) if error.code() == Some(ProblemCode::NotPaired) && ctx.step.has_begun => {}
        Err(error) if error.code() != Some(ProblemCode::NotFound) => return Err(error),
        _ => drop(ctx.task.register(ctx.step, Registration::Unpair).await?),
    }
    Ok("key and configuration deleted".into())
}

//! Changes the shared storage: runs each node's steps, compares what the nodes then see, and adds a new volume to the
//! configuration. `management::setup::storage` has the checks and chooses the steps.

mod files;

use calls::claims::Claim;
use futures_util::future::join_all;
use management::health::checks::Severity;
use management::setup::folders::edits::next_generation;
use management::setup::review::Finding;
use management::setup::storage::{self, InspectionRequest, NodeFacts, Plan, ReceivedInspection, StepRequest};
use model::conf::edit::ServiceSpec;
use model::conf::{Document, Edit, load};
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use serde::{Deserialize, Serialize};

pub use self::files::FileCopy;
use super::runner::guard;
use crate::runner::cluster::Cluster;
use crate::runner::context::{Context, saved};
use crate::runner::failure::{Failure, Result, outdated};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};
pub use crate::steps::storage::facts;
use crate::steps::storage::{refuse_all, refuse_errors};

steps! {
    Prepare = "storage": "Prepare the storage",
    Compare = "storage-compare": "Compare the nodes",
    /// Instead of `Compare`, so that an earlier release cannot continue the task without the copy.
    Move = "storage-move": "Move the files",
    Start = "service-start": "Start and test the service",
}

/// The password of an iSCSI target is the secret of the task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Storage {
    pub plan: Plan,
    /// Which node does what, as planned when the storage was checked.
    pub stages: Vec<Vec<(NodeName, storage::Step)>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<FileCopy>,
}

pub fn has_errors(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| finding.severity == Severity::Error)
}

async fn inspect(cluster: &dyn Cluster, node: NodeName, subjects: InspectionRequest) -> ReceivedInspection {
    let result = cluster.call(&node, calls::INSPECT_STORAGE, &subjects).await.map_err(|error| error.to_string());
    ReceivedInspection { node, subjects, result, received_ms: cluster.now().0 }
}

impl Storage {
    /// Checks a plan on all nodes. There are no steps if the findings contain an error.
    pub async fn plan(cluster: &dyn Cluster, plan: &Plan) -> Result<(Vec<Finding>, Option<Self>)> {
        let mut facts = facts(cluster).await?;
        let mut copy = None;
        let current = load(&cluster.conf().await?);
        let conf = current.conf.as_ref().ok_or_else(|| Failure::refused("correct the errors in cluster.conf first"))?;
        let mut findings = storage::check(plan, &facts, conf);
        if !has_errors(&findings) {
            findings.extend(storage::check_edits(plan, &current, &facts));
        }
        if !has_errors(&findings) {
            let asked =
                |it: &NodeFacts| Some(inspect(cluster, it.name.clone(), InspectionRequest::of(plan, &it.name, conf)?));
            let asked: Vec<_> = facts.iter().filter_map(asked).collect();
            let inspections = join_all(asked).await;
            copy = FileCopy::plan(cluster, plan, &inspections).await;
            findings.extend(storage::check_inspections(plan, &inspections, copy.as_ref().map(|it| &it.source)));
        }
        // The first node creates a volume.
        facts.sort_by_key(|node| copy.as_ref().is_some_and(|it| it.source != node.name));
        let steps =
            (!has_errors(&findings)).then(|| Self { plan: plan.clone(), stages: storage::stages(plan, &facts), copy });
        Ok((findings, steps))
    }

    fn step_of(&self, ctx: &Context<'_>) -> Result<storage::Step> {
        let node = ctx.node()?;
        let stage = usize::try_from(ctx.step.stage - 1).ok().and_then(|place| self.stages.get(place));
        let step = stage.into_iter().flatten().find(|(own, _)| own == node).map(|(_, step)| step.clone());
        step.ok_or_else(|| Failure::refused("this task has no such step"))
    }

    async fn prepare(&self, ctx: &Context<'_>) -> Result<Text> {
        // In a retry, a disk may have other data than the administrator has given up.
        let step = if ctx.is_reviewed { self.step_of(ctx)? } else { self.step_of(ctx)?.without_erasing() };
        let password = ctx.task.secret(ctx.step);
        if password.is_none() && matches!(step, storage::Step::LogIn { user: Some(_), .. }) {
            return Err(Failure::refused(
                "the CHAP password was not saved with this task; cancel the task and log in to the iSCSI \
                     target again",
            ));
        }
        Ok(ctx.call(calls::STORAGE_STEP, &StepRequest { step, password }).await?.text)
    }

    /// Storage created on one node must be visible on all nodes before the configuration refers to it.
    async fn compare(&self, ctx: &Context<'_>) -> Result<Text> {
        let facts = facts(ctx.cluster).await?;
        refuse_all(storage::compare(&self.plan, &facts).iter())?;
        let message = match self.plan {
            Plan::SetUpSbd(_) => sentence!("SBD added as a fence method"),
            _ => sentence!("volume added to its service"),
        };
        Ok(match ctx.change_conf(message, &|text| self.edits(text, &facts)).await? {
            None => "all nodes see the same storage".into(),
            version => saved(version),
        })
    }

    fn edits(&self, text: &str, facts: &[NodeFacts]) -> Result<Vec<Edit>> {
        let document = Document::parse(text).0;
        let mut edits = storage::edits(&self.plan, &document, facts)?;
        if let (Some(_), [Edit::SetService { name, attributes, .. }]) = (&self.copy, edits.as_mut_slice()) {
            attributes.extend(ServiceSpec::read(&document, name).as_ref().map(next_generation));
        }
        Ok(edits)
    }
}

impl Procedure for Storage {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!("Changing the storage of {cluster}", cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let nodes = |stage: &Vec<(NodeName, _)>| Some(stage.iter().map(|(node, _)| node.clone()).collect());
        let stages = self.stages.iter().map(|stage| Stage { step: Step::Prepare, nodes: nodes(stage) });
        match &self.copy {
            Some(copy) => stages.chain([Step::Move, Step::Start].map(|step| Stage::at(step, &copy.source))).collect(),
            None => stages.chain([Stage::once(Step::Compare)]).collect(),
        }
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Configuration)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        let (findings, now) = Self::plan(cluster, &self.plan).await?;
        refuse_errors(&findings)?;
        if now.as_ref() == Some(self) { Ok(()) } else { Err(outdated()) }
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        // Only the paths of SBD come from the nodes.
        let facts = if matches!(self.plan, Plan::SetUpSbd(_)) { facts(preview.cluster).await? } else { Vec::new() };
        preview.change_conf(&|text| self.edits(text, &facts)).await
    }

    /// Changes are discarded only right after the review. `prepare` erases disks on the same condition, and
    /// `move_files` checks its premises between its passes.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        if step == Step::Prepare && matches!(self.step_of(ctx)?, storage::Step::ConnectDrbd { discard: true, .. }) {
            guard::require_consent(ctx)?;
        }
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match (step, &self.copy) {
            (Step::Prepare, _) => self.prepare(ctx).await,
            (Step::Compare, _) => self.compare(ctx).await,
            (Step::Move, Some(copy)) => Box::pin(copy.move_files(self, ctx)).await,
            (Step::Start, Some(copy)) => Box::pin(crate::folders::resume(ctx, &copy.service)).await,
            (Step::Move | Step::Start, None) => Err(Failure::refused("this task has no such step")),
        }
    }

    async fn undo(&self, ctx: &Context<'_>) -> Result<()> {
        match &self.copy {
            Some(copy) if ctx.step.name != Step::Prepare.name() => copy.roll_back(ctx).await,
            _ => Ok(()),
        }
    }
}

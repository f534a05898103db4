//! What every procedure says about itself.

use std::time::Duration;

use calls::claims::Claim;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::Command;
use serde::{Deserialize, Serialize};

use crate::runner::cluster::{BoxFuture, Cluster};
use crate::runner::context::Context;
use crate::runner::failure::{Failure, Result, UnknownName};
use crate::runner::preview::Preview;
use crate::runner::task::{StepRecord, StepState};

/// Implemented by `steps!`.
pub(crate) trait Steps: Copy + Send + TryFrom<String, Error = UnknownName> {
    /// Stored names and labels.
    const LABELS: &'static [(&'static str, &'static str)];

    fn stored(self) -> &'static str;
}

pub(crate) trait Procedure: Sync {
    type Step: Steps;

    /// After a failure, the task ends.
    const CAN_RETRY: bool = true;
    /// How long it waits for other procedures.
    const LINE_LIMIT: Duration = Duration::from_secs(24 * 3600);

    /// `cluster`: its name, if it has one yet.
    fn title(&self, cluster: Option<&str>) -> Sentence;

    fn stages(&self) -> Vec<Stage<Self::Step>>;

    /// `node`: the first node of the stage.
    fn terms(&self, step: Self::Step, node: Option<&NodeName>) -> Preconditions;

    /// Fails if it must not begin now. Changes nothing. It runs again when the turn of the task has come.
    fn review(&self, _cluster: &dyn Cluster) -> impl Future<Output = Result<()>> + Send {
        async { Ok(()) }
    }

    /// Gives `preview` each change that its steps will save, from the functions that the steps use. It runs after
    /// `review`. The tests compare the result with what the steps save.
    fn preview(&self, preview: &mut Preview<'_>) -> impl Future<Output = Result<()>> + Send;

    /// Requests that move the same services as its steps. Its review shows the failed trials of their targets.
    fn moves(&self) -> Vec<Command> {
        Vec::new()
    }

    /// Fails unless the premise of a step that deletes, overwrites or switches data holds now. It runs before every
    /// attempt, because a task can be retried long after its review. Changes nothing; `guard` has the usual premises.
    /// There is no default: a procedure without a premise says why it needs none.
    fn guard(&self, step: Self::Step, ctx: &Context<'_>) -> impl Future<Output = Result<()>> + Send;

    /// Runs a step, which may have run before in part or whole. Returns a sentence about its result.
    fn perform(&self, step: Self::Step, ctx: &Context<'_>) -> impl Future<Output = Result<Text>> + Send;

    /// Ends what must not outlast a canceled task. Disks, data and the configuration stay as they are.
    fn undo(&self, _ctx: &Context<'_>) -> impl Future<Output = Result<()>> + Send {
        async { Ok(()) }
    }
}

/// Steps that run at the same time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stage<S> {
    pub step: S,
    /// `None`: once, for the cluster as a whole.
    pub nodes: Option<Vec<NodeName>>,
}

impl<S> Stage<S> {
    pub fn once(step: S) -> Self {
        Self { step, nodes: None }
    }

    pub fn on(step: S, nodes: &[NodeName]) -> Self {
        Self { step, nodes: Some(nodes.to_vec()) }
    }

    pub(crate) fn at(step: S, node: &NodeName) -> Self {
        Self::on(step, std::slice::from_ref(node))
    }
}

/// What must hold before a step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Preconditions {
    pub claim: Claim,
    pub risk: Risk,
    pub pause: Pause,
}

/// What a step does to the node of its claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Risk {
    /// It waits for the node, or brings it back.
    None,
    /// It takes the node away. Quorum must remain, and every service must find another node.
    Planned,
    /// Quorum must remain; the administrator has seen which services stay down.
    Outage,
}

/// What the user can do before a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pause {
    Nothing,
    /// luci waits for a confirmation. For `ccs`, the command is one.
    Confirm,
    /// The task can end here and leaves nothing half done.
    Stop,
}

impl Preconditions {
    pub(crate) fn of(claim: Claim) -> Self {
        Self { claim, risk: Risk::None, pause: Pause::Nothing }
    }

    pub(crate) fn node(node: &NodeName, risk: Risk) -> Self {
        Self { risk, ..Self::of(Claim::Node(node.clone())) }
    }

    pub(crate) fn pausing(self, pause: Pause) -> Self {
        Self { pause, ..self }
    }
}

/// The name of a cluster in a title.
pub(crate) fn called(cluster: Option<&str>) -> Text {
    cluster.map_or_else(|| sentence!("a cluster").into(), Text::from)
}

/// A procedure whose steps are known by their stored names.
pub trait AnyProcedure: Sync {
    fn title(&self, cluster: Option<&str>) -> Text;

    /// The steps of a new task.
    fn steps(&self) -> Vec<StepRecord>;

    fn moves(&self) -> Vec<Command>;

    fn can_retry(&self) -> bool;

    fn line_limit(&self) -> Duration;

    fn terms(&self, step: &StepRecord) -> Result<Preconditions>;

    fn review<'a>(&'a self, cluster: &'a dyn Cluster) -> BoxFuture<'a, Result<()>>;

    fn preview<'a>(&'a self, preview: &'a mut Preview<'_>) -> BoxFuture<'a, Result<()>>;

    fn perform<'a>(&'a self, ctx: &'a Context<'a>) -> BoxFuture<'a, Result<Text>>;

    fn undo<'a>(&'a self, ctx: &'a Context<'a>) -> BoxFuture<'a, Result<()>>;
}

fn parse<S: Steps>(step: &StepRecord) -> Result<S> {
    S::try_from(step.name.clone()).map_err(|_| Failure::refused("this task has no such step"))
}

fn records(stages: Vec<Stage<&'static str>>) -> Vec<StepRecord> {
    let mut steps = Vec::new();
    for (stage, Stage { step, nodes }) in (1..).zip(stages) {
        let nodes: Vec<_> = nodes.map_or_else(|| vec![None], |nodes| nodes.into_iter().map(Some).collect());
        steps.extend((0..).zip(nodes).map(|(id, node)| StepRecord {
            stage,
            id,
            node,
            name: step.to_owned(),
            state: StepState::Waiting,
            has_begun: false,
        }));
    }
    steps
}

impl<P: Procedure> AnyProcedure for P {
    fn title(&self, cluster: Option<&str>) -> Text {
        Procedure::title(self, cluster).into()
    }

    fn steps(&self) -> Vec<StepRecord> {
        records(self.stages().into_iter().map(|it| Stage { step: it.step.stored(), nodes: it.nodes }).collect())
    }

    fn moves(&self) -> Vec<Command> {
        Procedure::moves(self)
    }

    fn can_retry(&self) -> bool {
        P::CAN_RETRY
    }

    fn line_limit(&self) -> Duration {
        P::LINE_LIMIT
    }

    fn terms(&self, step: &StepRecord) -> Result<Preconditions> {
        Ok(Procedure::terms(self, parse(step)?, step.node.as_ref()))
    }

    fn review<'a>(&'a self, cluster: &'a dyn Cluster) -> BoxFuture<'a, Result<()>> {
        Box::pin(Procedure::review(self, cluster))
    }

    fn preview<'a>(&'a self, preview: &'a mut Preview<'_>) -> BoxFuture<'a, Result<()>> {
        Box::pin(Procedure::preview(self, preview))
    }

    fn perform<'a>(&'a self, ctx: &'a Context<'a>) -> BoxFuture<'a, Result<Text>> {
        Box::pin(async move {
            let step = parse(ctx.step)?;
            Box::pin(self.guard(step, ctx)).await?;
            Box::pin(Procedure::perform(self, step, ctx)).await
        })
    }

    fn undo<'a>(&'a self, ctx: &'a Context<'a>) -> BoxFuture<'a, Result<()>> {
        Box::pin(Procedure::undo(self, ctx))
    }
}

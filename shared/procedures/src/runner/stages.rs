//! Runs any procedure stage by stage. It keeps no state of its own, so a task continues wherever its saved steps are.

use std::time::Duration;

use calls::claims::{Claim, Lease, LeaseAction};
use futures_util::future::join_all;
use model::ids::{NodeName, Time};
use model::sentence::Text;

use crate::runner::claims::{Holder, ask, check_risk};
use crate::runner::cluster::Cluster;
use crate::runner::context::Context;
use crate::runner::failure::{Failure, Result};
use crate::runner::preview::preview;
use crate::runner::procedure::{AnyProcedure, Pause};
use crate::runner::task::{StepRecord, StepState, Task, TaskControl};

/// A run that begins later than this after its task was started counts as resumed.
const AT_ONCE_MS: u64 = 30_000;
/// After a restart, luci needs a moment to get the status.
const STATUS_WAIT: Duration = Duration::from_secs(30);

/// Why a run has ended.
#[derive(Debug)]
pub enum RunOutcome {
    Done,
    /// The steps of one stage that failed. Another run repeats them.
    Failed(Vec<(StepRecord, Failure)>),
    /// The user must confirm the results so far.
    Unconfirmed,
    /// At the user's wish, with nothing half done.
    Stopped,
    Canceled,
}

fn open_steps(steps: &[StepRecord]) -> impl Iterator<Item = &StepRecord> {
    steps.iter().filter(|step| step.state != StepState::Done)
}

fn has_begun(steps: &[StepRecord]) -> bool {
    steps.iter().any(|step| step.has_begun)
}

/// A lease without its holder, last in line.
pub(crate) fn lease(claim: Claim, steps: &[StepRecord]) -> Lease {
    let mut needs: Vec<NodeName> = open_steps(steps).filter_map(|step| step.node.clone()).collect();
    needs.sort();
    needs.dedup();
    Lease { holder: String::new(), title: Text::default(), origin: String::new(), claim, needs, since: Time(u64::MAX) }
}

/// Everything that is checked before the first step.
async fn review(procedure: &dyn AnyProcedure, cluster: &dyn Cluster) -> Result<()> {
    procedure.review(cluster).await?;
    preview(procedure, cluster).await.map(drop)
}

/// Decides whether a task with these steps may be started or retried, so that a refusal comes at once. Returns whether
/// it will wait in line; it is then judged when its turn comes. Changes nothing.
pub async fn admit(procedure: &dyn AnyProcedure, steps: &[StepRecord], cluster: &dyn Cluster) -> Result<bool> {
    let Some(next) = open_steps(steps).next() else { return Ok(false) };
    let terms = procedure.terms(next)?;
    let mut responding = 0;
    if terms.claim != Claim::Nothing {
        let answers = ask(cluster, LeaseAction::Ask, &lease(terms.claim.clone(), steps)).await?;
        if !answers.ahead.is_empty() {
            return Ok(true);
        }
        responding = answers.responding;
    }
    if !has_begun(steps) {
        review(procedure, cluster).await?;
    }
    check_risk(cluster, &terms, responding).await.map(|()| false)
}

/// Runs the open steps of a task. The only error is `Failure::Store`: the caller runs the task again later.
pub async fn run(procedure: &dyn AnyProcedure, cluster: &dyn Cluster, task: &dyn Task) -> Result<RunOutcome> {
    let was_interrupted = task.steps().await?.iter().any(|step| step.state == StepState::Running);
    let is_resumed = cluster.now().since_ms(task.started()) > AT_ONCE_MS;
    let mut run =
        Run { procedure, cluster, task, is_resumed, is_reviewed: false, holder: Holder::new(cluster, was_interrupted) };
    let end = loop {
        if let Some(end) = Box::pin(run.next_stage()).await? {
            break end;
        }
    };
    run.holder.end().await;
    Ok(end)
}

/// Ends what a task that will not continue has left behind: its lease, and what its procedure can undo.
pub async fn cancel(procedure: &dyn AnyProcedure, cluster: &dyn Cluster, task: &dyn Task) -> Result<()> {
    let steps = task.steps().await?;
    let Some(step) = open_steps(&steps).next() else { return Ok(()) };
    let undone = procedure.undo(&Context { cluster, task, step, is_resumed: false, is_reviewed: false }).await;
    if step.state != StepState::Failed && procedure.terms(step)?.claim != Claim::Nothing {
        ask(cluster, LeaseAction::End, &Lease { holder: task.id().to_owned(), ..lease(Claim::Nothing, &[]) }).await?;
    }
    undone
}

struct Run<'a> {
    procedure: &'a dyn AnyProcedure,
    cluster: &'a dyn Cluster,
    task: &'a dyn Task,
    is_resumed: bool,
    is_reviewed: bool,
    holder: Holder<'a>,
}

impl<'a> Run<'a> {
    fn context<'s>(&self, step: &'s StepRecord) -> Context<'s>
    where
        'a: 's,
    {
        Context {
            cluster: self.cluster,
            task: self.task,
            step,
            is_resumed: self.is_resumed,
            is_reviewed: self.is_reviewed,
        }
    }

    /// Returns `None` if there is more to do.
    async fn next_stage(&mut self) -> Result<Option<RunOutcome>> {
        let steps = self.task.steps().await?;
        let Some(first) = open_steps(&steps).next() else { return Ok(Some(RunOutcome::Done)) };
        let stage: Vec<&StepRecord> = open_steps(&steps).filter(|step| step.stage == first.stage).collect();
        let results = match self.prepare(&steps, first).await {
            Ok(Some(end)) => return Ok(Some(end)),
            Ok(None) => {
                let work: Vec<_> = stage.iter().map(|step| self.perform(step)).collect();
                self.holder.during(Box::pin(join_all(work))).await
            }
            Err(error) => vec![self.record(first, Err(error)).await],
        };
        let mut failed = Vec::new();
        for (step, result) in stage.into_iter().zip(results) {
            match result {
                Ok(()) => {}
                Err(Failure::Canceled) => return Ok(Some(RunOutcome::Canceled)),
                Err(error @ Failure::Store(_)) => return Err(error),
                Err(error) => failed.push((step.clone(), error)),
            }
        }
        Ok((!failed.is_empty()).then_some(RunOutcome::Failed(failed)))
    }

    /// Returns `None` when the stage may run.
    async fn prepare(&mut self, steps: &[StepRecord], first: &StepRecord) -> Result<Option<RunOutcome>> {
        let procedure = self.procedure;
        let cluster = self.cluster;
        let task = self.task;
        let ctx = self.context(first);
        let terms = procedure.terms(first)?;
        if terms.pause == Pause::Confirm && !task.is_confirmed(first).await? {
            return Ok(Some(RunOutcome::Unconfirmed));
        }
        let may_stop = terms.pause == Pause::Stop && !first.has_begun;
        if let Some(end) = wished_end(task, may_stop).await? {
            return Ok(Some(end));
        }
        let name = cluster.view().await.live().map(|status| status.cluster.clone());
        let holder = task.id().to_owned();
        let title = procedure.title(name.as_deref());
        let own =
            Lease { holder, title, origin: task.origin(), since: task.started(), ..lease(terms.claim.clone(), steps) };
        self.holder.grant(&ctx, &terms, own, procedure.line_limit()).await?;
        if !has_begun(steps) {
            if terms.claim != Claim::Nothing && name.is_none() {
                self.holder
                    .during(Box::pin(ctx.until(STATUS_WAIT, &|it| it.is_stopped || it.live().is_some())))
                    .await?;
            }
            self.holder.during(Box::pin(review(procedure, cluster))).await?;
            self.is_reviewed = true;
        }
        // Hours can pass in line.
        wished_end(task, may_stop).await
    }

    async fn perform(&self, step: &StepRecord) -> Result<()> {
        self.task.set_step(step, StepState::Running, &Text::default()).await?;
        let result = self.procedure.perform(&self.context(step)).await;
        self.record(step, result).await
    }

    async fn record(&self, step: &StepRecord, result: Result<Text>) -> Result<()> {
        match &result {
            Ok(text) => self.task.set_step(step, StepState::Done, text).await?,
            Err(Failure::Store(_)) => {}
            Err(error) => self.task.set_step(step, StepState::Failed, &error.text()).await?,
        }
        result.map(drop)
    }
}

async fn wished_end(task: &dyn Task, may_stop: bool) -> Result<Option<RunOutcome>> {
    Ok(match task.wish().await? {
        TaskControl::Cancel => Some(RunOutcome::Canceled),
        TaskControl::Stop if may_stop => Some(RunOutcome::Stopped),
        TaskControl::Stop | TaskControl::Continue => None,
    })
}

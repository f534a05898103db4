//! Compose applications: `adopt` makes projects that run on one node a service, `update` gives one new images, and
//! `remove` hands them back to plain Compose, with `leave` for one of several. `move_volumes` gives them a `store`.
//! `survey` asks the nodes, and `management::setup::applications` has the checks.

pub mod adopt;
mod leave;
pub mod move_volumes;
pub mod remove;
mod store;
mod survey;
pub mod update;

use std::time::Duration;

use management::setup::applications::{ApplicationStep, not_ready_text};
use model::conf::services::compose::Application;
use model::ids::ServiceName;
use model::sentence::{Sentence, Text};

use crate::folders;
use crate::runner::cluster::View;
use crate::runner::context::Context;
use crate::runner::failure::{Failure, Result};
use crate::steps::services::Start;

/// The longest `start_wait`. The agent ends the wait.
const WARM_UP_WAIT: Duration = Duration::from_secs(12 * 3600);

/// On the node of the step.
async fn run(ctx: &Context<'_>, step: ApplicationStep) -> Result<Text> {
    Ok(ctx.call(calls::APPLICATION_STEP, &step).await?.text)
}

/// Runs a step for each project, and shows the progress of its copies.
async fn run_each(
    ctx: &Context<'_>,
    all: &[Application],
    step: &(dyn Fn(Application) -> ApplicationStep + Sync),
) -> Result<Text> {
    let mut texts = Vec::new();
    for application in all {
        texts.push(folders::with_progress(ctx, &application.project, run(ctx, step(application.clone()))).await?);
    }
    texts.dedup();
    Ok(Text::clauses(texts))
}

/// Adds to a failure what the task has left.
fn with_advice(error: Failure, advice: Sentence) -> Failure {
    match error {
        Failure::Store(_) | Failure::Canceled => error,
        _ => Failure::refused(Text::sentences([error.text(), advice.into()])),
    }
}

fn not_ready(view: &View, service: &ServiceName) -> Option<Sentence> {
    let mut alarms = view.live()?.nodes.iter().flat_map(|node| &node.alarms);
    let model = not_ready_text("", "", "");
    alarms.find(|it| it.service.as_ref() == Some(service) && it.cause.has_form_of(&model)).map(|it| it.cause.clone())
}

/// Like `Start::run`, but waits for containers that migrate their data.
async fn answer_patiently(start: &Start<'_>) -> Result<Text> {
    let Start { ctx, service } = start;
    let answer = start.run().await;
    let (Err(Failure::Refused(_)), Some(cause)) = (&answer, not_ready(&ctx.cluster.view().await, service)) else {
        return answer;
    };
    ctx.say(cause).await?;
    let view = ctx.until(WARM_UP_WAIT, &|view| not_ready(view, service).is_none()).await?;
    // An operator may have disabled it.
    let has_owner = view.is_some_and(|it| {
        it.live().and_then(|it| it.service(service)).is_some_and(|it| it.owner.is_some() && it.request.is_none())
    });
    if has_owner { start.run().await } else { answer }
}

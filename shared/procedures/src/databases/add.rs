//! Adds a replicated database: generates its passwords, sets other data aside, saves the configuration, and follows
//! each copy until a client gets an answer. The cluster makes the copies; `management::setup::databases` has the checks.

use std::time::Duration;

use calls::claims::Claim;
use futures_util::future::join_all;
use management::health::titles;
use management::setup::databases::progress::{CopyWait, Progress};
use management::setup::databases::{self, CopyQuery, Creation, NewDatabase, Report, state_text};
use management::setup::review::Review;
use model::conf::Edit;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{Protection, ServiceStatus};
use serde::{Deserialize, Serialize};

use crate::runner::cluster::{Cluster, check_edits, model};
use crate::runner::context::{Context, LOOK_EVERY, saved};
use crate::runner::failure::{Failure, Result, outdated};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};
use crate::steps::services::{Start, generate_secrets, is_saved};
use crate::steps::storage::refuse_errors;

/// The primary needs a moment to record that a standby has everything.
const PROTECTION_WAIT: Duration = Duration::from_secs(30);

steps! {
    Passwords = "service-passwords": "Store the passwords",
    SetAside = "server-data": "Prepare the data",
    Save = "service-save": "Save the service",
    Copy = "database-copy": "Make the replica",
    Start = "service-start": "Start and test the service",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddDatabase {
    pub creation: Creation,
    /// The entries, and the `digest` of their review. Earlier releases did not store them.
    pub accepted: Option<(NewDatabase, String)>,
}

/// Identifies what the administrator has read. Sizes are left out, because they change while a server runs.
pub fn digest(review: &Review) -> String {
    let texts = review.findings.iter().map(|finding| &finding.text).chain(&review.changes);
    let parts = texts.filter_map(Text::sentence).flat_map(|sentence| {
        let values = sentence.args.iter().filter(|(name, _)| *name != "size" && *name != "free");
        values.map(|(_, value)| value.to_string()).chain([sentence.id.to_string()])
    });
    model::conf::digest(&parts.collect::<Vec<_>>().join("\n")).0
}

/// Fails unless a repeated review says what the administrator has accepted.
pub(crate) fn require_same(review: &Review, accepted: &str) -> Result<()> {
    refuse_errors(&review.findings)?;
    if digest(review) == accepted { Ok(()) } else { Err(outdated()) }
}

pub(crate) async fn report(cluster: &dyn Cluster, node: &NodeName, query: &CopyQuery) -> Report {
    let facts = cluster.call(node, calls::INSPECT_COPY, query).await;
    Report { node: node.clone(), facts: facts.map_err(|error| error.text()) }
}

/// A copy is made only on a node that is in service.
pub(crate) async fn require_in_service(cluster: &dyn Cluster, nodes: &[NodeName]) -> Result<()> {
    let view = cluster.view().await;
    match nodes.iter().find(|name| !view.is_member(name) || view.node(name).is_some_and(|node| node.standby)) {
        Some(node) => {
            Err(Failure::refused(sentence!("{node} is offline or in standby; start it or end its standby first", node)))
        }
        None => Ok(()),
    }
}

/// Shows the progress of the copy on the step's node until it is ready. `CopyWait` has the time limits.
pub(crate) async fn follow(ctx: &Context<'_>, service: &ServiceName) -> Result<Text> {
    let mut follower = CopyWait::new(ctx.node()?.clone(), ctx.cluster.now());
    loop {
        let view = ctx.cluster.view().await;
        let database = view.live().and_then(|status| status.service(service)?.database.as_deref());
        match follower.observe(database, ctx.cluster.now()) {
            Progress::Done(text) => return Ok(text),
            Progress::Failed(text) => return Err(Failure::refused(text)),
            Progress::Changed(text) => ctx.say(text).await?,
            Progress::Unchanged => {}
        }
        ctx.wait(LOOK_EVERY, Some(view.revision)).await?;
    }
}

/// Starts the service, and ends with the answer to a client and with where the commits are.
pub(crate) async fn answer(ctx: &Context<'_>, service: &ServiceName) -> Result<Text> {
    let start = Start { ctx, service };
    let answer = start.run().await?;
    let is_settled = |own: &ServiceStatus| {
        own.database.as_ref().is_none_or(|it| it.protection != Protection::Alone || it.copies.len() < 2)
    };
    start.until(PROTECTION_WAIT, &is_settled).await?;
    let database = start.until(Duration::ZERO, &|_| true).await?.and_then(|own| own.database);
    Ok(Text::clauses([answer].into_iter().chain(database.map(|database| state_text::protection(&database).into()))))
}

impl AddDatabase {
    /// Checks a new database on its nodes. There are no steps if the review has errors.
    pub async fn plan(cluster: &dyn Cluster, entries: &NewDatabase) -> Result<(Review, Option<Self>)> {
        let text = cluster.conf().await?;
        let conf = model(&text)?;
        let wanted = entries.parse(&conf)?;
        require_in_service(cluster, &wanted.nodes).await?;
        let query = wanted.query();
        let reports = join_all(wanted.nodes.iter().map(|node| report(cluster, node, &query))).await;
        let (review, creation) = databases::review_database(&wanted, &conf, &reports, cluster.unique());
        let Some(creation) = creation else { return Ok((review, None)) };
        check_edits(&text, &creation.edits)?;
        let accepted = Some((entries.clone(), digest(&review)));
        Ok((review, Some(Self { creation, accepted })))
    }

    /// None if the configuration has the service already.
    fn edits(&self, text: &str) -> Vec<Edit> {
        if is_saved(text, &self.creation.service) { Vec::new() } else { self.creation.edits.clone() }
    }
}

impl Procedure for AddDatabase {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        let name = self.creation.service.name.bare();
        titles::creation(name, &called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        vec![
            Stage::once(Step::Passwords),
            Stage::on(Step::SetAside, &self.creation.set_aside),
            Stage::once(Step::Save),
            Stage::on(Step::Copy, &self.creation.nodes),
            Stage::once(Step::Start),
        ]
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Configuration)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        let Some((entries, accepted)) = &self.accepted else { return Ok(()) };
        require_same(&Self::plan(cluster, entries).await?.0, accepted)
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        preview.change_conf(&|text| Ok(self.edits(text))).await
    }

    /// Data is set aside only while no other database has taken the node.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        if step == Step::SetAside {
            check_edits(&ctx.cluster.conf().await?, &self.creation.edits)?;
        }
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        let Creation { service, nodes, query, secrets, .. } = &self.creation;
        match step {
            Step::Passwords => generate_secrets(ctx, secrets, nodes).await,
            Step::SetAside => Ok(ctx.call(calls::SET_COPY_ASIDE, query).await?.text),
            Step::Save => ctx
                .change_conf(sentence!("{subject} added", subject = service.name), &|text| Ok(self.edits(text)))
                .await
                .map(saved),
            Step::Copy => follow(ctx, &service.name).await,
            Step::Start => answer(ctx, &service.name).await,
        }
    }
}

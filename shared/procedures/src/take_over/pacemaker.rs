//! Takes a running cluster over from Pacemaker. At no time do both manage the services, and corosync keeps running.
//! `imports::take_over` has the checks.

use std::collections::BTreeMap;

use calls::claims::Claim;
use futures_util::future::join_all;
use imports::pacemaker::{self, PacemakerFiles, successors};
use imports::take_over::{Review, Row, TakeOverStep, has_adopted, services_down};
use imports::{Answers, Import};
use management::wire::api::{ProblemCode, Secret};
use model::adoption::Adoption;
use model::conf::secrets::sealed;
use model::conf::{Document, digest};
use model::ids::{ConfDigest, NodeName};
use model::sentence;
use model::sentence::{Sentence, Text};
use serde::{Deserialize, Serialize};

use crate::runner::cluster::Cluster;
use crate::runner::context::Context;
use crate::runner::failure::{Failure, Result, refuse};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Pause, Preconditions, Procedure, Stage, called};
use crate::runner::task::Registration;
use crate::take_over::shared_steps::{Nodes, accept, not_formed, not_taken_over};

steps! {
    Contact = "contact": "Connect",
    Pair = "pair": "Pair",
    /// Compares both cluster managers. Changes nothing.
    Check = "take-over-check": "Check the cluster",
    /// The confirmation can come long after the check. Changes nothing.
    Recheck = "take-over-recheck": "Check the cluster again",
    /// Writes cluster.conf, sets Pacemaker's maintenance mode, and checks again.
    Hold = "take-over-hold": "Set maintenance mode",
    StopPacemaker = "stop-pacemaker": "Stop Pacemaker",
    StartRgmanager = "start-rgmanager": "Start rgmanager",
    End = "take-over-end": "Add the cluster to luci",
}

/// The hand-back undoes it, also when it has failed halfway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakeOver {
    pub nodes: Vec<NodeName>,
    pub source: ConfSource,
}

/// Where cluster.conf comes from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConfSource {
    /// The CIB as it is now, which is not stored because it contains passwords. While Pacemaker runs, the record of an
    /// earlier take-over is never used: the CIB may have changed since.
    Cib {
        /// To the questions of the import.
        answers: BTreeMap<String, String>,
        /// See `preview_digest`.
        previewed: ConfDigest,
    },
    File(String),
    /// The nodes have it already: see `interrupted`.
    Record,
}

/// The import of a cluster that keeps running. The take-over moves its passwords out of cluster.conf.
pub fn translate(files: PacemakerFiles, answers: Answers) -> Import {
    let mut import =
        pacemaker::import(&pacemaker::Input { files, answers, keeps_node_ids: true, ..Default::default() });
    import.report.mistakes.retain(|mistake| mistake.rule != "passwords");
    import
}

/// Identifies the result of an import. It does not depend on the passwords, so it can be stored.
pub fn preview_digest(document: &Document) -> ConfDigest {
    let mut document = document.clone();
    sealed::extract(&mut document, || 0);
    digest(&document.print())
}

/// Whether the take-over with this record has begun to stop Pacemaker, and was not handed back.
pub async fn interrupted(cluster: &dyn Cluster, record: &str) -> Result<bool> {
    let all = cluster.nodes().await?;
    for node in &all {
        match cluster.call(node, calls::CONF, &()).await {
            Err(error) if error.code() == Some(ProblemCode::NotFound) => return Ok(false),
            result => drop(result?),
        }
    }
    Ok(Nodes { cluster, all: &all }.inspect(record).await?.values().any(|facts| !facts.runs_pacemaker))
}

impl TakeOver {
    fn nodes<'a>(&'a self, cluster: &'a dyn Cluster) -> Nodes<'a> {
        Nodes { cluster, all: &self.nodes }
    }

    /// What forbids the take-over, and the placements of both managers side by side. Changes nothing.
    pub async fn compare(&self, cluster: &dyn Cluster) -> Result<(Vec<Text>, Vec<Row>)> {
        compare(self.nodes(cluster), &self.conf_text(cluster).await?).await
    }

    async fn conf_text(&self, cluster: &dyn Cluster) -> Result<String> {
        let nodes = self.nodes(cluster);
        match &self.source {
            ConfSource::File(text) => Ok(text.clone()),
            ConfSource::Record => nodes.record(nodes.first()?).await?.ok_or_else(not_taken_over),
            ConfSource::Cib { answers, previewed } => {
                let files = cluster.call(nodes.first()?, calls::PACEMAKER_FILES, &()).await?;
                let import = translate(files, Answers(answers.clone()));
                let document =
                    import.document.filter(|it| !import.report.has_errors() && preview_digest(it) == *previewed);
                let differs = "the configuration of the running Pacemaker cluster differs from the preview; cancel \
                    this task, and import again with the files read directly from a node";
                document.map(|document| document.print()).ok_or_else(|| Failure::refused(differs))
            }
        }
    }

    async fn check(&self, ctx: &Context<'_>) -> Result<Text> {
        let text = self.conf_text(ctx.cluster).await?;
        let (problems, rows) = compare(self.nodes(ctx.cluster), &text).await?;
        refuse(problems)?;
        ctx.task.register(ctx.step, Registration::CheckName(accept(&text)?.name)).await?;
        let differences: Vec<Text> = rows.iter().filter_map(Row::difference).collect();
        if differences.is_empty() {
            return Ok(
                "Pacemaker and rgmanager choose the same nodes for the services, both now and after any node fails"
                    .into(),
            );
        }
        Ok(Text::clauses(differences))
    }

    /// After this, Pacemaker changes nothing, and the check still holds.
    async fn hold(&self, ctx: &Context<'_>) -> Result<Text> {
        let cluster = ctx.cluster;
        let nodes = self.nodes(ctx.cluster);
        let mut text = self.conf_text(cluster).await?;
        // A password that is moved later restarts its resource.
        if matches!(self.source, ConfSource::Cib { .. }) {
            let mut document = Document::parse(&text).0;
            for (name, value) in sealed::extract(&mut document, || cluster.unique()) {
                let secret = Secret { value };
                let stored = self.nodes.iter().map(|node| cluster.call(node, calls::PUT_SECRET.of(&name), &secret));
                join_all(stored).await.into_iter().collect::<Result<()>>()?;
            }
            text = document.print();
        }
        nodes.on_all(TakeOverStep::Prepare { text: text.clone() }).await?;
        let done = nodes.on(nodes.first()?, TakeOverStep::BeginMaintenance).await?;
        refuse(compare(nodes, &text).await?.0).map(|()| done)
    }

    async fn end(&self, ctx: &Context<'_>) -> Result<Text> {
        let nodes = self.nodes(ctx.cluster);
        let conf = accept(&nodes.record(nodes.first()?).await?.ok_or_else(not_taken_over)?)?;
        let status = nodes.until(ctx, &conf, &has_adopted).await?.ok_or_else(not_formed)?;
        // The cluster is added in any case, so that its services can be repaired in luci.
        let added = ctx.task.register(ctx.step, Registration::Adopt).await?;
        refuse(services_down(&status)).map(|()| added)
    }
}

async fn compare(nodes: Nodes<'_>, text: &str) -> Result<(Vec<Text>, Vec<Row>)> {
    let cluster = nodes.cluster;
    let first = nodes.first()?;
    let conf = &accept(text)?;
    if conf.nodes.len() != nodes.all.len() || !conf.nodes.iter().all(|node| nodes.all.contains(&node.name)) {
        return Err(Failure::refused("you cannot rename, add or remove nodes while taking over a cluster"));
    }
    let facts = nodes.inspect(text).await?;
    let without = facts.iter().filter(|(_, facts)| !facts.runs_pacemaker);
    refuse(without.map(|(node, _)| sentence!("Pacemaker is not running on {node}", node)))?;
    let files = cluster.call(first, calls::PACEMAKER_FILES, &()).await?;
    let pacemaker = cluster.call(first, calls::PACEMAKER_FORECAST, &()).await?;
    let running = facts.iter().map(|(node, facts)| (node.clone(), facts.running.clone())).collect();
    let forecast = cluster.call(first, calls::ADOPTION_FORECAST, &Adoption { text: text.to_owned(), running }).await?;
    let has_begun = nodes.record(first).await?.is_some();
    let review = Review { conf, successors: &successors(&files), facts: &facts, pacemaker: &pacemaker };
    let problems = [review.objections(&forecast, has_begun), nodes.fencing_problems(conf).await].concat();
    Ok((problems, review.rows(&forecast)))
}

impl Procedure for TakeOver {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!("Taking over {cluster} from Pacemaker", cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let all = |step| Stage::on(step, &self.nodes);
        let mut stages = vec![all(Step::Contact), all(Step::Pair)];
        if self.source != ConfSource::Record {
            stages.extend([Step::Check, Step::Recheck, Step::Hold].map(Stage::once));
        }
        stages.extend([all(Step::StopPacemaker), all(Step::StartRgmanager), Stage::once(Step::End)]);
        stages
    }

    fn terms(&self, step: Step, _: Option<&NodeName>) -> Preconditions {
        let terms = Preconditions::of(if step < Step::Recheck { Claim::Nothing } else { Claim::Cluster });
        if matches!(step, Step::Pair | Step::Recheck) { terms.pausing(Pause::Confirm) } else { terms }
    }

    /// The nodes can be read only after the pairing. `Step::Check` then validates the first version, before any change.
    async fn preview(&self, _: &mut Preview<'_>) -> Result<()> {
        Ok(())
    }

    /// The services keep running on their data, and the CIB stays for the hand-back.
    async fn guard(&self, _: Step, _: &Context<'_>) -> Result<()> {
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        let nodes = self.nodes(ctx.cluster);
        match step {
            Step::Contact => ctx.task.register(ctx.step, Registration::Contact).await,
            Step::Pair => ctx.task.register(ctx.step, Registration::Pair).await,
            Step::Check | Step::Recheck => self.check(ctx).await,
            Step::Hold => self.hold(ctx).await,
            Step::StopPacemaker => nodes.on(ctx.node()?, TakeOverStep::StopPacemaker).await,
            Step::StartRgmanager => nodes.on(ctx.node()?, TakeOverStep::StartRgmanager).await,
            Step::End => self.end(ctx).await,
        }
    }
}

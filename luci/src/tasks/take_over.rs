//! The steps between Pacemaker and rgmanager (`imports::take_over`). At no time do both manage the services.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use imports::Answers;
use imports::pacemaker::successors;
use imports::take_over::{
    Review, Row, TakeOverFacts, TakeOverStep, devices_to_query, hand_back_obstacles, has_adopted, has_all_members,
    services_down, silent_device,
};
use management::api::{FenceTest, FenceTestAction, Secret};
use management::health::telling_line;
use shared::adoption::Adoption;
use shared::conf::model::{Conf, FenceInstance};
use shared::conf::{Document, load, load_view, sealed};
use shared::ids::{ConfDigest, NodeName};
use shared::sentence;
use shared::sentence::Text;
use shared::status::ClusterStatus;

use super::steps::adopt;
use crate::app::take_over::{preview_digest, translate_running};
use crate::app::tasks::{Input, input};
use crate::app::{App, AppError};
use crate::repo::nodes::Node;
use crate::repo::tasks::{Step, StepKind, Task};
use crate::ricci_client::Ricci;

/// Allows for the probes of many resources.
const FORMING_LIMIT: Duration = Duration::from_secs(300);
const POLL: Duration = Duration::from_millis(500);

/// All nodes of the task.
struct Nodes {
    all: Vec<(Node, Ricci)>,
    /// It answers for the whole cluster.
    first: Ricci,
}

pub(super) async fn perform(app: &App, task: &Task, step: &Step) -> Result<Text, AppError> {
    let (rows, preview) = match input(task)? {
        Input::TakeOver { nodes, answers, previewed } => (nodes, Some((Answers(answers), previewed))),
        Input::HandBack { nodes } => (nodes.into_iter().map(|(row, _)| row).collect(), None),
        _ => return Err(AppError::Internal("this task has no such step".into())),
    };
    let removed = || AppError::Conflict("this node was removed from luci".into());
    let mut all = Vec::new();
    for row in rows {
        let node = app.repo.node(row).await?.ok_or_else(removed)?;
        all.push((node.clone(), app.clients.paired(&node)?));
    }
    let own = all.iter().find(|(node, _)| node.id == step.node).or(all.first());
    let nodes = Nodes { first: own.ok_or_else(removed)?.1.clone(), all };
    match step.step {
        StepKind::TakeOverCheck | StepKind::TakeOverRecheck => nodes.check(app, &nodes.conf_text(preview).await?).await,
        StepKind::TakeOverHold => nodes.hold(&nodes.conf_text(preview).await?).await,
        StepKind::StopPacemaker => nodes.on_first(TakeOverStep::StopPacemaker).await,
        StepKind::StartRgmanager => nodes.on_first(TakeOverStep::StartRgmanager).await,
        StepKind::TakeOverEnd => {
            let down = services_down(&nodes.await_adoption().await?);
            let rows: Vec<Node> = nodes.all.into_iter().map(|(node, _)| node).collect();
            let (first, others) = rows.split_first().ok_or_else(removed)?;
            // The cluster is added in any case, so that its services can be repaired in luci.
            let added = adopt(app, task, first, others).await?;
            refuse(down).map(|()| added)
        }
        StepKind::HandBackCheck => nodes.check_hand_back().await,
        StepKind::HandBackRelease => nodes.release().await,
        StepKind::StartPacemaker => nodes.on_first(TakeOverStep::StartPacemaker).await,
        StepKind::HandBackEnd => nodes.end_maintenance().await,
        _ => Err(AppError::Internal("this task has no such step".into())),
    }
}

fn refuse(problems: Vec<Text>) -> Result<(), AppError> {
    if problems.is_empty() { Ok(()) } else { Err(AppError::Conflict(Text::clauses(problems))) }
}

fn not_taken_over() -> AppError {
    AppError::Conflict("this task has not taken over a cluster".into())
}

fn accept(text: &str) -> Result<Conf, AppError> {
    load(text).accept().map_err(AppError::Findings)
}

impl Nodes {
    async fn on_first(&self, step: TakeOverStep) -> Result<Text, AppError> {
        Ok(self.first.take_over_step(&step).await?.text)
    }

    /// Every node finishes the step, even if another one fails.
    async fn on_all(&self, step: TakeOverStep) -> Result<Text, AppError> {
        let results = join_all(self.all.iter().map(|(_, ricci)| ricci.take_over_step(&step))).await;
        Ok(results.into_iter().try_fold(Text::default(), |_, result| result.map(|done| done.text))?)
    }

    async fn inspect(&self, text: &str) -> Result<BTreeMap<NodeName, TakeOverFacts>, AppError> {
        let facts = try_join_all(self.all.iter().map(|(_, ricci)| ricci.inspect_for_take_over(text))).await?;
        Ok(self.all.iter().map(|(node, _)| node.name.clone()).zip(facts).collect())
    }

    /// The cluster.conf of a take-over that has begun, or else the translation of the CIB.
    async fn conf_text(&self, preview: Option<(Answers, ConfDigest)>) -> Result<String, AppError> {
        if let Some(text) = self.first.take_over_record().await? {
            return Ok(text);
        }
        let (answers, previewed) = preview.ok_or_else(|| AppError::Internal("this task has no such step".into()))?;
        let import = translate_running(self.first.pacemaker_files().await?, answers).await;
        let document = import.document.filter(|it| !import.report.has_errors() && preview_digest(it) == previewed);
        let differs = "the running cluster differs from the preview; cancel this task, and read the files from a node";
        document.map(|document| document.print()).ok_or_else(|| AppError::Conflict(differs.into()))
    }

    /// What forbids the take-over, and the placements side by side.
    async fn review(&self, text: &str, conf: &Conf) -> Result<(Vec<Text>, Vec<Row>), AppError> {
        let is_listed = |name: &NodeName| self.all.iter().any(|(node, _)| node.name == *name);
        if conf.nodes.len() != self.all.len() || !conf.nodes.iter().all(|node| is_listed(&node.name)) {
            return Err(AppError::Conflict("a take-over cannot rename, add or remove nodes".into()));
        }
        let facts = self.inspect(text).await?;
        let without = facts.iter().filter(|(_, facts)| !facts.runs_pacemaker);
        refuse(without.map(|(node, _)| sentence!("Pacemaker is not running on {node}", node).into()).collect())?;
        let (files, pacemaker) = (self.first.pacemaker_files().await?, self.first.pacemaker_forecast().await?);
        let running = facts.iter().map(|(node, facts)| (node.clone(), facts.running.clone())).collect();
        let forecast = self.first.adoption_forecast(&Adoption { text: text.to_owned(), running }).await?;
        let has_begun = self.first.take_over_record().await?.is_some();
        let review = Review { conf, successors: &successors(&files), facts: &facts, pacemaker: &pacemaker };
        Ok((review.objections(&forecast, has_begun), review.rows(&forecast)))
    }

    async fn check(&self, app: &App, text: &str) -> Result<Text, AppError> {
        let conf = accept(text)?;
        let (mut problems, rows) = self.review(text, &conf).await?;
        problems.extend(self.fencing_problems(&conf).await);
        if app.repo.clusters().await?.iter().any(|cluster| cluster.name == conf.name.as_str()) {
            problems.push(sentence!("luci already manages a cluster named {name}", name = conf.name).into());
        }
        refuse(problems)?;
        let differences: Vec<Text> = rows.iter().filter_map(Row::difference).collect();
        if differences.is_empty() {
            return Ok("both managers choose the same nodes, now and after the loss of any node".into());
        }
        Ok(Text::clauses(differences))
    }

    /// The nodes that no other node could fence now.
    async fn fencing_problems(&self, conf: &Conf) -> Vec<Text> {
        let mut problems = Vec::new();
        for node in &conf.nodes {
            let Some((_, other)) = self.all.iter().find(|(other, _)| other.name != node.name) else { continue };
            for device in devices_to_query(node).map_err(|problem| problems.push(problem)).unwrap_or_default() {
                problems.extend(query(other, device).await.err().map(|why| silent_device(device, &node.name, why)));
            }
        }
        problems
    }

    /// After this, Pacemaker changes nothing, and the review still holds. Passwords go to the nodes, and cluster.conf
    /// gets references.
    async fn hold(&self, text: &str) -> Result<Text, AppError> {
        let mut document = Document::parse(text).0;
        for (name, value) in sealed::extract(&mut document, || uuid::Uuid::new_v4().as_fields().0) {
            let secret = Secret { value };
            try_join_all(self.all.iter().map(|(_, ricci)| ricci.put_secret(&name, &secret))).await?;
        }
        let text = document.print();
        let conf = accept(&text)?;
        self.on_all(TakeOverStep::Prepare { text: text.clone() }).await?;
        let done = self.on_first(TakeOverStep::BeginMaintenance).await?;
        refuse([self.review(&text, &conf).await?.0, self.fencing_problems(&conf).await].concat()).map(|()| done)
    }

    async fn await_adoption(&self) -> Result<ClusterStatus, AppError> {
        let conf = accept(&self.first.take_over_record().await?.ok_or_else(not_taken_over)?)?;
        let formed = async {
            loop {
                match self.first.status().await {
                    Ok(status) if has_all_members(&conf, &status) && has_adopted(&status) => return status,
                    _ => tokio::time::sleep(POLL).await,
                }
            }
        };
        let late =
            || AppError::Unreachable("the cluster has not formed; find the cause with: clustat --diagnose".into());
        tokio::time::timeout(FORMING_LIMIT, formed).await.map_err(|_| late())
    }

    /// If the take-over has failed early, a node has no daemon, and perhaps no record.
    async fn check_hand_back(&self) -> Result<Text, AppError> {
        for (_, ricci) in &self.all {
            let record = ricci.take_over_record().await?;
            if let Ok(status) = ricci.status().await
                && let Some(now) = load_view(&ricci.conf().await?.text)
            {
                refuse(hand_back_obstacles(&accept(&record.ok_or_else(not_taken_over)?)?, &now, &status))?;
            }
        }
        Ok("Pacemaker knows all resources".into())
    }

    async fn release(&self) -> Result<Text, AppError> {
        self.check_hand_back().await?;
        let released = self.on_all(TakeOverStep::ReleaseServices).await;
        if released.is_err() {
            // The daemons that are left would fence the other nodes. The first error is the one to report.
            let _ = self.on_all(TakeOverStep::StartRgmanager).await;
        }
        released
    }

    async fn end_maintenance(&self) -> Result<Text, AppError> {
        // An earlier attempt may have deleted some records.
        if let Some(text) = self.first.take_over_record().await? {
            self.on_first(TakeOverStep::Reprobe).await?;
            let (files, pacemaker) = (self.first.pacemaker_files().await?, self.first.pacemaker_forecast().await?);
            // An administrator who has ended maintenance mode has accepted the moves.
            if pacemaker.now.is_in_maintenance {
                let (conf, facts) = (accept(&text)?, self.inspect(&text).await?);
                let review =
                    Review { conf: &conf, successors: &successors(&files), facts: &facts, pacemaker: &pacemaker };
                let mut problems = review.disagreements();
                if !problems.is_empty() {
                    problems.push("to accept this, end Pacemaker's maintenance mode yourself".into());
                }
                refuse(problems)?;
                self.on_first(TakeOverStep::EndMaintenance).await?;
            }
        }
        self.on_all(TakeOverStep::DeleteRecord).await
    }
}

/// Succeeds if the device reports that its node is on.
async fn query(ricci: &Ricci, device: &FenceInstance) -> Result<(), Text> {
    let test =
        FenceTest { agent: device.agent.clone(), arguments: device.query_arguments(), action: FenceTestAction::Status };
    let tested = ricci.test_fence(&test).await.map_err(|error| AppError::from(error).text())?;
    if tested.succeeded { Ok(()) } else { Err(telling_line(&tested.output).to_owned().into()) }
}

//! Adopts a project of Docker Compose. It keeps running until every node has its images and the space for its files.

use std::collections::BTreeMap;

use calls::claims::Claim;
use futures_util::future::join_all;
use management::judgement::checks::Severity;
use management::setup::applications::{self, ApplicationStep, Data, Found, Hosts, NewApplication, Tags, Wanted};
use management::setup::databases::Review;
use management::setup::folders::{self, FolderQuery, FolderStep, Layout};
use serde::{Deserialize, Serialize};
use shared::conf::Document;
use shared::conf::compose::Application;
use shared::conf::edit::{Edit, ServiceSpec};
use shared::conf::model::Conf;
use shared::ids::NodeName;
use shared::sentence;
use shared::sentence::{Sentence, Text};

use crate::cluster::{Cluster, check_edits, model};
use crate::context::{Context, saved};
use crate::database::{digest, require_in_service, require_same};
use crate::failure::{Failure, Result};
use crate::folder;
use crate::procedure::{Procedure, Stage, Terms, called};
use crate::service::Start;

steps! {
    Key = "service-passwords": "Store the passwords",
    Create = "folder-create": "Create the copy",
    Pin = "images-pin": "Record the images",
    Fetch = "images-copy": "Copy the images",
    /// Stops the containers, copies, and saves. A repetition copies again, because they may have run meanwhile.
    Move = "folder-move": "Move the files",
    Start = "service-start": "Start and test the service",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddApplication {
    /// Without its failover domain.
    pub service: ServiceSpec,
    application: Application,
    tags: Tags,
    /// The source first.
    nodes: Vec<NodeName>,
    /// `None`: all nodes mount the directory.
    layout: Option<Layout>,
    /// The entries, and the `digest` of their review.
    accepted: (NewApplication, String),
}

/// The folder, if the data is replicated.
async fn review_data(
    cluster: &dyn Cluster,
    wanted: &Wanted,
    conf: &Conf,
    (source, found): (&NodeName, &Found),
) -> Result<(Review, Option<Layout>)> {
    let Data::Replicated(folder) = &wanted.data else { return Ok((Review::default(), None)) };
    let mut folder = folder.clone();
    folder.source = Some(source.clone());
    let query = FolderQuery { name: folder.name.clone(), mountpoint: Some(folder.mountpoint.clone()) };
    let survey = folder::survey(cluster, &folder.nodes, &query).await?;
    Ok(folders::review_folder(&folder, conf, &survey, None, found.volume_bytes))
}

fn changes(wanted: &Wanted, (node, found): (&NodeName, &Found)) -> Vec<Sentence> {
    let (directory, address, name) = (&wanted.query.directory, &wanted.address, &wanted.name);
    let nodes = Vec::from_iter(wanted.nodes.iter().filter(|it| *it != node).map(NodeName::as_str)).join(", ");
    let names = Vec::from_iter(found.project.parts.iter().map(|part| part.name.as_str())).join(", ");
    let volumes = Vec::from_iter(found.project.kept().into_iter().map(|volume| volume.name)).join(", ");
    let all = [
        (!nodes.is_empty()).then(|| sentence!("Copy the images from {node} to {nodes}", node, nodes)),
        Some(sentence!("Stop and remove the containers on {node}: {names}", node, names)),
        (!volumes.is_empty())
            .then(|| sentence!("Move these volumes into {directory}/.cluster: {volumes}", directory, volumes)),
        (wanted.data != Data::Shared).then(|| folders::words::copy_in(directory, node)),
        Some(sentence!("Start the project as the service {name} at {address}", name, address)),
    ];
    all.into_iter().flatten().collect()
}

impl AddApplication {
    /// Checks a project on all its nodes. There are no steps if the review has errors.
    pub async fn plan(cluster: &dyn Cluster, entries: &NewApplication) -> Result<(Review, Option<Self>)> {
        let text = cluster.conf().await?;
        let conf = model(&text)?;
        let wanted = entries.parse(&conf)?;
        require_in_service(cluster, &wanted.nodes).await?;
        let nodes = || wanted.nodes.iter().cloned();
        let facts =
            join_all(wanted.nodes.iter().map(|node| cluster.call(node, calls::READ_PROJECT, &wanted.query))).await;
        let hosts = Hosts(nodes().zip(facts.into_iter().map(|facts| facts.map_err(|error| error.text()))).collect());
        let (source, found) = match hosts.source(&wanted) {
            Ok(source) => source,
            Err(review) => return Ok((review, None)),
        };
        let needs = applications::needs(&wanted, found);
        let facts =
            join_all(wanted.nodes.iter().map(|node| cluster.call(node, calls::INSPECT_APPLICATION, &needs))).await;
        let facts: BTreeMap<_, _> = nodes().zip(facts.into_iter().collect::<Result<Vec<_>>>()?).collect();
        let (findings, port) = applications::review_project(&wanted, &conf, (source, found), &facts);
        let (mut review, layout) = review_data(cluster, &wanted, &conf, (source, found)).await?;
        review.findings.splice(..0, findings);
        review.findings.sort_by_key(|finding| finding.severity != Severity::Error);
        review.changes.extend(changes(&wanted, (source, found)).into_iter().map(Text::from));
        if review.has_errors() {
            return Ok((review, None));
        }
        let mut service = applications::edits::service(&wanted, found, port);
        if let Some(layout) = &layout {
            service.resources = folders::edits::on_folder(layout, service.resources);
        }
        let plan = Self {
            service,
            application: found.application.clone(),
            tags: found.project.parts.iter().map(|part| (part.name.clone(), part.image.clone())).collect(),
            nodes: [source.clone()].into_iter().chain(nodes().filter(|node| node != source)).collect(),
            layout,
            accepted: (entries.clone(), digest(&review)),
        };
        check_edits(&text, &plan.edits(&text))?;
        Ok((review, Some(plan)))
    }

    fn edits(&self, text: &str) -> Vec<Edit> {
        folders::edits::add_service(&Document::parse(text).0, self.service.clone(), &self.nodes)
    }

    /// Proves that a shared directory is the same on all nodes.
    fn mark(&self, ctx: &Context<'_>) -> Option<String> {
        self.layout.is_none().then(|| ctx.task.id().to_owned())
    }

    async fn move_files(&self, ctx: &Context<'_>) -> Result<Text> {
        let (text, application) = (ctx.cluster.conf().await?, || self.application.clone());
        if applications::edits::find(&model(&text)?, &self.service.name).is_some() {
            return Ok(saved(None));
        }
        // A task can be retried long after its review, when another service has taken the address.
        check_edits(&text, &self.edits(&text))?;
        if let Some(layout) = &self.layout {
            crate::guard::require_unserved(ctx, layout.name()).await?;
            folder::fill_first(ctx, layout.name()).await?;
        }
        let copy = async {
            let stopped = run(ctx, ApplicationStep::Stop { application: application() }).await?;
            let Some(layout) = &self.layout else { return Ok(stopped) };
            Ok(Text::clauses([stopped, folder::run(ctx, FolderStep::Fill { name: layout.name().to_owned() }).await?]))
        };
        let copied: Result<Text> = copy.await;
        // Without a response, the copy may still be running.
        if matches!(&copied, Err(error) if error.code().is_some()) {
            drop(run(ctx, ApplicationStep::Resume { application: application() }).await);
        }
        let copied = copied?;
        run(ctx, ApplicationStep::Release { application: application() }).await?;
        let version = ctx
            .change_conf(sentence!("{subject} added", subject = self.service.name), &|text| Ok(self.edits(text)))
            .await?;
        Ok(Text::clauses([copied, saved(version)]))
    }
}

/// On the node of the step.
pub(super) async fn run(ctx: &Context<'_>, step: ApplicationStep) -> Result<Text> {
    Ok(ctx.call(calls::APPLICATION_STEP, &step).await?.text)
}

impl Procedure for AddApplication {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!(
            "Creating the service {name} in {cluster}",
            name = self.service.name.bare(),
            cluster = called(cluster)
        )
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let (source, others) = self.nodes.split_at_checked(1).unwrap_or_default();
        let folder = self.layout.iter().flat_map(|_| [Stage::once(Step::Key), Stage::on(Step::Create, &self.nodes)]);
        let images = [Stage::on(Step::Pin, source), Stage::on(Step::Fetch, others)];
        images.into_iter().chain(folder).chain([Stage::on(Step::Move, source), Stage::once(Step::Start)]).collect()
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Terms {
        Terms::of(Claim::Configuration)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        let (review, now) = Self::plan(cluster, &self.accepted.0).await?;
        require_same(&review, &self.accepted.1)?;
        // A container may run a newer image by now.
        if now.is_some_and(|now| now.application == self.application) {
            Ok(())
        } else {
            Err(crate::failure::outdated())
        }
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        let layout = || self.layout.as_ref().ok_or_else(|| Failure::refused("this task has no such step"));
        let (application, mark) = (self.application.clone(), self.mark(ctx));
        match step {
            Step::Key => folder::store_key(ctx, layout()?).await,
            Step::Create => folder::create(ctx, layout()?).await,
            Step::Pin => run(ctx, ApplicationStep::Pin { application, mark }).await,
            Step::Fetch => {
                let from = self.nodes.iter().take(1).cloned().collect();
                run(ctx, ApplicationStep::Fetch { application, from, tags: self.tags.clone(), mark }).await
            }
            Step::Move => self.move_files(ctx).await,
            Step::Start => {
                let start = Start { ctx, service: &self.service.name };
                let answer = start.run().await?;
                folder::with_protection(&start, answer).await
            }
        }
    }
}

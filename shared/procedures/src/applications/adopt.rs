//! Adopts projects of Docker Compose. They keep running until every node has their images and most of their files. Until
//! cluster.conf has them, a failure or a cancellation starts their containers again.

use std::time::Duration;

use calls::claims::Claim;
use futures_util::future::join_all;
use management::formats::commands;
use management::health::checks::Severity;
use management::setup::applications::{
    ApplicationSpec, ApplicationStep, DataSharing, InspectedProject, NewApplication, Tags, edits, selection, store,
};
use management::setup::folders::{self, FolderQuery, Layout};
use management::setup::review::Review;
use model::conf::Document;
use model::conf::edit::{Edit, ServiceSpec};
use model::conf::services::compose::Application;
use model::conf::types::Conf;
use model::ids::{NodeName, ServiceName};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{AlarmKind, NodeStatus, ResourceState, ServiceStatus};
use serde::{Deserialize, Serialize};

use super::survey::Survey;
use super::{answer_patiently, run, run_each, with_advice};
use crate::databases::add::{digest, require_in_service, require_same};
use crate::runner::cluster::{Cluster, check_edits, model};
use crate::runner::context::{Context, saved};
use crate::runner::entries::nodes_of;
use crate::runner::failure::{Failure, Result, outdated};
use crate::runner::guard;
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};
use crate::runner::task::NoteKey;
use crate::steps::services::Start;

/// For a project that starts beside a running one.
const JOIN_WAIT: Duration = Duration::from_secs(900);
const PENDING_WAIT: Duration = Duration::from_secs(15);

steps! {
    Key = "service-passwords": "Store the passwords",
    Create = "folder-create": "Create the replica",
    Pin = "images-pin": "Record the images",
    Fetch = "images-copy": "Copy the images",
    /// Stops the containers, copies, and saves. A repetition copies again, because they may have run meanwhile.
    Move = "folder-move": "Move the files",
    Start = "service-start": "Start and test the service",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddApplication {
    /// Without its failover domain. If it exists: what it gets.
    pub service: ServiceSpec,
    application: Application,
    tags: Tags,
    /// The projects that start before that one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    others: Vec<(Application, Tags)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    joins: Option<DirectoryLocation>,
    /// The source first.
    nodes: Vec<NodeName>,
    /// `None`: no folder is created.
    layout: Option<Layout>,
    /// The entries, and the `digest` of their review.
    accepted: (NewApplication, String),
}

/// Where the directory of a project is that joins a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum DirectoryLocation {
    OnAllNodes,
    OnOwner,
}

/// How far the step `Move` has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Progress {
    /// The task owes the containers no start.
    Idle,
    Stopping,
    Saving,
}

fn progress<'a>(ctx: &'a Context<'_>) -> NoteKey<'a> {
    NoteKey::OfStep(Step::Move.name(), ctx.step.node.as_ref())
}

/// The folder, if the data is replicated.
async fn review_data(
    cluster: &dyn Cluster,
    wanted: &ApplicationSpec,
    conf: &Conf,
    found: &Survey,
) -> Result<(Review, Option<Layout>)> {
    let DataSharing::Replicated(folder) = &wanted.data else { return Ok((Review::default(), None)) };
    let mut folder = folder.clone();
    folder.is_source_chosen = wanted.source.is_some();
    folder.source = Some(found.source.clone());
    let query = FolderQuery { name: folder.name.clone(), mountpoint: Some(folder.mountpoint.clone()) };
    let survey = crate::folders::survey(cluster, &folder.nodes, &query).await?;
    Ok(folders::review_folder(&folder, conf, &survey, None, found.projects().map(|it| it.volume_bytes).sum()))
}

/// `None` for no names.
fn listed<'a>(names: impl IntoIterator<Item = &'a String>) -> Option<String> {
    Some(Vec::from_iter(names.into_iter().map(String::as_str)).join(", ")).filter(|text| !text.is_empty())
}

fn changes_of_project(
    node: &NodeName,
    InspectedProject { application, project, .. }: &InspectedProject,
) -> Vec<Sentence> {
    let path = application.data_folder();
    let started = selection::started(project, application);
    let needed = if application.needed.is_empty() { started.clone() } else { selection::needed(project, application) };
    let all = [
        listed(project.parts.iter().map(|part| &part.name))
            .map(|names| sentence!("Stop and remove the containers on {node}: {names}", node, names)),
        listed(project.kept().iter().map(|volume| &volume.name))
            .map(|volumes| sentence!("Move these volumes into {path}: {volumes}", path, volumes)),
        store::backup_text(application),
        listed(&needed).map(|names| {
            sentence!(
                "Start these required containers (set with needed=), and move the service to another node if \
                     they keep failing: {names}",
                names
            )
        }),
        listed(started.difference(&needed)).map(|names| {
            sentence!("Start these containers, and restart them only as the Compose file specifies: {names}", names)
        }),
        listed(&application.jobs).map(|names| {
            sentence!(
                "These containers have exited, so they are treated as one-time jobs and run again only after an \
                 update: {names}",
                names
            )
        }),
        listed(&application.skip).map(|names| {
            sentence!("These containers will not be started, because they are not running now: {names}", names)
        }),
    ];
    all.into_iter().flatten().collect()
}

fn changes(wanted: &ApplicationSpec, survey: &Survey) -> Vec<Sentence> {
    let node = &survey.source;
    let address = &wanted.address;
    let name = &wanted.name;
    let nodes = listed(wanted.nodes.iter().filter(|it| *it != node).map(|it| &it.0));
    let mut all = Vec::from_iter(nodes.map(|nodes| sentence!("Copy the images from {node} to {nodes}", node, nodes)));
    all.extend(survey.projects().flat_map(|found| changes_of_project(node, found)));
    all.extend(
        matches!(wanted.data, DataSharing::Replicated(_)).then(|| folders::state_text::copy_in(wanted.folder(), node)),
    );
    let names = listed(survey.projects().map(|it| &it.application.project)).unwrap_or_default();
    all.push(match (wanted.joins, survey.others.is_empty()) {
        (true, _) => sentence!(
            "Add {names} to the service {name}; the containers that are already in the service keep running",
            names,
            name
        ),
        (false, true) => match wanted.probe_port.filter(|_| address.is_empty()) {
            Some(port) => sentence!("Start the project as the service {name} with the probe port {port}", name, port),
            None => sentence!("Start the project as the service {name} at {address}", name, address),
        },
        (false, false) => sentence!("Start {names} together as the service {name} at {address}", names, name, address),
    });
    all
}

/// Of the service that a project joins.
async fn owner(cluster: &dyn Cluster, service: &ServiceName) -> Result<NodeName> {
    let view = cluster.view().await;
    let name = service.bare();
    let own = view.require_live()?.service(service).filter(|own| own.state == ServiceState::Started && !own.frozen);
    let text =
        || sentence!("a Compose project can be added to {name} only while the service is running and not frozen", name);
    own.and_then(|own| own.owner.clone()).ok_or_else(|| Failure::refused(text()))
}

impl AddApplication {
    /// Checks the projects on all their nodes. There are no steps if the review has errors.
    pub async fn plan(cluster: &dyn Cluster, entries: &NewApplication) -> Result<(Review, Option<Self>)> {
        let text = cluster.conf().await?;
        let conf = model(&text)?;
        let mut wanted = entries.parse(&conf)?;
        let joins = wanted.joins.then(|| {
            if wanted.data == DataSharing::Shared { DirectoryLocation::OnAllNodes } else { DirectoryLocation::OnOwner }
        });
        if let Some(service) = entries.joined(&conf) {
            let owner = owner(cluster, &service.name).await?;
            wanted.nodes = nodes_of(&conf, std::slice::from_ref(&service.name));
            wanted.source = (joins == Some(DirectoryLocation::OnOwner)).then_some(owner).or(wanted.source);
        }
        require_in_service(cluster, &wanted.nodes).await?;
        let survey = match Box::pin(Survey::take(cluster, &wanted, &conf)).await? {
            Ok(survey) => survey,
            Err(review) => return Ok((review, None)),
        };
        let (mut review, layout) = review_data(cluster, &wanted, &conf, &survey).await?;
        review.changes.extend(changes(&wanted, &survey).into_iter().map(Text::from));
        let Survey { source, main, others, port, findings } = survey;
        review.findings.splice(..0, findings);
        review.findings.sort_by_key(|finding| finding.severity != Severity::Error);
        if review.has_errors() {
            return Ok((review, None));
        }
        let before = Vec::from_iter(others.iter().map(|it| it.application.clone()));
        let mut service = edits::service(&wanted, &before, &main, port);
        if let Some(layout) = &layout {
            service.resources = folders::edits::on_folder(layout, service.resources);
        }
        wanted.nodes.sort_by_key(|node| *node != source);
        let plan = Self {
            service,
            application: main.application,
            tags: main.project.images(),
            others: others.into_iter().map(|it| (it.application, it.project.images())).collect(),
            joins,
            nodes: wanted.nodes,
            layout,
            accepted: (entries.clone(), digest(&review)),
        };
        check_edits(&text, &plan.edits(&text)?)?;
        Ok((review, Some(plan)))
    }

    pub fn edits(&self, text: &str) -> Result<Vec<Edit>> {
        let document = Document::parse(text).0;
        Ok(match self.joins {
            Some(_) => edits::join(&document, &self.service)?,
            None => folders::edits::add_service(&document, self.service.clone(), &self.nodes),
        })
    }

    pub fn creates_folder(&self) -> bool {
        self.layout.is_some()
    }

    /// In start order.
    fn projects(&self) -> Vec<Application> {
        self.others.iter().map(|(it, _)| it).chain([&self.application]).cloned().collect()
    }

    async fn is_saved(&self, ctx: &Context<'_>) -> Result<bool> {
        Ok(edits::find(&model(&ctx.cluster.conf().await?)?, &self.service.name, &self.application.project).is_some())
    }

    async fn copy_images(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        // Proves that a shared directory is the same on all nodes.
        let mark =
            (self.layout.is_none() && self.joins != Some(DirectoryLocation::OnOwner)).then(|| ctx.task.id().to_owned());
        let mut texts = Vec::new();
        for (application, tags) in [self.others.clone(), vec![(self.application.clone(), self.tags.clone())]].concat() {
            let from = self.nodes.iter().take(1).cloned().collect();
            let mark = mark.clone();
            let step = match step {
                Step::Pin => ApplicationStep::Pin { application, mark },
                _ => ApplicationStep::Fetch { application, from, tags, mark },
            };
            texts.push(run(ctx, step).await?);
        }
        texts.dedup();
        Ok(Text::clauses(texts))
    }

    async fn move_files(&self, ctx: &Context<'_>) -> Result<Text> {
        if self.is_saved(ctx).await? {
            return Ok(saved(None));
        }
        // A task can be retried long after its review, when another service has taken the address.
        let text = ctx.cluster.conf().await?;
        let mut projects = self.projects();
        check_edits(&text, &self.edits(&text)?)?;
        projects.reverse();
        run_each(ctx, &projects, &|application| ApplicationStep::Prefill { application }).await?;
        if let Some(layout) = &self.layout {
            crate::folders::fill_first(ctx, layout.name()).await?;
        }
        ctx.keep(progress(ctx), &Progress::Stopping).await?;
        let mut texts = vec![run_each(ctx, &projects, &|application| ApplicationStep::Stop { application }).await?];
        if let Some(layout) = &self.layout {
            texts.push(crate::folders::fill_last(ctx, layout.name()).await?);
        }
        run_each(ctx, &projects, &|application| ApplicationStep::Release { application }).await?;
        ctx.keep(progress(ctx), &Progress::Saving).await?;
        let subject = if self.joins.is_some() { &self.application.project } else { self.service.name.as_str() };
        let version = ctx.change_conf(sentence!("{subject} added", subject), &|text| self.edits(text)).await;
        texts.push(saved(version?));
        Ok(Text::clauses(texts))
    }

    /// Starts the containers that the task has stopped, if the cluster does not have them and never had them. Returns
    /// whether it did.
    async fn resume(&self, ctx: &Context<'_>) -> Result<bool> {
        let state = ctx.recall(progress(ctx)).await?.unwrap_or(Progress::Idle);
        if state == Progress::Idle || self.is_saved(ctx).await? {
            return Ok(false);
        }
        if state == Progress::Saving {
            require_no_version_pending(ctx.cluster).await?;
            if self.is_saved(ctx).await? {
                return Ok(false);
            }
        }
        if let Some(layout) = &self.layout {
            guard::require_unserved(ctx, layout.name()).await?;
        }
        for application in self.projects() {
            run(ctx, ApplicationStep::Resume { application }).await?;
        }
        ctx.keep(progress(ctx), &Progress::Idle).await.map(|()| true)
    }

    /// The service stays started while a project joins it.
    async fn await_joined(&self, start: &Start<'_>) -> Result<()> {
        let conf = model(&start.ctx.cluster.conf().await?)?;
        for Application { project: name, .. } in self.projects() {
            let resource = edits::find(&conf, &self.service.name, &name).ok_or_else(outdated)?.resource;
            let is =
                |own: &ServiceStatus, state| own.resources.iter().any(|it| it.name == resource && it.state == state);
            let has_failed = |own: &ServiceStatus| own.failure.as_ref().is_some_and(|it| it.resource == resource);
            let has_ended = |own: &ServiceStatus| {
                is(own, ResourceState::Started) || is(own, ResourceState::Failed) || has_failed(own)
            };
            let own = start.until(JOIN_WAIT, &has_ended).await?;
            if !own.as_ref().is_some_and(|own| is(own, ResourceState::Started)) {
                return Err(Failure::refused(match own.filter(has_failed).and_then(|own| own.failure) {
                    Some(failure) => sentence!("{name} did not start: {cause}", name, cause = failure.sentence()),
                    None => sentence!("{name} did not start; see: clustat --problems", name),
                }));
            }
        }
        Ok(())
    }

    async fn start(&self, ctx: &Context<'_>) -> Result<Text> {
        let start = Start { ctx, service: &self.service.name };
        let node = self.nodes.first().map_or("", NodeName::as_str);
        let project = self.joins.map(|_| format!("project={}", self.application.project));
        let command = commands::line(
            ["ccs", "-h", node, "--rmapp", self.service.name.bare()].into_iter().chain(project.as_deref()),
        );
        let advice =
            sentence!("To run the containers with Docker Compose again, outside the cluster, run: {command}", command);
        if self.joins.is_some() {
            self.await_joined(&start).await.map_err(|error| with_advice(error, advice))?;
            return answer_patiently(&start).await;
        }
        let answer = answer_patiently(&start).await.map_err(|error| with_advice(error, advice))?;
        crate::folders::with_protection(&start, answer).await
    }
}

/// A version whose saving has failed may still take effect. By the end of this wait, it has, or an alarm names it.
async fn require_no_version_pending(cluster: &dyn Cluster) -> Result<()> {
    let deadline = cluster.deadline(PENDING_WAIT);
    while !deadline.has_passed(cluster) {
        cluster.wait(deadline.left(cluster), None).await;
    }
    let is_calm =
        |it: &NodeStatus| it.fencing.is_none() && it.alarms.iter().all(|it| it.kind != AlarmKind::ChangeWaits);
    match cluster.view().await.live() {
        Some(status) if status.quorum.quorate && status.nodes.iter().all(is_calm) => Ok(()),
        _ => Err(Failure::refused(sentence!("cannot tell whether the service was saved in the cluster configuration"))),
    }
}

fn left_stopped(why: &Failure) -> Sentence {
    sentence!("The containers were not started again ({why}). Retry the task", why = why.text())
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

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Configuration)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        let (review, now) = Self::plan(cluster, &self.accepted.0).await?;
        require_same(&review, &self.accepted.1)?;
        // A container may run a newer image by now.
        if now.is_some_and(|now| now.projects() == self.projects()) { Ok(()) } else { Err(outdated()) }
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        preview.change_conf(&|text| self.edits(text)).await
    }

    /// No service has used the folder that is filled, and a service that is joined still runs where the project is.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        if step != Step::Move || self.is_saved(ctx).await? {
            return Ok(());
        }
        if let Some(joins) = self.joins
            && owner(ctx.cluster, &self.service.name).await? != *ctx.node()?
            && joins == DirectoryLocation::OnOwner
        {
            return Err(outdated());
        }
        match &self.layout {
            Some(layout) => guard::require_unserved(ctx, layout.name()).await,
            None => Ok(()),
        }
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        let layout = || self.layout.as_ref().ok_or_else(|| Failure::refused("this task has no such step"));
        match step {
            Step::Key => crate::folders::store_key(ctx, layout()?).await,
            Step::Create => crate::folders::create(ctx, layout()?).await,
            Step::Pin | Step::Fetch => self.copy_images(step, ctx).await,
            Step::Move => match Box::pin(self.move_files(ctx)).await {
                Err(error) if !matches!(error, Failure::Store(_) | Failure::Canceled) => {
                    Err(match self.resume(ctx).await {
                        Ok(false) => error,
                        Ok(true) => with_advice(
                            error,
                            sentence!("The containers are running again under Docker Compose, outside the cluster"),
                        ),
                        Err(why) => with_advice(error, left_stopped(&why)),
                    })
                }
                result => result,
            },
            Step::Start => Box::pin(self.start(ctx)).await,
        }
    }

    async fn undo(&self, ctx: &Context<'_>) -> Result<()> {
        if ctx.step.name != Step::Move.name() || !ctx.step.has_begun {
            return Ok(());
        }
        // ricci starts the containers only when its copies have ended.
        let names = self.projects().into_iter().map(|it| it.project);
        let names = Vec::from_iter(names.chain(self.layout.as_ref().map(|it| it.name().to_owned())));
        let node = ctx.node()?;
        join_all(names.iter().map(|name| crate::folders::abort(ctx, node, name))).await;
        self.resume(ctx).await.map(drop).map_err(|why| Failure::refused(left_stopped(&why)))
    }
}

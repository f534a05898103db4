//! Adds a replicated folder to a service, with the files that one node has at its mount point. A folder that has lost
//! its service is attached with the files that it has.

use calls::claims::Claim;
use management::setup::folders::{self, ExistingFolder, FolderQuery, Layout, NewFolder, edits, state_text};
use management::setup::review::Review;
use model::conf::{Document, Edit};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::{Sentence, Text};
use serde::{Deserialize, Serialize};

use super::last_node;
use crate::databases::add::{digest, require_in_service, require_same};
use crate::runner::cluster::{Cluster, check_edits, model};
use crate::runner::context::{Context, saved};
use crate::runner::failure::{Failure, Result, outdated};
use crate::runner::guard;
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};

steps! {
    Key = "service-passwords": "Store the passwords",
    Create = "folder-create": "Create the replica",
    /// Copies, stops the service, copies the rest, and saves. A repetition does all that again.
    Move = "folder-move": "Move the files",
    Start = "service-start": "Start and test the service",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
enum Folder {
    New(Box<Layout>),
    Existing(ExistingFolder),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddFolder {
    pub service: ServiceName,
    layout: Folder,
    /// Where the service last ran before the review.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    last_node: Option<NodeName>,
    /// The entries, and the `digest` of their review.
    accepted: (NewFolder, String),
}

/// Without a folder, the newest files are where the service last ran. A node that does not respond may have some.
async fn require_none_left(cluster: &dyn Cluster, node: &NodeName, query: &FolderQuery, name: &str) -> Result<()> {
    if cluster.call(node, calls::INSPECT_FOLDER, query).await.is_ok_and(|facts| facts.bytes == 0) {
        return Ok(());
    }
    let text = sentence!(
        "{name} last ran on {node}, but that node is not one of the two chosen for the replicated folder, so \
             its files would not be copied. Choose {node} as one of the two, or copy the files to one of them \
             yourself and select that node to copy the data from",
        name,
        node
    );
    Err(Failure::field("nodes", text))
}

impl AddFolder {
    /// Checks a new folder on its nodes. There are no steps if the review has errors.
    pub async fn plan(cluster: &dyn Cluster, entries: &NewFolder) -> Result<(Review, Option<Self>)> {
        let text = cluster.conf().await?;
        let conf = model(&text)?;
        let wanted = entries.parse(&conf)?;
        let service = &wanted.service;
        let name = wanted.service.bare();
        let own = conf.service(service).ok_or_else(|| {
            Failure::field(
                "service",
                sentence!("there is no service {name}; add it first, or choose another one", name),
            )
        })?;
        if own.copies || own.database.is_some() || service.as_str().starts_with("vm:") {
            let text = sentence!(
                "{name} cannot have a replicated folder, because it is a database, a virtual machine, or runs on every node",
                name
            );
            return Err(Failure::field("service", text));
        }
        require_in_service(cluster, &wanted.nodes).await?;
        let query = FolderQuery { name: wanted.name.clone(), mountpoint: Some(wanted.mountpoint.clone()) };
        let survey = super::survey(cluster, &wanted.nodes, &query).await?;
        let last_node = last_node(cluster, service).await;
        let (mut review, layout) = match folders::review_existing(&wanted, &conf, &survey, last_node.as_ref()) {
            Some((review, existing)) => (review, Some(Folder::Existing(existing))),
            None => {
                let (review, layout) = folders::review_folder(&wanted, &conf, &survey, last_node.as_ref(), 0);
                (review, layout.map(Box::new).map(Folder::New))
            }
        };
        let Some(layout) = layout.filter(|_| !review.has_errors()) else { return Ok((review, None)) };
        let mut plan = Self { service: service.clone(), layout, last_node, accepted: (entries.clone(), String::new()) };
        check_edits(&text, &plan.edits(&text)?)?;
        let ExistingFolder { mountpoint, mut nodes, kept, .. } = plan.folder();
        let outside = plan.last_node.as_ref().filter(|node| !nodes.contains(node));
        if let Some(node) = outside.filter(|_| kept.is_none() && wanted.source.is_none()) {
            require_none_left(cluster, node, &query, name).await?;
        }
        let changes = match nodes.first().filter(|_| kept.is_none()) {
            Some(source) => vec![
                state_text::copy_in(&mountpoint, source),
                sentence!("Stop {service} to copy the last changes", service = name),
            ],
            None => vec![sentence!("Restart {service} so that it uses the replicated folder", service = name)],
        };
        nodes.sort();
        let nodes = nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
        let confined = sentence!("Let {service} run only on {node}", service = name, node = nodes);
        review.changes.extend(changes.into_iter().chain([confined]).map(Text::from));
        plan.accepted.1 = digest(&review);
        Ok((review, Some(plan)))
    }

    fn folder(&self) -> ExistingFolder {
        match &self.layout {
            Folder::New(layout) => ExistingFolder::after(layout),
            Folder::Existing(existing) => existing.clone(),
        }
    }

    fn edits(&self, text: &str) -> Result<Vec<Edit>> {
        Ok(edits::attach(&Document::parse(text).0, &self.service, &self.folder())?)
    }

    fn is_saved(&self, text: &str) -> Result<bool> {
        match folders::find(&model(text)?, &self.folder().name) {
            Some((user, _)) if user.name != self.service => Err(outdated()),
            user => Ok(user.is_some()),
        }
    }

    /// Without a folder, a service writes to whichever node it runs on.
    async fn require_no_newer_files(&self, ctx: &Context<'_>) -> Result<()> {
        let ExistingFolder { name, mountpoint, kept, .. } = self.folder();
        let last = last_node(ctx.cluster, &self.service).await;
        let is_expected = kept.is_none() && (last == ctx.step.node || last == self.last_node);
        let Some(node) = last.filter(|_| !is_expected) else { return Ok(()) };
        let query = FolderQuery { name, mountpoint: Some(mountpoint.clone()) };
        if ctx.cluster.call(&node, calls::INSPECT_FOLDER, &query).await?.bytes == 0 {
            return Ok(());
        }
        Err(Failure::refused(sentence!(
            "{name} may have written to {mountpoint} on {node} since the preview; cancel this task, and start it again",
            name = self.service.bare(),
            mountpoint,
            node
        )))
    }

    async fn move_files(&self, ctx: &Context<'_>) -> Result<Text> {
        let service = &self.service;
        let ExistingFolder { name, kept, .. } = &self.folder();
        if self.is_saved(&ctx.cluster.conf().await?)? {
            return Ok(saved(None));
        }
        if kept.is_none() {
            super::fill_first(ctx, name).await?;
            // That can take hours.
            self.require_no_newer_files(ctx).await?;
        }
        let last_pass = async {
            let copied =
                if kept.is_none() { super::fill_last(ctx, name).await? } else { sentence!("the data is ready").into() };
            self.require_no_newer_files(ctx).await.map(|()| copied)
        };
        let copied = super::while_paused(ctx, name, service, Box::pin(last_pass)).await?;
        let message = sentence!("folder {name} added to {service}", name, service = service.bare());
        let version = ctx.change_conf(message, &|text| self.edits(text)).await;
        Ok(Text::clauses([copied, saved(version.map_err(|error| super::left_disabled(error, service))?)]))
    }
}

impl Procedure for AddFolder {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!(
            "Creating the replicated folder {name} in {cluster}",
            name = self.folder().name,
            cluster = called(cluster)
        )
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let nodes = self.folder().nodes;
        let create = [Stage::once(Step::Key), Stage::on(Step::Create, &nodes)];
        let on_first = [Step::Move, Step::Start].map(|step| Stage::on(step, nodes.get(..1).unwrap_or_default()));
        create.into_iter().filter(|_| matches!(self.layout, Folder::New(_))).chain(on_first).collect()
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Configuration)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        require_same(&Self::plan(cluster, &self.accepted.0).await?.0, &self.accepted.1)
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        preview.change_conf(&|text| self.edits(text)).await
    }

    /// The source has the newest files, and the folder is unused or has the reviewed data.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        let text = ctx.cluster.conf().await?;
        let folder = self.folder();
        match (step, self.is_saved(&text)?) {
            (Step::Move, false) => {
                check_edits(&text, &self.edits(&text)?)?;
                self.require_no_newer_files(ctx).await?;
                match &folder.kept {
                    Some(id) => guard::require_identity(ctx, &folder.name, id).await,
                    None => guard::require_unserved(ctx, &folder.name).await,
                }
            }
            (Step::Start, false) => Err(outdated()),
            _ => Ok(()),
        }
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match (step, &self.layout) {
            (Step::Key, Folder::New(layout)) => super::store_key(ctx, layout).await,
            (Step::Create, Folder::New(layout)) => super::create(ctx, layout).await,
            (Step::Key | Step::Create, Folder::Existing(_)) => Err(Failure::refused("this task has no such step")),
            (Step::Move, _) => self.move_files(ctx).await,
            (Step::Start, _) => super::resume(ctx, &self.service).await,
        }
    }

    async fn undo(&self, ctx: &Context<'_>) -> Result<()> {
        if ![Step::Move.name(), Step::Start.name()].contains(&ctx.step.name.as_str()) {
            return Ok(());
        }
        let folder = self.folder();
        // The service may have used the folder, and have been deleted and added again without it.
        if folder.kept.is_none() && !self.is_saved(&ctx.cluster.conf().await?)? {
            let data = guard::folder_data(ctx, ctx.node()?, &folder.name).await.ok();
            if data.is_some_and(|data| data.contents.state == folders::DataState::Served) {
                return Err(Failure::refused(state_text::has_served(&folder.name)));
            }
        }
        super::roll_back(ctx, &folder.name, &self.service).await
    }
}

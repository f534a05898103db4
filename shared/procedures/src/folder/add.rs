//! Adds a replicated folder to a service, with the files that one node has at its mount point.

use calls::claims::Claim;
use management::setup::databases::Review;
use management::setup::folders::{self, FolderQuery, FolderStep, Layout, NewFolder, edits};
use serde::{Deserialize, Serialize};
use shared::conf::Document;
use shared::ids::{NodeName, ServiceName};
use shared::sentence;
use shared::sentence::{Sentence, Text};

use crate::cluster::{Cluster, check_edits, model};
use crate::context::{Context, saved};
use crate::database::{digest, require_in_service, require_same};
use crate::failure::{Failure, Result};
use crate::procedure::{Procedure, Stage, Terms, called};

steps! {
    Key = "service-passwords": "Store the passwords",
    Create = "folder-create": "Create the copy",
    /// Stops the service, copies, and saves. A repetition copies again, because the service may have run meanwhile.
    Move = "folder-move": "Move the files",
    Start = "service-start": "Start and test the service",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddFolder {
    pub service: ServiceName,
    pub layout: Layout,
    /// The entries, and the `digest` of their review.
    accepted: (NewFolder, String),
}

impl AddFolder {
    /// Checks a new folder on its nodes. There are no steps if the review has errors.
    pub async fn plan(cluster: &dyn Cluster, entries: &NewFolder) -> Result<(Review, Option<Self>)> {
        let text = cluster.conf().await?;
        let conf = model(&text)?;
        let wanted = entries.parse(&conf)?;
        let (service, name) = (&wanted.service, wanted.service.bare());
        let own = conf.service(service).ok_or_else(|| {
            Failure::field("service", sentence!("there is no service {name}; add it first, or name another one", name))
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
        let owner = cluster.view().await.live().and_then(|status| status.service(service)?.owner.clone());
        let (mut review, layout) = folders::review_folder(&wanted, &conf, &survey, owner.as_ref(), 0);
        let Some(layout) = layout else { return Ok((review, None)) };
        check_edits(&text, &edits::add(&Document::parse(&text).0, service, &layout)?)?;
        let nodes = layout.spaces.keys().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
        let (directory, node) = (&layout.mountpoint, &layout.source);
        let changes = [
            sentence!("Stop {service} during the copy", service = name),
            sentence!(
                "Copy {directory} from {node} into the folder. The originals stay below the mount",
                directory,
                node
            ),
            sentence!("Let {service} run only on {node}", service = name, node = nodes),
        ];
        review.changes.extend(changes.map(Text::from));
        let accepted = (entries.clone(), digest(&review));
        Ok((review, Some(Self { service: service.clone(), layout, accepted })))
    }

    async fn move_files(&self, ctx: &Context<'_>) -> Result<Text> {
        let (service, name) = (&self.service, self.layout.name());
        if folders::find(&model(&ctx.cluster.conf().await?)?, name).is_some() {
            return Ok(saved(None));
        }
        super::pause(ctx, service).await?;
        let copied = super::run(ctx, FolderStep::Fill { name: name.to_owned() }).await;
        let copied = super::resume_after(ctx, service, copied).await?;
        let add = |text: &str| Ok(edits::add(&Document::parse(text).0, service, &self.layout)?);
        let version = ctx
            .change_conf(sentence!("folder {name} added to {service}", name, service = service.bare()), &add)
            .await?;
        Ok(Text::clauses([copied, saved(version)]))
    }
}

impl Procedure for AddFolder {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!("Creating the folder {name} in {cluster}", name = self.layout.name(), cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let source = &self.layout.source;
        let create = Stage::on(Step::Create, &self.layout.nodes());
        vec![Stage::once(Step::Key), create, Stage::at(Step::Move, source), Stage::at(Step::Start, source)]
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Terms {
        Terms::of(Claim::Configuration)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        require_same(&Self::plan(cluster, &self.accepted.0).await?.0, &self.accepted.1)
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match step {
            Step::Key => super::store_key(ctx, &self.layout).await,
            Step::Create => super::create(ctx, &self.layout).await,
            Step::Move => self.move_files(ctx).await,
            Step::Start => super::resume(ctx, &self.service).await,
        }
    }
}

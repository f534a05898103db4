//! Gives one more node a copy of a replicated database: its passwords, room for the data, the configuration, and the
//! wait until the copy is up to date.

use calls::claims::Claim;
use management::setup::databases::{self, CopyQuery, edits};
use management::setup::review::Review;
use model::conf::secrets::sealed;
use model::conf::{Document, Edit};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::{Sentence, Text};
use serde::{Deserialize, Serialize};

use crate::databases::add::{digest, follow, report, require_in_service, require_same};
use crate::runner::cluster::{Cluster, check_edits, model};
use crate::runner::context::{Context, saved};
use crate::runner::failure::{Failure, Result};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};
use crate::steps::services::copy_secrets;

steps! {
    Passwords = "service-passwords": "Store the passwords",
    SetAside = "server-data": "Prepare the data",
    Save = "service-save": "Save the service",
    Copy = "database-copy": "Make the replica",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddCopy {
    pub service: ServiceName,
    pub node: NodeName,
    query: CopyQuery,
    /// The node has other data, and the administrator has typed its name.
    pub sets_aside: bool,
    /// The digest of the review.
    accepted: String,
}

impl AddCopy {
    /// Checks a node for a new copy. `replace`: the typed name of the node, if its data may be set aside. There are no
    /// steps if the review has errors.
    pub async fn plan(
        cluster: &dyn Cluster,
        service: &ServiceName,
        node: &str,
        replace: &str,
    ) -> Result<(Review, Option<Self>)> {
        let text = cluster.conf().await?;
        let conf = model(&text)?;
        let plan = databases::new_copy_query(&conf, service, node, replace)?;
        require_in_service(cluster, std::slice::from_ref(&plan.node)).await?;
        let primary = cluster.view().await.live().and_then(|status| status.service(service)?.owner.clone());
        let stopped = || Failure::refused(sentence!("{name} is not running; start it first", name = service.bare()));
        let present = report(cluster, &primary.ok_or_else(stopped)?, &plan.query).await;
        let review = databases::review_copy(&plan, &conf, report(cluster, &plan.node, &plan.query).await, present);
        if review.has_errors() {
            return Ok((review, None));
        }
        let sets_aside = !review.other_data.is_empty();
        let accepted = digest(&review);
        let copy = Self { service: service.clone(), node: plan.node, query: plan.query, sets_aside, accepted };
        check_edits(&text, &copy.edits(&text)?)?;
        Ok((review, Some(copy)))
    }

    /// None if the configuration has the copy already.
    fn edits(&self, text: &str) -> Result<Vec<Edit>> {
        let conf = model(text)?;
        let (service, ..) = edits::find(&conf, &self.service)?;
        if conf.copy_nodes(service).any(|node| node.name == self.node) {
            return Ok(Vec::new());
        }
        Ok(edits::add_copy(&Document::parse(text).0, &conf, &self.service, &self.node)?)
    }

    /// Otherwise the data of the node is the new copy.
    async fn require_no_copy(&self, ctx: &Context<'_>) -> Result<()> {
        let text = ctx.cluster.conf().await?;
        let edits = self.edits(&text)?;
        if edits.is_empty() {
            let node = &self.node;
            let name = self.service.bare();
            return Err(Failure::refused(sentence!("{node} already has an instance of {name}", node, name)));
        }
        check_edits(&text, &edits).map(drop)
    }
}

impl Procedure for AddCopy {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        let name = self.service.bare();
        let node = &self.node;
        sentence!("Adding a replica of {name} on {node} in {cluster}", name, node, cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let mut stages = vec![Stage::at(Step::Passwords, &self.node)];
        stages.extend(self.sets_aside.then(|| Stage::at(Step::SetAside, &self.node)));
        stages.extend([Stage::once(Step::Save), Stage::at(Step::Copy, &self.node)]);
        stages
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Configuration)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        let replace = if self.sets_aside { self.node.as_str() } else { "" };
        require_same(&Self::plan(cluster, &self.service, self.node.as_str(), replace).await?.0, &self.accepted)
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        preview.change_conf(&|text| self.edits(text)).await
    }

    /// The data that is set aside is no copy of a database.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        if step == Step::SetAside { self.require_no_copy(ctx).await } else { Ok(()) }
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match step {
            Step::Passwords => {
                let conf = model(&ctx.cluster.conf().await?)?;
                let (_, database, _) = edits::find(&conf, &self.service)?;
                let names: Vec<&str> = database.attributes.values().filter_map(|it| sealed::referred(it)).collect();
                copy_secrets(ctx, &names).await.map(|()| Text::default())
            }
            Step::SetAside => Ok(ctx.call(calls::SET_COPY_ASIDE, &self.query).await?.text),
            Step::Save => {
                let message =
                    sentence!("replica of {name} added on {node}", name = self.service.bare(), node = self.node);
                ctx.change_conf(message, &|text| self.edits(text)).await.map(saved)
            }
            Step::Copy => follow(ctx, &self.service).await,
        }
    }
}

//! Restarts the servers of a replicated database one by one, such as after a minor upgrade. It only raises the number
//! `restart` in cluster.conf and follows the copies: the cluster restarts them in the order that loses no commit.

use std::time::Duration;

use calls::claims::Claim;
use management::health::titles;
use management::setup::databases::progress::{CopyWait, Progress};
use management::setup::databases::{edits, state_text};
use model::conf::{Document, Edit};
use model::ids::{NodeName, ServiceName};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::CopyRole;
use serde::{Deserialize, Serialize};

use crate::runner::cluster::{Cluster, model};
use crate::runner::context::{Context, LOOK_EVERY, saved};
use crate::runner::failure::{Failure, Result};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};
use crate::steps::services::Start;

/// How long a running copy may wait for its turn. The previous one must catch up first.
const TURN_WAIT: Duration = Duration::from_secs(1800);

steps! {
    Request = "database-restart-request": "Request the restart",
    Restart = "database-restart": "Restart the server",
    Start = "service-start": "Start and test the service",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollingRestart {
    pub service: ServiceName,
    /// The standbys, then the primary.
    pub nodes: Vec<NodeName>,
    /// Higher than that of every earlier request.
    number: u64,
}

impl RollingRestart {
    /// Copies whose server does not run are left out.
    pub async fn plan(cluster: &dyn Cluster, service: &ServiceName) -> Result<Self> {
        let conf = model(&cluster.conf().await?)?;
        let view = cluster.view().await;
        let name = service.bare();
        let (_, database, _) = edits::find(&conf, service)?;
        let own = view.live().and_then(|status| status.service(service));
        let status = own.filter(|own| own.state == ServiceState::Started && !own.frozen);
        let status = status.and_then(|own| own.database.as_deref());
        let status = status.ok_or_else(|| Failure::refused(sentence!("{name} is not running, or is frozen", name)))?;
        let mut copies: Vec<_> = status.copies.iter().collect();
        copies.retain(|copy| !matches!(copy.role, CopyRole::Stopped | CopyRole::Offline | CopyRole::NeedsDiscard));
        if let Some(copy) = copies.iter().find(|copy| !matches!(copy.role, CopyRole::Primary | CopyRole::Streaming)) {
            let node = &copy.node;
            let role = state_text::role(copy.role);
            return Err(Failure::refused(sentence!("the instance on {node} is not up to date ({role})", node, role)));
        }
        copies.sort_by_key(|copy| copy.role == CopyRole::Primary);
        // An earlier version of cluster.conf may have been restored.
        let last = copies.iter().map(|copy| copy.figures.restart).fold(database.restart(), u64::max);
        let nodes = copies.iter().map(|copy| copy.node.clone()).collect();
        Ok(Self { service: service.clone(), nodes, number: last.saturating_add(1) })
    }

    fn edits(&self, text: &str) -> Result<Vec<Edit>> {
        let conf = model(text)?;
        if edits::find(&conf, &self.service)?.1.restart() >= self.number {
            return Ok(Vec::new());
        }
        let change = edits::SettingsChange { restart: Some(self.number), ..edits::SettingsChange::default() };
        Ok(vec![edits::change(&Document::parse(text).0, &conf, &self.service, &change)?])
    }

    /// Returns when the server on the step's node has restarted and is in service again.
    async fn follow(&self, ctx: &Context<'_>) -> Result<Text> {
        let node = ctx.node()?;
        let turn = ctx.cluster.deadline(TURN_WAIT);
        let mut follower = CopyWait::new(node.clone(), ctx.cluster.now());
        loop {
            let view = ctx.cluster.view().await;
            let database = view.live().and_then(|status| status.service(&self.service)?.database.as_deref());
            let copy = database.and_then(|database| database.copies.iter().find(|copy| copy.node == *node));
            if view.node(node).is_some_and(|node| node.standby) && copy.is_some_and(|it| it.role == CopyRole::Stopped) {
                return Ok(state_text::role(CopyRole::Stopped).into());
            }
            match follower.observe(database, ctx.cluster.now()) {
                Progress::Done(text) if copy.is_some_and(|copy| copy.figures.restart >= self.number) => {
                    return Ok(text);
                }
                Progress::Done(_) if turn.has_passed(ctx.cluster) => {
                    return Err(Failure::refused(
                        "the restart is still waiting for all other database instances to catch up",
                    ));
                }
                Progress::Failed(text) => return Err(Failure::refused(text)),
                Progress::Changed(text) => ctx.say(text).await?,
                Progress::Done(_) | Progress::Unchanged => {}
            }
            ctx.wait(LOOK_EVERY, Some(view.revision)).await?;
        }
    }
}

impl Procedure for RollingRestart {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        titles::rolling_restart(self.service.bare(), &called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let restarts = self.nodes.iter().map(|node| Stage::at(Step::Restart, node));
        [Stage::once(Step::Request)].into_iter().chain(restarts).chain([Stage::once(Step::Start)]).collect()
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Cluster)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        Self::plan(cluster, &self.service).await.map(drop)
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        preview.change_conf(&|text| self.edits(text)).await
    }

    /// The engine restarts a copy only when no commit depends on it.
    async fn guard(&self, _: Step, _: &Context<'_>) -> Result<()> {
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match step {
            Step::Request => {
                let message = sentence!("rolling restart of {name} requested", name = self.service.bare());
                ctx.change_conf(message, &|text| self.edits(text)).await.map(saved)
            }
            Step::Restart => self.follow(ctx).await,
            Step::Start => Start { ctx, service: &self.service }.run().await,
        }
    }
}

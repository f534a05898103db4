//! Takes addresses over from keepalived. The cluster and its fencing run first, beside keepalived. Then keepalived is
//! killed, so that its addresses stay, and each service starts on the node that has them.

use std::collections::BTreeMap;
use std::time::Duration;

use calls::claims::Claim;
use imports::take_over::TakeOverStep;
use model::agents::footprint::{FootprintItem, things};
use model::conf::changes::declared;
use model::conf::services::start_order;
use model::conf::types::Service;
use model::conf::{Document, Edit, apply};
use model::ids::{NodeName, ResourceName, ServiceName};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{ClusterStatus, Command};
use serde::{Deserialize, Serialize};

use crate::runner::cluster::Cluster;
use crate::runner::context::{Context, saved};
use crate::runner::failure::{Failure, Result, refuse};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};
use crate::runner::task::NoteKey;
use crate::take_over::shared_steps::{Nodes, accept, not_formed, not_taken_over};

/// The rest of the pause is for ending keepalived.
const INSPECTION_LIMIT: Duration = Duration::from_secs(calls::KEEPALIVED_PAUSE_S * 2 / 3);

steps! {
    Check = "take-over-check": "Check the cluster",
    /// Adds the services, which do not start yet.
    Save = "service-save": "Save the service",
    EndKeepalived = "end-keepalived": "Stop keepalived",
    Start = "keepalived-start": "Start the services",
    Autostart = "keepalived-autostart": "Save the service",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakeOverKeepalived {
    pub nodes: Vec<NodeName>,
    /// The result of the import, with fencing.
    pub text: String,
}

/// The node that has the addresses of each service.
pub type Holders = BTreeMap<ServiceName, NodeName>;

const HOLDERS: NoteKey<'static> = NoteKey::OfStep(Step::EndKeepalived.name(), None);

fn addresses(service: &Service) -> Vec<&ResourceName> {
    let resources = start_order::start_order(service).into_iter();
    let addresses = resources.filter(|it| things(it).iter().any(|thing| matches!(thing, FootprintItem::Address(_))));
    addresses.map(|resource| &resource.name).collect()
}

impl TakeOverKeepalived {
    fn nodes<'a>(&'a self, cluster: &'a dyn Cluster) -> Nodes<'a> {
        Nodes { cluster, all: &self.nodes }
    }

    /// Fails unless exactly one node has the addresses of each service.
    pub async fn holders(&self, cluster: &dyn Cluster) -> Result<Holders> {
        let conf = accept(&self.text)?;
        let facts = self.nodes(cluster).inspect(&self.text).await?;
        let mut holders = Holders::new();
        let mut problems = Vec::new();
        for service in conf.services.iter().filter(|service| !service.copies) {
            let name = service.name.bare();
            let addresses = addresses(service);
            let holding = facts.iter().filter(|(_, facts)| addresses.iter().any(|it| facts.running.contains(*it)));
            match Vec::from_iter(holding.map(|(node, _)| node))[..] {
                _ if !service.autostart => {
                    problems.push(sentence!(
                        "{name} was only partly converted from the keepalived configuration; add the missing \
                             parts to the service, and set autostart=1",
                        name
                    ));
                }
                [node] => holders.extend([(service.name.clone(), node.clone())]),
                [] => problems.push(sentence!("the IP addresses of {name} are not active on any node", name)),
                _ => problems.push(sentence!("IP addresses of {name} are active on more than one node", name)),
            }
        }
        refuse(problems).map(|()| holders)
    }

    /// Fails unless the fence devices of the file respond. For a cluster that does not run yet.
    pub async fn check_fencing(&self, cluster: &dyn Cluster) -> Result<()> {
        refuse(self.nodes(cluster).fencing_problems(&accept(&self.text)?).await)
    }

    /// The configuration with the services of the file; those in `held` do not start by themselves.
    fn with_services(&self, present: &str, held: &[ServiceName]) -> Result<Document> {
        let wanted = Document::parse(&self.text).0;
        let before = Document::parse(present).0;
        let mut next = before.clone();
        if let Some(rm) = wanted.select("/cluster/rm").into_iter().next() {
            declared::merge(&mut next, &wanted, rm)?;
        }
        for name in held {
            let attributes = [("autostart".to_owned(), Some("0".to_owned()))].into();
            apply(&mut next, &Edit::SetService { name: name.clone(), attributes, resources: None })?;
        }
        Ok(if declared::is_same(&before, &next) { before } else { next })
    }

    async fn save(&self, ctx: &Context<'_>, held: &[ServiceName]) -> Result<Text> {
        let message = sentence!("services imported from keepalived");
        ctx.change_document(message, &|present| self.with_services(present, held)).await.map(saved)
    }

    async fn check(&self, ctx: &Context<'_>) -> Result<Text> {
        let nodes = self.nodes(ctx.cluster);
        let conf = accept(&self.with_services(&ctx.cluster.conf().await?, &[])?.print())?;
        let has_fencing = |status: &ClusterStatus| {
            let mut with_watchdog = conf.nodes.iter().filter(|node| node.watchdog_method().is_some());
            with_watchdog.all(|node| status.node(&node.name).is_some_and(|it| it.watchdog.is_some()))
        };
        nodes.until(ctx, &conf, &has_fencing).await?.ok_or_else(not_formed)?;
        refuse(nodes.fencing_problems(&conf).await).map(|()| Text::default())
    }

    /// The addresses do not move while keepalived is paused.
    async fn end_keepalived(&self, ctx: &Context<'_>) -> Result<Text> {
        let nodes = self.nodes(ctx.cluster);
        let deadline = ctx.cluster.deadline(INSPECTION_LIMIT);
        let found = async {
            nodes.on_all(TakeOverStep::PauseKeepalived).await?;
            let holders = self.holders(ctx.cluster).await?;
            ctx.keep(HOLDERS, &holders).await?;
            if deadline.has_passed(ctx.cluster) {
                return Err(Failure::unreachable("the nodes responded too slowly, so keepalived remains in control"));
            }
            Ok(holders)
        };
        let holders = match found.await {
            Ok(holders) => holders,
            Err(error) => {
                // The first error is the one to report.
                let _ = nodes.on_all(TakeOverStep::ContinueKeepalived).await;
                return Err(error);
            }
        };
        // A backup that continues after its master has gone would take the address, too.
        let (masters, backups): (Vec<_>, Vec<_>) =
            self.nodes.iter().cloned().partition(|node| holders.values().any(|holder| holder == node));
        Nodes { all: &backups, ..nodes }.on_all(TakeOverStep::EndKeepalived).await?;
        Nodes { all: &masters, ..nodes }.on_all(TakeOverStep::EndKeepalived).await
    }

    async fn start(&self, ctx: &Context<'_>) -> Result<Text> {
        let nodes = self.nodes(ctx.cluster);
        let conf = accept(&self.text)?;
        let holders: Holders = ctx.recall(HOLDERS).await?.ok_or_else(not_taken_over)?;
        let late = || Failure::unreachable("the services have not started; find the cause with: clustat --diagnose");
        let runs =
            |status: &ClusterStatus, name| status.service(name).is_some_and(|it| it.state == ServiceState::Started);
        // The servers that keepalived tracked.
        let has_copies = |status: &ClusterStatus| {
            let copy_runs = |needed, node| status.service(needed).is_some_and(|it| it.running_on().contains(&node));
            let needs = |name| conf.service(name).into_iter().flat_map(|service| &service.needs);
            holders.iter().all(|(name, node)| needs(name).all(|needed| copy_runs(needed, node)))
        };
        let before = nodes.until(ctx, &conf, &has_copies).await?.ok_or_else(late)?;
        for (service, node) in &holders {
            if !runs(&before, service) {
                ctx.request(Command::Enable { service: service.clone(), on: Some(node.clone()), by_domain: false })
                    .await?;
            }
        }
        nodes.until(ctx, &conf, &|status| holders.keys().all(|name| runs(status, name))).await?.ok_or_else(late)?;
        Ok(Text::default())
    }
}

impl Procedure for TakeOverKeepalived {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!("Taking over {cluster} from keepalived", cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        [Step::Check, Step::Save, Step::EndKeepalived, Step::Start, Step::Autostart].map(Stage::once).into()
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Cluster)
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        let services = accept(&self.text)?.services;
        let held: Vec<_> =
            services.iter().filter(|service| !service.copies).map(|service| service.name.clone()).collect();
        preview.change_document(&|present| self.with_services(present, &held)).await?;
        preview.change_document(&|present| self.with_services(present, &[])).await
    }

    /// Only addresses change hands. `end_keepalived` finds their nodes while keepalived is paused.
    async fn guard(&self, _: Step, _: &Context<'_>) -> Result<()> {
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match step {
            Step::Check => self.check(ctx).await,
            Step::Save => self.save(ctx, &Vec::from_iter(self.holders(ctx.cluster).await?.into_keys())).await,
            Step::EndKeepalived => self.end_keepalived(ctx).await,
            Step::Start => self.start(ctx).await,
            Step::Autostart => self.save(ctx, &[]).await,
        }
    }

    async fn undo(&self, ctx: &Context<'_>) -> Result<()> {
        if ctx.step.name == Step::EndKeepalived.name() {
            self.nodes(ctx.cluster).on_all(TakeOverStep::ContinueKeepalived).await?;
        }
        Ok(())
    }
}

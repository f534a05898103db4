//! Starts a service on each node of its failover domain in turn, and ends on the node where it ran, also after a
//! failure.

use std::time::Duration;

use calls::claims::Claim;
use model::ids::{NodeName, ServiceName};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::{Command, ServiceStatus};
use serde::{Deserialize, Serialize};

use crate::runner::cluster::{Cluster, View, model};
use crate::runner::context::Context;
use crate::runner::failure::{Failure, Result, outdated};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};
use crate::runner::task::StepRecord;
use crate::steps::planned_moves::CALM_MS;
use crate::steps::services::Start;

steps! {
    Start = "service-start": "Start and test the service",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rehearsal {
    pub service: ServiceName,
    /// Where the service starts, in this order.
    pub nodes: Vec<NodeName>,
}

fn is_ready(view: &View, node: &NodeName) -> bool {
    view.is_member(node) && view.node(node).is_some_and(|node| !node.standby)
}

/// Starts the service on the node of the step, where it must also keep running.
async fn visit(start: Start<'_>) -> Result<Text> {
    let answer = start.run().await?;
    let node = start.ctx.node()?;
    let restarts = start.until(Duration::ZERO, &|_| true).await?.map_or(u32::MAX, |own| own.restarts);
    let has_failed =
        |own: &ServiceStatus| !own.is_served() || own.restarts > restarts || own.owner.as_ref() != Some(node);
    let Some(own) = start.until(Duration::from_millis(CALM_MS), &has_failed).await? else { return Ok(answer) };
    let failed = sentence!("{name} stopped serving clients on {node}", name = own.name.bare(), node);
    let cause = own.failure.as_ref().map(|failure| Text::from(failure.sentence()));
    let cause = cause.or_else(|| own.checks.iter().find_map(|check| check.cause.clone()));
    Err(Failure::refused(Text::clauses([failed.into()].into_iter().chain(cause))))
}

impl Rehearsal {
    /// Also returns the nodes that are left out because they are offline or in standby.
    pub async fn plan(cluster: &dyn Cluster, name: &ServiceName) -> Result<(Self, Vec<NodeName>)> {
        let conf = model(&cluster.conf().await?)?;
        let view = cluster.view().await;
        let service =
            conf.service(name).ok_or_else(|| Failure::NoSuch { what: "service", name: name.bare().to_owned() })?;
        let own = view.live().and_then(|status| status.service(name));
        let owner =
            own.filter(|own| own.state == ServiceState::Started && !own.frozen).and_then(|own| own.owner.clone());
        let owner = owner.ok_or_else(|| {
            Failure::refused(
                "a move drill is possible only for a service that is running on a single node and is not frozen",
            )
        })?;
        // It would fail on every node, and count against the first standby.
        if let Some(check) = own.into_iter().flat_map(|own| &own.checks).find(|check| check.state.is_failed()) {
            return Err(Failure::refused(sentence!(
                "the client check {name} is already failing on {owner}; fix the cause before you run a drill",
                name = check.name,
                owner
            )));
        }
        let mut nodes: Vec<NodeName> = match service.domain.as_ref().and_then(|domain| conf.domain(domain)) {
            Some(domain) => domain.nodes.iter().map(|(node, _)| node.clone()).collect(),
            None => conf.nodes.iter().map(|node| node.name.clone()).collect(),
        };
        nodes.retain(|node| *node != owner);
        let (mut nodes, absent): (Vec<_>, Vec<_>) = nodes.into_iter().partition(|node| is_ready(&view, node));
        if nodes.is_empty() {
            return Err(Failure::refused("no other node of the failover domain is available"));
        }
        nodes.push(owner);
        Ok((Self { service: name.clone(), nodes }, absent))
    }
}

impl Procedure for Rehearsal {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!("Move drill of {name} in {cluster}", name = self.service.bare(), cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        self.nodes.iter().map(|node| Stage::at(Step::Start, node)).collect()
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Cluster)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        let (now, _) = Self::plan(cluster, &self.service).await?;
        let is_same = self.nodes.last() == now.nodes.last() && self.nodes.iter().all(|node| now.nodes.contains(node));
        if is_same { Ok(()) } else { Err(outdated()) }
    }

    fn moves(&self) -> Vec<Command> {
        vec![Command::Relocate { service: self.service.clone(), to: None }]
    }

    async fn preview(&self, _: &mut Preview<'_>) -> Result<()> {
        Ok(())
    }

    /// It only sends requests, and the engine moves no service to older data.
    async fn guard(&self, _: Step, _: &Context<'_>) -> Result<()> {
        Ok(())
    }

    async fn perform(&self, _: Step, ctx: &Context<'_>) -> Result<Text> {
        let service = &self.service;
        let name = self.service.bare();
        let start = Start { ctx, service };
        let here = ctx.node()?;
        let Some(node) = self.nodes.last().filter(|home| *home != here) else { return start.run().await };
        let cause = match visit(start).await {
            Err(failure @ Failure::Refused(_)) => failure.text(),
            result => return result,
        };
        let view = ctx.cluster.view().await;
        let own = view.live().and_then(|status| status.service(service));
        if own.is_none_or(|own| (own.is_served() && own.owner.as_ref() != Some(here)) || !own.is_enabled()) {
            return Err(Failure::refused(cause));
        }
        let step = &StepRecord { node: Some(node.clone()), ..ctx.step.clone() };
        let returned = Start { ctx: &Context { step, ..*ctx }, service }.run().await;
        Err(Failure::refused(match returned {
            Ok(_) => sentence!("{cause}. {name} runs on {node} again", cause, name, node),
            Err(lack @ Failure::Refused(_)) => {
                sentence!("{cause}. Moving back to the original node did not help: {lack}", cause, lack = lack.text())
            }
            Err(error) => return Err(error),
        }))
    }
}

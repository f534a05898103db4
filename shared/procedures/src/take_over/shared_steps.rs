//! What the changes between cluster managers share: a step on all nodes, their facts, and the check of the fencing.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use imports::take_over::{TakeOverFacts, TakeOverStep, devices_to_query, has_all_members, silent_device};
use management::wire::api::CheckConf;
use model::conf::load;
use model::conf::types::Conf;
use model::ids::NodeName;
use model::sentence::Text;
use model::status::ClusterStatus;

use crate::fence_tests::unsaved::{power_problem, query_power};
use crate::runner::cluster::Cluster;
use crate::runner::context::Context;
use crate::runner::failure::{Failure, Result};

/// Allows for the probes of many resources.
const FORMING_LIMIT: Duration = Duration::from_secs(300);
const POLL: Duration = Duration::from_millis(500);

pub(crate) fn accept(text: &str) -> Result<Conf> {
    load(text).accept().map_err(Failure::Findings)
}

pub(crate) fn not_taken_over() -> Failure {
    Failure::refused("this task has not completed the take-over of a cluster")
}

/// The nodes of a cluster that changes its manager.
#[derive(Clone, Copy)]
pub(crate) struct Nodes<'a> {
    pub(crate) cluster: &'a dyn Cluster,
    pub(crate) all: &'a [NodeName],
}

impl Nodes<'_> {
    /// It answers for the whole cluster.
    pub(crate) fn first(&self) -> Result<&NodeName> {
        self.all.first().ok_or_else(not_taken_over)
    }

    pub(crate) async fn on(&self, node: &NodeName, step: TakeOverStep) -> Result<Text> {
        Ok(self.cluster.call(node, calls::TAKE_OVER_STEP, &step).await?.text)
    }

    /// Every node finishes the step, even if another one fails.
    pub(crate) async fn on_all(&self, step: TakeOverStep) -> Result<Text> {
        let results = join_all(self.all.iter().map(|node| self.on(node, step.clone()))).await;
        results.into_iter().try_fold(Text::default(), |_, result| result)
    }

    /// The cluster.conf with which a take-over has begun on the node.
    pub(crate) async fn record(&self, node: &NodeName) -> Result<Option<String>> {
        Ok(self.cluster.call(node, calls::TAKE_OVER_RECORD, &()).await?.text)
    }

    pub(crate) async fn inspect(&self, text: &str) -> Result<BTreeMap<NodeName, TakeOverFacts>> {
        let question = CheckConf { text: text.to_owned(), agents: false };
        let facts = join_all(self.all.iter().map(|node| self.cluster.call(node, calls::INSPECT_TAKE_OVER, &question)));
        self.all.iter().zip(facts.await).map(|(node, facts)| Ok((node.clone(), facts?))).collect()
    }

    /// The nodes that no other node could fence now. A cluster in which no service waits for fencing needs no methods.
    pub(crate) async fn fencing_problems(&self, conf: &Conf) -> Vec<Text> {
        if !conf.needs_fencing() && !conf.has_fence_methods() {
            return Vec::new();
        }
        let mut problems = self.query_devices(conf).await.0;
        if !problems.is_empty() && imports::could_do_without_fencing(conf) {
            problems.push(
                "no service has shared data, so you can do without fencing: import the configuration files \
                     with without-fencing=yes"
                    .into(),
            );
        }
        problems
    }

    /// Those problems, and the time of the slowest query.
    pub(crate) async fn query_devices(&self, conf: &Conf) -> (Vec<Text>, Duration) {
        let mut problems = Vec::new();
        let mut slowest_ms = 0;
        for node in &conf.nodes {
            let Some(other) = self.all.iter().find(|other| **other != node.name) else { continue };
            for device in devices_to_query(node).map_err(|problem| problems.push(problem)).unwrap_or_default() {
                match query_power(self.cluster, other, device).await {
                    Ok(tested) => {
                        slowest_ms = tested.duration_ms.max(slowest_ms);
                        problems.extend(power_problem(device, &node.name, &tested));
                    }
                    Err(error) => problems.push(silent_device(device, &node.name, error.text())),
                }
            }
        }
        (problems, Duration::from_millis(slowest_ms))
    }

    /// Waits until all nodes are members and `is_done`; `None` after the limit. luci does not watch the cluster yet, so
    /// this asks a node.
    pub(crate) async fn until(
        &self,
        ctx: &Context<'_>,
        conf: &Conf,
        is_done: &(dyn Fn(&ClusterStatus) -> bool + Sync),
    ) -> Result<Option<ClusterStatus>> {
        let deadline = self.cluster.deadline(FORMING_LIMIT);
        while !deadline.has_passed(self.cluster) {
            match self.cluster.call(self.first()?, calls::STATUS, &()).await {
                Ok(status) if has_all_members(conf, &status) && is_done(&status) => return Ok(Some(status)),
                _ => ctx.wait(POLL, None).await?,
            }
        }
        Ok(None)
    }
}

pub(crate) fn not_formed() -> Failure {
    Failure::unreachable("the cluster has not formed; find the cause with: clustat --diagnose")
}

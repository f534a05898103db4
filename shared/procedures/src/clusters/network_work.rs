//! Begins and ends planned work on the network (`model::conf::cluster::network_work`). Timeouts change only while all
//! nodes are members, and the task ends when every corosync runs with them.

use std::time::Duration;

use calls::claims::Claim;
use model::conf::Edit;
use model::conf::cluster::network_work::{
    ActiveNetworkWork, INTERRUPTION, INTERRUPTION_S_MAX, UNTIL, slowest_failover_ms,
};
use model::conf::duration::{is_duration, parse_duration_s};
use model::conf::services::start_order::start_order;
use model::conf::types::Conf;
use model::ids::{NodeName, Time};
use model::sentence;
use model::sentence::{Sentence, Text};
use serde::{Deserialize, Serialize};

use crate::runner::cluster::{Cluster, check_edits, model};
use crate::runner::context::{Context, saved};
use crate::runner::failure::{self, Failure, Result, refuse};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};

steps! {
    Conf = "network-work-conf": "Write the configuration",
    Times = "network-work-times": "Check the timeouts of corosync",
}

const DURATION_S: u64 = 3600;
const DURATION_S_MAX: u64 = 24 * 3600;
const RELOAD_LIMIT: Duration = Duration::from_secs(30);
/// The checks of these resources may need the network, and their agents decide how long they wait.
const NEEDING_NETWORK: [&str; 5] = ["fs", "lvm", "netfs", "clusterfs", "replicated"];

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkWork {
    pub nodes: Vec<NodeName>,
    /// `None` ends the work.
    pub work: Option<ActiveNetworkWork>,
}

/// What a configuration rides out, and what that costs.
pub fn effect(conf: &Conf) -> Sentence {
    let failover = slowest_failover_ms(conf).div_ceil(1000);
    match conf.totem.work {
        Some(work) => sentence!(
            "The cluster tolerates network interruptions of up to {seconds} s. While this setting is active, \
                 a failover can take {failover} s.",
            seconds = work.interruption_s,
            failover
        ),
        None => sentence!("No network maintenance is planned. A failover can take {failover} s.", failover),
    }
}

fn seconds(field: &'static str, text: &str, (least, most): (u64, u64)) -> Result<u64> {
    let text = text.replace(' ', "").to_lowercase().replace("min", "m");
    let valid = Some(parse_duration_s(&text)).filter(|seconds| is_duration(&text) && (least..=most).contains(seconds));
    valid.ok_or_else(|| {
        Failure::field(field, sentence!("enter a time from {least} to {most} s, such as 90s or 5m", least, most))
    })
}

impl NetworkWork {
    /// Also returns the effect. An empty `duration` is an hour.
    pub async fn begin(cluster: &dyn Cluster, interruption: &str, duration: &str) -> Result<(Self, Sentence)> {
        let interruption_s = seconds("interruption", interruption, (1, INTERRUPTION_S_MAX))?;
        let duration_s = if duration.trim().is_empty() {
            DURATION_S
        } else {
            seconds("duration", duration, (interruption_s, DURATION_S_MAX))?
        };
        Self::plan(
            cluster,
            Some(ActiveNetworkWork { interruption_s, until: Time((cluster.now().0 / 1000 + duration_s) * 1000) }),
        )
        .await
    }

    pub async fn end(cluster: &dyn Cluster) -> Result<(Self, Sentence)> {
        Self::plan(cluster, None).await
    }

    async fn plan(cluster: &dyn Cluster, work: Option<ActiveNetworkWork>) -> Result<(Self, Sentence)> {
        let conf = check_edits(&cluster.conf().await?, &[edit(work)])?;
        let view = cluster.view().await;
        let nodes = Vec::from_iter(conf.nodes.iter().map(|node| node.name.clone()));
        let absent = nodes.iter().filter(|node| !view.is_member(node));
        refuse(absent.map(|node| {
            sentence!("the timeouts can be changed only while all nodes are cluster members; start {node} first", node)
        }))?;
        // With a long token timeout, a failed node remains a member for minutes.
        for node in &nodes {
            cluster.call(node, calls::COROSYNC_TIMES, &()).await?;
        }
        let checked = view
            .require_live()?
            .services
            .iter()
            .filter(|it| work.is_some() && !it.frozen && (it.owner.is_some() || !it.running_on().is_empty()));
        refuse(checked.filter_map(|service| {
            let resource = start_order(conf.service(&service.name)?)
                .into_iter()
                .find(|it| NEEDING_NETWORK.contains(&it.kind.as_str()))?;
            Some(sentence!(
                "the status check of {resource} may fail without the network; freeze its service first: clusvcadm -Z \
                 {service}",
                resource = resource.name,
                service = service.name.bare()
            ))
        }))?;
        Ok((Self { nodes, work }, effect(&conf)))
    }

    fn edits(&self, text: &str) -> Result<Vec<Edit>> {
        Ok(Vec::from_iter((model(text)?.totem.work != self.work).then(|| edit(self.work))))
    }
}

fn edit(work: Option<ActiveNetworkWork>) -> Edit {
    let values = [(INTERRUPTION, work.map(|it| it.interruption_s)), (UNTIL, work.map(|it| it.until.0 / 1000))];
    Edit::SetTotem {
        attributes: values.into_iter().map(|(name, value)| (name.to_owned(), value.map(|it| it.to_string()))).collect(),
    }
}

async fn await_times(ctx: &Context<'_>) -> Result<Text> {
    let token = model(&ctx.cluster.conf().await?)?.totem.token_ms;
    let deadline = ctx.cluster.deadline(RELOAD_LIMIT);
    while ctx.call(calls::COROSYNC_TIMES, &()).await?.token_ms != token {
        if deadline.has_passed(ctx.cluster) {
            return Err(Failure::refused(sentence!(
                "corosync has not loaded the new timeouts; see: journalctl -u corosync"
            )));
        }
        ctx.wait(Duration::from_millis(500), None).await?;
    }
    Ok(sentence!("corosync runs with a token timeout of {token} ms", token).into())
}

impl Procedure for NetworkWork {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        match self.work {
            Some(_) => sentence!("Preparing {cluster} for network maintenance", cluster = called(cluster)),
            None => sentence!("Ending the network maintenance of {cluster}", cluster = called(cluster)),
        }
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        vec![Stage::once(Step::Conf), Stage::on(Step::Times, &self.nodes)]
    }

    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Cluster)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        let is_over = self.work.is_some_and(|work| work.until < cluster.now());
        if is_over || Self::plan(cluster, self.work).await?.0 != *self { Err(failure::outdated()) } else { Ok(()) }
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        preview.change_conf(&|text| self.edits(text)).await
    }

    /// The timeouts change only while the review holds. No step touches data.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        if step == Step::Conf { Procedure::review(self, ctx.cluster).await } else { Ok(()) }
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match step {
            Step::Conf => {
                let message = if self.work.is_some() {
                    sentence!("network maintenance started")
                } else {
                    sentence!("network maintenance ended")
                };
                ctx.change_conf(message, &|text| self.edits(text)).await.map(saved)
            }
            Step::Times => await_times(ctx).await,
        }
    }
}

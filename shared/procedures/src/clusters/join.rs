//! Brings nodes into a cluster, or under the management of luci: creates a cluster, imports one, adds or pairs a node.

use std::time::Duration;

use calls::claims::Claim;
use management::health::diagnosis::firewall::{LINK_BLOCKED, advice_for_ricci};
use management::health::titles;
use management::wire::api::{HostOperationKind, ProblemCode, PutConf, StartCluster};
use model::conf::cluster::voter;
use model::conf::secrets::sealed;
use model::conf::types::Conf;
use model::conf::{Document, Edit, digest, load_view};
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::ClusterStatus;
use serde::{Deserialize, Serialize};

use crate::runner::cluster::{Cluster, model};
use crate::runner::context::{Context, LOOK_EVERY, saved};
use crate::runner::failure::{Failure, Result};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Pause, Preconditions, Procedure, Stage, called};
use crate::runner::task::Registration;
use crate::steps::diagnosis::diagnosed_remedy;
use crate::steps::services::copy_secrets;
use crate::take_over::shared_steps::Nodes;

/// How long a node may take to become a member: its daemons start, and a node that must first stop something takes
/// longer.
const MEMBER_WAIT: Duration = Duration::from_secs(180);
/// A node that is no member after this time gets a diagnosis, so that a closed firewall does not use up the wait.
const DIAGNOSIS_AFTER: Duration = Duration::from_secs(30);

steps! {
    Contact = "contact": "Connect",
    Pair = "pair": "Pair",
    Adopt = "adopt": "Read the cluster configuration",
    MakeKey = "make-key": "Generate the cluster key",
    Key = "key": "Copy the cluster key",
    /// A new version, through the running cluster.
    ClusterConf = "cluster-conf": "Prepare the configuration",
    /// cluster.conf on a node that is not running the cluster yet.
    Conf = "conf": "Write the configuration",
    Start = "start": "Start",
    Member = "member": "Join the cluster",
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateCluster {
    pub nodes: Vec<NodeName>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportCluster {
    pub node: NodeName,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddNode {
    pub node: NodeName,
    /// It only votes, and replaces the witness.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_voter: bool,
    /// Its address on the second link.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub altname: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PairNode {
    pub node: NodeName,
    /// Further nodes with the same password.
    #[serde(default)]
    pub others: Vec<NodeName>,
}

/// A user must confirm the fingerprints before a node gets credentials.
fn unclaimed(step: Step) -> Preconditions {
    Preconditions::of(Claim::Nothing).pausing(if step == Step::Pair { Pause::Confirm } else { Pause::Nothing })
}

impl CreateCluster {
    /// Queries the fence devices of a planned configuration, each from another node. No cluster needs to run.
    /// Returns the problems, and the time of the slowest query.
    pub async fn query_devices(&self, cluster: &dyn Cluster, conf: &Conf) -> (Vec<Text>, Duration) {
        Nodes { cluster, all: &self.nodes }.query_devices(conf).await
    }
}

impl Procedure for CreateCluster {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        cluster.map_or_else(|| sentence!("Creating a cluster"), |cluster| sentence!("Creating {cluster}", cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let (first, rest) = self.nodes.split_at(1.min(self.nodes.len()));
        let all = |step| Stage::on(step, &self.nodes);
        let mut stages = vec![all(Step::Contact), all(Step::Pair)];
        stages.extend([Stage::on(Step::MakeKey, first), Stage::on(Step::Key, rest)]);
        stages.extend([Step::Conf, Step::Start, Step::Member].map(all));
        stages
    }

    fn terms(&self, step: Step, _: Option<&NodeName>) -> Preconditions {
        unclaimed(step)
    }

    /// It only distributes the first version, which was validated when it was stored.
    async fn preview(&self, _: &mut Preview<'_>) -> Result<()> {
        Ok(())
    }

    /// No step touches data, and ricci refuses to replace the configuration of another cluster.
    async fn guard(&self, _: Step, _: &Context<'_>) -> Result<()> {
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        on_node(step, ctx).await
    }
}

impl Procedure for ImportCluster {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        match cluster {
            Some(cluster) => sentence!("Adding the existing cluster {cluster}", cluster),
            None => sentence!("Adding the existing cluster"),
        }
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        [Step::Contact, Step::Pair, Step::Adopt].map(|step| Stage::at(step, &self.node)).into()
    }

    fn terms(&self, step: Step, _: Option<&NodeName>) -> Preconditions {
        unclaimed(step)
    }

    async fn preview(&self, _: &mut Preview<'_>) -> Result<()> {
        Ok(())
    }

    /// Only the pairing changes on a node.
    async fn guard(&self, _: Step, _: &Context<'_>) -> Result<()> {
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        on_node(step, ctx).await
    }
}

impl Procedure for PairNode {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        match self.node.as_str() {
            "" => sentence!("Pairing a node of {cluster}", cluster = called(cluster)),
            node => sentence!("Pairing {node} of {cluster}", node, cluster = called(cluster)),
        }
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let nodes = [std::slice::from_ref(&self.node), &self.others].concat();
        [Step::Contact, Step::Pair].map(|step| Stage::on(step, &nodes)).into()
    }

    fn terms(&self, step: Step, _: Option<&NodeName>) -> Preconditions {
        unclaimed(step)
    }

    async fn preview(&self, _: &mut Preview<'_>) -> Result<()> {
        Ok(())
    }

    /// Only the pairing changes on a node.
    async fn guard(&self, _: Step, _: &Context<'_>) -> Result<()> {
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        on_node(step, ctx).await
    }
}

impl AddNode {
    fn edits(&self, text: &str) -> Result<Vec<Edit>> {
        let conf = model(text)?;
        let name = &self.node;
        Ok(match conf.machine(name) {
            Some(known) if conf.is_voter(known.id) != self.is_voter => {
                let text = sentence!("{node} cannot change its role between node and voter", node = name);
                return Err(Failure::refused(text));
            }
            Some(_) => Vec::new(),
            None if self.is_voter => voter::add(&conf, name, self.altname.as_deref()),
            None => vec![Edit::AddNode { name: name.clone(), id: None, votes: None, altname: self.altname.clone() }],
        })
    }
}

/// With the votes of both the witness and the voter, each side of a split could have quorum. So the voter starts only
/// when no node counts the witness any more.
async fn retire_witness(ctx: &Context<'_>) -> Result<()> {
    let conf = model(&ctx.cluster.conf().await?)?;
    let deadline = ctx.cluster.deadline(MEMBER_WAIT);
    for node in conf.nodes.iter().map(|node| &node.name) {
        while counts_witness(&conf, &ctx.cluster.call(node, calls::STATUS, &()).await?) {
            if deadline.has_passed(ctx.cluster) {
                let text = sentence!("{node} still counts the vote of the witness; stop corosync-qdevice there", node);
                return Err(Failure::unreachable(text));
            }
            ctx.wait(LOOK_EVERY, None).await?;
        }
        ctx.cluster.call(node, calls::DELETE_WITNESS_CERTIFICATE, &()).await?;
    }
    Ok(())
}

fn counts_witness(conf: &Conf, status: &ClusterStatus) -> bool {
    let online = conf.machines().filter(|node| status.node(&node.name).is_some_and(|it| it.online));
    status.quorum.votes > Some(online.map(|node| node.votes).sum())
}

impl Procedure for AddNode {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        titles::new_node(&called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let own = |step| Stage::at(step, &self.node);
        let mut stages = Vec::from([Step::Contact, Step::Pair, Step::Key].map(own));
        stages.push(Stage::once(Step::ClusterConf));
        stages.extend([Step::Conf, Step::Start, Step::Member].map(own));
        stages
    }

    /// Until the new node is a member, the cluster expects a vote that it does not have.
    fn terms(&self, step: Step, _: Option<&NodeName>) -> Preconditions {
        if step < Step::ClusterConf { unclaimed(step) } else { Preconditions::of(Claim::Cluster) }
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        if self.is_voter
            && !sealed::plain(&Document::parse(&preview.cluster.conf().await?).0, |_, _, _| false).is_empty()
        {
            let text = sentence!("the voter would get the passwords in cluster.conf; first run: ccs --movesecrets");
            return Err(Failure::refused(text));
        }
        preview.change_conf(&|text| self.edits(text)).await
    }

    /// No step touches data, and ricci refuses to replace the configuration of another cluster.
    async fn guard(&self, _: Step, _: &Context<'_>) -> Result<()> {
        Ok(())
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        let name = &self.node;
        match step {
            Step::Key => copy_key(ctx, !self.is_voter).await,
            Step::ClusterConf => {
                ctx.change_conf(sentence!("node {name} added", name), &|text| self.edits(text)).await.map(saved)
            }
            Step::Conf if self.is_voter => {
                retire_witness(ctx).await?;
                write_conf(ctx).await
            }
            _ => on_node(step, ctx).await,
        }
    }
}

async fn on_node(step: Step, ctx: &Context<'_>) -> Result<Text> {
    match step {
        Step::Contact => contact(ctx).await,
        Step::Pair => ctx.task.register(ctx.step, Registration::Pair).await,
        Step::Adopt => ctx.task.register(ctx.step, Registration::Adopt).await,
        Step::MakeKey => ctx.call(calls::MAKE_COROSYNC_KEY, &()).await.map(|_| "cluster key installed".into()),
        Step::Key => copy_key(ctx, true).await,
        Step::ClusterConf | Step::Conf => write_conf(ctx).await,
        Step::Start => {
            ctx.call(calls::START_CLUSTER, &StartCluster { enable: true }).await?;
            Ok("started and enabled at boot".into())
        }
        Step::Member => await_member(ctx).await,
    }
}

async fn contact(ctx: &Context<'_>) -> Result<Text> {
    match ctx.task.register(ctx.step, Registration::Contact).await {
        Err(Failure::Ricci(error)) if error.may_be_filtered() => {
            Err(Failure::unreachable(Text::sentences([error.text(), advice_for_ricci(ctx.node()?).into()])))
        }
        result => result,
    }
}

/// `with_certificate`: also that of the witness.
async fn copy_key(ctx: &Context<'_>, with_certificate: bool) -> Result<Text> {
    let own = ctx.node()?;
    let mut why = Failure::unreachable("no other node of the cluster is paired with luci");
    for other in ctx.cluster.nodes().await?.iter().filter(|other| *other != own) {
        match ctx.cluster.call(other, calls::COROSYNC_KEY, &()).await {
            Ok(key) => {
                ctx.call(calls::PUT_COROSYNC_KEY, &key).await?;
                if with_certificate {
                    copy_certificate(ctx, other).await?;
                }
                return Ok(sentence!("cluster key copied from {other}", other).into());
            }
            Err(Failure::Ricci(calls::RicciError::NotPaired { .. })) => {}
            Err(error) => why = error,
        }
    }
    Err(why)
}

/// Copies the certificate of the witness, if the cluster has one.
async fn copy_certificate(ctx: &Context<'_>, from: &NodeName) -> Result<()> {
    if load_view(&ctx.cluster.conf().await?).is_none_or(|conf| conf.qdevice.is_none()) {
        return Ok(());
    }
    match ctx.cluster.call(from, calls::WITNESS_CERTIFICATE, &()).await {
        Ok(certificate) => ctx.call(calls::PUT_WITNESS_CERTIFICATE, &certificate).await,
        // The quorum device was set up by hand.
        Err(error) if error.code() == Some(ProblemCode::NotFound) => Ok(()),
        Err(error) => Err(error),
    }
}

async fn write_conf(ctx: &Context<'_>) -> Result<Text> {
    let text = ctx.cluster.conf().await?;
    let references = sealed::references(&Document::parse(&text).0);
    let names: Vec<&str> = references.iter().filter_map(|found| sealed::referred(&found.value)).collect();
    // A secret that no node has is not fatal: the node's report lists it, and other nodes can still fence.
    if model(&text)?.voter_name() != Some(ctx.node()?) {
        copy_secrets(ctx, &names).await?;
    }
    let put = PutConf { text, origin: ctx.task.origin(), offline: true, despite_agents: false };
    match ctx.call(calls::PUT_CONF, &put).await {
        Ok(accepted) => Ok(sentence!("configuration version {version} saved", version = accepted.version).into()),
        // The cluster is already running on the node, so this step and the following ones have already completed.
        Err(error) if error.code() == Some(ProblemCode::ClusterRunning) => {
            let there = ctx.call(calls::CONF, &()).await?;
            if there.digest == digest(&put.text) { Ok("configuration is active".into()) } else { Err(error) }
        }
        Err(error) => Err(error),
    }
}

async fn await_member(ctx: &Context<'_>) -> Result<Text> {
    let name = ctx.node()?;
    let deadline = ctx.cluster.deadline(MEMBER_WAIT);
    let mut next_diagnosis = ctx.cluster.deadline(DIAGNOSIS_AFTER);
    while !deadline.has_passed(ctx.cluster) {
        ctx.cluster.refresh();
        if ctx.until(LOOK_EVERY, &|view| view.is_member(name)).await?.is_some() {
            return Ok("member of the cluster".into());
        }
        // The start is accepted immediately; a failure appears in the node's report.
        let operation = ctx.call(calls::NODE.short_timeout(), &()).await.ok().and_then(|report| report.operation);
        let ours = operation.filter(|it| it.kind == HostOperationKind::Start && it.since_ms >= ctx.task.started().0);
        if let Some(failure) = ours.and_then(|operation| operation.failure) {
            let text = sentence!("the cluster software failed to start on {name}: {failure}", name, failure);
            return Err(Failure::unreachable(text));
        }
        if next_diagnosis.has_passed(ctx.cluster) {
            if let Some(remedy) = diagnosed_remedy(ctx.cluster, name, None, LINK_BLOCKED).await {
                return Err(Failure::unreachable(remedy));
            }
            next_diagnosis = ctx.cluster.deadline(DIAGNOSIS_AFTER);
        }
    }
    Err(Failure::unreachable(sentence!(
        "{name} did not join the cluster within {seconds} s; check the logs of corosync and rgmanager on the node, \
         then try again",
        name,
        seconds = MEMBER_WAIT.as_secs()
    )))
}

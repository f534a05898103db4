//! Sets up, replaces and removes the witness: the certificate on each node, the configuration, and the vote.
//! `management::setup::witness` has the checks; the caller brings the certificate.

use calls::claims::Claim;
use futures_util::future::join_all;
use management::setup::witness::{self, ProbeWitness, WitnessCertificate};
use model::conf::Edit;
use model::conf::types::Conf;
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use serde::{Deserialize, Serialize};

use crate::runner::cluster::{Cluster, model};
use crate::runner::context::{Context, saved};
use crate::runner::failure::{self, Failure, Result, refuse};
use crate::runner::preview::Preview;
use crate::runner::procedure::{Preconditions, Procedure, Stage, called};

steps! {
    Certificate = "witness-certificate": "Update the certificate",
    Conf = "witness-conf": "Write the configuration",
    Vote = "witness-vote": "Wait for the witness to vote",
}

/// The certificate contains a private key, so it is the secret of the task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Witness {
    pub nodes: Vec<NodeName>,
    /// `None` removes the witness.
    pub host: Option<String>,
}

/// The configuration and its text, if all nodes are online.
async fn read(cluster: &dyn Cluster) -> Result<(Conf, String)> {
    let text = cluster.conf().await?;
    let conf = model(&text)?;
    refuse(witness::absence(&conf, cluster.view().await.live()))?;
    Ok((conf, text))
}

impl Witness {
    /// Checks the configuration for a witness at the address `typed`, or for its removal.
    pub async fn plan(cluster: &dyn Cluster, typed: Option<&str>) -> Result<(Self, Conf)> {
        let (conf, text) = read(cluster).await?;
        refuse(typed.and_then(|_| witness::unsuitable(&conf)))?;
        let host = typed.map(|typed| witness::clean_host(&conf, typed)).transpose();
        let host = host.map_err(|why| Failure::field("host", why))?;
        refuse(witness::edit(&conf, host.as_deref()).and_then(|edit| witness::conflict(&text, &edit)))?;
        Ok((Self { nodes: conf.nodes.iter().map(|node| node.name.clone()).collect(), host }, conf))
    }

    /// Tries the new witness from every node. Returns a warning if it is a guest of the cluster.
    pub async fn probe(
        &self,
        cluster: &dyn Cluster,
        conf: &Conf,
        certificate: &WitnessCertificate,
    ) -> Result<Option<Sentence>> {
        let probe = ProbeWitness::new(conf, self.host.as_deref().unwrap_or_default(), certificate);
        let probe = probe.map_err(|why| Failure::field("certificate", why))?;
        let found = join_all(self.nodes.iter().map(|node| cluster.call(node, calls::PROBE_WITNESS, &probe))).await;
        let found = found.into_iter().collect::<Result<Vec<_>>>().map_err(|error| Failure::refused(error.text()))?;
        let probes: Vec<_> = self.nodes.iter().cloned().zip(found).collect();
        probe.judge(conf, &probes).map_err(|why| Failure::field("host", why))
    }

    async fn certificate(&self, ctx: &Context<'_>) -> Result<Text> {
        if self.host.is_none() {
            ctx.call(calls::DELETE_WITNESS_CERTIFICATE, &()).await?;
            return Ok("certificate deleted".into());
        }
        let lost = || {
            Failure::refused(
                "the witness certificate was not saved with this task; cancel the task and set up the witness again",
            )
        };
        let text = ctx.task.secret(ctx.step).ok_or_else(lost)?;
        ctx.call(calls::PUT_WITNESS_CERTIFICATE, &WitnessCertificate { text }).await?;
        Ok("certificate installed".into())
    }

    fn edits(&self, text: &str) -> Result<Vec<Edit>> {
        Ok(Vec::from_iter(witness::edit(&model(text)?, self.host.as_deref())))
    }
}

impl Procedure for Witness {
    type Step = Step;

    fn title(&self, cluster: Option<&str>) -> Sentence {
        sentence!("Changing the witness of {cluster}", cluster = called(cluster))
    }

    fn stages(&self) -> Vec<Stage<Step>> {
        let certificate = Stage::on(Step::Certificate, &self.nodes);
        let conf = Stage::once(Step::Conf);
        match self.host {
            Some(_) => vec![certificate, conf, Stage::on(Step::Vote, &self.nodes)],
            None => vec![conf, certificate],
        }
    }

    /// The votes change.
    fn terms(&self, _: Step, _: Option<&NodeName>) -> Preconditions {
        Preconditions::of(Claim::Cluster)
    }

    async fn review(&self, cluster: &dyn Cluster) -> Result<()> {
        let (now, _) = Self::plan(cluster, self.host.as_deref()).await?;
        if now.nodes.iter().all(|node| self.nodes.contains(node)) { Ok(()) } else { Err(failure::outdated()) }
    }

    async fn preview(&self, preview: &mut Preview<'_>) -> Result<()> {
        preview.change_conf(&|text| self.edits(text)).await
    }

    /// The votes change only while all nodes are online. No step touches data.
    async fn guard(&self, step: Step, ctx: &Context<'_>) -> Result<()> {
        if step == Step::Conf { read(ctx.cluster).await.map(drop) } else { Ok(()) }
    }

    async fn perform(&self, step: Step, ctx: &Context<'_>) -> Result<Text> {
        match step {
            Step::Certificate => self.certificate(ctx).await,
            Step::Conf => {
                let message =
                    if self.host.is_some() { sentence!("witness set up") } else { sentence!("witness removed") };
                ctx.change_conf(message, &|text| self.edits(text)).await.map(saved)
            }
            Step::Vote => {
                let vote = ctx.call(calls::WITNESS_VOTE, &()).await?;
                vote.outcome(ctx.node()?).map(Text::from).map_err(Failure::refused)
            }
        }
    }
}

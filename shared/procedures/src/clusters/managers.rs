//! Lists the managers that are paired with the nodes, and revokes one. It is no task, because it must never wait in
//! line: one node that has the revocation passes it on.

use futures_util::future::join_all;
use management::wire::managers::{FINGERPRINT_DIGITS, PairedManager, Revocation};
use model::conf::secrets::sealed;
use model::conf::{Document, load_view};
use model::ids::NodeName;
use model::sentence;
use model::sentence::{Sentence, Text};
use schemars::JsonSchema;
use serde::Serialize;

use crate::runner::cluster::Cluster;
use crate::runner::failure::{Failure, Result};

/// As in the log of ricci.
const SHORT_DIGITS: usize = 12;

/// The managers of a cluster.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct Pairings {
    pub managers: Vec<Pairing>,
    /// Why nodes have not reported theirs.
    pub gaps: Vec<Text>,
}

#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct Pairing {
    #[serde(flatten)]
    pub manager: PairedManager,
    pub nodes: Vec<NodeName>,
}

/// The result of a revocation.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(rename = "Revoked")]
pub struct RevocationResult {
    pub summary: Text,
    /// Nodes on which the manager may still be paired.
    pub gaps: Vec<Text>,
    /// The secrets that the manager could read.
    pub to_replace: Vec<Text>,
}

fn listed<'a>(names: impl IntoIterator<Item = &'a NodeName>) -> String {
    Vec::from_iter(names.into_iter().map(NodeName::as_str)).join(", ")
}

impl Pairing {
    pub fn short(&self) -> &str {
        self.manager.fingerprint.get(..SHORT_DIGITS).unwrap_or_default()
    }

    pub fn node_names(&self) -> String {
        listed(&self.nodes)
    }
}

impl Pairings {
    pub async fn read(cluster: &dyn Cluster) -> Result<Self> {
        let nodes = cluster.machines().await?;
        let mut all = Self::default();
        let answers = join_all(nodes.iter().map(|node| cluster.call(node, calls::MANAGERS, &()))).await;
        for (node, answer) in nodes.into_iter().zip(answers) {
            let gap = |error: &Failure| {
                sentence!(
                    "this list does not show the luci and ccs installations that are paired with {node}: {why}",
                    node,
                    why = error.text()
                )
                .into()
            };
            all.gaps.extend(answer.as_ref().err().map(gap));
            for manager in answer.into_iter().flat_map(|it| it.managers) {
                match all.managers.iter_mut().find(|it| it.manager.fingerprint == manager.fingerprint) {
                    Some(known) => known.nodes.push(node.clone()),
                    None => all.managers.push(Pairing { manager, nodes: vec![node.clone()] }),
                }
            }
        }
        all.managers.sort_by_key(|it| it.manager.paired_at);
        Ok(all)
    }

    /// The whole fingerprint and the name. A whole one may be that of a manager that only an absent node knows.
    fn find(&self, typed: &str) -> Result<(String, String)> {
        let digits = typed.replace(|letter: char| !letter.is_alphanumeric(), "").to_lowercase();
        let fits = |it: &&PairedManager| digits.len() >= SHORT_DIGITS && it.fingerprint.starts_with(&digits);
        match Vec::from_iter(self.managers.iter().map(|it| &it.manager).filter(fits))[..] {
            [found] if found.is_caller => Err(Failure::refused(sentence!(
                "A luci or ccs cannot revoke its own access. Revoke it from another paired luci or ccs."
            ))),
            [found] => Ok((found.fingerprint.clone(), found.label.clone())),
            [] if digits.len() == FINGERPRINT_DIGITS && !self.gaps.is_empty() => Ok((digits.clone(), digits)),
            _ => Err(Failure::refused(sentence!(
                "{typed} does not match exactly one paired luci or ccs. Enter at least the first 12 digits of \
                     the fingerprint.",
                typed
            ))),
        }
    }
}

fn readable_secrets(text: &str) -> Vec<Sentence> {
    let document = Document::parse(text).0;
    let found = [sealed::references(&document), sealed::plain(&document, |_, _, _| false)].concat();
    let names = std::collections::BTreeSet::from_iter(found.iter().map(|it| sealed::stem(&document, it)));
    let names = Vec::from_iter(names).join(", ");
    let services = load_view(text).map(|conf| conf.services).unwrap_or_default();
    let with_files = services.iter().filter(|service| !service.files.is_empty());
    let with_files = Vec::from_iter(with_files.map(|service| service.name.bare())).join(", ");
    let all = [
        (true, sentence!("the password of the user ricci on each node")),
        (true, sentence!("the corosync authentication key")),
        (!names.is_empty(), sentence!("these passwords in the cluster configuration: {names}", names)),
        (
            !with_files.is_empty(),
            sentence!(
                "the keys and passwords in the synchronized files of these services: {names}",
                names = with_files
            ),
        ),
        (text.contains("fence_xvm"), sentence!("the key of fence_xvm")),
        (text.contains("<qdevice"), sentence!("the certificate for the witness")),
    ];
    all.into_iter().filter_map(|(applies, secret)| applies.then_some(secret)).collect()
}

/// Fails unless at least one node has saved the revocation.
pub async fn revoke(cluster: &dyn Cluster, typed: &str) -> Result<RevocationResult> {
    let (fingerprint, name) = Pairings::read(cluster).await?.find(typed)?;
    let nodes = cluster.machines().await?;
    let revocation = Revocation { fingerprint };
    let text = cluster.conf().await?;
    let answers = join_all(nodes.iter().map(|node| cluster.call(node, calls::REVOKE, &revocation))).await;
    let (done, failed): (Vec<_>, Vec<_>) = nodes.iter().zip(answers).partition(|(_, answer)| answer.is_ok());
    let mut failed = failed.into_iter().filter_map(|(node, answer)| Some((node, answer.err()?)));
    if done.is_empty()
        && let Some((_, error)) = failed.next()
    {
        return Err(error);
    }
    let gaps = failed.map(|(node, error)| {
        sentence!(
            "{node} will revoke the access of this luci or ccs as soon as the node is a cluster member and \
                 runs the current version of ricci ({why})",
            node,
            why = error.text()
        )
    });
    Ok(RevocationResult {
        summary: sentence!("{name} is revoked on {nodes}.", name, nodes = listed(done.iter().map(|it| it.0))).into(),
        gaps: gaps.map(Text::from).collect(),
        to_replace: readable_secrets(&text).into_iter().map(Text::from).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_that_follow_a_service_are_among_the_readable_secrets() {
        let secrets = |services: &str| {
            let nodes = "<clusternodes><clusternode name='n1' nodeid='1'/></clusternodes>";
            let conf = format!("<cluster name='a' config_version='1'>{nodes}<rm>{services}</rm></cluster>");
            Vec::from_iter(readable_secrets(&conf).iter().skip(2).map(Sentence::text))
        };
        assert_eq!(secrets("<service name='db'/>"), [""; 0]);
        assert_eq!(
            secrets("<service name='db'/><service name='web' files='/etc/nginx'/>"),
            ["the keys and passwords in the synchronized files of these services: web"]
        );
    }
}

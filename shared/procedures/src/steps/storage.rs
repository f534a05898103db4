//! What procedures with a review of storage share: the reports of the nodes, and the refusal of findings.

use futures_util::future::join_all;
use management::health::checks::Severity;
use management::setup::review::Finding;
use management::setup::storage::NodeFacts;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;

use crate::runner::cluster::Cluster;
use crate::runner::failure::{Failure, Result};

/// Fails with the errors among the findings, each with its remedy.
pub(crate) fn refuse_errors(findings: &[Finding]) -> Result<()> {
    let errors = findings.iter().filter(|finding| finding.severity == Severity::Error);
    refuse_all(errors)
}

pub(crate) fn refuse_all<'a>(findings: impl Iterator<Item = &'a Finding>) -> Result<()> {
    let told: Vec<Text> = findings.map(|it| Text::sentences([it.text.clone(), it.remedy.clone()])).collect();
    if told.is_empty() {
        return Ok(());
    }
    Err(Failure::refused(Text::join(&told, |first, rest| sentence!("{first} {rest}", first, rest))))
}

/// The storage of every node, as the nodes report it now.
pub async fn facts(cluster: &dyn Cluster) -> Result<Vec<NodeFacts>> {
    let nodes = cluster.nodes().await?;
    let found = join_all(nodes.iter().map(|node| cluster.call(node, calls::STORAGE, &()))).await;
    let facts =
        |(name, storage): (NodeName, Result<_>)| NodeFacts { name, storage: storage.map_err(|it| it.to_string()) };
    Ok(nodes.into_iter().zip(found).map(facts).collect())
}

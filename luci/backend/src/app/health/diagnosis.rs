//! Why a node has not joined or a service does not run. Every node makes its own diagnosis, as for `clustat
//! --diagnose`; luci merges them and adds the nodes that it cannot reach. Changes nothing.

use futures_util::future::join_all;
use management::health::diagnosis::{Cause, Diagnosis};
use management::wire::api::ProblemCode;
use model::ids::{NodeName, ServiceName};
use model::sentence::Text;
use schemars::JsonSchema;
use serde::Serialize;

use crate::app::{App, AppError};
use crate::repo::clusters::Cluster;
use crate::ricci_client::RicciError;

/// The diagnoses of all nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct ClusterDiagnosis {
    /// The one to repair first comes first. Empty if the nodes that responded found nothing wrong.
    pub causes: Vec<Cause>,
    /// The nodes that made a diagnosis.
    pub diagnosed_by: Vec<NodeName>,
    pub unreachable: Vec<UnreachableNode>,
}

/// A node that made no diagnosis.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct UnreachableNode {
    pub node: NodeName,
    pub error: Text,
}

impl App {
    /// Queries all nodes at once, for one service or the whole cluster.
    pub async fn diagnose(
        &self,
        cluster: &Cluster,
        service: Option<&ServiceName>,
    ) -> Result<ClusterDiagnosis, AppError> {
        let nodes = self.repo.nodes_of(cluster.id).await?;
        let call = &service.map_or(calls::DIAGNOSIS, |service| calls::DIAGNOSIS.with("service", service.as_str()));
        let asked = nodes.iter().map(|node| async move { self.clients.paired(node)?.call(call.clone(), &()).await });
        let mut diagnoses = Vec::new();
        let mut unreachable = Vec::new();
        for (node, result) in nodes.iter().zip(join_all(asked).await) {
            match (result, service) {
                (Ok(diagnosis), _) => diagnoses.push(diagnosis),
                (Err(RicciError::Problem { problem, .. }), Some(service)) if problem.code == ProblemCode::NotFound => {
                    return Err(AppError::NoSuch { what: "service", name: service.to_string() });
                }
                (Err(error), _) => unreachable.push(UnreachableNode { node: node.name.clone(), error: error.text() }),
            }
        }
        Ok(ClusterDiagnosis { unreachable, ..merge(diagnoses, service.is_some()) })
    }
}

/// Members know best. Another node adds only what it knows about itself, and nothing about a single service.
fn merge(mut diagnoses: Vec<Diagnosis>, for_service: bool) -> ClusterDiagnosis {
    diagnoses.sort_by_key(|diagnosis| !diagnosis.member);
    let has_member = diagnoses.first().is_some_and(|diagnosis| diagnosis.member);
    let mut merged = ClusterDiagnosis::default();
    for Diagnosis { node, member, causes } in diagnoses {
        for cause in causes {
            let counts = member || !has_member || (!for_service && cause.node.as_ref() == Some(&node));
            // Each of two nodes with different keys blames itself, and only one of them must be repaired.
            let is_known = |known: &Cause| {
                known.is_same(&cause) || (!has_member && known.code == "key-differs" && known.code == cause.code)
            };
            if counts && !merged.causes.iter().any(is_known) {
                merged.causes.push(cause);
            }
        }
        merged.diagnosed_by.push(node);
    }
    merged
}

//! Lists this node's fence agents without a running ricci (`ccs --lsfenceopts`).

use std::path::PathBuf;

use management::wire::api::AgentSummary;
use model::agents::metadata::AgentClass;

use super::Catalogue;
use crate::secrets::Secrets;

/// Overrides [`FENCE_DIR`], as it does for ricci.
const FENCE_DIR_VARIABLE: &str = "RICCI_FENCE_DIR";
const FENCE_DIR: &str = "/usr/sbin";

/// The summaries of all fence agents. Runs every agent that is not cached yet. `kept` is the cache file.
pub async fn fence_agents(kept: PathBuf) -> Vec<AgentSummary> {
    catalogue(kept).list_all(AgentClass::Fence).await
}

/// The metadata of one agent, or why there is none.
pub async fn fence_agent(kept: PathBuf, name: &str) -> Result<String, String> {
    match catalogue(kept).metadata(AgentClass::Fence, name).await {
        Ok(metadata) => Ok(metadata.xml),
        Err(error) => Err(model::chain(&error)),
    }
}

fn catalogue(kept: PathBuf) -> Catalogue {
    let folder = std::env::var_os(FENCE_DIR_VARIABLE).map_or_else(|| PathBuf::from(FENCE_DIR), PathBuf::from);
    // Resource agents are not queried.
    Catalogue::new(PathBuf::new(), folder, kept, Secrets::default())
}

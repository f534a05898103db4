//! The agents installed on this node. They are found by listing folders, never by a client's path. Runs nothing.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use model::agents::metadata::AgentClass;

/// More than any distribution ships; limits the lists and the cache.
pub(super) const AGENTS_MAX: usize = 2000;
/// Installed beside the fence agents, but not agents. Running them could do harm.
const NOT_FENCE_AGENTS: [&str; 5] = ["fence_ack_manual", "fence_check", "fence_node", "fence_tool", "fence_virtd"];

/// The folders that contain agents.
#[derive(Debug, Clone)]
pub(super) struct Folders {
    pub(super) ocf_root: PathBuf,
    pub(super) fence_dir: PathBuf,
}

impl Folders {
    /// All agents by name.
    pub(super) fn list(&self, class: AgentClass) -> Vec<(String, PathBuf)> {
        let mut all = match class {
            AgentClass::Resource => self.resource_agents(),
            AgentClass::Fence => programs_in(&self.fence_dir).filter(|(name, _)| is_fence_agent(name)).collect(),
        };
        all.sort();
        all.truncate(AGENTS_MAX);
        all
    }

    fn resource_agents(&self) -> Vec<(String, PathBuf)> {
        let root = self.ocf_root.join("resource.d");
        let providers = names_in(&root);
        let agents = providers.flat_map(|provider| {
            let folder = root.join(&provider);
            programs_in(&folder).map(move |(agent, path)| (format!("ocf:{provider}:{agent}"), path)).collect::<Vec<_>>()
        });
        agents.collect()
    }

    /// The program of one agent.
    pub(super) fn find(&self, class: AgentClass, name: &str) -> Option<PathBuf> {
        let path = match class {
            AgentClass::Resource => {
                let (provider, agent) = provider_and_agent(name)?;
                if !is_plain(provider) || !is_plain(agent) {
                    return None;
                }
                self.ocf_root.join("resource.d").join(provider).join(agent)
            }
            AgentClass::Fence => self.fence_dir.join(Some(name).filter(|name| is_fence_agent(name))?),
        };
        is_program(&path).then_some(path)
    }
}

/// `ocf:heartbeat:IPaddr2` → heartbeat, IPaddr2.
pub(super) fn provider_and_agent(name: &str) -> Option<(&str, &str)> {
    name.strip_prefix("ocf:")?.split_once(':')
}

/// Whether this is a plain file name that cannot escape its folder.
fn is_plain(name: &str) -> bool {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
    (1..=64).contains(&name.len()) && name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(allowed)
}

/// A program with a dot in its name was diverted by a package (dpkg-divert(1)), possibly ours.
fn is_fence_agent(name: &str) -> bool {
    name.starts_with("fence_") && !name.contains('.') && is_plain(name) && !NOT_FENCE_AGENTS.contains(&name)
}

fn is_program(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|about| about.is_file() && about.permissions().mode() & 0o111 != 0)
}

/// The plain file names in a folder. Empty if the folder is unreadable or missing.
fn names_in(folder: &Path) -> impl Iterator<Item = String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok()).filter(|name| is_plain(name))
}

fn programs_in(folder: &Path) -> impl Iterator<Item = (String, PathBuf)> {
    names_in(folder)
        .map(|name| {
            let path = folder.join(&name);
            (name, path)
        })
        .filter(|(_, path)| is_program(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn diverted_program_is_not_an_agent() {
        assert!(is_fence_agent("fence_ipmilan"));
        for name in ["fence_ack_manual", "fence_ack_manual.fence-agents", "fence_apc.distrib", "fenced"] {
            assert!(!is_fence_agent(name), "{name}");
        }
    }
}

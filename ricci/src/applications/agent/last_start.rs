//! What the last start has noted in the data folder of an application, for the next start on any node. Only root can read
//! it, because it contains the environment.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context as _, Result};
use machine::atomic_files;
use management::setup::applications::project::Project;
use management::setup::applications::selection::{self, Names};
use model::conf::services::compose::Application;
use node::applications::compose::SERVICE;
use node::applications::docker;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::notes;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ProjectRecord {
    /// The resolved project that last ran with the data.
    pub(super) config: Option<Value>,
    /// The host name of that node.
    pub(super) node: String,
    /// Its volumes that led into the data folder.
    pub(super) bound: BTreeSet<String>,
    /// The attribute `updates` at that start.
    pub(super) updates: Option<String>,
    /// 0.4.0 has adopted whole profiles. These of their services may be jobs. `None`: not examined yet.
    doubtful: Option<Names>,
    /// What the project used of its node when the cluster first ran it.
    pub(super) reviewed: Option<BTreeSet<String>>,
    /// The names of the images in the files, at the last update or deployment.
    pub(super) names: BTreeMap<String, String>,
    /// The definitions of the external networks.
    networks: BTreeMap<String, Value>,
}

pub(super) fn path(application: &Application) -> PathBuf {
    notes::path(application, notes::LAST_RUN)
}

impl ProjectRecord {
    /// For an adoption, which lists jobs and tools in cluster.conf.
    pub(crate) fn reviewed() -> Self {
        Self { doubtful: Some(Names::new()), ..Self::default() }
    }

    /// Whether an adoption has written it, and not `examined`.
    pub(super) fn is_reviewed(&self, Application { profiles, needed, .. }: &Application) -> bool {
        self.doubtful.is_some() && (profiles.is_empty() || !needed.is_empty())
    }

    /// The services that are not started until the administrator has set `skip`.
    pub(super) fn withheld(&self, Application { skip, jobs, needed, .. }: &Application) -> Vec<String> {
        let all = self.doubtful.iter().flatten();
        all.filter(|name| skip.is_empty() && !jobs.contains(name) && !needed.contains(name)).cloned().collect()
    }

    /// Like `read`. The first time, finds the services of profiles that can end, do not run, and that no other uses.
    pub(super) async fn examined(application: &Application, config: &Value) -> Result<Self> {
        let mut memory = Self::read(application);
        let Application { profiles, images, needed, .. } = application;
        if memory.doubtful.is_none() && !profiles.is_empty() && !images.is_empty() && needed.is_empty() {
            let running = super::docker_compose::running(application).await?;
            let project = Project::read(config);
            let mut sure = selection::needed(&project, application);
            sure.extend(running.iter().map(|(it, _)| it.label(SERVICE).to_owned()));
            let kept = selection::with_dependencies(&project, |it| {
                it.profiles.is_empty() || !it.may_end || sure.contains(&it.name)
            });
            memory.doubtful =
                Some(project.parts.into_iter().map(|it| it.name).filter(|it| !kept.contains(it)).collect());
            memory.write(application);
        }
        Ok(memory)
    }

    /// Empty if it cannot be read. A start does not depend on it.
    pub(crate) fn read(application: &Application) -> Self {
        std::fs::read(path(application)).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
    }

    /// If it does not fit, the note is removed, because an outdated one could bring former volumes back.
    pub(crate) fn write(&self, application: &Application) {
        if *self != Self::read(application) && notes::write(application, notes::LAST_RUN, self).is_err() {
            drop(atomic_files::remove(&path(application)));
        }
        notes::prepare(application);
    }

    /// Notes the networks that this node has, and creates the others as they were noted. `docker system prune` deletes
    /// them on a standby.
    pub(crate) async fn provide_networks(&mut self, names: &[String]) -> Result<()> {
        for name in names {
            if let Some(definition) = docker::network(name).await? {
                self.networks.insert(name.clone(), definition);
                continue;
            }
            let missing = || format!("this node does not have the network {name}");
            let mut definition = self.networks.get(name).cloned().with_context(missing)?;
            let mut created = docker::create_network(definition.clone()).await;
            // Docker has given its subnet to another network here.
            if created.is_err() && definition["Driver"] == "bridge" {
                definition["IPAM"] = Value::Null;
                created = docker::create_network(definition).await;
            }
            // Another application may have been faster.
            if docker::network(name).await?.is_none() {
                created.with_context(missing)?;
            }
        }
        Ok(())
    }
}

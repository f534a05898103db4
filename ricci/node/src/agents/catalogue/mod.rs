//! The resource and fence agents installed on this node: lists, schemas and parameter validation.
//!
//! Each agent runs once per version of its file. Lists come from the cache. Uncached agents are queried in the
//! background, a few at a time, so a hung agent is reported without delaying the others.

mod cache;
mod installed;
mod query;
pub mod without_ricci;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::StreamExt as _;
use management::wire::api::{AgentMetadata, AgentSummary, ValidateAgentResponse};
use model::agents::metadata::{AgentClass, AgentSchema, check, in_language};
pub use query::mask;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use self::cache::{MetadataCache, MetadataResult};
use self::installed::Folders;
use super::parameters;
use crate::secrets::{SecretError, Secrets};
use machine::atomic_files::{self, FileIdentity};
use machine::process::ProcessError;

/// The first list request waits this long for descriptions. The next request gets the complete list.
const LIST_WAIT: Duration = Duration::from_secs(2);
/// Maximum concurrent background queries. More would slow down the services on this node.
const REFRESHED_AT_ONCE: usize = 2;
/// Maximum concurrent single-agent queries, so that a page with a hung agent does not block other pages.
const ASKED_AT_ONCE: usize = 8;

/// The installed agents.
#[derive(Debug)]
pub struct Catalogue {
    inner: Arc<CatalogueState>,
    refreshes: [Mutex<Option<JoinHandle<()>>>; 2],
}

#[derive(Debug)]
struct CatalogueState {
    folders: Folders,
    file: PathBuf,
    kept: Mutex<MetadataCache>,
    asking: Semaphore,
    secrets: Secrets,
}

impl Catalogue {
    /// `file` is the metadata cache.
    pub fn new(ocf_root: PathBuf, fence_dir: PathBuf, file: PathBuf, secrets: Secrets) -> Self {
        let kept = Mutex::new(MetadataCache::open(&file));
        let folders = Folders { ocf_root, fence_dir };
        let inner = CatalogueState { folders, file, kept, asking: Semaphore::new(ASKED_AT_ONCE), secrets };
        Self { inner: Arc::new(inner), refreshes: Default::default() }
    }

    /// All agents of a class by name, with their cached metadata.
    pub async fn list(&self, class: AgentClass) -> Vec<AgentSummary> {
        let inner = Arc::clone(&self.inner);
        let agents = atomic_files::off_loop(move || inner.look(class)).await;
        if agents.iter().any(|agent| agent.answer.is_none()) {
            self.refresh(class).await;
        }
        let inner = Arc::clone(&self.inner);
        atomic_files::off_loop(move || inner.look(class)).await.into_iter().map(summary).collect()
    }

    /// All agents of a class, once each has responded or timed out.
    async fn list_all(&self, class: AgentClass) -> Vec<AgentSummary> {
        self.inner.ask_all(class).await;
        self.inner.look(class).into_iter().map(summary).collect()
    }

    /// Queries uncached agents in the background and waits briefly for the results.
    async fn refresh(&self, class: AgentClass) {
        let (end, ended) = tokio::sync::oneshot::channel::<()>();
        {
            let mut running = lock(&self.refreshes[class as usize]);
            if running.as_ref().is_some_and(|task| !task.is_finished()) {
                return;
            }
            let inner = Arc::clone(&self.inner);
            *running = Some(tokio::spawn(async move {
                inner.ask_all(class).await;
                drop(end);
            }));
        }
        let _ = timeout(LIST_WAIT, ended).await;
    }

    /// The XML of one agent.
    pub async fn metadata(&self, class: AgentClass, name: &str) -> Result<AgentMetadata, CatalogueError> {
        let told = self.ask(class, name).await?;
        Ok(AgentMetadata { name: name.to_owned(), xml: told.xml.clone() })
    }

    /// The parameters and actions of one agent.
    pub async fn schema(&self, class: AgentClass, name: &str) -> Result<AgentSchema, CatalogueError> {
        Ok(self.ask(class, name).await?.schema.clone())
    }

    /// Validates the parameters of a resource agent against its schema and with the agent itself.
    pub async fn validate(
        &self,
        name: &str,
        parameters: &[(String, String)],
    ) -> Result<ValidateAgentResponse, CatalogueError> {
        let told = self.ask(AgentClass::Resource, name).await?;
        if let Some((name, _)) = parameters.iter().find(|(name, value)| !parameters::is_passable(name, value)) {
            return Err(CatalogueError::ParameterName(name.clone()));
        }
        let complaints = check(&told.schema, parameters);
        if !told.schema.has_action("validate-all") {
            return Ok(ValidateAgentResponse { complaints, said: None });
        }
        let path = self.path(AgentClass::Resource, name)?;
        let secrets = self.inner.secrets.clone();
        let given = parameters.to_vec();
        let parameters = atomic_files::off_loop(move || secrets.resolve(&given)).await?;
        let _place = self.inner.place().await?;
        let said = query::validate(&self.inner.folders.ocf_root, name, &path, &parameters).await?;
        Ok(ValidateAgentResponse { complaints, said: Some(said) })
    }

    /// The program of an agent that is installed here.
    pub fn find(&self, class: AgentClass, name: &str) -> Option<PathBuf> {
        self.inner.folders.find(class, name)
    }

    fn path(&self, class: AgentClass, name: &str) -> Result<PathBuf, CatalogueError> {
        let path = self.find(class, name);
        path.ok_or_else(|| CatalogueError::NotInstalled(name.to_owned()))
    }

    async fn ask(&self, class: AgentClass, name: &str) -> Result<Arc<cache::CachedMetadata>, CatalogueError> {
        let path = self.path(class, name)?;
        let answer = match self.inner.known(&path) {
            Some(answer) => answer,
            None => {
                let _place = self.inner.place().await?;
                self.inner.ask(class, name, &path).await
            }
        };
        answer.map_err(|why| CatalogueError::Metadata { name: name.to_owned(), why: why.to_string() })
    }
}

/// Why the catalogue has no answer.
#[derive(Debug, thiserror::Error)]
pub enum CatalogueError {
    #[error("{0:?} is not a valid parameter name for a resource agent")]
    ParameterName(String),
    #[error("the agent {0:?} is not installed on this node")]
    NotInstalled(String),
    #[error("cannot read the metadata of {name}: {why}")]
    Metadata { name: String, why: String },
    #[error("ricci is stopping")]
    Stopping,
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error(transparent)]
    Process(#[from] ProcessError),
}

impl Drop for Catalogue {
    fn drop(&mut self) {
        for refresh in &self.refreshes {
            if let Some(task) = lock(refresh).take() {
                task.abort();
            }
        }
    }
}

/// An installed agent and its cached metadata.
struct Agent {
    name: String,
    path: PathBuf,
    answer: Option<MetadataResult>,
}

impl CatalogueState {
    fn look(&self, class: AgentClass) -> Vec<Agent> {
        let installed = self.folders.list(class);
        let agents = installed.into_iter().map(|(name, path)| Agent { answer: self.known(&path), name, path });
        agents.collect()
    }

    fn known(&self, path: &Path) -> Option<MetadataResult> {
        let identity = FileIdentity::of(path)?;
        lock(&self.kept).answer(path, identity)
    }

    async fn place(&self) -> Result<tokio::sync::SemaphorePermit<'_>, CatalogueError> {
        self.asking.acquire().await.map_err(|_| CatalogueError::Stopping)
    }

    /// Queries the agent, unless another query has filled the cache meanwhile.
    async fn ask(&self, class: AgentClass, name: &str, path: &Path) -> MetadataResult {
        let identity = FileIdentity::of(path).ok_or("its file was removed")?;
        if let Some(known) = self.known(path) {
            return known;
        }
        let answer = match query::metadata(&self.folders.ocf_root, class, name, path).await {
            Ok(told) => Ok(Arc::new(told)),
            Err(why) => {
                tracing::warn!(agent = name, why, "ignoring an agent without metadata");
                Err(why.into())
            }
        };
        lock(&self.kept).keep(class, path, identity, answer.clone());
        answer
    }

    async fn ask_all(self: &Arc<Self>, class: AgentClass) {
        let inner = Arc::clone(self);
        let agents = atomic_files::off_loop(move || inner.look(class)).await;
        let installed: Vec<(String, PathBuf)> =
            agents.iter().map(|agent| (agent.name.clone(), agent.path.clone())).collect();
        let unknown = agents.iter().filter(|agent| agent.answer.is_none());
        futures_util::stream::iter(unknown)
            .for_each_concurrent(REFRESHED_AT_ONCE, |agent| async {
                // The result is cached for the next list request.
                let _ = self.ask(class, &agent.name, &agent.path).await;
            })
            .await;
        let inner = Arc::clone(self);
        atomic_files::off_loop(move || inner.store(class, &installed)).await;
    }

    fn store(&self, class: AgentClass, installed: &[(String, PathBuf)]) {
        let bytes = {
            let mut kept = lock(&self.kept);
            kept.retain(class, installed);
            kept.render()
        };
        if let Err(error) = atomic_files::write_atomic(&self.file, &bytes, 0o600) {
            tracing::warn!(
                error = model::chain(&error),
                "cannot save the metadata of the agents; they are queried again at the next start"
            );
        }
    }
}

fn summary(agent: Agent) -> AgentSummary {
    let name = agent.name;
    let nothing = AgentSummary { name, short: String::new(), version: None, digest: None, problem: None };
    match agent.answer {
        None => nothing,
        Some(Err(why)) => AgentSummary { problem: Some(format!("invalid metadata: {why}")), ..nothing },
        Some(Ok(told)) => AgentSummary {
            short: in_language(&told.schema.short, "en").to_owned(),
            version: told.schema.version.clone(),
            digest: Some(told.digest.clone()),
            problem: told.schema.impossible(),
            ..nothing
        },
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Nothing panics while it holds one of these locks; and if it did, the data would still be consistent.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

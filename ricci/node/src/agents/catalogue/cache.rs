//! Caches agent metadata by file identity, in memory and in one file, so that a restart of ricci does not run every
//! agent again.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use machine::atomic_files::{self, FileIdentity};
use model::agents::metadata::{self, AgentClass, AgentSchema};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use super::installed::AGENTS_MAX;

/// A failed agent is retried after this time: installing a missing dependency does not change the agent's file.
const FAILURE_AGE_MAX: Duration = Duration::from_secs(600);

/// The metadata that an agent returned.
#[derive(Debug)]
pub(super) struct CachedMetadata {
    pub(super) xml: String,
    pub(super) schema: AgentSchema,
    pub(super) digest: String,
}

impl CachedMetadata {
    /// Parses an agent's output.
    pub(super) fn read(class: AgentClass, xml: String) -> Result<Self, String> {
        let schema = metadata::parse(class, &xml).map_err(|error| error.to_string())?;
        let digest = Sha256::digest(xml.as_bytes()).iter().take(8).map(|byte| format!("{byte:02x}")).collect();
        Ok(Self { xml, schema, digest })
    }
}

/// One agent's metadata, or the error.
pub(super) type MetadataResult = Result<Arc<CachedMetadata>, Arc<str>>;

#[derive(Debug)]
struct CacheEntry {
    class: AgentClass,
    identity: FileIdentity,
    answer: MetadataResult,
    at: Instant,
}

/// The cache.
#[derive(Debug, Default)]
pub(super) struct MetadataCache {
    entries: HashMap<PathBuf, CacheEntry>,
}

/// A line of the file.
#[derive(Debug, Serialize, Deserialize)]
struct CacheLine {
    path: PathBuf,
    class: AgentClass,
    identity: FileIdentity,
    xml: String,
}

impl MetadataCache {
    /// Loads the cache. An unreadable file counts as empty, because the agents can be run again.
    pub(super) fn open(file: &Path) -> Self {
        let bytes = atomic_files::read(file).ok().flatten().unwrap_or_default();
        let lines: Vec<CacheLine> = serde_json::from_slice(&bytes).unwrap_or_default();
        let at = Instant::now();
        let entries = lines.into_iter().take(AGENTS_MAX).filter_map(|line| {
            let told = CachedMetadata::read(line.class, line.xml).ok()?;
            Some((line.path, CacheEntry { class: line.class, identity: line.identity, answer: Ok(Arc::new(told)), at }))
        });
        Self { entries: entries.collect() }
    }

    /// Serializes the cache. Failures are omitted, so those agents are retried after a restart.
    pub(super) fn render(&self) -> Vec<u8> {
        let lines = self.entries.iter().filter_map(|(path, entry)| {
            let told = entry.answer.as_ref().ok()?;
            let xml = told.xml.clone();
            Some(CacheLine { path: path.clone(), class: entry.class, identity: entry.identity, xml })
        });
        serde_json::to_vec(&lines.collect::<Vec<_>>()).unwrap_or_default()
    }

    /// The cached result for this version of the file.
    pub(super) fn answer(&self, path: &Path, identity: FileIdentity) -> Option<MetadataResult> {
        let known = self.entries.get(path).filter(|entry| entry.identity == identity)?;
        let stale = known.answer.is_err() && known.at.elapsed() > FAILURE_AGE_MAX;
        (!stale).then(|| known.answer.clone())
    }

    pub(super) fn keep(&mut self, class: AgentClass, path: &Path, identity: FileIdentity, answer: MetadataResult) {
        if self.entries.len() >= AGENTS_MAX && !self.entries.contains_key(path) {
            self.entries.clear();
        }
        self.entries.insert(path.to_owned(), CacheEntry { class, identity, answer, at: Instant::now() });
    }

    /// Removes agents of this class that are no longer installed.
    pub(super) fn retain(&mut self, class: AgentClass, installed: &[(String, PathBuf)]) {
        self.entries.retain(|path, entry| entry.class != class || installed.iter().any(|(_, known)| known == path));
    }
}

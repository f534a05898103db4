//! What this node keeps on disk about each database: `NAME.roster` for the engine, and `NAME.definition`, which says
//! where the data is after the database has left cluster.conf.
//!
//! One task writes them, so that an fsync never delays the main loop. Only the newest content of a file waits.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use engine::Event;
use engine::database::{Job, SavedRoster};
use machine::atomic_files::{self, off_loop};
use model::conf::services::databases::Database;
use model::ids::{NodeId, NodeName};
use node::conf::store;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use super::folder::text;

const ROSTER: &str = "roster";
const DEFINITION: &str = "definition";

/// A database as of its last job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoredDatabase {
    pub(super) database: Database,
    pub(super) node: (NodeId, NodeName),
}

#[derive(Default)]
struct PendingWrite {
    /// `None`: the file is deleted.
    content: Option<Vec<u8>>,
    /// The number of `SaveRoster` actions that this write answers.
    awaited: usize,
}

#[derive(Default)]
struct Pending {
    changes: BTreeMap<(String, &'static str), PendingWrite>,
    answers: Vec<Event>,
}

pub(super) struct Store {
    folder: PathBuf,
    known: BTreeMap<String, StoredDatabase>,
    pending: Arc<Mutex<Pending>>,
    work: Arc<Notify>,
}

fn lock(pending: &Mutex<Pending>) -> MutexGuard<'_, Pending> {
    pending.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Store {
    /// `answered` is notified when `answers` has something.
    pub(super) fn start(folder: PathBuf, answered: Arc<Notify>) -> Self {
        let store = Self { folder, known: BTreeMap::new(), pending: Arc::default(), work: Arc::default() };
        tokio::spawn(write_all(store.folder.clone(), Arc::clone(&store.pending), Arc::clone(&store.work), answered));
        store
    }

    pub(super) fn load(&mut self) -> BTreeMap<String, SavedRoster> {
        self.known = read_all(&self.folder, DEFINITION);
        read_all(&self.folder, ROSTER)
    }

    /// The databases for which this node has had a job.
    pub(super) fn databases(&self) -> impl Iterator<Item = &Database> {
        self.known.values().map(|known| &known.database)
    }

    /// The file that the worker of a database keeps for its `SettingsHistory`.
    pub(super) fn settings_file(&self, name: &str) -> PathBuf {
        self.folder.join(format!("{name}.settings"))
    }

    pub(super) fn answers(&self) -> Vec<Event> {
        std::mem::take(&mut lock(&self.pending).answers)
    }

    pub(super) fn save(&self, database: String, saved: SavedRoster) {
        self.change(database, ROSTER, Some(encode(&saved)), 1);
    }

    pub(super) fn remember(&mut self, job: &Job) {
        let name = &job.database.name;
        let known = StoredDatabase { database: job.database.clone(), node: job.node.clone() };
        if self.known.get(name) != Some(&known) {
            self.change(name.clone(), DEFINITION, Some(encode(&known)), 0);
            self.known.insert(name.clone(), known);
        }
    }

    /// Deletes both files.
    pub(super) fn forget(&mut self, name: &str) -> Option<StoredDatabase> {
        self.change(name.to_owned(), ROSTER, None, 0);
        self.change(name.to_owned(), DEFINITION, None, 0);
        self.known.remove(name)
    }

    fn change(&self, name: String, kind: &'static str, content: Option<Vec<u8>>, awaited: usize) {
        let mut pending = lock(&self.pending);
        let change = pending.changes.entry((name, kind)).or_default();
        *change = PendingWrite { content, awaited: change.awaited + awaited };
        self.work.notify_one();
    }
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("all keys are texts or numbers")
}

fn read_all<T: DeserializeOwned>(folder: &Path, kind: &str) -> BTreeMap<String, T> {
    let read = |path: PathBuf| {
        let name = path.file_name()?.to_str()?.strip_suffix(kind)?.strip_suffix('.')?.to_owned();
        let value = std::fs::read(&path).map_err(text).and_then(|bytes| serde_json::from_slice(&bytes).map_err(text));
        value.inspect_err(|why| tracing::error!("ignoring {}: {why}", path.display())).ok().map(|value| (name, value))
    };
    node::databases::entries(folder).into_iter().filter_map(read).collect()
}

async fn write_all(folder: PathBuf, pending: Arc<Mutex<Pending>>, work: Arc<Notify>, answered: Arc<Notify>) {
    loop {
        work.notified().await;
        let changes = std::mem::take(&mut lock(&pending).changes);
        for ((database, kind), PendingWrite { content, awaited }) in changes {
            let path = folder.join(format!("{database}.{kind}"));
            let result = off_loop(move || match content {
                Some(content) => store::write_atomic(&path, &content, 0o600).map_err(text),
                None => atomic_files::remove(&path).map(drop).map_err(text),
            })
            .await;
            if let Err(why) = &result {
                tracing::error!("database {database}: {why}");
            }
            lock(&pending).answers.extend(std::iter::repeat_n(Event::RosterSaved { database, result }, awaited));
            answered.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use engine::database::{Roster, RosterVersion};

    use super::*;

    fn saved(term: u64) -> SavedRoster {
        let roster = Roster {
            lineage: 7,
            round: 1,
            version: RosterVersion::default(),
            term,
            primary: NodeId(1),
            guarantors: [NodeId(2)].into(),
            acknowledgers: [NodeId(2)].into(),
            is_synchronous: true,
            doubtful: [].into(),
            timeline: None,
        };
        SavedRoster { roster, is_sole: false }
    }

    #[tokio::test]
    async fn every_save_is_answered_after_the_newest_roster_is_on_disk() {
        let (root, answered) = (tempfile::tempdir().unwrap(), Arc::new(Notify::new()));
        let mut store = Store::start(root.path().join("databases"), Arc::clone(&answered));
        (1..=3).for_each(|term| store.save("a.b".into(), saved(term)));
        answered.notified().await;
        assert_eq!(store.answers(), vec![Event::RosterSaved { database: "a.b".into(), result: Ok(()) }; 3]);
        assert_eq!(store.load(), BTreeMap::from([("a.b".to_owned(), saved(3))]));
    }

    #[test]
    fn roster_without_a_timeline_is_stored_as_before() {
        let text = r#"{"roster":{"lineage":7,"round":1,"version":{"forced":0,"round":0,"change":0},"term":3,"primary":1,"witnesses":[2],"acknowledgers":[2],"is_synchronous":true,"doubtful":[]},"is_sole":false}"#;
        assert_eq!(serde_json::from_str::<SavedRoster>(text).unwrap(), saved(3));
        assert_eq!(encode(&saved(3)), text.as_bytes());
    }

    #[tokio::test]
    async fn failed_save_is_answered_with_its_cause() {
        let (root, answered) = (tempfile::tempdir().unwrap(), Arc::new(Notify::new()));
        std::fs::write(root.path().join("databases"), "").unwrap();
        let store = Store::start(root.path().join("databases"), Arc::clone(&answered));
        store.save("db".into(), saved(1));
        answered.notified().await;
        assert!(
            matches!(&store.answers()[..], [Event::RosterSaved { result: Err(why), .. }] if why.contains("db.roster"))
        );
    }
}

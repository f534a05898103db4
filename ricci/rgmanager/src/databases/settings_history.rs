//! The settings with which this node's server is known to work, so that a new value with which it cannot run is taken
//! back. `worker` gives the drivers the settings of cluster.conf with the previous values of the refused ones.
//!
//! The record is in `NAME.settings`, beside the roster. Nothing here starts a server or changes cluster.conf.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use engine::database::Job;
use machine::atomic_files::off_loop;
use model::status::CopyFigures;
use serde::{Deserialize, Serialize};

use super::DriverResult;
use super::folder::{self, text};

/// Of the changed settings, so many are tried one by one. Each takes a start of the server.
const SUSPECTS_MAX: usize = 12;

pub(super) type Settings = BTreeMap<String, String>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Refusal {
    /// `None`: the server's default.
    previous: Option<String>,
    cause: String,
}

/// Settings in which some have their previous values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) settings: Settings,
    refused: BTreeMap<String, Refusal>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
struct Record {
    /// At the last successful start. `None`: no start is known.
    started: Option<Settings>,
    /// The last ones that passed `Server::try_settings`.
    accepted: Option<Settings>,
    /// The `Database::settings_id` for which `refused` holds.
    id: String,
    refused: BTreeMap<String, Refusal>,
}

pub(super) struct SettingsHistory {
    path: PathBuf,
    record: Record,
    saved: Record,
    /// The last start, until the server runs. A new job can interrupt the wait for that.
    starting: Option<Candidate>,
    /// The running server has been given the settings of the present job.
    is_applied: bool,
}

fn take_back(settings: &mut Settings, refused: &BTreeMap<String, Refusal>) {
    for (name, refusal) in refused {
        settings.remove(name);
        settings.extend(refusal.previous.clone().map(|value| (name.clone(), value)));
    }
}

/// What to try after `wanted` has failed: the `good` value of one changed setting at a time, and then of all.
fn candidates(wanted: &Settings, good: &Settings, cause: &str) -> Vec<Candidate> {
    let changed = wanted.keys().chain(good.keys()).filter(|name| wanted.get(*name) != good.get(*name));
    let mut changed = Vec::from_iter(BTreeSet::from_iter(changed));
    changed.sort_by_key(|name| !cause.contains(name.as_str()));
    let candidate = |names: &[&String]| {
        let refusal = |name: &String| Refusal { previous: good.get(name).cloned(), cause: cause.to_owned() };
        let refused = names.iter().map(|name| ((*name).clone(), refusal(name))).collect();
        let mut settings = wanted.clone();
        take_back(&mut settings, &refused);
        Candidate { settings, refused }
    };
    let all = (changed.len() > 1).then_some(changed.as_slice());
    changed.chunks(1).take(SUSPECTS_MAX).chain(all).map(candidate).collect()
}

impl SettingsHistory {
    pub(super) fn load(path: PathBuf) -> Self {
        let record: Record = serde_json::from_slice(&std::fs::read(&path).unwrap_or_default()).unwrap_or_default();
        Self { path, saved: record.clone(), record, starting: None, is_applied: false }
    }

    /// Fast if nothing has changed. A failure costs only another trial.
    pub(super) async fn save(&mut self) {
        if self.saved == self.record {
            return;
        }
        let path = self.path.clone();
        let content = serde_json::to_vec(&self.record).unwrap_or_default();
        if let Err(why) = off_loop(move || node::conf::store::write_atomic(&path, &content, 0o600).map_err(text)).await
        {
            tracing::warn!("{why}");
        }
        self.saved = self.record.clone();
    }

    pub(super) async fn forget(&mut self) -> DriverResult<()> {
        folder::remove(self.path.clone()).await
    }

    /// Gives the settings that this or another copy has refused their previous values.
    pub(super) fn correct(&mut self, job: &mut Job) {
        let id = job.database.settings_id();
        let record = &mut self.record;
        if record.id != id {
            record.id = id;
            record.refused.clear();
            if let Some(start) = &mut self.starting {
                start.refused.clear();
            }
        }
        for (name, cause) in &job.refused_settings {
            let value = |settings: &Option<Settings>| settings.as_ref()?.get(name).cloned();
            let wanted = job.database.settings.get(name).cloned();
            let started = value(&record.started);
            let accepted = value(&record.accepted);
            if started != wanted {
                let previous = if accepted == wanted { started } else { accepted };
                record.refused.entry(name.clone()).or_insert_with(|| Refusal { previous, cause: cause.clone() });
            }
        }
        take_back(&mut job.database.settings, &record.refused);
        self.is_applied = false;
    }

    /// `None` if these settings need no trial. Otherwise the names whose value replaces another one.
    pub(super) fn untried(&mut self, wanted: &Settings) -> Option<Vec<String>> {
        let accepted = self.record.accepted.get_or_insert_with(|| wanted.clone());
        let replaced = wanted.iter().filter(|(name, value)| accepted.get(*name).is_some_and(|old| old != *value));
        (accepted != wanted).then(|| replaced.map(|(name, _)| name.clone()).collect())
    }

    pub(super) fn after_failed_trial(&self, wanted: &Settings, cause: &str) -> Vec<Candidate> {
        candidates(wanted, &self.record.accepted.clone().unwrap_or_default(), cause)
    }

    pub(super) fn after_failed_start(&self, wanted: &Settings, cause: &str) -> Vec<Candidate> {
        candidates(wanted, &self.record.started.clone().unwrap_or_default(), cause)
    }

    /// Returns whether a setting was taken back.
    pub(super) fn accept(&mut self, Candidate { settings, refused }: Candidate) -> bool {
        let takes_back = !refused.is_empty();
        for (name, Refusal { cause, .. }) in &refused {
            let database = self.path.file_stem().unwrap_or_default().display();
            tracing::warn!("database {database}: {name} keeps its previous value: {cause}");
        }
        self.record.accepted = Some(settings);
        self.record.refused.extend(refused);
        takes_back
    }

    pub(super) fn note_start(&mut self, start: Option<Candidate>) {
        self.starting = start;
    }

    /// The server runs. Returns whether its start has taken a setting back.
    pub(super) fn confirm_start(&mut self) -> bool {
        let Some(start) = self.starting.take() else { return false };
        self.record.started = Some(start.settings.clone());
        self.accept(start)
    }

    pub(super) fn note_applied(&mut self) {
        self.is_applied = true;
    }

    /// Whether a running server, which reports `needs_restart` for `settings`, is to restart.
    pub(super) fn judge_restart(&mut self, settings: &Settings, needs_restart: bool) -> bool {
        let record = &mut self.record;
        if record.started.is_none() && record.refused.is_empty() && self.is_applied && !needs_restart {
            record.started = Some(settings.clone());
        }
        // The previous value of a server that an earlier release has started is unknown, so it keeps running with it.
        needs_restart && (record.started.is_some() || record.refused.is_empty())
    }

    pub(super) fn report(&self, figures: &mut CopyFigures) {
        if self.is_applied {
            figures.settings_id = Some(self.record.id.clone());
            figures.refused_settings =
                self.record.refused.iter().map(|(name, refusal)| (name.clone(), refusal.cause.clone())).collect();
        }
    }
}

impl From<&Settings> for Candidate {
    fn from(settings: &Settings) -> Self {
        Self { settings: settings.clone(), refused: BTreeMap::new() }
    }
}

impl Candidate {
    pub(super) fn takes_back(&self, name: &str) -> bool {
        self.refused.contains_key(name)
    }
}

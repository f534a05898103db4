//! What this node has seen of a server since its start. One file for each server below /run, so that it survives a
//! reload of the daemon and never a boot. A successful stop deletes it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use machine::systemd::Server;
use machine::{atomic_files, cgroup};
use serde::{Deserialize, Serialize};

use super::liveness::is_lasting;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ServerRecord {
    /// Their real names, the named unit first. Empty if the server has not been seen running.
    pub(crate) units: Vec<String>,
    pub(crate) cgroups: BTreeSet<PathBuf>,
    /// The units that have been active with a process.
    pub(super) served: BTreeSet<String>,
    /// Those of them whose processes were more than helpers of the start.
    pub(super) lasting: BTreeSet<String>,
    /// The executables of those processes, which show their packages.
    pub(super) programs: BTreeSet<String>,
    /// Units without processes whose stop has failed.
    pub(super) unstopped: BTreeSet<String>,
    /// Its init script has reported that it runs, so `status` works.
    pub(super) has_passed_status: bool,
    /// Before the start, the script has reported that it does not run.
    pub(super) has_failed_status: bool,
    /// A package has stopped the server, and may not start it again.
    pub(super) is_stopped_by_package: bool,
}

impl ServerRecord {
    /// `name`: the unit as cluster.conf names it.
    pub(crate) fn load(folder: &Path, name: &str) -> Self {
        let bytes = std::fs::read(folder.join(name)).unwrap_or_default();
        serde_json::from_slice(&bytes).unwrap_or_default()
    }

    /// Without the file, the server is still judged by what systemd and the kernel report now.
    pub(super) fn save(&self, folder: &Path, name: &str) {
        let path = folder.join(name);
        let saved = match serde_json::to_vec(self) {
            Ok(bytes) if *self != Self::default() => atomic_files::create_folder(folder, 0o755)
                .and_then(|()| atomic_files::write_atomic(&path, &bytes, 0o644)),
            _ => atomic_files::remove(&path).map(drop),
        };
        if let Err(error) = saved {
            tracing::warn!("{}", model::chain(&error));
        }
    }

    pub(crate) fn is_started(&self) -> bool {
        !self.units.is_empty()
    }

    /// Takes note of a server that runs.
    pub(super) fn observe(&mut self, server: &Server) {
        self.units = server.permanent_units().map(|unit| unit.id.clone()).collect();
        self.units[1..].sort();
        self.cgroups.extend(server.permanent_units().filter_map(|unit| cgroup::of_systemd(&unit.cgroup)));
        self.is_stopped_by_package = false;
        self.unstopped.clear();
        for unit in server.permanent_units().filter(|unit| unit.is_active() && !unit.processes.is_empty()) {
            let is_new = self.served.insert(unit.id.clone());
            if (is_lasting(unit) && self.lasting.insert(unit.id.clone())) || is_new {
                let programs = unit.processes.iter().flat_map(|pid| std::fs::read_link(format!("/proc/{pid}/exe")));
                self.programs.extend(programs.map(|path| path.to_string_lossy().replace(" (deleted)", "")));
            }
        }
    }
}

//! When this node last ran each service with its client checks passing. It survives a boot. Only people read it, so a
//! file that is lost or damaged counts as empty.

use std::collections::BTreeMap;
use std::path::Path;

use model::conf::types::{Conf, Service};
use model::ids::{ServiceName, Time};
use model::status::{ClusterStatus, LastServed};

/// In the state directory of the cluster.
pub(crate) const FILE: &str = "served.json";
/// After a power cut, the times are too early by at most this.
const SAVE_EVERY_MS: u64 = 3_600_000;

#[derive(Debug, Default)]
pub(crate) struct LastServedTimes {
    /// By the first name of the service.
    times: BTreeMap<ServiceName, LastServed>,
    running: Vec<(ServiceName, bool)>,
    saved_at: Option<Time>,
    is_unsaved: bool,
}

impl LastServedTimes {
    pub(crate) fn load(path: &Path) -> Self {
        let bytes = std::fs::read(path).unwrap_or_default();
        Self { times: serde_json::from_slice(&bytes).unwrap_or_default(), ..Self::default() }
    }

    pub(crate) fn of(&self, service: &Service) -> Option<LastServed> {
        self.times.get(service.instance()).copied()
    }

    /// A new service with the name of a deleted one has never run.
    pub(crate) fn follow(&mut self, conf: &Conf) {
        let kept = conf.services.iter().filter_map(|it| self.times.remove_entry(it.instance())).collect();
        self.is_unsaved |= !std::mem::replace(&mut self.times, kept).is_empty();
    }

    pub(crate) fn note(&mut self, status: &ClusterStatus, conf: &Conf) {
        let me = conf.node_by_id(status.local).map(|node| &node.name);
        let own = status.services.iter().filter(|it| it.owner.as_ref() == me && it.is_served() && !it.frozen);
        let running: Vec<_> =
            own.filter_map(|it| Some((conf.service(&it.name)?.instance().clone(), !it.checks.is_empty()))).collect();
        for (name, had_clients) in running.iter().cloned() {
            self.times.insert(name, LastServed { at: status.at, had_clients });
        }
        let is_old = !running.is_empty() && self.saved_at.is_some_and(|at| status.at.since_ms(at) > SAVE_EVERY_MS);
        self.is_unsaved |= running != self.running || is_old;
        self.running = running;
    }

    /// The content of the file, if it is due.
    pub(crate) fn take_unsaved(&mut self, now: Time) -> Option<Vec<u8>> {
        if !std::mem::take(&mut self.is_unsaved) {
            return None;
        }
        self.saved_at = Some(now);
        serde_json::to_vec(&self.times).ok()
    }
}

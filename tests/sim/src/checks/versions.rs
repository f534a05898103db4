//! Checks law 7: a configuration becomes active only when every member has stored it, a version has one content, and the
//! version of a node never decreases.

use std::collections::{BTreeMap, BTreeSet};

use engine::ConfText;
use model::ids::{ConfDigest, ConfVersion, NodeId};

use crate::checks::excuses::Excuse;
use crate::sim::{History, Sim};

/// The configurations that have been active on any node.
pub(crate) type Activations = BTreeMap<(ConfVersion, ConfDigest), Activation>;

/// Where a configuration first became active.
#[derive(Debug, Clone)]
pub(crate) struct Activation {
    history: Option<History>,
    members: BTreeSet<NodeId>,
    /// The nodes that have activated it since.
    nodes: BTreeSet<NodeId>,
}

impl Sim {
    pub(crate) fn switch_conf(&mut self, id: NodeId, conf: ConfText) {
        let state = self.daemon(id).and_then(|daemon| daemon.engine.replicated());
        let members = state.map(|state| state.members.keys().copied().collect()).unwrap_or_default();
        let now = Activation { history: self.history_of(id), members, nodes: BTreeSet::new() };
        self.check_content(&conf, &now);
        self.check_stored_by_all(id, &conf);
        self.check_order(id, &conf, &now);
        self.activations.entry((conf.version, conf.digest.clone())).or_insert(now).nodes.insert(id);
        self.note(|| format!("  n{id} switches to configuration {}", conf.version));
        if let Some(node) = self.nodes.get_mut(&id) {
            node.disk.conf = conf;
        }
    }

    pub(crate) fn is_minority(&self, count: usize) -> bool {
        count <= self.nodes.len() / 2
    }

    fn check_content(&mut self, conf: &ConfText, now: &Activation) {
        if self.activations.contains_key(&(conf.version, conf.digest.clone())) {
            return;
        }
        let is_apart = |other: &Activation| {
            other.nodes.is_disjoint(&now.members) && self.is_minority(other.members.len().min(now.members.len()))
        };
        let mut others = self.activations.iter().filter(|((version, _), _)| *version == conf.version);
        if others.any(|(_, other)| !self.excuse(Excuse::VersionMadeApart, is_apart(other))) {
            self.violate(|| format!("configuration {} has two contents in force", conf.version));
        }
    }

    fn check_order(&mut self, id: NodeId, conf: &ConfText, now: &Activation) {
        let Some(before) = self.nodes.get(&id).map(|node| &node.disk.conf).filter(|it| it.version > conf.version)
        else {
            return;
        };
        // An operator has edited a version that was never active.
        let made = self.activations.get(&(before.version, before.digest.clone()));
        let is_from_other_history = made.is_none_or(|made| made.history != now.history);
        let missed_a_member = made.is_some_and(|made| !now.members.is_subset(&made.members));
        let holders = self.nodes.values().filter(|node| node.disk.conf.version >= before.version).count();
        let is_founded_by_few = now.history.is_some_and(|history| self.founded_by_few.contains(&history));
        let is_apart = (is_from_other_history && is_founded_by_few)
            || ((is_from_other_history || missed_a_member) && self.is_minority(holders));
        let before = before.version;
        if !self.excuse(Excuse::VersionMadeApart, is_apart) {
            self.violate(|| format!("the configuration of n{id} went from {before} to {}", conf.version));
        }
    }

    /// Every member must have stored a configuration before it becomes active anywhere.
    fn check_stored_by_all(&mut self, id: NodeId, conf: &ConfText) {
        let Some(state) = self.daemon(id).and_then(|daemon| daemon.engine.replicated()) else { return };
        let members: Vec<NodeId> = state.members.keys().copied().collect();
        let missing = members.into_iter().filter(|member| *member != id).find(|member| {
            let Some(node) = self.nodes.get(member) else { return false };
            let has = |stored: &ConfText| stored.digest == conf.digest || stored.version > conf.version;
            // A joining node receives it with the state.
            let clean = state.members.get(member).is_some_and(|member| member.clean);
            clean && node.power && !has(&node.disk.conf) && !node.disk.stored.as_ref().is_some_and(has)
        });
        if let Some(member) = missing {
            self.violate(|| {
                format!(
                    "configuration {} came into force on n{id}, but member n{member} has not stored it",
                    conf.version
                )
            });
        }
    }
}

//! Compares the cluster.conf of each joining node with that of the cluster, and reports a version that is replaced by
//! one that does not descend from it (decisions.md#the-history-of-clusterconf-is-on-the-disks). The highest version
//! number still decides which one is active.

use std::collections::BTreeMap;

use model::conf::types::Conf;
use model::feature::Feature;
use model::ids::{NodeId, Time};
use model::sentence;
use model::status::{FactKind, FactSeverity, Subject};

use crate::conf_history::{ConfConflict, ConfHistory, StoredConf};
use crate::fold::step::FoldEffects;
use crate::message::Hello;
use crate::state::outdated_nodes::held_without_fencing;
use crate::state::replicated::{ReplicatedState, node_name};
use crate::types::ConfText;

/// Maximum versions in a conflict: one for each node of the largest cluster.
const CONFLICT_VERSIONS_MAX: usize = 32;

fn stored(node: NodeId, conf: &ConfText) -> StoredConf {
    StoredConf { node, version: conf.version, digest: conf.digest.clone() }
}

impl ReplicatedState {
    /// The cluster has formed with the newest cluster.conf of these nodes.
    pub(super) fn merge_conf_histories(
        &mut self,
        conf: &Conf,
        hellos: &BTreeMap<NodeId, Hello>,
        folded: &mut FoldEffects,
    ) {
        let has_active = |hello: &Hello| hello.conf.as_ref().is_some_and(|own| own.digest == self.conf.digest);
        let (holders, others): (Vec<_>, Vec<_>) = hellos.iter().partition(|(_, hello)| has_active(hello));
        let Some(&(&holder, _)) = holders.first().filter(|_| self.supports(Feature::ConfHistory)) else { return };
        let saved = holders.iter().filter_map(|(_, hello)| hello.intents.as_ref());
        for (&node, things) in saved.flat_map(|intents| &intents.conf_history.outdated) {
            if conf.node_by_id(node).is_some() {
                self.conf_history.outdated.entry(node).or_default().extend(things.iter().cloned());
            }
        }
        let active = stored(holder, &self.conf);
        for (&node, hello) in holders.into_iter().chain(others) {
            self.compare_conf(conf, &active, (node, hello), folded);
        }
    }

    /// The node has just become a member.
    pub(super) fn merge_conf_history(&mut self, conf: &Conf, node: NodeId, hello: &Hello, folded: &mut FoldEffects) {
        if !self.supports(Feature::ConfHistory) {
            return self.forget_conf_history();
        }
        let Some(coordinator) = self.coordinator() else { return };
        let offered = self.offer.as_ref().map(|offer| stored(coordinator, &offer.conf));
        let coming = offered.into_iter().chain(self.conf_history.newer.clone()).max_by_key(|it| it.version);
        self.conf_history.versions.add(self.conf.version, &self.conf.digest);
        self.compare_conf(conf, &coming.unwrap_or_else(|| stored(coordinator, &self.conf)), (node, hello), folded);
    }

    /// `ours`: the version that is active, or about to be.
    fn compare_conf(
        &mut self,
        conf: &Conf,
        ours: &StoredConf,
        (node, hello): (NodeId, &Hello),
        folded: &mut FoldEffects,
    ) {
        let Some((text, saved)) = hello.conf.as_ref().zip(hello.intents.as_ref()) else { return };
        let theirs = stored(node, text);
        let their_versions = &saved.conf_history.versions;
        let is_newer = theirs.version > ours.version;
        let is_news = theirs.digest != ours.digest && !self.conf_history.versions.contains(&theirs);
        // A node without a history has never been a member, or only with an earlier release.
        let has_diverged = is_news
            && !their_versions.is_empty()
            && if is_newer { their_versions.excludes(ours) } else { self.conf_history.versions.excludes(&theirs) };
        let winner = if is_newer { &theirs } else { ours };
        if let Some(open) = saved.conf_conflict.as_ref().filter(|open| has_diverged || open.contains(&winner.digest)) {
            self.add_to_conflict(open.since, open.versions.iter().cloned());
        }
        if has_diverged {
            self.note_conf_conflict(hello.at, conf, [ours.clone(), theirs.clone()], folded);
        }
        self.conf_history.versions.add_all(their_versions);
        self.conf_history.versions.add(theirs.version, &theirs.digest);
        if is_newer && self.accept(conf, &text.text).is_ok() {
            self.conf_history.newer = Some(theirs);
        }
        folded.saves_conf_history = true;
    }

    /// Beside a member of the previous release, only a split without a restart shows a conflict.
    pub(super) fn note_split_conflict(&mut self, conf: &Conf, node: NodeId, hello: &Hello, folded: &mut FoldEffects) {
        let Some((theirs, coordinator)) = hello.conf.as_ref().zip(self.coordinator()) else { return };
        self.conf_conflict = None;
        self.note_conf_conflict(hello.at, conf, [stored(coordinator, &self.conf), stored(node, theirs)], folded);
    }

    /// A member of the previous release drops the history from the snapshots that it sends, and reads two versions of a
    /// conflict.
    fn forget_conf_history(&mut self) {
        self.conf_history = ConfHistory::default();
        if let Some(conflict) = self.conf_conflict.as_mut().filter(|conflict| conflict.versions.len() > 2) {
            conflict.versions.sort_by_key(|it| it.digest != self.conf.digest);
            conflict.versions.truncate(2);
        }
    }

    fn note_conf_conflict(&mut self, at: Time, conf: &Conf, versions: [StoredConf; 2], folded: &mut FoldEffects) {
        let [ours, theirs] = &versions;
        let text = sentence!(
            "cluster.conf was changed independently: to version {ours} on {coordinator}, and to version {theirs} on \
             {node}",
            ours = ours.version,
            coordinator = node_name(conf, ours.node),
            theirs = theirs.version,
            node = node_name(conf, theirs.node)
        );
        folded.fact(at, Subject::Cluster, FactSeverity::Warning, FactKind::ConfRefused, text, None);
        folded.saves_conf_history = true;
        self.add_to_conflict(at, versions);
    }

    fn add_to_conflict(&mut self, since: Time, versions: impl IntoIterator<Item = StoredConf>) {
        let conflict = self.conf_conflict.get_or_insert_with(|| ConfConflict { since, versions: Vec::new() });
        for version in versions {
            if !conflict.contains(&version.digest) && conflict.versions.len() < CONFLICT_VERSIONS_MAX {
                conflict.versions.push(version);
            }
        }
        self.conf_conflict.take_if(|conflict| conflict.versions.len() < 2);
    }

    /// `next` is about to replace the active configuration `conf`.
    pub(super) fn record_switch(&mut self, at: Time, conf: &Conf, next: &ConfText, folded: &mut FoldEffects) {
        // Any version outside of the conflict is an operator's choice.
        self.conf_conflict.take_if(|conflict| !conflict.contains(&next.digest));
        folded.saves_conf_history = true;
        let Some(coordinator) = self.coordinator().filter(|_| self.supports(Feature::ConfHistory)) else { return };
        let active = stored(coordinator, next);
        let is_compared = self.conf_history.versions.contains(&active);
        let newer = self.conf_history.newer.take_if(|newer| !is_compared || newer.version <= active.version);
        if let Some(overtaken) = newer.filter(|_| !is_compared) {
            self.note_conf_conflict(at, conf, [active, overtaken], folded);
        }
        self.conf_history.versions.add(self.conf.version, &self.conf.digest);
        self.conf_history.versions.add(next.version, &next.digest);
    }

    /// The nodes that are absent at a change keep the services without fencing of the configuration `before`.
    pub(super) fn note_outdated_nodes(&mut self, before: &Conf, conf: &Conf) {
        if !self.supports(Feature::ConfHistory) {
            return;
        }
        let outdated = &mut self.conf_history.outdated;
        for node in before.nodes.iter().filter(|node| !self.members.contains_key(&node.id)) {
            outdated.entry(node.id).or_insert_with(|| held_without_fencing(before));
        }
        outdated.retain(|node, _| conf.node_by_id(*node).is_some());
    }

    /// The node has received the active configuration.
    pub(super) fn note_updated_node(&mut self, node: NodeId, folded: &mut FoldEffects) {
        folded.saves_conf_history |= self.conf_history.outdated.remove(&node).is_some();
    }
}

//! What the cluster remembers about earlier versions of cluster.conf
//! (decisions.md#the-history-of-clusterconf-is-on-the-disks). It is part of the shared state, and every member saves it
//! with the intents.

use std::collections::{BTreeMap, BTreeSet};

use model::agents::footprint::FootprintItem;
use model::ids::{ConfDigest, ConfVersion, NodeId, Time};
use serde::{Deserialize, Serialize};

/// A node that has missed more changes than this is reported like one that has made its own.
const VERSIONS_MAX: usize = 500;

/// The characters of a digest that tell two files with the same version number apart.
const DIGEST_CHARS: usize = 16;

/// See the module documentation. It is empty while a member lacks `Feature::ConfHistory`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct ConfHistory {
    /// The versions that have been compared: the active one, its ancestors, and those that a conflict has reported.
    pub versions: KnownVersions,
    /// A version on the disk of a joining node that is about to replace the active one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub newer: Option<StoredConf>,
    /// For each node that has missed a change: the addresses and servers of its services without fencing.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub outdated: BTreeMap<NodeId, BTreeSet<FootprintItem>>,
}

impl ConfHistory {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Version numbers, each with the beginning of its digest.
#[derive(Debug, Clone, PartialEq, Eq, Default, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct KnownVersions(BTreeSet<(ConfVersion, String)>);

fn entry(version: ConfVersion, digest: &ConfDigest) -> (ConfVersion, String) {
    (version, digest.0.chars().take(DIGEST_CHARS).collect())
}

impl KnownVersions {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, conf: &StoredConf) -> bool {
        self.0.contains(&entry(conf.version, &conf.digest))
    }

    /// Whether the version is known to be no ancestor. Nothing is known about the time before the first record.
    pub(crate) fn excludes(&self, conf: &StoredConf) -> bool {
        let is_covered = self.0.first().is_some_and(|(oldest, _)| *oldest <= conf.version);
        !self.contains(conf) && (is_covered || self.0.len() >= VERSIONS_MAX)
    }

    pub(crate) fn add(&mut self, version: ConfVersion, digest: &ConfDigest) {
        self.0.insert(entry(version, digest));
        self.drop_oldest();
    }

    pub(crate) fn add_all(&mut self, other: &Self) {
        self.0.extend(other.0.iter().cloned());
        self.drop_oldest();
    }

    fn drop_oldest(&mut self) {
        while self.0.len() > VERSIONS_MAX {
            self.0.pop_first();
        }
    }
}

/// Versions of cluster.conf of which none descends from another. One of them is active.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ConfConflict {
    pub since: Time,
    /// Exactly two while a member lacks `Feature::ConfHistory`.
    pub versions: Vec<StoredConf>,
}

impl ConfConflict {
    pub(crate) fn contains(&self, digest: &ConfDigest) -> bool {
        self.versions.iter().any(|it| it.digest == *digest)
    }
}

/// A version of cluster.conf, and a node that has saved it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StoredConf {
    pub node: NodeId,
    pub version: ConfVersion,
    pub digest: ConfDigest,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conf(version: u64, text: &str) -> StoredConf {
        StoredConf { node: NodeId(1), version: ConfVersion(version), digest: model::conf::digest(text) }
    }

    fn known(versions: std::ops::RangeInclusive<u64>) -> KnownVersions {
        let mut known = KnownVersions::default();
        versions.for_each(|version| known.add(ConfVersion(version), &model::conf::digest("ours")));
        known
    }

    #[test]
    fn version_from_before_the_first_record_is_excluded_only_if_records_were_dropped() {
        let since_upgrade = known(5..=7);
        assert!(!since_upgrade.excludes(&conf(6, "ours")));
        assert!(since_upgrade.excludes(&conf(5, "theirs")));
        assert!(!since_upgrade.excludes(&conf(4, "theirs")));
        let full = known(1..=600);
        assert_eq!(full.0.len(), VERSIONS_MAX);
        assert!(full.excludes(&conf(100, "ours")));
        assert!(!full.excludes(&conf(101, "ours")));
    }
}

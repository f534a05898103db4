//! Parsed configurations: the latest of each cluster, which every page and live update needs, and the older ones with
//! which fence methods were tested.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::conf::LoadedConf;
use model::conf::types::Conf;
use model::ids::ConfDigest;

/// Limits the memory for old versions.
const OLD_MAX: usize = 200;
/// A document with its findings is large, and only the clusters that people are looking at need one.
const LOADED_MAX: usize = 4;

#[derive(Debug, Default)]
pub(crate) struct ConfCache(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    /// Each with the number of its last use.
    confs: HashMap<ConfDigest, (Arc<Conf>, u64)>,
    uses: u64,
    /// With their texts, the newest first.
    loaded: VecDeque<(String, Arc<LoadedConf>)>,
}

impl ConfCache {
    pub(in crate::app) fn of(&self, digest: &ConfDigest) -> Option<Arc<Conf>> {
        let Entries { confs, uses, .. } = &mut *self.lock();
        let (conf, last_use) = confs.get_mut(digest)?;
        *uses += 1;
        *last_use = *uses;
        Some(Arc::clone(conf))
    }

    /// If the cache is full, this replaces the entry that has been unused for the longest time.
    pub(in crate::app) fn put(&self, digest: ConfDigest, conf: &Arc<Conf>, clusters: usize) {
        let Entries { confs, uses, .. } = &mut *self.lock();
        if confs.len() >= clusters + OLD_MAX {
            let oldest = confs.values().map(|(_, last_use)| *last_use).min();
            confs.retain(|_, (_, last_use)| Some(*last_use) != oldest);
        }
        *uses += 1;
        confs.insert(digest, (Arc::clone(conf), *uses));
    }

    /// Like `model::conf::load`, whose checks take most of the time of a page in a large cluster.
    pub(in crate::app) fn load(&self, text: &str) -> LoadedConf {
        let known = self.lock().loaded.iter().find(|(own, _)| own == text).map(|(_, loaded)| Arc::clone(loaded));
        if let Some(known) = known {
            return LoadedConf::clone(&known);
        }
        let loaded = model::conf::load(text);
        let entry = (text.to_owned(), Arc::new(loaded.clone()));
        let recent = &mut self.lock().loaded;
        recent.push_front(entry);
        recent.truncate(LOADED_MAX);
        loaded
    }

    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_versions_do_not_displace_those_in_use() {
        let text = "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/>\
                    </clusternodes></cluster>";
        let (cache, conf) = (ConfCache::default(), Arc::new(model::conf::load(text).conf.unwrap()));
        let digests = |kind: &'static str| (0..300).map(move |number| ConfDigest(format!("{kind}{number}")));
        digests("latest").for_each(|digest| cache.put(digest, &conf, 300));
        for old in digests("old") {
            cache.put(old, &conf, 300);
            assert!(digests("latest").all(|digest| cache.of(&digest).is_some()));
        }
        assert_eq!(digests("old").filter(|digest| cache.of(digest).is_some()).count(), OLD_MAX);
    }
}

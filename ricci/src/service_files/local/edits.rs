//! When the edits on an owner have ended. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use node::service_files::version::{Tree, changed};

/// Edits that belong together, such as a certificate and its key, become one version.
const QUIET: Duration = Duration::from_secs(15);
/// After so long without a rest, the other files are copied without those that still change.
const RESTLESS: Duration = Duration::from_secs(30);

/// Files that are in no version.
#[derive(Debug)]
pub struct Edits {
    disk: Arc<Tree>,
    /// The end of the last rest.
    since: Instant,
    /// The paths that do not rest yet, with their last change, and whether another one came shortly before it.
    recent: BTreeMap<String, (Instant, bool)>,
}

impl Edits {
    /// `recorded`: the files before the first edit.
    pub fn new(recorded: Arc<Tree>, now: Instant) -> Self {
        Self { disk: recorded, since: now, recent: BTreeMap::new() }
    }

    pub fn note(&mut self, disk: Arc<Tree>, now: Instant) {
        if self.have_ended() {
            self.since = now;
        }
        for path in changed(&self.disk, &disk) {
            self.recent.entry(path).and_modify(|last| *last = (now, true)).or_insert((now, false));
        }
        self.recent.retain(|_, (at, _)| now < *at + QUIET);
        self.disk = disk;
    }

    pub fn have_ended(&self) -> bool {
        self.recent.is_empty()
    }

    /// The paths that must not hold the others back any longer.
    pub fn restless(&self) -> Vec<String> {
        let is_due = self.recent.values().any(|(at, _)| *at >= self.since + RESTLESS);
        self.recent.keys().filter(|_| is_due).cloned().collect()
    }

    /// Leaves out an ordinary edit among these paths.
    pub fn to_blame(&self, mut paths: Vec<String>) -> Vec<String> {
        let is_repeated = |path: &String| self.recent.get(path).is_some_and(|(_, is_repeated)| *is_repeated);
        if paths.iter().any(is_repeated) {
            paths.retain(is_repeated);
        }
        paths
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use node::service_files::version::{Content, FileEntry};

    #[test]
    fn only_a_file_that_never_rests_is_left_out() {
        let entry = |mode| FileEntry {
            content: Content::Folder,
            mode,
            user: String::new(),
            group: String::new(),
            attributes: Default::default(),
        };
        let begun = Instant::now();
        let mut edits = Edits::new(Arc::default(), begun);
        for (second, [site, status], have_ended, restless) in [
            (0, [1, 1], false, ""),
            (20, [1, 2], false, ""),
            (30, [1, 3], false, "status"),
            (40, [2, 4], false, "site status"),
            (55, [2, 5], false, "status"),
            (70, [2, 5], true, ""),
            (900, [3, 5], false, ""),
        ] {
            let disk = Tree::from([("site".into(), entry(site)), ("status".into(), entry(status))]);
            edits.note(Arc::new(disk), begun + Duration::from_secs(second));
            assert_eq!((edits.have_ended(), edits.restless().join(" ")), (have_ended, restless.into()), "{second}");
            assert!(edits.to_blame(edits.restless()).iter().all(|path| path == "status"));
        }
    }
}

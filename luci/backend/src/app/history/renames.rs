//! Lets the history of a service follow its rename, whether luci or `ccs` made it, and also if luci was not running.

use model::conf::changes::renames::{self, Renames};
use model::ids::ServiceName;

use crate::app::{App, AppError};
use crate::repo::clusters::Cluster;

impl App {
    /// Called before incidents and downtimes are recorded, by the same task, so that they never see mixed names.
    pub async fn follow_renames(&self, cluster: &Cluster) -> Result<(), AppError> {
        let snapshot = self.watchers.snapshot_or_unknown(cluster);
        let Some(active) = snapshot.live().and_then(|status| status.conf.as_ref()) else { return Ok(()) };
        let before = match self.repo.named_by(cluster.id).await? {
            Some(digest) if digest == active.digest => return Ok(()),
            Some(digest) => self.conf_with(cluster.id, &digest).await?,
            None => None,
        };
        // The watcher stores a version from a node a moment later.
        let Some(after) = self.conf_with(cluster.id, &active.digest).await? else { return Ok(()) };
        let renames = before.map(|before| in_order(&renames::between(&before, &after))).unwrap_or_default();
        self.repo.rename_services(cluster.id, &renames, &active.digest).await?;
        if !renames.is_empty() {
            self.recent_events.forget(cluster.id);
            self.touch(cluster.id);
        }
        Ok(())
    }
}

/// Over several versions, a name can pass to another service. Its history moves away first, so that none are mixed.
fn in_order(renames: &Renames) -> Vec<(ServiceName, ServiceName)> {
    let aside = |old: &ServiceName| ServiceName::from(format!("{old} <renamed>"));
    let (waiting, direct): (Vec<_>, Vec<_>) = renames.iter().partition(|(_, new)| renames.contains_key(*new));
    let first = waiting.iter().map(|&(old, _)| (old.clone(), aside(old)));
    let direct = direct.iter().map(|&(old, new)| (old.clone(), new.clone()));
    first.chain(direct).chain(waiting.iter().map(|&(old, new)| (aside(old), new.clone()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histories_stay_apart_when_names_are_exchanged_or_passed_on() {
        let renames = [("a", "b"), ("b", "a"), ("c", "d"), ("d", "e")].map(|(old, new)| (old.into(), new.into()));
        let mut names = ["a", "b", "c", "d"].map(ServiceName::from);
        for (old, new) in in_order(&renames.into()) {
            assert!(!names.contains(&new), "{new} is in use");
            names.iter_mut().filter(|name| **name == old).for_each(|name| name.clone_from(&new));
        }
        assert_eq!(names.map(String::from), ["b", "a", "d", "e"]);
    }
}

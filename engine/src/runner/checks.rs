//! When each resource is checked, and at which depth (rhel6.md#checks). Every depth has its own interval. If several
//! are due, only the deepest check runs; it also counts for the others. Used by the runner; starts no agents itself.

use model::agents::mapping;
use model::conf::types::Resource;
use model::ids::Time;

use crate::event::RunId;
use crate::runner::subtree::without_children;

/// The check interval if cluster.conf does not set one.
pub const CHECK_INTERVAL_MS: u64 = 10_000;

/// The checks of a running resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Check {
    pub(crate) resource: Resource,
    levels: Vec<Level>,
    pub(crate) run: Option<RunId>,
    /// The depth of the running check.
    depth: u32,
    /// The resource changed while its check was running: check it once more.
    again: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Level {
    depth: u32,
    /// 0: no regular checks at this depth, only after an event.
    interval_ms: u64,
    /// A deep check of the resource type that cluster.conf does not mention. It replaces the next regular check.
    is_default: bool,
    due: Option<Time>,
}

impl Check {
    pub(crate) fn new(resource: &Resource, now: Time) -> Self {
        let levels = levels(resource, now);
        Self { resource: without_children(resource), levels, run: None, depth: 0, again: false }
    }

    /// The definition of the resource may have changed. Due checks stay due unless their interval has changed.
    pub(crate) fn refresh(&mut self, resource: &Resource, now: Time) {
        let old = std::mem::replace(&mut self.levels, levels(resource, now));
        for level in &mut self.levels {
            let same = old.iter().find(|old| old.depth == level.depth && old.interval_ms == level.interval_ms);
            level.due = same.map_or(level.due, |same| same.due);
        }
        self.resource = without_children(resource);
    }

    /// The depth of the check that is due, if any.
    pub(crate) fn due(&self, now: Time) -> Option<u32> {
        self.next_due().filter(|due| *due <= now)?;
        let due = self.levels.iter().filter(|level| level.due.is_some_and(|due| due <= now));
        due.map(|level| level.depth).max()
    }

    pub(crate) fn begin(&mut self, run: RunId, depth: u32) {
        self.run = Some(run);
        self.depth = depth;
    }

    /// The check has finished or was skipped.
    pub(crate) fn end(&mut self, now: Time) {
        self.run = None;
        for level in self.levels.iter_mut().filter(|level| level.depth <= self.depth) {
            level.due = (level.interval_ms > 0).then(|| now.plus_ms(level.interval_ms));
        }
        if std::mem::take(&mut self.again) {
            self.soon(now);
        }
    }

    /// Restarts the interval at every depth.
    pub(crate) fn postpone(&mut self, now: Time) {
        for level in &mut self.levels {
            level.due = (level.interval_ms > 0).then(|| now.plus_ms(level.interval_ms));
        }
    }

    /// The service is frozen and not checked: the check waits for `make_up`.
    pub(crate) fn pass_over(&mut self, now: Time) {
        self.postpone(now);
        self.again = true;
    }

    /// The service is frozen: events have no effect now, so the resource is checked when the service is unfrozen.
    pub(crate) fn look_again(&mut self) {
        self.again = true;
    }

    /// Runs missed checks immediately.
    pub(crate) fn make_up(&mut self, now: Time) {
        if self.run.is_none() && std::mem::take(&mut self.again) {
            self.soon(now);
        }
    }

    /// The resource has changed: it is checked immediately, at depth 0.
    pub(crate) fn soon(&mut self, now: Time) {
        if self.run.is_some() {
            self.again = true;
            return;
        }
        for level in self.levels.iter_mut().filter(|level| level.depth == 0) {
            level.due = Some(now);
        }
    }

    pub(crate) fn next_due(&self) -> Option<Time> {
        self.levels
            .iter()
            .filter(|level| !level.is_default)
            .filter_map(|level| level.due)
            .min()
            .filter(|_| self.run.is_none())
    }
}

/// Depth 0 is always first. Deeper checks run if cluster.conf or the resource type sets their interval.
fn levels(resource: &Resource, now: Time) -> Vec<Level> {
    let defaults = mapping::kind(&resource.kind).map_or(&[][..], |kind| kind.deep_checks);
    let mut depths: Vec<u32> = checks(resource).filter_map(|(depth, _)| depth).chain([0]).collect();
    depths.extend(defaults.iter().map(|(depth, _)| *depth));
    depths.sort_unstable();
    depths.dedup();
    let level = |depth| {
        let given = interval_ms(resource, depth);
        let interval_ms = given.or_else(|| defaults.iter().find(|(of, _)| *of == depth).map(|(_, ms)| *ms))?;
        let due = (interval_ms > 0).then(|| now.plus_ms(interval_ms));
        Some(Level { depth, interval_ms, is_default: given.is_none(), due })
    };
    depths.into_iter().filter_map(level).collect()
}

/// `<action name="status">` by depth and interval.
pub(crate) fn checks(resource: &Resource) -> impl Iterator<Item = (Option<u32>, Option<u64>)> {
    let named = resource.actions.iter().filter(|action| matches!(action.name.as_str(), "status" | "monitor"));
    named.map(|action| (action.depth, action.interval_ms))
}

/// The interval in cluster.conf for this depth, else for all depths (`*`), else the default at depth 0.
fn interval_ms(resource: &Resource, depth: u32) -> Option<u64> {
    let given = |wanted: Option<u32>| checks(resource).filter(|(d, _)| *d == wanted).find_map(|(_, interval)| interval);
    // An action without a depth also applies to depth 0.
    given(Some(depth)).or_else(|| given(None)).or((depth == 0).then_some(CHECK_INTERVAL_MS))
}

#[cfg(test)]
mod tests {
    use model::conf::types::{ActionOverride, Isolation};
    use model::ids::ResourceName;

    use super::*;

    fn resource(actions: &[(Option<u32>, u64)]) -> Resource {
        let action = |&(depth, interval_s): &(Option<u32>, u64)| ActionOverride {
            name: "status".into(),
            depth,
            interval_ms: Some(interval_s * 1000),
            timeout_ms: None,
        };
        Resource {
            name: ResourceName::from("ip:x"),
            kind: "ip".into(),
            attributes: Default::default(),
            isolation: Isolation::default(),
            actions: actions.iter().map(action).collect(),
            children: Vec::new(),
        }
    }

    /// The checks within one minute, as `second:depth`; each check takes no time.
    fn runs(actions: &[(Option<u32>, u64)]) -> String {
        runs_of("ip", actions)
    }

    fn runs_of(kind: &str, actions: &[(Option<u32>, u64)]) -> String {
        let mut check = Check::new(&Resource { kind: kind.into(), ..resource(actions) }, Time(0));
        let mut runs = Vec::new();
        for second in 1..=60 {
            let now = Time(second * 1000);
            if let Some(depth) = check.due(now) {
                check.begin(RunId(second), depth);
                check.end(now);
                runs.push(format!("{second}:{depth}"));
            }
        }
        runs.join(" ")
    }

    #[test]
    fn each_depth_has_its_interval_and_only_the_deepest_due_check_runs() {
        assert_eq!(runs(&[]), "10:0 20:0 30:0 40:0 50:0 60:0");
        assert_eq!(runs(&[(Some(0), 20), (Some(10), 30)]), "20:0 30:10 50:0 60:10");
        assert_eq!(runs(&[(Some(0), 15), (Some(10), 30)]), "15:0 30:10 45:0 60:10");
    }

    #[test]
    fn file_systems_get_a_read_test_and_a_write_test_by_default() {
        for kind in ["fs", "clusterfs", "netfs"] {
            assert_eq!(runs_of(kind, &[]), "10:0 20:0 30:10 40:0 50:0 60:20", "{kind}");
        }
        assert_eq!(runs_of("fs", &[(Some(20), 0)]), "10:0 20:0 30:10 40:0 50:0 60:10");
        assert_eq!(runs_of("fs", &[(Some(0), 25)]), "25:0 50:10");
        assert_eq!(runs_of("fs", &[(None, 0)]), "");
    }

    #[test]
    fn wildcard_depth_action_is_the_fallback() {
        assert_eq!(runs(&[(None, 30)]), "30:0 60:0");
        assert_eq!(runs(&[(None, 30), (Some(10), 45)]), "30:0 45:10");
    }

    #[test]
    fn interval_0_disables_periodic_checks_but_not_triggered_ones() {
        assert_eq!(runs(&[(Some(0), 0), (Some(10), 0)]), "");
        let mut check = Check::new(&resource(&[(Some(0), 0)]), Time(0));
        assert_eq!(check.next_due(), None);
        check.soon(Time(5));
        assert_eq!(check.due(Time(5)), Some(0));
        check.pass_over(Time(6));
        assert_eq!(check.next_due(), None, "while it is frozen nothing is due");
        check.make_up(Time(7));
        assert_eq!(check.due(Time(7)), Some(0), "it is made up for");
    }

    #[test]
    fn change_during_a_check_triggers_another_check() {
        let mut check = Check::new(&resource(&[]), Time(0));
        check.begin(RunId(1), 0);
        check.soon(Time(7));
        assert_eq!(check.due(Time(8)), None);
        check.end(Time(9));
        assert_eq!(check.due(Time(9)), Some(0));
    }

    #[test]
    fn new_definition_keeps_due_times_unless_the_interval_changed() {
        let mut check = Check::new(&resource(&[]), Time(0));
        check.refresh(&resource(&[]), Time(4000));
        assert_eq!(check.next_due(), Some(Time(10_000)));
        check.refresh(&resource(&[(Some(0), 3)]), Time(4000));
        assert_eq!(check.next_due(), Some(Time(7000)));
    }
}

//! Pings and checks with a weight become connectivity targets: every node runs them, and a service moves to the node
//! with the best result.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::conf::Edit;
use model::conf::cluster::connectivity::{NO_TARGETS, TARGETS_MAX};
use model::conf::edit::{AttributeChanges, TargetSpec};

use super::groups::Group;
use super::services::unique_name;
use super::tracking::{Preference, Script, Timing, TrackedCheck};
use crate::specs::changes;

/// A ping without a weight was a condition, so it outweighs every weight of keepalived.
const WEIGHT_OF_CONDITION: u16 = 10_000;

/// The targets of all services.
#[derive(Debug, Default)]
pub(super) struct Targets {
    specs: Vec<TargetSpec>,
    /// In lower case.
    names: BTreeSet<String>,
    timings: Vec<Timing>,
}

impl Targets {
    /// Adds the targets of a service, and returns their names; `None` if the cluster has no room for them. Of several
    /// groups with the same check, the first decides.
    pub(super) fn add<'g>(&mut self, groups: impl DoubleEndedIterator<Item = &'g Group>) -> Option<Vec<String>> {
        let mut pings = BTreeSet::<IpAddr>::new();
        let mut preferences = BTreeMap::<&Script, &Preference>::new();
        for group in groups.rev() {
            pings.extend(
                group.tracked.keys().filter_map(|it| if let TrackedCheck::Ping(ip) = it { Some(*ip) } else { None }),
            );
            preferences.extend(&group.preferences);
        }
        let weight = (!preferences.is_empty()).then_some(WEIGHT_OF_CONDITION);
        let ping = |address: IpAddr| TargetSpec {
            name: format!("ping-{address}").replace(':', "-"),
            address: address.to_string(),
            weight,
            ..TargetSpec::default()
        };
        let check = |(script, preference): (&&Script, &&Preference)| TargetSpec {
            name: preference.name.clone(),
            command: Some(script.command.clone()),
            user: Some(script.user.clone()).filter(|user| !user.is_empty()),
            weight: Some(preference.weight),
            ..TargetSpec::default()
        };
        self.timings.extend(preferences.values().map(|preference| preference.timing));
        pings.into_iter().map(ping).chain(preferences.iter().map(check)).map(|spec| self.name_of(spec)).collect()
    }

    /// Services share a target that differs only in its name.
    fn name_of(&mut self, spec: TargetSpec) -> Option<String> {
        let is_same = |known: &&TargetSpec| **known == TargetSpec { name: known.name.clone(), ..spec.clone() };
        if let Some(known) = self.specs.iter().find(is_same) {
            return Some(known.name.clone());
        }
        if self.specs.len() == TARGETS_MAX {
            return None;
        }
        self.names.insert(NO_TARGETS.to_owned());
        let name = unique_name(&spec.name, &mut self.names);
        self.specs.push(TargetSpec { name: name.clone(), ..spec });
        Some(name)
    }

    pub(super) fn edit(self) -> Option<Edit> {
        let attributes = self.times();
        (!self.specs.is_empty()).then_some(Edit::SetConnectivity { attributes, targets: Some(self.specs) })
    }

    /// The interval is also the time limit of a command.
    fn times(&self) -> AttributeChanges {
        let longest = |time: fn(&Timing) -> u32| self.timings.iter().map(time).max().map(u64::from);
        let Some(interval) = longest(|it| it.interval_s.max(it.timeout_s)) else { return AttributeChanges::new() };
        let lost_after = longest(|it| it.interval_s.saturating_mul(it.fall)).unwrap_or(0).max(2 * interval);
        // A check of the service's own address changes on all nodes, but up to three rounds apart. That moves nothing.
        let hold = 3 * interval + 1;
        let [interval, lost_after, hold] = [interval, lost_after, hold].map(|seconds| seconds.to_string());
        changes([("interval", &*interval), ("lost_after", &*lost_after), ("hold", &*hold)])
    }
}

//! Reports what becomes of the nodes, the cluster properties and the defaults. Other steps use their values.

use std::collections::BTreeSet;

use model::conf::Edit;
use model::conf::edit::Attributes;
use model::ids::NodeName;
use model::sentence;

use super::cib::{Cib, KNOWN_META, Property};
use super::values::{Values, get, switch};
use crate::ledger::Ledger;
use crate::report::{Outcome, short};
use crate::specs::changes;

/// Utilization attributes that count memory in MiB, and processors.
const CAPACITIES: [(&str, &[&str]); 2] =
    [("memory", &["memory", "hv_memory", "host_memory"]), ("cpus", &["cpu", "cpus"])];

/// Properties that Pacemaker writes itself.
const RECORDS: [&str; 6] = [
    "cluster-infrastructure",
    "dc-version",
    "expected-quorum-votes",
    "have-watchdog",
    "last-lrm-refresh",
    "probe-complete",
];

/// Timers, queues, limits and files of Pacemaker's daemons. They say nothing about where a resource runs.
const INTERNALS: &[&str] = &[
    "batch-limit",
    "cluster-delay",
    "cluster-ipc-limit",
    "cluster-recheck-interval",
    "concurrent-fencing",
    "crmd-finalization-timeout",
    "crmd-integration-timeout",
    "crmd-transition-delay",
    "dc-deadtime",
    "election-timeout",
    "enable-startup-probes",
    "fence-reaction",
    "fencing-max-attempts",
    "fencing-reaction",
    "fencing-timeout",
    "join-finalization-timeout",
    "join-integration-timeout",
    "load-threshold",
    "migration-limit",
    "node-action-limit",
    "node-health-base",
    "node-health-green",
    "node-health-red",
    "node-health-yellow",
    "node-pending-timeout",
    "pe-error-series-max",
    "pe-input-series-max",
    "pe-warn-series-max",
    "remove-after-stop",
    "short-resource-names",
    "shutdown-escalation",
    "shutdown-lock-limit",
    "stop-orphan-actions",
    "stop-orphan-resources",
    "stop-removed-actions",
    "stop-removed-resources",
    "transition-delay",
    "transition-idle-timeout",
];

fn counts_capacity(cib: &Cib) -> bool {
    !matches!(cib.property("placement-strategy"), "" | "default")
}

/// The sum of these utilizations, as the attributes `memory` and `cpus`.
pub(super) fn capacity<'v>(cib: &Cib, all: impl Iterator<Item = &'v Values> + Clone) -> Attributes {
    let mut sums = Attributes::new();
    for (attribute, names) in CAPACITIES.into_iter().filter(|_| counts_capacity(cib)) {
        let amount = |values: &Values| names.iter().find_map(|name| get(values, name).parse::<u32>().ok());
        let sum: u64 = all.clone().filter_map(amount).map(u64::from).sum();
        if sum > 0 {
            sums.insert(attribute.to_owned(), if attribute == "memory" { format!("{sum}M") } else { sum.to_string() });
        }
    }
    sums
}

/// Reports the nodes, and sets their capacity.
pub(super) fn node_edits(cib: &Cib, names: &[NodeName], ledger: &mut Ledger) -> Vec<Edit> {
    let mut edits = Vec::new();
    for (node, name) in cib.nodes.iter().zip(names) {
        let Some(item) = node.item else { continue };
        ledger.translated(item, sentence!("node {node}", node = name));
        let is_on = |attribute: &str| switch(get(&node.attributes, attribute)) == Some(true);
        if is_on("standby") || is_on("maintenance") {
            ledger
                .changed(item, "this node will run services, because its standby or maintenance mode is not imported");
        }
        let names = node.attributes.keys().filter(|name| !matches!(name.as_str(), "standby" | "maintenance"));
        let names = Vec::from_iter(names.take(10).map(|name| short(name))).join(", ");
        if !names.is_empty() {
            ledger.changed(
                item,
                sentence!("these node attributes are used only to build the failover domains: {names}", names),
            );
        }
        let capacity = capacity(cib, std::iter::once(&node.capacity));
        if !capacity.is_empty() {
            let attributes = changes(capacity.iter().map(|(name, value)| (name.as_str(), value.as_str())));
            edits.push(Edit::SetNode { name: name.clone(), attributes, altname: None });
        }
    }
    edits
}

pub(super) fn report(cib: &Cib, ledger: &mut Ledger) {
    let mut seen = BTreeSet::new();
    for property in &cib.properties {
        let (outcome, reason) = match seen.insert((property.section, &property.name)) {
            true => outcome(property),
            false => (Outcome::Translated, "no effect in Pacemaker either"),
        };
        ledger.note(property.item, outcome, reason.into());
        if property.name == "placement-strategy" && counts_capacity(cib) {
            let is_counted = |name: &str| CAPACITIES.iter().any(|(_, names)| names.contains(&name));
            let used = cib.primitives.iter().flat_map(|primitive| primitive.load.keys());
            let others: BTreeSet<&str> = used.map(String::as_str).filter(|name| !is_counted(name)).collect();
            if !others.is_empty() {
                let names = short(&Vec::from_iter(others).join(", "));
                ledger.refused(
                    property.item,
                    sentence!("only memory and CPUs are used as node capacity, not {names}", names),
                );
            }
        }
    }
}

fn outcome(Property { section, name, value, .. }: &Property) -> (Outcome, &'static str) {
    const SAME: (Outcome, &str) = (Outcome::Translated, "same effect");
    const INHERITED: (Outcome, &str) = (Outcome::Translated, "copied to each resource");
    let is_on = switch(value);
    match (*section, name.as_str()) {
        ("rsc_defaults", name) if KNOWN_META.contains(&name) => INHERITED,
        ("op_defaults", "record-pending") => (Outcome::Translated, "same effect"),
        ("op_defaults", "timeout" | "on-fail")
        | ("crm_config", "default-resource-stickiness" | "is-managed-default" | "default-action-timeout") => INHERITED,
        ("crm_config", name) => match name {
            "cluster-name" | "symmetric-cluster" | "fencing-action" | "stop-all-resources" => SAME,
            "fencing-enabled" if is_on == Some(false) => {
                (Outcome::Changed, "services that need fencing fail over only after the failed node has been fenced")
            }
            "fencing-watchdog-timeout" if matches!(value.as_str(), "0" | "0s") => SAME,
            "fencing-watchdog-timeout" => (Outcome::Changed, "rgmanager feeds the watchdog; disable sbd"),
            "no-quorum-policy" if value != "stop" => (Outcome::Changed, "a node without quorum stops its services"),
            "maintenance-mode" if is_on == Some(true) => {
                (Outcome::Changed, "maintenance mode is not imported; the new cluster manages all services")
            }
            "startup-fencing" if is_on == Some(false) => {
                (Outcome::Changed, "nodes that are missing at startup are fenced")
            }
            "placement-strategy" if value != "default" => (
                Outcome::Changed,
                "node capacity only limits where services can start; running services are not rebalanced",
            ),
            "start-failure-is-fatal" if is_on == Some(true) => SAME,
            "fencing-enabled" | "no-quorum-policy" | "maintenance-mode" | "startup-fencing" | "placement-strategy" => {
                SAME
            }
            "enable-acl" | "shutdown-lock" if is_on == Some(false) => SAME,
            "priority-fencing-delay" => (
                Outcome::Changed,
                "if the cluster splits into equal halves, the half that runs fewer services delays its \
                     fencing, so that the other half survives",
            ),
            "node-health-strategy" if value == "none" => SAME,
            _ if INTERNALS.contains(&name) => (Outcome::Changed, "no effect; it tunes the daemons of Pacemaker"),
            _ if RECORDS.contains(&name) => (Outcome::Translated, "not needed; Pacemaker writes this value itself"),
            _ => (Outcome::NotTranslated, "no equivalent"),
        },
        _ => (Outcome::NotTranslated, "no equivalent"),
    }
}

//! Differences between two configurations, as a summary in words and as a line diff.
//!
//! Used by the review before a version is applied, the list of versions and the commands. Both forms mask secrets but
//! show that one changed.

use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::diff_stack;
use crate::conf::secrets::masking;
use crate::conf::secrets::sealed::referred;
use crate::conf::services::backups::RESTORED;
use crate::conf::services::client_checks::ClientCheck;
use crate::conf::services::placement::{Dimension, PlacementRule, Size, write_names};
use crate::conf::services::poolers::Pooler;
use crate::conf::services::tags;
use crate::conf::services::without_fencing::START_ALONE_DEFAULT_MS;
use crate::conf::types::{
    Conf, Domain, FenceDevice, FenceInstance, FenceMethod, GlobalResource, Node, Resource, Rm, Service,
};
use crate::ids::ServiceName;
use crate::sentence;
use crate::sentence::{PlaceholderValue, Sentence, Value};

/// One difference, e.g. subject `service web`, detail `failover domain east → west`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Change {
    pub kind: ChangeKind,
    pub subject: String,
    /// What changed; empty when the subject was added or removed.
    pub detail: String,
    /// The whole change in words, as data.
    pub sentence: Sentence,
}

/// What happened to the subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ChangeKind {
    Added,
    Removed,
    Changed,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sentence.fmt(f)
    }
}

/// All differences in words, except the version number, which always differs.
pub fn diff(old: &Conf, new: &Conf) -> Vec<Change> {
    let mut changes = Changes(Vec::new());
    changes.compare("cluster", "name", &old.name, &new.name);
    diff_cluster(&mut changes, old, new);
    changes.list("node", &old.nodes, &new.nodes, |node| node.name.0.clone(), diff_node);
    changes.list("voter", old.voter.as_slice(), new.voter.as_slice(), |node| node.name.0.clone(), diff_node);
    changes.list("fence device", &old.fence_devices, &new.fence_devices, |device| device.name.clone(), diff_device);
    changes.list("failover domain", &old.domains, &new.domains, |domain| domain.name.0.to_lowercase(), diff_domain);
    changes.list("resource", &old.resources, &new.resources, |one| format!("{}:{}", one.kind, one.name), diff_resource);
    let renames = super::renames::between(old, new);
    for (from, to) in &renames {
        let subject = sentence!("{what} {name}", what = "service", name = to.bare());
        changes.compare(subject, "name", &from.bare(), &to.bare());
    }
    let old = old.renamed(&renames);
    changes.list("", &old.services, &new.services, |service| service.name.to_string(), diff_service);
    diff_rules(&mut changes, &old.placement_rules(), &new.placement_rules());
    changes.0
}

fn diff_rules(changes: &mut Changes, old: &[PlacementRule], new: &[PlacementRule]) {
    let count = changes.0.len();
    let text = |rule: &PlacementRule| rule.sentence().text();
    for (kind, rules, others) in [(ChangeKind::Removed, old, new), (ChangeKind::Added, new, old)] {
        let others = by_key(others, text);
        for rule in rules.iter().filter(|rule| !others.contains_key(&text(rule))) {
            changes.push(kind, sentence!("placement rule “{rule}”", rule = rule.sentence()), "");
        }
    }
    let is_prefer = |rule: &&PlacementRule| matches!(rule, PlacementRule::Prefer { .. });
    if changes.0.len() == count && old.iter().filter(is_prefer).ne(new.iter().filter(is_prefer)) {
        changes.push(ChangeKind::Changed, sentence!("placement rules"), sentence!("order changed"));
    }
}

fn diff_size(changes: &mut Changes, subject: &Value, old: Size, new: Size) {
    for dimension in Dimension::ALL {
        changes.compare_option(subject, dimension.name(), &old.text(dimension), &new.text(dimension));
    }
}

pub(in crate::conf) struct Changes(Vec<Change>);

impl Changes {
    pub(in crate::conf) fn push(
        &mut self,
        kind: ChangeKind,
        subject: impl PlaceholderValue,
        detail: impl PlaceholderValue,
    ) {
        let subject = subject.part();
        let detail = detail.part();
        let sentence = match kind {
            ChangeKind::Added => sentence!("{subject} added", subject),
            ChangeKind::Removed => sentence!("{subject} removed", subject),
            ChangeKind::Changed => sentence!("{subject}: {detail}", subject, detail),
        };
        self.0.push(Change { kind, subject: subject.to_string(), detail: detail.to_string(), sentence });
    }

    pub(in crate::conf) fn compare<T: PartialEq + fmt::Display>(
        &mut self,
        subject: impl PlaceholderValue,
        what: impl PlaceholderValue,
        old: &T,
        new: &T,
    ) {
        if old != new {
            self.push(
                ChangeKind::Changed,
                subject,
                sentence!("{what} {old} → {new}", what, old = old.to_string(), new = new.to_string()),
            );
        }
    }

    fn compare_option<T: PartialEq + fmt::Display>(
        &mut self,
        subject: impl PlaceholderValue,
        what: impl PlaceholderValue,
        old: &Option<T>,
        new: &Option<T>,
    ) {
        let text = |value: &Option<T>| value.as_ref().map_or("none".to_owned(), ToString::to_string);
        self.compare(subject, what, &text(old), &text(new));
    }

    fn compare_switch(&mut self, subject: impl PlaceholderValue, what: impl PlaceholderValue, old: bool, new: bool) {
        let text = |on: bool| if on { "on" } else { "off" };
        self.compare(subject, what, &text(old), &text(new));
    }

    /// Attributes by name, secrets masked.
    fn compare_attributes(&mut self, subject: &Value, old: &BTreeMap<&str, &str>, new: &BTreeMap<&str, &str>) {
        self.compare_values(subject, old, new, |name, _| masking::is_secret_argument(name));
    }

    fn compare_values(
        &mut self,
        subject: &Value,
        old: &BTreeMap<&str, &str>,
        new: &BTreeMap<&str, &str>,
        is_secret: fn(&str, &str) -> bool,
    ) {
        let shown = |name: &str, value: &str| {
            let is_hidden = is_secret(name, value) && referred(value).is_none();
            if is_hidden { masking::MASK.to_owned() } else { masking::without_passwords(name, value).into_owned() }
        };
        for (name, before) in old {
            let text = match new.get(name) {
                Some(after) if after == before => continue,
                Some(after)
                    if is_secret(name, before)
                        || is_secret(name, after)
                        || shown(name, before) == shown(name, after) =>
                {
                    sentence!("{name} changed (secret)", name)
                }
                Some(after) => sentence!(
                    "{name} {before} → {after}",
                    name,
                    before = shown(name, before),
                    after = shown(name, after)
                ),
                None => sentence!("{name} {before} → none", name, before = shown(name, before)),
            };
            self.push(ChangeKind::Changed, subject, text);
        }
        for (name, after) in new.iter().filter(|(name, _)| !old.contains_key(*name)) {
            let text = sentence!("{name} none → {after}", name, after = shown(name, after));
            self.push(ChangeKind::Changed, subject, text);
        }
    }

    /// Compares lists by name: reports additions and removals, and calls `inside` for items in both.
    pub(in crate::conf) fn list<T>(
        &mut self,
        what: &str,
        old: &[T],
        new: &[T],
        name: impl Fn(&T) -> String,
        inside: impl Fn(&mut Self, &Value, &T, &T),
    ) {
        let subject = |one: &T| match what {
            // The name of a service includes its kind.
            "" => {
                let name = name(one);
                let (what, name) = name.split_once(':').unwrap_or(("service", &name));
                sentence!("{what} {name}", what, name).part()
            }
            _ => sentence!("{what} {name}", what, name = name(one)).part(),
        };
        let earlier = by_key(old, &name);
        let later = by_key(new, &name);
        for gone in old.iter().filter(|one| !later.contains_key(&name(one))) {
            self.push(ChangeKind::Removed, subject(gone), "");
        }
        for after in new {
            match earlier.get(&name(after)) {
                Some(before) => inside(self, &subject(after), before, after),
                None => self.push(ChangeKind::Added, subject(after), ""),
            }
        }
    }
}

/// The first item with each key, so that matching two lists does not take quadratic time.
pub(super) fn by_key<'a, T, K: Ord>(items: &'a [T], key: impl Fn(&'a T) -> K) -> BTreeMap<K, &'a T> {
    let mut found = BTreeMap::new();
    for item in items {
        found.entry(key(item)).or_insert(item);
    }
    found
}

fn diff_cluster(changes: &mut Changes, old: &Conf, new: &Conf) {
    changes.compare_switch("cman", "two_node", old.cman.two_node, new.cman.two_node);
    changes.compare_option("cman", "expected votes", &old.cman.votes_expected, &new.cman.votes_expected);
    changes.compare("cman", "port", &old.cman.port, &new.cman.port);
    changes.compare_option("cman", "transport", &old.cman.transport, &new.cman.transport);
    let wait = |conf: &Conf| match conf.cman.wait_for_all {
        Some(true) => "on",
        Some(false) => "off",
        None => "default",
    };
    changes.compare("cman", "wait for all", &wait(old), &wait(new));
    diff_stack::diff_stack(changes, old, new);
    let before = &old.totem;
    let after = &new.totem;
    changes.compare("totem", "token (ms)", &before.token_ms, &after.token_ms);
    changes.compare_option("totem", "consensus (ms)", &before.consensus_ms, &after.consensus_ms);
    changes.compare_option("totem", "join (ms)", &before.join_ms, &after.join_ms);
    let retransmits = (&before.token_retransmits_before_loss, &after.token_retransmits_before_loss);
    changes.compare_option("totem", "token retransmits before loss", retransmits.0, retransmits.1);
    let before = &old.fence_daemon;
    let after = &new.fence_daemon;
    let forever = |delay: Option<u64>| delay.map_or("forever".to_owned(), |delay| format!("{delay} s"));
    let post_join = (forever(before.post_join_delay_s), forever(after.post_join_delay_s));
    changes.compare("fence daemon", "post join delay", &post_join.0, &post_join.1);
    changes.compare("fence daemon", "post fail delay (s)", &before.post_fail_delay_s, &after.post_fail_delay_s);
    changes.compare_switch("fence daemon", "clean start", before.clean_start, after.clean_start);
    changes.compare_switch("fence daemon", "skip undefined", before.skip_undefined, after.skip_undefined);
    changes.compare("fence daemon", "override time (s)", &before.override_time_s, &after.override_time_s);
    changes.compare_switch("fence daemon", "require witness", before.require_witness, after.require_witness);
    changes.compare("fence daemon", "witness timeout (s)", &before.witness_timeout_s, &after.witness_timeout_s);
    let fast = (!before.no_fast_detection, !after.no_fast_detection);
    changes.compare_switch("fence daemon", "fast failure detection", fast.0, fast.1);
    let storage = (before.allow_storage_fencing, after.allow_storage_fencing);
    changes.compare_switch("fence daemon", "allow storage fencing", storage.0, storage.1);
    changes.compare_switch("fence daemon", "set up without fencing", before.no_fencing, after.no_fencing);
    changes.compare_switch("rm", "disabled", old.rm.disabled, new.rm.disabled);
    changes.compare_switch("rm", "central processing", old.rm.central_processing, new.rm.central_processing);
    changes.compare_switch("rm", "retry of failed starts", !old.rm.stay_stopped, !new.rm.stay_stopped);
    let shown = |text: &Option<String>| text.clone().unwrap_or_else(|| "none".to_owned());
    changes.compare("rm", "watchdog", &shown(&old.rm.watchdog), &shown(&new.rm.watchdog));
    let limit = |rm: &Rm| rm.quorum_loss_reboot_ms.map_or_else(|| "never".to_owned(), |ms| format!("{} s", ms / 1000));
    changes.compare("rm", "reboot after a loss of quorum", &limit(&old.rm), &limit(&new.rm));
    let wait_s = |rm: &Rm| rm.start_alone_ms.unwrap_or(START_ALONE_DEFAULT_MS) / 1000;
    changes.compare("rm", "start delay for a node that boots alone (s)", &wait_s(&old.rm), &wait_s(&new.rm));
    let rate = |rm: &Rm| shown(&rm.arp_rate.map(|rate| rate.to_string()));
    changes.compare("rm", "arp_rate", &rate(&old.rm), &rate(&new.rm));
}

fn diff_node(changes: &mut Changes, subject: &Value, old: &Node, new: &Node) {
    changes.compare(subject, "node ID", &old.id, &new.id);
    changes.compare(subject, "votes", &old.votes, &new.votes);
    changes.compare_option(subject, "altname", &old.altname, &new.altname);
    diff_size(changes, subject, old.capacity, new.capacity);
    let [before, after] =
        [old, new].map(|node| node.attributes.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    changes.compare_attributes(subject, &before.collect(), &after.collect());
    let names =
        |methods: &[FenceMethod]| methods.iter().map(|method| method.name.as_str()).collect::<Vec<_>>().join(", ");
    let before = names(&old.methods);
    let after = names(&new.methods);
    if before != after {
        let text = |names: String| if names.is_empty() { "none".to_owned() } else { names };
        changes.compare(subject, "fence methods", &text(before), &text(after));
    }
    let earlier = by_key(&old.methods, |method| &method.name);
    for method in &new.methods {
        let Some(before) = earlier.get(&method.name) else { continue };
        let devices = |method: &FenceMethod| {
            method.devices.iter().map(|instance| instance.device.clone()).collect::<Vec<_>>().join(", ")
        };
        if devices(before) != devices(method) {
            let what = sentence!("devices of fence method {method}", method = method.name);
            changes.compare(subject, what, &devices(before), &devices(method));
        } else if before.devices.iter().map(own_arguments).ne(method.devices.iter().map(own_arguments)) {
            changes.push(
                ChangeKind::Changed,
                subject,
                sentence!("arguments of fence method {method} changed", method = method.name),
            );
        }
    }
    if old.unfence.len() != new.unfence.len()
        || old.unfence.iter().zip(&new.unfence).any(|(one, other)| one.device != other.device)
    {
        changes.push(ChangeKind::Changed, subject, "unfencing devices changed");
    }
}

/// The node's own arguments. The device's arguments follow `nodename` and are reported once, for the device.
fn own_arguments(instance: &FenceInstance) -> Vec<&(String, String)> {
    instance.arguments.iter().take_while(|(name, _)| name != "nodename").collect()
}

fn diff_device(changes: &mut Changes, subject: &Value, old: &FenceDevice, new: &FenceDevice) {
    changes.compare(subject, "agent", &old.agent, &new.agent);
    changes.compare_attributes(subject, &pairs(&old.attributes), &pairs(&new.attributes));
}

fn pairs(attributes: &[(String, String)]) -> BTreeMap<&str, &str> {
    attributes.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
}

fn diff_domain(changes: &mut Changes, subject: &Value, old: &Domain, new: &Domain) {
    changes.compare(subject, "name", &old.name, &new.name);
    changes.compare_switch(subject, "ordered", old.ordered, new.ordered);
    changes.compare_switch(subject, "restricted", old.restricted, new.restricted);
    changes.compare_switch(subject, "no failback", old.nofailback, new.nofailback);
    let earlier = by_key(&old.nodes, |(name, _)| name);
    let later = by_key(&new.nodes, |(name, _)| name);
    for (name, priority) in &new.nodes {
        match earlier.get(name) {
            None => changes.push(ChangeKind::Changed, subject, sentence!("node {name} added", name)),
            Some((_, before)) => changes.compare(subject, sentence!("priority of node {name}", name), before, priority),
        }
    }
    for (name, _) in old.nodes.iter().filter(|(name, _)| !later.contains_key(name)) {
        changes.push(ChangeKind::Changed, subject, sentence!("node {name} removed", name));
    }
}

fn diff_resource(changes: &mut Changes, subject: &Value, old: &GlobalResource, new: &GlobalResource) {
    changes.compare_attributes(subject, &pairs(&old.attributes), &pairs(&new.attributes));
}

fn diff_database(changes: &mut Changes, subject: &Value, old: &Service, new: &Service) {
    fn given(values: &BTreeMap<String, String>) -> BTreeMap<&str, &str> {
        values.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
    }
    let name = |service: &Service| service.database.as_ref().map(|database| database.name.clone());
    match (&old.database, &new.database) {
        (Some(before), Some(after)) if before.name == after.name => {
            let [mut earlier, mut later] = [before, after].map(|database| given(&database.attributes));
            // Its value is a serial number, which means nothing to a reader.
            if earlier.remove(RESTORED) != later.remove(RESTORED) {
                changes.push(ChangeKind::Changed, subject, sentence!("the last restore from a backup differs"));
            }
            changes.compare_attributes(subject, &earlier, &later);
            let poolers = |all: &[Pooler]| {
                all.iter().map(|it| format!("{}@{it}", it.user)).reduce(|all, one| format!("{all}, {one}"))
            };
            changes.compare_option(subject, "PgBouncer", &poolers(&before.poolers), &poolers(&after.poolers));
            for pooler in &after.poolers {
                let Some(earlier) = before.poolers.iter().find(|it| it.has_address_of(pooler)) else { continue };
                let name = format!("password of PgBouncer {pooler}");
                let [old, new] = [earlier, pooler].map(|it| it.password.as_deref().unwrap_or_default());
                changes.compare_values(subject, &[(&*name, old)].into(), &[(&*name, new)].into(), |_, _| true);
            }
            // A version without the ID keeps it.
            changes.compare_option(subject, "data ID", &old.data_id, &new.data_id.or(old.data_id));
            changes.compare_values(
                subject,
                &given(&before.settings),
                &given(&after.settings),
                masking::is_secret_setting,
            );
        }
        _ => changes.compare_option(subject, "replicated database", &name(old), &name(new)),
    }
}

fn diff_client_checks(changes: &mut Changes, subject: &Value, old: &[ClientCheck], new: &[ClientCheck]) {
    fn given(check: &ClientCheck) -> BTreeMap<&str, &str> {
        check.attributes.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
    }
    let title = |check: &ClientCheck| sentence!("client check {name}", name = check.name).part();
    let mut inside = Changes(Vec::new());
    for gone in old.iter().filter(|check| new.iter().all(|other| other.name != check.name)) {
        inside.push(ChangeKind::Removed, title(gone), "");
    }
    for check in new {
        match old.iter().find(|other| other.name == check.name) {
            Some(earlier) => inside.compare_attributes(&title(check), &given(earlier), &given(check)),
            None => inside.push(ChangeKind::Added, title(check), ""),
        }
    }
    for change in inside.0 {
        changes.push(ChangeKind::Changed, subject, change.sentence);
    }
}

fn diff_service(changes: &mut Changes, subject: &Value, old: &Service, new: &Service) {
    changes.compare(subject, "instance", &old.instance().bare(), &new.instance().bare());
    let tags = |service: &Service| Some(tags::write(&service.tags)).filter(|tags| !tags.is_empty());
    changes.compare_option(subject, "tags", &tags(old), &tags(new));
    changes.compare_option(subject, "failover domain", &old.domain, &new.domain);
    changes.compare_switch(subject, "autostart", old.autostart, new.autostart);
    changes.compare(subject, "exclusive", &old.exclusive, &new.exclusive);
    changes.compare(subject, "recovery", &old.recovery.name(), &new.recovery.name());
    changes.compare(subject, "max restarts", &old.max_restarts, &new.max_restarts);
    changes.compare(subject, "restart expire time (ms)", &old.restart_expire_ms, &new.restart_expire_ms);
    changes.compare_option(subject, "drain (ms)", &old.drain_ms, &new.drain_ms);
    let list = |names: &[ServiceName]| Some(write_names(names)).filter(|text| !text.is_empty());
    changes.compare_option(subject, "depends on", &list(&old.depend), &list(&new.depend));
    changes.compare_option(subject, "starts after", &list(&old.rules.after), &list(&new.rules.after));
    diff_size(changes, subject, old.rules.demand, new.rules.demand);
    changes.compare_switch(subject, "hard dependency", old.depend_hard, new.depend_hard);
    changes.compare_switch(subject, "instances on all nodes", old.copies, new.copies);
    let needs =
        |service: &Service| service.needs.iter().map(ToString::to_string).reduce(|all, one| format!("{all}, {one}"));
    changes.compare_option(subject, "needed instances", &needs(old), &needs(new));
    let targets = |service: &Service| match service.targets.as_deref() {
        None => "all".to_owned(),
        Some([]) => "none".to_owned(),
        Some(targets) => targets.join(", "),
    };
    changes.compare(subject, "connectivity targets", &targets(old), &targets(new));
    diff_database(changes, subject, old, new);
    diff_client_checks(changes, subject, &old.checks, &new.checks);
    let before = flatten(&old.tree);
    let after = flatten(&new.tree);
    let in_old = by_key(&before, |(path, _)| path);
    let in_new = by_key(&after, |(path, _)| path);
    for (path, _) in before.iter().filter(|(path, _)| !in_new.contains_key(path)) {
        changes.push(ChangeKind::Changed, subject, sentence!("resource {path} removed", path));
    }
    for (path, resource) in &after {
        let Some((_, earlier)) = in_old.get(path) else {
            changes.push(ChangeKind::Changed, subject, sentence!("resource {path} added", path));
            continue;
        };
        let mut inside = Changes(Vec::new());
        let resource_path = &sentence!("resource {path}", path).part();
        inside.compare_attributes(resource_path, &own(earlier), &own(resource));
        if earlier.isolation != resource.isolation {
            inside.push(ChangeKind::Changed, resource_path, "failure handling changed");
        }
        if earlier.actions != resource.actions {
            inside.push(ChangeKind::Changed, resource_path, "actions changed");
        }
        for change in inside.0 {
            changes.push(ChangeKind::Changed, subject, change.sentence);
        }
    }
    let order = |list: &[(String, &Resource)]| list.iter().map(|(path, _)| path.clone()).collect::<Vec<_>>();
    let mut before_order = order(&before);
    let mut after_order = order(&after);
    before_order.retain(|path| in_new.contains_key(path));
    after_order.retain(|path| in_old.contains_key(path));
    if before_order != after_order {
        changes.push(ChangeKind::Changed, subject, "resource order changed");
    }
}

fn own(resource: &Resource) -> BTreeMap<&str, &str> {
    resource.attributes.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
}

/// Resources with their paths: `fs:data / ip:10.0.0.1`.
fn flatten(tree: &[Resource]) -> Vec<(String, &Resource)> {
    fn push<'a>(above: &str, tree: &'a [Resource], out: &mut Vec<(String, &'a Resource)>) {
        for resource in tree {
            let path = if above.is_empty() { resource.name.0.clone() } else { format!("{above} / {}", resource.name) };
            out.push((path.clone(), resource));
            push(&path, &resource.children, out);
        }
    }
    let mut out = Vec::new();
    push("", tree, &mut out);
    out
}

/// Number of context lines around each difference.
const CONTEXT_LINES: usize = 3;
/// Beyond this many differing lines, stop searching for a minimal diff and show everything between the first and last
/// difference as replaced.
const EDITS_MAX: usize = 2000;

/// A run of differing lines with its surroundings; line numbers count from 1.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Hunk {
    pub old_start: usize,
    pub new_start: usize,
    pub lines: Vec<DiffLine>,
}

/// One line of a hunk, without its line end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DiffLine {
    pub kind: LineKind,
    pub text: String,
}

/// Which side of the diff a line belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LineKind {
    Both,
    Old,
    New,
}

impl fmt::Display for Hunk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = |left_out: LineKind| self.lines.iter().filter(|line| line.kind != left_out).count();
        let old = count(LineKind::New);
        let new = count(LineKind::Old);
        writeln!(f, "@@ -{},{old} +{},{new} @@", self.old_start, self.new_start)?;
        for line in &self.lines {
            let mark = match line.kind {
                LineKind::Both => ' ',
                LineKind::Old => '-',
                LineKind::New => '+',
            };
            writeln!(f, "{mark}{}", line.text)?;
        }
        Ok(())
    }
}

/// Differences line by line, secrets masked.
pub fn line_diff(old: &str, new: &str) -> Vec<Hunk> {
    let (old, new) = masking::mask_pair(old, new);
    let old: Vec<&str> = old.lines().collect();
    let new: Vec<&str> = new.lines().collect();
    hunks(&compare_lines(&old, &new))
}

/// Every line of both texts in order, with the side that it is on. Secrets are not masked: use this for merging, never
/// for display.
pub fn compare_lines<'t>(old: &[&'t str], new: &[&'t str]) -> Vec<(LineKind, &'t str)> {
    let before = old.iter().zip(new).take_while(|(one, other)| one == other).count();
    let old_rest = &old[before..];
    let new_rest = &new[before..];
    let after = old_rest.iter().rev().zip(new_rest.iter().rev()).take_while(|(one, other)| one == other).count();
    let (old_middle, tail) = old_rest.split_at(old_rest.len() - after);
    let new_middle = &new_rest[..new_rest.len() - after];
    let both = |lines: &[&'t str]| lines.iter().map(|line| (LineKind::Both, *line)).collect::<Vec<_>>();
    let mut lines = both(&old[..before]);
    lines.extend(shortest_edit(old_middle, new_middle));
    lines.extend(both(tail));
    lines
}

/// Myers' greedy search for the fewest lines to remove and add.
fn shortest_edit<'t>(old: &[&'t str], new: &[&'t str]) -> Vec<(LineKind, &'t str)> {
    let replaced = || {
        let gone = old.iter().map(|line| (LineKind::Old, *line));
        gone.chain(new.iter().map(|line| (LineKind::New, *line))).collect()
    };
    let most = (old.len() + new.len()).min(EDITS_MAX);
    // `reached[k + most]`: how far into `old` the search has advanced on the diagonal k = position in old − position in
    // new.
    let mut reached = vec![0_usize; 2 * most + 3];
    let mut trace: Vec<Vec<usize>> = Vec::new();
    for edits in 0..=most {
        trace.push(reached[most - edits..=most + edits + 2].to_vec());
        for step in 0..=edits {
            // The diagonal is shifted by most + 1 so that it is never negative.
            let diagonal = most + 1 + 2 * step - edits;
            let down = step == 0 || (step != edits && reached[diagonal - 1] < reached[diagonal + 1]);
            let mut at_old = if down { reached[diagonal + 1] } else { reached[diagonal - 1] + 1 };
            let Some(mut at_new) = (at_old + most + 1).checked_sub(diagonal) else { continue };
            while at_old < old.len() && at_new < new.len() && old[at_old] == new[at_new] {
                at_old += 1;
                at_new += 1;
            }
            reached[diagonal] = at_old;
            if at_old >= old.len() && at_new >= new.len() {
                return walk_back(old, new, &trace);
            }
        }
    }
    replaced()
}

/// Backtracks along the search path from the end to the start.
fn walk_back<'t>(old: &[&'t str], new: &[&'t str], trace: &[Vec<usize>]) -> Vec<(LineKind, &'t str)> {
    let mut at_old = old.len();
    let mut at_new = new.len();
    let mut lines = Vec::new();
    for (edits, reached) in trace.iter().enumerate().rev() {
        // `reached` holds the diagonals from −edits−1 to edits+1.
        let index = at_old + edits + 1 - at_new;
        let down = index == 1 || (index != 2 * edits + 1 && reached[index - 1] < reached[index + 1]);
        let previous_index = if down { index + 1 } else { index - 1 };
        let (previous_old, previous_new) = match edits {
            0 => (0, 0),
            _ => (reached[previous_index], reached[previous_index] + edits + 1 - previous_index),
        };
        while at_old > previous_old && at_new > previous_new {
            at_old -= 1;
            at_new -= 1;
            lines.push((LineKind::Both, old[at_old]));
        }
        if edits > 0 {
            if down {
                at_new -= 1;
                lines.push((LineKind::New, new[at_new]));
            } else {
                at_old -= 1;
                lines.push((LineKind::Old, old[at_old]));
            }
        }
    }
    lines.reverse();
    lines
}

fn hunks(lines: &[(LineKind, &str)]) -> Vec<Hunk> {
    let differing: Vec<usize> =
        lines.iter().enumerate().filter(|(_, (kind, _))| *kind != LineKind::Both).map(|(index, _)| index).collect();
    let mut ranges: Vec<(usize, usize)> = Vec::new();
    for index in differing {
        let start = index.saturating_sub(CONTEXT_LINES);
        let end = (index + CONTEXT_LINES + 1).min(lines.len());
        match ranges.last_mut() {
            Some((_, last)) if start <= *last => *last = end,
            _ => ranges.push((start, end)),
        }
    }
    let number =
        |index: usize, left_out: LineKind| lines[..index].iter().filter(|(kind, _)| *kind != left_out).count() + 1;
    let hunks = ranges.into_iter().map(|(start, end)| Hunk {
        old_start: number(start, LineKind::New),
        new_start: number(start, LineKind::Old),
        lines: lines[start..end]
            .iter()
            .map(|(kind, text)| DiffLine { kind: *kind, text: (*text).to_owned() })
            .collect(),
    });
    hunks.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The diff reproduces both texts and is minimal.
    #[test]
    fn lines_are_compared_without_loss_for_all_small_texts() {
        let texts: Vec<Vec<&str>> = (0..81)
            .map(|number: usize| {
                let mut number = number;
                let mut text = Vec::new();
                while number > 0 {
                    text.push(["a", "b", "c"][number % 3]);
                    number /= 3;
                }
                text
            })
            .collect();
        for old in &texts {
            for new in &texts {
                let lines = compare_lines(old, new);
                let pick = |left_out: LineKind| -> Vec<&str> {
                    lines.iter().filter(|(kind, _)| *kind != left_out).map(|(_, text)| *text).collect()
                };
                assert_eq!(pick(LineKind::New), *old, "{old:?} {new:?}");
                assert_eq!(pick(LineKind::Old), *new, "{old:?} {new:?}");
                let common = lines.iter().filter(|(kind, _)| *kind == LineKind::Both).count();
                assert_eq!(common, longest_common(old, new), "{old:?} {new:?}");
            }
        }
    }

    fn longest_common(old: &[&str], new: &[&str]) -> usize {
        match (old.split_first(), new.split_first()) {
            (Some((one, old_rest)), Some((other, new_rest))) if one == other => 1 + longest_common(old_rest, new_rest),
            (Some((_, old_rest)), Some((_, new_rest))) => {
                longest_common(old_rest, new).max(longest_common(old, new_rest))
            }
            _ => 0,
        }
    }

    #[test]
    fn texts_with_nothing_in_common_are_shown_as_replaced() {
        let old: Vec<String> = (0..3000).map(|number| format!("old {number}")).collect();
        let new: Vec<String> = (0..3000).map(|number| format!("new {number}")).collect();
        let hunks = line_diff(&old.join("\n"), &new.join("\n"));
        assert_eq!(hunks.len(), 1);
        assert_eq!(hunks[0].lines.len(), 6000);
    }
}

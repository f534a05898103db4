//! Finds services that already run when the daemon starts: it runs the status checks of their agents and creates
//! claims from the results.
//!
//! It checks the resources in cluster.conf, and those that an earlier daemon started since the node booted: a
//! resource that a newer configuration no longer contains may still run. The runner uses it before it joins the
//! group. It never starts or stops anything.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::conf::services::overlap::{always_ready, is_only_ready, overlapping};
use model::conf::services::start_order;
use model::conf::types::{Conf, Resource, Service};
use model::ids::{ResourceName, ServiceName};

use crate::event::RunId;
use crate::runner::subtree::{non_critical_part, without_children};
use crate::types::Claim;

/// The checks in progress, and their results.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct StartupProbe {
    runs: BTreeMap<RunId, (ServiceName, usize)>,
    services: BTreeMap<ServiceName, ServiceProbe>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct ServiceProbe {
    configured: Option<Service>,
    /// More than one: a tree was being replaced by another when the earlier daemon stopped.
    started: Vec<Service>,
    resources: Vec<(Resource, Option<ProbeResult>)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProbeResult {
    Running,
    Absent,
    /// Unknown: the resource may run.
    Uncertain,
}

/// A service that already runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DiscoveredService {
    pub(crate) tree: Arc<Service>,
    pub(crate) claim: Claim,
    /// Non-critical parts of a complete service that do not run, identified by their root resource.
    pub(crate) stopped_parts: BTreeSet<ResourceName>,
    /// All always-ready resources are running, and no others.
    pub(crate) is_ready: bool,
}

impl StartupProbe {
    pub(crate) fn new(conf: &Conf, started: BTreeMap<ServiceName, Vec<Service>>) -> Self {
        let mut services: BTreeMap<ServiceName, ServiceProbe> = BTreeMap::new();
        for (name, started) in started {
            services.entry(name).or_default().started = started;
        }
        for service in &conf.services {
            services.entry(service.name.clone()).or_default().configured = Some(service.clone());
        }
        for asked in services.values_mut() {
            for service in asked.configured.iter().chain(&asked.started) {
                for resource in start_order::start_order(service) {
                    let resource = without_children(resource);
                    if asked.resources.iter().all(|(known, _)| *known != resource) {
                        asked.resources.push((resource, None));
                    }
                }
            }
        }
        Self { runs: BTreeMap::new(), services }
    }

    /// The checks to run; `new_run` creates an ID for each.
    pub(crate) fn ask(&mut self, mut new_run: impl FnMut() -> RunId) -> Vec<(RunId, ServiceName, Resource)> {
        let mut questions = Vec::new();
        for (name, asked) in &self.services {
            for (index, (resource, _)) in asked.resources.iter().enumerate() {
                let id = new_run();
                self.runs.insert(id, (name.clone(), index));
                questions.push((id, name.clone(), resource.clone()));
            }
        }
        questions
    }

    /// Records a result. Returns whether the run was one of these checks.
    pub(crate) fn handle_run_finished(&mut self, id: RunId, code: Option<i32>) -> bool {
        let Some((service, index)) = self.runs.remove(&id) else { return false };
        let found = match code {
            Some(0) => ProbeResult::Running,
            // 7: not running; 5: not installed, so nothing can run.
            Some(7 | 5) => ProbeResult::Absent,
            _ => ProbeResult::Uncertain,
        };
        if let Some((_, answer)) = self.services.get_mut(&service).and_then(|asked| asked.resources.get_mut(index)) {
            *answer = Some(found);
        }
        true
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.runs.is_empty()
    }

    /// The running services, each with its tree and whether that tree runs completely.
    pub(crate) fn take_found(&mut self) -> Vec<(ServiceName, DiscoveredService)> {
        let services = std::mem::take(&mut self.services);
        services.into_iter().filter_map(|(name, asked)| asked.evaluate().map(|found| (name, found))).collect()
    }
}

impl ServiceProbe {
    pub(crate) fn evaluate(self) -> Option<DiscoveredService> {
        if self.resources.iter().all(|(_, found)| *found == Some(ProbeResult::Absent)) {
            return None;
        }
        let trees = || self.started.iter().chain(&self.configured);
        // During a replacement, no tree counts as complete, even if a later daemon has stopped, too.
        let replaced = self.started.len() > 1 || self.started.iter().any(has_twins);
        let ready = self.configured.as_ref().map(always_ready).filter(|part| !part.tree.is_empty());
        let is_part = |tree: &Service| ready.is_some() && is_only_ready(tree) && self.configured.as_ref() != Some(tree);
        // A copy has no owner.
        let is_part = |tree: &Service| tree.copies || is_part(tree);
        let whole =
            trees().filter(|tree| !replaced && !is_part(tree) && self.runs_as_owner()).find(|tree| self.is_whole(tree));
        if let Some(whole) = whole {
            let missing = self.resources.iter().filter(|(_, found)| *found != Some(ProbeResult::Running));
            let stopped_parts = missing.filter_map(|(resource, _)| non_critical_part(whole, &resource.name)).collect();
            return Some(DiscoveredService {
                tree: Arc::new(whole.clone()),
                claim: Claim::Full,
                stopped_parts,
                is_ready: false,
            });
        }
        if let Some(mut ready) = ready.filter(|part| !replaced && self.is_whole(part)) {
            // The cluster.conf on this node's disk may not be the active one, and may lack a `needs`.
            if let Some(started) = self.started.first() {
                ready.needs.clone_from(&started.needs);
            }
            let stopped_parts = BTreeSet::new();
            return Some(DiscoveredService {
                tree: Arc::new(ready),
                claim: Claim::Part,
                stopped_parts,
                is_ready: true,
            });
        }
        let both = trees().cloned().reduce(|both, tree| joined(&both, &tree))?;
        Some(DiscoveredService {
            tree: Arc::new(both),
            claim: Claim::Part,
            stopped_parts: BTreeSet::new(),
            is_ready: false,
        })
    }

    /// Whether any single-node resource is running. The others may have been started here before a move, while the
    /// service runs on another node.
    fn runs_as_owner(&self) -> bool {
        let trees = self.started.iter().chain(&self.configured).map(overlapping);
        let names =
            |tree: Service| start_order::start_order(&tree).into_iter().map(|one| one.name.clone()).collect::<Vec<_>>();
        let shared: BTreeSet<ResourceName> = trees.flat_map(names).collect();
        let mut alone = self.resources.iter().filter(|(resource, _)| !shared.contains(&resource.name)).peekable();
        alone.peek().is_none() || alone.any(|(_, found)| *found == Some(ProbeResult::Running))
    }

    /// The whole tree runs, except for non-critical parts, and nothing else does. A resource with the same name in
    /// another tree is the same resource with other parameters; its agent may be unable to tell them apart.
    fn is_whole(&self, tree: &Service) -> bool {
        let own: Vec<Resource> = start_order::start_order(tree).into_iter().map(without_children).collect();
        let names: BTreeSet<&ResourceName> = own.iter().map(|resource| &resource.name).collect();
        self.resources.iter().all(|(resource, found)| match found {
            Some(ProbeResult::Running) => names.contains(&resource.name),
            Some(ProbeResult::Absent) => !own.contains(resource) || non_critical_part(tree, &resource.name).is_some(),
            Some(ProbeResult::Uncertain) => own.contains(resource) && non_critical_part(tree, &resource.name).is_some(),
            None => false,
        })
    }
}

/// Whether one name refers to two resources. This is possible only while one tree is replaced by another.
fn has_twins(tree: &Service) -> bool {
    let mut names = BTreeSet::new();
    !start_order::start_order(tree).into_iter().all(|resource| names.insert(&resource.name))
}

/// Everything that may run while one tree is replaced by another; each resource comes before its children in both
/// trees.
pub(crate) fn joined(old: &Service, new: &Service) -> Service {
    let mut both = old.clone();
    join(&mut both.tree, &new.tree);
    both
}

pub(crate) fn join(known: &mut Vec<Resource>, more: &[Resource]) {
    for resource in more {
        match known.iter_mut().find(|known| without_children(known) == without_children(resource)) {
            Some(known) => join(&mut known.children, &resource.children),
            None => known.push(resource.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a service that is `configured` in cluster.conf and was started as `started`; the resources `running`
    /// run.
    fn evaluate(configured: &str, started: &[&str], running: &[&str]) -> Option<(Vec<String>, Claim)> {
        let conf = conf(configured);
        let trees: Vec<Service> = started.iter().map(|inside| conf_of(inside).services.remove(0)).collect();
        let name = ServiceName::from("service:web");
        let journal = if trees.is_empty() { BTreeMap::new() } else { BTreeMap::from([(name, trees)]) };
        let mut probing = StartupProbe::new(&conf, journal);
        let mut next = 0;
        let questions = probing.ask(|| {
            next += 1;
            RunId(next)
        });
        for (id, _, resource) in questions {
            let code = if running.contains(&resource.name.0.as_str()) { 0 } else { 7 };
            assert!(probing.handle_run_finished(id, Some(code)));
        }
        assert!(probing.is_complete());
        let (_, DiscoveredService { tree, claim, stopped_parts, .. }) = probing.take_found().pop()?;
        assert!(stopped_parts.is_empty() || claim == Claim::Full);
        let tree = Service {
            tree: tree.tree.iter().filter(|top| !stopped_parts.contains(&top.name)).cloned().collect(),
            ..(*tree).clone()
        };
        Some((start_order::start_order(&tree).iter().map(|resource| resource.name.0.clone()).collect(), claim))
    }

    fn conf(inside: &str) -> Conf {
        if inside.is_empty() { conf_text("") } else { conf_of(inside) }
    }

    fn conf_of(inside: &str) -> Conf {
        conf_text(&format!("<service name='web'>{inside}</service>"))
    }

    fn conf_text(services: &str) -> Conf {
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='n1' nodeid='1'/></clusternodes>\
             <rm>{services}</rm></cluster>"
        );
        model::conf::load(&text).conf.unwrap()
    }

    const A: &str = "<script name='a' file='/etc/init.d/a'/>";
    const B: &str = "<script name='b' file='/etc/init.d/b'/>";
    const A_ELSEWHERE: &str = "<script name='a' file='/opt/a'/>";

    fn found(names: &[&str], claim: Claim) -> Option<(Vec<String>, Claim)> {
        Some((names.iter().map(|name| (*name).to_owned()).collect(), claim))
    }

    #[test]
    fn without_a_journal_only_configured_resources_are_probed() {
        assert_eq!(
            evaluate(&format!("{A}{B}"), &[], &["script:a", "script:b"]),
            found(&["script:a", "script:b"], Claim::Full)
        );
        assert_eq!(evaluate(&format!("{A}{B}"), &[], &["script:a"]), found(&["script:a", "script:b"], Claim::Part));
        assert_eq!(evaluate(&format!("{A}{B}"), &[], &[]), None);
    }

    #[test]
    fn a_non_critical_part_that_does_not_run_leaves_the_rest_whole() {
        let optional = B.replace("/>", " __independent_subtree='2'/>");
        let both = format!("{A}{optional}");
        assert_eq!(evaluate(&both, &[&both], &["script:a"]), found(&["script:a"], Claim::Full));
        assert_eq!(evaluate(&both, &[&both], &["script:b"]), found(&["script:a", "script:b"], Claim::Part));
    }

    #[test]
    fn resources_prepared_for_a_move_are_a_partial_claim() {
        let marked = A.replace("/>", " __overlap='move'/>");
        let service = format!("<ip address='10.0.0.1' __independent_subtree='2'/>{marked}");
        let claim = |started: &[&str], running: &[&str]| evaluate(&service, started, running).unwrap().1;
        assert_eq!(claim(&[&marked], &["script:a"]), Claim::Part);
        assert_eq!(claim(&[&service], &["script:a"]), Claim::Part);
        assert_eq!(claim(&[&service], &["ip:10.0.0.1", "script:a"]), Claim::Full);
    }

    #[test]
    fn resource_removed_from_the_configuration_is_a_partial_claim() {
        let started = format!("{A}{B}");
        assert_eq!(evaluate(A, &[&started, A], &["script:b"]), found(&["script:a", "script:b"], Claim::Part));
    }

    #[test]
    fn complete_started_tree_is_a_full_claim_despite_new_configuration() {
        let started = format!("{A}{B}");
        assert_eq!(evaluate(A, &[&started], &["script:a", "script:b"]), found(&["script:a", "script:b"], Claim::Full));
        assert_eq!(evaluate(A_ELSEWHERE, &[A], &["script:a"]), found(&["script:a"], Claim::Full));
    }

    #[test]
    fn a_service_that_is_no_longer_configured_is_found() {
        assert_eq!(evaluate("", &[A], &["script:a"]), found(&["script:a"], Claim::Full));
        assert_eq!(evaluate("", &[A], &[]), None);
    }

    #[test]
    fn no_full_claim_during_a_tree_replacement() {
        assert_eq!(
            evaluate(A_ELSEWHERE, &[A, A_ELSEWHERE], &["script:a"]),
            found(&["script:a", "script:a"], Claim::Part)
        );
    }
}

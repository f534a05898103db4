//! Which services of a Compose file the cluster starts, and which of them clients need.

use std::collections::{BTreeMap, BTreeSet};

use model::conf::services::compose::{Application, NONE_NEEDED};
use serde_json::Value;

use super::project::{ComposeService, Port, Project};

pub type Names = BTreeSet<String>;

/// What became of the container of a service before the adoption.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Activity {
    /// By a signal, or it never started.
    Stopped,
    /// By itself.
    Ended,
    Runs,
}

/// The parts that pass the test, and all that they reach by `edges`.
fn reach(
    project: &Project,
    is_root: impl Fn(&ComposeService) -> bool,
    edges: impl Fn(&ComposeService) -> Vec<&String>,
) -> Names {
    let mut open = Vec::from_iter(project.parts.iter().filter(|part| is_root(part)));
    let mut found = Names::new();
    while let Some(part) = open.pop() {
        if found.insert(part.name.clone()) {
            open.extend(edges(part).into_iter().filter_map(|name| project.part(name)));
        }
    }
    found
}

pub fn with_dependencies(project: &Project, is_root: impl Fn(&ComposeService) -> bool) -> Names {
    reach(project, is_root, |part| part.dependencies.iter().collect())
}

/// Sets `profiles`, `skip` and `jobs` so that the cluster starts what runs now. `all` has the services of every
/// profile, `usual` those that Compose starts without options. If nothing runs, those count as running.
pub fn follow(application: &mut Application, all: &Project, usual: &Project, seen: &BTreeMap<String, Activity>) {
    let is = |part: &ComposeService, activity| seen.get(&part.name) == Some(&activity);
    let is_usual = |part: &ComposeService| usual.part(&part.name).is_some();
    let is_up = all.parts.iter().any(|part| is(part, Activity::Runs));
    let started = with_dependencies(all, |part| match is_up {
        true => is(part, Activity::Runs),
        false => is_usual(part) || (seen.contains_key(&part.name) && !part.may_end),
    });
    let is_job = |part: &ComposeService| is_usual(part) && part.may_end && is(part, Activity::Ended);
    let kept = with_dependencies(all, |part| started.contains(&part.name) || is_job(part));
    // The profile of a tool that was used stays on, so that its volumes follow the service.
    let used = || all.parts.iter().filter(|part| kept.contains(&part.name) || seen.contains_key(&part.name));
    let mut profiles = Vec::new();
    // An option replaces the profiles of the environment.
    if !used().all(is_usual) {
        for part in used() {
            if !part.profiles.iter().any(|profile| profiles.contains(profile)) {
                profiles.extend(part.profiles.first().cloned());
            }
        }
    }
    let active = all.parts.iter().filter(|part| is_usual(part) || part.profiles.iter().any(|it| profiles.contains(it)));
    application.skip = active.map(|part| part.name.clone()).filter(|name| !kept.contains(name)).collect();
    application.jobs = kept.difference(&started).cloned().collect();
    application.profiles = profiles;
}

/// Removes the skipped services from a resolved project, and those that were added to their profiles later.
pub fn remove_skipped(config: &mut Value, application: &Application) {
    let project = Project::read(config);
    let skipped = || application.skip.iter().filter_map(|name| project.part(name));
    let is_further_tool = |part: &ComposeService| {
        !application.images.is_empty()
            && !application.images.contains_key(&part.name)
            && part.may_end
            && skipped().flat_map(|it| &it.profiles).any(|profile| part.profiles.contains(profile))
    };
    let kept = with_dependencies(&project, |part| !application.skip.contains(&part.name) && !is_further_tool(part));
    if let Some(services) = config.get_mut("services").and_then(Value::as_object_mut) {
        services.retain(|name, _| kept.contains(name));
    }
}

/// The services that run at every start.
pub fn started(project: &Project, application: &Application) -> Names {
    with_dependencies(project, |part| !application.jobs.contains(&part.name))
}

/// The services behind this port, or behind any published one, and those that they use. Without such a service, all
/// that do not end by themselves.
pub fn serving(project: &Project, port: Option<u16>) -> Names {
    let is_open = |it: &Port| !it.address.is_some_and(|it| it.is_loopback()) && (port.is_none() || it.number == port);
    let tests: [&dyn Fn(&ComposeService) -> bool; 4] =
        [&|part| part.ports.iter().any(is_open), &|part| part.uses_host_network, &|part| !part.may_end, &|_| true];
    let mut found =
        tests.iter().map(|test| reach(project, test, |part| part.dependencies.iter().chain(&part.mentions).collect()));
    found.find(|names| !names.is_empty()).unwrap_or_default()
}

/// The services whose repeated failure moves the application.
pub fn needed(project: &Project, application: &Application) -> Names {
    let named = Names::from_iter(application.needed.iter().filter(|name| project.part(name).is_some()).cloned());
    let is_none = application.needed.iter().any(|name| name.eq_ignore_ascii_case(NONE_NEEDED));
    if named.is_empty() && !is_none { serving(project, None) } else { named }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn clients_need_services_behind_a_shared_network_and_other_host_names() {
        let project = Project::read(&json!({"name": "shop", "services": {
            "vpn": {"ports": [{"published": "80"}]},
            "web": {
                "network_mode": "service:vpn",
                "environment": {"DB": "postgres://shop_db/x", "CACHE": "cache.internal:6379", "MAIL": "smtp"},
            },
            "db": {"container_name": "shop_db"},
            "redis": {"networks": {"default": {"aliases": ["cache.internal"]}}},
            "mail": {"hostname": "smtp"},
            "exporter": {"network_mode": "service:db", "restart": "always"},
            "debug": {"network_mode": "service:vpn", "profiles": ["tools"]},
        }}));
        assert_eq!(Vec::from_iter(serving(&project, Some(80))), ["db", "mail", "redis", "vpn", "web"]);
    }
}

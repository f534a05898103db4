//! Compares the agents that a configuration needs across nodes. A missing or different agent would otherwise go
//! unnoticed until failover.
//!
//! Pure: the lists come from each node's ricci. Called by the console.

use std::collections::{BTreeMap, BTreeSet};

use crate::wire::api::AgentSummary;
use model::agents::packages::Distribution;
use model::conf::cluster::watchdog;
use model::conf::finding::{ConfLocation, Finding, Severity};
use model::conf::types::{Conf, Service};
use model::conf::{LoadedConf, agent_validation};
use model::ids::{NodeName, ServiceName};
use model::sentence::{Sentence, Text};
use model::{placement, sentence};

/// The agents of the nodes that answered, by name.
pub type InstalledAgents = BTreeMap<NodeName, Vec<AgentSummary>>;

/// The distribution of each node, if known.
pub type Distributions = BTreeMap<NodeName, Distribution>;

/// A required agent: where it is first used, its purpose, and the nodes that need it.
struct RequiredAgent {
    agent: String,
    place: ConfLocation,
    what: Sentence,
    nodes: BTreeSet<NodeName>,
}

/// Reports every agent that is missing or different on a node that needs it. Skips nodes that are not in `installed`.
pub fn differences(loaded: &LoadedConf, installed: &InstalledAgents, distributions: &Distributions) -> Vec<Finding> {
    needs(loaded).iter().flat_map(|need| check_need(need, installed, distributions)).collect()
}

fn needs(loaded: &LoadedConf) -> Vec<RequiredAgent> {
    let Some(conf) = &loaded.conf else { return Vec::new() };
    let mut needs: BTreeMap<String, RequiredAgent> = BTreeMap::new();
    let services: BTreeMap<&ServiceName, &Service> =
        conf.services.iter().map(|service| (&service.name, service)).collect();
    // Every use of an agent within a service needs it on the same nodes.
    let mut placed: BTreeSet<(String, ServiceName)> = BTreeSet::new();
    for question in agent_validation::questions(loaded, None) {
        let service =
            services.get(&question.service).filter(|_| placed.insert((question.runner(), question.service.clone())));
        let nodes = service.map(|service| may_run(conf, service)).unwrap_or_default();
        let what = sentence!("{resource} of {service}", resource = question.resource, service = question.service);
        let agent = question.runner();
        let need = RequiredAgent { agent: agent.clone(), place: question.place, what, nodes: BTreeSet::new() };
        needs.entry(agent).or_insert(need).nodes.extend(nodes);
    }
    for device in loaded.document.select("/cluster/fencedevices/fencedevice") {
        let attribute = |name| loaded.document.attribute(device, name).unwrap_or_default();
        let agent = attribute("agent").to_owned();
        // The watchdog is built into rgmanager.
        if agent.is_empty() || agent == watchdog::AGENT {
            continue;
        }
        let place = loaded.document.place(device);
        let what = sentence!("fence device {name}", name = attribute("name"));
        // Any surviving node may have to fence.
        let nodes = conf.nodes.iter().map(|node| node.name.clone()).collect();
        needs.entry(agent.clone()).or_insert(RequiredAgent { agent, place, what, nodes });
    }
    needs.into_values().collect()
}

/// The nodes that can run a service.
fn may_run(conf: &Conf, service: &Service) -> Vec<NodeName> {
    let allowed = conf.nodes.iter().filter(|node| placement::is_allowed(conf, service, node.id));
    allowed.map(|node| node.name.clone()).collect()
}

fn check_need(need: &RequiredAgent, installed: &InstalledAgents, distributions: &Distributions) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut tell = |rule: &str, text: Sentence, hint: &str| {
        let place = need.place.clone();
        findings.push(Finding::new(rule, Severity::Warning, place, text, hint));
    };
    let on = |node: &NodeName| installed.get(node).map(|all| all.iter().find(|agent| agent.name == need.agent));
    let agent = &need.agent;
    let what = &need.what;
    // Nodes of different distributions need different commands.
    let mut lacking: BTreeMap<Option<String>, Vec<&str>> = BTreeMap::new();
    for node in need.nodes.iter().filter(|node| matches!(on(node), Some(None))) {
        let command = distributions.get(node).and_then(|distribution| distribution.install_command(agent));
        lacking.entry(command).or_default().push(node.as_str());
    }
    for (command, nodes) in lacking {
        let nodes = nodes.join(", ");
        if let Some(command) = command {
            let text = sentence!(
                "{what} requires {agent}, which is not installed on {nodes}: {command}",
                what,
                agent,
                nodes,
                command
            );
            tell("agent-missing", text, "run the command as root on the node");
            continue;
        }
        let text = sentence!("{what} requires {agent}, which is not installed on {nodes}", what, agent, nodes);
        let somewhere = installed.values().flatten().any(|summary| summary.name == *agent);
        let hint = if somewhere {
            "install the same package as on the other nodes"
        } else {
            "install the agent's package on all nodes, or correct the resource type"
        };
        tell("agent-missing", text, hint);
    }
    let mut by_digest: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for node in &need.nodes {
        let Some(Some(summary)) = on(node) else { continue };
        if let Some(problem) = &summary.problem {
            let text = sentence!(
                "{what} requires {agent}, which does not work on {node}: {problem}",
                what,
                agent,
                node,
                problem
            );
            tell("agent-unusable", text, "check the agent on that node");
        }
        if let Some(digest) = &summary.digest {
            let version = summary.version.as_deref().map(|version| format!(" ({version})")).unwrap_or_default();
            by_digest.entry(digest).or_default().push(format!("{node}{version}"));
        }
    }
    if by_digest.len() > 1 {
        let groups: Vec<Text> = by_digest.into_values().map(|nodes| nodes.join(", ").into()).collect();
        let groups = Text::join(&groups, |first, rest| sentence!("{first} differs from {rest}", first, rest));
        let text = sentence!("{what} requires {agent}, which differs between the nodes: {groups}", what, agent, groups);
        tell("agent-differs", text, "install the same package version on all nodes");
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONF: &str = r#"<cluster name="c" config_version="1"><clusternodes><clusternode name="a" nodeid="1"/><clusternode name="b"
nodeid="2"/><clusternode name="c" nodeid="3"/></clusternodes><fencedevices><fencedevice name="bmc" agent="fence_ipmilan"/>
<fencedevice name="built-in" agent="fence_watchdog"/></fencedevices><rm>
<failoverdomains><failoverdomain name="ab" restricted="1"><failoverdomainnode name="a"/><failoverdomainnode name="b"/></failoverdomain></failoverdomains>
<service name="web"><ip address="10.0.0.1/24"/></service><service name="db" domain="ab"><mysql name="m"/></service></rm></cluster>"#;

    fn agent(name: &str, version: &str) -> AgentSummary {
        let digest = Some(version.to_owned());
        AgentSummary { name: name.into(), short: String::new(), version: Some(version.into()), digest, problem: None }
    }

    fn told(installed: &[(&str, &[(&str, &str)])]) -> Vec<String> {
        found(installed).into_iter().map(|finding| finding.text.into()).collect()
    }

    fn found(installed: &[(&str, &[(&str, &str)])]) -> Vec<Finding> {
        let installed = installed.iter().map(|(node, agents)| {
            (NodeName::from(*node), agents.iter().map(|(name, version)| agent(name, version)).collect())
        });
        differences(&model::conf::load(CONF), &installed.collect(), &Distributions::new())
    }

    #[test]
    fn a_missing_agent_comes_with_the_command_that_installs_it_on_each_node() {
        let installed = ["a", "b", "c"].map(|node| (NodeName::from(node), Vec::new()));
        let distributions =
            [("a", Distribution::Debian), ("b", Distribution::Debian), ("c", Distribution::EnterpriseLinux)]
                .map(|(node, distribution)| (NodeName::from(node), distribution));
        let found = differences(&model::conf::load(CONF), &installed.into(), &distributions.into());
        let texts: Vec<String> = found.into_iter().map(|finding| finding.text.into()).collect();
        let bmc = "fence device bmc requires fence_ipmilan, which is not installed on";
        assert!(texts.contains(&format!("{bmc} a, b: apt install fence-agents-ipmilan")), "{texts:?}");
        assert!(texts.contains(&format!("{bmc} c: dnf install fence-agents-ipmilan")), "{texts:?}");
    }

    #[test]
    fn hint_omits_other_nodes_when_agent_is_missing_everywhere() {
        let (ip, bmc) = (("ocf:heartbeat:IPaddr2", "1"), ("fence_ipmilan", "4"));
        let hints = |mysql_on_b: bool| {
            let db = ("ocf:heartbeat:mysql", "1");
            let on_b: &[(&str, &str)] = if mysql_on_b { &[ip, bmc, db] } else { &[ip, bmc] };
            let found = found(&[("a", &[ip, bmc]), ("b", on_b)]);
            found.into_iter().map(|finding| finding.hint).collect::<Vec<_>>()
        };
        assert_eq!(hints(true), ["install the same package as on the other nodes"]);
        assert_eq!(hints(false), ["install the agent's package on all nodes, or correct the resource type"]);
    }

    #[test]
    fn agent_differences_are_reported_only_for_eligible_nodes() {
        let ip = ("ocf:heartbeat:IPaddr2", "1");
        let (db, bmc) = (("ocf:heartbeat:mysql", "1"), ("fence_ipmilan", "4"));
        assert_eq!(told(&[("a", &[ip, db, bmc]), ("b", &[ip, db, bmc]), ("c", &[ip, bmc])]), Vec::<String>::new());
        // A node that has not responded is skipped.
        assert_eq!(told(&[("a", &[ip, db, bmc])]), Vec::<String>::new());
        let other = ("ocf:heartbeat:mysql", "2");
        assert_eq!(
            told(&[("a", &[ip, db, bmc]), ("b", &[ip, other, bmc]), ("c", &[bmc])]),
            [
                "ip:10.0.0.1/24 of service:web requires ocf:heartbeat:IPaddr2, which is not installed on c",
                "mysql:m of service:db requires ocf:heartbeat:mysql, which differs between the nodes: a \
                    (1) differs from b (2)",
            ]
        );
        assert_eq!(
            told(&[("a", &[ip, db]), ("b", &[ip, db, bmc])]),
            ["fence device bmc requires fence_ipmilan, which is not installed on a"]
        );
    }
}

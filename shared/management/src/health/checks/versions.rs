//! Finds a half-finished upgrade: programs whose version or build differs between nodes, or on one node.

use std::collections::BTreeMap;

use model::agents::packages::Distribution;
use model::sentence;

use super::{Check, Finding, NodeFacts, Severity, about};
use crate::wire::api::NodeReport;

/// The programs of the releases 0.1.0 and 0.2.0 all report this version.
const FIRST: &str = "0.1.0";
const SECOND: &str = "0.2.0";

/// The versions of corosync, rgmanager and ricci.
fn versions(node: &NodeFacts, report: &NodeReport) -> [Option<String>; 3] {
    // The first release reports neither its health nor its distribution.
    let is_second =
        report.ricci_version == FIRST && (node.health.is_ok() || report.distribution != Distribution::Unknown);
    // Both releases report the installed rgmanager, which is in the same package as ricci.
    let ours = |version: &String| if is_second && version == FIRST { SECOND.to_owned() } else { version.clone() };
    [report.corosync.version.clone(), report.rgmanager.version.as_ref().map(ours), Some(ours(&report.ricci_version))]
}

pub(super) fn check_programs(nodes: &[NodeFacts]) -> Vec<Finding> {
    let reported: Vec<_> =
        nodes.iter().filter_map(|node| Some((&node.name, versions(node, node.report.as_ref().ok()?)))).collect();
    let mut findings = Vec::new();
    for (index, program) in ["corosync", "rgmanager", "ricci"].into_iter().enumerate() {
        let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (node, versions) in &reported {
            match &versions[index] {
                Some(version) => nodes.entry(version).or_default().push(node.as_str()),
                None => findings.push(about(Check::Versions, node, program)(
                    Severity::Unknown,
                    sentence!("The version of {program} on {node} is unknown", program, node),
                    sentence!("Make sure that {program} is installed on {node}.", program, node),
                )),
            }
        }
        if nodes.len() > 1 {
            let versions: Vec<String> =
                nodes.iter().map(|(version, nodes)| format!("{version} ({})", nodes.join(", "))).collect();
            let versions = versions.join(", ");
            findings.push(Finding {
                check: Check::Versions,
                node: None,
                subject: program.to_owned(),
                severity: Severity::Warning,
                text: sentence!("The nodes have different versions of {program}: {versions}", program, versions).into(),
                remedy: sentence!("Install the same version of {program} on all nodes.", program).into(),
            });
        }
    }
    for (node, versions) in &reported {
        if let [_, Some(rgmanager), Some(ricci)] = versions
            && rgmanager != ricci
        {
            findings.push(about(Check::Versions, node, "upgrade")(
                Severity::Warning,
                sentence!(
                    "The upgrade of {node} is not finished: it runs ricci {ricci} and rgmanager {rgmanager}",
                    node,
                    ricci,
                    rgmanager
                ),
                sentence!("Run on {node}: systemctl restart ricci; systemctl reload rgmanager", node),
            ));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::super::tests::node;
    use super::*;

    fn running(name: &str, ricci: &str, rgmanager: &str) -> NodeFacts {
        let mut node = node(name);
        let report = node.report.as_mut().unwrap();
        (report.ricci_version, report.rgmanager.version) = (ricci.into(), Some(rgmanager.into()));
        node
    }

    fn texts(nodes: &[NodeFacts]) -> Vec<String> {
        check_programs(nodes).iter().map(|finding| finding.text.to_string()).collect()
    }

    #[test]
    fn both_releases_that_report_0_1_0_and_later_builds_are_told_apart() {
        let first = NodeFacts { health: Err("too old".into()), ..running("n1", FIRST, FIRST) };
        let builds = [("n3", "0.3.0+11111111"), ("n4", "0.3.0+22222222")].map(|(name, it)| running(name, it, it));
        let nodes = [&[first, running("n2", FIRST, FIRST)], &builds[..]].concat();
        let versions = "0.1.0 (n1), 0.2.0 (n2), 0.3.0+11111111 (n3), 0.3.0+22222222 (n4)";
        let expected =
            ["rgmanager", "ricci"].map(|it| format!("The nodes have different versions of {it}: {versions}"));
        assert_eq!(texts(&nodes), expected);
    }

    #[test]
    fn failed_health_query_does_not_change_the_release() {
        let mut slow = NodeFacts { health: Err("timeout".into()), ..running("n1", FIRST, FIRST) };
        slow.report.as_mut().unwrap().distribution = Distribution::Debian;
        assert_eq!(texts(&[slow, running("n2", FIRST, FIRST)]), [""; 0]);
    }

    #[test]
    fn rgmanager_that_was_not_reloaded_is_found_on_equal_nodes() {
        let found = texts(&[running("n1", "0.3.0+11111111", FIRST)]);
        assert_eq!(found, ["The upgrade of n1 is not finished: it runs ricci 0.3.0+11111111 and rgmanager 0.1.0"]);
    }
}

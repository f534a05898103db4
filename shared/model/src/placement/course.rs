//! Preview of a failover domain: where a service runs as nodes fail one after another. Ignores load, exclusive
//! services and quorum.

use super::{NodeRating, RatingContext, RatingLevel, evaluate};
use crate::conf::types::{Conf, Domain, Recovery, Service};
use crate::ids::{NodeId, NodeName, ServiceName};

/// The remaining nodes and their ratings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stage {
    /// Nodes that have failed so far, in the order in which they failed.
    pub lost: Vec<NodeName>,
    /// The remaining nodes, by ID.
    pub nodes: Vec<(NodeName, NodeRating)>,
    /// The most preferred nodes. The one with the fewest services wins, then the lowest node ID. Empty if no node can
    /// run the service.
    pub chosen: Vec<NodeName>,
}

/// Effect of a failover domain on its services.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailoverOrder {
    /// The first stage has all nodes. Each further stage removes the selected node, until no node can run the
    /// service.
    pub stages: Vec<Stage>,
    /// The node to which the service returns from its second choice when all nodes are back online. `None` if it
    /// stays.
    pub comes_back_to: Option<NodeName>,
}

/// Creates the preview. `domain` does not need to be in the configuration.
pub fn course(conf: &Conf, domain: &Domain) -> FailoverOrder {
    let conf = with_domain(conf, domain);
    let service = service_in(domain);
    let mut online: Vec<NodeId> = conf.nodes.iter().map(|node| node.id).collect();
    online.sort();
    let everyone = online.clone();
    let mut lost: Vec<NodeName> = Vec::new();
    let mut stages = Vec::new();
    let mut owners = Vec::new();
    while !online.is_empty() {
        let situation = RatingContext { online: &online, owner: None, running: false };
        let evaluated: Vec<(NodeId, NodeRating)> =
            online.iter().map(|&id| (id, evaluate(&conf, &service, id, situation))).collect();
        let best = evaluated.iter().map(|(_, judgement)| judgement.level).max().unwrap_or(RatingLevel::Illegal);
        let chosen: Vec<NodeId> = evaluated
            .iter()
            .filter(|(_, j)| j.level == best && best > RatingLevel::Illegal)
            .map(|(id, _)| *id)
            .collect();
        stages.push(Stage {
            lost: lost.clone(),
            nodes: evaluated.iter().map(|(id, judgement)| (name(&conf, *id), *judgement)).collect(),
            chosen: chosen.iter().map(|&id| name(&conf, id)).collect(),
        });
        let Some(&owner) = chosen.first() else { break };
        owners.push(owner);
        lost.push(name(&conf, owner));
        online.retain(|&id| id != owner);
    }
    let comes_back_to = owners.get(1).and_then(|&second| {
        let situation = RatingContext { online: &everyone, owner: Some(second), running: true };
        let level = |id: NodeId| evaluate(&conf, &service, id, situation).level;
        let better = everyone.iter().copied().filter(|&id| level(id) > level(second));
        better.max_by_key(|&id| (level(id), std::cmp::Reverse(id))).map(|id| name(&conf, id))
    });
    FailoverOrder { stages, comes_back_to }
}

fn name(conf: &Conf, id: NodeId) -> NodeName {
    conf.node_by_id(id).map(|node| node.name.clone()).unwrap_or_default()
}

pub(super) fn with_domain(conf: &Conf, domain: &Domain) -> Conf {
    let mut conf = conf.clone();
    conf.domains.retain(|other| other.name != domain.name);
    conf.domains.push(domain.clone());
    conf
}

pub(super) fn service_in(domain: &Domain) -> Service {
    let preview = Service::empty(ServiceName::parse("preview"));
    Service { domain: Some(domain.name.clone()), recovery: Recovery::Relocate, ..preview }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conf() -> Conf {
        let nodes = ["n1", "n2", "n3"].map(|name| NodeName(name.into()));
        let text = crate::conf::edit::new_document("alpha", &nodes).expect("a document").print();
        crate::conf::load(&text).accept().expect("a valid configuration")
    }

    fn domain(ordered: bool, restricted: bool, nofailback: bool, nodes: &[(&str, u32)]) -> Domain {
        let nodes = nodes.iter().map(|(name, priority)| (NodeName((*name).into()), *priority)).collect();
        Domain { name: "east".into(), ordered, restricted, nofailback, nodes }
    }

    fn told(domain: &Domain) -> (Vec<String>, Option<String>) {
        let FailoverOrder { stages, comes_back_to } = course(&conf(), domain);
        let list = |names: &[NodeName]| names.iter().map(NodeName::as_str).collect::<Vec<_>>().join(" ");
        let stages = stages.iter().map(|stage| format!("without [{}]: [{}]", list(&stage.lost), list(&stage.chosen)));
        (stages.collect(), comes_back_to.map(|node| node.0))
    }

    // Expectations from rhel6.md#scores.

    #[test]
    fn ordered_restricted_domain_fails_over_by_priority_until_exhausted() {
        let (stages, back) = told(&domain(true, true, false, &[("n2", 1), ("n3", 2)]));
        assert_eq!(stages, ["without []: [n2]", "without [n2]: [n3]", "without [n2 n3]: []"]);
        assert_eq!(back.as_deref(), Some("n2"), "it fails back");
    }

    #[test]
    fn service_stays_on_second_choice_without_failback() {
        let (_, back) = told(&domain(true, true, true, &[("n2", 1), ("n3", 2)]));
        assert_eq!(back, None);
    }

    #[test]
    fn unrestricted_domain_fails_over_to_outside_nodes() {
        let (stages, back) = told(&domain(false, false, false, &[("n3", 0)]));
        assert_eq!(stages, ["without []: [n3]", "without [n3]: [n1 n2]", "without [n3 n1]: [n2]"]);
        assert_eq!(back.as_deref(), Some("n3"), "an outside node is only good");
    }

    #[test]
    fn nodes_of_an_unordered_domain_are_equals() {
        let (stages, back) = told(&domain(false, true, false, &[("n1", 0), ("n2", 0)]));
        assert_eq!(stages[0], "without []: [n1 n2]");
        assert_eq!(back, None);
    }
}

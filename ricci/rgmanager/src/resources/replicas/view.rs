//! What this node knows of the copies in the cluster, and how it tells an agent. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use engine::{Engine, Operation, Run};
use model::attributes::{Attributes, Role, parse_score, score_name};
use model::conf::services::replicated;
use model::conf::types::{Conf, Resource, Service};
use model::ids::{NodeId, NodeName, ServiceName, Time};

/// A part of the shared state.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct View {
    /// `None` without a daemon.
    pub(super) me: Option<NodeId>,
    conf: Option<Arc<Conf>>,
    attributes: Attributes,
    pub(super) members: BTreeSet<NodeId>,
    /// When each node was last fenced.
    fenced: BTreeMap<NodeId, Time>,
    /// The services with one primary that this node does not own.
    foreign: BTreeSet<ServiceName>,
}

/// An action on one node, before or after which the copies are notified.
#[derive(Debug, Clone, Copy)]
pub(super) struct Notice<'a> {
    pub(super) is_before: bool,
    pub(super) action: &'static str,
    pub(super) node: &'a NodeName,
}

impl View {
    pub(crate) fn of(engine: &Engine, me: NodeId) -> Self {
        let conf = engine.conf();
        let state = engine.replicated();
        let promoting = conf.into_iter().flat_map(|conf| &conf.services).filter(|service| service.promotes());
        let is_foreign = |name: &ServiceName| {
            state.and_then(|state| state.services.get(name)).is_some_and(|record| record.owner != Some(me))
        };
        Self {
            me: Some(me),
            conf: conf.cloned(),
            attributes: engine.attributes(),
            members: state.into_iter().flat_map(|state| state.members.keys().copied()).collect(),
            fenced: state.into_iter().flat_map(|state| &state.last_fenced).map(|(id, it)| (*id, it.at)).collect(),
            foreign: promoting.map(|service| service.name.clone()).filter(is_foreign).collect(),
        }
    }

    /// For agents that run without the daemon.
    pub(crate) fn alone(conf: &Conf) -> Self {
        Self { conf: Some(Arc::new(conf.clone())), ..Self::default() }
    }

    pub(super) fn name(&self) -> Option<&NodeName> {
        Some(&self.conf.as_ref()?.node_by_id(self.me?)?.name)
    }

    pub(super) fn is_foreign(&self, service: &ServiceName) -> bool {
        self.foreign.contains(service)
    }

    pub(super) fn roles(&self, instance: &str) -> BTreeMap<NodeName, Role> {
        self.attributes.roles(instance)
    }

    pub(super) fn own_role(&self, instance: &str) -> Option<Role> {
        self.roles(instance).get(self.name()?).copied()
    }

    /// Whether the agent allows the promotion of this node's copy.
    pub(super) fn has_score(&self, instance: &str) -> bool {
        let score = self.name().and_then(|node| self.attributes.of_node(node, &score_name(instance)));
        score.and_then(parse_score).is_some_and(|score| score >= 0)
    }

    /// The other members that run a copy.
    pub(super) fn peers(&self, instance: &str) -> BTreeSet<NodeId> {
        let ids = self.roles(instance).into_keys().filter_map(|name| Some(self.conf.as_ref()?.node(&name)?.id));
        ids.filter(|id| Some(*id) != self.me && self.members.contains(id)).collect()
    }

    fn copy(&self, instance: &str) -> Option<(&Service, &Resource)> {
        self.conf.as_ref()?.replicas().find(|(_, copy)| replicated::instance(copy) == instance)
    }

    /// The numbers of copies and primaries. A resource that is no longer configured counts the copies that run.
    pub(super) fn count(&self, instance: &str) -> (usize, usize) {
        let configured = self.conf.as_ref().zip(self.copy(instance));
        configured.map_or((self.roles(instance).len().max(1), 1), |(conf, (service, _))| conf.count_replicas(service))
    }

    /// A check of this node's copy, if it runs.
    pub(super) fn check_of(&self, instance: &str) -> Option<Run> {
        let (service, copy) = self.copy(instance).filter(|_| self.own_role(instance).is_some())?;
        Some(Run {
            service: service.name.clone(),
            instance: service.instance().clone(),
            resource: copy.clone(),
            operation: Operation::Monitor,
            depth: 0,
            peer: None,
            still_used_by: None,
            is_first: false,
            hands_over: false,
            lingering_ms: None,
        })
    }

    /// The copies of this view whose nodes are fenced in a later one: instance, node and role.
    pub(super) fn fenced_in(&self, later: &Self) -> Vec<(String, NodeName, Role)> {
        let Some(conf) = self.conf.as_ref().filter(|_| !self.members.is_empty()) else { return Vec::new() };
        let is_fenced = |name: &NodeName| {
            conf.node(name).is_some_and(|node| later.fenced.get(&node.id) > self.fenced.get(&node.id))
        };
        let instances = conf.replicas().map(|(_, copy)| replicated::instance(copy));
        let copies =
            instances.flat_map(|it| self.roles(it).into_iter().map(move |(node, role)| (it.to_owned(), node, role)));
        copies.filter(|(_, node, _)| is_fenced(node)).collect()
    }

    /// The variables `OCF_RESKEY_CRM_meta_notify_*`. As in Pacemaker, the lists show the state before the action, and an
    /// empty list is one space.
    pub(super) fn variables(&self, instance: &str, notice: &Notice<'_>) -> BTreeMap<String, String> {
        let configured = self.conf.as_ref().zip(self.copy(instance));
        let available: Vec<&NodeName> = configured
            .into_iter()
            .flat_map(|(conf, (service, _))| conf.copy_nodes(service))
            .map(|it| &it.name)
            .collect();
        let roles = self.roles(instance);
        let with =
            |wanted: fn(Role) -> bool| roles.iter().filter(|(_, role)| wanted(**role)).map(|(node, _)| node).collect();
        let promoted: Vec<_> = with(|it| it == Role::Promoted);
        let unpromoted: Vec<_> = with(|it| it != Role::Promoted);
        let inactive = available.iter().copied().filter(|node| !roles.contains_key(*node)).collect();
        let of_action = |action| (action, Vec::from_iter((action == notice.action).then_some(notice.node)));
        let lists = [
            ("active", roles.keys().collect()),
            ("inactive", inactive),
            ("master", promoted.clone()),
            ("promoted", promoted),
            ("slave", unpromoted.clone()),
            ("unpromoted", unpromoted),
            ("available", available.clone()),
            ("all", available.clone()),
        ];
        let join = |words: Vec<String>| if words.is_empty() { " ".to_owned() } else { words.join(" ") };
        let number = |node: &&NodeName| available.iter().position(|it| it == node).unwrap_or(available.len());
        let mut variables = BTreeMap::from([
            ("type".to_owned(), if notice.is_before { "pre" } else { "post" }.to_owned()),
            ("operation".to_owned(), notice.action.to_owned()),
        ]);
        for (list, nodes) in lists.into_iter().chain(["start", "stop", "promote", "demote"].map(of_action)) {
            let resources = nodes.iter().map(|node| format!("{instance}:{}", number(node))).collect();
            variables.insert(format!("{list}_resource"), join(resources));
            variables.insert(format!("{list}_uname"), join(nodes.iter().map(ToString::to_string).collect()));
        }
        variables
    }
}

#[cfg(test)]
mod tests {
    use model::attributes::{AttributeChange, Scope, role_name};

    use super::*;

    /// Seen from n1, which has a standby. n2 has the primary, and n3 no copy.
    fn view() -> View {
        let nodes = [1, 2, 3].map(|id| format!("<clusternode name='n{id}' nodeid='{id}'/>")).concat();
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes>{nodes}</clusternodes>\
             <rm><service name='s'><replicated name='db' agent='pgsql'/></service></rm></cluster>"
        );
        let mut view = View::alone(&model::conf::load_view(&text).unwrap());
        (view.me, view.members) = (Some(NodeId(1)), [1, 2, 3].map(NodeId).into());
        for (node, role) in [("n1", Role::Unpromoted), ("n2", Role::Promoted)] {
            let change = AttributeChange {
                scope: Scope::Boot(node.into()),
                name: role_name("db"),
                value: Some(role.name().into()),
            };
            view.attributes.apply(&change).unwrap();
        }
        view
    }

    #[test]
    fn notification_lists_the_state_before_the_action() {
        let variables = view().variables("db", &Notice { is_before: false, action: "demote", node: &"n2".into() });
        let names =
            ["type", "operation", "demote_uname", "master_uname", "slave_resource", "inactive_uname", "stop_uname"];
        assert_eq!(names.map(|name| variables[name].as_str()), ["post", "demote", "n2", "n2", "db:0", "n3", " "]);
        assert_eq!((view().peers("db"), view().count("db")), ([NodeId(2)].into(), (3, 1)));
    }

    #[test]
    fn copy_ends_unannounced_only_when_its_node_is_fenced() {
        let mut later = view();
        later.members.remove(&NodeId(2));
        assert_eq!(view().fenced_in(&later), []);
        later.fenced.extend([(NodeId(2), Time(5)), (NodeId(3), Time(5))]);
        assert_eq!(view().fenced_in(&later), [("db".to_owned(), "n2".into(), Role::Promoted)]);
        assert_eq!(later.fenced_in(&later), []);
    }
}

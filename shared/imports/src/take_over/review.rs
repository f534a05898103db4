//! Compares what Pacemaker reports with what the agents tell us, and its plans with those of the engine.

use std::collections::{BTreeMap, BTreeSet};

use model::adoption::{AdoptionForecast, Placement};
use model::conf::services::replicated::{copy_name, is_part};
use model::conf::services::start_order::start_order;
use model::conf::types::{Conf, Service};
use model::ids::{NodeName, ResourceName, ServiceName};
use model::sentence;
use model::sentence::Text;

use super::{PacemakerForecast, PacemakerStatus, TakeOverFacts};

/// Both views of a running cluster.
#[derive(Debug)]
pub struct Review<'a> {
    pub conf: &'a Conf,
    /// See [`crate::pacemaker::successors`].
    pub successors: &'a BTreeMap<String, Option<ResourceName>>,
    pub facts: &'a BTreeMap<NodeName, TakeOverFacts>,
    pub pacemaker: &'a PacemakerForecast,
}

/// Where one service runs under each manager.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// `None`: now.
    pub lost: Option<NodeName>,
    pub service: ServiceName,
    pub pacemaker: BTreeSet<NodeName>,
    pub rgmanager: BTreeSet<NodeName>,
}

impl Row {
    /// `None` if both managers agree.
    pub fn difference(&self) -> Option<Text> {
        let lost = self.lost.as_ref().filter(|_| self.pacemaker != self.rgmanager)?;
        let service = self.service.bare();
        let ours = list(&self.rgmanager);
        let theirs = list(&self.pacemaker);
        Some(
            sentence!(
                "if {lost} failed, {service} would run on {ours}, whereas Pacemaker would run it on {theirs}",
                lost,
                service,
                ours,
                theirs
            )
            .into(),
        )
    }
}

impl Review<'_> {
    /// Why the services cannot change their manager now, in either direction.
    pub fn disagreements(&self) -> Vec<Text> {
        let PacemakerForecast { now, planned, .. } = self.pacemaker;
        let mut found = Vec::new();
        for (node, _) in now.nodes.iter().filter(|(_, is_ready)| !**is_ready) {
            found.push(sentence!("{node} is offline or in standby; bring it online", node));
        }
        for id in &now.unsettled {
            found.push(sentence!(
                "{id} has failed, or is starting or stopping; wait, or run: crm_resource --cleanup",
                id
            ));
        }
        for (node, facts) in self.facts {
            for (resource, error) in &facts.uncertain {
                found.push(sentence!("the state of {resource} on {node} is unknown: {error}", resource, node, error));
            }
        }
        let resources: BTreeSet<&ResourceName> = self.conf.services.iter().flat_map(resources_of).collect();
        for resource in resources {
            let [theirs, planned] = [now, planned].map(|status| self.nodes_in(status, resource));
            let ours = self.nodes_probed(resource);
            if theirs != ours {
                let theirs = list(&theirs);
                let ours = list(&ours);
                found.push(sentence!(
                    "Pacemaker reports that {resource} runs on {theirs}, but the resource agent reports that \
                         it runs on {ours}",
                    resource,
                    theirs,
                    ours
                ));
            } else if theirs != planned {
                let theirs = list(&theirs);
                let planned = list(&planned);
                found.push(sentence!(
                    "Pacemaker is about to run {resource} on {planned} instead of {theirs}",
                    resource,
                    planned,
                    theirs
                ));
            }
        }
        found.into_iter().map(Text::from).collect()
    }

    /// Everything that forbids a take-over, except for fencing. `has_begun`: maintenance mode is our own.
    pub fn objections(&self, forecast: &AdoptionForecast, has_begun: bool) -> Vec<Text> {
        let mut found = Vec::new();
        let is_configured = |name: &ResourceName| self.conf.services.iter().flat_map(resources_of).any(|it| it == name);
        for id in self.pacemaker.now.running.keys() {
            if !self.successors.get(id).is_some_and(|successor| successor.as_ref().is_none_or(is_configured)) {
                found.push(sentence!(
                    "{id} is running, but could not be imported or cannot be taken over; stop it first",
                    id
                ));
            }
        }
        for service in &self.conf.services {
            let name = service.name.bare();
            let nodes = self.nodes_of(&self.pacemaker.now, service);
            if !service.autostart && !nodes.is_empty() {
                found.push(sentence!(
                    "{name} is running, but is unmanaged or was only partly imported; complete the service in \
                         a configuration file, and set autostart=1",
                    name
                ));
            } else if forecast.touched.contains(&service.name) {
                let now = list(&nodes);
                let then = list(&of(&forecast.placement, service));
                found.push(sentence!(
                    "the take-over would start or move {name} (now on {now}, afterwards on {then}); move it \
                         first, or change its rules in a configuration file",
                    name,
                    now,
                    then
                ));
            }
        }
        if self.pacemaker.now.is_in_maintenance && !has_begun {
            found.push(sentence!("Pacemaker is in maintenance mode; end it first"));
        }
        let obstacles = self.facts.values().flat_map(|facts| &facts.obstacles).cloned();
        self.disagreements().into_iter().chain(obstacles).chain(found.into_iter().map(Text::from)).collect()
    }

    /// Every service now, and after the loss of each node.
    pub fn rows(&self, forecast: &AdoptionForecast) -> Vec<Row> {
        let losses = forecast
            .after_loss
            .iter()
            .filter_map(|(node, ours)| Some((Some(node), self.pacemaker.after_loss.get(node.as_str())?, ours)));
        let cases = [(None, &self.pacemaker.now, &forecast.placement)].into_iter().chain(losses);
        let rows = cases.flat_map(|(lost, theirs, ours)| {
            self.conf.services.iter().map(move |service| Row {
                lost: lost.cloned(),
                service: service.name.clone(),
                pacemaker: self.nodes_of(theirs, service),
                rgmanager: of(ours, service),
            })
        });
        rows.collect()
    }

    fn nodes_probed(&self, resource: &ResourceName) -> BTreeSet<NodeName> {
        self.facts.iter().filter(|(_, facts)| facts.running.contains(resource)).map(|(node, _)| node.clone()).collect()
    }

    fn nodes_in(&self, status: &PacemakerStatus, resource: &ResourceName) -> BTreeSet<NodeName> {
        let nodes = self.successors.iter().filter_map(|(id, successor)| match successor.as_ref()? {
            promotion if is_part(promotion) && promotion == resource => status.promoted.get(id),
            promotion if is_part(promotion) && copy_name(promotion) == *resource => status.running.get(id),
            other => status.running.get(id).filter(|_| other == resource),
        });
        nodes.flatten().map(|node| NodeName::from(node.as_str())).collect()
    }

    /// The nodes that have all resources of the service.
    fn nodes_of(&self, status: &PacemakerStatus, service: &Service) -> BTreeSet<NodeName> {
        let each = resources_of(service).map(|resource| self.nodes_in(status, resource));
        each.reduce(|all, one| &all & &one).unwrap_or_default()
    }
}

fn resources_of(service: &Service) -> impl Iterator<Item = &ResourceName> {
    start_order(service).into_iter().map(|resource| &resource.name)
}

fn of(placement: &Placement, service: &Service) -> BTreeSet<NodeName> {
    placement.get(&service.name).cloned().unwrap_or_default()
}

fn list(nodes: &BTreeSet<NodeName>) -> Text {
    if nodes.is_empty() {
        sentence!("no node").into()
    } else {
        nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ").into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Change = fn(&mut String, &mut TakeOverFacts, &mut PacemakerForecast, &mut AdoptionForecast);

    /// The objections after a change to a cluster whose service runs on n1.
    fn objections(change: Change) -> Vec<String> {
        let mut text = "<cluster name='c' config_version='1'><clusternodes><clusternode name='n1' nodeid='1'/>\
                        </clusternodes><rm><service name='web'><script name='a' file='/a'/></service></rm></cluster>"
            .to_owned();
        let resource = ResourceName("script:a".into());
        let successors = BTreeMap::from([("a".to_owned(), Some(resource.clone())), ("bmc".to_owned(), None)]);
        let mut facts = TakeOverFacts { running: [resource].into(), ..TakeOverFacts::default() };
        let running = ["a", "bmc"].map(|id| (id.to_owned(), BTreeSet::from(["n1".to_owned()]))).into();
        let now = PacemakerStatus { nodes: [("n1".to_owned(), true)].into(), running, ..PacemakerStatus::default() };
        let mut pacemaker = PacemakerForecast { planned: now.clone(), now, after_loss: BTreeMap::new() };
        let mut forecast = AdoptionForecast::default();
        change(&mut text, &mut facts, &mut pacemaker, &mut forecast);
        let (conf, facts) = (model::conf::load_view(&text).unwrap(), BTreeMap::from([("n1".into(), facts)]));
        let review = Review { conf: &conf, successors: &successors, facts: &facts, pacemaker: &pacemaker };
        review.objections(&forecast, false).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn each_difference_is_one_objection() {
        assert_eq!(objections(|_, _, _, _| {}), [""; 0]);
        let cases: [(Change, &str); 8] = [
            (
                |_, facts, _, _| facts.running.clear(),
                "Pacemaker reports that script:a runs on n1, but the resource agent reports that it runs on no node",
            ),
            (|_, facts, _, _| drop(facts.uncertain.insert("script:b".into(), "hangs".into())), "unknown: hangs"),
            (|_, _, it, _| it.planned.running.clear(), "is about to run script:a on no node instead of n1"),
            (|_, _, it, _| it.now.nodes.extend([("n2".into(), false)]), "n2 is offline"),
            (|_, _, it, _| it.now.unsettled.extend(["a".into()]), "a has failed"),
            (
                |_, _, it, _| drop(it.now.running.insert("hana".into(), BTreeSet::new())),
                "hana is running, but could not",
            ),
            (|text, _, _, _| *text = text.replace("'web'", "'web' autostart='0'"), "web is running, but is unmanaged"),
            (|_, _, _, it| it.touched.extend([ServiceName::parse("web")]), "would start or move web"),
        ];
        for (change, expected) in cases {
            let found = objections(change);
            assert!(found.len() == 1 && found[0].contains(expected), "{expected}: {found:?}");
        }
    }
}

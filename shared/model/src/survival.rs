//! Whether the services survive a failure: the failures that the engine tries, and the weak points that it finds. Used
//! by `clustat --survival`, the API and the console.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::detection::forecast::Forecast;
use crate::ids::{NodeName, ServiceName};
use crate::placement::prerequisites::is_lack;
use crate::rhel6_text::ServiceState;
use crate::sentence;
use crate::sentence::{Sentence, Text};
use crate::status::{ClusterStatus, DatabaseReason, Reason, Refusal, failed_trial};
pub use crate::status::{Fault, WeakPoint, WeakPointCause};

/// Which failures to try, and with which configuration.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SurvivalQuery {
    /// Also try every pair of nodes.
    pub pairs: bool,
    /// A new cluster.conf that is activated before the failures are tried.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conf: Option<String>,
}

/// The result of trying each failure on a copy of the cluster's state.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct Survival {
    /// Set if nothing was tried.
    pub refused: Option<Refusal>,
    /// The number of services that run before the failures.
    pub services: usize,
    /// Whether other services are enabled, but do not run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub some_are_down: bool,
    /// The failures after which the running services still run.
    pub survived: Vec<Fault>,
    /// In the order in which the failures were tried: nodes first, pairs last.
    pub weak_points: Vec<WeakPoint>,
    /// For each member, the time until its services can start elsewhere after each kind of failure.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub forecasts: Vec<Forecast>,
    /// The first exception to `survived` that the checks have found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unless: Option<Text>,
}

impl Survival {
    /// Corrects the engine's result, which assumes that every start works.
    pub fn add_evidence(&mut self, status: &ClusterStatus) {
        let is_down = |state| matches!(state, ServiceState::Stopped | ServiceState::Failed | ServiceState::Recoverable);
        self.some_are_down = status.services.iter().any(|it| is_down(it.state) && it.cut_off_owner().is_none());
        if status.evidence.is_none() || self.refused.is_some() {
            return;
        }
        let doubts = Vec::from_iter(status.services.iter().flat_map(|service| status.doubts(service)));
        let count = BTreeSet::from_iter(doubts.iter().map(Sentence::text)).len().saturating_sub(1);
        self.unless = doubts.into_iter().next().map(|problem| match count {
            0 => problem.into(),
            _ => sentence!("{problem} (and {count} more)", problem, count).into(),
        });
        for service in &status.services {
            let (Some(node), Some(evidence)) = (&service.owner, &service.evidence) else { continue };
            let blocked = |why: Sentence| WeakPointCause::Blocked { reason: Reason::Excluded { why: why.into() } };
            let Some(cause) = evidence.failed_everywhere().map(blocked) else { continue };
            let failure = Fault::Node { node: node.clone() };
            if self.weak_points.iter().any(|it| it.failure == failure && it.services.contains(&service.name)) {
                continue;
            }
            self.survived.retain(|fault| !fault.includes(node));
            match self.weak_points.iter_mut().find(|it| it.failure == failure && it.cause == cause) {
                Some(point) => point.services.push(service.name.clone()),
                None => self.weak_points.insert(0, WeakPoint { failure, services: vec![service.name.clone()], cause }),
            }
        }
    }

    /// The weak points that are single failures.
    pub fn single(&self) -> impl Iterator<Item = &WeakPoint> {
        self.weak_points.iter().filter(|point| !matches!(point.failure, Fault::Pair { .. }))
    }

    /// The result for single failures, in one sentence.
    pub fn headline(&self) -> Sentence {
        let mut single = self.single();
        match (single.next(), single.count()) {
            (None, _) if self.services == 0 => sentence!("No services are running"),
            (None, _) if self.some_are_down => {
                sentence!("Some services are down, but the running services would survive any single failure")
            }
            (None, _) => match &self.unless {
                Some(case) => sentence!("No single failure stops a service, unless {case}", case),
                None => sentence!("No single failure stops a service"),
            },
            (Some(only), 0) => only.summary(),
            (Some(first), count) => sentence!("{problem} (and {count} more)", problem = first.summary(), count),
        }
    }

    /// The heading of `survived`.
    pub fn survived_heading(&self) -> Sentence {
        if let Some(case) = &self.unless {
            return sentence!("Unless {case}, a running service is recovered if", case);
        }
        match self.some_are_down {
            true => sentence!("The services that run now keep running or are recovered if"),
            false => sentence!("All services keep running or are recovered if"),
        }
    }

    /// The weak points of this result, each with only those services that the same failure does not stop in `other`.
    pub fn beyond(&self, other: &Self) -> Vec<WeakPoint> {
        let reduced = self.weak_points.iter().map(|point| {
            let same = other.weak_points.iter().filter(|known| known.failure == point.failure);
            let known: BTreeSet<&ServiceName> = same.flat_map(|known| &known.services).collect();
            let services = point.services.iter().filter(|service| !known.contains(service)).cloned().collect();
            WeakPoint { services, failure: point.failure.clone(), cause: point.cause.clone() }
        });
        reduced.filter(|point| !point.services.is_empty()).collect()
    }
}

impl Fault {
    fn includes(&self, lost: &NodeName) -> bool {
        match self {
            Self::Node { node } | Self::PlugPulled { node } | Self::FenceDevice { with: Some(node), .. } => {
                node == lost
            }
            Self::Pair { first, second } => first == lost || second == lost,
            _ => false,
        }
    }

    /// The failure, as a clause that can follow "if".
    pub fn sentence(&self) -> Sentence {
        match self {
            Self::Node { node } => sentence!("{node} fails", node),
            Self::PlugPulled { node } => sentence!("the plug of {node} is pulled", node),
            Self::SbdDisk { device } => sentence!("a disk of fence device {device} fails", device),
            Self::FenceDevice { guests, .. } if !guests.is_empty() => {
                let nodes: Vec<&str> = guests.iter().map(NodeName::as_str).collect();
                sentence!("the host of {nodes} fails", nodes = nodes.join(", "))
            }
            Self::FenceDevice { device, with: None, .. } => sentence!("fence device {device} fails", device),
            Self::FenceDevice { device, with: Some(node), .. } => {
                sentence!("{node} fails together with its fence device {device}", node, device)
            }
            Self::Witness { host } => sentence!("the quorum device on {host} fails", host),
            Self::Link { number } => sentence!("the network of link {number} fails", number),
            Self::Pair { first, second } => sentence!("{first} and {second} fail", first, second),
        }
    }
}

impl WeakPoint {
    /// The failure and its effect, as a heading.
    pub fn summary(&self) -> Sentence {
        let failure = self.failure.sentence();
        match self.services.as_slice() {
            [only] => sentence!("If {failure}, {service} stays down", failure, service = only.bare()),
            all => sentence!("If {failure}, {count} services stay down", failure, count = all.len()),
        }
    }

    /// The cause, as a sentence.
    pub fn why(&self) -> Sentence {
        match &self.cause {
            WeakPointCause::NoQuorum { .. } => sentence!("The remaining nodes have no quorum."),
            WeakPointCause::NoFenceMethod { node } => sentence!("{node} has no fence method.", node),
            WeakPointCause::FencingFails { node } => sentence!("No remaining fence method can fence {node}.", node),
            WeakPointCause::OnlySbdDisk => {
                sentence!("The nodes reboot themselves when they lose access to their only SBD disk.")
            }
            WeakPointCause::RebootRequired { node } => {
                sentence!(
                    "Services are not recovered until {node} has rebooted or an administrator confirms that it is \
                     off.",
                    node
                )
            }
            WeakPointCause::NoOtherNode { domain: Some(domain) } => {
                sentence!("No other node of the restricted failover domain {domain} is available.", domain)
            }
            WeakPointCause::NoOtherNode { domain: None } => sentence!("No other node is available."),
            WeakPointCause::Blocked { reason } if is_lack_of_standby(reason) => {
                sentence!("Database commits must be confirmed by a replica, but no replica would be left.")
            }
            // A failed trial never prevents a failover.
            WeakPointCause::Blocked { reason: Reason::Excluded { why } } if is_of_trial(why) => {
                sentence!("The recovery may fail: {why}.", why)
            }
            WeakPointCause::Blocked { reason } => {
                sentence!("Recovery is blocked: {reason}.", reason = reason.sentence())
            }
        }
    }

    /// What removes the weak point.
    pub fn remedy(&self) -> Sentence {
        if let WeakPointCause::Blocked { reason: Reason::WithoutFencing { node, why } } = &self.cause
            && let Some(remedy) = why.remedy(node)
        {
            return remedy;
        }
        match (&self.cause, &self.failure) {
            (
                WeakPointCause::NoQuorum { .. } | WeakPointCause::NoOtherNode { .. },
                Fault::FenceDevice { guests, .. },
            ) if guests.len() > 1 => {
                sentence!("Move the virtual machines of these nodes to separate hosts.")
            }
            (WeakPointCause::FencingFails { .. }, Fault::FenceDevice { guests, .. }) if !guests.is_empty() => {
                sentence!(
                    "Add the watchdog as a fence method (in a two-node cluster, this also requires a \
                         witness). On VMware, use SBD fencing instead, or let vSphere HA restart the virtual \
                         machine."
                )
            }
            (WeakPointCause::NoQuorum { .. }, Fault::Link { .. }) => {
                sentence!(
                    "Add a second cluster link on another network, unless the current network is already \
                     redundant (bonding over two switches)."
                )
            }
            (WeakPointCause::NoQuorum { offline }, _) if !offline.is_empty() => {
                let nodes: Vec<&str> = offline.iter().map(NodeName::as_str).collect();
                sentence!("Start {nodes}.", nodes = nodes.join(", "))
            }
            (WeakPointCause::NoQuorum { .. }, _) => sentence!("Add a node or a working quorum device."),
            (WeakPointCause::NoFenceMethod { node }, _) => sentence!("Add a fence method for {node}.", node),
            (WeakPointCause::OnlySbdDisk, _) => sentence!("Set up SBD with three disks on separate storage systems."),
            (WeakPointCause::FencingFails { node }, Fault::PlugPulled { .. }) => {
                sentence!("Add the watchdog, SBD or a power switch as an additional fence method for {node}.", node)
            }
            (WeakPointCause::FencingFails { node }, _) => {
                sentence!("Add a second fence method for {node} that uses another device.", node)
            }
            (WeakPointCause::RebootRequired { .. }, _) => {
                sentence!(
                    "Turn off `require_witness` if fencing has passed a power cycle test. Otherwise, keep an \
                     operator on call to confirm that a fenced node is off."
                )
            }
            (WeakPointCause::NoOtherNode { domain: Some(domain) }, _) => {
                sentence!("Add a node to failover domain {domain}, or bring its other nodes back.", domain)
            }
            (WeakPointCause::Blocked { reason }, _) if is_lack_of_standby(reason) => {
                sentence!(
                    "Add another replica to the database, or set `mode=sync` so that the primary keeps accepting \
                     writes when no replica is available."
                )
            }
            (WeakPointCause::Blocked { reason: Reason::Frozen }, _) => {
                sentence!("Unfreeze the service after maintenance.")
            }
            (WeakPointCause::Blocked { reason: Reason::Locked }, _) => {
                sentence!("Unlock the services after maintenance.")
            }
            (WeakPointCause::Blocked { reason: Reason::DependencyMissing { service } }, _) => {
                sentence!(
                    "Allow {service}, which this service depends on, to run on another node as well.",
                    service = service.bare()
                )
            }
            (WeakPointCause::Blocked { reason: Reason::ExclusiveConflict { rival: Some(rival) } }, _)
                if rival.anywhere =>
            {
                sentence!(
                    "Disable {service}, or change the configuration so that only one service uses {resource}.",
                    service = rival.service.bare(),
                    resource = rival.resource
                )
            }
            (WeakPointCause::Blocked { reason: Reason::Excluded { why } }, _) if is_lack(why) || is_of_trial(why) => {
                sentence!("Fix the problem that keeps that node from running the service; see: clustat --problems")
            }
            (WeakPointCause::Blocked { reason: Reason::Excluded { .. } }, _) => {
                sentence!("Add capacity or a node, or relax the placement rules.")
            }
            (WeakPointCause::NoOtherNode { domain: None } | WeakPointCause::Blocked { .. }, _) => {
                sentence!("Add a node, or bring back the nodes that are offline or in standby.")
            }
        }
    }
}

fn is_lack_of_standby(reason: &Reason) -> bool {
    matches!(reason, Reason::Database { why: DatabaseReason::NoCurrentCopy { commits_wait: true } })
}

fn is_of_trial(why: &Text) -> bool {
    let model = failed_trial(&NodeName::default(), &Text::default());
    why.sentence().is_some_and(|said| said.has_form_of(&model))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(points: &[(&str, &[&str])]) -> Survival {
        let point = |(node, services): &(&str, &[&str])| WeakPoint {
            failure: Fault::Node { node: (*node).into() },
            services: services.iter().map(|name| ServiceName::parse(name)).collect(),
            cause: WeakPointCause::NoOtherNode { domain: None },
        };
        Survival { services: 3, weak_points: points.iter().map(point).collect(), ..Survival::default() }
    }

    #[test]
    fn headline_names_the_first_weak_point_and_ignores_pairs() {
        assert_eq!(Survival::default().headline().text(), "No services are running");
        let mut two = result(&[("n1", &["web"]), ("n2", &["db", "mail"])]);
        assert_eq!(two.headline().text(), "If n1 fails, web stays down (and 1 more)");
        two.weak_points[0].failure = Fault::Pair { first: "n1".into(), second: "n2".into() };
        assert_eq!(two.headline().text(), "If n2 fails, 2 services stay down");
        two.weak_points.pop();
        assert_eq!(two.headline().text(), "No single failure stops a service");
        two.some_are_down = true;
        assert_eq!(
            two.headline().text(),
            "Some services are down, but the running services would survive any single failure"
        );
    }

    #[test]
    fn remedy_for_a_resource_in_use_names_the_other_service() {
        let rival = crate::agents::footprint::ServiceConflict {
            service: ServiceName::parse("mail"),
            resource: crate::ids::ResourceName("ip:192.0.2.80".to_owned()),
            anywhere: true,
            is_first: true,
        };
        let mut point = result(&[("n1", &["web"])]).weak_points.remove(0);
        point.cause = WeakPointCause::Blocked { reason: Reason::ExclusiveConflict { rival: Some(rival) } };
        assert_eq!(
            point.remedy().text(),
            "Disable mail, or change the configuration so that only one service uses ip:192.0.2.80."
        );
    }

    #[test]
    fn only_services_that_survived_the_failure_before_are_new() {
        let before = result(&[("n1", &["web"]), ("n3", &["db"])]);
        let after = result(&[("n1", &["web", "mail"]), ("n2", &["web"])]);
        assert_eq!(after.beyond(&before), result(&[("n1", &["mail"]), ("n2", &["web"])]).weak_points);
        assert_eq!(before.beyond(&after), result(&[("n3", &["db"])]).weak_points);
    }
}

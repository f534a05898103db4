//! The rules that exclude a node for a service. The policy, the check at delivery, requests, `clustat --why`,
//! predictions and luci's buttons all call `veto`. The engine ranks the remaining nodes.
//!
//! A new rule is a function in `RULES`, a variant of `Veto`, and its attribute in `requirements`. The rules that an
//! administrator writes, such as `<apart>`, are in `constraints`.

use super::constraints::{Breach, breaches};
use super::promotion::{self, PromotionObstacle};
use super::usage::Usage;
use super::{is_allowed, prerequisites};
use crate::agents::footprint::ServiceConflict;
use crate::conf::services::prerequisites::Prerequisite;
use crate::conf::types::{Conf, Service};
use crate::ids::{NodeId, NodeName, ServiceName};
use crate::placement::why::Test;
use crate::sentence;
use crate::sentence::Sentence;

/// Why a node cannot run a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Veto<'a> {
    Standby,
    /// The node is outside the restricted failover domain.
    OutsideDomain,
    /// A service on the node uses the same files.
    SameFiles(&'a ServiceConflict),
    /// The service is exclusive, and the node runs others.
    Exclusive,
    /// The node runs an exclusive service.
    ExclusiveThere,
    /// `needs`: no copy of this service runs on the node.
    NoCopy(&'a ServiceName),
    /// The node has no up-to-date copy of the service's database.
    NoData,
    /// `<replicated>`: the node's copy cannot be promoted.
    Unpromotable(PromotionObstacle<'a>),
    /// The node lacks the current data of a folder, or an image.
    Lacks(&'a Prerequisite),
    /// A placement rule of cluster.conf.
    Rule(Breach<'a>),
}

/// A service, and a node that could run it.
struct Candidate<'a, 'u> {
    conf: &'a Conf,
    service: &'a Service,
    node: NodeId,
    usage: &'u dyn Usage,
}

type Rule = for<'a> fn(&Candidate<'a, '_>) -> Option<Veto<'a>>;

/// In the order in which they are reported.
const RULES: &[Rule] = &[standby, domain, same_files, exclusive, needs, data, promotable, equipped];

/// Every rule that excludes the node.
pub fn vetoes<'a>(
    conf: &'a Conf,
    service: &'a Service,
    node: NodeId,
    usage: &dyn Usage,
) -> impl Iterator<Item = Veto<'a>> {
    let candidate = Candidate { conf, service, node, usage };
    let written = conf.has_rules(&service.name).then(|| breaches(conf, service, node, usage));
    RULES.iter().filter_map(move |rule| rule(&candidate)).chain(written.into_iter().flatten().map(Veto::Rule))
}

/// Like `veto`, without the placement rules of cluster.conf.
pub(super) fn fixed_veto<'a>(
    conf: &'a Conf,
    service: &'a Service,
    node: NodeId,
    usage: &dyn Usage,
) -> Option<Veto<'a>> {
    let candidate = Candidate { conf, service, node, usage };
    RULES.iter().find_map(|rule| rule(&candidate))
}

/// The first rule that excludes the node; `None`: the node can run the service.
pub fn veto<'a>(conf: &'a Conf, service: &'a Service, node: NodeId, usage: &dyn Usage) -> Option<Veto<'a>> {
    fixed_veto(conf, service, node, usage).or_else(|| {
        let written = conf.has_rules(&service.name).then(|| breaches(conf, service, node, usage))?;
        written.first().copied().map(Veto::Rule)
    })
}

fn standby<'a>(it: &Candidate<'a, '_>) -> Option<Veto<'a>> {
    it.usage.is_in_standby(it.node).then_some(Veto::Standby)
}

fn domain<'a>(it: &Candidate<'a, '_>) -> Option<Veto<'a>> {
    (!is_allowed(it.conf, it.service, it.node)).then_some(Veto::OutsideDomain)
}

fn same_files<'a>(it: &Candidate<'a, '_>) -> Option<Veto<'a>> {
    let mut rivals = it.conf.rivals.get(&it.service.name)?.iter();
    rivals.find(|rival| !rival.anywhere && it.usage.runs(it.node, &rival.service)).map(Veto::SameFiles)
}

fn exclusive<'a>(it: &Candidate<'a, '_>) -> Option<Veto<'a>> {
    if it.service.exclusive > 0 {
        return (it.usage.count_others(it.node, &it.service.name) > 0).then_some(Veto::Exclusive);
    }
    it.conf.exclusive_services().iter().any(|other| it.usage.runs(it.node, other)).then_some(Veto::ExclusiveThere)
}

fn needs<'a>(it: &Candidate<'a, '_>) -> Option<Veto<'a>> {
    it.service.needs.iter().find(|needed| !it.usage.has_copy(it.node, needed)).map(Veto::NoCopy)
}

fn data<'a>(it: &Candidate<'a, '_>) -> Option<Veto<'a>> {
    (it.service.database.is_some() && !it.usage.has_data(it.node, &it.service.name)).then_some(Veto::NoData)
}

fn promotable<'a>(it: &Candidate<'a, '_>) -> Option<Veto<'a>> {
    promotion::score(it.service, it.node, it.usage).err().map(Veto::Unpromotable)
}

fn equipped<'a>(it: &Candidate<'a, '_>) -> Option<Veto<'a>> {
    prerequisites::lacking(it.service, it.node, it.usage).map(Veto::Lacks)
}

impl Veto<'_> {
    pub fn sentence(self, name: &NodeName) -> Sentence {
        match self {
            Self::Standby => sentence!("{name} is in standby", name),
            Self::OutsideDomain => sentence!("{name} is outside the restricted failover domain of the service", name),
            Self::SameFiles(ServiceConflict { service, resource, .. }) => {
                sentence!(
                    "this service cannot share {name} with {service}, because both services use the same files \
                     ({resource})",
                    name,
                    service,
                    resource
                )
            }
            Self::Exclusive => {
                sentence!("the service is exclusive (it needs a node to itself), and {name} runs another service", name)
            }
            Self::ExclusiveThere => sentence!("{name} runs an exclusive service", name),
            Self::NoData => sentence!("{name} has no up-to-date instance of the database", name),
            Self::Rule(breach) => breach.sentence(name),
            Self::Unpromotable(hindrance) => hindrance.sentence(name),
            Self::Lacks(prerequisite) => prerequisite.sentence(name),
            Self::NoCopy(service) => {
                sentence!("the service needs {service}, which is not running on {name}", service, name)
            }
        }
    }

    /// The line in `clustat --why`. `None`: the explanation has a line for this rule even if the node passes it.
    pub fn test(self) -> Option<Test> {
        match self {
            Self::Standby
            | Self::OutsideDomain
            | Self::SameFiles(_)
            | Self::Exclusive
            | Self::ExclusiveThere
            | Self::Unpromotable(_)
            | Self::Lacks(_)
            | Self::Rule(_) => None,
            Self::NoData => Some(Test::DatabaseCopy { is_current: false }),
            Self::NoCopy(service) => Some(Test::Dependency { on: service.clone(), started: false }),
        }
    }
}

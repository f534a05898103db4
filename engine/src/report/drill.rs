//! The failure of a service in a drill: which resource is stopped, and when that is refused. The driver runs the stop
//! without the engine, which detects the failure like any other.

use model::conf::services::start_order::stop_order;
use model::conf::types::{Resource, Service};
use model::ids::{NodeId, ServiceName};
use model::rhel6_text::{ResultCode, ServiceState};
use model::sentence;
use model::sentence::Sentence;
use model::status::Refusal;

use crate::engine::Engine;
use crate::event::{Operation, Run};
use crate::runner::subtree::{find, path};

impl Engine {
    /// The stop that makes a service of this node fail.
    pub fn drill_stop(&self, service: &ServiceName) -> Result<Run, Refusal> {
        let (owner, resource) = self.drill_target(service)?;
        if owner != self.me {
            return Err(refuse(sentence!("{service} is not running on this node", service = service.bare())));
        }
        Ok(Run {
            service: service.clone(),
            instance: self.conf().and_then(|conf| conf.service(service)).map_or(service, Service::instance).clone(),
            resource: resource.clone(),
            operation: Operation::Stop,
            depth: 0,
            peer: None,
            still_used_by: None,
            is_first: false,
            hands_over: false,
            lingering_ms: None,
        })
    }

    /// The owner of a service, and its resource that stops first. No other resource depends on that one.
    pub(crate) fn drill_target(&self, name: &ServiceName) -> Result<(NodeId, &Resource), Refusal> {
        let service = name.bare();
        let found = self.joined.as_ref().and_then(|joined| {
            let record = joined.state.services.get(name)?;
            let owner = record.owner.filter(|_| record.state == ServiceState::Started && record.order.is_none())?;
            Some((joined, record, owner, joined.conf.service(name)?))
        });
        let Some((joined, record, owner, configured)) = found else {
            return Err(refuse(sentence!(
                "{service} is either not running, busy with a request, or running on more than one node",
                service
            )));
        };
        if record.frozen || joined.state.locked {
            return Err(refuse(sentence!(
                "{service} is frozen, or all services are locked, so the cluster would not recover it after a failure",
                service
            )));
        }
        let Some(resource) = stop_order(configured).into_iter().next() else {
            return Err(refuse(sentence!(
                "{service} has no resource that the drill could stop to simulate a failure",
                service
            )));
        };
        let is_other_user = |other: &&Service| other.name != *name && find(other, &resource.name).is_some();
        if let Some(other) = joined.conf.services.iter().find(is_other_user) {
            let resource = &resource.name;
            let other = other.name.bare();
            return Err(refuse(sentence!(
                "the drill cannot stop {resource}, because {other} also uses it; run the drill on a node \
                     instead of a service",
                other,
                resource
            )));
        }
        let above = path(&configured.tree, &resource.name).unwrap_or_default();
        if resource.isolation.max_failures > 0 || above.iter().any(|part| part.isolation.independent_subtree > 0) {
            return Err(refuse(sentence!(
                "the drill would not test recovery of the whole service, because a failure of {resource} is \
                     configured to be tolerated or handled separately; run the drill on a node instead",
                resource = resource.name
            )));
        }
        Ok((owner, resource))
    }
}

fn refuse(text: Sentence) -> Refusal {
    Refusal { code: ResultCode::InvalidOperation, text: text.into() }
}

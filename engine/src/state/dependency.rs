//! `depend`: a service that needs another one (rhel6.md#service-attributes). It starts only while the other one is
//! started. With `depend_mode="hard"`, it also stops and starts with the other one; `soft` only delays its start.

use shared::conf::model::Conf;
use shared::ids::ServiceName;
use shared::text::ServiceState;

use crate::state::replicated::Replicated;

/// The first service that this one needs and that is not started.
pub(crate) fn missing(state: &Replicated, conf: &Conf, service: &ServiceName) -> Option<ServiceName> {
    conf.service(service)?.depend.iter().find(|needed| !is_started(state, needed)).cloned()
}

pub(crate) fn is_started(state: &Replicated, service: &ServiceName) -> bool {
    state.services.get(service).is_some_and(|record| is_there(record.state))
}

/// A virtual machine runs during its migration.
fn is_there(state: ServiceState) -> bool {
    matches!(state, ServiceState::Started | ServiceState::Migrating)
}

//! How the driver lets open connections finish on the old node in a planned move.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use engine::{Event, Operation};
use futures_util::future::join_all;
use machine::systemd::systemctl;
use model::agents::servers::{is_web_server, units_of};
use model::conf::services::addresses::addresses_of;
use model::conf::services::overlap::lingering_ms;
use model::conf::types::Service;
use model::ids::ServiceName;
use model::rhel6_text::ServiceState;
use tokio::task::AbortHandle;

use super::{BackgroundResult, Driver};
use crate::resources::address::{lingering, probe};
use crate::resources::run::{Forwarding, RunSpec, Runner};

/// The tasks that wait for connections, by the instance of their service.
pub(super) type LingeringTasks = BTreeMap<ServiceName, AbortHandle>;

/// After a reload, the old processes of a web server finish their responses and websockets, and close each keep-alive
/// connection between two requests. Other servers would drop their connections, or keep all of them.
async fn ask_to_finish(systemctl: &Path, units: Vec<String>) {
    for unit in units.iter().filter(|unit| is_web_server(unit)) {
        // systemd refuses this during a shutdown. The connections are then closed at the limit.
        if !systemctl::succeeds_at(systemctl, &["reload", "--no-block", "--job-mode=fail", "--", unit]).await {
            tracing::debug!("cannot ask {unit} to finish its connections");
        }
    }
}

impl Driver {
    pub(super) fn finish_connections(&mut self, servers: &Service, addresses: Vec<IpAddr>, limit_ms: u64) {
        let instance = servers.instance().clone();
        let finished = BackgroundResult::Event(Box::new(Event::ConnectionsFinished { instance: instance.clone() }));
        let done = self.beside.clone();
        let systemctl = self.options.places.systemctl.clone();
        let units = Vec::from_iter(units_of(servers));
        let limit = Duration::from_millis(limit_ms);
        let task = self.tasks.spawn(async move {
            let all = join_all(addresses.into_iter().map(|address| Box::pin(lingering::finish(address, limit))));
            tokio::join!(all, ask_to_finish(&systemctl, units));
            let _ = done.send(finished).await;
        });
        self.lingering.insert(instance, task);
    }

    pub(super) fn end_lingering(&mut self, instance: &ServiceName, addresses: Vec<IpAddr>) {
        self.lingering.remove(instance).inspect(AbortHandle::abort);
        for address in addresses {
            self.tasks.spawn(Box::pin(lingering::end(address)));
        }
    }

    /// Completes the stop of a web server that still has the addresses of its service.
    pub(super) fn add_served_addresses(&self, spec: &mut RunSpec) {
        let is_web = match &spec.runner {
            Runner::Systemd { unit } => is_web_server(unit),
            Runner::Ocf { kind, .. } => kind == "apache" || is_web_server(kind),
            Runner::Script { path } => path.file_name().is_some_and(|name| is_web_server(&name.to_string_lossy())),
            Runner::Grouping => false,
        };
        let record = self.engine.replicated().and_then(|state| state.services.get(&spec.service));
        let is_stopping =
            record.is_some_and(|it| it.state == ServiceState::Stopping && it.copies.lingers_on().is_none());
        if is_web && is_stopping && spec.operation == Operation::Stop && self.options.places.sets_addresses {
            let service = self.conf.model.as_ref().and_then(|conf| conf.service(&spec.service));
            spec.served_addresses = service.map(addresses_of).unwrap_or_default();
        }
    }

    /// Completes the start of an address whose previous owner still has connections.
    pub(super) fn add_forwarding(&self, spec: &mut RunSpec) {
        let Some(address) = probe::address_of(spec).filter(|_| spec.operation == Operation::Start) else { return };
        let record = self.engine.replicated().and_then(|state| state.services.get(&spec.service));
        let Some(previous) = record.and_then(|record| record.copies.lingers_on()) else { return };
        let limit_ms = self.conf.model.as_ref().and_then(|conf| lingering_ms(conf.service(&spec.service)?));
        let target = self.connections.hardware_of(address, previous).zip(limit_ms);
        spec.forwarding = target.map(|(hardware, limit_ms)| Forwarding { hardware, limit_ms });
        // The address has just been in use, and the search for a duplicate would keep it silent for a second or two.
        if address.is_ipv6() {
            spec.parameters.entry("nodad".to_owned()).or_insert_with(|| "true".to_owned());
        }
    }
}

//! The driver's part in running systemd units and init scripts: their permits and drop-ins follow the status, and a
//! recovery by a client check waits for planned work. `stray_units` stops those that have started without the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use engine::{Event, Operation, Run};
use machine::mutex::lock;
use machine::systemd;
use model::agents::servers::{unit_of, units_of, with_those_of_agents};
use model::conf::types::Conf;
use model::ids::{ServiceName, Time};
use model::rhel6_text::ServiceState;
use model::status::{ClusterStatus, Phase};

use super::{BackgroundResult, Driver};
use crate::client_checks::REQUEST_AGAIN_MS;
use crate::resources::units::{permits, planned_work};

/// What the driver keeps about the configured servers.
#[derive(Default)]
pub(super) struct ServerState {
    permits: PathBuf,
    /// Only services that have units.
    pub(super) units: BTreeMap<ServiceName, Vec<String>>,
    /// The units of disabled services, which an administrator may start.
    free: BTreeSet<String>,
    /// The services of which this node has started an overlapping resource. They need their permits before they arrive.
    prepared: BTreeSet<ServiceName>,
    /// With `allow_leftovers`. A deleted service stays here, because its stop is yet to come.
    pub(super) with_leftovers: BTreeSet<ServiceName>,
    may_guard: bool,
}

impl Drop for ServerState {
    /// Without this daemon, the node would not learn that the service is enabled elsewhere.
    fn drop(&mut self) {
        self.free.iter().for_each(|unit| permits::revoke(&self.permits, unit));
    }
}

/// The failure of a client check that no planned work explains.
pub(super) struct UnplannedFailure {
    event: Event,
    service: ServiceName,
    /// The start of the service that it concerns.
    started: Option<Time>,
}

impl Driver {
    pub(super) fn follow_servers(&mut self, conf: &Conf) {
        let state = &mut self.servers;
        state.permits.clone_from(&self.options.places.permits);
        let mut servers = if systemd::is_running() { with_those_of_agents(conf) } else { Vec::new() };
        servers.retain(|server| server.is_resource || server.is_guarded);
        state.units.clear();
        for server in &servers {
            for service in &server.services {
                state.units.entry(service.clone()).or_default().push(server.unit.clone());
            }
        }
        self.strays.follow(&servers, &permits::granted(&state.permits));
        state.with_leftovers.retain(|name| conf.service(name).is_none());
        state.with_leftovers.extend(conf.services.iter().filter(|it| it.allows_leftovers).map(|it| it.name.clone()));
        self.agents.runs.servers().drop_ins.follow(conf, state.may_guard);
    }

    /// A start permits all units of its service, because they can require each other.
    pub(super) fn permit_run(&mut self, run: &Run) {
        if run.operation == Operation::Monitor || !systemd::is_running() {
            return;
        }
        let state = &mut self.servers;
        let own = unit_of(&run.resource);
        if run.operation == Operation::Stop {
            state.prepared.remove(&run.service);
            return own.iter().for_each(|unit| permits::revoke(&state.permits, unit));
        }
        state.prepared.extend(run.resource.isolation.overlaps.then(|| run.service.clone()));
        for unit in state.units.get(&run.service).into_iter().flatten().chain(&own) {
            state.free.remove(unit);
            permits::grant(&state.permits, unit);
        }
    }

    /// Runs in the loop on a fresh status, so it never races with a start here.
    pub(super) fn follow_permits(&mut self, status: &ClusterStatus) {
        if !matches!(status.phase, Phase::Member | Phase::Leaving) {
            return;
        }
        self.agents.runs.servers().drop_ins.resume();
        let state = &mut self.servers;
        if state.units.is_empty() {
            return;
        }
        let local = status.nodes.iter().find(|node| node.local).map(|node| &node.name);
        let [mut running, mut owned, mut disabled, mut enabled] = <[BTreeSet<String>; 4]>::default();
        for service in &status.services {
            let units = || state.units.get(&service.name).into_iter().flatten().cloned();
            let is_here = service.owner.is_some() && service.owner.as_ref() == local;
            owned.extend(units().filter(|_| is_here));
            running.extend(units().filter(|_| is_here && service.state == ServiceState::Started));
            let is_free = service.state == ServiceState::Disabled && service.unstopped_on.is_none();
            if is_free && status.quorum.quorate { &mut disabled } else { &mut enabled }.extend(units());
        }
        state.free = &disabled - &enabled;
        self.strays.note_free(&state.free);
        let granted = permits::granted(&state.permits);
        (&running | &state.free).difference(&granted).for_each(|unit| permits::grant(&state.permits, unit));
        let mut permitted = &owned | &state.free;
        permitted.extend(state.prepared.iter().filter_map(|service| state.units.get(service)).flatten().cloned());
        granted.difference(&permitted).for_each(|unit| permits::revoke(&state.permits, unit));
        let may_guard = self.engine.replicated().is_some();
        if std::mem::replace(&mut state.may_guard, may_guard) != may_guard
            && let Some(conf) = &self.conf.model
        {
            self.agents.runs.servers().drop_ins.follow(conf, may_guard);
        }
        let frozen = status.services.iter().filter(|service| service.frozen).map(|service| service.name.clone());
        *lock(&self.agents.runs.servers().frozen) = frozen.collect();
        self.stop_stray_units(status, &owned);
    }

    /// Passes the failure of a client check to the engine, unless planned work explains it.
    pub(super) fn recover_unless_planned(&mut self, event: Event, status: &ClusterStatus) {
        let Event::ClientCheckFailed { service, .. } = &event else { return self.events.push_back(event) };
        let silence =
            self.client_checks.silence(service, self.clock.now()).filter(|silence| *silence < planned_work::LIMIT);
        let units = self.conf.model.as_ref().and_then(|conf| conf.service(service)).map(units_of);
        let Some((units, silence)) = units.filter(|it| !it.is_empty() && systemd::is_running()).zip(silence) else {
            return self.events.push_back(event);
        };
        let last_answer = SystemTime::now() - silence;
        let started = status.service(service).and_then(|service| service.last_transition);
        let service = service.clone();
        let places = self.options.places.clone();
        let done = self.beside.clone();
        self.tasks.spawn(async move {
            for unit in &units {
                if let Some(work) = Box::pin(planned_work::behind_silence(&places, unit, last_answer)).await {
                    tracing::info!("{service}: the recovery waits, because {work}");
                    tokio::time::sleep(Duration::from_millis(REQUEST_AGAIN_MS)).await;
                    return drop(done.send(BackgroundResult::ClientsUnserved(None)).await);
                }
            }
            let _ = done
                .send(BackgroundResult::ClientsUnserved(Some(Box::new(UnplannedFailure { event, service, started }))))
                .await;
        });
    }

    /// The next status requests the recovery again if the check still fails.
    pub(super) fn take_unserved(&mut self, failure: Option<Box<UnplannedFailure>>) {
        let status = self.clients.feed.status();
        let is_current =
            |it: &UnplannedFailure| status.service(&it.service).is_some_and(|now| now.last_transition == it.started);
        match failure {
            Some(failure) if is_current(&failure) => self.happen(failure.event),
            _ => self.status_changes(),
        }
    }
}

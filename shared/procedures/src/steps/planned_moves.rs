//! Planned moves that must end with clients served. A step notes what is served, moves services, and waits until the
//! same client checks pass again. Otherwise it brings the services back, and fails.
//!
//! The engine decides whether a node has current data. This module only sends requests, and never accepts a loss.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::agents::footprint::{FootprintItem, things};
use model::agents::mapping::{Runner, map};
use model::conf::services::start_order::start_order;
use model::conf::types::{Resource, Service};
use model::ids::{NodeName, ServiceName, Time};
use model::placement::why::Assumption;
use model::rhel6_text::{ServiceState, shell_word};
use model::sentence;
use model::sentence::Text;
use model::status::{ClientCheckState, ClientCheckStatus, ClusterStatus, Command, Reason, ServiceStatus};
use serde::{Deserialize, Serialize};

use crate::runner::claims::STEADY;
use crate::runner::cluster::{View, is_changing, is_moving, model};
use crate::runner::context::{Context, LOOK_EVERY};
use crate::runner::failure::{Failure, Result};
use crate::runner::task::NoteKey;

/// Timeout for moving services; a database can be slow to stop.
pub(crate) const MOVE_WAIT: Duration = Duration::from_secs(600);
/// A server can open its port, and crash when it loads its application.
pub(crate) const CALM_MS: u64 = 5_000;
/// How long a service may wait for a node. It has the same time for its client checks after its start, unless their
/// `recover_after` is longer.
const PATIENCE_MS: u64 = 30_000;
/// The agents, units and init scripts whose package updates convert no data. Compose keeps its images.
const KEEP_FORMAT: &[&str] = &[
    "apache",
    "apache2",
    "apache-htcacheclean",
    "compose",
    "exportfs",
    "haproxy",
    "httpd",
    "nfs",
    "nfs-ganesha",
    "nfs-idmapd",
    "nfs-kernel-server",
    "nfs-mountd",
    "nfs-server",
    "nfslock",
    "nfsnotify",
    "nfsserver",
    "nginx",
    "nmb",
    "nmbd",
    "smb",
    "smbd",
];

/// The services that were served before a move. It is saved with the task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServedServices(BTreeMap<ServiceName, ServiceBaseline>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct ServiceBaseline {
    owner: NodeName,
    /// The names of the client checks that passed.
    checks: BTreeSet<String>,
}

impl ServiceBaseline {
    fn unpassed<'a>(&self, service: &'a ServiceStatus) -> impl Iterator<Item = &'a ClientCheckStatus> {
        let unpassed = service.checks.iter().filter(|check| check.state != ClientCheckState::Passed);
        unpassed.filter(|check| self.checks.contains(&check.name))
    }

    /// Why the service is not served as before.
    fn lack(&self, service: &ServiceStatus) -> Option<Text> {
        let name = service.name.bare();
        let Some(node) = service.owner.as_ref().filter(|_| runs(service)) else {
            return Some(Text::from(match (&service.failure, obstacle(service)) {
                (Some(failure), _) if !is_moving(service) => {
                    sentence!("{name} did not start: {cause}", name, cause = failure.with_node())
                }
                (_, Some(why)) => sentence!("{name} did not start: {cause}", name, cause = why.sentence()),
                _ => sentence!("{service} is starting or stopping", service = name),
            }));
        };
        let check = self.unpassed(service).min_by_key(|check| check.cause.is_none())?;
        Some(Text::from(match &check.cause {
            Some(cause) => sentence!("{name} fails a client check on {node}: {cause}", name, node, cause),
            None => sentence!("{service} has not passed its client check yet", service = name),
        }))
    }
}

impl ServedServices {
    /// Adds the services of the node, and all others with a client check: they may need one that moves. A check stays
    /// required when the step is repeated.
    pub(crate) fn add(&mut self, status: &ClusterStatus, node: &NodeName) {
        for service in status.services.iter().filter(|service| runs(service)) {
            let passed = service.checks.iter().filter(|check| check.state == ClientCheckState::Passed);
            let passed: Vec<String> = passed.map(|check| check.name.clone()).collect();
            if let Some(owner) = service.owner.as_ref().filter(|owner| *owner == node || !passed.is_empty()) {
                let before = self.0.entry(service.name.clone()).or_default();
                before.checks.extend(passed);
                if before.lack(service).is_none() {
                    before.owner.clone_from(owner);
                }
            }
        }
    }

    /// Without the services that an administrator has since deleted, disabled or frozen.
    fn services_in<'a>(
        &'a self,
        status: &'a ClusterStatus,
    ) -> impl Iterator<Item = (&'a ServiceStatus, &'a ServiceBaseline)> {
        let watched = status.services.iter().filter(|service| service.is_enabled() && !service.frozen);
        watched.filter_map(|service| Some((service, self.0.get(&service.name)?)))
    }

    fn services<'a>(&'a self, view: &'a View) -> impl Iterator<Item = (&'a ServiceStatus, &'a ServiceBaseline)> {
        view.live().into_iter().flat_map(|status| self.services_in(status))
    }

    pub(crate) fn lack_in(&self, status: &ClusterStatus) -> Option<Text> {
        self.services_in(status).find_map(|(service, before)| before.lack(service))
    }

    pub(crate) fn lack(&self, view: &View) -> Option<Text> {
        self.lack_in(view.live()?)
    }

    fn moved<'a>(&'a self, view: &'a View) -> impl Iterator<Item = (&'a ServiceStatus, &'a ServiceBaseline)> {
        self.services(view).filter(|(service, before)| service.owner.as_ref() != Some(&before.owner))
    }
}

fn runs(service: &ServiceStatus) -> bool {
    matches!(service.state, ServiceState::Started | ServiceState::Checking)
}

/// Why the engine does not start a service that it has stopped.
fn obstacle(service: &ServiceStatus) -> Option<&Reason> {
    service.waits_for.as_ref().filter(|_| service.state == ServiceState::Stopped)
}

/// Waiting does not help a service that failed to stop, or failed to start on every node.
pub(crate) fn has_given_up(service: &ServiceStatus) -> bool {
    service.state == ServiceState::Failed || service.next_attempt.is_some()
}

/// Only whole names count: `apacheds` is a directory server, and `apache-activemq` a message broker.
fn keeps_format(program: &str) -> bool {
    let file = program.rsplit('/').next().unwrap_or_default();
    let name = [".service", ".socket", ".sh"].iter().find_map(|suffix| file.strip_suffix(suffix)).unwrap_or(file);
    let name = name.split_once('@').map_or(name, |(template, _)| template);
    // The name of PHP-FPM has its version, as in php8.2-fpm and php74-php-fpm.
    let without_version = name.replace(|letter: char| letter.is_ascii_digit() || letter == '.', "");
    KEEP_FORMAT.contains(&name) || ["php-fpm", "php-php-fpm"].contains(&without_version.as_str())
}

/// Whether newer packages may convert the data of the service, so that older ones cannot read it. The copies of a
/// replicated database keep their major version.
fn may_convert_data(service: &Service) -> bool {
    let converts = |resource: &&Resource| {
        let program = match map(resource).map(|mapped| mapped.runner) {
            Ok(Runner::Systemd { unit: name } | Runner::Lsb { script: name } | Runner::Ocf { agent: name, .. }) => name,
            Ok(Runner::Builtin) | Err(_) => return false,
        };
        things(resource).iter().all(|thing| matches!(thing, FootprintItem::Server { .. })) && !keeps_format(&program)
    };
    let resources = start_order(service);
    let mut used = resources.iter().copied().flat_map(things);
    used.any(|thing| {
        matches!(thing, FootprintItem::MountPoint { .. } | FootprintItem::Disk(_) | FootprintItem::Volume { .. })
    }) && resources.iter().any(converts)
}

/// Decides when a wait for services has become an outage.
#[derive(Default)]
pub(crate) struct OutageTimer {
    /// For each service that has started on another node, or does not pass a check. A restart does not extend it.
    ends: BTreeMap<ServiceName, Time>,
    /// The status loses a failure with the next start.
    failures: BTreeMap<ServiceName, Text>,
    /// Since when all services are served.
    calm_since: Option<Time>,
    /// Since when a service has an obstacle, while no other one is on its way.
    blocked_since: Option<Time>,
}

impl OutageTimer {
    /// Why a service will not be served as before.
    pub(crate) async fn outage(
        &mut self,
        ctx: &Context<'_>,
        served: &ServedServices,
        view: &View,
    ) -> Result<Option<Text>> {
        let now = ctx.cluster.now();
        self.calm_since = self.calm_since.or(Some(now)).filter(|_| served.lack(view).is_none());
        if self.calm_since.is_some_and(|since| now.since_ms(since) >= CALM_MS) {
            self.ends.clear();
            self.failures.clear();
            return Ok(None);
        }
        let is_on_its_way = served.services(view).any(|(other, _)| is_moving(other) && other.restarts == 0);
        let blocked = served.services(view).find(|(service, _)| obstacle(service).is_some() && !is_on_its_way);
        self.blocked_since = blocked.and(self.blocked_since.or(Some(now)));
        if self.blocked_since.is_some_and(|since| now.since_ms(since) >= PATIENCE_MS) {
            return Ok(blocked.and_then(|(service, before)| before.lack(service)));
        }
        for (service, before) in served.services(view) {
            let lack = before.lack(service);
            let end = self.ends.get(&service.name);
            if let Some(failure) = &service.failure {
                let text =
                    sentence!("{name} did not start: {cause}", name = service.name.bare(), cause = failure.with_node());
                self.failures.insert(service.name.clone(), text.into());
            }
            if lack.is_some() && (has_given_up(service) || end.is_some_and(|end| now >= *end)) {
                let has_cause = before.unpassed(service).any(|check| check.cause.is_some());
                return Ok(self.failures.remove(&service.name).filter(|_| !has_cause).or(lack));
            }
            // A service may need another one that is still on its way.
            let is_due = (lack.is_some() || service.owner.as_ref() != Some(&before.owner)) && !is_on_its_way;
            if end.is_none() && is_due && runs(service) && !before.checks.is_empty() {
                let conf = model(&ctx.cluster.conf().await?)?;
                let checks = conf.service(&service.name).into_iter().flat_map(|service| &service.checks);
                let patience_ms = checks.map(|check| check.recover_after_ms).fold(PATIENCE_MS, u64::max);
                self.ends.insert(service.name.clone(), now.plus_ms(patience_ms));
            }
        }
        Ok(None)
    }
}

/// The move of services from or to the node of a step.
pub(crate) struct Handover<'a> {
    pub(crate) ctx: &'a Context<'a>,
    pub(crate) served: &'a ServedServices,
    /// The nodes whose packages the task has updated.
    pub(crate) updated: &'a [NodeName],
}

/// `Handover::drain` for a step that has no other note.
pub(crate) async fn drain(ctx: &Context<'_>, step: &'static str) -> Result<()> {
    let node = ctx.node()?;
    let view = ctx.cluster.view().await;
    let note = NoteKey::OfStep(step, Some(node));
    let mut served: ServedServices = ctx.recall(note).await?.unwrap_or_default();
    if view.node(node).is_none_or(|own| !own.standby) {
        served.add(view.require_live()?, node);
        ctx.keep(note, &served).await?;
        ctx.request(Command::Standby { node: node.clone() }).await?;
    }
    Handover { ctx, served: &served, updated: &[] }.drain().await
}

impl Handover<'_> {
    /// After the request for standby: returns when the node owns no service, and clients are served as before.
    pub(crate) async fn drain(&self) -> Result<()> {
        let ctx = self.ctx;
        let node = self.ctx.node()?;
        let deadline = ctx.cluster.deadline(MOVE_WAIT);
        let mut patience = OutageTimer::default();
        let mut shown = None;
        loop {
            let view = ctx.cluster.view().await;
            let outage = patience.outage(ctx, self.served, &view).await?;
            match self.served.lack(&view).or_else(|| not_drained(&view, node)) {
                None if patience.ends.is_empty() => return Ok(()),
                Some(lack) if outage.is_some() || deadline.has_passed(ctx.cluster) => {
                    return self.reverse(outage.unwrap_or(lack), Command::Unstandby { node: node.clone() }).await;
                }
                Some(lack) if shown.as_ref() != Some(&lack) => {
                    ctx.say(sentence!("Waiting: {lack}", lack)).await?;
                    shown = Some(lack);
                }
                _ => {}
            }
            ctx.wait(LOOK_EVERY, Some(view.revision)).await?;
        }
    }

    /// Takes back a move with the request `back`. Always fails, with the cause and with what it has left.
    pub(crate) async fn reverse(&self, cause: Text, back: Command) -> Result<()> {
        let ctx = self.ctx;
        let node = self.ctx.node()?;
        let view = self.ctx.cluster.view().await;
        if self.served.moved(&view).next().is_none() {
            return Err(Failure::refused(cause));
        }
        if let Some(service) = self.converted(&view).await? {
            return Err(Failure::refused(sentence!(
                "{cause}. No service was moved back, because the updated packages may have converted the data \
                     of {name} to a newer format. If the older packages can still read that data, run: {command}",
                cause,
                name = service.bare(),
                command = format!("clusvcadm --{} {}", back.verb(), shell_word(node))
            )));
        }
        ctx.say(sentence!("{cause}. Moving services back", cause)).await?;
        let is_parked = matches!(back, Command::Standby { .. });
        let lack = match ctx.request(back).await {
            Ok(()) => self.await_return().await?,
            Err(refused @ Failure::Refused(_)) => Some(refused.text()),
            Err(error) => return Err(error),
        };
        Err(Failure::refused(match lack {
            Some(lack) => sentence!("{cause}. Moving back to the original node did not help: {lack}", cause, lack),
            None if is_parked => sentence!(
                "{cause}. The services were moved back and serve clients again; {node} is in standby",
                cause,
                node
            ),
            None => sentence!(
                "{cause}. The services were moved back and serve clients again; {node} is not in standby",
                cause,
                node
            ),
        }))
    }

    /// A service that must not return from an updated node to another one. Even a failed start can convert data.
    async fn converted(&self, view: &View) -> Result<Option<ServiceName>> {
        if self.updated.is_empty() {
            return Ok(None);
        }
        let conf = model(&self.ctx.cluster.conf().await?)?;
        let found = self.served.moved(view).find(|(service, before)| {
            service.owner.as_ref().is_none_or(|owner| self.updated.contains(owner))
                && !self.updated.contains(&before.owner)
                && conf.service(&service.name).is_some_and(may_convert_data)
        });
        Ok(found.map(|(service, _)| service.name.clone()))
    }

    /// Returns what is still not served. Most services return by themselves. Those that prefer their new node get one
    /// request, as soon as the engine would accept it.
    async fn await_return(&self) -> Result<Option<Text>> {
        let ctx = self.ctx;
        let deadline = self.ctx.cluster.deadline(MOVE_WAIT);
        let mut requested = BTreeSet::new();
        let mut patience = OutageTimer::default();
        loop {
            ctx.wait(STEADY, None).await?;
            let view = ctx.cluster.view().await;
            let silence = view.require_live().err().map(|error| error.text());
            let Some(mut lack) = silence.or_else(|| self.served.lack(&view)) else { return Ok(None) };
            let mut is_returning =
                self.served.services(&view).any(|(service, _)| is_changing(service) || is_moving(service));
            let away: Vec<_> = if is_returning { Vec::new() } else { self.served.moved(&view).collect() };
            for (service, before) in away {
                if service.state == ServiceState::Failed || requested.contains(&service.name) {
                    continue;
                }
                is_returning = true;
                let command = return_to(service, &before.owner);
                match ctx.cluster.predict(&Assumption::Request { command: command.clone() }).await?.refused {
                    Some(refusal) => lack = Text::clauses([lack, refusal.text]),
                    None => {
                        ctx.task.send(&ctx.new_word(&command), command).await?;
                        requested.insert(service.name.clone());
                    }
                }
            }
            let is_lost = !is_returning && patience.outage(ctx, self.served, &view).await?.is_some();
            if is_lost || deadline.has_passed(ctx.cluster) {
                return Ok(Some(lack));
            }
        }
    }
}

fn return_to(service: &ServiceStatus, node: &NodeName) -> Command {
    match runs(service) {
        true => Command::move_to(service.name.clone(), node.clone()),
        false => Command::Enable { service: service.name.clone(), on: Some(node.clone()), by_domain: false },
    }
}

fn not_drained(view: &View, node: &NodeName) -> Option<Text> {
    if view.node(node).is_none_or(|own| !own.standby) {
        return Some(sentence!("{node} is not in standby", node).into());
    }
    let left = view.live()?.services.iter().find(|service| service.owner.as_ref() == Some(node))?;
    Some(sentence!("{service} is still running on {node}", service = left.name.bare(), node).into())
}

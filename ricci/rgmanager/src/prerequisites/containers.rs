//! Keeps Docker from running an application by itself, and checks that this node has its images.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use management::setup::applications::deployment::{AllowedAdditions, objection_texts};
use management::setup::applications::holder_texts;
use model::attributes::Values;
use model::conf::services::compose::Application;
use model::conf::services::prerequisites::application_attribute;
use model::conf::services::start_order;
use model::conf::types::{Conf, Service};
use model::ids::{ConfVersion, NodeId, NodeName, ServiceName, Time};
use model::placement::is_allowed;
use model::rhel6_text::ServiceState;
use model::sentence;
use model::status::{Alarm, AlarmKind, ApplicationFault, ClusterStatus, Phase};
use node::applications::compose::{self, ComposeRecord};
use node::applications::docker::{self, Container, DockerError};

use crate::control::status_stream::Feed;

/// As for a removed address: long enough for operators and monitoring.
const REMOVED_SHOWN_MS: u64 = 60_000;
const IMAGES_EVERY_MS: u64 = 10_000;
/// Docker restarts for an upgrade, and is slow on a busy node.
const DOWN_AFTER_MS: u64 = 15_000;
const ROUND_WAIT: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Docker {
    /// Those of this configuration.
    applications: Option<(ConfVersion, Vec<WatchedApplication>)>,
    /// Containers that Docker will not restart.
    tamed: BTreeSet<String>,
    removed: BTreeMap<String, Alarm>,
    /// Those that last as long as their cause.
    lasting: Vec<Alarm>,
    down_since: Option<Time>,
}

#[derive(Debug)]
struct WatchedApplication {
    service: ServiceName,
    application: Application,
    /// When this node last had all images.
    complete_at: Option<Time>,
    lacks_image: bool,
    /// Of the service's file system that has the directory.
    mountpoint: Option<String>,
    /// The containers that can keep it busy.
    holders: Vec<String>,
    allowed: AllowedAdditions,
}

impl WatchedApplication {
    fn new(service: &Service, application: Application) -> Self {
        let file_systems = start_order::start_order(service).into_iter().filter(|it| it.kind == "fs");
        let mut mountpoints = file_systems.filter_map(|it| it.attributes.get("mountpoint"));
        let mountpoint = mountpoints.find(|it| Path::new(&application.directory).starts_with(it)).cloned();
        let allowed = AllowedAdditions::of(service);
        let service = service.name.clone();
        Self { service, allowed, application, complete_at: None, lacks_image: false, mountpoint, holders: Vec::new() }
    }

    fn alarms(&self, status: &ClusterStatus, node: &NodeName, now: Time) -> Vec<Alarm> {
        let Some(record) = ComposeRecord::read(&self.application) else { return Vec::new() };
        let found = record.notices.iter().map(|it| super::notices::texts(it, &self.application, &self.service, node));
        let held = self.mountpoint.iter().flat_map(|path| self.holders.iter().map(|name| holder_texts(name, path)));
        let is_exposed = self.application.store.is_none()
            && status.has_state()
            && record.project.as_ref().is_some_and(|it| !it.kept().is_empty());
        let exposed = is_exposed.then(|| super::notices::exposed(&self.application, &self.service, node));
        let added = self.allowed.objections(record.additions.as_ref()).into_iter();
        let alarms = found
            .chain(held)
            .chain(added.map(|it| objection_texts(it, self.service.bare(), node)))
            .chain(exposed)
            .map(|(cause, remedy)| Alarm::new(AlarmKind::Application, cause, remedy, now));
        alarms.map(|alarm| Alarm { service: Some(self.service.clone()), ..alarm }).collect()
    }
}

fn watched(conf: &Conf, local: NodeId) -> Vec<WatchedApplication> {
    let services =
        conf.services.iter().filter(|service| !service.prerequisites.is_empty() && is_allowed(conf, service, local));
    services.flat_map(|service| Application::all_of(service).map(|it| WatchedApplication::new(service, it))).collect()
}

impl Docker {
    pub(super) fn alarms(&mut self, now: Time) -> Vec<Alarm> {
        self.removed.retain(|_, alarm| now.since_ms(alarm.since) < REMOVED_SHOWN_MS);
        self.removed.values().chain(&self.lasting).cloned().collect()
    }

    fn set_lasting(&mut self, alarms: impl Iterator<Item = Alarm>) {
        let before = std::mem::take(&mut self.lasting);
        for alarm in alarms {
            let since = before.iter().find(|it| it.cause == alarm.cause).map_or(alarm.since, |it| it.since);
            if self.lasting.iter().all(|it| it.cause != alarm.cause) {
                self.lasting.push(Alarm { since, ..alarm });
            }
        }
    }

    pub(super) async fn observe(&mut self, conf: Option<&Conf>, feed: &Feed, now: Time) -> Values {
        let status = feed.status();
        let Some((conf, local)) = conf.zip(super::local(&status)) else { return Values::new() };
        let known = self.applications.take().filter(|(version, _)| *version == conf.version);
        let mut all = known.map_or_else(|| watched(conf, local.id), |(_, all)| all);
        let is_installed = !all.is_empty() && docker::is_installed();
        let responds = is_installed
            && docker::is_running()
            && matches!(tokio::time::timeout(ROUND_WAIT, self.ask(&mut all, feed, now)).await, Ok(Ok(())));
        self.down_since = if responds { None } else { self.down_since.or(Some(now)) };
        let is_down = self.down_since.is_some_and(|since| now.since_ms(since) >= DOWN_AFTER_MS);
        let value = |WatchedApplication { application, lacks_image, .. }: &WatchedApplication| {
            let name = application_attribute(&application.project);
            let mut others =
                status.nodes.iter().filter(|node| !node.local).filter_map(|node| node.attributes.get(&name));
            let faults = [
                (!is_installed, ApplicationFault::NoDocker),
                (compose::has_other_images(application), ApplicationFault::OtherImages),
                (
                    others.any(|value| ApplicationFault::read(value) == ApplicationFault::OtherImages),
                    ApplicationFault::NotCopied,
                ),
                (*lacks_image && responds, ApplicationFault::NoImage),
                (is_down, ApplicationFault::DockerDown),
            ];
            faults.into_iter().find(|(applies, _)| *applies).map(|(_, fault)| (name, fault.name().to_owned()))
        };
        let values = all.iter().filter_map(value).collect();
        self.set_lasting(all.iter().flat_map(|one| one.alarms(&status, &local.name, now)));
        self.applications = Some((conf.version, all));
        values
    }

    async fn ask(&mut self, all: &mut [WatchedApplication], feed: &Feed, now: Time) -> Result<(), DockerError> {
        // Otherwise a Docker that hangs would be noticed only after two whole rounds.
        let listed = tokio::time::timeout(Duration::from_millis(DOWN_AFTER_MS), docker::containers());
        let containers = listed.await.map_err(|_| DockerError::TooSlow)??;
        self.tamed.retain(|id| containers.iter().any(|container| container.id == *id));
        let is_foreign = |it: &&Container| all.iter().all(|one| !compose::belongs_to(it, &one.application));
        let foreign = Vec::from_iter(containers.iter().filter(is_foreign));
        for one in all {
            let holders = foreign.iter().filter(|it| one.mountpoint.as_ref().is_some_and(|path| it.can_hold(path)));
            one.holders = holders.map(|it| it.name().to_owned()).collect();
            for container in containers.iter().filter(|it| compose::belongs_to(it, &one.application)) {
                // Another round follows, and a container can vanish meanwhile.
                if let Err(error) = self.correct(one, container, &feed.status(), now).await {
                    tracing::debug!("cannot correct the container {}: {error}", container.name());
                }
            }
            if one.complete_at.is_none_or(|at| now.since_ms(at) >= IMAGES_EVERY_MS) {
                let mut is_complete = true;
                for tag in one.application.tags() {
                    is_complete &= docker::image(&tag).await?.is_some();
                }
                one.lacks_image = !is_complete;
                one.complete_at = is_complete.then_some(now);
            }
        }
        Ok(())
    }

    /// The agent writes its record before it creates a container, so this never races with a start here.
    async fn correct(
        &mut self,
        one: &WatchedApplication,
        container: &Container,
        status: &ClusterStatus,
        now: Time,
    ) -> Result<(), DockerError> {
        if compose::is_by_hand(container) && !self.tamed.contains(&container.id) {
            docker::forbid_restart(&container.id).await?;
            self.tamed.insert(container.id.clone());
        }
        let service = status.service(&one.service).filter(|_| status.phase == Phase::Member && status.quorum.quorate);
        let runs =
            service.filter(|it| matches!(it.state, ServiceState::Starting | ServiceState::Started) && !it.frozen);
        let Some((owner, node)) = runs.and_then(|it| it.owner.as_ref()).zip(super::local(status).map(|it| &it.name))
        else {
            return Ok(());
        };
        // What the cluster has left behind in a power cut does not run, and the next start removes it.
        let is_stray = container.runs() || (compose::is_by_hand(container) && container.state != "created");
        if owner == node || !is_stray || ComposeRecord::read(&one.application).is_some() {
            return Ok(());
        }
        let name = one.service.bare();
        // Only its container leads to an unnamed volume.
        let (cause, remedy) = if compose::is_by_hand(container) && container.has_unnamed_volume() {
            if container.runs() {
                docker::kill(&container.id).await?;
            }
            let cause = sentence!(
                "Containers of {name} that were started by hand on {node} hold data that the service does not use",
                name,
                node
            );
            (
                cause,
                sentence!(
                    "Copy the files that you need with docker cp, and then remove these containers with docker rm -v"
                ),
            )
        } else {
            docker::remove(&container.id).await?;
            let cause = sentence!(
                "Containers of {name} were removed from {node}, because the service runs on {owner}",
                name,
                node,
                owner
            );
            let remedy = sentence!(
                "Find out what started the containers on the wrong node. Use docker compose only on the node that \
                 runs the service"
            );
            (cause, remedy)
        };
        let alarm = Alarm {
            service: Some(one.service.clone()),
            ..Alarm::new(AlarmKind::DuplicateContainer, cause, remedy, now)
        };
        self.removed.insert(one.application.project.clone(), alarm);
        Ok(())
    }
}

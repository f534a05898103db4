//! Detects failures immediately: a thread receives kernel events of addresses, links, mounts and processes and finds
//! the affected resource. A task does the same for systemd units.
//!
//! The driver sets the started resources and sends the notices to the engine, which then checks the resource. Its
//! agent decides whether it has failed, except if the kernel event leaves no doubt (the address or mount was
//! removed). The regular checks find everything else.

pub(crate) mod mounts;
mod netlink;
mod processes;
mod units;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use machine::cgroup::Cgroups;
use machine::links;
use machine::systemd::path_of;
use model::agents::footprint::parse_address;
use model::agents::mapping::{self, Runner};
use model::conf::services::start_order;
use model::conf::types::{Conf, Resource};
use model::ids::{ResourceName, ServiceName, Time};
use model::status::failure_watch::{Source, Watch};
use model::status::{ClusterStatus, ResourceState, ServiceStatus};
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use tokio::sync::{broadcast, mpsc, watch};

use super::units::{LASTING, ServerRecord};
use mounts::Mounts;
use netlink::Netlink;
use processes::Processes;

/// Maximum queued notices. Excess notices are dropped, and the regular checks find the failure.
const NOTICES_MAX: usize = 256;

/// Delay before rescanning a resource's processes after one has died: a daemon may have replaced it.
const LOOK_AGAIN: Duration = Duration::from_millis(500);

/// Something happened to this resource.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Notice {
    pub service: ServiceName,
    pub resource: ResourceName,
}

/// A resource affected by a kernel event, with a message if the event proves that it has failed.
pub type ResourceNotice = (Notice, Option<String>);

/// A change of this node that concerns no started resource in particular.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NodeChange {
    Address,
    /// A link has gone down or come up.
    Link,
    /// The unit with this D-Bus object path has changed.
    Unit(String),
}

/// A job of systemd, such as a reload, has failed for a unit of a service that runs here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FailedJob {
    pub(crate) service: ServiceName,
    pub(crate) unit: String,
}

/// The address that a resource sets, and the systemd unit that it runs.
pub(crate) fn address_and_unit(resource: &Resource) -> Option<(Option<IpAddr>, Option<String>)> {
    let mapped = mapping::map(resource).ok()?;
    Some(match mapped.runner {
        Runner::Ocf { agent, .. } if ["IPaddr2", "IPaddr", "IPv6addr"].contains(&agent.as_str()) => {
            let text = mapped.parameters.get("ip").or_else(|| mapped.parameters.get("ipv6addr"));
            (text.and_then(|text| parse_address(text)), None)
        }
        _ => (None, model::agents::servers::unit_of(resource)),
    })
}

/// The results of one polling round. A burst of events for one resource becomes one notice.
type NoticeBatch = BTreeMap<Notice, Option<String>>;

fn note(concerned: &mut NoticeBatch, name: &Notice, evidence: Option<String>) {
    let known = concerned.entry(name.clone()).or_default();
    *known = known.take().or(evidence);
}

/// The events to monitor for one started resource.
#[derive(Debug, Clone, PartialEq, Eq)]
struct WatchTarget {
    address: Option<IpAddr>,
    directory: Option<String>,
    groups: Vec<PathBuf>,
    /// The unit that cluster.conf names.
    unit: Option<String>,
    /// The D-Bus object paths of all units of its server.
    objects: Vec<String>,
    /// When it was started; a restarted one has new processes.
    since: Time,
}

impl WatchTarget {
    /// The units and cgroups of a server are known only when it has started.
    fn started(&self, since: Time, records: &Path) -> Self {
        let record = self.unit.as_ref().map(|unit| ServerRecord::load(records, unit)).unwrap_or_default();
        let objects = record.units.iter().map(|unit| path_of(unit)).collect();
        Self { since, objects, groups: self.groups.iter().cloned().chain(record.cgroups).collect(), ..self.clone() }
    }
}

type Targets = BTreeMap<Notice, WatchTarget>;

/// The driver's side.
#[derive(Debug)]
pub struct KernelWatch {
    cgroups: Option<Cgroups>,
    /// The events to monitor for every configured resource.
    configured: Targets,
    started: Targets,
    shared: Arc<WatchState>,
    sources: Vec<Watch>,
    bus: watch::Receiver<units::BusProblem>,
}

#[derive(Debug)]
struct WatchState {
    targets: Mutex<Targets>,
    wake: OwnedFd,
    /// Sending fails while nothing is subscribed.
    appeared: broadcast::Sender<NodeChange>,
    failed_jobs: broadcast::Sender<FailedJob>,
}

/// Starts the thread, and the task that listens to systemd. Notices arrive as soon as resources are watched.
pub fn start(cgroups: Result<Cgroups, String>) -> std::io::Result<(KernelWatch, mpsc::Receiver<ResourceNotice>)> {
    let wake = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
    let shared = Arc::new(WatchState {
        targets: Mutex::default(),
        wake,
        appeared: broadcast::Sender::new(NOTICES_MAX),
        failed_jobs: broadcast::Sender::new(NOTICES_MAX),
    });
    let (give, notices) = mpsc::channel(NOTICES_MAX);
    let (say_missing, bus) = watch::channel(Some(units::NOT_YET.to_owned()));
    // Exits when the receiver of the notices is dropped.
    tokio::spawn(units::listen(None, Arc::clone(&shared), give.clone(), say_missing));
    let (listener, mut sources) = Listener::new(Arc::clone(&shared), give);
    sources.insert(0, Watch::of(Source::Cgroups, &cgroups));
    std::thread::Builder::new().name("notice".into()).spawn(move || listener.listen())?;
    let cgroups = cgroups.ok();
    let watched = KernelWatch { cgroups, configured: Targets::new(), started: Targets::new(), shared, sources, bus };
    Ok((watched, notices))
}

impl KernelWatch {
    /// The event sources and their availability on this node.
    pub fn sources(&self) -> Vec<Watch> {
        let units = Watch { source: Source::Units, missing: self.bus.borrow().clone() };
        self.sources.iter().cloned().chain([units]).collect()
    }

    /// Changes when systemd's bus connects or disconnects.
    pub fn bus(&self) -> watch::Receiver<Option<String>> {
        self.bus.clone()
    }

    /// Subscribes to new addresses and to the changes of all links and units.
    pub(crate) fn appeared(&self) -> broadcast::Receiver<NodeChange> {
        self.shared.appeared.subscribe()
    }

    pub(crate) fn failed_jobs(&self) -> broadcast::Receiver<FailedJob> {
        self.shared.failed_jobs.subscribe()
    }

    /// Applies a newly activated configuration.
    pub fn watch(&mut self, conf: &Conf) {
        self.configured.clear();
        for service in &conf.services {
            for resource in start_order::start_order(service) {
                let Ok(mapped) = mapping::map(resource) else { continue };
                let (address, unit) = address_and_unit(resource).unwrap_or_default();
                let is_mount = matches!(&mapped.runner, Runner::Ocf { agent, .. } if agent == "Filesystem");
                let directory = mapped.parameters.get("directory").filter(|_| is_mount).cloned();
                let cgroups =
                    self.cgroups.iter().filter(|_| matches!(mapped.runner, Runner::Ocf { .. } | Runner::Lsb { .. }));
                let groups = cgroups.map(|cgroups| cgroups.of_resource(service.instance(), &resource.name)).collect();
                let name = Notice { service: service.name.clone(), resource: resource.name.clone() };
                self.configured.insert(
                    name,
                    WatchTarget { address, directory, groups, unit, objects: Vec::new(), since: Time(0) },
                );
            }
        }
    }

    /// Applies a new status: monitors exactly the resources that run here. `records`: those of servers.
    pub fn follow(&mut self, status: &ClusterStatus, records: &Path) {
        let local = status.nodes.iter().find(|node| node.local).map(|node| &node.name);
        let here = status.services.iter().filter(|service| service.owner.is_some() && service.owner.as_ref() == local);
        let mut started = Targets::new();
        for service in here {
            for resource in service.resources.iter().filter(|resource| resource.state == ResourceState::Started) {
                let name = Notice { service: service.name.clone(), resource: resource.name.clone() };
                if let Some(target) = self.configured.get(&name) {
                    started.insert(name, target.started(resource.at, records));
                }
            }
        }
        // The status lists no resources of copies: all of them run.
        let runs_here = |service: &&ServiceStatus| local.is_some_and(|local| service.running_on().contains(&local));
        for service in status.services.iter().filter(|service| service.copies).filter(runs_here) {
            for (name, target) in self.configured.iter().filter(|(name, _)| name.service == service.name) {
                let since = self.started.get(name).map_or(status.at, |known| known.since);
                started.insert(name.clone(), target.started(since, records));
            }
        }
        if started == self.started {
            return;
        }
        self.started.clone_from(&started);
        *self.shared.targets.lock().unwrap_or_else(PoisonError::into_inner) = started;
        self.shared.wake();
    }
}

impl Drop for KernelWatch {
    fn drop(&mut self) {
        // Wake the thread, so that it detects the dropped receiver.
        self.shared.wake();
    }
}

impl WatchState {
    fn wake(&self) {
        // Increments of one cannot overflow the counter.
        let _ = rustix::io::write(&self.wake, &1_u64.to_ne_bytes());
    }
}

/// The thread's side.
struct Listener {
    shared: Arc<WatchState>,
    notices: mpsc::Sender<ResourceNotice>,
    targets: Targets,
    netlink: Option<Netlink>,
    mounts: Option<Mounts>,
    processes: Processes,
    look_again: BTreeMap<Notice, Instant>,
    /// When the processes of a new server count as lasting. A check records them then.
    settles: BTreeMap<Notice, Instant>,
}

impl Listener {
    /// Also returns which sources are available on this node.
    fn new(shared: Arc<WatchState>, notices: mpsc::Sender<ResourceNotice>) -> (Self, Vec<Watch>) {
        let netlink = Netlink::open();
        let mounts = Mounts::open();
        let processes = Processes::open();
        let pidfd = processes.as_ref().map_err(ToString::to_string).and_then(|_| processes::pidfd_works());
        let sources = vec![
            Watch::of(Source::Processes, &pidfd),
            Watch::of(Source::Addresses, &netlink),
            Watch::of(Source::Mounts, &mounts),
        ];
        for Watch { source, missing } in &sources {
            if let Some(why) = missing {
                tracing::info!("cannot monitor: {} ({why}); changes are detected at the next check", source.text());
            }
        }
        let listener = Self {
            shared,
            notices,
            targets: Targets::new(),
            netlink: netlink.ok(),
            mounts: mounts.ok(),
            processes: processes.unwrap_or_default(),
            look_again: BTreeMap::new(),
            settles: BTreeMap::new(),
        };
        (listener, sources)
    }

    fn listen(mut self) {
        while !self.notices.is_closed() {
            let ready = match self.wait() {
                Ok(ready) => ready,
                Err(error) => {
                    tracing::error!("cannot monitor kernel events ({error}); failures are detected at the next check");
                    return;
                }
            };
            let mut concerned = NoticeBatch::new();
            if ready.wake {
                self.take_targets(&mut concerned);
            }
            if ready.netlink {
                self.take_netlink(&mut concerned);
            }
            if ready.mounts {
                self.take_mounts(&mut concerned);
            }
            if ready.processes {
                self.take_processes(&mut concerned);
            }
            self.look_again();
            for (name, _) in self.settles.extract_if(.., |_, at| *at <= Instant::now()) {
                note(&mut concerned, &name, None);
            }
            for told in concerned {
                // Full: see NOTICES_MAX.
                let _ = self.notices.try_send(told);
            }
        }
    }

    fn wait<'a>(&'a self) -> std::io::Result<ReadySources> {
        // The wake-up descriptor is a placeholder for an unavailable source, which has no events.
        let source = |fd: Option<BorrowedFd<'a>>, flags| match fd {
            Some(fd) => PollFd::from_borrowed_fd(fd, flags),
            None => PollFd::from_borrowed_fd(self.shared.wake.as_fd(), PollFlags::empty()),
        };
        let mut fds = vec![
            source(Some(self.shared.wake.as_fd()), PollFlags::IN),
            source(self.netlink.as_ref().map(Netlink::fd), PollFlags::IN),
            source(self.mounts.as_ref().map(Mounts::fd), PollFlags::PRI),
        ];
        fds.extend(self.processes.fds().map(|fd| source(Some(fd), PollFlags::IN)));
        let timeout = self.look_again.values().chain(self.settles.values()).min().map(|at| {
            let left = at.saturating_duration_since(Instant::now()) + Duration::from_millis(1);
            Timespec {
                tv_sec: i64::try_from(left.as_secs()).unwrap_or(i64::MAX),
                tv_nsec: i64::from(left.subsec_nanos()),
            }
        });
        match poll(&mut fds, timeout.as_ref()) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        let told = |fd: &PollFd<'_>| !fd.revents().is_empty();
        Ok(ReadySources {
            wake: told(&fds[0]),
            netlink: self.netlink.is_some() && told(&fds[1]),
            mounts: self.mounts.is_some() && told(&fds[2]),
            processes: fds[3..].iter().any(told),
        })
    }

    fn take_targets(&mut self, concerned: &mut NoticeBatch) {
        let _ = rustix::io::read(&self.shared.wake, &mut [0_u8; 8]);
        let next = self.shared.targets.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for (name, target) in &self.targets {
            if next.get(name) != Some(target) {
                self.processes.forget(name);
                self.look_again.remove(name);
                self.settles.remove(name);
            }
        }
        for (name, target) in &next {
            if self.targets.get(name) == Some(target) {
                continue;
            }
            target.groups.iter().for_each(|group| self.processes.watch(name, group));
            if !target.objects.is_empty() {
                self.settles.insert(name.clone(), Instant::now() + LASTING);
            }
            // Events between the resource's start and now were missed.
            if self.is_gone(target) {
                note(concerned, name, None);
            }
        }
        self.targets = next;
    }

    /// Whether the address or mount of a just-started resource is missing in the kernel. A directory may be mounted
    /// under another path, so its agent decides.
    fn is_gone(&self, target: &WatchTarget) -> bool {
        let mounted = |directory: &String| self.mounts.is_none() || mounts::is_mounted(directory.trim_end_matches('/'));
        target.address.is_some_and(|address| matches!(links::find(address), Ok(None)))
            || target.directory.as_ref().is_some_and(|directory| !mounted(directory))
    }

    fn take_netlink(&mut self, concerned: &mut NoticeBatch) {
        let Some(netlink) = &mut self.netlink else { return };
        for told in netlink.take() {
            if matches!(told, netlink::NetlinkEvent::AddressAdded | netlink::NetlinkEvent::Missed) {
                drop(self.shared.appeared.send(NodeChange::Address));
            }
            if matches!(
                told,
                netlink::NetlinkEvent::LinkDown | netlink::NetlinkEvent::LinkUp | netlink::NetlinkEvent::Missed
            ) {
                drop(self.shared.appeared.send(NodeChange::Link));
            }
            let concerns = |address: IpAddr| match told {
                netlink::NetlinkEvent::AddressAdded | netlink::NetlinkEvent::LinkUp => false,
                netlink::NetlinkEvent::AddressGone(gone) => gone == address,
                // Running the agents' checks is cheaper than tracking the addresses of each link.
                netlink::NetlinkEvent::LinkDown | netlink::NetlinkEvent::Missed => true,
            };
            let evidence = match told {
                // Check again: the address may have been restored immediately, possibly on another link.
                netlink::NetlinkEvent::AddressGone(gone) => matches!(links::find(gone), Ok(None))
                    .then(|| format!("the address {gone} was removed from this node")),
                _ => None,
            };
            for (name, _) in self.targets.iter().filter(|(_, target)| target.address.is_some_and(concerns)) {
                note(concerned, name, evidence.clone());
            }
        }
    }

    fn take_mounts(&mut self, concerned: &mut NoticeBatch) {
        let Some(mounts) = &mut self.mounts else { return };
        let changed = mounts.take();
        for (name, target) in &self.targets {
            let Some(directory) = target.directory.as_deref().map(|it| it.trim_end_matches('/')) else { continue };
            if let Some(gone) = changed.get(directory) {
                let words = || format!("{directory} was unmounted");
                note(concerned, name, gone.then(words));
            }
        }
    }

    fn take_processes(&mut self, concerned: &mut NoticeBatch) {
        for name in self.processes.take() {
            self.look_again.insert(name.clone(), Instant::now() + LOOK_AGAIN);
            note(concerned, &name, None);
        }
    }

    fn look_again(&mut self) {
        let now = Instant::now();
        let due: Vec<Notice> =
            self.look_again.iter().filter(|(_, at)| **at <= now).map(|(name, _)| name.clone()).collect();
        for name in due {
            self.look_again.remove(&name);
            for group in self.targets.get(&name).into_iter().flat_map(|target| &target.groups) {
                self.processes.watch(&name, group);
            }
        }
    }
}

/// The sources that have pending events.
struct ReadySources {
    wake: bool,
    netlink: bool,
    mounts: bool,
    processes: bool,
}

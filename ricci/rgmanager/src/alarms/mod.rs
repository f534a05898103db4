//! Alarms: faults that this node finds in itself, and those that the other members report.
//!
//! Background tasks send reports to the driver, which passes them to [`Alarms`] and adds the result to the status.
//! `checks` tests corosync and looks for other cluster managers, `disks` tests the folders that the node will need,
//! `links` finds dead cluster links, `planned_work` shows servers that a restart or an upgrade interrupts,
//! `balancers` finds load balancers without a real server, `drop_ins` shows units whose drop-ins are incomplete,
//! `fence_logins` shows fence devices that expose their password,
//! `duplicates` finds resources of other nodes, `evacuation` moves services away from a node that is about to fail,
//! and `exchange` carries the alarms between members. They do not pass through the engine.

mod balancers;
mod checks;
mod disks;
mod drop_ins;
mod duplicates;
mod evacuation;
mod exchange;
mod fence_logins;
mod links;
mod planned_work;
pub(crate) mod upkeep;

use std::collections::BTreeMap;
use std::sync::Arc;

use model::conf::types::Conf;
use model::ids::{NodeId, NodeName};
use model::status::{Alarm, AlarmKind, ClusterStatus};
use node::corosync::conf;
use tokio::sync::{broadcast, mpsc, watch};
use tokio::task::JoinSet;

pub(super) use self::checks::{check_sbd, is_of_sbd, other_manager};
use self::duplicates::Duplicates;
pub(super) use self::evacuation::Evacuation;
pub(super) use self::links::DeadLinks;
use super::membership::leaving;
use super::options::Options;
use super::resources::kernel_events::NodeChange;
use crate::hangs;
use crate::resources::units::Servers;
use machine::clock::Clock;

/// Reports that wait for the driver. A full channel delays only the sender.
const REPORTS_MAX: usize = 16;

/// The part of the daemon that finds a group of alarms.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AlarmSource {
    Balancers,
    Checks,
    Containers,
    Disks,
    DropIns,
    Duplicates,
    Folders,
    FenceLogins,
    FenceSwitches,
    Hangs,
    Leaving,
    Links,
    LostAddresses,
    PlannedWork,
    Poolers,
    Strangers,
    Watchdog,
    Upkeep,
    ServiceFiles,
}

/// From a background task.
#[derive(Debug)]
pub(super) enum AlarmReport {
    /// All current alarms of a source.
    Found(AlarmSource, Vec<Alarm>),
    /// All current alarms of the other members.
    Members(BTreeMap<NodeId, Vec<Alarm>>),
    /// The units that run here although they belong on other nodes, each with the command that stops it.
    Units(BTreeMap<String, String>),
}

/// What the tasks know of this node.
#[derive(Debug, Clone)]
struct Context {
    /// The name of this node.
    node: String,
    clock: Clock,
    reports: mpsc::Sender<AlarmReport>,
}

/// The alarms of all members. Dropping it ends the tasks.
#[derive(Debug)]
pub(super) struct Alarms {
    context: Context,
    own: BTreeMap<AlarmSource, Vec<Alarm>>,
    others: BTreeMap<NodeId, Vec<Alarm>>,
    /// All of `own`, for the other members.
    sent: watch::Sender<Vec<Alarm>>,
    conf: watch::Sender<Option<Arc<Conf>>>,
    duplicates: Duplicates,
    tasks: JoinSet<()>,
}

/// Raises the alarm about the hangs of earlier daemons for this long.
async fn report_hangs(context: Context, time: std::time::Duration) {
    let alarm = hangs::record::alarm(&context.node, context.clock.now());
    // Sending fails only if the driver has ended.
    let _ = context.reports.send(AlarmReport::Found(AlarmSource::Hangs, vec![alarm])).await;
    tokio::time::sleep(time).await;
    let _ = context.reports.send(AlarmReport::Found(AlarmSource::Hangs, Vec::new())).await;
}

impl Alarms {
    /// Nothing is checked before [`Alarms::start`].
    pub(super) fn new(clock: Clock, options: &Options) -> (Self, mpsc::Receiver<AlarmReport>) {
        let (reports, receiver) = mpsc::channel(REPORTS_MAX);
        let alarms = Self {
            context: Context { node: conf::hostname(), clock, reports },
            own: BTreeMap::new(),
            others: BTreeMap::new(),
            sent: watch::Sender::default(),
            conf: watch::Sender::default(),
            duplicates: Duplicates::new(options),
            tasks: JoinSet::new(),
        };
        (alarms, receiver)
    }

    /// Starts the tasks, once the node is admitted to the cluster and has its configuration.
    pub(super) fn start(
        &mut self,
        local: NodeId,
        options: &Options,
        appeared: broadcast::Receiver<NodeChange>,
        servers: &Servers,
    ) {
        if let Some(own) = self.conf.borrow().as_ref().and_then(|conf| conf.machine_by_id(local)) {
            self.context.node.clone_from(&own.name.0);
        }
        let context = &self.context;
        self.tasks.spawn(checks::run(context.clone(), local, options.paths.clone(), self.conf.subscribe()));
        self.tasks.spawn(balancers::run(context.clone(), self.conf.subscribe()));
        self.tasks.spawn(fence_logins::run(context.clone(), local, self.conf.subscribe()));
        self.tasks.spawn(disks::run(context.clone(), options.paths.clone()));
        if let Some(time) = hangs::record::alarm_time(&options.socket) {
            self.tasks.spawn(report_hangs(context.clone(), time));
        }
        self.tasks.spawn(exchange::run(self.sent.subscribe(), context.reports.clone()));
        self.tasks.spawn(planned_work::run(context.clone(), servers.down.subscribe()));
        self.tasks.spawn(drop_ins::run(context.clone(), servers.drop_ins.lasting_faults.subscribe()));
        self.tasks.spawn(self.duplicates.watch(
            options.places.systemd.clone(),
            self.conf.subscribe(),
            appeared,
            context.reports.clone(),
        ));
    }

    /// For an observer outside of this module: the configurations, and the way for its alarms.
    pub(super) fn connect(&self) -> (watch::Receiver<Option<Arc<Conf>>>, mpsc::Sender<AlarmReport>) {
        (self.conf.subscribe(), self.context.reports.clone())
    }

    /// Whether this node is fenced through SBD, and its daemon is stopped or has no watchdog.
    pub(super) fn is_sbd_unarmed(&self) -> bool {
        self.own.values().flatten().any(is_of_sbd)
    }

    /// Applies a newly activated configuration.
    pub(super) fn follow(&mut self, conf: &Arc<Conf>) {
        self.duplicates.follow(conf);
        self.conf.send_replace(Some(Arc::clone(conf)));
    }

    /// Returns whether the status must be published again.
    pub(super) fn take(&mut self, report: AlarmReport, status: &ClusterStatus) -> bool {
        match report {
            // While an alarm lasts, each report also lets `complete` and the evacuation look at the time.
            AlarmReport::Found(source, alarms) => return self.set(source, alarms) || !self.sent.borrow().is_empty(),
            AlarmReport::Members(members) => {
                let known: Vec<&Alarm> = self.others.values().flatten().collect();
                for alarm in members.values().flatten().filter(|alarm| !known.contains(alarm)) {
                    tracing::warn!("{}. {}", alarm.cause, alarm.remedy);
                    if alarm.kind == AlarmKind::DuplicateAddress {
                        self.duplicates.reclaim(alarm, status);
                    }
                }
                self.others = members;
            }
            AlarmReport::Units(running) => self.duplicates.units = running,
        }
        true
    }

    /// Looks for duplicates, and adds all alarms to a status that the engine has just created.
    pub(super) fn complete(&mut self, status: &mut ClusterStatus) {
        self.duplicates.reclaim_after_join(status);
        let found = self.duplicates.check(&self.context.node, status);
        self.set(AlarmSource::Duplicates, found);
        self.set(AlarmSource::Leaving, leaving::alarms(&self.context.node, status));
        for node in status.nodes.iter_mut().chain(status.voter.as_deref_mut()) {
            node.alarms.extend(match node.local {
                true => self.sent.borrow().clone(),
                false => self.others.get(&node.id).cloned().unwrap_or_default(),
            });
        }
        drop_repeated(status);
    }

    /// Replaces the alarms of a source, and logs what begins and ends. Returns whether anything changed.
    pub(super) fn set(&mut self, source: AlarmSource, mut alarms: Vec<Alarm>) -> bool {
        let known = self.own.entry(source).or_default();
        for alarm in &mut alarms {
            match known.iter().find(|old| old.cause == alarm.cause) {
                Some(old) => alarm.since = old.since,
                None => tracing::error!("{}. {}", alarm.cause, alarm.remedy),
            }
        }
        for ended in known.iter().filter(|old| alarms.iter().all(|alarm| alarm.cause != old.cause)) {
            tracing::info!("alarm cleared: {}", ended.cause);
        }
        if *known == alarms {
            return false;
        }
        *known = alarms;
        self.sent.send_replace(self.own.values().flatten().take(exchange::ALARMS_MAX).cloned().collect());
        true
    }
}

/// An owner and a standby can find the same fault of files. It is shown once, with the remedy of the standby.
fn drop_repeated(status: &mut ClusterStatus) {
    let ClusterStatus { nodes, services, .. } = status;
    let is_of_owner = |node: &NodeName, alarm: &Alarm| {
        services.iter().any(|it| Some(&it.name) == alarm.service.as_ref() && it.owner.as_ref() == Some(node))
    };
    let mut of_standbys = Vec::new();
    for node in nodes.iter() {
        let own = node.alarms.iter().filter(|it| it.kind == AlarmKind::Files && !is_of_owner(&node.name, it));
        of_standbys.extend(own.map(|alarm| alarm.cause.clone()));
    }
    for node in nodes {
        node.alarms.retain(|alarm| !of_standbys.contains(&alarm.cause) || !is_of_owner(&node.name, alarm));
    }
}

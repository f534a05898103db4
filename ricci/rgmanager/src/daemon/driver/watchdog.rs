//! How the driver keeps the watchdog in line with the configuration and the engine, and tests it for `fence_node`.

use std::path::Path;
use std::time::{Duration, Instant};

use engine::{Event, WatchdogDevice};
use machine::clock::millis;
use model::conf::cluster::watchdog::CorosyncTimes;
use model::conf::types::{FenceMethod, Node};
use model::ids::{NodeId, NodeName, RequestId, Time};
use model::rhel6_text::ResultCode;
use model::status::{Answer, Command, FenceDeviceRun, Request, WatchdogStatus};
use node::fencing::watchdog_devices::UnusableReason;
use node::fencing::watchdog_drivers;
use tokio::sync::{mpsc, oneshot};

use super::{BackgroundResult, Driver};
use crate::alarms::{AlarmReport, AlarmSource};
use crate::control::socket::Question;
use crate::daemon::reboot;
use crate::fencing::watchdog::WatchdogError;
use crate::hangs::keepalive;

/// Pause before a watchdog that could not be armed is tried again.
const RETRY: Duration = Duration::from_secs(10);
/// A countdown begins again when another member fails, so a test gets this many times its wait.
const TEST_WAITS: u32 = 3;

/// What the engine and the other members know of the watchdog.
#[derive(Default)]
pub(super) struct WatchdogReportState {
    pub(super) node: Option<NodeId>,
    device: Option<WatchdogDevice>,
    unfit: Option<UnusableReason>,
    retry: Retry,
    has_tried_drivers: bool,
    /// What corosync runs with, and what the engine has of it.
    pub(super) times_seen: CorosyncTimes,
    times: CorosyncTimes,
}

/// What happens before the next attempt to arm the watchdog.
#[derive(Default, PartialEq, Eq)]
enum Retry {
    #[default]
    None,
    Waiting,
    LoadingDrivers,
}

impl Driver {
    pub(super) fn arm_watchdog(&mut self) -> Result<(), WatchdogError> {
        let conf = self.conf.model.as_ref();
        let of_rm = conf.and_then(|conf| conf.rm.watchdog.as_deref()).map(Path::new);
        let settings = conf.zip(self.reported.node).and_then(|(conf, id)| conf.node_by_id(id)?.watchdog());
        self.watchdog.follow(of_rm, settings.as_ref(), Instant::now())
    }

    /// Like `arm_watchdog`, while services run. They keep running, but rgmanager needs the device for its next start.
    pub(super) fn rearm_watchdog(&mut self) {
        if !self.shutdown.starving
            && let Err(error) = self.arm_watchdog()
        {
            tracing::error!("{}", model::chain(&error));
        }
    }

    pub(super) fn retry_watchdog(&mut self) {
        self.reported.retry = Retry::None;
        self.rearm_watchdog();
    }

    pub(super) fn feed_watchdog(&mut self) {
        self.watchdog.feed(Instant::now());
        if self.watchdog.is_overdue(Instant::now()) {
            tracing::error!("the watchdog was fed after the end of the lease: rebooting this node");
            self.shutdown.starving = true;
            reboot::now(&self.options.sysrq);
        }
    }

    /// After which time systemd replaces a hung daemon. `None`: the device resets the node instead.
    pub(super) fn hang_limit(&self) -> Option<Duration> {
        let conf = self.conf.model.as_ref().filter(|_| !self.watchdog.is_armed())?;
        Some(keepalive::limit(conf, self.reported.times_seen))
    }

    pub(super) fn lease_watchdog(&mut self, until: Option<Time>) {
        self.watchdog.lease(until.map(|until| self.clock.instant_of(until)));
        if self.watchdog.is_outdated() {
            self.rearm_watchdog();
        }
    }

    /// Passes the lease of an earlier daemon to the engine.
    pub(super) fn inherit_lease(&mut self) {
        let Some(until) = self.watchdog.until() else { return };
        let inherited = Some(self.clock.now().plus_ms(millis(until.saturating_duration_since(Instant::now()))));
        self.reported.device = self.watchdog.fencing().cloned();
        self.happen(Event::WatchdogChanged { device: self.reported.device.clone(), inherited });
    }

    /// Reports changes of the watchdog to the engine and as an alarm.
    pub(super) fn report_watchdog(&mut self) {
        if self.reported.device.as_ref() != self.watchdog.fencing() {
            self.reported.device = self.watchdog.fencing().cloned();
            self.happen(Event::WatchdogChanged { device: self.reported.device.clone(), inherited: None });
        }
        let unfit = self.watchdog.unfit().cloned();
        if unfit.is_some() && self.reported.retry == Retry::None {
            let loads = matches!(unfit, Some(UnusableReason::NoDevice | UnusableReason::NoDriver(_)))
                && self.options.root == Path::new("/")
                && !std::mem::replace(&mut self.reported.has_tried_drivers, true);
            self.reported.retry = if loads { Retry::LoadingDrivers } else { Retry::Waiting };
            self.tasks.spawn(retry(loads, self.beside.clone()));
        }
        if self.reported.unfit != unfit && self.reported.retry != Retry::LoadingDrivers {
            self.raise_watchdog_alarm(unfit);
        }
    }

    /// Passes the timeouts of corosync to the engine. corosync-qdevice reads its own only when it starts.
    pub(super) fn report_times(&mut self) {
        let mut times = self.reported.times_seen;
        if self.conf.may_have_old_qdevice() {
            times.device_ms = times.device_ms.max(self.reported.times.device_ms);
        }
        if std::mem::replace(&mut self.reported.times, times) != times {
            self.happen(Event::CorosyncTimesSeen { times });
        }
    }

    fn raise_watchdog_alarm(&mut self, unfit: Option<UnusableReason>) {
        let node = self.conf.model.as_ref().zip(self.reported.node).and_then(|(conf, id)| conf.node_by_id(id));
        let name = node.map_or("", |node| node.name.as_str());
        let alarms = unfit.iter().map(|unfit| unfit.alarm(name, self.clock.now())).collect();
        self.reported.unfit = unfit;
        self.alarms.take(AlarmReport::Found(AlarmSource::Watchdog, alarms), &self.clients.feed.status());
        self.status_changes();
    }

    /// The watchdog of a node, for `fence_node`.
    pub(super) fn watchdog_of(&self, node: &Node) -> WatchdogTest {
        // The hypervisor reports a guest as on while it resets.
        let is_running_guest = !node.hypervisors().is_empty()
            && self.engine.replicated().is_some_and(|state| state.members.contains_key(&node.id));
        let needs_reboot = is_running_guest
            || node.watchdog_method().is_some_and(|method| self.engine.distrust(node.id, method).is_some());
        let reboot_s =
            self.conf.model.as_ref().filter(|_| needs_reboot).map(|conf| conf.fence_daemon.witness_timeout_s);
        let armed = self.engine.armed_watchdog(node.id);
        let countdown = Duration::from_millis(self.engine.watchdog_countdown_ms(node.id).unwrap_or(0));
        let limit = countdown.saturating_mul(TEST_WAITS).saturating_add(Duration::from_secs(reboot_s.unwrap_or(0)));
        WatchdogTest { node: node.name.clone(), armed, limit, driver: self.beside.clone() }
    }
}

async fn retry(loads_drivers: bool, done: mpsc::Sender<BackgroundResult>) {
    if loads_drivers {
        watchdog_drivers::load().await;
    } else {
        tokio::time::sleep(RETRY).await;
    }
    let _ = done.send(BackgroundResult::WatchdogDue).await;
}

/// Stands in for the fence agent of a watchdog.
pub(super) struct WatchdogTest {
    node: NodeName,
    armed: Option<WatchdogStatus>,
    /// How long a reset may take, including a reboot if only that ends the test.
    limit: Duration,
    driver: mpsc::Sender<BackgroundResult>,
}

impl WatchdogTest {
    /// Checks that the watchdog is armed. With `resets`, has the cluster mark the node for fencing, which ends its
    /// lease, and waits for the result.
    pub(super) async fn run(&self, method: &FenceMethod, resets: bool) -> Vec<FenceDeviceRun> {
        let begun = Instant::now();
        let node = &self.node;
        let result = match &self.armed {
            None => Err(format!("{node} has not reported an armed watchdog; see the reason with: clustat --problems")),
            Some(_) if resets => {
                let late = Err(format!("{node} was not fenced within {} s", self.limit.as_secs()));
                tokio::time::timeout(self.limit, self.reset()).await.unwrap_or(late)
            }
            Some(WatchdogStatus { device, driver, timeout_ms, .. }) => {
                Ok(format!("{device} ({driver}) is armed, with a timeout of {} s", timeout_ms / 1000))
            }
        };
        let code = Some(i32::from(result.is_err()));
        let output = result.unwrap_or_else(|why| why);
        let duration_ms = millis(begun.elapsed());
        let runs = method.devices.iter().map(|one| FenceDeviceRun {
            device: one.device.clone(),
            agent: one.agent.clone(),
            code,
            output: output.clone(),
            duration_ms,
        });
        runs.collect()
    }

    async fn reset(&self) -> Result<String, String> {
        let id = RequestId(uuid::Uuid::new_v4().to_string());
        let command = Command::Fence { node: self.node.clone() };
        let request = Request { id: id.clone(), command, origin: "fence_node".into() };
        if let Answer::Refused(refusal) = self.ask(|reply| Question::Request { request, reply }).await? {
            return Err(refusal.text.to_string());
        }
        let outcome = self.ask(|reply| Question::Await { id, reply }).await?;
        match outcome.code {
            ResultCode::Success => Ok(format!("the watchdog of {} has expired", self.node)),
            _ => Err(outcome.text),
        }
    }

    async fn ask<T>(&self, question: impl FnOnce(oneshot::Sender<T>) -> Question) -> Result<T, String> {
        let (reply, answer) = oneshot::channel();
        // If the loop has ended, the sender of the reply is dropped.
        let _ = self.driver.send(BackgroundResult::Asked(question(reply))).await;
        answer.await.map_err(|_| "rgmanager is stopping".to_owned())
    }
}

//! Checks the connectivity targets in cluster.conf from this node and reports which ones it reaches. The engine decides
//! how to react.

mod arp;
mod command;
mod tracker;

use std::io;
use std::time::{Duration, Instant};

use futures_util::future::{join_all, select_ok};
use machine::clock::Clock;
use machine::ping;
use model::conf::cluster::connectivity::{Connectivity, Target};
use model::status::TargetStatus;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval, timeout};

use self::tracker::Tracker;

/// Maximum reports queued for the main loop.
const REPORTS_MAX: usize = 16;
/// Response times change all the time; they are reported this often.
const REPORT_EVERY: Duration = Duration::from_secs(60);
/// Minimum interval between probes, regardless of cluster.conf.
const INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The reachability of the targets from this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TargetReport {
    pub(super) targets: Vec<TargetStatus>,
    /// No target has answered the last probes.
    pub(super) silent: bool,
}

/// The running probes.
#[derive(Debug)]
pub(super) struct Targets {
    clock: Clock,
    asked: Connectivity,
    task: Option<JoinHandle<()>>,
    reports: mpsc::Sender<TargetReport>,
}

impl Targets {
    pub(super) fn new(clock: Clock) -> (Self, mpsc::Receiver<TargetReport>) {
        let (reports, seen) = mpsc::channel(REPORTS_MAX);
        (Self { clock, asked: Connectivity::default(), task: None, reports }, seen)
    }

    /// Switches to the targets of this configuration.
    pub(super) fn follow(&mut self, wanted: &Connectivity) {
        let asks = |conf: &Connectivity| (conf.interval_ms, conf.lost_after_ms, conf.targets.clone());
        if asks(&self.asked) == asks(wanted) {
            return;
        }
        self.stop();
        self.asked = wanted.clone();
        let clock = self.clock;
        let wanted = wanted.clone();
        let reports = self.reports.clone();
        self.task = Some(tokio::spawn(watch(clock, wanted, reports)));
    }

    fn stop(&mut self) {
        if let Some(task) = self.task.take() {
            task.abort();
        }
    }
}

impl Drop for Targets {
    fn drop(&mut self) {
        self.stop();
    }
}

async fn watch(clock: Clock, conf: Connectivity, reports: mpsc::Sender<TargetReport>) {
    let pause = Duration::from_millis(conf.interval_ms).max(INTERVAL_MIN);
    let patience = Duration::from_millis(conf.lost_after_ms);
    let begun = Instant::now();
    let mut trackers: Vec<Tracker> = conf.targets.iter().map(|_| Tracker::new(begun)).collect();
    let mut rounds = interval(pause);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut reported: Option<(Instant, bool)> = None;
    loop {
        rounds.tick().await;
        let answers = join_all(conf.targets.iter().map(|target| ask(target, pause))).await;
        let now = Instant::now();
        let mut changed = false;
        for ((tracker, answer), target) in trackers.iter_mut().zip(answers).zip(&conf.targets) {
            match answer {
                Ok(answer) => changed |= tracker.take(now, clock.now(), answer, patience),
                Err(error) => tracker.warn_once(&target.name, &error),
            }
        }
        let silent = is_silent(&conf.targets, &trackers);
        let due = reported.is_none_or(|(at, said)| said != silent || now.duration_since(at) >= REPORT_EVERY);
        if changed || due {
            reported = Some((now, silent));
            let known = conf.targets.iter().zip(&trackers).filter_map(|(target, tracker)| tracker.status(target));
            if reports.send(TargetReport { targets: known.collect(), silent }).await.is_err() {
                return;
            }
        }
        if conf.targets.is_empty() {
            return;
        }
    }
}

/// Whether no address has answered the last probes. A command says nothing about the network.
fn is_silent(targets: &[Target], trackers: &[Tracker]) -> bool {
    let mut probed = trackers.iter().zip(targets).filter(|(_, target)| target.command.is_none()).peekable();
    probed.peek().is_some() && probed.all(|(tracker, _)| tracker.is_silent())
}

/// The response time of the first address that responds; `None` if none does. Fails if this node cannot send probes.
async fn ask(target: &Target, patience: Duration) -> io::Result<Option<Duration>> {
    if let Some(line) = &target.command {
        return command::run(line, target.user.as_deref(), patience).await;
    }
    let begun = Instant::now();
    let questions = target.addresses.iter().map(|address| {
        Box::pin(async move {
            match target.port {
                Some(port) => TcpStream::connect((*address, port)).await.map(drop),
                None if target.arp => arp::request(*address).await,
                None => ping::ping(*address, 0).await,
            }
        })
    });
    let questions: Vec<_> = questions.collect();
    if questions.is_empty() {
        return Ok(None);
    }
    match timeout(patience, select_ok(questions)).await {
        Ok(Ok(_)) => Ok(Some(begun.elapsed())),
        Ok(Err(error)) if matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::Unsupported) => {
            Err(error)
        }
        Ok(Err(_)) | Err(_) => Ok(None),
    }
}

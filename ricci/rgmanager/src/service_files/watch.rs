//! Has ricci look at the files of each service in turn, and makes alarms of what lasts. The daemon itself reads none
//! of these files, so neither their size nor a hanging disk can get the node fenced.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use machine::clock::Clock;
use machine::mutex::lock;
use machine::systemd::Reloads;
use machine::ticks;
use management::wire::service_files::Programs;
use model::conf::types::Conf;
use model::ids::ServiceName;
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind, AlarmTopic};
use node::corosync::conf;
use node::ricci_sockets;
use node::service_files::messages::{ScanRequest, ScanResponse, ScanTrigger, socket_beside};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, mpsc};
use tokio::task::JoinSet;

use crate::alarms::{AlarmReport, AlarmSource};
use crate::resources::kernel_events::FailedJob;

const TICK: Duration = Duration::from_secs(2);
/// For declared files, and while something is wrong.
const EVERY: Duration = Duration::from_secs(8);
/// For files that are only compared. The period grows with their number, so that the cost does not.
const COMPARE_EVERY: Duration = Duration::from_secs(60);
const COMPARE_PER_SERVICE: Duration = Duration::from_secs(5);
/// Ansible and apt reach one node after the other.
const GRACE: Duration = Duration::from_secs(45);
/// An upgrade or a restart of ricci is no news.
const UNCHECKED_GRACE: Duration = Duration::from_secs(300);
const LOOK_LIMIT: Duration = Duration::from_secs(300);
/// `clustat --try` waits for the owners and the standbys in turn.
const TRY_LIMIT: Duration = Duration::from_secs(30);
/// After this time, a service stops although a standby is behind.
const MOVE_LIMIT: Duration = Duration::from_secs(30);
/// After this time, a service starts with the files that it has. A look at a failed owner can take half of it.
const FALLBACK_LIMIT: Duration = Duration::from_secs(30);
const LOOKS_MAX: usize = 4;
/// Other alarms of the node must find room.
const ALARMS_MAX: usize = 30;

struct WatchedService {
    is_declared: bool,
    /// `None` during a routine look.
    due: Option<Instant>,
    /// `clustat --try` waits.
    is_asked: bool,
    fault: Option<PendingAlarm>,
    /// By the last comparison.
    skipped: Vec<Sentence>,
}

struct PendingAlarm {
    alarm: Alarm,
    shown_from: Instant,
    /// Why the look has failed. The alarm then says nothing about the files.
    unchecked: Option<Sentence>,
    /// The looks had no result before it was shown. It is shown only when a look finds it again.
    is_suspended: bool,
}

impl WatchedService {
    /// What is wrong with synchronized files, while its alarm waits for the end of `GRACE`.
    fn pending_fault(&self, now: Instant) -> Option<&Sentence> {
        let is_pending = |fault: &&PendingAlarm| fault.unchecked.is_none() && now < fault.shown_from;
        Some(&self.fault.as_ref().filter(is_pending).filter(|_| self.is_declared)?.alarm.cause)
    }
}

#[derive(Clone)]
pub(crate) struct FileWatch {
    socket: PathBuf,
    clock: Clock,
    alarms: mpsc::Sender<AlarmReport>,
    services: Arc<Mutex<BTreeMap<ServiceName, WatchedService>>>,
    sent: Arc<tokio::sync::Mutex<Vec<Alarm>>>,
}

impl FileWatch {
    pub(crate) fn new(control: &Path, clock: Clock, alarms: mpsc::Sender<AlarmReport>) -> Self {
        Self { socket: socket_beside(control), clock, alarms, services: Arc::default(), sent: Arc::default() }
    }

    pub(crate) fn follow(&self, conf: &Conf) {
        let mut services = lock(&self.services);
        let mut before = std::mem::take(&mut *services);
        for service in conf.services.iter().filter(|it| !it.files.is_empty() || !Programs::of(it).is_empty()) {
            let is_declared = !service.files.is_empty();
            let due = Some(Instant::now() + if is_declared { Duration::ZERO } else { COMPARE_EVERY });
            let known = before.remove(&service.name).filter(|known| known.is_declared == is_declared);
            services.insert(
                service.name.clone(),
                known.unwrap_or(WatchedService { is_declared, due, is_asked: false, fault: None, skipped: Vec::new() }),
            );
        }
    }

    /// The next trial of each service begins with a look.
    pub(crate) fn refresh(&self) {
        lock(&self.services).values_mut().for_each(|watched| watched.is_asked = true);
    }

    pub(crate) fn before_trial(&self, service: &ServiceName) -> impl Future<Output = ()> + use<> {
        let is_asked =
            lock(&self.services).get_mut(service).is_some_and(|watched| std::mem::take(&mut watched.is_asked));
        let look = is_asked.then(|| tokio::spawn(self.clone().look(service.clone(), ScanTrigger::Asked)));
        async move {
            if let Some(look) = look {
                drop(tokio::time::timeout(TRY_LIMIT, look).await);
            }
        }
    }

    /// What the comparison with the owner has left out. A look that has failed counts before its alarm is shown.
    pub(crate) fn not_checked(&self, service: &ServiceName) -> Vec<Sentence> {
        let services = lock(&self.services);
        let Some(watched) = services.get(service) else { return Vec::new() };
        match watched.fault.as_ref().and_then(|fault| fault.unchecked.as_ref()) {
            Some(why) => vec![sentence!("the files of {name}, because {why}", name = service.bare(), why)],
            None => watched.skipped.clone(),
        }
    }

    /// The services for which `pending_fault` has a result.
    pub(crate) fn pending_services(&self) -> BTreeSet<ServiceName> {
        let now = Instant::now();
        lock(&self.services)
            .iter()
            .filter(|(_, it)| it.pending_fault(now).is_some())
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// A fault that has no alarm yet, as something that a trial cannot vouch for.
    pub(crate) fn pending_fault(&self, service: &ServiceName) -> Option<Sentence> {
        let services = lock(&self.services);
        let text = services.get(service)?.pending_fault(Instant::now())?;
        Some(sentence!("whether this prevents a start: {text}", text))
    }

    /// Runs until the driver ends.
    pub(crate) async fn run(self) {
        let mut looks = JoinSet::new();
        loop {
            tokio::select! {
                () = ticks::sleep(TICK) => self.report().await,
                Some(_) = looks.join_next() => {}
            }
            let mut services = lock(&self.services);
            let now = Instant::now();
            let mut due: Vec<_> =
                services.iter_mut().filter(|(_, watched)| watched.due.is_some_and(|at| at <= now)).collect();
            due.sort_by_key(|(_, watched)| watched.due);
            for (name, watched) in due.into_iter().take(LOOKS_MAX - looks.len()) {
                watched.due = None;
                looks.spawn(self.clone().look(name.clone(), ScanTrigger::Routine));
            }
        }
    }

    /// Looks at once after a failed reload, because no rest of the files and no other node can mend that. Runs until
    /// the driver ends.
    pub(crate) async fn follow_reloads(self, mut failed_jobs: broadcast::Receiver<FailedJob>) {
        loop {
            let FailedJob { service, unit } = match failed_jobs.recv().await {
                Ok(job) => job,
                // The routine looks find those.
                Err(RecvError::Lagged(_)) => continue,
                Err(RecvError::Closed) => return,
            };
            let is_declared = lock(&self.services).get(&service).is_some_and(|watched| watched.is_declared);
            if is_declared && Box::pin(Reloads::read(&[unit])).await.is_ok_and(|reloads| reloads.failed.is_some()) {
                self.clone().look(service, ScanTrigger::Asked).await;
            }
        }
    }

    async fn ask(&self, look: &ScanRequest) -> std::io::Result<ScanResponse> {
        ricci_sockets::ask(&self.socket, look).await
    }

    async fn look(self, service: ServiceName, occasion: ScanTrigger) {
        let look = ScanRequest { service, occasion };
        let node = conf::hostname();
        let seen = tokio::time::timeout(LOOK_LIMIT, self.ask(&look)).await.ok().and_then(Result::ok);
        let seen =
            seen.unwrap_or_else(|| ScanResponse::Unchecked(sentence!("ricci on {node} is not responding", node)));
        self.note(&look, seen, Instant::now());
        self.report().await;
    }

    /// Ends when ricci has chosen the files for the next start, or is too slow.
    pub(crate) async fn choose_files(self, service: ServiceName, occasion: ScanTrigger) {
        if tokio::time::timeout(FALLBACK_LIMIT, self.look(service.clone(), occasion)).await.is_err() {
            tracing::warn!(
                "ricci did not respond in time; {service} cannot go back to an earlier version of its files"
            );
        }
    }

    /// Ends when the standbys have the files, or an alarm says why not.
    pub(crate) async fn before_move(self, service: ServiceName) {
        let occasion = ScanTrigger::Move;
        if tokio::time::timeout(MOVE_LIMIT, self.clone().look(service.clone(), occasion)).await.is_err() {
            let why = sentence!("the move has waited {seconds} s for them", seconds = MOVE_LIMIT.as_secs());
            self.note(&ScanRequest { service, occasion }, ScanResponse::Unchecked(why), Instant::now());
            self.report().await;
        }
    }

    fn note(&self, ScanRequest { service, occasion }: &ScanRequest, seen: ScanResponse, now: Instant) {
        let mut services = lock(&self.services);
        let slow = COMPARE_EVERY.max(COMPARE_PER_SERVICE * u32::try_from(services.len()).unwrap_or_default());
        let Some(watched) = services.get_mut(service) else { return };
        watched.due = Some(
            now + match seen {
                ScanResponse::Editing => TICK / 2,
                _ if watched.is_declared => EVERY,
                ScanResponse::Problem { .. } => slow / 6,
                _ => slow,
            },
        );
        let grace = if *occasion == ScanTrigger::Routine { GRACE } else { Duration::ZERO };
        let unchecked = if let ScanResponse::Unchecked(why) = &seen { Some(why.clone()) } else { None };
        let source = if let ScanResponse::Problem { source, .. } = &seen { source.clone() } else { None };
        let (cause, remedy, grace) = match seen {
            // These answers can last as long as the service has no owner.
            ScanResponse::Later | ScanResponse::Editing => {
                watched.fault.take_if(|fault| fault.unchecked.is_some());
                if let Some(fault) = &mut watched.fault {
                    fault.is_suspended |= now < fault.shown_from;
                }
                return;
            }
            ScanResponse::Fine => return watched.fault = None,
            ScanResponse::Compared { skipped } => {
                watched.skipped = skipped;
                return watched.fault = None;
            }
            ScanResponse::Problem { cause, remedy, .. } => (cause, remedy, grace),
            ScanResponse::Unchecked(why) => (
                sentence!("The files of {name} are not compared or copied: {why}", name = service.bare(), why),
                sentence!("Remove the cause. The nodes need ricci, and must reach each other on its port"),
                if watched.is_declared { grace } else { UNCHECKED_GRACE },
            ),
        };
        let (since, shown) =
            watched.fault.take().map_or((self.clock.now(), now + grace), |fault| (fault.alarm.since, fault.shown_from));
        let topic = source.map(|source| AlarmTopic::Files { source });
        let alarm =
            Alarm { service: Some(service.clone()), topic, ..Alarm::new(AlarmKind::Files, cause, remedy, since) };
        watched.fault =
            Some(PendingAlarm { alarm, shown_from: shown.min(now + grace), unchecked, is_suspended: false });
    }

    fn shown_alarms(&self, now: Instant) -> Vec<Alarm> {
        let services = lock(&self.services);
        let faults = services.values().filter_map(|watched| watched.fault.as_ref());
        let shown = faults.filter(|fault| fault.shown_from <= now && !fault.is_suspended);
        shown.map(|fault| fault.alarm.clone()).take(ALARMS_MAX).collect()
    }

    async fn report(&self) {
        let mut sent = self.sent.lock().await;
        let alarms = self.shown_alarms(Instant::now());
        if *sent != alarms
            && self.alarms.send(AlarmReport::Found(AlarmSource::ServiceFiles, alarms.clone())).await.is_ok()
        {
            *sent = alarms;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether an alarm is shown after each look. The looks are 30 s apart.
    fn shown_after(looks: &str) -> String {
        let watch = FileWatch::new(Path::new("unused"), Clock::start(), mpsc::channel(1).0);
        let look = ScanRequest { service: ServiceName::parse("web"), occasion: ScanTrigger::Routine };
        let watched =
            WatchedService { is_declared: true, due: None, is_asked: false, fault: None, skipped: Vec::new() };
        lock(&watch.services).insert(look.service.clone(), watched);
        let text = || sentence!("the test of the synchronized files returned no result");
        let mut now = Instant::now();
        let shown = looks.split(' ').map(|word| {
            let seen = match word {
                "failed" => ScanResponse::Unchecked(text()),
                "problem" => ScanResponse::Problem { cause: text(), remedy: text(), source: None },
                "later" => ScanResponse::Later,
                "editing" => ScanResponse::Editing,
                _ => ScanResponse::Fine,
            };
            now += Duration::from_secs(30);
            watch.note(&look, seen, now);
            if watch.shown_alarms(now).is_empty() { "-" } else { "alarm" }
        });
        Vec::from_iter(shown).join(" ")
    }

    #[test]
    fn alarm_needs_a_fault_that_lasts() {
        for (looks, expected) in [
            ("failed later later later", "- - - -"),
            ("failed editing editing", "- - -"),
            ("failed failed failed later", "- - alarm -"),
            ("problem later later problem", "- - - alarm"),
            ("problem problem problem later fine", "- - alarm alarm -"),
        ] {
            assert_eq!(shown_after(looks), expected, "{looks}");
        }
    }
}

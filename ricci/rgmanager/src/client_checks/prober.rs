//! The task that sends the requests of one client check from this node, one at a time.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use machine::atomic_files::off_loop;
use machine::clock::Clock;
use model::conf::secrets::sealed::referred;
use model::conf::services::client_checks::CheckKind;
use model::ids::Time;
use model::sentence;
use node::client_checks::{FaultKind, Request, RequestFault, SaltedPassword};
use node::secrets::Secrets;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::sleep_until;

use super::Key;
use super::tracker::{CheckAssignment, CheckReport, Phase, QUICK_MS, Role, Sample, Tracker};

/// Requests of a node that can wait for an answer at the same time.
const OPEN_MAX: usize = 1_000;
/// The same for programs.
const PROGRAMS_MAX: usize = 16;
/// A node sends at most 200 requests per second in addition to the regular ones.
const EXTRA_SPACING: Duration = Duration::from_millis(5);
/// Limit for the connection of a quick request. A lost packet would otherwise hide the server's return for a second.
const QUICK_CONNECT: Duration = Duration::from_millis(150);

/// What all probers of a node share.
#[derive(Debug)]
pub(super) struct Context {
    clock: Clock,
    secrets: Secrets,
    /// `None`: the check no longer exists.
    notes: mpsc::Sender<(Key, Option<CheckReport>)>,
    open: Semaphore,
    programs: Semaphore,
    /// The earliest time of the next additional request.
    next_extra: Mutex<Instant>,
}

impl Context {
    pub(super) fn new(clock: Clock, secrets: Secrets, notes: mpsc::Sender<(Key, Option<CheckReport>)>) -> Self {
        let open = Semaphore::new(OPEN_MAX);
        let programs = Semaphore::new(PROGRAMS_MAX);
        Self { clock, secrets, notes, open, programs, next_extra: Mutex::new(Instant::now()) }
    }

    /// Reserves a time for an additional request; `regular` if none is free before that.
    fn reserve(&self, regular: Instant) -> Instant {
        let mut next = self.next_extra.lock().unwrap_or_else(PoisonError::into_inner);
        let time = Instant::now().max(*next);
        if time < regular {
            *next = time + EXTRA_SPACING;
        }
        time.min(regular)
    }
}

struct Prober {
    context: Arc<Context>,
    key: Key,
    tracker: Tracker,
    /// A reference to a secret, and its value, which never changes.
    secret: Option<(String, String)>,
    salted: SaltedPassword,
    /// The duration of the last successful request.
    usual: Duration,
}

/// Runs until the sender of `duties` is dropped. `alert`: until when a node may have failed.
pub(super) async fn run(
    context: Arc<Context>,
    key: Key,
    mut duties: watch::Receiver<CheckAssignment>,
    alert: watch::Receiver<Time>,
) {
    let tracker = Tracker::new(duties.borrow_and_update().clone(), context.clock.now());
    let salted = SaltedPassword::default();
    let usual = Duration::ZERO;
    let mut prober = Prober { context, key, tracker, secret: None, salted, usual };
    prober.serve(duties, alert).await;
    drop(prober.context.notes.send((prober.key.clone(), None)).await);
}

impl Prober {
    async fn serve(
        &mut self,
        mut duties: watch::Receiver<CheckAssignment>,
        mut alert: watch::Receiver<Time>,
    ) -> Option<()> {
        let clock = self.context.clock;
        // The start of the last request, and whether the next one is due regardless of it.
        let mut last = Instant::now();
        let mut is_due = true;
        loop {
            self.context.notes.send((self.key.clone(), Some(self.tracker.report.clone()))).await.ok()?;
            let is_alert = *alert.borrow_and_update() > clock.now();
            let pause_ms = self.tracker.pause_ms(clock.now(), is_alert);
            let regular = last + Duration::from_millis(self.tracker.duty.check.interval_ms);
            let wanted = if is_due { Instant::now() } else { last + Duration::from_millis(pause_ms) };
            let context = Arc::clone(&self.context);
            let turn = async move {
                sleep_until(wanted.into()).await;
                if wanted < regular {
                    sleep_until(context.reserve(regular).into()).await;
                }
            };
            let is_idle = self.tracker.is_idle();
            tokio::select! {
                () = turn, if !is_idle => {}
                changed = duties.changed() => {
                    changed.ok()?;
                    is_due |= self.tracker.follow(duties.borrow_and_update().clone(), clock.now());
                    continue;
                }
                Ok(()) = alert.changed(), if !is_idle && self.tracker.duty.role != Role::Owner => continue,
            }
            last = Instant::now();
            is_due = false;
            let duty = self.tracker.duty.clone();
            let mut later = duties.clone();
            let is_outdated = async { later.wait_for(|next| next.is_other_work(&duty)).await.is_ok() };
            let sample = tokio::select! {
                sample = self.probe(pause_ms <= QUICK_MS) => Some(sample),
                _ = is_outdated => None,
            };
            if let Some(sample) = sample {
                self.tracker.take(sample);
            }
        }
    }

    async fn probe(&mut self, is_quick: bool) -> Sample {
        let password = self.password().await;
        let context = &self.context;
        let CheckAssignment { check, role, phase, .. } = &self.tracker.duty;
        let places = if check.kind == CheckKind::Program { &context.programs } else { &context.open };
        let _place = places.acquire().await;
        let timeout = Duration::from_millis(check.timeout_ms);
        // Slightly shorter than the timeout, so that the fault says which step took too long.
        let connect_limit =
            if is_quick { QUICK_CONNECT.max(self.usual * 2).min(timeout / 2) } else { timeout * 9 / 10 };
        let begun = context.clock.now();
        let start = Instant::now();
        let (result, took) = match password {
            Err(fault) => (Err(fault), Duration::ZERO),
            Ok(password) => {
                let service = &self.key.0;
                let password = password.as_deref();
                let salted = &self.salted;
                let request = Request { service, check, password, salted, connect_limit };
                let result = request.send().await;
                let took = start.elapsed();
                let is_refused = result.as_ref().is_err_and(|fault| fault.kind == FaultKind::Refused);
                let looks = is_refused && *role == Role::Owner && *phase != Phase::Changing;
                let loopback = if looks { request.try_loopback().await } else { None };
                (loopback.map_or(result, Err), took)
            }
        };
        let ended = context.clock.now();
        if result.is_ok() {
            self.usual = took;
        }
        Sample { begun, ended, response_us: u32::try_from(took.as_micros()).unwrap_or(u32::MAX), result }
    }

    async fn password(&mut self) -> Result<Option<String>, RequestFault> {
        let given = self.tracker.duty.check.attribute("password");
        let Some(name) = given.and_then(referred).map(str::to_owned) else { return Ok(given.map(str::to_owned)) };
        if self.secret.as_ref().is_none_or(|(known, _)| *known != name) {
            let secrets = self.context.secrets.clone();
            let wanted = name.clone();
            let value = off_loop(move || secrets.read(&wanted)).await;
            let missing = |_| RequestFault::unsent(sentence!("the secret {name} is missing on this node", name));
            let value = value.map_err(missing)?;
            self.secret = Some((name, value));
        }
        Ok(self.secret.as_ref().map(|(_, value)| value.clone()))
    }
}

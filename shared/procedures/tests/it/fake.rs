//! `Cluster` and `Task` on a `World`, with one fault at a chosen operation, and an executor that advances the clock
//! whenever every future waits.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use calls::{Exchange, RicciError};
use management::wire::api::{Problem, ProblemCode};
use model::ids::{ConfVersion, NodeName, Time};
use model::sentence::Text;
use model::status::Command;
use procedures::drills::DrillTarget;
use procedures::{
    BoxFuture, Cluster, EditConf, Event, Failure, NoteKey, Plan, Registration, RequestState, Result, RunOutcome,
    StepRecord, StepState, Task, TaskControl, View,
};
use serde_json::Value;

use crate::world::World;

/// No procedure waits longer.
const RUN_MAX_MS: u64 = 3 * 3_600_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The operation has no effect.
    Failure,
    /// It has its effect, and reports an error.
    LostReply,
    /// It has its effect, and the program is killed.
    Kill,
}

#[derive(Debug, Default)]
pub(crate) struct Script {
    /// Each distinct operation so far: stage, name and node.
    pub(crate) operations: Vec<String>,
    pub(crate) fault: Option<(String, Fault)>,
    is_killed: bool,
    stage: i64,
    wake_at: Option<u64>,
    randoms: u128,
}

pub(crate) struct Fake {
    world: Mutex<World>,
    script: Mutex<Script>,
}

fn ready<'a, T: Send + 'a>(value: T) -> BoxFuture<'a, T> {
    Box::pin(std::future::ready(value))
}

impl Fake {
    pub(crate) fn new(mut world: World) -> Self {
        world.changed();
        Self { world: Mutex::new(world), script: Mutex::default() }
    }

    pub(crate) fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().expect("lock")
    }

    pub(crate) fn into_world(self) -> World {
        self.world.into_inner().expect("lock")
    }

    pub(crate) fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().expect("lock")
    }

    /// `None` if the program was killed.
    pub(crate) fn block_on<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        let (mut future, end) = (pin!(future), self.now().0 + RUN_MAX_MS);
        loop {
            let revision = self.world().revision;
            if let Poll::Ready(done) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                return Some(done);
            }
            if std::mem::take(&mut self.script().is_killed) {
                return None;
            }
            let wake_at = self.script().wake_at.take().filter(|at| *at < end).expect("a wait without a limit");
            let mut world = self.world();
            if world.revision == revision {
                let next = world.nodes.values().filter_map(|node| node.back_at).fold(wake_at, u64::min);
                world.advance(next);
            }
        }
    }

    /// The result of a review.
    pub(crate) fn get<T>(&self, future: impl Future<Output = Result<T>>) -> T {
        self.block_on(future).expect("no kill").unwrap_or_else(|error| panic!("{error}"))
    }

    pub(crate) fn drill(&self, target: &DrillTarget) -> Plan {
        procedures::drills::Drill { accepted: self.get(procedures::drills::predict(self, target)) }.into()
    }

    /// Does `work`, unless the script has a fault for it.
    async fn operate<T>(&self, name: &str, error: Failure, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let fault = {
            let mut script = self.script();
            let operation = format!("{} {name}", script.stage);
            let fault = script.fault.take_if(|(at, _)| operation.starts_with(at.as_str())).map(|(_, fault)| fault);
            if !script.operations.contains(&operation) {
                script.operations.push(operation);
            }
            fault
        };
        match fault {
            None => work(),
            Some(Fault::Failure) => Err(error),
            Some(Fault::LostReply) => work().and(Err(error)),
            Some(Fault::Kill) => {
                drop(work());
                self.script().is_killed = true;
                std::future::pending().await
            }
        }
    }
}

impl Cluster for Fake {
    fn nodes(&self) -> BoxFuture<'_, Result<Vec<NodeName>>> {
        ready(Ok(self.world().nodes.keys().cloned().collect()))
    }

    fn exchange<'a>(&'a self, node: &'a NodeName, exchange: Exchange) -> BoxFuture<'a, Result<Vec<u8>>> {
        Box::pin(async move {
            self.wait(Duration::from_millis(10), None).await;
            let silent = Failure::from(RicciError::silent(node, "no response"));
            if self.world().nodes[node].back_at.is_some() {
                return Err(silent);
            }
            let refusal = |code: ProblemCode| {
                let problem = Problem { code, text: "refused".into(), refusal: None, findings: Vec::new(), node: None };
                Failure::from(RicciError::Problem { node: node.clone(), problem: Box::new(problem) })
            };
            let body: Value = serde_json::from_slice(exchange.body.as_deref().unwrap_or_default()).unwrap_or_default();
            let step = body["step"].as_str().unwrap_or_default();
            let name = format!("{} {} {node} {step}", exchange.spec.verb.name(), exchange.spec.path);
            let answer = || self.world().answer(node, &exchange).map(|it| it.to_string().into_bytes()).map_err(refusal);
            self.operate(&name, silent, answer).await
        })
    }

    fn view(&self) -> BoxFuture<'_, View> {
        let mut world = self.world();
        let status = world.status();
        ready(View { is_stopped: status.is_none(), status, problems: Vec::new(), revision: world.revision })
    }

    fn wait(&self, limit: Duration, seen: Option<u64>) -> BoxFuture<'_, ()> {
        let until = self.now().0 + u64::try_from(limit.as_millis()).expect("a limit");
        Box::pin(poll_fn(move |_| {
            let (world, mut script) = (self.world(), self.script());
            if world.now >= until || seen.is_some_and(|seen| seen != world.revision) {
                return Poll::Ready(());
            }
            script.wake_at = Some(script.wake_at.map_or(until, |at| at.min(until)));
            Poll::Pending
        }))
    }

    fn conf(&self) -> BoxFuture<'_, Result<String>> {
        ready(Ok(self.world().text.clone()))
    }

    fn last_event(&self) -> BoxFuture<'_, Result<i64>> {
        ready(Ok(self.world().events.len().try_into().expect("few")))
    }

    fn events(&self, after: i64) -> BoxFuture<'_, Result<Vec<Event>>> {
        ready(Ok(self.world().events[usize::try_from(after).expect("a mark")..].to_vec()))
    }

    fn now(&self) -> Time {
        Time(self.world().now)
    }

    fn random(&self) -> u128 {
        let mut script = self.script();
        script.randoms += 1 << 96;
        script.randoms
    }
}

#[derive(Default)]
pub(crate) struct SavedState {
    pub(crate) steps: Vec<StepRecord>,
    /// Everything that its steps have said while they waited.
    pub(crate) said: Vec<String>,
    pub(crate) notes: BTreeMap<String, Value>,
    /// The texts of cluster.conf that it has saved.
    pub(crate) versions: Vec<String>,
    sent: Vec<String>,
}

/// A task; what it has saved survives a kill.
pub(crate) struct Job<'a> {
    fake: &'a Fake,
    id: &'static str,
    started: Time,
    pub(crate) plan: Plan,
    saved: Mutex<SavedState>,
}

impl<'a> Job<'a> {
    pub(crate) fn new(fake: &'a Fake, id: &'static str, plan: impl Into<Plan>) -> Self {
        // As luci and `ccs` store it.
        let plan: Plan = serde_json::from_value(serde_json::to_value(plan.into()).expect("JSON")).expect("a plan");
        let saved = SavedState { steps: plan.procedure().steps(), ..SavedState::default() };
        Self { fake, id, started: fake.now(), plan, saved: Mutex::new(saved) }
    }

    pub(crate) fn saved(&self) -> MutexGuard<'_, SavedState> {
        self.saved.lock().expect("lock")
    }

    pub(crate) async fn run(&self) -> Result<RunOutcome> {
        procedures::run(self.plan.procedure(), self.fake, self).await
    }

    fn store<'s, T: Send + 's>(
        &'s self,
        name: String,
        work: impl FnOnce() -> Result<T> + Send + 's,
    ) -> BoxFuture<'s, Result<T>> {
        Box::pin(async move { self.fake.operate(&name, Failure::Store("disk full".into()), work).await })
    }
}

impl Task for Job<'_> {
    fn id(&self) -> &str {
        self.id
    }

    fn origin(&self) -> String {
        self.id.to_owned()
    }

    fn started(&self) -> Time {
        self.started
    }

    fn steps(&self) -> BoxFuture<'_, Result<Vec<StepRecord>>> {
        ready(Ok(self.saved().steps.clone()))
    }

    fn set_step<'a>(&'a self, step: &'a StepRecord, state: StepState, _: &'a Text) -> BoxFuture<'a, Result<()>> {
        self.fake.script().stage = step.stage;
        self.store(format!("{} {}", state.name(), step.id), move || {
            for own in self.saved().steps.iter_mut().filter(|own| (own.stage, own.id) == (step.stage, step.id)) {
                (own.state, own.has_begun) = (state, own.has_begun || state == StepState::Running);
            }
            Ok(())
        })
    }

    fn say<'a>(&'a self, _: &'a StepRecord, text: &'a Text) -> BoxFuture<'a, Result<()>> {
        self.saved().said.push(text.to_string());
        ready(Ok(()))
    }

    fn wish(&self) -> BoxFuture<'_, Result<TaskControl>> {
        ready(Ok(TaskControl::Continue))
    }

    fn is_confirmed<'a>(&'a self, _: &'a StepRecord) -> BoxFuture<'a, Result<bool>> {
        ready(Ok(true))
    }

    fn note<'a>(&'a self, note: NoteKey<'a>) -> BoxFuture<'a, Result<Option<Value>>> {
        ready(Ok(self.saved().notes.get(&note.to_string()).cloned()))
    }

    fn set_note<'a>(&'a self, note: NoteKey<'a>, value: Value) -> BoxFuture<'a, Result<()>> {
        self.store(format!("note {note}"), move || {
            self.saved().notes.insert(note.to_string(), value);
            Ok(())
        })
    }

    fn secret(&self, _: &StepRecord) -> Option<String> {
        Some("secret".into())
    }

    fn save<'a>(&'a self, _: Text, edit: EditConf<'a>) -> BoxFuture<'a, Result<ConfVersion>> {
        self.store("save".into(), move || {
            let mut world = self.fake.world();
            let text = edit(&world.text)?;
            self.saved().versions.push(text.clone());
            world.install(text);
            Ok(world.conf.version)
        })
    }

    fn send<'a>(&'a self, word: &'a str, command: Command) -> BoxFuture<'a, Result<()>> {
        self.store(format!("send {}", command.verb()), move || {
            let mut saved = self.saved();
            if !saved.sent.iter().any(|sent| sent == word) {
                saved.sent.push(word.to_owned());
                self.fake.world().carry_out(command);
            }
            Ok(())
        })
    }

    fn request<'a>(&'a self, word: &'a str) -> BoxFuture<'a, Result<RequestState>> {
        let is_sent = self.saved().sent.iter().any(|sent| sent == word);
        ready(Ok(if is_sent { RequestState::Done(Text::default()) } else { RequestState::NotSent }))
    }

    fn register<'a>(&'a self, step: &'a StepRecord, _: Registration) -> BoxFuture<'a, Result<Text>> {
        self.store(format!("register {}", step.id), || Ok(Text::default()))
    }
}

//! A task as its procedure sees it in `ccs`: a file in `~/.ccs` from its first step until it has finished, so that
//! `--retry` can continue it, a copy on each node, and a line for each step.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use calls::tasks::{Progress, SEND_EVERY_MS, TaskCopy};
use model::conf::load_view;
use model::ids::{ConfVersion, NodeName, RequestId, Time};
use model::sentence::Text;
use model::status::{Command, Request};
use procedures::{
    BoxFuture, Cluster, EditConf, Failure, NoteKey, Plan, Registration, RequestState, Result, SavedTask, StepRecord,
    StepState, Task, TaskControl, TaskKind,
};
use serde_json::Value;

use super::hand_over;
use crate::ccs::command_line::options::Options;
use crate::ccs::connection::cluster::{Nodes, unblocked};
use crate::ccs::connection::home::{StateFolder, write};
use crate::ccs::connection::target::{Target, WriteOptions, origin};
use crate::ccs::fault::CcsError;
use crate::ccs::wording;
use crate::terminal::clock;
use crate::terminal::console::{complain, print};

/// The minimum time between two lines about the progress of one step.
const LINE_PAUSE: Duration = Duration::from_secs(2);

/// The file of a task, which only one process may use.
pub(in crate::ccs) struct TaskFile {
    pub(in crate::ccs) id: String,
    path: PathBuf,
    _lock: File,
}

impl TaskFile {
    pub(in crate::ccs) fn lock(id: &str) -> std::result::Result<Self, CcsError> {
        let path = StateFolder::open()?.task_path(id);
        let lock = File::create(path.with_extension("lock"));
        let lock = lock.map_err(|error| CcsError::new(format!("cannot create {}: {error}", path.display())))?;
        if matches!(lock.try_lock(), Err(std::fs::TryLockError::WouldBlock)) {
            return Err(CcsError::new(format!("the task {id} is still running")));
        }
        Ok(Self { id: id.to_owned(), path, _lock: lock })
    }

    pub(in crate::ccs) fn read(&self) -> std::result::Result<Option<SavedTask>, CcsError> {
        let saved = std::fs::read_to_string(&self.path).ok().map(|text| SavedTask::parse(&text)).transpose();
        saved.map_err(|error| CcsError::new(format!("{} is damaged ({error})", self.path.display())))
    }

    /// A file that stays behind does no harm.
    pub(in crate::ccs) fn remove(&self) {
        let _ = std::fs::remove_file(&self.path);
    }
}

impl Drop for TaskFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(self.path.with_extension("lock"));
    }
}

pub(in crate::ccs) struct Journal<'a> {
    pub(in crate::ccs) file: TaskFile,
    nodes: &'a Nodes,
    saved: Mutex<SavedTask>,
    secret: Option<String>,
    terms: WriteOptions,
    backs_up: bool,
    /// For a maintenance: the node on which this command runs.
    own_node: Option<NodeName>,
    /// When each step last printed its progress.
    printed: Mutex<BTreeMap<(i64, i64), Instant>>,
}

impl<'a> Journal<'a> {
    pub(in crate::ccs) fn new(
        file: TaskFile,
        mut saved: SavedTask,
        nodes: &'a Nodes,
        options: &Options,
        secret: Option<String>,
    ) -> Self {
        saved.revision.run += 1;
        let terms = WriteOptions { takes_over: matches!(saved.plan, Plan::Keepalived(_)), ..WriteOptions::of(options) };
        Self {
            file,
            nodes,
            saved: Mutex::new(saved),
            secret,
            terms,
            backs_up: options.backup,
            own_node: None,
            printed: Mutex::default(),
        }
    }

    pub(super) fn on_node(self, own_node: Option<NodeName>) -> Self {
        Self { own_node, ..self }
    }

    /// The node of this command, if another one must continue the task now.
    pub(super) fn node_to_leave(&self) -> Option<NodeName> {
        self.own_node.clone().filter(|own| hand_over::is_due(&self.saved(), own))
    }

    /// Removes the file, because the copies on the nodes will be newer.
    pub(super) fn into_saved(self) -> SavedTask {
        self.file.remove();
        self.saved.into_inner().unwrap_or_else(PoisonError::into_inner)
    }

    fn saved(&self) -> MutexGuard<'_, SavedTask> {
        self.saved.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn has_begun(&self) -> bool {
        self.saved().steps.iter().any(|step| step.has_begun)
    }

    pub(super) fn noted(&self, note: NoteKey<'_>) -> Option<Value> {
        self.saved().notes.get(&note.to_string()).cloned()
    }

    fn write(&self, change: impl FnOnce(&mut SavedTask)) -> Result<()> {
        let mut saved = self.saved();
        change(&mut saved);
        saved.revision.change += 1;
        let text = serde_json::to_string(&*saved).map_err(|error| Failure::Store(error.to_string()))?;
        write(&self.file.path, text.as_bytes(), 0o600).map_err(|fault| Failure::Store(fault.text))
    }

    async fn change(&self, change: impl FnOnce(&mut SavedTask)) -> Result<()> {
        self.write(change)?;
        self.share(Progress::Running).await.map(drop)
    }

    /// `None` for a task that begins or ends without the cluster.
    fn copy(&self, progress: Progress) -> Option<TaskCopy> {
        let mut saved = self.saved();
        if matches!(
            saved.plan.kind(),
            TaskKind::CreateCluster | TaskKind::DestroyCluster | TaskKind::TakeOver | TaskKind::HandBack
        ) {
            return None;
        }
        saved.revision.change += u64::from(progress != Progress::Running);
        Some(TaskCopy {
            id: self.file.id.clone(),
            title: saved.plan.procedure().title(self.nodes.cluster.as_deref()),
            origin: origin(),
            revision: saved.revision,
            progress,
            received: clock::now(),
            saved: serde_json::to_string(&*saved).ok()?,
        })
    }

    /// Sends the task to the nodes. Returns whether it is to stop, and fails if another command has continued it.
    pub(super) async fn share(&self, progress: Progress) -> Result<bool> {
        let Some(copy) = self.copy(progress) else { return Ok(false) };
        let kept = self.nodes.keep_task(&copy).await;
        match kept.iter().find(|other| !other.is_same_run(&copy)) {
            Some(other) => Err(Failure::Store(format!("{} has taken over the task {}", other.origin, copy.id))),
            None => Ok(kept.iter().any(|own| own.progress == Progress::Stopping)),
        }
    }

    /// Shows the nodes that the task runs, until another command stops it. `may_stop`: otherwise it never succeeds.
    pub(super) async fn keep_alive(&self, may_stop: bool) -> Result<()> {
        loop {
            tokio::time::sleep(Duration::from_millis(SEND_EVERY_MS)).await;
            if self.share(Progress::Running).await? && may_stop {
                return Ok(());
            }
        }
    }

    fn state_of(&self, word: &str) -> RequestState {
        self.saved().requests.get(word).cloned().unwrap_or(RequestState::NotSent)
    }

    async fn set_request(&self, word: &str, state: RequestState) -> Result<()> {
        self.change(|saved| drop(saved.requests.insert(word.to_owned(), state))).await
    }

    fn request_id(&self, word: &str) -> RequestId {
        RequestId(format!("{}-{word}", self.file.id))
    }
}

fn ready<'a, T: Send + 'a>(value: T) -> BoxFuture<'a, T> {
    Box::pin(std::future::ready(value))
}

impl Task for Journal<'_> {
    fn id(&self) -> &str {
        &self.file.id
    }

    fn origin(&self) -> String {
        origin()
    }

    fn started(&self) -> Time {
        self.saved().started
    }

    fn steps(&self) -> BoxFuture<'_, Result<Vec<StepRecord>>> {
        ready(Ok(self.saved().steps.clone()))
    }

    fn set_step<'a>(&'a self, step: &'a StepRecord, state: StepState, text: &'a Text) -> BoxFuture<'a, Result<()>> {
        let result = self.write(|saved| {
            let Some((own, result)) = saved.step_mut(step) else { return };
            let begins = state == StepState::Running;
            let now = Some(clock::now());
            own.state = state;
            own.has_begun = own.has_begun || begins;
            result.text = text.clone();
            (result.started, result.ended) = if begins { (now, None) } else { (result.started, now) };
        });
        if state == StepState::Done {
            let saved = self.saved();
            print(&wording::step_done(&saved, step, text));
        }
        Box::pin(async move {
            result?;
            self.share(Progress::Running).await.map(drop)
        })
    }

    fn say<'a>(&'a self, step: &'a StepRecord, text: &'a Text) -> BoxFuture<'a, Result<()>> {
        let mut printed = self.printed.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (step.stage, step.id);
        let is_running =
            self.saved().steps.iter().any(|own| (own.stage, own.id) == key && own.state == StepState::Running);
        if !is_running {
            complain(&format!("ccs: {text}"));
        } else if printed.get(&key).is_none_or(|at| at.elapsed() >= LINE_PAUSE) {
            print(&wording::line(step, text));
            printed.insert(key, Instant::now());
        }
        // The next copy carries it.
        let mut saved = self.saved();
        saved.revision.change += 1;
        if let Some((_, result)) = saved.step_mut(step) {
            result.text = text.clone();
        }
        ready(Ok(()))
    }

    fn wish(&self) -> BoxFuture<'_, Result<TaskControl>> {
        ready(Ok(if self.node_to_leave().is_some() { TaskControl::Stop } else { TaskControl::Continue }))
    }

    fn is_confirmed<'a>(&'a self, _: &'a StepRecord) -> BoxFuture<'a, Result<bool>> {
        ready(Ok(true))
    }

    fn note<'a>(&'a self, note: NoteKey<'a>) -> BoxFuture<'a, Result<Option<Value>>> {
        ready(Ok(self.noted(note)))
    }

    fn set_note<'a>(&'a self, note: NoteKey<'a>, value: Value) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.change(move |saved| drop(saved.notes.insert(note.to_string(), value))))
    }

    fn secret(&self, _: &StepRecord) -> Option<String> {
        self.secret.clone()
    }

    fn save<'a>(&'a self, _: Text, edit: EditConf<'a>) -> BoxFuture<'a, Result<ConfVersion>> {
        Box::pin(async move {
            let mut target = Target::Host(self.nodes.host.clone());
            let (source, mut target) = unblocked(move || target.read().map(|source| (source, target))).await?;
            let next = edit(&source.text)?;
            let version = load_view(&next).map(|conf| conf.version).unwrap_or_default();
            let terms = self.terms;
            let backs_up = self.backs_up;
            let written = unblocked(move || {
                if backs_up {
                    target.back_up()?;
                }
                target.write(&source, &next, terms)
            });
            written.await.map(|()| version).map_err(Failure::from)
        })
    }

    fn send<'a>(&'a self, word: &'a str, command: Command) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            if matches!(self.state_of(word), RequestState::Accepted | RequestState::Done(_) | RequestState::Failed(_)) {
                return Ok(());
            }
            // The cluster carries out an ID only once, so the request can be offered to every member.
            self.set_request(word, RequestState::Sending).await?;
            let request = Request { id: self.request_id(word), command, origin: origin() };
            let mut last = Failure::unreachable("no cluster member responded; try again");
            for node in self.nodes.reporter_first() {
                match (self.nodes as &dyn Cluster).call(&node, calls::REQUEST.unread(), &request).await {
                    Ok(()) => return self.set_request(word, RequestState::Accepted).await,
                    Err(error) if error.is_about_the_node() => last = error,
                    Err(error) => return self.set_request(word, RequestState::Refused(error.text())).await,
                }
            }
            Err(last)
        })
    }

    fn request<'a>(&'a self, word: &'a str) -> BoxFuture<'a, Result<RequestState>> {
        Box::pin(async move {
            let state = self.state_of(word);
            let reporter = self.nodes.reporter_first().into_iter().next();
            let (RequestState::Accepted, Some(node)) = (&state, reporter) else { return Ok(state) };
            // ricci responds only when the request has ended.
            let call = calls::OUTCOME.of(self.request_id(word).as_str()).optional().client_timeout_s(2);
            let Ok(Some(outcome)) = (self.nodes as &dyn Cluster).call(&node, call, &()).await else { return Ok(state) };
            let text = if outcome.text.is_empty() { outcome.code.text().into() } else { outcome.text.into() };
            let state =
                if outcome.code.exit_status() == 0 { RequestState::Done(text) } else { RequestState::Failed(text) };
            self.set_request(word, state.clone()).await.map(|()| state)
        })
    }

    fn register<'a>(&'a self, _: &'a StepRecord, _: Registration) -> BoxFuture<'a, Result<Text>> {
        ready(Ok(Text::default()))
    }
}

//! What a running step works with: waits with a limit, notes, requests and changes of the configuration.

use std::time::Duration;

use calls::Call;
use model::conf::Document;
use model::conf::edit::Edit;
use model::ids::{ConfVersion, NodeName};
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::Command;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::runner::cluster::{Cluster, View, edited};
use crate::runner::failure::{Failure, Result};
use crate::runner::preview::next_version;
use crate::runner::task::{NoteKey, RequestState, StepRecord, Task, TaskControl};

/// Time limits and cancellation are tested at this interval while nothing changes.
pub(crate) const LOOK_EVERY: Duration = Duration::from_secs(2);

/// One step of one task.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    pub(crate) cluster: &'a dyn Cluster,
    pub(crate) task: &'a dyn Task,
    /// As it was saved before this attempt.
    pub(crate) step: &'a StepRecord,
    /// The task was interrupted or retried, so its user may no longer be watching.
    pub(crate) is_resumed: bool,
    /// This run began with the review. In any other, the administrator may have done anything since.
    pub(crate) is_reviewed: bool,
}

impl Context<'_> {
    pub(crate) fn node(&self) -> Result<&NodeName> {
        self.step.node.as_ref().ok_or_else(|| Failure::refused("this task has no such step"))
    }

    /// Calls the ricci of the step's node.
    pub(crate) async fn call<Q: Serialize + Sync, A: DeserializeOwned>(
        &self,
        call: Call<Q, A>,
        request: &Q,
    ) -> Result<A> {
        self.cluster.call(self.node()?, call, request).await
    }

    pub(crate) async fn say(&self, text: impl Into<Text>) -> Result<()> {
        self.task.say(self.step, &text.into()).await
    }

    /// Like `Cluster::wait`; fails if the task is canceled.
    pub(crate) async fn wait(&self, limit: Duration, seen: Option<u64>) -> Result<()> {
        self.cluster.wait(limit, seen).await;
        if self.task.wish().await? == TaskControl::Cancel { Err(Failure::Canceled) } else { Ok(()) }
    }

    /// The first view that passes the test; `None` after the limit.
    pub(crate) async fn until(&self, limit: Duration, test: &(dyn Fn(&View) -> bool + Sync)) -> Result<Option<View>> {
        let deadline = self.cluster.deadline(limit);
        loop {
            let view = self.cluster.view().await;
            if test(&view) {
                return Ok(Some(view));
            }
            if deadline.has_passed(self.cluster) {
                return Ok(None);
            }
            self.wait(deadline.left(self.cluster).min(LOOK_EVERY), Some(view.revision)).await?;
        }
    }

    pub(crate) async fn recall<T: DeserializeOwned>(&self, note: NoteKey<'_>) -> Result<Option<T>> {
        let value = self.task.note(note).await?;
        value.map(serde_json::from_value).transpose().map_err(|error| Failure::Store(error.to_string()))
    }

    pub(crate) async fn keep(&self, note: NoteKey<'_>, value: &(impl Serialize + Sync)) -> Result<()> {
        let value = serde_json::to_value(value).map_err(|error| Failure::Store(error.to_string()))?;
        self.task.set_note(note, value).await
    }

    /// Sends a request only once, however often the step is repeated. Fails if the cluster has refused it.
    pub(crate) async fn request_once(&self, word: &str, command: Command) -> Result<()> {
        let verb = command.verb();
        self.task.send(word, command).await?;
        match self.task.request(word).await? {
            RequestState::Refused(text) | RequestState::Failed(text) => {
                Err(Failure::refused(sentence!("the cluster rejected the request ({word}): {text}", word = verb, text)))
            }
            _ => Ok(()),
        }
    }

    /// Sends a request that can be repeated.
    pub(crate) async fn request(&self, command: Command) -> Result<()> {
        self.request_once(&self.new_word(&command), command).await
    }

    pub(crate) fn new_word(&self, command: &Command) -> String {
        format!("{}-{:08x}", command.verb(), self.cluster.unique())
    }

    /// Saves the edits that `make` derives from the latest configuration. Returns `None` if there are none.
    pub(crate) async fn change_conf(
        &self,
        message: Sentence,
        make: &(dyn Fn(&str) -> Result<Vec<Edit>> + Sync),
    ) -> Result<Option<ConfVersion>> {
        self.change_document(message, &|text| edited(text, &make(text)?)).await
    }

    pub(crate) async fn change_document(
        &self,
        message: Sentence,
        change: &(dyn Fn(&str) -> Result<Document> + Sync),
    ) -> Result<Option<ConfVersion>> {
        let present = self.cluster.conf().await?;
        if change(&present)?.print() == present {
            return Ok(None);
        }
        let next = |text: &str| next_version(text, change(text)?);
        self.task.save(message.into(), &next).await.map(Some)
    }
}

/// The result of a step that changes the configuration.
pub(crate) fn saved(version: Option<ConfVersion>) -> Text {
    match version {
        Some(version) => sentence!("configuration version {version} saved on all members", version).into(),
        None => "no configuration change needed".into(),
    }
}

//! A task as its procedure sees it in luci: its rows in the database, its secrets in memory, and the requests and
//! versions in the name of its user.

use model::ids::{ConfVersion, NodeName, RequestId, Time};
use model::sentence::Text;
use model::status::Command;
use procedures::drills::{DrillRecord, DrillResult};
use procedures::{
    BoxFuture, EditConf, Failure, NoteKey, Plan, Registration, Result, StepRecord, StepState, TaskControl,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::cluster::ClusterClient;
use super::enrolment;
use super::inputs::{WHOLE_CLUSTER, input};
use crate::app::configuration::conf::ConfChange;
use crate::app::{App, AppError};
use crate::clock;
use crate::ids::NodeRow;
use crate::repo::fence_tests::ProofCard;
use crate::repo::requests::{RequestState, StoredRequest};
use crate::repo::tasks::{Task, TaskState};

pub(crate) struct Journal<'a> {
    app: &'a App,
    task: Task,
    pub(crate) nodes: ClusterClient<'a>,
}

fn to_value(value: &impl Serialize) -> Result<Value> {
    serde_json::to_value(value).map_err(|error| Failure::Store(error.to_string()))
}

fn from_value<T: DeserializeOwned>(value: Value) -> Result<T> {
    serde_json::from_value(value).map_err(|error| Failure::Store(error.to_string()))
}

impl<'a> Journal<'a> {
    pub(crate) async fn open(app: &'a App, task: Task) -> std::result::Result<(Self, Plan), AppError> {
        let cluster = match task.cluster_id {
            Some(id) => app.repo.cluster(id).await?,
            None => None,
        };
        let input = input(&task)?;
        let nodes = ClusterClient { app, cluster, rows: input.rows() };
        let plan = input.plan(&nodes.known().await?);
        Ok((Self { app, task, nodes }, plan))
    }

    /// For a canceled task.
    pub(crate) async fn undo(&self, plan: &Plan) {
        if let Err(error) = Box::pin(procedures::cancel(plan.procedure(), &self.nodes, self)).await {
            tracing::warn!(task = self.task.id, error = model::chain(&error), "a canceled task was not undone");
        }
    }

    async fn row(&self, node: Option<&NodeName>) -> Result<NodeRow> {
        match node {
            Some(name) => Ok(self.nodes.node(name).await?.id),
            None => Ok(WHOLE_CLUSTER),
        }
    }

    /// An aborted drill saves nothing more, so it causes no failure.
    async fn keep_drill(&self, record: DrillRecord) -> Result<()> {
        let repo = &self.app.repo;
        let stored = self.app.drill_of(&self.task).await?;
        repo.set_drill_report(&stored.id, &record.report).await?;
        let is_kept = match record.result {
            DrillResult::Running if stored.caused_at.is_some() => true,
            DrillResult::Running => repo.mark_drill_caused(&stored.id).await?,
            result => repo.end_drill(&stored.id, result).await?,
        };
        if is_kept { Ok(()) } else { Err(Failure::Canceled) }
    }

    async fn keep_power_cycle(&self, mut card: Value) -> Result<()> {
        card["task_id"] = self.task.id.as_str().into();
        card["user_name"] = self.task.user_name.as_str().into();
        card["cluster_id"] = self.nodes.managed()?.id.0.into();
        Ok(self.app.repo.store_proof(&from_value::<ProofCard>(card)?).await?)
    }

    fn request_id(&self, word: &str) -> RequestId {
        RequestId(format!("{}-{word}", self.task.id))
    }

    fn touch(&self) {
        self.app.watchers.touch(self.task.cluster_id);
    }
}

impl procedures::Task for Journal<'_> {
    fn id(&self) -> &str {
        &self.task.id
    }

    fn origin(&self) -> String {
        format!("{} via luci", self.task.user_name)
    }

    fn started(&self) -> Time {
        clock::time(self.task.at)
    }

    fn steps(&self) -> BoxFuture<'_, Result<Vec<StepRecord>>> {
        Box::pin(async {
            let nodes = self.nodes.known().await?;
            let name = |row| nodes.iter().find(|node| node.id == row).map(|node| node.name.clone()).unwrap_or_default();
            let steps = self.app.repo.steps(&self.task.id).await?.into_iter().map(|step| StepRecord {
                stage: step.stage,
                id: step.node.0,
                node: (step.node != WHOLE_CLUSTER).then(|| name(step.node)),
                name: step.step,
                state: step.state,
                has_begun: step.started_at.is_some() || step.state == StepState::Done,
            });
            Ok(steps.collect())
        })
    }

    fn set_step<'a>(&'a self, step: &'a StepRecord, state: StepState, text: &'a Text) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.app.repo.set_step(&self.task.id, step.stage, NodeRow(step.id), state, text).await?;
            self.touch();
            Ok(())
        })
    }

    fn say<'a>(&'a self, step: &'a StepRecord, text: &'a Text) -> BoxFuture<'a, Result<()>> {
        Box::pin(async {
            self.app.repo.set_step_text(&self.task.id, step.stage, NodeRow(step.id), text).await?;
            self.touch();
            Ok(())
        })
    }

    fn wish(&self) -> BoxFuture<'_, Result<TaskControl>> {
        Box::pin(async {
            let repo = &self.app.repo;
            let id = &self.task.id;
            if repo.task(id).await?.is_none_or(|task| task.state != TaskState::Running) {
                return Ok(TaskControl::Cancel);
            }
            Ok(if repo.is_stop_requested(id).await? { TaskControl::Stop } else { TaskControl::Continue })
        })
    }

    fn is_confirmed<'a>(&'a self, step: &'a StepRecord) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async {
            let steps = self.app.repo.steps(&self.task.id).await?;
            let seen = steps.iter().filter(|other| other.stage < step.stage).filter_map(|other| other.ended_at).max();
            Ok(self.task.confirmed_at.is_some() && self.task.confirmed_at >= seen)
        })
    }

    fn note<'a>(&'a self, note: NoteKey<'a>) -> BoxFuture<'a, Result<Option<Value>>> {
        Box::pin(async move {
            let repo = &self.app.repo;
            let id = &self.task.id;
            match note {
                NoteKey::OfStep(step, node) => {
                    Ok(serde_json::from_str(&repo.step_memo(id, self.row(node).await?, step).await?).ok())
                }
                NoteKey::FenceCheck => Ok(None),
                NoteKey::PowerCycle(node) => repo.proof(id, node.as_str()).await?.as_ref().map(to_value).transpose(),
                NoteKey::Drill => {
                    let drill = self.app.drill_of(&self.task).await?;
                    to_value(&DrillRecord { caused_at: drill.caused_at, result: drill.result, report: drill.report })
                        .map(Some)
                }
            }
        })
    }

    fn set_note<'a>(&'a self, note: NoteKey<'a>, value: Value) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let repo = &self.app.repo;
            match note {
                NoteKey::OfStep(step, node) => {
                    repo.set_step_memo(&self.task.id, self.row(node).await?, step, &value.to_string()).await?;
                }
                NoteKey::FenceCheck => repo.store_rung(self.nodes.managed()?.id, &from_value(value)?).await?,
                NoteKey::PowerCycle(_) => self.keep_power_cycle(value).await?,
                NoteKey::Drill => self.keep_drill(from_value(value)?).await?,
            }
            self.touch();
            Ok(())
        })
    }

    fn secret(&self, step: &StepRecord) -> Option<String> {
        self.app.secrets.of_procedure(&self.task.id, NodeRow(step.id))
    }

    fn save<'a>(&'a self, message: Text, edit: EditConf<'a>) -> BoxFuture<'a, Result<ConfVersion>> {
        Box::pin(async move {
            let change = ConfChange {
                cluster: self.nodes.managed()?,
                user: &self.task.user_name,
                who: None,
                message,
                base: None,
            };
            Ok(change.carry_out(self.app, |current| Ok(edit(&current.stored.text)?)).await?.version)
        })
    }

    fn send<'a>(&'a self, word: &'a str, command: Command) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let request = StoredRequest {
                id: self.request_id(word),
                cluster: self.nodes.managed()?.id,
                user: self.task.user_name.clone(),
                at: clock::now_ms(),
                state: RequestState::Sending,
                member: None,
                text: None,
                ended_at: None,
                command,
            };
            Ok(self.app.request_once(request).await?)
        })
    }

    fn request<'a>(&'a self, word: &'a str) -> BoxFuture<'a, Result<procedures::RequestState>> {
        use procedures::RequestState::{Accepted, Done, Failed, NotSent, Refused, Sending};
        Box::pin(async {
            let Some(request) = self.app.repo.request(&self.request_id(word)).await? else { return Ok(NotSent) };
            let text = request.text.unwrap_or_default();
            Ok(match request.state {
                RequestState::Sending => Sending,
                RequestState::Accepted => Accepted,
                RequestState::Done => Done(text),
                _ if request.member.is_none() => Refused(text),
                _ => Failed(text),
            })
        })
    }

    fn register<'a>(&'a self, step: &'a StepRecord, what: Registration) -> BoxFuture<'a, Result<Text>> {
        Box::pin(async move {
            let mut nodes = self.nodes.known().await?;
            nodes.retain(|node| step.node.is_none() || node.id.0 == step.id);
            Ok(enrolment::register(self.app, &self.task, &nodes, what).await?)
        })
    }
}

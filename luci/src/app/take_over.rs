//! Starts the tasks that take a running cluster over from Pacemaker, and hand it back.

use imports::pacemaker::{self, PacemakerFiles};
use imports::{Answers, Import};
use shared::conf::{Document, digest, sealed};
use shared::ids::{ConfDigest, NodeName};

use super::clusters::{NodeEntry, check_entries};
use super::import::translate_pacemaker;
use super::tasks::{Input, Plan, input};
use super::{App, AppError, Who};
use crate::repo::tasks::{Step, StepKind, StepState, Task, TaskKind, TaskState};

/// When the check ended, if the next step is the first one that changes the cluster. It waits for a confirmation.
pub fn checked_at(steps: &[Step]) -> Option<i64> {
    let next = steps.iter().position(|step| step.state != StepState::Done)?;
    let last = steps.get(next.checked_sub(1)?)?;
    last.ended_at.filter(|_| matches!(last.step, StepKind::TakeOverCheck | StepKind::HandBackCheck))
}

/// Whether the task is a take-over that has changed the cluster, and has ended or failed.
pub fn can_hand_back(task: &Task, steps: &[Step]) -> bool {
    matches!(task.state, TaskState::Done | TaskState::Failed)
        && steps.iter().any(|step| step.step == StepKind::TakeOverHold && step.state != StepState::Waiting)
}

/// The import of a cluster that keeps running.
pub(crate) async fn translate_running(files: PacemakerFiles, answers: Answers) -> Import {
    translate_pacemaker(pacemaker::Input { files, answers, keeps_node_ids: true, ..pacemaker::Input::default() }).await
}

/// Identifies the result of an import. It does not depend on the passwords, so it can be stored.
pub(crate) fn preview_digest(document: &Document) -> ConfDigest {
    let mut document = document.clone();
    sealed::extract(&mut document, || 0);
    digest(&document.print())
}

impl App {
    /// Returns the task ID. The task refuses if the running cluster differs from `files`.
    pub async fn take_over(
        &self,
        who: &Who,
        name: Option<&str>,
        entries: Vec<NodeEntry>,
        (files, answers): (PacemakerFiles, &Answers),
    ) -> Result<String, AppError> {
        let import = translate_running(files, answers.clone()).await;
        if let Some(mistake) = import.blocker() {
            return Err(AppError::field("form", &mistake.text));
        }
        let document = import.document.as_ref().filter(|_| !import.report.has_errors());
        let document = document.ok_or_else(|| AppError::field("form", "a take-over requires files without errors"))?;
        if name.is_some_and(|name| document.root().and_then(|root| document.attribute(root, "name")) != Some(name)) {
            return Err(AppError::field("name", "a take-over cannot rename the cluster"));
        }
        let wrong = check_entries(&entries);
        if !wrong.is_empty() {
            return Err(AppError::Invalid { fields: wrong });
        }
        if entries.len() != import.nodes.len() || !entries.iter().all(|it| import.nodes.contains(&it.node.name)) {
            return Err(AppError::field("form", "a take-over cannot rename, add or remove nodes"));
        }
        let mut rows = Vec::new();
        for entry in entries {
            rows.push((self.add_entry(None, &entry.node).await?, entry.secret));
        }
        let names = import.nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
        self.audit(who, None, "take-over", &names, "", "begun").await?;
        let nodes = rows.iter().map(|(row, _)| *row).collect();
        let input = Input::TakeOver { nodes, answers: answers.0.clone(), previewed: preview_digest(document) };
        self.begin(who, Plan { kind: TaskKind::TakeOver, cluster: None, input }, rows).await
    }

    /// Undoes the take-over of a task, whether it has ended or failed. Returns the ID of the new task.
    pub async fn hand_back(&self, who: &Who, id: &str) -> Result<String, AppError> {
        let task = self.repo.task(id).await?.ok_or_else(|| AppError::NoSuch { what: "task", name: id.to_owned() })?;
        let (Input::TakeOver { nodes: rows, .. }, true) =
            (input(&task)?, can_hand_back(&task, &self.repo.steps(id).await?))
        else {
            return Err(AppError::Conflict("this task has not taken over a cluster".into()));
        };
        let others = self.repo.open_tasks().await?;
        let is_beside =
            |other: &Task| other.id != id && task.cluster_id.is_some() && other.cluster_id == task.cluster_id;
        if others.iter().any(is_beside) {
            return Err(AppError::Conflict("another task of this cluster has not finished; see Tasks".into()));
        }
        let mut nodes = Vec::new();
        for row in rows {
            let node = self.repo.node(row).await?;
            nodes.push((row, node.ok_or_else(|| AppError::Conflict("this node was removed from luci".into()))?.name));
        }
        if task.state == TaskState::Failed {
            self.repo.set_task_state(id, TaskState::GivenUp).await?;
        }
        self.audit_task(who, "hand-back", id).await?;
        let plan = Plan { kind: TaskKind::HandBack, cluster: task.cluster_id, input: Input::HandBack { nodes } };
        self.begin(who, plan, Vec::new()).await
    }
}

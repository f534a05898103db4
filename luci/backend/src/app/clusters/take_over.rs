//! Starts the tasks that take a running cluster over from Pacemaker, and hand it back.

use imports::Answers;
use imports::pacemaker::PacemakerFiles;
use model::ids::NodeName;
use procedures::take_over::pacemaker::{self, preview_digest};

use super::lifecycle::{NodeEntry, check_entries};
use crate::app::tasks::inputs::{Input, input};
use crate::app::{App, AppError, Principal};
use crate::repo::tasks::{Step, StepState, Task, TaskState};

/// Whether the task is a take-over that has changed the cluster, and has ended or failed.
pub fn can_hand_back(task: &Task, steps: &[Step]) -> bool {
    matches!(task.state, TaskState::Done | TaskState::Failed)
        && steps.iter().any(|step| step.step == pacemaker::Step::Hold.name() && step.state != StepState::Waiting)
}

impl App {
    /// Returns the task ID. The task refuses if the running cluster differs from `files`.
    pub async fn take_over(
        &self,
        who: &Principal,
        name: Option<&str>,
        entries: Vec<NodeEntry>,
        (files, answers): (PacemakerFiles, &Answers),
    ) -> Result<String, AppError> {
        let given = answers.clone();
        let import = tokio::task::spawn_blocking(|| pacemaker::translate(files, given)).await;
        let import = import.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
        if let Some(mistake) = import.blocker() {
            return Err(AppError::field("form", &mistake.text));
        }
        let document = import.document.as_ref().filter(|_| !import.report.has_errors());
        let document = document.ok_or_else(|| {
            AppError::field("form", "the cluster cannot be taken over while its configuration files contain errors")
        })?;
        if name.is_some_and(|name| document.root().and_then(|root| document.attribute(root, "name")) != Some(name)) {
            return Err(AppError::field("name", "you cannot rename the cluster while taking it over"));
        }
        let wrong = check_entries(&entries);
        if !wrong.is_empty() {
            return Err(AppError::Invalid { fields: wrong });
        }
        if entries.len() != import.nodes.len() || !entries.iter().all(|it| import.nodes.contains(&it.node.name)) {
            return Err(AppError::field("form", "you cannot rename, add or remove nodes while taking over a cluster"));
        }
        let mut rows = Vec::new();
        for entry in entries {
            rows.push((self.add_entry(None, &entry.node).await?, entry.secret));
        }
        let names = import.nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
        self.audit(who, None, "take-over", &names, "", "begun").await?;
        let nodes = rows.iter().map(|(row, _)| *row).collect();
        let input = Input::TakeOver { nodes, answers: answers.0.clone(), previewed: preview_digest(document) };
        self.begin(who, None, input, rows).await
    }

    /// Undoes the take-over of a task, whether it has ended or failed. Returns the ID of the new task.
    pub async fn hand_back(&self, who: &Principal, id: &str) -> Result<String, AppError> {
        let task = self.stored_task(id).await?;
        let (Input::TakeOver { nodes: rows, .. }, true) =
            (input(&task)?, can_hand_back(&task, &self.repo.steps(id).await?))
        else {
            return Err(AppError::Conflict("this task has not completed the take-over of a cluster".into()));
        };
        let mut nodes = Vec::new();
        for row in rows {
            let node = self.repo.node(row).await?;
            nodes.push((row, node.ok_or_else(|| AppError::Conflict("this node was removed from luci".into()))?.name));
        }
        if task.state == TaskState::Failed {
            self.repo.set_task_state(id, TaskState::GivenUp).await?;
        }
        self.audit_task(who, "hand-back", id).await?;
        self.begin(who, task.cluster_id, Input::HandBack { nodes }, Vec::new()).await
    }
}

//! The tasks and drills of `ccs`. They have rows like luci's own, but luci never runs or changes them.

use calls::tasks::{Progress, TaskCopy};
use model::sentence::Text;
use procedures::drills::{DrillRecord, DrillResult};
use procedures::{NoteKey, Plan, SavedTask, StepResult, StepState};

use super::health::drills::Drill;
use super::nodes::Node;
use super::tasks::{Task, TaskState};
use super::{Repo, Result, sentences, to_json};
use crate::clock;
use crate::ids::{ClusterId, NodeRow};

/// How `Input::Command` begins.
const INPUT: &str = r#"{"task":"command","plan":"#;

impl Task {
    pub fn is_of_ccs(&self) -> bool {
        self.input.starts_with(INPUT)
    }
}

impl Repo {
    /// Adds or replaces a task. One of luci or of another cluster stays as it is.
    pub(crate) async fn store_command(
        &self,
        cluster: ClusterId,
        copy: &TaskCopy,
        saved: &SavedTask,
        nodes: &[Node],
    ) -> Result<()> {
        let is_open = |old: &Task| old.is_of_ccs() && old.cluster_id == Some(cluster) && old.ended_at.is_none();
        if !self.task(&copy.id).await?.as_ref().is_none_or(is_open) {
            return Ok(());
        }
        self.store_drill_of_command(cluster, copy, saved).await?;
        let state = match copy.progress {
            Progress::Running | Progress::Stopping => TaskState::Running,
            Progress::Interrupted | Progress::Failed => TaskState::Failed,
            Progress::Done => TaskState::Done,
            Progress::GivenUp => TaskState::GivenUp,
        };
        let mut tx = self.pool.begin().await?;
        self.query("DELETE FROM tasks WHERE id = $1").bind(&copy.id).execute(&mut tx).await?;
        let sql = "INSERT INTO tasks (id, kind, cluster_id, input, state, user_name, at, ended_at)
                   VALUES ($1, $2, $3, $4, $5, $6, $7, $8)";
        let task = self.query(sql).bind(&copy.id).bind(saved.plan.kind().name()).bind(cluster);
        let task = task.bind(format!("{INPUT}{}}}", to_json("task", &saved.plan)?)).bind(state).bind(&copy.origin);
        let ended_at = copy.progress.has_ended().then(|| clock::ms(copy.received));
        task.bind(clock::ms(saved.started)).bind(ended_at).execute(&mut tx).await?;
        for (place, step) in saved.steps.iter().enumerate() {
            let StepResult { text, started, ended } = saved.results.get(&place).cloned().unwrap_or_default();
            let node = nodes.iter().find(|node| step.node.as_ref() == Some(&node.name)).map_or(NodeRow(0), |it| it.id);
            let is_cut_off = step.state == StepState::Running && !copy.progress.is_running();
            let (state, text) = if is_cut_off { (StepState::Failed, "aborted".into()) } else { (step.state, text) };
            let sql =
                "INSERT INTO task_steps (task_id, stage, node_id, step, state, text, sentence, started_at, ended_at)
                       VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9) ON CONFLICT DO NOTHING";
            let row = self.query(sql).bind(&copy.id).bind(step.stage).bind(node).bind(&step.name).bind(state.name());
            let row = row.bind(text.as_str()).bind(sentences::column(&text));
            row.bind(started.map(clock::ms)).bind(ended.map(clock::ms)).execute(&mut tx).await?;
        }
        tx.commit().await?;
        Ok(())
    }

    async fn store_drill_of_command(&self, cluster: ClusterId, copy: &TaskCopy, saved: &SavedTask) -> Result<()> {
        let Plan::Drill(planned) = &saved.plan else { return Ok(()) };
        let noted = saved.notes.get(&NoteKey::Drill.to_string()).and_then(|it| serde_json::from_value(it.clone()).ok());
        let DrillRecord { caused_at, mut result, mut report } = noted.unwrap_or_else(|| DrillRecord {
            caused_at: None,
            result: DrillResult::Running,
            report: planned.accepted.clone(),
        });
        if result == DrillResult::Running && !copy.progress.is_running() {
            let failed = saved.steps.iter().position(|step| step.state == StepState::Failed);
            report.error =
                failed.map(|place| saved.results.get(&place).map_or_else(Text::default, |it| it.text.clone()));
            result = if failed.is_some() { DrillResult::Failed } else { DrillResult::Aborted };
        }
        let id = copy.id.clone();
        let user = copy.origin.clone();
        let at = clock::ms(saved.started);
        let ended_at = (result != DrillResult::Running).then(|| clock::ms(copy.received));
        let drill = Drill { id, cluster, user, at, caused_at, ended_at, result, report };
        self.add_drill(&drill).await?;
        let sql = "UPDATE drills SET caused_at = $3, ended_at = $4, result = $5, report = $6
                   WHERE id = $1 AND cluster_id = $2";
        let update = self.query(sql).bind(&drill.id).bind(cluster).bind(caused_at).bind(ended_at).bind(result.name());
        update.bind(to_json("drill", &drill.report)?).execute(&self.pool).await?;
        Ok(())
    }
}

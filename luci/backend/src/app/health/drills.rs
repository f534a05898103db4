//! Starts and aborts drills, and keeps their reports. Only an administrator's request starts one.

use management::health::Problem;
use model::sentence;
use procedures::{Plan, drills};

use crate::app::tasks::inputs::outline;
use crate::app::tasks::lifecycle::Start;
use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;
use crate::repo::health::drills::{Drill, DrillReport, DrillResult, DrillTarget};
use crate::repo::tasks::{Task, TaskState};

fn plan(accepted: DrillReport) -> Plan {
    drills::Drill { accepted }.into()
}

impl App {
    /// The problem that forbids every drill. An accepted risk is not a problem.
    pub async fn drill_obstacle(&self, cluster: &Cluster) -> Result<Option<Problem>, AppError> {
        let nodes: Vec<_> = self.repo.nodes_of(cluster.id).await?.into_iter().map(|node| node.name).collect();
        Ok(drills::obstacle(&self.health(cluster).await?.problems, &nodes).cloned())
    }

    /// Fails while the cluster has such a problem, or another drill.
    pub async fn check_drill_allowed(&self, cluster: &Cluster) -> Result<(), AppError> {
        self.refuse_duplicate(cluster, &plan(DrillReport::unpredicted(DrillTarget::Node("".into())))).await?;
        match self.drill_obstacle(cluster).await? {
            Some(first) => Err(AppError::Conflict(
                sentence!("solve this problem first: {problem}", problem = first.summary).into(),
            )),
            None => Ok(()),
        }
    }

    /// The prediction for a drill that could start now. Changes nothing.
    pub async fn plan_drill(&self, cluster: &Cluster, target: &DrillTarget) -> Result<DrillReport, AppError> {
        self.check_drill_allowed(cluster).await?;
        Ok(Box::pin(drills::predict(&self.reach(cluster), target)).await?)
    }

    /// Starts a drill; returns its ID. While another task has a node down, it is predicted when its turn comes.
    pub async fn begin_drill(
        &self,
        who: &Principal,
        cluster: &Cluster,
        target: &DrillTarget,
    ) -> Result<String, AppError> {
        let report = match self.plan_drill(cluster, target).await {
            Err(AppError::Conflict(_)) => DrillReport::unpredicted(target.clone()),
            result => result?,
        };
        let start = Start::new(plan(report), "start-drill", target.name(), "");
        self.refuse_duplicate(cluster, &start.plan).await?;
        self.admit(cluster, &start.plan).await?;
        let id = self.start(who, cluster, start).await?;
        self.drill_of(&self.stored_task(&id).await?).await?;
        Ok(id)
    }

    /// The drill of a task. It is created from the task, so that a crash cannot leave a drill without one.
    pub(crate) async fn drill_of(&self, task: &Task) -> Result<Drill, AppError> {
        if let (None, Some(Plan::Drill(planned)), Some(cluster)) =
            (self.repo.drill(&task.id).await?, outline(task), task.cluster_id)
        {
            let id = task.id.clone();
            let user = task.user_name.clone();
            let result = DrillResult::Running;
            let drill = Drill {
                id,
                cluster,
                user,
                at: task.at,
                caused_at: None,
                ended_at: None,
                result,
                report: planned.accepted,
            };
            self.repo.add_drill(&drill).await?;
        }
        self.repo.drill(&task.id).await?.ok_or_else(|| AppError::NoSuch { what: "drill", name: task.id.clone() })
    }

    /// A drill of this cluster.
    pub async fn drill(&self, cluster: &Cluster, id: &str) -> Result<Drill, AppError> {
        let drill = self.repo.drill(id).await?.filter(|drill| drill.cluster == cluster.id);
        drill.ok_or_else(|| AppError::NoSuch { what: "drill", name: id.to_owned() })
    }

    /// Ends a drill at once: luci causes no failure and moves no service any more. The cluster's recovery continues.
    pub async fn abort_drill(&self, who: &Principal, cluster: &Cluster, id: &str) -> Result<(), AppError> {
        let drill = self.drill(cluster, id).await?;
        if drill.ended_at.is_none() {
            self.own_task(id).await?;
        }
        if !self.repo.end_drill(id, DrillResult::Aborted).await? {
            return Err(AppError::Conflict("this drill has already ended".into()));
        }
        self.repo.set_task_state(id, TaskState::GivenUp).await?;
        self.touch(cluster.id);
        Ok(self.audit(who, Some(&cluster.name), "abort-drill", drill.report.target.name(), "", "done").await?)
    }
}

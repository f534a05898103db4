//! The panel of the overview with the problems of a cluster and its open tasks. Updated live.

use askama::Template;
use backend::app::Principal;
use backend::language::filters;
use backend::repo::tasks::{Task, TaskState};
use backend::watcher::Snapshot;
use management::health::Severity;

use crate::layout::header::told_work;
use crate::layout::problems::{ProblemView, one_per_service};
use crate::tasks::TaskLine;

/// The problems and the open tasks that the headline does not tell of.
#[derive(Debug, Template)]
#[template(path = "overview/trouble.html")]
pub struct TroublePanel {
    pub csrf: String,
    pub troubles: Vec<ProblemView>,
    /// The problems take one line: they are many, or only warnings beside an outage.
    pub is_folded: bool,
    pub tasks: Vec<TaskLine>,
}

impl TroublePanel {
    /// `tasks`: the open ones of this cluster.
    pub fn new(cluster: &str, snapshot: &Snapshot, tasks: &[Task], who: &Principal) -> Self {
        let health = snapshot.health();
        let leading = health.leading();
        let apart = one_per_service(leading.into_iter().chain(health.others())).skip(usize::from(leading.is_some()));
        let troubles: Vec<ProblemView> =
            apart.map(|it| ProblemView::new(cluster, it.clone(), snapshot, who).with_related(&health)).collect();
        let is_outage = health.severity() == Some(Severity::Error);
        let only_warnings = troubles.first().is_some_and(|first| first.problem.severity == Severity::Warning);
        let told = told_work(&health).map(|work| &work.task);
        let is_shown = |task: &&Task| Some(&task.id) != told && (!is_outage || task.state == TaskState::Running);
        Self {
            csrf: who.csrf().to_owned(),
            is_folded: troubles.len() > 2 || (is_outage && only_warnings),
            troubles,
            tasks: tasks.iter().filter(is_shown).map(|task| TaskLine::new(task, Some(cluster))).collect(),
        }
    }
}

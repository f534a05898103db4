//! The question that undoes what a canceled task has left behind.

use backend::app::tasks::inputs::{Input, input};
use backend::app::{App, AppError};
use backend::repo::clusters::Cluster;
use backend::repo::tasks::StepState;
use procedures::Plan;
use procedures::clusters::leave;

use crate::http::layout::page::at;
use crate::http::nodes::panels::node_address;
use crate::http::services::panels::service_address;

/// The address of that question; `None` if the task has left nothing that one action removes.
pub(super) async fn undo_page(app: &App, cluster: &Cluster, id: &str) -> Result<Option<String>, AppError> {
    let (Some(task), Some(conf)) = (app.repo.task(id).await?, app.known_conf(cluster.id).await?) else {
        return Ok(None);
    };
    let steps = app.repo.steps(id).await?;
    let is_done = |name: &str| steps.iter().any(|step| step.step == name && step.state == StepState::Done);
    let service = match input(&task)? {
        Input::CreateCluster { .. } => return Ok(Some(at(cluster, "/destroy"))),
        // luci keeps the record only of a node that the configuration names.
        Input::AddNode { node } => {
            let node = app.repo.node(node).await?;
            return Ok(node.map(|node| format!("{}/delete", node_address(cluster, node.name.as_str()))));
        }
        Input::DeleteNode { name, .. } if conf.node(&name).is_some() && is_done(leave::Step::Leave.name()) => {
            return Ok(Some(format!("{}/join", node_address(cluster, name.as_str()))));
        }
        Input::Procedure { plan: Plan::Template(creation) } => creation.service.name.clone(),
        Input::Procedure { plan: Plan::Database(database) } => database.creation.service.name.clone(),
        Input::Procedure { plan: Plan::Application(application) } => application.service.name.clone(),
        _ => return Ok(None),
    };
    let is_saved = conf.service(&service).is_some() && is_done(procedures::templates::Step::Save.name());
    Ok(is_saved.then(|| format!("{}/delete", service_address(cluster, service.as_str()))))
}

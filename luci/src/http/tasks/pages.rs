//! Tasks: the list, and a single task with its buttons.

use super::undo::undo_page;
use crate::http::layout::confirmation::outdated;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Redirect};
use backend::app::{App, AppError, Principal};
use backend::ids::NodeRow;
use backend::repo::nodes::NewNode;
use backend::repo::tasks::TaskKind;
use views::tasks::{TaskPage, TasksPage};

use super::panels::{cluster_of, task_panel, task_shell, tasks_panel};
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, at, go, render, shell};
use crate::http::session::PostedForm;

pub(in crate::http) async fn task_list(State(app): State<App>, who: Principal) -> Page {
    let tasks = tasks_panel(&app, &who).await?;
    let shell = shell(&app, who, "Tasks", "tasks").await?;
    render(&TasksPage { shell, tasks })
}

pub(in crate::http) async fn task(State(app): State<App>, who: Principal, Path(id): Path<String>) -> Page {
    let panel = task_panel(&app, &who, &id).await?;
    if let (TaskKind::Drill, Some(cluster)) = (panel.kind, &panel.cluster) {
        return Ok(Redirect::to(&format!("/clusters/{}/drills/{id}", backend::url::part(cluster))).into_response());
    }
    let mut shell = task_shell(&app, who, &id, panel.title.clone()).await?;
    shell.live = Some(format!("/tasks/{id}/events-stream"));
    render(&TaskPage { shell, task: panel })
}

pub(in crate::http) async fn confirm_task(
    State(app): State<App>,
    Path(id): Path<String>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    // Another administrator may have corrected an address, which brings another fingerprint.
    if let Some(error) = outdated(&task_panel(&app, &who, &id).await?.digest(), &fields) {
        return go(&app, &who, &format!("/tasks/{id}"), "bad", error).await;
    }
    app.confirm_task(&who, &id).await?;
    Ok(Redirect::to(&format!("/tasks/{id}")).into_response())
}

/// The names and addresses in the retry form.
fn corrections(fields: &Fields, rows: &[(usize, NodeRow)]) -> Result<Vec<(NodeRow, NewNode)>, AppError> {
    let mut corrections = Vec::new();
    for (place, row) in rows {
        let Some(name) = fields.optional(&format!("node-{place}-name")) else { continue };
        let host = fields.optional(&format!("node-{place}-host")).unwrap_or_else(|| name.clone());
        let port = fields.number(&format!("node-{place}-port"), "the port")?.unwrap_or(management::wire::api::PORT);
        corrections.push((*row, NewNode { name: name.into(), host, port }));
    }
    Ok(corrections)
}

pub(in crate::http) async fn retry_task(
    State(app): State<App>,
    Path(id): Path<String>,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let rows: Vec<(usize, NodeRow)> = fields
        .prefixed("row-")
        .into_iter()
        .filter_map(|(place, row)| Some((place.parse().ok()?, NodeRow(row.parse().ok()?))))
        .collect();
    // If that option is selected, the first password is used for all nodes.
    let given = || rows.iter().find_map(|(place, _)| fields.pair_secret(*place));
    let same = if fields.checked("same-secret") { given() } else { None };
    let secrets = rows
        .iter()
        .filter_map(|(place, row)| Some((*row, fields.pair_secret(*place).or_else(|| same.clone())?)))
        .collect();
    let corrected = async { app.correct_nodes(&who, &id, corrections(&fields, &rows)?).await }.await;
    if let Err(error @ AppError::Invalid { .. }) = &corrected {
        return go(&app, &who, &format!("/tasks/{id}"), "bad", error.text()).await;
    }
    corrected?;
    app.retry_task(&who, &id, secrets).await?;
    Ok(Redirect::to(&format!("/tasks/{id}")).into_response())
}

pub(in crate::http) async fn give_up_task(
    State(app): State<App>,
    Path(id): Path<String>,
    PostedForm { who, .. }: PostedForm,
) -> Page {
    app.give_up_task(&who, &id).await?;
    let cluster = cluster_of(&app, &id).await?;
    if let Some(cluster) = &cluster
        && let Some(to) = undo_page(&app, cluster, &id).await?
    {
        return go(&app, &who, &to, "warn", "Task canceled. To undo what it has already done, continue here.").await;
    }
    let to = cluster.map_or_else(|| "/clusters".to_owned(), |cluster| at(&cluster, ""));
    go(&app, &who, &to, "warn", "Task canceled. Completed steps were not undone.").await
}

pub(in crate::http) async fn hand_back(
    State(app): State<App>,
    Path(id): Path<String>,
    PostedForm { who, .. }: PostedForm,
) -> Page {
    Ok(Redirect::to(&format!("/tasks/{}", app.hand_back(&who, &id).await?)).into_response())
}

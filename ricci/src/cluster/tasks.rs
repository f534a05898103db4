//! Keeps the copies of the tasks of `ccs` (`calls::tasks`), one file each. ricci runs no steps itself:
//! on request, it starts `ccs --retry`.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use axum::Json;
use axum::extract::{self, Extension, State};
use axum::http::StatusCode;
use calls::tasks::{Progress, TaskCopy, is_id};
use machine::atomic_files::{self, FileError};
use machine::process::detach::{self, Start};
use management::wire::api::ProblemCode;
use model::ids::Time;

use crate::app::App;
use crate::clock::now_ms;
use crate::http::caller::Manager;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

/// The number of ended tasks that a node keeps, and that of the others.
const KEPT_MAX: usize = 20;

fn folder(app: &App) -> PathBuf {
    app.options.state_dir.join("tasks")
}

/// A damaged file counts as missing: the other nodes have copies.
fn read_file(path: &Path) -> Option<TaskCopy> {
    serde_json::from_slice(&atomic_files::read(path).ok()??).ok()
}

fn outline(copy: TaskCopy) -> TaskCopy {
    TaskCopy { saved: String::new(), ..copy.at(Time(now_ms())) }
}

/// Newest first.
fn read_all(folder: &Path) -> Vec<TaskCopy> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let entries = entries.filter(|entry| entry.file_name().to_str().is_some_and(is_id));
    let mut all = Vec::from_iter(entries.filter_map(|entry| read_file(&entry.path())).map(outline));
    all.sort_by_key(|copy| std::cmp::Reverse(copy.received));
    all
}

fn store(folder: &Path, new: TaskCopy) -> Result<TaskCopy, FileError> {
    let path = folder.join(&new.id);
    let kept = match read_file(&path) {
        Some(known) => known.merge(new),
        None => {
            atomic_files::create_folder(folder, 0o700)?;
            let (ended, open): (Vec<_>, Vec<_>) = read_all(folder).into_iter().partition(|it| it.progress.has_ended());
            for old in [ended, open].iter().flat_map(|some| some.iter().skip(KEPT_MAX)) {
                atomic_files::remove(&folder.join(&old.id))?;
            }
            new
        }
    };
    atomic_files::write_atomic(&path, serde_json::json!(kept).to_string().as_bytes(), 0o600)?;
    Ok(outline(kept))
}

pub(crate) async fn list(State(app): State<Arc<App>>) -> Json<Vec<TaskCopy>> {
    Json(atomic_files::off_loop(move || read_all(&folder(&app))).await)
}

pub(crate) async fn read(
    State(app): State<Arc<App>>,
    extract::Path(id): extract::Path<String>,
) -> Result<Json<TaskCopy>, ApiError> {
    let path = is_id(&id).then(|| folder(&app).join(id));
    let copy = atomic_files::off_loop(move || read_file(&path?)).await;
    let copy = copy.ok_or_else(|| ApiError::new(ProblemCode::NotFound, "this node has no such task"))?;
    Ok(Json(copy.at(Time(now_ms()))))
}

pub(crate) async fn keep(
    State(app): State<Arc<App>>,
    JsonBody(copy): JsonBody<TaskCopy>,
) -> Result<Json<TaskCopy>, ApiError> {
    if !is_id(&copy.id) {
        return Err(ApiError::bad_request("the ID of a task has 1 to 32 letters and digits"));
    }
    let _one_at_a_time = app.keeping_task.lock().await;
    let folder = folder(&app);
    let kept = atomic_files::off_loop(move || store(&folder, TaskCopy { received: Time(now_ms()), ..copy })).await?;
    super::task_marks::publish(&app, Vec::from_iter(app.claims.mark_of_stopped(&kept)));
    Ok(Json(kept))
}

/// Takes over a task from a `ccs` whose own machine is about to reboot.
pub(crate) async fn continue_here(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
    id: extract::Path<String>,
) -> Result<StatusCode, ApiError> {
    let Json(TaskCopy { id, progress, .. }) = read(State(Arc::clone(&app)), id).await?;
    if progress != Progress::Interrupted {
        return Err(ApiError::refused("only an interrupted task can be continued"));
    }
    tracing::info!(origin = %manager, task = id, "continuing a task of ccs");
    let start = move || {
        let home = app.options.state_dir.display().to_string();
        detach::start(&Start {
            program: &machine::process::installed_program("ccs"),
            arguments: &["--retry", &id],
            // With a user of its own, root's commands on this node treat it like a program on another machine.
            environment: &[("HOME", &home), ("SUDO_USER", ""), ("LOGNAME", "ricci")],
            pid_file: &app.options.run_dir.join("task.pid"),
            log_file: &app.options.log_dir.join("tasks.log"),
        })
    };
    atomic_files::off_loop(start).await?;
    Ok(StatusCode::ACCEPTED)
}

/// The node leaves its cluster.
pub(crate) async fn forget(app: &App) -> Result<(), ApiError> {
    let folder = folder(app);
    Ok(atomic_files::off_loop(move || atomic_files::remove_all(&folder)).await?)
}

//! Takes up what was under way when luci stopped, and starts the background work.

use crate::app::App;
use crate::repo::RepoError;
use crate::{history, tasks};

/// Starts watching all clusters, and resumes unfinished requests and tasks.
pub async fn resume(app: &App) -> Result<(), RepoError> {
    for cluster in app.repo.clusters().await? {
        app.watchers.start(cluster.id).await?;
        if let Err(error) = Box::pin(app.refresh_health(&cluster)).await {
            tracing::warn!(cluster = cluster.name, error = model::chain(&error), "cannot read the stored problems");
        }
    }
    start_background_work(app);
    for request in app.repo.open_requests().await? {
        app.carry_on(request);
    }
    for task in app.repo.running_tasks().await? {
        app.woken.wake(task.id);
    }
    Ok(())
}

/// Not async, so that the procedures are compiled in this crate. A future is compiled in the crate that awaits it.
fn start_background_work(app: &App) {
    app.background.spawn("history", history::run(app.clone()));
    app.background.spawn("notifications", tasks::deliver::run(app.clone()));
    app.background.spawn("problems", tasks::deliver::problems::run(app.clone()));
    app.background.spawn("heartbeat", tasks::deliver::heartbeat::run(app.clone()));
    app.background.spawn("checks", tasks::checks::run(app.clone()));
    app.background.spawn("tasks", tasks::drive_woken(app.clone()));
}

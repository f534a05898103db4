//! Removes what this node has of its cluster when it leaves for good: configuration, keys, secrets and tasks.

use machine::atomic_files;
use management::wire::api::ProblemCode;
use model::ids::ConfDigest;
use node::conf::store;
use node::corosync::addresses;
use node::fencing::device_addresses::FenceAddresses;
use rgmanager::resources::without_cluster;

use super::app::App;
use super::host::{Daemon, Host};
use super::{legacy, rebuild};
use crate::auth::pins;
use crate::cluster::conf::{on_disk, refuse_while_running};
use crate::cluster::{corosync_key, tasks, witness};
use crate::http::problem::ApiError;

/// Removes this node from its cluster permanently: deletes the configuration and key, and disables the start at boot.
pub(super) async fn leave(app: &App, who: &str) -> Result<(), ApiError> {
    let _one_at_a_time = app.changing_files.lock().await;
    erase(app, who).await
}

/// Like `leave`, unless cluster.conf has been replaced: the node may have been added again.
pub(super) async fn leave_if_unchanged(app: &App, who: &str, digest: &ConfDigest) -> Result<(), ApiError> {
    let _one_at_a_time = app.changing_files.lock().await;
    if on_disk(app).await?.is_some_and(|conf| conf.digest == *digest) { erase(app, who).await } else { Ok(()) }
}

async fn erase(app: &App, who: &str) -> Result<(), ApiError> {
    refuse_while_running(app, "stop it on this node before you remove the node").await?;
    let corosync = app.host.state(Daemon::Corosync).await.map_err(|error| ApiError::internal(&error))?;
    if corosync.running {
        let text = "corosync is still running on this node; stop the cluster on this node before you remove the node";
        return Err(ApiError::new(ProblemCode::ClusterRunning, text));
    }
    app.host.set_enabled(false).await.map_err(|error| ApiError::internal(&error))?;
    witness::forget(app, who).await?;
    tasks::forget(app).await?;
    if matches!(app.host, Host::Systemd(_)) {
        super::storage::remove_sbd().await?;
        without_cluster::remove_guards().await;
    }
    // Delete cluster.conf last. While it exists, the node belongs to the cluster and the request can be retried.
    let of_rgmanager = &app.options.cluster_state_dir;
    let [new_key, draft] = legacy::new_cluster(app);
    let all = [
        of_rgmanager.join("conf"),
        of_rgmanager.join(store::INTENTS),
        of_rgmanager.join("failed-runs.json"),
        of_rgmanager.join("served.json"),
        of_rgmanager.join("alive.json"),
        corosync_key::path(app),
        app.options.state_dir.join("take-over"),
        app.options.state_dir.join(pins::REVOKED),
        rebuild::path(app),
        new_key,
        draft,
        app.secrets.folder().to_owned(),
        app.options.conf.with_file_name("fence_xvm.key"),
        addresses::path(&app.options.corosync_dir),
        FenceAddresses::in_folder(&app.options.corosync_dir).path().to_owned(),
        app.options.corosync_dir.join("corosync.conf"),
        app.options.conf.clone(),
    ];
    atomic_files::off_loop(move || all.iter().try_for_each(|path| atomic_files::remove_all(path))).await?;
    tracing::info!(who, "this node was removed from its cluster");
    Ok(())
}

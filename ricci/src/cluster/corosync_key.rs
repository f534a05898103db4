//! The corosync encryption key: generated once per cluster on one node, copied to the others by the manager over pinned
//! channels. Never logged, never world-readable. A running corosync keeps the key it started with, so the file is not
//! replaced while it runs.

use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use machine::atomic_files;
use management::wire::api::{CorosyncKey, ProblemCode};
use model::sentence;

use super::other_cluster;
use crate::app::App;
use crate::auth::tls;
use crate::host::Daemon;
use crate::http::problem::ApiError;

/// The default key size of `corosync-keygen`.
const MADE_BYTES: usize = 256;
/// Key sizes that corosync accepts (from 1024 bits to the size of its buffer).
pub(super) const BYTES: std::ops::RangeInclusive<usize> = 128..=4096;

pub(crate) fn path(app: &App) -> PathBuf {
    app.options.corosync_dir.join("authkey")
}

/// The key of this node.
pub(crate) async fn read(app: &App) -> Result<Option<CorosyncKey>, ApiError> {
    let path = path(app);
    let bytes = atomic_files::off_loop(move || atomic_files::read(&path)).await?;
    Ok(bytes.map(|bytes| CorosyncKey { key_base64: STANDARD.encode(bytes) }))
}

/// The key of this node, generated if there is none.
pub(crate) async fn make(app: &App, who: &str) -> Result<CorosyncKey, ApiError> {
    let _one_at_a_time = app.changing_files.lock().await;
    // The key of another cluster must not be handed to the nodes of this one.
    other_cluster::make_room(app, who).await?;
    if let Some(key) = read(app).await? {
        return Ok(key);
    }
    let mut bytes = vec![0; MADE_BYTES];
    if !tls::fill_random(&mut bytes) {
        return Err(ApiError::new(ProblemCode::Internal, "cannot generate a key: no random data from the system"));
    }
    let key_base64 = STANDARD.encode(&bytes);
    write(app, bytes).await?;
    tracing::info!(who, "corosync key created");
    Ok(CorosyncKey { key_base64 })
}

/// Stores the key that another node of the cluster generated.
pub(crate) async fn put(app: &App, who: &str, key: &CorosyncKey) -> Result<(), ApiError> {
    let bytes =
        STANDARD.decode(key.key_base64.trim()).ok().filter(|bytes| BYTES.contains(&bytes.len())).ok_or_else(|| {
            ApiError::bad_request("a corosync key has 128 to 4096 bytes, encoded as base64; nothing was saved")
        })?;
    let _one_at_a_time = app.changing_files.lock().await;
    other_cluster::make_room(app, who).await?;
    let path = path(app);
    let present = atomic_files::off_loop(move || atomic_files::read(&path)).await?;
    if present.as_ref() == Some(&bytes) {
        return Ok(());
    }
    let state = app.host.state(Daemon::Corosync).await.map_err(|error| ApiError::internal(&error))?;
    if state.running {
        return Err(ApiError::new(
            ProblemCode::ClusterRunning,
            sentence!(
                "The cluster is running on {hostname} with a different corosync key. Stop the cluster \
                     software on that node first, then try again",
                hostname = app.hostname
            ),
        ));
    }
    write(app, bytes).await?;
    tracing::info!(who, replaced = present.is_some(), "corosync key stored");
    Ok(())
}

async fn write(app: &App, bytes: Vec<u8>) -> Result<(), ApiError> {
    let folder = app.options.corosync_dir.clone();
    let path = path(app);
    atomic_files::off_loop(move || {
        atomic_files::create_folder(&folder, 0o755)?;
        atomic_files::write_atomic(&path, &bytes, 0o400)
    })
    .await?;
    Ok(())
}

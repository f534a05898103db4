//! The key with which `fence_xvm` authenticates to the VM host. Like the corosync key, it is generated once on one node
//! and copied to the others by the manager. Otherwise only its fingerprint is exposed.

use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use machine::atomic_files;
use management::wire::api::{FenceKey, MakeFenceKey, ProblemCode};
use sha2::{Digest as _, Sha256};

use crate::app::App;
use crate::auth::tls;
use crate::http::problem::ApiError;

/// The maximum that fence_virtd reads.
const BYTES_MAX: usize = 4096;
/// Shorter keys can be guessed.
const BYTES_MIN: usize = 32;

/// Where fence_xvm looks for it (/etc/cluster/fence_xvm.key), beside cluster.conf.
fn path(app: &App) -> PathBuf {
    app.options.conf.with_file_name("fence_xvm.key")
}

async fn bytes(app: &App) -> Result<Option<Vec<u8>>, ApiError> {
    let path = path(app);
    Ok(atomic_files::off_loop(move || atomic_files::read(&path)).await?)
}

/// SHA-256 of the file, as `sha256sum` prints it; `None` if there is no key.
pub(crate) async fn fingerprint(app: &App) -> Result<Option<String>, ApiError> {
    let bytes = bytes(app).await?;
    Ok(bytes.map(|bytes| Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()))
}

pub(crate) async fn read(app: &App, who: &str) -> Result<FenceKey, ApiError> {
    let bytes = bytes(app).await?;
    let bytes = bytes.ok_or_else(|| ApiError::new(ProblemCode::NotFound, "this node has no fence_xvm key yet"))?;
    tracing::info!(who, "fence_xvm key sent to a manager, for another node");
    Ok(FenceKey { key_base64: STANDARD.encode(bytes) })
}

/// Generates a key if there is none or a new one is requested.
pub(crate) async fn make(app: &App, who: &str, make: &MakeFenceKey) -> Result<FenceKey, ApiError> {
    let _one_at_a_time = app.changing_files.lock().await;
    if let Some(present) = bytes(app).await?.filter(|_| !make.replace) {
        return Ok(FenceKey { key_base64: STANDARD.encode(present) });
    }
    let mut bytes = vec![0; BYTES_MAX];
    if !tls::fill_random(&mut bytes) {
        return Err(ApiError::new(ProblemCode::Internal, "cannot generate a key: no random data from the system"));
    }
    let key_base64 = STANDARD.encode(&bytes);
    write(app, bytes).await?;
    tracing::info!(who, replace = make.replace, "fence_xvm key created");
    Ok(FenceKey { key_base64 })
}

/// Stores the key that another node generated; fence_xvm reads it at each call, so nothing has to be stopped.
pub(crate) async fn put(app: &App, who: &str, key: &FenceKey) -> Result<(), ApiError> {
    let bytes = STANDARD.decode(key.key_base64.trim()).ok();
    let bytes = bytes.filter(|bytes| (BYTES_MIN..=BYTES_MAX).contains(&bytes.len())).ok_or_else(|| {
        ApiError::bad_request(format!(
            "a fence_xvm key has {BYTES_MIN} to {BYTES_MAX} bytes, encoded as base64; nothing was saved"
        ))
    })?;
    let _one_at_a_time = app.changing_files.lock().await;
    write(app, bytes).await?;
    tracing::info!(who, "fence_xvm key saved");
    Ok(())
}

async fn write(app: &App, bytes: Vec<u8>) -> Result<(), ApiError> {
    let path = path(app);
    atomic_files::off_loop(move || {
        atomic_files::create_folder(path.parent().unwrap_or(std::path::Path::new("/")), 0o755)?;
        atomic_files::write_atomic(&path, &bytes, 0o600)
    })
    .await?;
    Ok(())
}

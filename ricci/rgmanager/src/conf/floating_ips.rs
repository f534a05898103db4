//! Publishes the floating IP addresses of the active configuration (`model::floating_ips`).

use std::path::PathBuf;
use std::sync::Arc;

use machine::atomic_files::{off_loop, write_atomic};
use model::conf::types::Conf;
use tokio::sync::watch;

/// Runs until the driver ends.
pub(crate) async fn publish(path: PathBuf, mut confs: watch::Receiver<Option<Arc<Conf>>>) {
    confs.mark_changed();
    while confs.changed().await.is_ok() {
        let Some(conf) = confs.borrow().clone() else { continue };
        let path = path.clone();
        let write = move || write_atomic(&path, model::floating_ips::render(&conf).as_bytes(), 0o644);
        if let Err(error) = off_loop(write).await {
            tracing::warn!("{}; ricci and luci may answer on floating IP addresses", model::chain(&error));
        }
    }
}

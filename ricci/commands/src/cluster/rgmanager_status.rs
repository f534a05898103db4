//! Queries the cluster status for commands that only display it.

use std::time::Duration;

use model::control_socket::{Reply, SocketRequest};
use model::status::ClusterStatus;

use super::client::ask_once;

/// Returns the status or an error message.
pub(crate) fn ask(limit: Duration) -> Result<ClusterStatus, String> {
    match ask_once(&SocketRequest::Status, limit) {
        Ok(Reply::Status { status }) => Ok(*status),
        Ok(Reply::Error { text }) => Err(text),
        Ok(Reply::PermissionDenied) => Err("Permission denied; run this command as root".into()),
        Ok(_) => {
            Err("unexpected response from rgmanager; check that rgmanager and this command have the same version"
                .into())
        }
        Err(error) => Err(model::chain(&error)),
    }
}

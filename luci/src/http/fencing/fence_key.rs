//! The fence_xvm key, on the device's page and in the API: create it, copy it to the nodes, and download it for the
//! virtual machine host.

use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse as _;
use backend::app::App;
use backend::app::fencing::fence_key::missed;
use backend::repo::clusters::Cluster;
use backend::url::part;
use model::sentence;

use super::fence_key_panel::AGENT;
use crate::http::layout::page::{Page, at, go};
use crate::http::session::PostedForm;

/// File name of the key on the nodes and the host.
const FILE: &str = "fence_xvm.key";

/// Creates a key, or replaces the existing one, and copies it to all nodes.
pub(in crate::http) async fn send_fence_key(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let sent = app.send_fence_key(&who, &cluster, fields.checked("replace")).await?;
    let device = fields.text("device");
    let back = match device.is_empty() {
        true => at(&cluster, &format!("/add-fence-device?agent={AGENT}")),
        false => at(&cluster, &format!("/fence-devices/{}", part(device))),
    };
    if missed(&sent).is_empty() {
        return go(
            &app,
            &who,
            &back,
            "ok",
            "The fence_xvm key is on all nodes; copy it to the virtual machine host as well",
        )
        .await;
    }
    let problems: Vec<&str> = sent.iter().filter_map(|one| one.problem.as_deref()).collect();
    let text = sentence!(
        "Cannot copy the fence_xvm key to {nodes}: {problems}",
        nodes = missed(&sent),
        problems = problems.join("; ")
    );
    go(&app, &who, &back, "warn", text).await
}

/// Downloads the key for the host. Uses POST, so that a link alone cannot download it.
pub(in crate::http) async fn download_fence_key(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields: _ }: PostedForm,
) -> Page {
    let key = app.fence_key_for_host(&who, &cluster).await?;
    let kind = (header::CONTENT_TYPE, "application/octet-stream".to_owned());
    let name = (header::CONTENT_DISPOSITION, format!("attachment; filename={FILE}"));
    Ok(([kind, name], key).into_response())
}

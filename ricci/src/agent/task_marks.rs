//! Shows the cluster which tasks hold a lease on this node (`shared::task_marks`).

use std::sync::Arc;

use shared::attributes::AttributeChange;

use super::app::App;

/// A lease neither needs nor waits for rgmanager, and the other nodes write the same marks.
pub(super) fn publish(app: &Arc<App>, changes: Vec<AttributeChange>) {
    let app = Arc::clone(app);
    tokio::spawn(async move {
        let _in_order = app.claims.publishing.lock().await;
        drop(super::survival::set_attributes(&app, changes).await);
    });
}

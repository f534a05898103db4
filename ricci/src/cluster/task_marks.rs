//! Shows the cluster which tasks hold a lease on this node (`model::status::task_marks`).

use std::sync::Arc;

use model::attributes::AttributeChange;

use crate::app::App;

/// A lease neither needs nor waits for rgmanager, and the other nodes write the same marks.
pub(crate) fn publish(app: &Arc<App>, changes: Vec<AttributeChange>) {
    let app = Arc::clone(app);
    tokio::spawn(async move {
        let _in_order = app.claims.publishing.lock().await;
        drop(super::survival::set_attributes(&app, changes).await);
    });
}

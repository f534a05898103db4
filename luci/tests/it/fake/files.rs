//! The files of the fake nodes. They differ in one file, and have two versions.

use axum::routing::{get, post};
use axum::{Json, Router};
use serde_json::json;

use super::Server;

const SITE: &str = "/etc/apache2/sites-available/<b>shop.conf";

pub(super) fn routes() -> Router<Server> {
    let version = |id: &str, node: &str, was_replaced: bool| json!({"id": id, "node": node, "at": 1_790_000_000_000_u64, "changed": [SITE], "changed_count": 1, "was_replaced": was_replaced});
    let versions = [version("1-5c01d2aa", "node1", false), version("0-91be07f3", "node2", true)];
    Router::new()
        .route(calls::PROPOSE_FILES.spec.path, post(Json(json!({"paths": ["/etc/apache2"], "except": []}))))
        .route(calls::COMPARE_FILES.spec.path, post(Json(json!({"replaced": [SITE], "different": [SITE]}))))
        .route(calls::FILES_STEP.spec.path, post(Json(json!({"text": "done"}))))
        .route(calls::FILE_HISTORY.spec.path, get(Json(json!({"current": "1-5c01d2aa", "versions": versions}))))
}

//! The demo with simulated nodes shows a working cluster, and is marked as simulated.

use axum::body::{Body, to_bytes};
use axum::http::Request;
use backend::repo::accounts::users::Role;
use tower::ServiceExt as _;

use crate::simulated_demo::{add_cluster, router};
use crate::support::console::TestApp;

#[tokio::test]
async fn simulated_demo_is_healthy_and_marked() {
    let luci = TestApp::new().await;
    add_cluster(&luci.app, &luci.state_dir()).await.unwrap();
    let mut browser = luci.login("admin", Role::Administrator).await;
    browser.wait_for("/clusters/simulated", "All 5 services are running").await;
    let cluster = browser.get("/api/v1/clusters/simulated/services").await.body;
    assert_eq!(cluster.matches("\"state\":\"passed\"").count(), 5, "{cluster}");

    let request = Request::get("/login").header("host", "luci.test").body(Body::empty()).unwrap();
    let page = router(luci.app.clone()).oneshot(request).await.unwrap().into_body();
    let page = String::from_utf8(to_bytes(page, usize::MAX).await.unwrap().to_vec()).unwrap();
    assert!(page.contains("Simulated nodes.") && page.trim_end().ends_with("</html>"), "{page}");
}

//! Availability: the page, the file, the API and the metrics all report an outage consistently.

use crate::fake::Fake;
use crate::support::stage::stage;
use axum::http::StatusCode;
use serde_json::Value;

/// Value of a metric without its labels.
fn metric(text: &str, name: &str) -> f64 {
    let line = text.lines().find(|line| line.starts_with(name)).expect(name);
    line.rsplit(' ').next().and_then(|value| value.parse().ok()).expect(line)
}

#[tokio::test]
async fn outage_counts_the_same_in_the_page_the_file_the_api_and_the_metrics() {
    let mut stage = stage(Fake::new(), &["node1", "node2"]).await;
    stage.add_service("web").await;
    let order = "/clusters/alpha/services/service:web/request";
    stage.done("/clusters/alpha/services/service:web", order, &[("verb", "enable"), ("node", "")]).await;
    let page = "/clusters/alpha/availability";
    stage.browser.wait_for(page, "availability-service:web").await;
    stage.fake.change(|world| world.failover("web"));
    stage.browser.wait_for("/api/v1/clusters/alpha/availability", "\"kind\":\"unplanned\"").await;

    let answer = stage.browser.get("/api/v1/clusters/alpha/availability?days=1").await;
    let told: Value = serde_json::from_str(&answer.body).expect("JSON");
    let outages: Vec<&Value> =
        told["downtimes"].as_array().expect("a list").iter().filter(|one| one["kind"] == "unplanned").collect();
    assert_eq!(outages.len(), 1, "{told}");
    let ms = |name: &str| outages[0][name].as_f64().expect(name);
    let metrics = stage.browser.get("/metrics").await.body;
    let seconds = metric(&metrics, "ha_service_last_outage_seconds");
    assert!(((ms("until_at") - ms("from_at")) / 1000.0 - seconds).abs() < 0.001, "{told}, {seconds} s");

    let of_service = stage.browser.get("/clusters/alpha/services/service:web").await.text();
    assert!(of_service.contains("Last outage: ") && !of_service.contains("30 days: 100 %"), "{of_service}");

    let counted = told["services"]["service:web"]["unplanned_ms"].as_i64().expect("a number");
    assert!(counted > 0 && told["cluster"]["unplanned_ms"] == counted, "{told}");
    let file = stage.browser.get("/clusters/alpha/availability/file").await;
    let text = format!("{}.{:03}", counted / 1000, counted % 1000);
    assert!(file.body.lines().any(|line| line.contains("\"service:web\"") && line.contains(&text)), "{}", file.body);
    let answer = stage.browser.get("/api/v1/clusters/alpha/availability?days=0").await;
    assert_eq!(answer.status, StatusCode::UNPROCESSABLE_ENTITY, "{}", answer.body);
}

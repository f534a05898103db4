//! A node's report on its disk space, clock, certificate and links.

use std::time::{SystemTime, UNIX_EPOCH};

use management::wire::api::{NodeHealth, path};
use reqwest::StatusCode;

use model::control_socket::Reply;

use crate::support::{FakeRgmanager, Manager, Node, empty_status};

#[tokio::test]
async fn node_reports_disks_clock_and_certificate_expiry() {
    let node = Node::start();
    let manager = node.paired().await;
    let health: NodeHealth = manager.get(&node, path::HEALTH).await.json().await.unwrap();
    let now_ms = u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis()).unwrap();
    assert!(now_ms.abs_diff(health.at_ms) < 60_000, "{health:?}");
    let paths: Vec<&String> = health.disks.iter().flat_map(|disk| &disk.paths).collect();
    let state = node.path("cluster").display().to_string();
    assert!(paths.len() == 3 && paths.contains(&&state) && paths.contains(&&"/".to_owned()), "{paths:?}");
    assert!(health.disks.iter().all(|disk| disk.size_bytes >= disk.free_bytes && disk.size_bytes > 0), "{health:?}");
    // Generated at the first start and valid for ten years.
    let years = (health.certificates[0].ends_at_ms - now_ms) / (365 * 24 * 3600 * 1000);
    assert_eq!(years, 9, "{health:?}");
    assert_eq!(health.links, None, "corosync does not run here");
    assert_eq!(Manager::new().get(&node, path::HEALTH).await.status(), StatusCode::UNAUTHORIZED);
}

/// Looks up a sample in the metrics text by name and labels.
fn value<'a>(text: &'a str, sample: &str) -> &'a str {
    let line = text.lines().find_map(|line| line.strip_prefix(sample)?.strip_prefix(' '));
    line.unwrap_or_else(|| panic!("{sample} is missing in:\n{text}"))
}

#[tokio::test]
async fn monitoring_system_reads_metrics_and_nothing_else() {
    let node = Node::start();
    let prometheus = Manager::new();
    assert_eq!(prometheus.get(&node, path::METRICS).await.status(), StatusCode::UNAUTHORIZED);
    std::fs::create_dir_all(node.path("etc")).unwrap();
    std::fs::write(node.path("etc/cluster.conf"), include_str!("three_nodes.conf")).unwrap();
    std::fs::write(node.path("etc/monitoring.pem"), prometheus.certificate_pem()).unwrap();
    let text = prometheus.get(&node, path::METRICS).await.text().await.unwrap();
    // The cluster state is unknown, but the metrics are still present.
    assert_eq!(value(&text, "ricci_quorate"), "NaN");
    assert_eq!(value(&text, r#"ricci_node_state{node="n1",state="unknown"}"#), "1");
    assert_eq!(value(&text, r#"ricci_links_connected{node="n2"}"#), "NaN");
    assert_eq!(value(&text, r#"ricci_daemon_running{daemon="corosync"}"#), "0");
    let free: f64 = value(&text, r#"ricci_disk_free_bytes{path="/"}"#).parse().unwrap();
    assert!(free > 0.0 && text.ends_with("# EOF\n"));
    for closed in [path::NODE, path::HEALTH, path::COROSYNC_KEY, path::CONF, path::STATUS] {
        assert_eq!(prometheus.get(&node, closed).await.status(), StatusCode::UNAUTHORIZED, "{closed}");
    }

    let status = empty_status();
    let _rgmanager = FakeRgmanager::listen(&node, move |_| vec![Reply::Status { status: Box::new(status.clone()) }]);
    let text = node.paired().await.get(&node, path::METRICS).await.text().await.unwrap();
    assert_eq!(value(&text, "ricci_quorate"), "0");
}

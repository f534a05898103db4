//! Tests of `luci::metrics`.

use std::collections::BTreeSet;
use std::sync::Arc;

use backend::app::health::checks::Checks;
use backend::watcher::Snapshot;
use backend::watcher::StreamState;
use luci::metrics::{MetricsInput, render};

const CONF: &str = r#"<cluster name="alpha" config_version="1"><clusternodes><clusternode name="node1" nodeid="1"/>
    </clusternodes><rm><service name="web&quot;"/></rm></cluster>"#;

#[test]
fn metrics_are_present_while_status_is_unknown() {
    let conf = model::conf::load(CONF).conf.expect("a configuration");
    let link = StreamState::Lost { since: 0, why: String::new() };
    let snapshot =
        Snapshot { status: None, status_at: None, link, nodes: Arc::default(), records: Arc::default(), revision: 0 };
    let cluster = MetricsInput {
        name: "alpha",
        snapshot: &snapshot,
        conf: Some(&conf),
        standings: &[],
        incidents: &[],
        checks: &Checks::default(),
    };
    let text = render(&[cluster], 0);
    for line in [
        "ha_up{cluster=\"alpha\"} 0",
        "ha_health{cluster=\"alpha\"} 2",
        "ha_problems{cluster=\"alpha\",kind=\"unknown\"} 1",
        "ha_quorate{cluster=\"alpha\"} NaN",
        "ha_node_state{cluster=\"alpha\",node=\"node1\",state=\"unknown\"} 1",
        "ha_node_state{cluster=\"alpha\",node=\"node1\",state=\"member\"} 0",
        "ha_service_state{cluster=\"alpha\",service=\"service:web\\\"\",state=\"unknown\"} 1",
        "ha_service_down{cluster=\"alpha\",service=\"service:web\\\"\"} NaN",
        "ha_check_problems{cluster=\"alpha\",check=\"disk\"} NaN",
        "# TYPE ha_fence_method_state gauge",
    ] {
        assert!(text.lines().any(|other| other == line), "{line} is missing in:\n{text}");
    }
    assert!(text.ends_with("# EOF\n"));
    let families = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let names: BTreeSet<&str> = families.clone().collect();
    assert_eq!(names.len(), families.count(), "a family stands twice");
}

//! What is shown and offered for a service whose status differs from its definition.

use std::sync::Arc;

use backend::watcher::{Snapshot, StreamState};
use model::conf::types::Conf;
use model::status::{ClusterStatus, ConfInForce, ResourceState};
use serde_json::json;
use views::components::badge;
use views::components::offers::Offers;
use views::lists::services::pending;
use views::resources::state::States;

const WEB: &str = "<service name='web'><script name='a' file='/a'/></service>";

fn conf(version: u32, services: &str) -> Conf {
    let text = format!("<cluster name='alpha' config_version='{version}'><rm>{services}</rm></cluster>");
    model::conf::view::read(&model::conf::Document::parse(&text).0).0.expect("a configuration")
}

/// Version 2 is active, and the script of web was last reported as started.
fn status(state: &str, owner: Option<&str>) -> ClusterStatus {
    let script = json!({ "name": "script:a", "depth": 0, "state": "started", "at": 0 });
    let web = json!({ "name": "service:web", "state": state, "frozen": false, "partial": false, "owner": owner,
        "restarts": 0, "reason": { "code": "autostart" }, "resources": [script] });
    let status = json!({ "cluster": "alpha", "at": 0, "local": 1, "phase": "member", "quorum": { "quorate": true },
        "locked": false, "nodes": [], "services": [web], "waits_for_fencing_of": [] });
    let active = ConfInForce { version: conf(2, WEB).version, digest: model::conf::digest(WEB) };
    ClusterStatus { conf: Some(active), ..serde_json::from_value(status).expect("a status") }
}

#[test]
fn deleted_service_can_be_disabled_but_not_started() {
    let mut status = status("disabled", None);
    status.services[0].unstopped_on = Some("node1".into());
    // An outdated configuration says nothing about a new service.
    for (known, can_start) in [(conf(2, WEB), true), (conf(2, ""), false), (conf(1, ""), true)] {
        let offers = Offers::with_conf(&status.services[0], &status, Some(&known));
        assert_eq!((offers.start.is_none(), offers.disable), (can_start, None));
    }
}

#[test]
fn started_service_is_flagged_while_its_new_script_waits() {
    let mut web = status("started", Some("node1")).services.remove(0);
    let old = conf(2, WEB).services.remove(0);
    let new = conf(3, &WEB.replace("/>", "/><script name='b' file='/b'/>")).services.remove(0);
    assert_eq!(pending(&web, &old, Some(&old)), None);
    assert_eq!(pending(&web, &old, Some(&new)), Some("draft not applied"));
    assert_eq!(pending(&web, &new, Some(&new)), Some("resources pending"));
    web.resources[0].state = ResourceState::Starting;
    assert_eq!(pending(&web, &old, Some(&old)), Some("resources pending"));
}

#[test]
fn service_without_reported_resources_is_not_flagged() {
    let mut web = status("started", Some("node1")).services.remove(0);
    web.resources.clear();
    let own = conf(2, WEB).services.remove(0);
    assert_eq!(pending(&web, &own, Some(&own)), None);
}

#[test]
fn resources_of_a_lost_node_are_not_shown_as_running() {
    let shown = |status: ClusterStatus| {
        let snapshot = Snapshot {
            status: Some(Arc::new(status)),
            status_at: Some(backend::clock::now_ms()),
            link: StreamState::Live { from: "node2".into() },
            nodes: Arc::default(),
            records: Arc::default(),
            revision: 0,
        };
        States::new(&snapshot, Some(&conf(2, WEB)), &"service:web".into()).of("script:a")
    };
    assert_eq!(shown(status("started", Some("node1"))), badge::resource(ResourceState::Started));
    assert_eq!(shown(status("recoverable", None)), badge::UNKNOWN);
}

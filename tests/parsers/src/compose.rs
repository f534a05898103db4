//! The output of `docker compose config --format json`.

use std::collections::BTreeMap;

use management::setup::applications::project::{Project, managed};
use serde_json::{Map, Value, json};

pub(crate) fn samples() -> Vec<String> {
    vec![large(1), large(3)]
}

/// Whatever the user's file says, Docker restarts no container, and no volume is left in Docker's own folder.
pub(crate) fn check(text: &str) {
    let Ok(config) = serde_json::from_str::<Value>(text) else { return };
    let project = Project::read(&config);
    let run = managed(config, &BTreeMap::new(), &project.kept());
    for service in run["services"].as_object().into_iter().flat_map(Map::values).filter(|it| it.is_object()) {
        assert!(service["restart"] == "no" && service["deploy"]["restart_policy"].is_null(), "{text}");
    }
    let after = Project::read(&run);
    assert!(after.parts.len() == project.parts.len() && after.kept().iter().all(|it| it.anonymous.is_some()), "{text}");
}

pub(crate) fn large(parts: usize) -> String {
    let service = |number: usize| {
        let own = json!({
            "image": "app:1",
            "restart": "always",
            "stop_grace_period": "1m30.5s",
            "ulimits": {"core": {}},
            "blkio_config": {"weight_device": [{"Path": "/dev/sda", "Weight": 400}]},
            "pre_start": [{"image": "tool:1"}],
            "deploy": {"replicas": 1, "restart_policy": {"condition": "any"}},
            "depends_on": {"s0": {"condition": "service_completed_successfully"}},
            "devices": ["/dev/dri:/dev/dri"],
            "ports": [{"host_ip": "127.0.0.1", "published": "80", "protocol": "tcp"}],
            "volumes": [
                {"type": "volume", "source": "data", "target": "/data"},
                {"type": "volume", "target": "/cache$$"},
                {"type": "bind", "source": "/srv/a", "target": "/a", "read_only": true},
            ],
        });
        (format!("s{number}"), own)
    };
    let volumes = json!({"data": {"name": "a_data"}, "far": {"external": true}});
    json!({"name": "a", "services": (0..parts).map(service).collect::<Map<_, _>>(), "volumes": volumes}).to_string()
}

//! Calls of the stand-ins for Pacemaker's tools, one per line. Each call sees the changes of the earlier ones.

use commands::crm::{Cluster, TOOLS, answer};
use model::attributes::Attributes;
use model::conf::Document;
use serde_json::json;

const CALLS: &str = "attrd_updater -n #role-db -U Promoted -N node2
crm_master -l reboot -v -INFINITY
crm_attribute --promotion=db --node=NODE2 --query -q
crm_attribute -t crm_config -s replication --name info --update 1|2
crm_attribute -l forever -n data -v latest
crm_attribute -l forever -n data -D
attrd_updater -Q -n master-db
crm_node -l
crm_resource -r db:0 --locate
cibadmin --query --xpath //node_state
crm_mon -1 --as-xml
";

pub(crate) fn samples() -> Vec<String> {
    CALLS.lines().chain([CALLS]).map(str::to_owned).collect()
}

fn cluster() -> Cluster {
    let node = |id: u32| {
        json!({"id": id, "name": format!("node{id}"), "configured": true, "local": id == 1, "online": true,
            "member": "member"})
    };
    let status = json!({
        "cluster": "c", "at": 0, "local": 1, "phase": "member", "quorum": {"quorate": true}, "locked": false,
        "nodes": [node(1), node(2)], "services": [], "waits_for_fencing_of": [],
    });
    let status = serde_json::from_value(status).expect("a valid status");
    Cluster { status, attributes: Attributes::default(), instance: Some("db:0".into()) }
}

/// A refused call has a message, and no attribute damages the XML that agents read.
pub(crate) fn check(text: &str) {
    let mut cluster = cluster();
    for line in text.lines() {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let Some((tool, arguments)) = words.split_first().filter(|(tool, _)| TOOLS.contains(&tool.as_str())) else {
            continue;
        };
        match answer(tool, arguments, &cluster) {
            // rgmanager refuses invalid changes in the same way.
            Ok(effect) => effect.changes.iter().for_each(|change| drop(cluster.attributes.apply(change))),
            Err(fault) => assert!(!fault.1.is_empty(), "{line:?}"),
        }
    }
    let xml = answer("crm_mon", &["--as-xml".to_owned()], &cluster).expect("a valid call").output;
    assert!(Document::parse(&xml).0.is_well_formed(), "{xml:?}");
}

pub(crate) fn large(parts: usize) -> String {
    format!("crm_attribute{} -n name -v value", " -q".repeat(parts))
}

//! Addresses that a node or another machine has are refused before any service gets them. `ping` is a script, so that
//! nothing is sent.

use std::os::unix::fs::PermissionsExt;

use rgmanager::resources::address::probe::taken_addresses;

/// A cluster of this machine whose service has these addresses.
fn conf(addresses: &[&str]) -> String {
    let resources: String = addresses.iter().map(|address| format!("<ip address='{address}'/>")).collect();
    format!(
        "<cluster name='c' config_version='1'><clusternodes><clusternode name='localhost' nodeid='1'/></clusternodes><rm>\
         <service name='web'>{resources}</service></rm></cluster>"
    )
}

#[tokio::test]
async fn new_address_of_a_node_or_of_another_machine_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let ping = directory.path().join("ping");
    std::fs::write(&ping, "#!/bin/sh\n[ \"$7\" = 192.0.2.7 ]\n").unwrap();
    std::fs::set_permissions(&ping, std::fs::Permissions::from_mode(0o755)).unwrap();
    let next = conf(&["127.0.0.1", "192.0.2.7/24", "192.0.2.8"]);
    let told = async |present: Option<&str>| -> Vec<String> {
        taken_addresses(&ping, &next, present).await.into_iter().map(|finding| finding.text.into()).collect()
    };
    let of_node = "127.0.0.1 is the address of the node localhost, so using it for service:web would cut that node \
        off from the network";
    let of_machine = "another machine already uses the address 192.0.2.7";
    assert_eq!(told(None).await, [of_node, of_machine]);
    assert_eq!(told(Some(&conf(&["192.0.2.7"]))).await, [of_node], "what a service has already is its own");
}

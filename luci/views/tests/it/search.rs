//! Tests of `views::clusters::search`.

use views::clusters::search::ClusterFilter;

const CONF: &str = r#"<cluster name="alpha" config_version="1"><clusternodes/>
    <fencedevices><fencedevice name="pdu" agent="fence_apc" ipaddr="10.0.0.201" passwd="geheim"/></fencedevices>
    <rm><failoverdomains><failoverdomain name="east"><failoverdomainnode name="node1"/></failoverdomain></failoverdomains>
    <resources><ip address="10.0.0.10"/></resources>
    <service name="web"><fs name="data" device="/dev/vg0/web" mountpoint="/srv"><ip ref="10.0.0.10"/></fs></service>
    <service name="db"/></rm></cluster>"#;

fn found(text: &str) -> Vec<String> {
    let conf = model::conf::load(CONF).conf.expect("a configuration");
    let hits = ClusterFilter::new(text, false).hits("alpha", Some(&conf), &[]);
    hits.iter().map(|hit| format!("{} {}: {}", hit.kind, hit.name, hit.detail)).collect()
}

#[test]
fn an_address_leads_to_the_resource_and_to_the_service_that_uses_it() {
    assert_eq!(found("10.0.0.10"), ["service service:web: ip:10.0.0.10", "resource 10.0.0.10: "]);
    assert_eq!(found(" 0.201 "), ["fence device pdu: ipaddr 10.0.0.201"]);
    assert_eq!(found("east"), ["failover domain east: "]);
    assert_eq!(found("node1"), ["failover domain east: node1"]);
    assert_eq!(found("VG0"), ["service service:web: device /dev/vg0/web"]);
}

#[test]
fn secrets_are_not_found_and_nothing_is_found_without_a_text() {
    assert!(found("geheim").is_empty() && found("  ").is_empty());
}

//! Rules for agents that make a cloud send an address to a node.

use std::collections::BTreeMap;

use crate::agents::footprint::cloud_address;
use crate::conf::check::{Context, Rule};
use crate::sentence;

pub(in crate::conf::check) const RULES: &[Rule] = &[check_cloud_addresses];

/// Two services would take the address from each other, or both would get a part of its clients.
fn check_cloud_addresses(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    let mut first_users = BTreeMap::new();
    for located in &reading.resources {
        let Some(address) = cloud_address(&located.resource) else { continue };
        let name = &located.resource.name;
        let service = &located.service;
        let other = *first_users.entry(address).or_insert(service);
        if other != service {
            let text = sentence!("{name} of {service} uses the same cloud address as {other}", name, service, other);
            let hint = "give each service its own address or probe port";
            ctx.error("cloud-address-duplicate", ctx.document.place(located.element), text, hint);
        }
    }
}

#[cfg(test)]
mod tests {
    fn rules(services: &str) -> Vec<String> {
        let nodes = "<clusternodes><clusternode name='n1' nodeid='1'/></clusternodes>";
        let loaded =
            crate::conf::load(&format!("<cluster name='c' config_version='1'>{nodes}<rm>{services}</rm></cluster>"));
        loaded.accept().err().into_iter().flatten().map(|finding| finding.rule).collect()
    }

    #[test]
    fn cloud_address_belongs_to_one_service_on_one_node() {
        let service = |name: &str, own: &str, ip: &str| {
            format!("<service name='{name}' {own}><ocf name='{name}' type='aws-vpc-move-ip' ip='{ip}'/></service>")
        };
        assert_eq!(rules(&(service("a", "", "10.0.0.1") + &service("b", "", "10.0.0.2"))), [""; 0]);
        let twice = service("a", "", "10.0.0.1") + &service("b", "", "10.0.0.1/32");
        assert!(rules(&twice).contains(&"cloud-address-duplicate".to_owned()));
        assert!(rules(&service("a", "copies='all'", "10.0.0.1")).contains(&"copies-invalid".to_owned()));
    }
}

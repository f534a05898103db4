//! The resources of a service that can run on several nodes at once, as `__overlap` marks them: for a planned move, or
//! always. With `copies="all"`, every resource of the service is marked.
//!
//! Used by the engine, which starts them on the other nodes first, and by the check of cluster.conf. An address, a disk
//! or a virtual machine never overlaps, even if it is marked.

use crate::agents::footprint::{FootprintItem, cloud_address, things};
use crate::conf::types::{Conf, Resource, Service};

/// The service with only the resources that can run on two nodes. Children of other resources are omitted too.
pub fn overlapping(service: &Service) -> Service {
    Service { tree: marked_resources(&service.tree, |one| one.isolation.overlaps), ..service.clone() }
}

/// Marks every resource as always ready, for `copies="all"`.
pub(in crate::conf) fn mark_all(resources: &mut [Resource]) {
    for resource in resources {
        resource.isolation.overlaps = true;
        resource.isolation.always_ready = true;
        mark_all(&mut resource.children);
    }
}

/// The service with only the resources that are always ready.
pub fn always_ready(service: &Service) -> Service {
    Service { tree: marked_resources(&service.tree, |one| one.isolation.always_ready), ..service.clone() }
}

fn marked_resources(resources: &[Resource], is_marked: fn(&Resource) -> bool) -> Vec<Resource> {
    let marked = resources.iter().filter(|resource| is_marked(resource) && can_overlap(resource));
    marked.map(|one| Resource { children: marked_resources(&one.children, is_marked), ..one.clone() }).collect()
}

/// Whether resources of the service run on other nodes while it runs on its owner. If the service cannot share every
/// node, or if no resource would run on the owner alone, they start for planned moves only.
pub(in crate::conf) fn is_always_ready(conf: &Conf, service: &Service) -> bool {
    let is_marked = service.tree.iter().any(|resource| resource.isolation.always_ready && can_overlap(resource));
    service.promotes() || (is_marked && shares_nodes(conf, service) && !is_only_ready(service))
}

/// Whether all resources of the service are always ready.
pub fn is_only_ready(service: &Service) -> bool {
    always_ready(service).tree == service.tree
}

/// Whether the service can share a node with any other service.
pub fn shares_nodes(conf: &Conf, service: &Service) -> bool {
    let rivals = conf.rivals.get(&service.name).into_iter().flatten();
    service.exclusive == 0 && rivals.into_iter().all(|rival| rival.anywhere)
}

/// Whether any resource of the service can run on two nodes.
pub fn has_overlap(service: &Service) -> bool {
    service.tree.iter().any(|resource| resource.isolation.overlaps && can_overlap(resource))
}

/// Whether resources of this type can run on two nodes at all.
pub fn can_kind_overlap(kind: &str) -> bool {
    !matches!(kind, "ip" | "lvm" | "drbd" | "compose" | "probe" | "vm")
}

/// Whether the resource is safe to run on two nodes: it has no address, volume or virtual machine, and no disk that it
/// writes to.
pub fn can_overlap(resource: &Resource) -> bool {
    let is_read_only = || {
        let options = resource.attributes.get("options").map(String::as_str).unwrap_or_default();
        options.split(',').any(|option| option.trim() == "ro")
    };
    let is_harmless = |thing: &FootprintItem| match thing {
        FootprintItem::Disk(_) => is_read_only(),
        thing => !thing.is_for_one_node(),
    };
    can_kind_overlap(&resource.kind) && cloud_address(resource).is_none() && things(resource).iter().all(is_harmless)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::services::start_order;

    fn names(inside: &str) -> Vec<String> {
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes>\
             <rm><service name='web'>{inside}</service></rm></cluster>"
        );
        let service = crate::conf::load(&text).conf.unwrap().services.remove(0);
        let part = overlapping(&service);
        assert_eq!(has_overlap(&service), !part.tree.is_empty());
        start_order::start_order(&part).into_iter().map(|resource| resource.name.0.clone()).collect()
    }

    #[test]
    fn marked_resources_overlap_unless_only_one_node_can_have_them() {
        let web = "<apache name='web' __overlap='move'/>";
        assert_eq!(names(&format!("<ip address='10.0.0.1'/>{web}")), ["apache:web"]);
        assert_eq!(names("<apache name='web'/>"), Vec::<String>::new());
        assert_eq!(names("<ip address='10.0.0.1' __overlap='move'/>"), Vec::<String>::new());
        assert_eq!(names(&format!("<ip address='10.0.0.1'>{web}</ip>")), Vec::<String>::new());
    }

    #[test]
    fn service_that_cannot_share_a_node_is_not_always_ready() {
        let services = |attributes: &str, mark: &str| {
            let text = format!(
                "<cluster name='c' config_version='1'><rm><service name='web' {attributes}>\
                 <ip address='10.0.0.1'/><apache name='web' __overlap='{mark}'/></service></rm></cluster>"
            );
            crate::conf::load(&text).conf.unwrap().always_ready_services().len()
        };
        assert_eq!(services("", "always"), 1);
        assert_eq!(services("", "move"), 0);
        assert_eq!(services("exclusive='1'", "always"), 0);
    }

    #[test]
    fn a_disk_overlaps_only_if_it_is_read_only() {
        let disk = |options: &str| {
            format!(
                "<fs name='www' device='/dev/sda1' mountpoint='/www' fstype='ext4' options='{options}' __overlap='move'>\
                 <script name='a' file='/etc/init.d/a'/><script name='b' file='/etc/init.d/b' __overlap='move'/></fs>"
            )
        };
        assert_eq!(names(&disk("noatime,ro")), ["fs:www", "script:b"]);
        assert_eq!(names(&disk("noatime")), Vec::<String>::new());
    }
}

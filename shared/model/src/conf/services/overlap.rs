//! The resources of a service that can run on several nodes at once, as `__overlap` marks them: for a planned move, or
//! always. The attribute `overlap` of a service marks its servers. With `copies="all"`, every resource is marked.
//!
//! Used by the engine, which starts them on the other nodes first, and by the check of cluster.conf. An address, a disk
//! or a virtual machine never overlaps, even if it is marked.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::probe_port;
use super::start_order::start_order;
use crate::agents::footprint::{FootprintItem, cloud_address, things};
use crate::agents::servers::{is_schedule, unit_of};
use crate::conf::types::{Conf, Resource, Service};
use crate::ids::ResourceName;
use crate::sentence;
use crate::sentence::Sentence;

/// The attribute of a service.
pub const OVERLAP: &str = "overlap";

/// When the servers of a service may run on several nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Overlap {
    No,
    /// During a planned move.
    Move,
    Always,
}

impl Overlap {
    /// The keyword in cluster.conf.
    pub fn name(self) -> &'static str {
        match self {
            Self::No => "no",
            Self::Move => "move",
            Self::Always => "always",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        [Self::No, Self::Move, Self::Always].into_iter().find(|it| it.name().eq_ignore_ascii_case(text.trim()))
    }

    /// The value for a service that may overlap. Without fencing, its servers can run twice in any case.
    pub fn usual(skips_fencing: bool) -> Self {
        if skips_fencing { Self::Always } else { Self::Move }
    }
}

fn agent(resource: &Resource) -> Option<&str> {
    resource.attributes.get("type").filter(|_| resource.kind == "ocf").map(String::as_str)
}

fn is_server(resource: &Resource) -> bool {
    match resource.kind.as_str() {
        "systemd" => {
            unit_of(resource).is_some_and(|unit| !is_schedule(&unit) && unit.rsplit('.').next() != Some("mount"))
        }
        "script" | "apache" => true,
        _ => matches!(agent(resource), Some("apache" | "haproxy" | "nginx" | "tomcat")),
    }
}

/// Whether the servers can run on a node before this resource is there: an address, a timer, or the link of a cron job.
fn can_follow(resource: &Resource) -> bool {
    matches!(resource.kind.as_str(), "ip" | probe_port::ELEMENT)
        || cloud_address(resource).is_some()
        || agent(resource) == Some("symlink")
        || unit_of(resource).is_some_and(|unit| is_schedule(&unit))
}

/// Why the attribute `overlap` has no effect on the service, as a clause. A server must not start without its data.
pub fn obstacle(service: &Service) -> Option<Sentence> {
    if service.database.is_some() {
        return Some(sentence!("it is a replicated database"));
    }
    start_order(service).into_iter().find_map(|resource| {
        let name = &resource.name;
        if is_server(resource) {
            return None;
        }
        if !can_follow(resource) {
            return Some(sentence!("its servers may need {name}, which runs on one node only", name));
        }
        let server = resource.children.iter().find(|child| is_server(child))?;
        Some(sentence!("{server} is nested in {name}, which runs on one node only", server = server.name, name))
    })
}

/// Replaces the marks of the resources according to the attribute `overlap`. `excepted` have `__overlap="no"`.
pub(in crate::conf) fn mark_servers(service: &mut Service, excepted: &[&ResourceName]) {
    fn mark(resources: &mut [Resource], overlap: Overlap, excepted: &[&ResourceName]) {
        for resource in resources {
            let own = if is_server(resource) && !excepted.contains(&&resource.name) { overlap } else { Overlap::No };
            resource.isolation.overlaps = own != Overlap::No;
            resource.isolation.always_ready = own == Overlap::Always;
            mark(&mut resource.children, own, excepted);
        }
    }
    // The copies of these services have marks of their own.
    let Some(overlap) = service.overlap.filter(|_| !service.copies && !service.promotes()) else { return };
    let overlap = if obstacle(service).is_some() { Overlap::No } else { overlap };
    mark(&mut service.tree, overlap, excepted);
}

/// The attribute of a service or a database that limits the wait for its clients in a planned move.
pub const DRAIN: &str = "drain";

/// The default of `DRAIN` for a service.
const DRAIN_MS: u64 = 30_000;

/// The highest `DRAIN`. A node that shuts down must have stopped its services within 15 minutes.
pub const DRAIN_MAX_MS: u64 = 600_000;

/// How long the old node finishes its connections after a planned move. `None`: it cannot, because more than the
/// addresses must stop first.
pub fn lingering_ms(service: &Service) -> Option<u64> {
    let part = overlapping(service);
    let shared = start_order(&part);
    let mut single = start_order(service);
    single.retain(|resource| resource.kind != probe_port::ELEMENT && shared.iter().all(|it| it.name != resource.name));
    let has_only_addresses = !single.is_empty() && single.iter().all(|resource| resource.kind == "ip");
    let may_linger = has_only_addresses && !shared.is_empty() && service.database.is_none() && !service.promotes();
    Some(service.drain_ms.unwrap_or(DRAIN_MS).min(DRAIN_MAX_MS)).filter(|limit_ms| may_linger && *limit_ms > 0)
}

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

    #[test]
    fn attribute_of_the_service_marks_its_servers_unless_they_need_data() {
        let marked = |overlap: &str, more: &str| {
            let text = format!(
                "<cluster name='c' config_version='1'><rm><service name='s' overlap='{overlap}'>\
                 <ip address='10.0.0.1'/><systemd unit='app' __overlap='always'/><systemd unit='nginx'/>{more}\
                 </service></rm></cluster>"
            );
            let service = crate::conf::load_view(&text).unwrap().services.remove(0);
            [overlapping(&service).tree.len(), always_ready(&service).tree.len()]
        };
        for (overlap, more, expected) in [
            ("", "", [1, 1]),
            ("no", "", [0, 0]),
            ("move", "", [2, 0]),
            ("Always", "", [2, 2]),
            ("always", "<systemd unit='report.timer'/><probe port='8008'/>", [2, 2]),
            ("always", "<systemd unit='worker' __overlap='no'/>", [2, 2]),
            ("always", "<fs name='f' device='/dev/sda1' mountpoint='/www'/>", [0, 0]),
            ("move", "<ip address='10.0.0.2'><systemd unit='api'/></ip>", [0, 0]),
        ] {
            assert_eq!(marked(overlap, more), expected, "{overlap} {more}");
        }
    }

    fn names(inside: &str) -> Vec<String> {
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes>\
             <rm><service name='web'>{inside}</service></rm></cluster>"
        );
        let service = crate::conf::load(&text).conf.unwrap().services.remove(0);
        let part = overlapping(&service);
        assert_eq!(has_overlap(&service), !part.tree.is_empty());
        start_order(&part).into_iter().map(|resource| resource.name.0.clone()).collect()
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
    fn service_lingers_only_if_everything_but_its_addresses_overlaps() {
        let (address, web) = ("<ip address='10.0.0.1'/>", "<apache name='web' __overlap='move'/>");
        for (attributes, inside, expected) in [
            ("", format!("{address}{web}"), Some(30_000)),
            ("drain='2m'", format!("{address}<ip address='fd00::1'/>{web}"), Some(120_000)),
            ("drain='0'", format!("{address}{web}"), None),
            ("", format!("{address}{web}<script name='a' file='/etc/init.d/a'/>"), None),
            ("", format!("<ip address='10.0.0.1'>{web}</ip>"), None),
            ("", address.to_owned(), None),
            ("", web.to_owned(), None),
        ] {
            let text = format!(
                "<cluster name='c' config_version='1'><rm><service name='web' {attributes}>{inside}</service></rm></cluster>"
            );
            assert_eq!(lingering_ms(&crate::conf::load(&text).conf.unwrap().services[0]), expected, "{text}");
        }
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

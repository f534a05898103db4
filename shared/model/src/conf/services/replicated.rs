//! `<replicated>`: an OCF agent that runs on every node of the failover domain, and is promoted on the owner.
//!
//! The view turns the element into two resources, so that the engine needs no third kind of operation. `copy:NAME` is
//! always ready (`overlap`): its start and stop are those of the agent. `replicated:NAME` runs on the owner only:
//! its start promotes, its stop demotes, and the children of the element are below it.

use super::overlap::can_overlap;
use crate::agents::mapping;
use crate::attributes::{ban_name, score_name};
use crate::conf::services::start_order::start_order;
use crate::conf::types::{Conf, Isolation, Resource, Service};
use crate::ids::ResourceName;

pub const ELEMENT: &str = "replicated";

/// Marks the copy. The view removes such attributes from what users write.
pub const COPY_MARK: &str = "__copy";

const COPY: &str = "copy";

/// The two resources of one element.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicatedPart {
    Copy,
    Promotion,
}

/// `None` for other types.
pub fn part(resource: &Resource) -> Option<ReplicatedPart> {
    let part =
        || if resource.attributes.contains_key(COPY_MARK) { ReplicatedPart::Copy } else { ReplicatedPart::Promotion };
    (resource.kind == ELEMENT).then(part)
}

/// Whether a name is that of a copy or of its promotion.
pub fn is_part(name: &ResourceName) -> bool {
    name.as_str().split_once(':').is_some_and(|(kind, _)| matches!(kind, ELEMENT | COPY))
}

/// The name of the copy that belongs to either part.
pub fn copy_name(name: &ResourceName) -> ResourceName {
    ResourceName(format!("{COPY}:{}", name.as_str().split_once(':').map_or(name.as_str(), |(_, rest)| rest)))
}

/// The name under which the agent knows the resource, and from which it builds the names of its attributes.
pub fn instance(resource: &Resource) -> &str {
    mapping::instance(resource).or(resource.attributes.get("name").map(|name| name.trim())).unwrap_or_default()
}

/// `primaries="all"`.
pub fn promotes_all(resource: &Resource) -> bool {
    resource.attributes.get("primaries").is_some_and(|text| text.trim().eq_ignore_ascii_case("all"))
}

/// Gives every element its copy, before the outermost resource that runs on the owner only.
pub(in crate::conf) fn with_copies(resources: Vec<Resource>) -> Vec<Resource> {
    let mut all = Vec::with_capacity(resources.len());
    for mut resource in resources {
        if resource.isolation.always_ready && can_overlap(&resource) {
            all.extend((resource.kind == ELEMENT).then(|| copy_of(&resource)));
            resource.children = with_copies(resource.children);
        } else {
            all.extend(elements(std::slice::from_ref(&resource)).into_iter().map(copy_of));
        }
        all.push(resource);
    }
    all
}

fn copy_of(element: &Resource) -> Resource {
    let mut attributes = element.attributes.clone();
    attributes.insert(COPY_MARK.to_owned(), "1".to_owned());
    let timeouts_unenforced = element.isolation.timeouts_unenforced;
    Resource {
        name: copy_name(&element.name),
        kind: element.kind.clone(),
        attributes,
        isolation: Isolation { overlaps: true, always_ready: true, timeouts_unenforced, ..Isolation::default() },
        actions: element.actions.clone(),
        children: Vec::new(),
    }
}

/// The promotions in a tree, in document order.
pub fn elements(resources: &[Resource]) -> Vec<&Resource> {
    let with_children = resources.iter().flat_map(|resource| {
        (part(resource) == Some(ReplicatedPart::Promotion))
            .then_some(resource)
            .into_iter()
            .chain(elements(&resource.children))
    });
    with_children.collect()
}

impl Service {
    /// Whether its owner has the one primary of a `<replicated>`.
    pub fn promotes(&self) -> bool {
        !self.promoted.is_empty()
    }

    /// Whether the placement of the service depends on this attribute of nodes.
    pub fn reads_attribute(&self, name: &str) -> bool {
        self.promoted.iter().any(|instance| name == score_name(instance) || name == ban_name(instance))
            || self.prerequisites.iter().any(|it| it.attribute() == name)
            || self.rules.require.iter().chain(&self.rules.prefer).any(|condition| condition.attribute == name)
    }
}

impl Conf {
    /// How many copies and primaries the resources of the service have while all nodes are up.
    pub fn count_replicas(&self, service: &Service) -> (usize, usize) {
        let copies = self.copy_nodes(service).count();
        (copies, if service.copies { copies } else { 1 })
    }

    /// The copies of all `<replicated>`, with their services.
    pub fn replicas(&self) -> impl Iterator<Item = (&Service, &Resource)> {
        let resources = self.services.iter().flat_map(|it| start_order(it).into_iter().map(move |one| (it, one)));
        resources.filter(|(_, resource)| part(resource) == Some(ReplicatedPart::Copy))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::services::overlap::always_ready;
    use crate::conf::services::start_order::stop_order;

    fn service(attributes: &str, inside: &str) -> Service {
        let text = format!(
            "<cluster name='c' config_version='1'><rm><service name='s' {attributes}>{inside}</service></rm></cluster>"
        );
        crate::conf::load_view(&text).unwrap().services.remove(0)
    }

    fn names(order: Vec<&Resource>) -> String {
        order.iter().map(|resource| resource.name.as_str()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn promotion_comes_after_the_copy_and_before_its_siblings() {
        let service = service("", "<ip address='10.0.0.1'/><replicated name='db' agent='ocf:a:b' __instance='pg'/>");
        assert_eq!(names(start_order(&service)), "copy:db replicated:db ip:10.0.0.1");
        assert_eq!(names(stop_order(&service)), "ip:10.0.0.1 replicated:db copy:db");
        assert_eq!(
            (names(start_order(&always_ready(&service))), &service.promoted[..]),
            ("copy:db".into(), &["pg".to_owned()][..])
        );
    }

    #[test]
    fn copy_runs_below_what_is_always_ready_and_beside_everything_else() {
        let nested = "<script name='t' file='/t' __overlap='always'><replicated name='a' agent='ocf:a:b' \
                      __overlap='always'><replicated name='b' agent='ocf:a:b'/></replicated></script>";
        let service = service("", nested);
        assert_eq!(names(start_order(&always_ready(&service))), "script:t copy:a copy:b");
    }

    #[test]
    fn service_on_every_node_promotes_every_copy() {
        let service = service("copies='all'", "<replicated name='g' agent='ocf:a:b' primaries='all'/>");
        assert_eq!(
            (names(start_order(&always_ready(&service))), service.promotes()),
            ("copy:g replicated:g".into(), false)
        );
    }
}

//! Document → typed view: references resolved, inherited attributes and defaults filled in
//! (rhel6.md#service-attributes, #domain-attributes, #references, #configuration-defaults).
//!
//! Called by `load`. Reports values of the wrong type; `check` reports inconsistencies. Continues after errors and
//! never changes the document.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster::connectivity::{NO_TARGETS, words};
use super::cluster::logging::PRIORITIES;
use super::cluster::network_work::{self, ActiveNetworkWork};
use super::document::{Document, ElementId};
use super::duration::{atoi, parse_duration_ms};
use super::finding::{ConfLocation, Finding, Severity};
use super::index::Index;
use super::services::overlap::{OVERLAP, Overlap};
use super::services::placement::{self, APART, PREFER, REQUIRE, ServiceRules, Size, TOGETHER};
use super::services::service_files::{EXCEPT, FILES, FileSet};
use super::services::without_fencing::{REQUIRE_FENCING, START_ALONE_AFTER};
use super::services::{client_checks, databases, overlap, prerequisites, replicated, tags};
use super::types::{
    ActionOverride, Cman, Conf, Domain, FenceDaemon, FenceDevice, FenceInstance, FenceMethod, GlobalResource,
    Isolation, LinkMode, LinkSettings, Node, Recovery, Resource, Rm, Service, Totem,
};
use crate::agents::fence_names::{is_same_argument, translated};
use crate::agents::footprint;
use crate::agents::kinds::AttributeMapping;
use crate::agents::mapping::{self, is_true};
use crate::agents::servers::{ALLOW_LEFTOVERS, GUARD_STARTS, LOCAL_DATA};
use crate::ids::{ConfVersion, DomainName, NodeId, NodeName, ResourceName, ServiceName};
use crate::sentence;
use crate::sentence::Text;

/// The typed view, with the locations that the checks need.
#[derive(Debug, Clone)]
pub struct LocatedConf {
    /// `None`: there is no `<cluster>`. If there are errors, the invalid parts are omitted.
    pub conf: Option<Conf>,
    pub findings: Vec<Finding>,
    /// Every resource of every service's tree, without its children.
    pub resources: Vec<LocatedResource>,
}

/// A resource of a tree and the element that it was read from.
#[derive(Debug, Clone)]
pub struct LocatedResource {
    pub element: ElementId,
    pub service: ServiceName,
    pub resource: Resource,
}

/// The typed view, with findings for the invalid parts.
pub fn read(document: &Document) -> (Option<Conf>, Vec<Finding>) {
    let reading = read_located(document);
    (reading.conf, reading.findings)
}

/// The typed view with the element of each resource.
pub fn read_located(document: &Document) -> LocatedConf {
    let mut reader = Reader {
        document,
        findings: Vec::new(),
        resources: Vec::new(),
        definitions: BTreeMap::new(),
        uses: BTreeMap::new(),
        service_names: BTreeSet::new(),
    };
    let conf = if document.is_well_formed() { reader.read() } else { None };
    LocatedConf { conf, findings: reader.findings, resources: reader.resources }
}

/// The definitions in `<rm><resources>` by type and primary value; if names are duplicated, the first wins.
pub(super) fn definitions(document: &Document) -> BTreeMap<(String, String), ElementId> {
    let mut found = BTreeMap::new();
    for resources in document.select("/cluster/rm/resources") {
        for element in document.children(resources) {
            let kind = document.name(element);
            if let Some(primary) = mapping::primary_value(kind, |key| document.attribute(element, key)) {
                found.entry((kind.to_owned(), primary.to_owned())).or_insert(element);
            }
        }
    }
    found
}

fn uses(document: &Document) -> BTreeMap<(&str, &str), usize> {
    let mut counts = BTreeMap::new();
    let rms = document.select("/cluster/rm");
    let services = rms.into_iter().flat_map(|rm| document.children(rm));
    for element in services.flat_map(|service| document.descendants(service)) {
        if let Some(reference) = document.attribute(element, "ref") {
            *counts.entry((document.name(element), reference)).or_default() += 1;
        }
    }
    counts
}

pub(super) struct Reader<'d> {
    pub(super) document: &'d Document,
    findings: Vec<Finding>,
    resources: Vec<LocatedResource>,
    definitions: BTreeMap<(String, String), ElementId>,
    /// Reference count of each definition, by type and name.
    uses: BTreeMap<(&'d str, &'d str), usize>,
    service_names: BTreeSet<ServiceName>,
}

/// A resource or service above the one being read, for inheritance.
struct Ancestor<'a> {
    kind: &'a str,
    attributes: &'a BTreeMap<String, String>,
    above: Option<&'a Ancestor<'a>>,
}

impl Reader<'_> {
    fn read(&mut self) -> Option<Conf> {
        let document = self.document;
        let root = document.root()?;
        if document.name(root) != "cluster" {
            let name = document.name(root);
            let text = sentence!("the top element is <{name}>, not <cluster>", name);
            let is_same_word = name.eq_ignore_ascii_case("cluster");
            let hint = if is_same_word {
                "write the names of elements and attributes in lower case"
            } else {
                "check that this is a cluster.conf file"
            };
            self.report("not-cluster-conf", Severity::Error, document.place(root), text, hint);
            return None;
        }
        self.definitions = definitions(document);
        self.uses = uses(document);
        let fence_devices = self.read_fence_devices();
        let (nodes, voter) = self.read_nodes(&fence_devices);
        let rm = self.read_rm();
        self.service_names = placement::service_elements(document).into_iter().map(|(_, name)| name).collect();
        let services = self.read_services();
        let [apart, together] = [APART, TOGETHER].map(|kind| placement::lists(document, kind, &self.service_names));
        Some(Conf {
            name: document.attribute(root, "name").unwrap_or_default().to_owned(),
            version: ConfVersion(self.required_number(root, "config_version").unwrap_or(0)),
            cman: self.read_cman(),
            totem: self.read_totem(),
            fence_daemon: self.read_fence_daemon(),
            nodes,
            voter,
            fence_devices,
            domains: self.read_domains(),
            resources: self.read_global_resources(),
            apart: apart.into_iter().map(|(_, rule)| rule).collect(),
            together: together.into_iter().map(|(_, rule)| rule.services).collect(),
            rivals: footprint::rivals(&services),
            services,
            rm,
            qdevice: self.read_qdevice(),
            logging: self.read_logging(),
            connectivity: self.read_connectivity(),
            index: Index::default(),
        })
    }

    fn read_cman(&mut self) -> Cman {
        let Some(cman) = self.document.select("/cluster/cman").first().copied() else {
            return Cman { two_node: false, votes_expected: None, port: 5405, transport: None, wait_for_all: None };
        };
        let transport = match self.text(cman, "transport") {
            None if self.text(cman, "broadcast").is_some_and(is_true) => Some("udpb".to_owned()),
            transport => transport.map(str::to_owned),
        };
        Cman {
            two_node: self.switch(cman, "two_node"),
            votes_expected: self.number(cman, "expected_votes"),
            port: self.number(cman, "port").unwrap_or(5405),
            transport,
            wait_for_all: self.text(cman, "wait_for_all").is_some().then(|| self.switch(cman, "wait_for_all")),
        }
    }

    fn read_totem(&mut self) -> Totem {
        let Some(totem) = self.document.select("/cluster/totem").first().copied() else {
            return Totem {
                token_ms: 10_000,
                work: None,
                consensus_ms: None,
                join_ms: None,
                token_retransmits_before_loss: None,
                link_mode: LinkMode::default(),
                links: Vec::new(),
            };
        };
        let until = crate::ids::Time(self.number(totem, network_work::UNTIL).unwrap_or(0_u64).saturating_mul(1000));
        let work = self
            .number(totem, network_work::INTERRUPTION)
            .map(|interruption_s| ActiveNetworkWork { interruption_s, until });
        Totem {
            work: None,
            token_ms: self.number(totem, "token").unwrap_or(10_000),
            consensus_ms: self.number(totem, "consensus"),
            join_ms: self.number(totem, "join"),
            token_retransmits_before_loss: self.number(totem, "token_retransmits_before_loss_const"),
            link_mode: match self.text(totem, "rrp_mode") {
                Some("active") => LinkMode::Active,
                Some("rr") => LinkMode::Rr,
                _ => LinkMode::Passive,
            },
            links: self.read_links(totem),
        }
        .with_work(work)
    }

    fn read_links(&mut self, totem: ElementId) -> Vec<LinkSettings> {
        let interfaces: Vec<ElementId> = self.document.children_named(totem, "interface").collect();
        let mut links: Vec<LinkSettings> = Vec::new();
        for interface in interfaces {
            let number = self.number(interface, "ringnumber").unwrap_or(0);
            links.push(LinkSettings {
                number,
                port: self.number(interface, "mcastport"),
                priority: self.number(interface, "knet_link_priority"),
                ping_interval_ms: self.number(interface, "knet_ping_interval"),
                ping_timeout_ms: self.number(interface, "knet_ping_timeout"),
                pong_count: self.number(interface, "knet_pong_count"),
            });
        }
        links
    }

    fn read_fence_daemon(&mut self) -> FenceDaemon {
        let default = FenceDaemon {
            post_join_delay_s: Some(6),
            post_fail_delay_s: 0,
            clean_start: false,
            skip_undefined: false,
            override_time_s: 3,
            require_witness: false,
            witness_timeout_s: 600,
            no_fast_detection: false,
            allow_storage_fencing: false,
            no_fencing: false,
        };
        let Some(element) = self.document.select("/cluster/fence_daemon").first().copied() else { return default };
        let post_join_delay_s = match self.text(element, "post_join_delay") {
            Some("-1") => None,
            Some(_) => self.number(element, "post_join_delay").or(default.post_join_delay_s),
            None => default.post_join_delay_s,
        };
        FenceDaemon {
            post_join_delay_s,
            post_fail_delay_s: self.number(element, "post_fail_delay").unwrap_or(default.post_fail_delay_s),
            clean_start: self.switch(element, "clean_start"),
            skip_undefined: self.switch(element, "skip_undefined"),
            override_time_s: self.number(element, "override_time").unwrap_or(default.override_time_s),
            require_witness: self.switch(element, "require_witness"),
            witness_timeout_s: self.number(element, "witness_timeout").unwrap_or(default.witness_timeout_s),
            no_fast_detection: self.text(element, "fast_detection").is_some_and(|text| !is_true(text)),
            allow_storage_fencing: self.switch(element, super::cluster::unsafe_fencing::ALLOW_STORAGE_FENCING),
            no_fencing: self.switch(element, super::cluster::without_fencing::NO_FENCING),
        }
    }

    fn read_fence_devices(&mut self) -> Vec<FenceDevice> {
        let mut devices = Vec::new();
        for element in self.document.select("/cluster/fencedevices/fencedevice") {
            devices.push(FenceDevice {
                name: self.document.attribute(element, "name").unwrap_or_default().to_owned(),
                agent: self.text(element, "agent").unwrap_or_default().to_owned(),
                attributes: self.arguments(element, &["name", "agent"]),
            });
        }
        devices
    }

    /// The nodes, and the voter.
    fn read_nodes(&mut self, devices: &[FenceDevice]) -> (Vec<Node>, Option<Node>) {
        let mut nodes = Vec::new();
        let mut voter = None;
        for element in self.document.select("/cluster/clusternodes/clusternode") {
            let name = NodeName::from(self.document.attribute(element, "name").unwrap_or_default());
            let methods = self.read_methods(element, &name, devices);
            let unfence = match self.document.child(element, "unfence") {
                Some(unfence) => self.read_instances(unfence, &name, devices),
                None => Vec::new(),
            };
            let altname = self.document.child(element, "altname").and_then(|altname| self.text(altname, "name"));
            let altname = altname.map(str::to_owned);
            let votes = self.number(element, "votes").unwrap_or(1);
            // A node without an ID cannot join; the finding blocks the version.
            let Some(id) = self.required_number(element, "nodeid") else { continue };
            let capacity = Size::read(|name| self.text(element, name));
            let attributes = placement::node_attributes(self.document, element);
            let node = Node { name, id: NodeId(id), votes, altname, methods, unfence, capacity, attributes };
            if super::cluster::voter::is_voter(self.document, element) {
                voter.get_or_insert(node);
            } else {
                nodes.push(node);
            }
        }
        (nodes, voter)
    }

    fn read_methods(&mut self, node: ElementId, name: &NodeName, devices: &[FenceDevice]) -> Vec<FenceMethod> {
        let Some(fence) = self.document.child(node, "fence") else { return Vec::new() };
        let document = self.document;
        let methods = document.children_named(fence, "method").map(|method| FenceMethod {
            name: document.attribute(method, "name").unwrap_or_default().to_owned(),
            devices: self.read_instances(method, name, devices),
        });
        methods.collect()
    }

    fn read_instances(&self, parent: ElementId, victim: &NodeName, devices: &[FenceDevice]) -> Vec<FenceInstance> {
        let mut instances = Vec::new();
        for element in self.document.children_named(parent, "device") {
            let name = self.document.attribute(element, "name").unwrap_or_default();
            // An unknown device is reported as an error; never create an instance without an agent.
            let Some(device) = devices.iter().find(|device| device.name == name) else { continue };
            let mut arguments = self.arguments(element, &["name"]);
            if !arguments.iter().any(|(key, _)| key == "nodename") {
                arguments.push(("nodename".to_owned(), victim.0.clone()));
            }
            for (key, value) in &device.attributes {
                if !arguments.iter().any(|(given, _)| is_same_argument(given, key)) {
                    arguments.push((key.clone(), value.clone()));
                }
            }
            let arguments = arguments.iter().map(|(key, value)| translated(key, value)).collect();
            instances.push(FenceInstance { device: name.to_owned(), agent: device.agent.clone(), arguments });
        }
        instances
    }

    fn read_domains(&mut self) -> Vec<Domain> {
        let mut domains = Vec::new();
        for element in self.document.select("/cluster/rm/failoverdomains/failoverdomain") {
            let ordered = self.switch(element, "ordered");
            let mut nodes = Vec::new();
            for node in self.document.children_named(element, "failoverdomainnode") {
                let name = NodeName::from(self.document.attribute(node, "name").unwrap_or_default());
                let priority = self.document.attribute(node, "priority").map_or(0, atoi);
                let priority = if ordered && (1..=100).contains(&priority) { priority } else { 0 };
                nodes.push((name, u32::try_from(priority).unwrap_or(0)));
            }
            domains.push(Domain {
                name: DomainName::from(self.document.attribute(element, "name").unwrap_or_default()),
                ordered,
                restricted: self.switch(element, "restricted"),
                nofailback: self.switch(element, "nofailback"),
                nodes,
            });
        }
        domains
    }

    fn read_global_resources(&mut self) -> Vec<GlobalResource> {
        let mut found = Vec::new();
        for resources in self.document.select("/cluster/rm/resources") {
            for element in self.document.children(resources) {
                let kind = self.document.name(element);
                let name = mapping::primary_value(kind, |key| self.document.attribute(element, key));
                found.push(GlobalResource {
                    kind: kind.to_owned(),
                    name: name.unwrap_or_default().to_owned(),
                    attributes: self.attributes(element),
                });
            }
        }
        found
    }

    fn read_rm(&mut self) -> Rm {
        match self.document.select("/cluster/rm").first() {
            Some(rm) => Rm {
                disabled: self.switch(*rm, "disabled"),
                central_processing: self.switch(*rm, "central_processing"),
                watchdog: self.text(*rm, "watchdog").filter(|path| !path.is_empty()).map(str::to_owned),
                quorum_loss_reboot_ms: self
                    .text(*rm, "quorum_loss_reboot")
                    .map(parse_duration_ms)
                    .filter(|limit| *limit > 0),
                start_alone_ms: self.text(*rm, START_ALONE_AFTER).map(parse_duration_ms).filter(|wait| *wait > 0),
                arp_rate: self.number(*rm, "arp_rate").filter(|rate| *rate > 0),
                stay_stopped: self.text(*rm, "retry_starts").is_some_and(|text| !is_true(text)),
                log_level: self.number(*rm, "log_level").filter(|level| *level < PRIORITIES.len()),
            },
            None => Rm::default(),
        }
    }

    fn read_services(&mut self) -> Vec<Service> {
        let mut services = Vec::new();
        for rm in self.document.select("/cluster/rm") {
            for element in self.document.children(rm) {
                if matches!(self.document.name(element), "service" | "vm") {
                    services.extend(self.read_service(element));
                }
            }
        }
        services
    }

    fn read_service(&mut self, element: ElementId) -> Option<Service> {
        let kind = self.document.name(element);
        let attributes = self.own_or_defined(element)?;
        let attribute = |name: &str| attributes.get(name).map(|value| value.trim()).filter(|value| !value.is_empty());
        let name = ServiceName::from(format!("{kind}:{}", attribute("name")?));
        let count = |name: &str| attribute(name).map_or(0, |text| u32::try_from(atoi(text).max(0)).unwrap_or(u32::MAX));
        let exclusive = match attribute("exclusive") {
            Some(text) if is_true(text) => u32::try_from(atoi(text).max(1)).unwrap_or(1),
            _ => 0,
        };
        let copies = kind == "service" && attribute("copies").is_some_and(|text| text.eq_ignore_ascii_case("all"));
        let instance = attribute("instance").filter(|instance| kind == "service" && *instance != name.bare());
        let first_resource = self.resources.len();
        let mut tree = if kind == "vm" {
            vec![self.read_guest(element, &name, &attributes)]
        } else {
            // Resources that inherit the name must not change with it.
            let mut inherited = attributes.clone();
            inherited.extend(instance.map(|instance| ("name".to_owned(), instance.to_owned())));
            let service = Ancestor { kind: "service", attributes: &inherited, above: None };
            let mut names = Names::new();
            self.read_children(element, &name, &service, &mut names)
        };
        if copies {
            overlap::mark_all(&mut tree);
        }
        let promoted = replicated::elements(&tree).into_iter().filter(|_| !copies);
        let promoted = promoted.map(|element| replicated::instance(element).to_owned()).collect();
        let tree = replicated::with_copies(tree);
        let names = |name| {
            let read = |text| placement::read_names(text, |name| self.service_names.contains(name));
            attribute(name).map(read).unwrap_or_default()
        };
        let depend = names("depend");
        let after = names("after");
        let [require, prefer] = [REQUIRE, PREFER].map(|kind| placement::conditions(self.document, element, kind));
        let mut service = Service {
            instance: instance.map(|instance| ServiceName::from(format!("service:{instance}"))),
            keeps_local_data: attribute(LOCAL_DATA).is_some_and(is_true),
            tags: tags::read(attribute("tags").unwrap_or_default()),
            domain: attribute("domain").map(DomainName::from),
            autostart: attribute("autostart")
                .is_none_or(|text| !matches!(text.to_ascii_lowercase().as_str(), "0" | "no")),
            exclusive,
            recovery: attribute("recovery")
                .map_or(Recovery::Restart, |text| parse_recovery(text).unwrap_or_else(|lenient| lenient)),
            max_restarts: count("max_restarts"),
            restarts_forever: attribute("max_restarts").is_some_and(|text| text.trim() == "0"),
            restart_expire_ms: attribute("restart_expire_time").map_or(0, parse_duration_ms),
            depend,
            depend_hard: attribute("depend_mode") != Some("soft"),
            priority: count("priority"),
            hard_recovery: attribute("hardrecovery").is_some_and(is_true),
            guards_starts: attribute(GUARD_STARTS).is_some_and(is_true),
            declines_guard: attribute(GUARD_STARTS).is_some_and(|text| !text.is_empty() && !is_true(text)),
            allows_leftovers: attribute(ALLOW_LEFTOVERS).is_some_and(is_true),
            drain_ms: attribute(overlap::DRAIN).map(parse_duration_ms),
            // Any other word keeps the fencing.
            skips_fencing: attribute(REQUIRE_FENCING)
                .is_some_and(|text| matches!(text.trim().to_ascii_lowercase().as_str(), "0" | "no" | "off" | "false")),
            overlap: attribute(OVERLAP).and_then(Overlap::parse),
            files: attribute(FILES)
                .map(|paths| FileSet::read(paths, attribute(EXCEPT).unwrap_or_default()))
                .unwrap_or_default(),
            targets: attribute("targets")
                .map(|text| words(text).filter(|name| *name != NO_TARGETS).map(str::to_owned).collect()),
            copies,
            needs: attribute("needs").into_iter().flat_map(words).map(ServiceName::parse).collect(),
            checks: self.read_client_checks(element, &tree),
            database: self.read_database(element).filter(|_| kind == "service").map(Box::new),
            data_id: self.read_data_id(element),
            promoted,
            prerequisites: prerequisites::Prerequisite::all_of(&tree),
            rules: ServiceRules { after, require, prefer, demand: Size::read(attribute) },
            name,
            tree,
        };
        overlap::mark_servers(&mut service, &self.without_overlap(first_resource));
        Some(service)
    }

    /// The resources from this position on that have `__overlap="no"`.
    fn without_overlap(&self, first: usize) -> Vec<&ResourceName> {
        let marked =
            self.resources[first..].iter().filter(|it| self.document.attribute(it.element, "__overlap").is_some());
        marked.filter(|it| !it.resource.isolation.overlaps).map(|it| &it.resource.name).collect()
    }

    /// A virtual machine is a service whose one resource is the guest itself.
    fn read_guest(
        &mut self,
        element: ElementId,
        service: &ServiceName,
        attributes: &BTreeMap<String, String>,
    ) -> Resource {
        let resource = Resource {
            name: ResourceName(service.to_string()),
            kind: "vm".to_owned(),
            attributes: effective("vm", attributes, |name| name == "name"),
            isolation: Isolation::default(),
            actions: self.read_actions(element),
            children: Vec::new(),
        };
        self.resources.push(LocatedResource { element, service: service.clone(), resource: resource.clone() });
        resource
    }

    fn read_children(
        &mut self,
        parent: ElementId,
        service: &ServiceName,
        above: &Ancestor<'_>,
        names: &mut Names,
    ) -> Vec<Resource> {
        let document = self.document;
        let is_resource = |child: &ElementId| {
            !matches!(document.name(*child), "action" | client_checks::ELEMENT | databases::ELEMENT | REQUIRE | PREFER)
        };
        let children = document.children(parent).filter(is_resource);
        children.filter_map(|child| self.read_resource(child, service, above, names)).collect()
    }

    fn read_resource(
        &mut self,
        element: ElementId,
        service: &ServiceName,
        above: &Ancestor<'_>,
        names: &mut Names,
    ) -> Option<Resource> {
        let kind = self.document.name(element);
        let given = self.own_or_defined(element)?;
        let mut attributes = given.clone();
        inherit(kind, &mut attributes, above);
        let primary = mapping::primary_value(kind, |key| attributes.get(key).map(String::as_str))?;
        let name = unique_name(format!("{kind}:{primary}"), names);
        let mut resource = Resource {
            name: ResourceName(name),
            kind: kind.to_owned(),
            attributes: effective(kind, &attributes, |name| given.contains_key(name)),
            isolation: read_isolation(&attributes),
            actions: self.read_actions(element),
            children: Vec::new(),
        };
        // Stopping a shared resource would affect its other users (rhel6.md#fault-isolation).
        if resource.isolation.independent_subtree == 2 && self.is_shared(element) {
            resource.isolation.independent_subtree = 0;
        }
        self.resources.push(LocatedResource { element, service: service.clone(), resource: resource.clone() });
        // A promotion never overlaps; the check reports the mark.
        if kind == replicated::ELEMENT {
            resource.isolation.overlaps = false;
            resource.isolation.always_ready = false;
        }
        let here = Ancestor { kind, attributes: &attributes, above: Some(above) };
        resource.children = self.read_children(element, service, &here, names);
        Some(resource)
    }

    /// Whether the definition that the element refers to is used elsewhere too.
    fn is_shared(&self, element: ElementId) -> bool {
        let Some(reference) = self.document.attribute(element, "ref") else { return false };
        self.uses.get(&(self.document.name(element), reference)).is_some_and(|count| *count > 1)
    }

    /// The attributes of an element, or of the referenced definition overlaid with the element's `__` attributes.
    /// `None` for a dangling reference, which the checks report.
    fn own_or_defined(&self, element: ElementId) -> Option<BTreeMap<String, String>> {
        let own = self.attributes(element).into_iter();
        let Some(reference) = self.document.attribute(element, "ref") else { return Some(own.collect()) };
        let key = (self.document.name(element).to_owned(), reference.to_owned());
        let definition = *self.definitions.get(&key)?;
        let mut attributes: BTreeMap<String, String> = self.attributes(definition).into_iter().collect();
        attributes.extend(own.filter(|(name, _)| name.starts_with("__")));
        Some(attributes)
    }

    /// White space around a value is usually an invisible typo. It is significant in multi-line text, and an arbitrary
    /// agent can have a parameter that needs it.
    fn attributes(&self, element: ElementId) -> Vec<(String, String)> {
        let has_free_attributes = mapping::kind(self.document.name(element)).is_some_and(|kind| kind.free_attributes);
        let clean = |value: &str| {
            let clean = value.trim();
            if has_free_attributes || clean.contains('\n') { value.to_owned() } else { clean.to_owned() }
        };
        self.document.attributes(element).iter().map(|(name, value)| (name.clone(), clean(value))).collect()
    }

    /// `<action>` elements of the definition, then those of the element itself, which take precedence.
    fn read_actions(&self, element: ElementId) -> Vec<ActionOverride> {
        let key = |reference: &str| (self.document.name(element).to_owned(), reference.to_owned());
        let definition = self.document.attribute(element, "ref").and_then(|name| self.definitions.get(&key(name)));
        let mut actions: Vec<ActionOverride> = Vec::new();
        for source in definition.copied().into_iter().chain([element]) {
            for action in self.document.children_named(source, "action") {
                let Some(name) = self.text(action, "name") else { continue };
                let depth = self.text(action, "depth").filter(|depth| *depth != "*");
                let read = ActionOverride {
                    name: name.to_owned(),
                    depth: depth.map(|depth| u32::try_from(atoi(depth).max(0)).unwrap_or(0)),
                    interval_ms: self.text(action, "interval").map(parse_duration_ms),
                    timeout_ms: self.text(action, "timeout").map(parse_duration_ms),
                };
                actions.retain(|earlier| earlier.name != read.name || earlier.depth != read.depth);
                actions.push(read);
            }
        }
        actions
    }

    /// Arguments of a fence agent. Surrounding white space is significant only in passwords.
    fn arguments(&self, element: ElementId, left_out: &[&str]) -> Vec<(String, String)> {
        let attributes = self.document.attributes(element).iter();
        let arguments = attributes.filter(|(name, _)| !left_out.contains(&name.as_str())).map(|(name, value)| {
            let value = if name.contains("passw") { value } else { value.trim() };
            (name.clone(), value.to_owned())
        });
        arguments.collect()
    }

    pub(super) fn text(&self, element: ElementId, name: &str) -> Option<&str> {
        self.document.attribute(element, name).map(str::trim).filter(|value| !value.is_empty())
    }

    /// Reads a switch as RHEL 6 does: on if its numeric value is not 0, so "yes" is off.
    pub(super) fn switch(&mut self, element: ElementId, name: &str) -> bool {
        let Some(text) = self.document.attribute(element, name) else { return false };
        let on = atoi(text) != 0;
        if !on && is_true(text) {
            let text = sentence!("{name}=\"{text}\" is treated as off", name, text);
            let place = self.document.attribute_place(element, name);
            self.report("switch-not-a-number", Severity::Warning, place, text, "use 1 for on, 0 for off");
        }
        on
    }

    pub(super) fn number<N: std::str::FromStr>(&mut self, element: ElementId, name: &str) -> Option<N> {
        let text = self.text(element, name)?;
        if let Ok(number) = text.parse() {
            return Some(number);
        }
        let (text, hint) = match text.parse::<i128>() {
            Ok(..0) => (sentence!("{name}=\"{text}\" is negative", name, text), "enter a whole number of 0 or higher"),
            Ok(_) => (sentence!("{name}=\"{text}\" is too large", name, text), "enter a smaller number"),
            Err(_) => (
                sentence!("{name}=\"{text}\" is not a valid number", name, text),
                "enter a whole number without a unit",
            ),
        };
        let place = self.document.attribute_place(element, name);
        self.report("invalid-number", Severity::Error, place, text, hint);
        None
    }

    fn required_number<N: std::str::FromStr>(&mut self, element: ElementId, name: &str) -> Option<N> {
        if self.text(element, name).is_none() {
            let text = sentence!("<{element}> has no {name} attribute", element = self.document.name(element), name);
            let place = self.document.place(element);
            self.report(
                "attribute-missing",
                Severity::Error,
                place,
                text,
                "add the missing attribute, with a value of 1 or higher",
            );
        }
        self.number(element, name)
    }

    fn report(&mut self, rule: &str, severity: Severity, place: ConfLocation, text: impl Into<Text>, hint: &str) {
        self.findings.push(Finding::new(rule, severity, place, text, hint));
    }
}

/// The recovery policy; `Err` holds RHEL 6's interpretation of an unknown value (rhel6.md#recovery).
pub(super) fn parse_recovery(text: &str) -> Result<Recovery, Recovery> {
    let word = text.to_ascii_lowercase();
    let instead = if word.contains("disable") { Recovery::RestartDisable } else { Recovery::Restart };
    Recovery::ALL.into_iter().find(|policy| policy.name() == word).ok_or(instead)
}

fn read_isolation(attributes: &BTreeMap<String, String>) -> Isolation {
    let text = |name: &str| attributes.get(name).map(|value| value.trim().to_ascii_lowercase()).unwrap_or_default();
    let count = |name: &str| u32::try_from(atoi(&text(name)).max(0)).unwrap_or(u32::MAX);
    Isolation {
        independent_subtree: match text("__independent_subtree").as_str() {
            "1" | "yes" => 1,
            "2" | "non-critical" => 2,
            _ => 0,
        },
        timeouts_unenforced: matches!(text("__enforce_timeouts").as_str(), "0" | "no"),
        max_failures: count("__max_failures"),
        failure_expire_ms: parse_duration_ms(&text("__failure_expire_time")),
        max_restarts: count("__max_restarts"),
        restart_expire_ms: parse_duration_ms(&text("__restart_expire_time")),
        overlaps: matches!(text("__overlap").as_str(), "move" | "always"),
        always_ready: text("__overlap") == "always",
    }
}

/// The resource's own attributes, without `__` attributes and without unused ones that need not be kept. Otherwise a
/// change to the service (name, domain) would look like a change to its resources and restart them.
fn effective(
    kind: &str,
    attributes: &BTreeMap<String, String>,
    keep: impl Fn(&str) -> bool,
) -> BTreeMap<String, String> {
    let unused = |name: &str| {
        let attribute = mapping::kind(kind).and_then(|kind| kind.attribute(name));
        attribute.is_some_and(|attribute| {
            matches!(attribute.becomes, AttributeMapping::Known | AttributeMapping::Ignored(_))
        })
    };
    // An agent with another instance cannot find what it started, so that change needs a restart.
    let is_mark = |name: &str| name.starts_with("__") && name != mapping::INSTANCE;
    let kept = attributes.iter().filter(|(name, _)| !is_mark(name) && *name != "ref" && (!unused(name) || keep(name)));
    kept.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Fills in inherited attributes that the element does not set.
fn inherit(kind: &str, attributes: &mut BTreeMap<String, String>, above: &Ancestor<'_>) {
    let Some(kind) = mapping::kind(kind) else { return };
    for attribute in kind.attributes {
        let Some(inherits) = attribute.inherits else { continue };
        if attributes.contains_key(attribute.name) {
            continue;
        }
        let mut at = Some(above);
        while let Some(ancestor) = at {
            let fits = inherits.kind.is_none_or(|kind| kind == ancestor.kind);
            if let Some(value) = ancestor.attributes.get(inherits.attribute).filter(|_| fits) {
                attributes.insert(attribute.name.to_owned(), value.clone());
                break;
            }
            at = ancestor.above;
        }
    }
}

/// Number of occurrences of each name.
pub type Names = BTreeMap<String, usize>;

/// Makes a resource name unique among the service's earlier `names`: the second `ip:10.0.0.1` becomes `ip:10.0.0.1#2`.
pub fn unique_name(name: String, names: &mut Names) -> String {
    let uses = names.entry(name.clone()).or_default();
    *uses += 1;
    if *uses == 1 { name } else { format!("{name}#{uses}") }
}

//! Applies one edit to a document.

use super::names::Names;
use super::{
    AttributeChanges, Attributes, DomainSpec, Edit, EditError, InstanceSpec, MethodSpec, ResourceSpec, ServiceSpec,
    find, find_service, ordered, primary_of,
};
use crate::agents::mapping;
use crate::conf::cluster::connectivity::words;
use crate::conf::document::splice::NewElement;
use crate::conf::document::{Document, ElementId, xml};
use crate::conf::duration::atoi;
use crate::conf::services::placement::is_condition;
use crate::ids::{DomainName, NodeId, NodeName, ServiceName};
use crate::sentence;
use crate::sentence::Text;

pub(super) struct Editor {
    pub(super) document: Document,
    names: Option<Names>,
}

impl Editor {
    pub(super) fn new(document: Document) -> Self {
        Self { document, names: None }
    }

    pub(super) fn names(&mut self) -> &mut Names {
        self.names.get_or_insert_with(|| Names::read(&self.document))
    }

    pub(super) fn apply(&mut self, edit: &Edit) -> Result<(), EditError> {
        self.perform(edit)?;
        let only_adds = matches!(
            edit,
            Edit::AddFenceDevice { .. } | Edit::AddDomain { .. } | Edit::AddService { .. } | Edit::AddRule { .. }
        );
        if !only_adds {
            self.names = None;
            self.document.join_texts();
        }
        Ok(())
    }

    fn perform(&mut self, edit: &Edit) -> Result<(), EditError> {
        match edit {
            Edit::SetClusterName { name } => self.set_root("name", name),
            Edit::SetVersion { version } => self.set_root("config_version", &version.to_string()),
            Edit::AddNode { name, id, votes, altname } => self.add_node(name, *id, *votes, altname.as_deref()),
            Edit::SetNode { name, attributes, altname } => self.set_node(name, attributes, altname.as_deref()),
            Edit::SetNodeAttributes { node, attributes } => self.set_node_attributes(node, attributes),
            Edit::RemoveNode { name, from_domains } => self.remove_node(name, *from_domains),
            Edit::AddFenceDevice { name, agent, attributes } => self.add_fence_device(name, agent, attributes),
            Edit::SetFenceDevice { name, attributes } => self.set_fence_device(name, attributes),
            Edit::RemoveFenceDevice { name } => self.remove_fence_device(name),
            Edit::SetFenceMethods { node, methods } => self.set_fence_methods(node, methods),
            Edit::SetUnfence { node, devices } => self.set_unfence(node, devices),
            Edit::AddDomain { domain } => self.add_domain(domain),
            Edit::SetDomain { name, domain } => self.set_domain(name, domain),
            Edit::RemoveDomain { name } => self.remove_domain(name),
            Edit::AddResource { kind, attributes, actions } => self.add_resource(kind, attributes, actions),
            Edit::SetResource { kind, name, attributes, actions } => {
                self.set_resource(kind, name, attributes, actions.as_deref())
            }
            Edit::RemoveResource { kind, name } => self.remove_resource(kind, name),
            Edit::AddService { service } => self.add_service(service),
            Edit::SetService { name, attributes, resources } => {
                self.set_service(name, attributes, resources.as_deref())
            }
            Edit::RenameService { name, to } => self.rename_service(name, to),
            Edit::RemoveService { name } => self.remove_service(name),
            Edit::AddRule { rule } => self.add_rule(rule),
            Edit::RemoveRule { rule } => self.remove_rule(rule),
            Edit::SetCman { attributes } => self.set_section("cman", attributes),
            Edit::SetTotem { attributes } => self.set_section("totem", attributes),
            Edit::SetFenceDaemon { attributes } => self.set_section("fence_daemon", attributes),
            Edit::SetRm { attributes } => self.set_section("rm", attributes),
            Edit::SetLink { number, attributes } => self.set_link(*number, attributes),
            Edit::SetQdevice { attributes, heuristics } => self.set_qdevice(attributes, heuristics.as_deref()),
            Edit::RemoveQdevice => self.remove_qdevice(),
            Edit::SetConnectivity { attributes, targets } => self.set_connectivity(attributes, targets.as_deref()),
            Edit::SetLogging { daemon, subsys, attributes } => {
                self.set_logging(daemon.as_deref(), subsys.as_deref(), attributes)
            }
        }
    }

    fn root(&self) -> Result<ElementId, EditError> {
        self.document.root().ok_or(EditError::NotEditable)
    }

    fn set_root(&mut self, name: &str, value: &str) -> Result<(), EditError> {
        check_value(name, value)?;
        let root = self.root()?;
        self.document.set_attribute(root, name, value);
        Ok(())
    }

    /// The element at a path below `<cluster>`, created if missing.
    pub(super) fn ensure(&mut self, path: &[&str]) -> Result<ElementId, EditError> {
        let mut at = self.root()?;
        for name in path {
            at = match self.document.child(at, name) {
                Some(child) => child,
                None => self.document.append(at, &NewElement { name: (*name).to_owned(), ..NewElement::default() }),
            };
        }
        Ok(at)
    }

    pub(super) fn set_section(&mut self, name: &str, changes: &AttributeChanges) -> Result<(), EditError> {
        let section = self.ensure(&[name])?;
        self.change(section, changes)
    }

    pub(super) fn change(&mut self, id: ElementId, changes: &AttributeChanges) -> Result<(), EditError> {
        for (name, value) in changes {
            if !xml::is_name(name) {
                return Err(EditError::NameInvalid { name: name.clone() });
            }
            match value.as_deref().filter(|value| !value.is_empty()) {
                Some(value) => {
                    check_value(name, value)?;
                    self.document.set_attribute(id, name, value);
                }
                None => self.document.remove_attribute(id, name),
            }
        }
        Ok(())
    }

    /// An edit that can describe only the attributes `described` keeps the others of the child with the same name.
    pub(super) fn with_other_attributes(
        &self,
        parent: Option<ElementId>,
        mut wanted: Vec<NewElement>,
        described: &[&str],
    ) -> Vec<NewElement> {
        let mut present = Vec::from_iter(parent.into_iter().flat_map(|parent| self.document.children(parent)));
        for new in &mut wanted {
            let key = key_by_name(&new.name, &new.attributes);
            let is_same = |id: &ElementId| {
                self.document.name(*id) == new.name && key_by_name(&new.name, self.document.attributes(*id)) == key
            };
            let Some(index) = present.iter().position(is_same) else { continue };
            let written = self.document.attributes(present.remove(index));
            new.attributes.extend(written.iter().filter(|(name, _)| !described.contains(&name.as_str())).cloned());
        }
        wanted
    }

    pub(super) fn append(&mut self, parent: ElementId, element: &NewElement) -> Result<ElementId, EditError> {
        check_element(element)?;
        Ok(self.document.append(parent, element))
    }

    pub(super) fn node(&self, name: &NodeName) -> Result<ElementId, EditError> {
        find(&self.document, "/cluster/clusternodes/clusternode", "name", name.as_str())
            .ok_or_else(|| EditError::NotFound { what: "node", name: name.0.clone() })
    }

    fn add_node(
        &mut self,
        name: &NodeName,
        id: Option<NodeId>,
        votes: Option<u32>,
        altname: Option<&str>,
    ) -> Result<(), EditError> {
        if self.node(name).is_ok() {
            return Err(EditError::Exists { what: "node", name: name.0.clone() });
        }
        let nodes = self.document.select("/cluster/clusternodes/clusternode");
        let taken: Vec<u32> =
            nodes.iter().filter_map(|node| self.document.attribute(*node, "nodeid")?.trim().parse().ok()).collect();
        let id = match id {
            Some(NodeId(id)) if taken.contains(&id) => {
                return Err(EditError::Exists { what: "node with ID", name: id.to_string() });
            }
            Some(NodeId(id)) => id,
            None => (1..).find(|id| !taken.contains(id)).unwrap_or(u32::MAX),
        };
        let mut attributes = vec![("name".to_owned(), name.0.clone()), ("nodeid".to_owned(), id.to_string())];
        attributes.extend(votes.map(|votes| ("votes".to_owned(), votes.to_string())));
        let children = altname.filter(|altname| !altname.is_empty()).map(new_altname).into_iter().collect();
        let parent = self.ensure(&["clusternodes"])?;
        let votes_before = self.votes();
        self.append(parent, &NewElement { name: "clusternode".to_owned(), attributes, children })?;
        self.adjust_expected_votes(votes_before);
        self.adjust_two_node(nodes.len(), nodes.len() + 1)
    }

    /// The total votes of all nodes.
    fn votes(&self) -> u32 {
        let nodes = self.document.select("/cluster/clusternodes/clusternode");
        let votes =
            |node: &ElementId| self.document.attribute(*node, "votes").and_then(|votes| votes.trim().parse().ok());
        nodes.iter().map(|node| votes(node).unwrap_or(1)).fold(0, u32::saturating_add)
    }

    /// Updates `expected_votes` if it was equal to the sum of the nodes' votes.
    fn adjust_expected_votes(&mut self, votes_before: u32) {
        let Some(cman) = self.document.select("/cluster/cman").first().copied() else { return };
        let expected = self.document.attribute(cman, "expected_votes").and_then(|text| text.trim().parse::<u32>().ok());
        let two_node = self.document.attribute(cman, "two_node").is_some_and(|text| atoi(text) != 0);
        if expected == Some(votes_before) && !two_node {
            self.document.set_attribute(cman, "expected_votes", &self.votes().to_string());
        }
    }

    /// Two nodes need `two_node`, any other number must not have it (rhel6.md#ccs).
    pub(super) fn adjust_two_node(&mut self, before: usize, after: usize) -> Result<(), EditError> {
        // two_node counts nodes, not votes: with more than one vote on a node it would be refused.
        let one_vote_each = self
            .document
            .select("/cluster/clusternodes/clusternode")
            .iter()
            .all(|&node| self.document.attribute(node, "votes").is_none_or(|votes| votes.trim() == "1"));
        if after == 2 && one_vote_each && self.document.select("/cluster/qdevice").is_empty() {
            let set = |value: &str| Some(value.to_owned());
            let changes = [("expected_votes".to_owned(), set("1")), ("two_node".to_owned(), set("1"))];
            return self.set_section("cman", &changes.into());
        }
        if before == 2
            && let Some(cman) = self.document.select("/cluster/cman").first().copied()
            && self.document.attribute(cman, "two_node").is_some()
        {
            self.document.remove_attribute(cman, "two_node");
            if self.document.attribute(cman, "expected_votes") == Some("1") {
                self.document.remove_attribute(cman, "expected_votes");
            }
            self.remove_if_bare(cman);
        }
        Ok(())
    }

    fn set_node(
        &mut self,
        name: &NodeName,
        changes: &AttributeChanges,
        altname: Option<&str>,
    ) -> Result<(), EditError> {
        let node = self.node(name)?;
        if changes.contains_key("name") {
            return Err(EditError::NotChangeable { what: "name", of: "node" });
        }
        self.change(node, changes)?;
        match (altname, self.document.child(node, "altname")) {
            (None, _) => {}
            (Some(""), Some(element)) => self.document.remove(element),
            (Some(""), None) => {}
            (Some(altname), Some(element)) => {
                check_value("altname", altname)?;
                self.document.set_attribute(element, "name", altname);
            }
            (Some(altname), None) => {
                self.append(node, &new_altname(altname))?;
            }
        }
        Ok(())
    }

    fn remove_node(&mut self, name: &NodeName, from_domains: bool) -> Result<(), EditError> {
        let node = self.node(name)?;
        let memberships: Vec<ElementId> = self
            .document
            .select("/cluster/rm/failoverdomains/failoverdomain/failoverdomainnode")
            .into_iter()
            .filter(|member| self.document.attribute(*member, "name") == Some(name.as_str()))
            .collect();
        if !from_domains {
            self.refuse_if_used("node", name.as_str(), &memberships)?;
        }
        for membership in memberships {
            self.document.remove(membership);
        }
        let before = self.document.select("/cluster/clusternodes/clusternode").len();
        let votes_before = self.votes();
        self.document.remove(node);
        self.adjust_expected_votes(votes_before);
        self.adjust_two_node(before, before - 1)
    }

    /// Fails if the object is in use, and names its users: failover domain east, node n1, service:web.
    fn refuse_if_used(&self, what: &'static str, name: &str, uses: &[ElementId]) -> Result<(), EditError> {
        let mut users: Vec<Text> = Vec::new();
        for user in uses.iter().map(|id| self.user_of(*id)) {
            if !users.contains(&user) {
                users.push(user);
            }
        }
        if users.is_empty() { Ok(()) } else { Err(EditError::InUse { what, name: name.to_owned(), users }) }
    }

    fn user_of(&self, id: ElementId) -> Text {
        let mut at = Some(id);
        while let Some(id) = at {
            let name =
                || self.document.attribute(id, "name").or(self.document.attribute(id, "ref")).unwrap_or_default();
            match self.document.name(id) {
                "clusternode" => return sentence!("node {name}", name = name()).into(),
                "failoverdomain" => return sentence!("failover domain {name}", name = name()).into(),
                kind @ ("service" | "vm") => return format!("{kind}:{}", name()).into(),
                _ => at = self.document.parent(id),
            }
        }
        self.document.place(id).path.into()
    }

    fn device_uses(&self, name: &str) -> Vec<ElementId> {
        let fence = self.document.select("/cluster/clusternodes/clusternode/fence/method/device");
        let unfence = self.document.select("/cluster/clusternodes/clusternode/unfence/device");
        let uses = fence.into_iter().chain(unfence);
        uses.filter(|device| self.document.attribute(*device, "name") == Some(name)).collect()
    }

    fn fence_device(&self, name: &str) -> Result<ElementId, EditError> {
        find(&self.document, "/cluster/fencedevices/fencedevice", "name", name)
            .ok_or_else(|| EditError::NotFound { what: "fence device", name: name.to_owned() })
    }

    fn add_fence_device(&mut self, name: &str, agent: &str, attributes: &Attributes) -> Result<(), EditError> {
        if !self.names().devices.insert(name.to_owned()) {
            return Err(EditError::Exists { what: "fence device", name: name.to_owned() });
        }
        let mut all = vec![("name".to_owned(), name.to_owned()), ("agent".to_owned(), agent.to_owned())];
        all.extend(ordered(attributes, "").into_iter().filter(|(key, _)| key != "name" && key != "agent"));
        let parent = self.ensure(&["fencedevices"])?;
        self.append(parent, &NewElement { name: "fencedevice".to_owned(), attributes: all, children: Vec::new() })?;
        Ok(())
    }

    fn set_fence_device(&mut self, name: &str, changes: &AttributeChanges) -> Result<(), EditError> {
        let device = self.fence_device(name)?;
        if let Some(new_name) = new_name(changes, "name", "fence device", name)? {
            if self.fence_device(new_name).is_ok() {
                return Err(EditError::Exists { what: "fence device", name: new_name.to_owned() });
            }
            for instance in self.device_uses(name) {
                self.document.set_attribute(instance, "name", new_name);
            }
        }
        self.change(device, changes)
    }

    fn remove_fence_device(&mut self, name: &str) -> Result<(), EditError> {
        let device = self.fence_device(name)?;
        self.refuse_if_used("fence device", name, &self.device_uses(name))?;
        self.document.remove(device);
        Ok(())
    }

    fn set_fence_methods(&mut self, node: &NodeName, methods: &[MethodSpec]) -> Result<(), EditError> {
        let node = self.node(node)?;
        let wanted: Vec<NewElement> = methods.iter().map(new_method).collect();
        for method in methods {
            self.check_devices_exist(&method.devices)?;
        }
        let wanted = self.with_other_attributes(self.document.child(node, "fence"), wanted, &["name"]);
        self.reconcile_below(node, "fence", &wanted)
    }

    fn set_unfence(&mut self, node: &NodeName, devices: &[InstanceSpec]) -> Result<(), EditError> {
        let node = self.node(node)?;
        self.check_devices_exist(devices)?;
        let wanted: Vec<NewElement> = devices.iter().map(new_instance).collect();
        self.reconcile_below(node, "unfence", &wanted)
    }

    fn check_devices_exist(&mut self, devices: &[InstanceSpec]) -> Result<(), EditError> {
        let missing = devices.iter().find(|instance| !self.names().devices.contains(&instance.device));
        missing.map_or(Ok(()), |it| Err(EditError::NotFound { what: "fence device", name: it.device.clone() }))
    }

    /// Sets the children of `<fence>` or `<unfence>`; does not create an empty section.
    fn reconcile_below(&mut self, node: ElementId, section: &str, wanted: &[NewElement]) -> Result<(), EditError> {
        wanted.iter().try_for_each(check_element)?;
        let section = match self.document.child(node, section) {
            Some(section) => section,
            None if wanted.is_empty() => return Ok(()),
            None => self.document.append(node, &NewElement { name: section.to_owned(), ..NewElement::default() }),
        };
        self.document.reconcile(section, wanted, |name| matches!(name, "method" | "device"), key_by_name);
        Ok(())
    }

    /// Failover domain names are case-insensitive (rhel6.md#service-attributes).
    fn domain(&self, name: &DomainName) -> Result<ElementId, EditError> {
        let same = |id: &ElementId| {
            self.document.attribute(*id, "name").is_some_and(|other| other.eq_ignore_ascii_case(name.as_str()))
        };
        let domains = self.document.select("/cluster/rm/failoverdomains/failoverdomain");
        domains
            .into_iter()
            .find(same)
            .ok_or_else(|| EditError::NotFound { what: "failover domain", name: name.0.clone() })
    }

    fn domain_uses(&self, name: &DomainName) -> Vec<ElementId> {
        let uses =
            ["/cluster/rm/service", "/cluster/rm/vm", "/cluster/rm/resources/service", "/cluster/rm/resources/vm"];
        let services = uses.into_iter().flat_map(|path| self.document.select(path));
        let of_domain = |id: &ElementId| {
            self.document.attribute(*id, "domain").is_some_and(|domain| domain.eq_ignore_ascii_case(name.as_str()))
        };
        services.filter(of_domain).collect()
    }

    fn add_domain(&mut self, spec: &DomainSpec) -> Result<(), EditError> {
        if !self.names().domains.insert(spec.name.0.to_ascii_lowercase()) {
            return Err(EditError::Exists { what: "failover domain", name: spec.name.0.clone() });
        }
        let parent = self.ensure(&["rm", "failoverdomains"])?;
        let flags = [("ordered", spec.ordered), ("restricted", spec.restricted), ("nofailback", spec.nofailback)];
        let mut attributes = vec![("name".to_owned(), spec.name.0.clone())];
        attributes.extend(flags.map(|(name, on)| (name.to_owned(), u8::from(on).to_string())));
        let children = domain_nodes(spec);
        self.append(parent, &NewElement { name: "failoverdomain".to_owned(), attributes, children })?;
        Ok(())
    }

    fn set_domain(&mut self, name: &DomainName, spec: &DomainSpec) -> Result<(), EditError> {
        let domain = self.domain(name)?;
        if !spec.name.0.eq_ignore_ascii_case(name.as_str()) && self.domain(&spec.name).is_ok() {
            return Err(EditError::Exists { what: "failover domain", name: spec.name.0.clone() });
        }
        if spec.name != *name {
            check_value("name", spec.name.as_str())?;
            for service in self.domain_uses(name) {
                self.document.set_attribute(service, "domain", spec.name.as_str());
            }
            self.document.set_attribute(domain, "name", spec.name.as_str());
        }
        for (flag, on) in [("ordered", spec.ordered), ("restricted", spec.restricted), ("nofailback", spec.nofailback)]
        {
            let was_on = self.document.attribute(domain, flag).is_some_and(|text| atoi(text) != 0);
            if on != was_on {
                self.document.set_attribute(domain, flag, if on { "1" } else { "0" });
            }
        }
        let wanted = self.with_other_attributes(Some(domain), domain_nodes(spec), &["name", "priority"]);
        wanted.iter().try_for_each(check_element)?;
        self.document.reconcile(domain, &wanted, |name| name == "failoverdomainnode", key_by_name);
        Ok(())
    }

    fn remove_domain(&mut self, name: &DomainName) -> Result<(), EditError> {
        let domain = self.domain(name)?;
        self.refuse_if_used("failover domain", name.as_str(), &self.domain_uses(name))?;
        self.document.remove(domain);
        Ok(())
    }

    fn resource(&self, kind: &str, name: &str) -> Result<ElementId, EditError> {
        let found = self.document.select("/cluster/rm/resources").into_iter().find_map(|resources| {
            self.document
                .children_named(resources, kind)
                .find(|id| mapping::primary_value(kind, |key| self.document.attribute(*id, key)) == Some(name))
        });
        found.ok_or_else(|| EditError::NotFound { what: "resource", name: format!("{kind}:{name}") })
    }

    fn resource_uses(&self, kind: &str, name: &str) -> Vec<ElementId> {
        let rms = self.document.select("/cluster/rm");
        let all = rms.into_iter().flat_map(|rm| self.document.descendants(rm));
        all.filter(|id| self.document.name(*id) == kind && self.document.attribute(*id, "ref") == Some(name)).collect()
    }

    fn add_resource(&mut self, kind: &str, attributes: &Attributes, actions: &[Attributes]) -> Result<(), EditError> {
        let Some(name) = mapping::primary_value(kind, |key| attributes.get(key).map(String::as_str)) else {
            return Err(EditError::AttributeMissing {
                what: sentence!("resource of type {kind}", kind).into(),
                attribute: primary_of(kind),
            });
        };
        if self.resource(kind, name).is_ok() {
            return Err(EditError::Exists { what: "resource", name: format!("{kind}:{name}") });
        }
        let parent = self.ensure(&["rm", "resources"])?;
        let attributes = ordered(attributes, primary_of(kind));
        let children = actions.iter().map(new_action).collect();
        self.append(parent, &NewElement { name: kind.to_owned(), attributes, children })?;
        Ok(())
    }

    fn set_resource(
        &mut self,
        kind: &str,
        name: &str,
        changes: &AttributeChanges,
        actions: Option<&[Attributes]>,
    ) -> Result<(), EditError> {
        let resource = self.resource(kind, name)?;
        let naming = mapping::kind(kind)
            .and_then(|row| row.primary_instead)
            .filter(|_| self.document.attribute(resource, primary_of(kind)).is_none())
            .unwrap_or(primary_of(kind));
        if let Some(new_name) = new_name(changes, naming, "resource", name)? {
            if self.resource(kind, new_name).is_ok() {
                return Err(EditError::Exists { what: "resource", name: format!("{kind}:{new_name}") });
            }
            for reference in self.resource_uses(kind, name) {
                self.document.set_attribute(reference, "ref", new_name);
            }
        }
        self.change(resource, changes)?;
        if let Some(actions) = actions {
            let wanted: Vec<NewElement> = actions.iter().map(new_action).collect();
            wanted.iter().try_for_each(check_element)?;
            self.document.reconcile(resource, &wanted, |name| name == "action", key_of_resource);
        }
        Ok(())
    }

    fn remove_resource(&mut self, kind: &str, name: &str) -> Result<(), EditError> {
        let resource = self.resource(kind, name)?;
        self.refuse_if_used("resource", &format!("{kind}:{name}"), &self.resource_uses(kind, name))?;
        self.document.remove(resource);
        Ok(())
    }

    fn service(&self, name: &ServiceName) -> Result<ElementId, EditError> {
        find_service(&self.document, name)
            .ok_or_else(|| EditError::NotFound { what: "service", name: name.bare().to_owned() })
    }

    fn dependents(&self, name: &ServiceName) -> Vec<ElementId> {
        let users = |attribute| self.lists_with(&["/cluster/rm/service", "/cluster/rm/vm"], attribute, name);
        ["depend", "needs", "after"].into_iter().flat_map(users).map(|(element, _)| element).collect()
    }

    fn add_service(&mut self, spec: &ServiceSpec) -> Result<(), EditError> {
        let name = ServiceName::parse(spec.name.as_str());
        if self.names().services.contains_key(&name) {
            return Err(EditError::Exists { what: "service", name: name.bare().to_owned() });
        }
        let kind = name.as_str().split(':').next().unwrap_or("service").to_owned();
        if !matches!(kind.as_str(), "service" | "vm") {
            return Err(EditError::NameInvalid { name: name.to_string() });
        }
        let mut attributes = vec![("name".to_owned(), name.bare().to_owned())];
        attributes.extend(ordered(&spec.attributes, "").into_iter().filter(|(key, _)| key != "name"));
        if kind == "service" {
            let given = spec.attributes.get("instance").cloned();
            let own = if given.is_none() { self.own_instance(name.bare()) } else { None };
            attributes.extend(own.clone().map(|instance| ("instance".to_owned(), instance)));
            let instance = given.or(own).filter(|instance| !instance.is_empty());
            self.names().instances.insert(instance.unwrap_or_else(|| name.bare().to_owned()));
        }
        let children = spec.resources.iter().map(ResourceSpec::to_element).collect();
        let parent = self.ensure(&["rm"])?;
        let element = self.append(parent, &NewElement { name: kind, attributes, children })?;
        self.names().services.insert(name, element);
        Ok(())
    }

    /// An unused instance for a new service, if a renamed service still runs under its name.
    fn own_instance(&mut self, name: &str) -> Option<String> {
        let taken = &self.names().instances;
        let mut numbered = (2..=taken.len() + 2).map(|number| format!("{name}-{number}"));
        taken.contains(name).then(|| numbered.find(|instance| !taken.contains(instance))).flatten()
    }

    fn rename_service(&mut self, name: &ServiceName, to: &str) -> Result<(), EditError> {
        let name = ServiceName::parse(name.as_str());
        let service = self.service(&name)?;
        if self.document.name(service) == "vm" {
            // It is the name of the guest.
            return Err(EditError::NotChangeable { what: "name", of: "virtual machine" });
        }
        let instance = self.document.attribute(service, "instance").unwrap_or(name.bare()).to_owned();
        let instance = Some(instance).filter(|instance| instance != to);
        let changes = [("name".to_owned(), Some(to.to_owned())), ("instance".to_owned(), instance)];
        self.set_service(&name, &changes.into(), None)
    }

    fn set_service(
        &mut self,
        name: &ServiceName,
        changes: &AttributeChanges,
        resources: Option<&[ResourceSpec]>,
    ) -> Result<(), EditError> {
        let name = ServiceName::parse(name.as_str());
        let service = self.service(&name)?;
        if let Some(bare) = new_name(changes, "name", "service", name.bare())? {
            let renamed = ServiceName::from(format!("{}:{bare}", self.document.name(service)));
            if self.service(&renamed).is_ok() {
                return Err(EditError::Exists { what: "service", name: renamed.bare().to_owned() });
            }
            for dependent in self.dependents(&name) {
                let is_old = |other: &str| ServiceName::parse(other.trim()) == name;
                if let Some(needs) = self.document.attribute(dependent, "needs").filter(|it| words(it).any(is_old)) {
                    let needs: Vec<&str> =
                        words(needs).map(|one| if is_old(one) { renamed.as_str() } else { one }).collect();
                    self.document.set_attribute(dependent, "needs", &needs.join(","));
                }
            }
            self.replace_in_lists(&name, Some(&renamed));
        }
        self.change(service, changes)?;
        if let Some(resources) = resources {
            let mut wanted: Vec<NewElement> = resources.iter().map(ResourceSpec::to_element).collect();
            wanted.extend(self.actions_of(service));
            wanted.iter().try_for_each(check_element)?;
            self.document.reconcile(service, &wanted, |name| !is_condition(name), key_of_resource);
        }
        Ok(())
    }

    /// The service's own `<action>` elements, which are kept because they are not part of the resource tree.
    fn actions_of(&self, service: ElementId) -> Vec<NewElement> {
        let actions = self.document.children_named(service, "action").map(|action| NewElement {
            name: "action".to_owned(),
            attributes: self.document.attributes(action).to_vec(),
            children: Vec::new(),
        });
        actions.collect()
    }

    fn remove_service(&mut self, name: &ServiceName) -> Result<(), EditError> {
        let name = ServiceName::parse(name.as_str());
        let service = self.service(&name)?;
        self.refuse_if_used("service", name.as_str(), &self.dependents(&name))?;
        self.replace_in_lists(&name, None);
        self.document.remove(service);
        Ok(())
    }
}

pub(super) fn new_action(action: &Attributes) -> NewElement {
    NewElement { name: "action".to_owned(), attributes: ordered(action, "name"), children: Vec::new() }
}

fn new_altname(name: &str) -> NewElement {
    let attributes = vec![("name".to_owned(), name.to_owned())];
    NewElement { name: "altname".to_owned(), attributes, children: Vec::new() }
}

fn new_method(method: &MethodSpec) -> NewElement {
    NewElement {
        name: "method".to_owned(),
        attributes: vec![("name".to_owned(), method.name.clone())],
        children: method.devices.iter().map(new_instance).collect(),
    }
}

fn new_instance(instance: &InstanceSpec) -> NewElement {
    let mut attributes = vec![("name".to_owned(), instance.device.clone())];
    attributes.extend(ordered(&instance.attributes, "").into_iter().filter(|(key, _)| key != "name"));
    NewElement { name: "device".to_owned(), attributes, children: Vec::new() }
}

fn domain_nodes(spec: &DomainSpec) -> Vec<NewElement> {
    let nodes = spec.nodes.iter().map(|node| {
        let mut attributes = vec![("name".to_owned(), node.name.0.clone())];
        attributes.extend(node.priority.map(|priority| ("priority".to_owned(), priority.to_string())));
        NewElement { name: "failoverdomainnode".to_owned(), attributes, children: Vec::new() }
    });
    nodes.collect()
}

pub(super) fn key_by_name(_: &str, attributes: &[(String, String)]) -> String {
    attributes.iter().find(|(key, _)| key == "name").map(|(_, value)| value.clone()).unwrap_or_default()
}

/// Distinguishes resources of the same type: reference, naming attribute, or for actions name and depth.
fn key_of_resource(kind: &str, attributes: &[(String, String)]) -> String {
    let value = |name: &str| attributes.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str());
    if kind == "action" {
        return format!("{} {}", value("name").unwrap_or_default(), value("depth").unwrap_or_default());
    }
    match value("ref") {
        Some(reference) => format!("ref {reference}"),
        None => format!("name {}", mapping::primary_value(kind, value).unwrap_or_default()),
    }
}

/// The new name, if the changes rename the object.
fn new_name<'c>(
    changes: &'c AttributeChanges,
    attribute: &'static str,
    what: &'static str,
    old: &str,
) -> Result<Option<&'c str>, EditError> {
    match changes.get(attribute) {
        None => Ok(None),
        Some(Some(name)) if !name.is_empty() => Ok(Some(name.as_str()).filter(|name| *name != old)),
        Some(_) => Err(EditError::AttributeMissing { what: what.into(), attribute }),
    }
}

fn check_value(name: &str, value: &str) -> Result<(), EditError> {
    if value.chars().all(xml::is_xml_char) { Ok(()) } else { Err(EditError::ValueInvalid { name: name.to_owned() }) }
}

pub(super) fn check_element(element: &NewElement) -> Result<(), EditError> {
    if !xml::is_name(&element.name) {
        return Err(EditError::NameInvalid { name: element.name.clone() });
    }
    for (name, value) in &element.attributes {
        if !xml::is_name(name) {
            return Err(EditError::NameInvalid { name: name.clone() });
        }
        check_value(name, value)?;
    }
    element.children.iter().try_for_each(check_element)
}

//! Edits to the cluster stack: individual links, the quorum device, connectivity targets, logging.

use super::editor::{check_element, key_by_name};
use super::{AttributeChanges, EditError, Editor, HeuristicSpec, TargetSpec};
use crate::conf::document::ElementId;
use crate::conf::document::splice::NewElement;

impl Editor {
    /// Changes the settings of one link; removes the element if none are left.
    pub(super) fn set_link(&mut self, number: u32, changes: &AttributeChanges) -> Result<(), EditError> {
        let text = number.to_string();
        let of_link =
            |editor: &Self, id: &ElementId| editor.document.attribute(*id, "ringnumber").map_or("0", str::trim) == text;
        let found = self.document.select("/cluster/totem/interface").into_iter().find(|id| of_link(self, id));
        self.set_element(&["totem"], "interface", &[("ringnumber", &text)], found, changes)
    }

    /// Also removes `two_node` and `expected_votes`: with a device, corosync computes the votes itself.
    pub(super) fn set_qdevice(
        &mut self,
        changes: &AttributeChanges,
        heuristics: Option<&[HeuristicSpec]>,
    ) -> Result<(), EditError> {
        let device = self.ensure(&["qdevice"])?;
        self.change(device, changes)?;
        if let Some(heuristics) = heuristics {
            let wanted = heuristics.iter().map(new_heuristic).collect();
            let wanted = self.with_other_attributes(Some(device), wanted, &["name", "program"]);
            wanted.iter().try_for_each(check_element)?;
            self.document.reconcile(device, &wanted, |name| name == "heuristic", key_by_name);
        }
        if let Some(cman) = self.document.select("/cluster/cman").first().copied() {
            self.document.remove_attribute(cman, "two_node");
            self.document.remove_attribute(cman, "expected_votes");
            self.remove_if_bare(cman);
        }
        Ok(())
    }

    pub(super) fn remove_qdevice(&mut self) -> Result<(), EditError> {
        let device = self.document.select("/cluster/qdevice").first().copied();
        let device =
            device.ok_or_else(|| EditError::NotFound { what: "quorum device", name: "in this cluster".to_owned() })?;
        self.document.remove(device);
        let nodes = self.document.select("/cluster/clusternodes/clusternode").len();
        // Their number has not changed, but two nodes without a quorum device need `two_node` again.
        self.adjust_two_node(nodes, nodes)
    }

    pub(super) fn set_connectivity(
        &mut self,
        changes: &AttributeChanges,
        targets: Option<&[TargetSpec]>,
    ) -> Result<(), EditError> {
        let section = self.ensure(&["rm", "connectivity"])?;
        self.change(section, changes)?;
        if let Some(targets) = targets {
            let wanted = targets.iter().map(|spec| self.new_target(section, spec)).collect();
            let described = ["name", "address", "port", "probe", "command", "user", "weight"];
            let wanted = self.with_other_attributes(Some(section), wanted, &described);
            wanted.iter().try_for_each(check_element)?;
            self.document.reconcile(section, &wanted, |name| name == "target", key_by_name);
        }
        if self.document.children(section).next().is_none() {
            self.document.remove(section);
        }
        Ok(())
    }

    /// A spec without address and command keeps the command of the present target of that name. One without a weight
    /// keeps its weight, and the weight 0 removes it.
    fn new_target(&self, section: ElementId, spec: &TargetSpec) -> NewElement {
        let mut targets = self.document.children_named(section, "target");
        let present = targets.find(|id| self.document.attribute(*id, "name") == Some(spec.name.as_str()));
        let kept = |name: &str| Some(self.document.attribute(present?, name)?.to_owned());
        let (command, user) = match &spec.command {
            None if spec.address.is_empty() => (kept("command"), kept("user")),
            command => (command.clone(), spec.user.clone()),
        };
        let weight = spec.weight.map_or_else(|| kept("weight"), |weight| (weight > 0).then(|| weight.to_string()));
        let attributes = [
            ("name", Some(spec.name.clone())),
            ("address", Some(spec.address.clone()).filter(|address| !address.is_empty() || command.is_none())),
            ("port", spec.port.map(|port| port.to_string())),
            ("probe", spec.arp.then(|| "arp".to_owned())),
            ("command", command),
            ("user", user),
            ("weight", weight),
        ];
        let attributes = attributes.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect();
        NewElement { name: "target".to_owned(), attributes, children: Vec::new() }
    }

    pub(super) fn set_logging(
        &mut self,
        daemon: Option<&str>,
        subsys: Option<&str>,
        changes: &AttributeChanges,
    ) -> Result<(), EditError> {
        let Some(daemon) = daemon else { return self.set_section("logging", changes) };
        let of_daemon = |editor: &Self, id: &ElementId| {
            editor.document.attribute(*id, "name").map(str::trim) == Some(daemon)
                && editor.document.attribute(*id, "subsys").map(str::trim) == subsys
        };
        let elements = self.document.select("/cluster/logging/logging_daemon");
        let found = elements.into_iter().find(|id| of_daemon(self, id));
        let mut naming = vec![("name", daemon)];
        naming.extend(subsys.map(|subsys| ("subsys", subsys)));
        self.set_element(&["logging"], "logging_daemon", &naming, found, changes)
    }

    /// Changes an element identified by key attributes. Creates it for the first setting and removes it with the last.
    fn set_element(
        &mut self,
        above: &[&str],
        name: &str,
        naming: &[(&str, &str)],
        found: Option<ElementId>,
        changes: &AttributeChanges,
    ) -> Result<(), EditError> {
        let says_something = changes.values().flatten().any(|value| !value.is_empty());
        let element = match found {
            Some(element) => element,
            None if !says_something => return Ok(()),
            None => {
                let parent = self.ensure(above)?;
                let attributes = naming.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
                self.append(parent, &NewElement { name: name.to_owned(), attributes, children: Vec::new() })?
            }
        };
        self.change(element, changes)?;
        let bare =
            self.document.attributes(element).iter().all(|(name, _)| naming.iter().any(|(known, _)| known == name));
        if bare && self.document.children(element).next().is_none() {
            self.document.remove(element);
        }
        Ok(())
    }

    pub(super) fn remove_if_bare(&mut self, element: ElementId) {
        if self.document.attributes(element).is_empty() && self.document.children(element).next().is_none() {
            self.document.remove(element);
        }
    }
}

fn new_heuristic(spec: &HeuristicSpec) -> NewElement {
    let attributes = vec![("name".to_owned(), spec.name.clone()), ("program".to_owned(), spec.program.clone())];
    NewElement { name: "heuristic".to_owned(), attributes, children: Vec::new() }
}

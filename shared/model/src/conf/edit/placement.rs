//! Edits to the placement rules and to the attributes of nodes.

use std::collections::BTreeSet;

use super::names::List;
use super::{AttributeChanges, EditError, Editor};
use crate::conf::document::ElementId;
use crate::conf::document::splice::NewElement;
use crate::conf::services::placement::{
    APART, ATTRIBUTE, Condition, PlacementRule, TOGETHER, read_names, service_elements, write_names,
};
use crate::ids::{NodeName, ServiceName};

impl Editor {
    fn service_names(&self) -> BTreeSet<ServiceName> {
        service_elements(&self.document).into_iter().map(|(_, name)| name).collect()
    }

    fn service_element(&mut self, name: &ServiceName) -> Result<ElementId, EditError> {
        let name = ServiceName::parse(name.as_str());
        let found = self.names().services.get(&name).copied();
        found.ok_or(EditError::NotFound { what: "service", name: name.bare().to_owned() })
    }

    fn find_rule(&mut self, rule: &PlacementRule) -> Result<Option<ElementId>, EditError> {
        if let PlacementRule::Require { service, condition } | PlacementRule::Prefer { service, condition } = rule {
            let service = self.service_element(service)?;
            let mut elements = self.document.children_named(service, rule.element());
            return Ok(elements.find(|element| Condition::read(&self.document, *element) == *condition));
        }
        Ok(as_list(rule).and_then(|list| self.names().lists.get(&list).copied()))
    }

    pub(super) fn add_rule(&mut self, rule: &PlacementRule) -> Result<(), EditError> {
        if self.find_rule(rule)?.is_some() {
            return Err(EditError::Exists { what: "placement rule", name: short_name(rule) });
        }
        let (parent, attributes) = match rule {
            PlacementRule::Apart { services, .. } | PlacementRule::Together { services } => {
                let always = matches!(rule, PlacementRule::Apart { always: true, .. }).then(|| "1".to_owned());
                (self.ensure(&["rm"])?, vec![("services", Some(write_names(services))), ("always", always)])
            }
            PlacementRule::Require { service, condition } | PlacementRule::Prefer { service, condition } => {
                let attributes = vec![
                    ("attribute", Some(condition.attribute.clone())),
                    ("equals", condition.equals.clone()),
                    ("at_least", condition.at_least.map(|least| least.to_string())),
                ];
                (self.service_element(service)?, attributes)
            }
        };
        let attributes = attributes.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect();
        let element = NewElement { name: rule.element().to_owned(), attributes, children: Vec::new() };
        let element = self.append(parent, &element)?;
        self.names().lists.extend(as_list(rule).map(|list| (list, element)));
        Ok(())
    }

    pub(super) fn remove_rule(&mut self, rule: &PlacementRule) -> Result<(), EditError> {
        let element = self.find_rule(rule)?;
        self.document.remove(element.ok_or(EditError::NotFound { what: "placement rule", name: short_name(rule) })?);
        Ok(())
    }

    /// The elements whose attribute is a list with this service, and their lists.
    pub(super) fn lists_with(
        &self,
        paths: &[&str],
        attribute: &str,
        service: &ServiceName,
    ) -> Vec<(ElementId, Vec<ServiceName>)> {
        let known = self.service_names();
        let elements = paths.iter().flat_map(|path| self.document.select(path));
        let read = |id| Some((id, read_names(self.document.attribute(id, attribute)?, |name| known.contains(name))));
        elements.filter_map(read).filter(|(_, names)| names.contains(service)).collect()
    }

    /// Renames a service in `depend`, `after`, `<apart>` and `<together>`, or removes it from them. A rule with only one
    /// service left is removed.
    pub(super) fn replace_in_lists(&mut self, old: &ServiceName, new: Option<&ServiceName>) {
        let services = ["/cluster/rm/service", "/cluster/rm/vm"];
        let rules = ["/cluster/rm/apart", "/cluster/rm/together"];
        for (paths, attribute) in [(services, "depend"), (services, "after"), (rules, "services")] {
            for (element, names) in self.lists_with(&paths, attribute, old) {
                let replaced = names.iter().filter_map(|name| if name == old { new } else { Some(name) });
                let names: Vec<ServiceName> = replaced.cloned().collect();
                if names.len() < 2 && matches!(self.document.name(element), APART | TOGETHER) {
                    self.document.remove(element);
                } else {
                    self.document.set_attribute(element, attribute, &write_names(&names));
                }
            }
        }
    }

    pub(super) fn set_node_attributes(&mut self, node: &NodeName, changes: &AttributeChanges) -> Result<(), EditError> {
        let node = self.node(node)?;
        for (name, value) in changes {
            let is_it = |id: &ElementId| self.document.attribute(*id, "name").map(str::trim) == Some(name.as_str());
            let known = self.document.children_named(node, ATTRIBUTE).find(is_it);
            match (known, value.clone().filter(|value| !value.is_empty())) {
                (None, None) => {}
                (Some(element), None) => self.document.remove(element),
                (Some(element), value) => self.change(element, &[("value".to_owned(), value)].into())?,
                (None, Some(value)) => {
                    let attributes = vec![("name".to_owned(), name.clone()), ("value".to_owned(), value)];
                    self.append(node, &NewElement { name: ATTRIBUTE.to_owned(), attributes, children: Vec::new() })?;
                }
            }
        }
        Ok(())
    }
}

fn as_list(rule: &PlacementRule) -> Option<List> {
    let (services, always) = match rule {
        PlacementRule::Apart { services, always } => (services, *always),
        PlacementRule::Together { services } => (services, false),
        PlacementRule::Require { .. } | PlacementRule::Prefer { .. } => return None,
    };
    Some((rule.element(), services.iter().map(|name| ServiceName::parse(name.as_str())).collect(), always))
}

/// Names a rule in an error.
fn short_name(rule: &PlacementRule) -> String {
    let what = match rule {
        PlacementRule::Apart { services, .. } | PlacementRule::Together { services } => write_names(services),
        PlacementRule::Require { condition, .. } | PlacementRule::Prefer { condition, .. } => condition.text(),
    };
    format!("{} ({what})", rule.element())
}

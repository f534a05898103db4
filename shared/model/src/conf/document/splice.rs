//! Minimal document edits that preserve all other bytes: changing an attribute, an element or the element order.
//!
//! `edit` provides the semantics; `ccs` also changes single elements that `edit` has no operation for. A new element
//! gets its own line, with the indentation of its neighbours and the file's line ending.

use super::{Child, Document, Element, ElementId, xml};
use crate::conf::edit::EditError;

/// An element to insert, with its attributes in output order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(in crate::conf) struct NewElement {
    pub(in crate::conf) name: String,
    pub(in crate::conf) attributes: Vec<(String, String)>,
    pub(in crate::conf) children: Vec<NewElement>,
}

impl Document {
    /// Appends `<name attributes/>` to `parent`. The names must be XML names.
    pub fn add_element(
        &mut self,
        parent: ElementId,
        name: &str,
        attributes: &[(String, String)],
    ) -> Result<ElementId, EditError> {
        check_values(attributes)?;
        let id = self.append(parent, &NewElement { name: name.to_owned(), ..NewElement::default() });
        self.replace_attributes(id, attributes).map(|()| id)
    }

    /// Gives the element exactly these attributes, in this order. The names must be XML names.
    pub fn replace_attributes(&mut self, id: ElementId, attributes: &[(String, String)]) -> Result<(), EditError> {
        check_values(attributes)?;
        for (name, _) in self.attributes(id).to_vec() {
            self.remove_attribute(id, &name);
        }
        for (name, value) in attributes {
            self.set_attribute(id, name, value);
        }
        Ok(())
    }

    /// Sets an attribute, preserving the rest of the start tag. Does nothing if the value is unchanged.
    pub(in crate::conf) fn set_attribute(&mut self, id: ElementId, name: &str, value: &str) {
        if self.attribute(id, name) == Some(value) {
            return;
        }
        let span = self.span(id, name);
        let element = self.element_mut(id);
        if let Some((index, span)) = span {
            element.start.replace_range(span.value, &xml::escape(value, span.quote));
            value.clone_into(&mut element.attributes[index].1);
            return;
        }
        let Ok((name_range, spans)) = xml::scan_tag(&element.start) else { return };
        // If existing attributes are on separate lines, the new one gets its own line too.
        let (at, space) = match spans.last() {
            Some(last) => (last.whole.end, element.start[last.whole.start..last.name.start].to_owned()),
            None => (name_range.end, " ".to_owned()),
        };
        element.start.insert_str(at, &format!("{space}{name}=\"{}\"", xml::escape(value, '"')));
        element.attributes.push((name.to_owned(), value.to_owned()));
    }

    /// Removes an attribute and the white space before it.
    pub(in crate::conf) fn remove_attribute(&mut self, id: ElementId, name: &str) {
        if let Some((index, span)) = self.span(id, name) {
            let element = self.element_mut(id);
            element.start.replace_range(span.whole, "");
            element.attributes.remove(index);
        }
    }

    /// Appends a new element to `parent`.
    pub(in crate::conf) fn append(&mut self, parent: ElementId, new: &NewElement) -> ElementId {
        let indent = self.child_indent(parent);
        let line_end = self.line_end();
        self.open(parent);
        let id = self.create(new, parent, &indent);
        let children = &self.element(parent).children;
        let last = children.iter().rposition(|child| !matches!(child, Child::Text(text) if text.trim().is_empty()));
        let at = last.map_or(0, |index| index + 1);
        // White space up to the next line end belongs to the preceding content.
        let rest: String = children
            .get(at)
            .map(|child| match child {
                Child::Text(text) => text.clone(),
                _ => String::new(),
            })
            .unwrap_or_default();
        let own_indent = (!rest.contains('\n')).then(|| self.indent(parent).unwrap_or_default());
        let children = &mut self.element_mut(parent).children;
        if let Some(own_indent) = own_indent {
            children.truncate(at);
            children.push(Child::Text(format!("{line_end}{own_indent}")));
        }
        children.insert(at, Child::Element(id));
        children.insert(at, Child::Text(format!("{line_end}{indent}")));
        id
    }

    /// Removes an element, and the line that it leaves empty.
    pub fn remove(&mut self, id: ElementId) {
        let Some(parent) = self.parent(id) else { return };
        let children = &mut self.element_mut(parent).children;
        let Some(at) = children.iter().position(|child| *child == Child::Element(id)) else { return };
        children.remove(at);
        let line_ends_here = match children.get(at) {
            Some(Child::Text(after)) => after.trim_start_matches([' ', '\t', '\r']).starts_with('\n'),
            Some(_) => false,
            None => true,
        };
        if let Some(Child::Text(before)) = at.checked_sub(1).and_then(|before| children.get_mut(before))
            && line_ends_here
            && let Some(line_start) = before.rfind('\n')
            && before[line_start..].trim().is_empty()
        {
            let keep = before[..line_start].strip_suffix('\r').unwrap_or(&before[..line_start]).len();
            before.truncate(keep);
        }
    }

    /// Joins the texts that removals have left side by side, as the parser would.
    pub(in crate::conf) fn join_texts(&mut self) {
        for element in &mut self.elements {
            element.children.dedup_by(|next, before| match (before, next) {
                (Child::Text(before), Child::Text(next)) => {
                    before.push_str(next);
                    true
                }
                _ => false,
            });
        }
    }

    /// Recursively makes the children of `parent` selected by `ours` match the wanted list and order. Existing elements
    /// keep their bytes except where they differ; the rest are removed or added.
    pub(in crate::conf) fn reconcile(
        &mut self,
        parent: ElementId,
        wanted: &[NewElement],
        ours: fn(&str) -> bool,
        key: fn(&str, &[(String, String)]) -> String,
    ) {
        let mut present: Vec<ElementId> = self.children(parent).filter(|child| ours(self.name(*child))).collect();
        let mut order = Vec::new();
        for new in wanted {
            let wanted_key = key(&new.name, &new.attributes);
            let same_key =
                |id: &ElementId| self.name(*id) == new.name && key(self.name(*id), self.attributes(*id)) == wanted_key;
            // Among elements with the same key, prefer an exact match.
            let exact = present.iter().position(|id| same_key(id) && self.has_attributes(*id, &new.attributes));
            let found = exact.or_else(|| present.iter().position(same_key));
            order.push(found.map(|index| present.remove(index)));
        }
        for gone in present {
            self.remove(gone);
        }
        let mut ids = Vec::new();
        for (new, found) in wanted.iter().zip(order) {
            match found {
                Some(id) => {
                    self.set_attributes(id, &new.attributes);
                    self.reconcile(id, &new.children, ours, key);
                    ids.push(id);
                }
                None => ids.push(self.append(parent, new)),
            }
        }
        self.reorder(parent, &ids);
    }

    fn has_attributes(&self, id: ElementId, wanted: &[(String, String)]) -> bool {
        let present = self.attributes(id);
        present.len() == wanted.len() && wanted.iter().all(|attribute| present.contains(attribute))
    }

    /// Sets exactly these attributes. Existing ones keep their position; empty ones have no effect and are kept.
    pub(in crate::conf) fn set_attributes(&mut self, id: ElementId, wanted: &[(String, String)]) {
        let said = self.attributes(id).iter().filter(|(_, value)| !value.is_empty());
        let present: Vec<String> = said.map(|(name, _)| name.clone()).collect();
        for name in present.iter().filter(|name| !wanted.iter().any(|(wanted, _)| wanted == *name)) {
            self.remove_attribute(id, name);
        }
        for (name, value) in wanted {
            self.set_attribute(id, name, value);
        }
    }

    /// Reorders the elements within the positions that they already occupy.
    fn reorder(&mut self, parent: ElementId, order: &[ElementId]) {
        let mut next = order.iter();
        for child in &mut self.element_mut(parent).children {
            if matches!(child, Child::Element(id) if order.contains(id))
                && let Some(id) = next.next()
            {
                *child = Child::Element(*id);
            }
        }
    }

    fn create(&mut self, new: &NewElement, parent: ElementId, indent: &str) -> ElementId {
        let attributes: Vec<String> =
            new.attributes.iter().map(|(name, value)| format!(" {name}=\"{}\"", xml::escape(value, '"'))).collect();
        let empty = new.children.is_empty();
        let id = ElementId(self.elements.len());
        self.elements.push(Element {
            start: format!("<{}{}{}>", new.name, attributes.concat(), if empty { "/" } else { "" }),
            name: new.name.clone(),
            attributes: new.attributes.clone(),
            children: Vec::new(),
            end: if empty { String::new() } else { format!("</{}>", new.name) },
            parent: Some(parent),
            line: 0,
            column: 0,
            ordinal: None,
        });
        if !empty {
            let line_end = self.line_end();
            let inner = format!("{indent}{}", self.indent_unit());
            let mut children = Vec::new();
            for child in &new.children {
                children.push(Child::Text(format!("{line_end}{inner}")));
                children.push(Child::Element(self.create(child, id, &inner)));
            }
            children.push(Child::Text(format!("{line_end}{indent}")));
            self.element_mut(id).children = children;
        }
        id
    }

    /// Expands `<name/>` so that it can have children.
    fn open(&mut self, id: ElementId) {
        let element = self.element_mut(id);
        if let Some(start) = element.start.strip_suffix("/>") {
            element.start = format!("{}>", start.trim_end());
            element.end = format!("</{}>", element.name);
        }
    }

    /// The white space before an element that begins a line.
    fn indent(&self, id: ElementId) -> Option<String> {
        let siblings = match self.parent(id) {
            Some(parent) => &self.element(parent).children,
            None => &self.top,
        };
        indent_at(siblings, siblings.iter().position(|child| *child == Child::Element(id))?)
    }

    fn child_indent(&self, parent: ElementId) -> String {
        let children = &self.element(parent).children;
        let mut elements = (0..children.len()).rev().filter(|at| matches!(children[*at], Child::Element(_)));
        let neighbour = elements.find_map(|at| indent_at(children, at));
        neighbour.unwrap_or_else(|| format!("{}{}", self.indent(parent).unwrap_or_default(), self.indent_unit()))
    }

    /// One level of indentation, inferred from the root element's children.
    fn indent_unit(&self) -> String {
        let shown = self.root().and_then(|root| self.children(root).find_map(|child| self.indent(child)));
        shown.filter(|indent| !indent.is_empty()).unwrap_or_else(|| "  ".to_owned())
    }

    fn line_end(&self) -> &'static str {
        let windows = |child: &Child| matches!(child, Child::Text(text) if text.contains("\r\n"));
        let found = self.top.iter().any(windows)
            || self.root().is_some_and(|root| self.element(root).children.iter().any(windows));
        if found { "\r\n" } else { "\n" }
    }
}

fn indent_at(siblings: &[Child], at: usize) -> Option<String> {
    let Some(Child::Text(before)) = at.checked_sub(1).and_then(|before| siblings.get(before)) else { return None };
    let line = &before[before.rfind('\n')? + 1..];
    line.trim().is_empty().then(|| line.to_owned())
}

fn check_values(attributes: &[(String, String)]) -> Result<(), EditError> {
    match attributes.iter().find(|(_, value)| !value.chars().all(xml::is_xml_char)) {
        Some((name, _)) => Err(EditError::ValueInvalid { name: name.clone() }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "<cluster name='é'>\n  <!-- <rm> -->\n  <rm a='>'>\n    <service name=\"x\"/><!-- stays -->\n  </rm>\n</cluster>\n";

    fn pairs(list: &[(&str, &str)]) -> Vec<(String, String)> {
        list.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn edited<T>(path: &str, edit: impl Fn(&mut Document, ElementId) -> T) -> String {
        let mut document = Document::parse(TEXT).0;
        let id = document.select(path)[0];
        edit(&mut document, id);
        document.print()
    }

    #[test]
    fn only_the_attributes_of_the_element_change() {
        let text = edited("/cluster/rm", |document, id| document.replace_attributes(id, &pairs(&[("b", "<\"&")])));
        assert_eq!(text, TEXT.replace("<rm a='>'>", "<rm b=\"&lt;&quot;&amp;\">"));
    }

    #[test]
    fn new_child_gets_its_own_line() {
        let text = edited("/cluster/rm", |document, id| document.add_element(id, "vm", &pairs(&[("name", "v")])));
        assert_eq!(text, TEXT.replace("stays -->\n", "stays -->\n    <vm name=\"v\"/>\n"));
        let text = edited("/cluster/rm/service", |document, id| document.add_element(id, "ip", &[]));
        assert_eq!(text, TEXT.replace("<service name=\"x\"/>", "<service name=\"x\">\n      <ip/>\n    </service>"));
    }

    #[test]
    fn value_that_xml_cannot_hold_changes_nothing() {
        let attributes = pairs(&[("name", "a\u{1}")]);
        assert_eq!(
            edited("/cluster/rm", |document, id| document.add_element(id, "vm", &attributes).unwrap_err()),
            TEXT
        );
    }

    #[test]
    fn removing_an_element_also_removes_only_its_empty_line() {
        assert_eq!(edited("/cluster/rm/service", Document::remove), TEXT.replace("<service name=\"x\"/>", ""));
        assert_eq!(edited("/cluster/rm", Document::remove), "<cluster name='é'>\n  <!-- <rm> -->\n</cluster>\n");
    }
}

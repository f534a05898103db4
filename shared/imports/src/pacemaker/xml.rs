//! The XML of a CIB in all schemas since Heartbeat 2: attribute sets, references by ID, and old spellings.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use model::conf::{BYTES_MAX, Document, EditError, ElementId};
use model::sentence;

use super::expansion;
use super::values::{INFINITY, Values, score};
use crate::ledger::{Item, Ledger};
use crate::report::short;
use crate::{File, Report};

const EXPORT_HINT: &str = "export the configuration with: cibadmin --query > cib.xml";

/// A CIB without its status section.
#[derive(Debug)]
pub(super) struct Xml {
    pub(super) document: Document,
    configuration: ElementId,
    ids: BTreeMap<String, ElementId>,
}

/// The status section is most of a running cluster's CIB, and the import does not use it.
pub fn without_status(text: &str) -> String {
    let cut = text.rfind("</configuration>").and_then(|end| {
        let from = end + text[end..].find("<status")?;
        let to = end + text[end..].rfind("</status>")?;
        (from < to).then(|| format!("{}{}", &text[..from], &text[to + "</status>".len()..]))
    });
    cut.unwrap_or_else(|| text.to_owned())
}

/// The current spelling of a meta attribute or property.
pub(super) fn current_name(name: &str) -> String {
    let name = name.trim().replace('_', "-");
    match name.split_once('-') {
        Some(("master", rest)) => format!("promoted-{rest}"),
        Some(("stonith", rest)) => format!("fencing-{rest}"),
        _ => name,
    }
}

/// Pacemaker reads an old name only if the current one is not set.
pub(super) fn is_old_name(name: &str) -> bool {
    current_name(name) != name.trim()
}

impl Xml {
    /// Accepts a whole CIB or only its `<configuration>`.
    pub(super) fn parse(text: &str, report: &mut Report) -> Option<Self> {
        let text = without_status(text);
        if text.len() > BYTES_MAX {
            let file = File::Cib.name();
            let text = sentence!("the file {file} is larger than {limit} KiB", file, limit = BYTES_MAX / 1024);
            report.error(File::Cib.whole(), "file-too-large", text, "remove unused resources");
            return None;
        }
        // A pasted text can begin with empty lines, which XML forbids before its declaration.
        let text = if text.trim_start().starts_with("<?xml") { text.trim_start() } else { &text };
        let (document, findings) = Document::parse(text);
        let configuration = document.root().and_then(|root| match document.name(root) {
            "configuration" => Some(root),
            _ => document.child(root, "configuration"),
        });
        if let Some(finding) = findings.first().filter(|_| text.contains("<configuration")) {
            report.error(File::Cib.line(finding.place.line), "cib-unreadable", &finding.text, EXPORT_HINT);
            return None;
        }
        let Some(configuration) = configuration else {
            report.error(File::Cib.whole(), "cib-unreadable", "the file is not a CIB in XML", EXPORT_HINT);
            return None;
        };
        if let Some(line) = (1..).zip(text.lines()).find(|(_, line)| line.contains(char::REPLACEMENT_CHARACTER)) {
            let text = "the line contains characters that are not UTF-8";
            let hint = "convert the file to UTF-8 with iconv";
            report.warning(File::Cib.line(line.0), "encoding", text, hint);
        }
        let with_id = |element: ElementId| Some((document.attribute(element, "id")?.to_owned(), element));
        // Their `id` is that of another element.
        let is_own = |element: &ElementId| !matches!(document.name(*element), "resource_ref" | "obj_ref");
        let ids = document.descendants(configuration).into_iter().filter(is_own).filter_map(with_id).collect();
        let xml = Self { document, configuration, ids };
        if expansion::is_too_large(&xml, configuration) {
            let hint = "the CIB grows too large when its templates, defaults and shared values are expanded; shorten \
                 them, or refer to them less often";
            report.error(File::Cib.whole(), "too-large", EditError::TooLarge.sentence(), hint);
            return None;
        }
        Some(xml)
    }

    pub(super) fn sections(&self) -> impl Iterator<Item = ElementId> {
        self.document.children(self.configuration)
    }

    /// The children of the sections with this name.
    pub(super) fn section(&self, name: &str) -> Vec<ElementId> {
        let sections = self.document.children_named(self.configuration, name);
        sections.flat_map(|section| self.document.children(section)).collect()
    }

    /// An attribute; empty if it is missing.
    pub(super) fn text(&self, element: ElementId, name: &str) -> &str {
        self.document.attribute(element, name).map_or("", str::trim)
    }

    /// The first of these attributes that the element has.
    pub(super) fn any(&self, element: ElementId, names: &[&str]) -> &str {
        names.iter().map(|name| self.text(element, name)).find(|text| !text.is_empty()).unwrap_or_default()
    }

    pub(super) fn by_id(&self, id: &str) -> Option<ElementId> {
        self.ids.get(id).copied().filter(|_| !id.is_empty())
    }

    /// The element that `id-ref` names, or else the element itself.
    pub(super) fn resolved(&self, element: ElementId) -> ElementId {
        self.by_id(self.text(element, "id-ref")).unwrap_or(element)
    }

    /// Adds the element to the report, under its tag and ID.
    pub(super) fn item(&self, element: ElementId, ledger: &mut Ledger) -> Item {
        let text = format!("{} {}", self.document.name(element), short(self.any(element, &["uname", "id"])));
        self.item_as(element, text, ledger)
    }

    pub(super) fn item_as(&self, element: ElementId, text: String, ledger: &mut Ledger) -> Item {
        ledger.add(File::Cib.line(self.document.place(element).line), text)
    }

    /// The attribute sets of one kind, with the one that wins first.
    pub(super) fn sets(&self, element: ElementId, kind: &str) -> Vec<ElementId> {
        let mut sets: Vec<_> = self.document.children_named(element, kind).map(|set| self.resolved(set)).collect();
        sets.sort_by_key(|set| match self.text(*set, "id") {
            "cib-bootstrap-options" => Reverse(INFINITY + 1),
            _ => Reverse(score(self.text(*set, "score")).unwrap_or(0)),
        });
        sets
    }

    pub(super) fn has_rule(&self, set: ElementId) -> bool {
        self.document.child(set, "rule").is_some()
    }

    /// Element, name and value of each pair in a set. Heartbeat 2 wrapped them in `<attributes>`.
    pub(super) fn pairs(&self, set: ElementId) -> Vec<(ElementId, &str, &str)> {
        let holders = std::iter::once(set).chain(self.document.children_named(set, "attributes"));
        let pairs = holders.flat_map(|holder| self.document.children_named(holder, "nvpair"));
        let read = |pair: ElementId| {
            let source = self.resolved(pair);
            let named = if self.text(pair, "name").is_empty() { source } else { pair };
            (pair, self.text(named, "name"), self.document.attribute(source, "value").unwrap_or_default())
        };
        pairs.map(read).collect()
    }

    /// The values in the sets of one kind that apply without a condition.
    pub(super) fn values(&self, element: ElementId, kind: &str) -> Values {
        let mut values = Values::new();
        let sets = self.sets(element, kind).into_iter().filter(|set| !self.has_rule(*set));
        for (_, name, value) in sets.flat_map(|set| self.pairs(set)) {
            if !name.is_empty() && !matches!(value, "" | "#default") {
                values.entry(name.to_owned()).or_insert_with(|| value.to_owned());
            }
        }
        values
    }
}

//! Measures a CIB as if its templates, references and inherited values were written out, without doing so. A small file
//! can stand for gigabytes.

use std::collections::BTreeMap;

use model::conf::{BYTES_MAX, ElementId};

use super::cib::RESOURCES_MAX;
use super::xml::Xml;

/// Much of a CIB does not reach cluster.conf, so it can be larger.
const EXPANDED_BYTES_MAX: usize = 4 * BYTES_MAX;
/// What an element costs beside its values.
const ELEMENT_BYTES: usize = 16;
/// The longest chain that the import follows: template, operations, attribute set, pair.
const HOPS_MAX: u8 = 4;

pub(super) fn is_too_large(xml: &Xml, configuration: ElementId) -> bool {
    Sizes { xml, known: BTreeMap::new() }.of(configuration, HOPS_MAX) > EXPANDED_BYTES_MAX
}

struct Sizes<'x> {
    xml: &'x Xml,
    /// The elements that others refer to, with the remaining hops.
    known: BTreeMap<(ElementId, u8), usize>,
}

impl Sizes<'_> {
    fn of(&mut self, element: ElementId, hops: u8) -> usize {
        let xml = self.xml;
        let document = &self.xml.document;
        let values = document.attributes(element).iter().filter(|(name, _)| name != "id");
        let mut size = ELEMENT_BYTES + values.map(|(_, value)| value.len()).sum::<usize>();
        for target in ["id-ref", "template"].into_iter().filter_map(|name| xml.by_id(xml.text(element, name))) {
            size = size.saturating_add(self.of_target(target, hops));
        }
        let mut heirs = None;
        let count = || document.descendants(element).iter().filter(|id| document.name(**id) == "primitive").count();
        for child in document.children(element) {
            let is_inherited = match document.name(element) {
                "configuration" => matches!(document.name(child), "rsc_defaults" | "op_defaults"),
                "group" | "clone" | "master" | "master_slave" | "bundle" => {
                    !matches!(document.name(child), "primitive" | "group")
                }
                _ => false,
            };
            let copies = if is_inherited { (*heirs.get_or_insert_with(count)).clamp(1, RESOURCES_MAX) } else { 1 };
            size = size.saturating_add(self.of(child, hops).saturating_mul(copies));
        }
        size
    }

    fn of_target(&mut self, target: ElementId, hops: u8) -> usize {
        let Some(hops) = hops.checked_sub(1) else { return 0 };
        if let Some(size) = self.known.get(&(target, hops)) {
            return *size;
        }
        let size = self.of(target, hops);
        self.known.insert((target, hops), size);
        size
    }
}

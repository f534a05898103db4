//! Rules for elements, attributes, values and text that are ignored or misinterpreted, mostly typos that would
//! otherwise go unnoticed. The table in `conf::elements` defines what is allowed where.
//!
//! These rules run last and skip anything that a more specific rule has already reported.

use std::collections::BTreeSet;

use super::{Context, Rule};
use crate::agents::mapping;
use crate::conf::document::ElementId;
use crate::conf::elements::{ACTION, Attribute, ELEMENTS, Element, OF_RESOURCES, OtherAttributes, Values, find};
use crate::conf::finding::{ConfLocation, Severity};
use crate::conf::services::placement::is_condition;
use crate::sentence;
use crate::sentence::Sentence;

pub(super) const RULES: &[Rule] = &[check_elements, check_actions, check_text];

/// Elements whose children are resources.
const WITH_RESOURCES: &[&str] = &["/cluster/rm/resources", "/cluster/rm/service", "/cluster/rm/vm"];

/// Positions that other rules have already reported.
pub(super) struct ReportedPositions {
    places: BTreeSet<(u32, u32)>,
    errors: BTreeSet<(u32, u32)>,
}

impl ReportedPositions {
    pub(super) fn new(ctx: &Context<'_>) -> Self {
        let mut told = Self { places: BTreeSet::new(), errors: BTreeSet::new() };
        for finding in ctx.reading.findings.iter().chain(&ctx.findings) {
            let place = (finding.place.line, finding.place.column);
            told.places.insert(place);
            if finding.severity == Severity::Error {
                told.errors.insert(place);
            }
        }
        told
    }

    pub(super) fn knows(&self, place: &ConfLocation) -> bool {
        self.places.contains(&(place.line, place.column))
    }

    fn refuses(&self, place: &ConfLocation) -> bool {
        self.errors.contains(&(place.line, place.column))
    }
}

fn check_elements(ctx: &mut Context<'_>) {
    let Some(root) = ctx.document.root() else { return };
    let told = ReportedPositions::new(ctx);
    let mut waiting: Vec<(ElementId, &Element)> = find("/cluster").map(|row| (root, row)).into_iter().collect();
    while let Some((element, row)) = waiting.pop() {
        check_attributes(ctx, element, row, &told);
        let has_resources = WITH_RESOURCES.contains(&row.path);
        let is_checked = |child: &ElementId| !has_resources || is_condition(ctx.document.name(*child));
        for child in ctx.document.children(element).filter(is_checked).collect::<Vec<_>>() {
            match find(&format!("{}/{}", row.path, ctx.document.name(child))) {
                // `cluster` reports it; its attributes do not matter.
                Some(below) if below.unused.is_some() => {}
                Some(below) => waiting.push((child, below)),
                None => report_element(ctx, child, row),
            }
        }
    }
}

fn report_element(ctx: &mut Context<'_>, element: ElementId, parent: &Element) {
    let name = ctx.document.name(element);
    let place = ctx.document.place(element);
    let text = sentence!("unknown element <{name}>", name);
    // Other programs store their own data in the file.
    if name.contains(':') {
        return ctx.info(
            "unknown-element",
            place,
            text,
            "the element stays in cluster.conf, but the cluster ignores it",
        );
    }
    let elsewhere = ELEMENTS.iter().map(Element::name_and_home).find(|(known, _)| *known == name);
    if let Some((_, home)) = elsewhere {
        let home = home.rsplit('/').next().unwrap_or_default();
        let text = sentence!("<{name}> has no effect inside <{parent}>", name, parent = parent.name_and_home().0);
        return ctx.warning("misplaced-element", place, text, sentence!("move it directly under <{home}>", home));
    }
    let siblings = ELEMENTS.iter().map(Element::name_and_home).filter(|(_, home)| *home == parent.path);
    let hint = ctx.suggest(
        "the element stays in cluster.conf, but the cluster ignores it",
        name,
        siblings.map(|(name, _)| name),
    );
    ctx.warning("unknown-element", place, text, hint);
}

fn check_attributes(ctx: &mut Context<'_>, element: ElementId, row: &Element, told: &ReportedPositions) {
    for (name, value) in ctx.document.attributes(element) {
        match row.attribute(name) {
            Some(attribute) => check_value(ctx, element, attribute, value, told),
            None => check_other(ctx, element, row, name),
        }
    }
    let is_reference = ctx.document.attribute(element, "ref").is_some();
    for Attribute { name, .. } in row.attributes.iter().filter(|attribute| attribute.required) {
        if ctx.text(element, name).is_none() && !is_reference && !told.refuses(&ctx.document.place(element)) {
            let text = sentence!("<{element}> has no {name} attribute", element = ctx.document.name(element), name);
            ctx.error(
                "attribute-missing",
                ctx.document.place(element),
                text,
                sentence!("add {attribute}=\"…\"", attribute = name),
            );
        }
    }
}

/// Checks an attribute that is not in the table.
fn check_other(ctx: &mut Context<'_>, element: ElementId, row: &Element, name: &str) {
    let of_type = match row.others {
        OtherAttributes::Arguments => return,
        OtherAttributes::OfMachine => mapping::kind("vm").map_or(&[][..], |kind| kind.attributes),
        OtherAttributes::None => &[],
    };
    let has_resources = matches!(row.path, "/cluster/rm/service" | "/cluster/rm/vm");
    let of_resources = OF_RESOURCES.iter().filter(|_| has_resources);
    let own = row.attributes.iter().chain(of_resources).map(|attribute| attribute.name);
    let candidates: Vec<&str> = own.chain(of_type.iter().map(|attribute| attribute.name)).collect();
    if name.starts_with("xmlns:") || candidates.contains(&name) {
        return;
    }
    let place = ctx.document.attribute_place(element, name);
    let text = sentence!(
        "unknown attribute {name} of <{element}>; it has no effect",
        name,
        element = ctx.document.name(element)
    );
    // These attributes belong to other programs.
    if name.contains(':') || name == "xmlns" {
        return ctx.info("attribute-unknown", place, text, "no action needed");
    }
    let hint = ctx.suggest("remove it", name, candidates.into_iter());
    ctx.warning("attribute-unknown", place, text, hint);
}

fn check_value(ctx: &mut Context<'_>, element: ElementId, row: &Attribute, value: &str, told: &ReportedPositions) {
    // An empty value is equivalent to a missing attribute, but RHEL 6 rejected it for numbers and keywords.
    let counts = !value.trim().is_empty() || matches!(row.values, Values::Number { .. } | Values::Words(_));
    // With central_processing, this switch is a priority.
    let is_priority = row.name == "exclusive" && value.trim().parse::<u32>().is_ok();
    let is_invalid = counts && !is_priority && !row.values.fit(value);
    // Most attributes have no finding, and a place is expensive.
    if !is_invalid && row.unused.is_none() {
        return;
    }
    let name = row.name;
    let place = ctx.document.attribute_place(element, row.name);
    if told.knows(&place) {
        return;
    }
    if is_invalid {
        let text = sentence!(
            "{name}=\"{value}\" is not valid for <{element}>",
            name,
            value,
            element = ctx.document.name(element)
        );
        ctx.warning("value-misread", place, text, hint_of(row.values));
    } else if let Some(reason) = row.unused
        && !matches!(value.trim(), "" | "0" | "no" | "off" | "false" | "knet")
    {
        let text = sentence!("{name} of <{element}> has no effect", name, element = ctx.document.name(element));
        ctx.info("attribute-ignored", place, text, reason);
    }
}

pub(super) fn hint_of(values: Values) -> Sentence {
    match values {
        Values::Switch | Values::OnOff("1", _) => sentence!("use 1 for on, 0 for off"),
        Values::OnOff(on, off) => sentence!("use one of {words}", words = [on, off].join(", ")),
        Values::Words(words) | Values::WordsOrNode(words) => sentence!("use one of {words}", words = words.join(", ")),
        Values::Number { least, most } if most < u32::MAX.into() => {
            sentence!("use a number from {least} to {most}", least, most)
        }
        Values::Number { least: 1, .. } => sentence!("enter a whole number of 1 or higher"),
        Values::Path => sentence!("enter the full path, for example /srv/data"),
        Values::Duration => sentence!("enter seconds or numbers with a unit (s, m, h, d, w, y): 90, 5m, 1h30m"),
        _ => sentence!("enter a whole number without a unit"),
    }
}

/// `<action>` occurs inside resources, whose types have their own table.
fn check_actions(ctx: &mut Context<'_>) {
    let told = ReportedPositions::new(ctx);
    for rm in ctx.document.select("/cluster/rm") {
        for element in ctx.document.descendants(rm) {
            if ctx.document.name(element) == "action" {
                check_attributes(ctx, element, &ACTION, &told);
            }
        }
    }
}

/// Reports text between elements: a value that belongs in an attribute, or the remains of a comment.
fn check_text(ctx: &mut Context<'_>) {
    let Some(root) = ctx.document.root() else { return };
    let mut waiting = vec![root];
    while let Some(element) = waiting.pop() {
        let name = ctx.document.name(element);
        // `<event>` contains script text, and elements of other programs are not checked.
        if name == "event" || name.contains(':') {
            continue;
        }
        waiting.extend(ctx.document.children(element));
        let text = ctx.document.text(element);
        let Some(line) = text.lines().map(str::trim).find(|line| !line.is_empty()) else { continue };
        let shown: String = line.chars().take(40).filter(|c| !c.is_control()).collect();
        let text =
            sentence!("the text \"{shown}\" in <{element}> has no effect", shown, element = ctx.document.name(element));
        let hint = "use an attribute, or turn it into a comment: <!-- … -->";
        ctx.warning("stray-text", ctx.document.place(element), text, hint);
    }
}

#[cfg(test)]
mod tests {
    /// Rule and hint of each spelling finding.
    fn said(from: &str, to: &str) -> Vec<String> {
        let sound = "<cluster name='c' config_version='1'><cman/><logging debug='on'/><clusternodes>\
            <clusternode name='a' nodeid='1'/></clusternodes><rm log_level='6'><service name='s' autostart='0'/>\
            <vm name='g' xmlfile='/g.xml'/></rm></cluster>";
        assert!(sound.contains(from), "{from}");
        let rules = ["unknown-element", "misplaced-element", "attribute-unknown", "stray-text"];
        let findings = crate::conf::load(&sound.replace(from, to)).findings;
        let of_spelling = findings.into_iter().filter(|finding| rules.contains(&finding.rule.as_str()));
        of_spelling.map(|finding| format!("{}: {}", finding.rule, finding.hint)).collect()
    }

    #[test]
    fn typos_are_reported_with_suggestions() {
        assert_eq!(said("<cman/>", "<cman/>"), Vec::<String>::new());
        for (from, to, expected) in [
            (
                "<logging",
                "<loging",
                "unknown-element: the element stays in cluster.conf, but the cluster ignores it; did you mean logging?",
            ),
            ("<cman/>", "<cman twonode='1'/>", "attribute-unknown: remove it; did you mean two_node?"),
            ("log_level", "loglevel", "attribute-unknown: remove it; did you mean log_level?"),
            ("autostart", "autostrat", "attribute-unknown: remove it; did you mean autostart?"),
            ("autostart='0'", "recoverypolicy='relocate'", "attribute-unknown: remove it; did you mean recovery?"),
            ("xmlfile", "xmlfil", "attribute-unknown: remove it; did you mean xmlfile?"),
            ("<cman/>", "<cman><qdevice host='q'/></cman>", "misplaced-element: move it directly under <cluster>"),
            (
                "<service",
                "<servce/><service",
                "unknown-element: the element stays in cluster.conf, but the cluster ignores it; did you mean service?",
            ),
            ("<cman/>", "two_node=1<cman/>", "stray-text: use an attribute, or turn it into a comment: <!-- … -->"),
            (
                "<cman/>",
                "<acme:note>theirs</acme:note><cman/>",
                "unknown-element: the element stays in cluster.conf, but the cluster ignores it",
            ),
        ] {
            assert_eq!(said(from, to), [expected], "{to}");
        }
    }
}

//! The RELAX NG schema of cluster.conf for `get_cluster_schema`, generated from the tables of elements and resource
//! types. Clients validate their edits with it. It checks only names, so that it never rejects a value that the
//! cluster accepts; the cluster checks everything else at activation.

use std::collections::BTreeSet;

use model::agents::kinds::{KINDS, ResourceKind};
use model::conf::elements::{self, ACTION, ELEMENTS, OF_RESOURCES, OtherAttributes};

use super::xml::Element;

/// The elements that contain resources.
const WITH_RESOURCES: [&str; 3] = ["/cluster/rm/resources", "/cluster/rm/service", "/cluster/rm/vm"];

pub(super) fn grammar() -> Element {
    let children = KINDS.iter().map(|kind| reference(&kind.name.to_uppercase()));
    let nested = ELEMENTS.iter().filter(|element| WITH_RESOURCES[1..].contains(&element.path));
    let nested = nested.map(|element| element.name_and_home().0);
    let nested = nested.filter(|name| KINDS.iter().all(|kind| kind.name != *name));
    let nested = nested.map(|name| any_content(Element::new("element").with("name", name)));
    let inside = pattern(
        "choice",
        [&elements::DATABASE_SETTING, &elements::DATABASE_ACCESS, &elements::DATABASE_POOLER].map(element),
    );
    let database = element(&elements::DATABASE).holding(pattern("zeroOrMore", [inside]));
    let children = children.chain(nested).chain([element(&ACTION), element(&elements::CLIENT_CHECK), database]);
    let anything = any_content(pattern("element", [Element::new("anyName")]));
    let parts = [
        pattern("start", elements::find("/cluster").map(element)),
        define("CHILD", pattern("choice", children)),
        define("ANYTHING", pattern("zeroOrMore", [anything])),
    ];
    let kinds = KINDS.iter().map(|kind| define(&kind.name.to_uppercase(), resource(kind)));
    pattern("grammar", parts.into_iter().chain(kinds))
        .with("xmlns", "http://relaxng.org/ns/structure/1.0")
        .with("xmlns:rha", "http://redhat.com/~pkennedy/annotation_namespace/cluster_conf_annot_namespace")
}

fn element(row: &elements::Element) -> Element {
    let head = named("element", row.name_and_home().0, row.effect);
    if row.unused.is_some() {
        return any_content(head);
    }
    let names = row.attributes.iter().map(|attribute| (attribute.name, attribute.effect));
    let mut children: Vec<Element> =
        ELEMENTS.iter().filter(|child| child.name_and_home().1 == row.path).map(element).collect();
    let has_resources = WITH_RESOURCES.contains(&row.path);
    children.extend(has_resources.then(|| reference("CHILD")));
    let content = (!children.is_empty()).then(|| pattern("zeroOrMore", [pattern("choice", children)]));
    let attributes = attributes(names, row.others != OtherAttributes::None || has_resources);
    Element { children: attributes.into_iter().chain(content).chain([Element::new("empty")]).collect(), ..head }
}

fn resource(kind: &ResourceKind) -> Element {
    let own = kind.attributes.iter().map(|attribute| (attribute.name, ""));
    let common = OF_RESOURCES.iter().map(|attribute| (attribute.name, attribute.effect));
    let names = own.chain([("ref", "The shared resource that this element refers to.")]).chain(common);
    let head = Element { children: attributes(names, kind.free_attributes), ..named("element", kind.name, kind.title) };
    head.holding(pattern("zeroOrMore", [reference("CHILD")]))
}

/// Optional attributes with these names and descriptions; with `has_others`, any other attribute too.
fn attributes<'a>(names: impl Iterator<Item = (&'a str, &'a str)>, has_others: bool) -> Vec<Element> {
    let mut listed = BTreeSet::new();
    let names = names.filter(|(name, _)| listed.insert(*name));
    let mut all: Vec<Element> =
        names.map(|(name, effect)| pattern("optional", [named("attribute", name, effect)])).collect();
    if has_others {
        let listed = listed.iter().map(|name| Element { inner: (*name).to_owned(), ..Element::new("name") });
        let listed: Vec<Element> = listed.collect();
        all.push(any_attribute((!listed.is_empty()).then(|| pattern("except", listed))));
    }
    all
}

fn any_attribute(except: Option<Element>) -> Element {
    pattern("zeroOrMore", [pattern("attribute", [pattern("anyName", except)])])
}

fn any_content(element: Element) -> Element {
    element.holding(any_attribute(None)).holding(pattern("mixed", [reference("ANYTHING")]))
}

fn pattern(name: &str, children: impl IntoIterator<Item = Element>) -> Element {
    Element { children: children.into_iter().collect(), ..Element::new(name) }
}

fn named(pattern: &str, name: &str, description: &str) -> Element {
    Element::new(pattern).with("name", name).with("rha:description", description)
}

fn define(name: &str, content: Element) -> Element {
    Element::new("define").with("name", name).holding(content)
}

fn reference(name: &str) -> Element {
    Element::new("ref").with("name", name)
}

//! Merges two configurations that were derived from the same one, element by element and attribute by attribute.
//!
//! luci uses it when a form or a draft is saved after somebody else has changed the configuration. It does not validate
//! the result, and it decides nothing: for each object that both sides have changed, the caller says what to keep.

use std::collections::{BTreeMap, BTreeSet};

use super::splice::NewElement;
use super::{Child, Document, ElementId, NAMING_ATTRIBUTES};
use crate::conf::elements::ELEMENTS;

/// The children of these elements are objects: nodes, devices, services, and sections such as `<totem>`.
const CONTAINERS: [&str; 6] = ["cluster", "clusternodes", "fencedevices", "rm", "failoverdomains", "resources"];
const VERSION: &str = "config_version";
/// The object that stands for all comments.
const COMMENTS: &str = "comments";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    Mine,
    Theirs,
}

impl Side {
    fn pick<T>(self, mine: T, theirs: T) -> T {
        if self == Self::Mine { mine } else { theirs }
    }
}

/// What remains of an object that both sides have changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    /// The object as this side has it.
    Only(Side),
    /// The changes of both sides. This side wins where they contradict each other.
    Both(Side),
}

/// An object that both sides have changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedObject {
    /// For example, `service web`.
    pub name: String,
    /// No change contradicts one of the other side.
    pub is_compatible: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MergeResult {
    /// It has the version number of their configuration.
    pub text: String,
    pub shared: Vec<SharedObject>,
}

/// The original, my version and their version.
type Versions<T> = [T; 3];
type ElementVersions<'a> = Versions<Option<&'a NewElement>>;

/// `None` unless all three documents are well-formed.
pub fn merge(documents: Versions<&Document>, keep: &dyn Fn(&str) -> Keep) -> Option<MergeResult> {
    let [_, mine, theirs] = documents;
    let roots = documents.map(|document| document.root().filter(|_| document.well_formed));
    let mut trees = [tree(documents[0], roots[0]?), tree(mine, roots[1]?), tree(theirs, roots[2]?)];
    trees.iter_mut().for_each(|tree| tree.attributes.retain(|(name, _)| name != VERSION));
    let mut merger = ObjectMerger { keep, shared: Vec::new() };
    let mut merged = merger.container(trees.each_ref().map(Some))?;
    merged.attributes.extend(theirs.attribute(roots[2]?, VERSION).map(|it| (VERSION.to_owned(), it.to_owned())));
    // The result has the comments and the layout of one side.
    let mut document = merger.side_with_comments(documents).pick(mine, theirs).clone();
    let root = document.root()?;
    document.set_attributes(root, &merged.attributes);
    document.reconcile(root, &merged.children, |_| true, key);
    Some(MergeResult { text: document.print(), shared: merger.shared })
}

fn tree(document: &Document, id: ElementId) -> NewElement {
    NewElement {
        name: document.name(id).to_owned(),
        attributes: document.attributes(id).to_vec(),
        children: document.children(id).map(|child| tree(document, child)).collect(),
    }
}

fn comments(document: &Document) -> BTreeSet<&str> {
    let children = document.elements.iter().flat_map(|element| &element.children).chain(&document.top);
    children.filter_map(|child| if let Child::Verbatim(text) = child { Some(text.as_str()) } else { None }).collect()
}

fn value<'a>(attributes: &'a [(String, String)], name: &str) -> Option<&'a str> {
    attributes.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
}

fn is_single(name: &str) -> bool {
    ELEMENTS.iter().any(|element| !element.repeats && element.path.rsplit('/').next() == Some(name))
}

/// What identifies an element among its siblings. An element without a name is identified by all of its attributes.
fn key(name: &str, attributes: &[(String, String)]) -> String {
    // A renamed service keeps its first name as its instance.
    let instance = value(attributes, "instance").filter(|_| name == "service");
    match instance.or_else(|| NAMING_ATTRIBUTES.iter().find_map(|naming| value(attributes, naming))) {
        _ if is_single(name) => name.to_owned(),
        Some(own) => format!("{name} {own}"),
        None => {
            Vec::from_iter([name].into_iter().chain(BTreeMap::from_iter(pairs(attributes)).into_values())).join(" ")
        }
    }
}

fn pairs(attributes: &[(String, String)]) -> impl Iterator<Item = (&str, &str)> {
    attributes.iter().map(|(name, value)| (name.as_str(), value.as_str()))
}

fn is_same(one: Option<&NewElement>, other: Option<&NewElement>) -> bool {
    let Some((one, other)) = one.zip(other) else { return one.is_none() && other.is_none() };
    one.name == other.name
        && one.attributes.len() == other.attributes.len()
        && one.attributes.iter().all(|attribute| other.attributes.contains(attribute))
        && one.children.len() == other.children.len()
        && one.children.iter().zip(&other.children).all(|(one, other)| is_same(Some(one), Some(other)))
}

/// The side that has all changes; `None` if the sides have made different ones.
fn changed_side<T>([base, mine, theirs]: Versions<T>, is_same: impl Fn(&T, &T) -> bool) -> Option<Side> {
    if is_same(&base, &mine) || is_same(&mine, &theirs) {
        return Some(Side::Theirs);
    }
    is_same(&base, &theirs).then_some(Side::Mine)
}

fn changed_element(versions: ElementVersions<'_>) -> Option<Side> {
    changed_side(versions, |one, other| is_same(*one, *other))
}

/// The key of a child, and how many earlier siblings have the same.
type ChildKey = (String, usize);

fn keyed_children(parent: Option<&NewElement>) -> Vec<(ChildKey, &NewElement)> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    let keyed = parent.into_iter().flat_map(|parent| &parent.children).map(|child| {
        let key = key(&child.name, &child.attributes);
        ((key.clone(), *counts.entry(key).and_modify(|count| *count += 1).or_default()), child)
    });
    keyed.collect()
}

/// A child that replaces one of its kind is that child with another name or address, and gets its key. Otherwise a
/// service could end up with both the old and the new address. Nodes and services have an identity of their own.
fn follow_renames(base: &[(ChildKey, &NewElement)], side: &mut [(ChildKey, &NewElement)]) {
    let keys = |children: &[(ChildKey, &NewElement)]| BTreeSet::from_iter(children.iter().map(|(key, _)| key.clone()));
    let earlier = keys(base);
    let present = keys(side);
    let mut removed = Vec::from_iter(base.iter().filter(|(key, _)| !present.contains(key)));
    removed.retain(|(_, child)| !matches!(child.name.as_str(), "service" | "vm" | "clusternode"));
    for (key, child) in side.iter_mut().filter(|(key, _)| !earlier.contains(key)) {
        if let Some(place) = removed.iter().position(|(_, old)| old.name == child.name) {
            key.clone_from(&removed.remove(place).0);
        }
    }
}

/// The versions of each child, in the merged order.
fn matched_children<'a>(
    parents: ElementVersions<'a>,
    on_conflict: &mut dyn FnMut() -> Side,
) -> Vec<ElementVersions<'a>> {
    let [base, mut mine, mut theirs] = parents.map(keyed_children);
    follow_renames(&base, &mut mine);
    follow_renames(&base, &mut theirs);
    let mut all: BTreeMap<ChildKey, ElementVersions<'a>> = BTreeMap::new();
    let mut orders: Versions<Vec<ChildKey>> = Default::default();
    for (version, children) in [base, mine, theirs].into_iter().enumerate() {
        for (key, child) in children {
            all.entry(key.clone()).or_default()[version] = Some(child);
            orders[version].push(key);
        }
    }
    let is_common = |key: &&ChildKey| all[*key].iter().all(Option::is_some);
    let common = orders.each_ref().map(|order| Vec::from_iter(order.iter().filter(is_common)));
    let side = changed_side(common, PartialEq::eq).unwrap_or_else(on_conflict);
    let leading = side.pick(1, 2);
    // A child that only the other side has stays in front of the child that follows it there.
    let mut in_front_of = BTreeMap::new();
    let mut waiting = Vec::new();
    for key in &orders[side.pick(2, 1)] {
        if all[key][leading].is_some() {
            in_front_of.insert(key, std::mem::take(&mut waiting));
        } else {
            waiting.push(key);
        }
    }
    let placed = orders[leading].iter().flat_map(|key| in_front_of.remove(key).into_iter().flatten().chain([key]));
    let removed = orders[0].iter().filter(|key| all[*key][1..].iter().all(Option::is_none));
    placed.chain(waiting).chain(removed).map(|key| all[key]).collect()
}

/// Merges the changes within one object.
struct ElementMerger {
    winner: Side,
    has_conflict: bool,
}

impl ElementMerger {
    fn conflict(&mut self) -> Side {
        self.has_conflict = true;
        self.winner
    }

    fn element(&mut self, versions: ElementVersions<'_>) -> Option<NewElement> {
        let [base, mine, theirs] = versions;
        if let Some(side) = changed_element(versions) {
            return side.pick(mine, theirs).cloned();
        }
        let Some((own, other)) = mine.zip(theirs).filter(|(own, _)| base.is_some() || is_single(&own.name)) else {
            return self.conflict().pick(mine, theirs).cloned();
        };
        let mut attributes = Vec::new();
        let own_only = own.attributes.iter().filter(|(name, _)| value(&other.attributes, name).is_none());
        for (name, _) in other.attributes.iter().chain(own_only) {
            let values = versions.map(|element| value(&element?.attributes, name));
            let side = changed_side(values, PartialEq::eq).unwrap_or_else(|| self.conflict());
            attributes.extend(side.pick(values[1], values[2]).map(|value| (name.clone(), value.to_owned())));
        }
        let children = matched_children(versions, &mut || self.conflict());
        let children = children.into_iter().filter_map(|child| self.element(child)).collect();
        Some(NewElement { name: own.name.clone(), attributes, children })
    }
}

/// Finds the objects that both sides have changed.
struct ObjectMerger<'a> {
    keep: &'a dyn Fn(&str) -> Keep,
    shared: Vec<SharedObject>,
}

impl ObjectMerger<'_> {
    fn container(&mut self, versions: ElementVersions<'_>) -> Option<NewElement> {
        if let Some(side) = changed_element(versions) {
            return side.pick(versions[1], versions[2]).cloned();
        }
        let name = &versions.into_iter().flatten().next()?.name;
        let own = versions.map(|element| NewElement {
            name: name.clone(),
            attributes: element.map(|element| element.attributes.clone()).unwrap_or_default(),
            children: Vec::new(),
        });
        let mut merged = self.object("", own.each_ref().map(Some))?;
        for child in matched_children(versions, &mut || Side::Theirs) {
            let is_container = child.iter().flatten().any(|it| CONTAINERS.contains(&it.name.as_str()));
            merged.children.extend(if is_container { self.container(child) } else { self.object(name, child) });
        }
        Some(merged)
    }

    fn object(&mut self, container: &str, versions: ElementVersions<'_>) -> Option<NewElement> {
        let [_, mine, theirs] = versions;
        if let Some(side) = changed_element(versions) {
            return side.pick(mine, theirs).cloned();
        }
        let name = object_name(container, versions.into_iter().flatten().next()?);
        let keep = (self.keep)(&name);
        let (Keep::Only(winner) | Keep::Both(winner)) = keep;
        let mut merger = ElementMerger { winner, has_conflict: false };
        let both = merger.element(versions);
        self.shared.push(SharedObject { name, is_compatible: !merger.has_conflict });
        if keep == Keep::Both(winner) { both } else { winner.pick(mine, theirs).cloned() }
    }

    fn side_with_comments(&mut self, documents: Versions<&Document>) -> Side {
        changed_side(documents.map(comments), PartialEq::eq).unwrap_or_else(|| {
            self.shared.push(SharedObject { name: COMMENTS.to_owned(), is_compatible: false });
            let (Keep::Only(side) | Keep::Both(side)) = (self.keep)(COMMENTS);
            side
        })
    }
}

fn object_name(container: &str, element: &NewElement) -> String {
    let key = key(&element.name, &element.attributes);
    let own = value(&element.attributes, "name").unwrap_or_default();
    match element.name.as_str() {
        _ if container == "resources" => format!("resource {}", key.replacen(' ', ":", 1)),
        "clusternode" => format!("node {own}"),
        "fencedevice" => format!("fence device {own}"),
        "failoverdomain" => format!("failover domain {own}"),
        "service" => format!("service {own}"),
        _ => key,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The services after the merge, and the shared objects; a conflict has an exclamation mark.
    fn merged(versions: [&str; 3], keep: Keep) -> (String, String) {
        let conf =
            |version: usize| format!("<cluster config_version='{version}'><rm>{}</rm></cluster>", versions[version]);
        let documents = [0, 1, 2].map(|version| Document::parse(&conf(version)).0);
        let result = merge(documents.each_ref(), &|_| keep).unwrap();
        let text = result.text.replace('"', "'").lines().map(str::trim).collect::<String>();
        let services = text.strip_prefix("<cluster config_version='2'><rm>").expect(&text);
        let shared = result.shared.iter().map(|it| format!("{}{}", it.name, if it.is_compatible { "" } else { "!" }));
        (services.replace("</rm></cluster>", ""), Vec::from_iter(shared).join(", "))
    }

    #[test]
    fn changes_of_different_objects_need_no_decision() {
        let base = "<service name='a'/><service name='b'/>";
        for (mine, theirs, both) in [
            (
                "<service name='a' tags='x'/><service name='b'/>",
                "<service name='a'/><service name='c'/>",
                "<service name='a' tags='x'/><service name='c'/>",
            ),
            (
                "<service name='b'/><service name='a'/>",
                "<service name='a'/><service name='b' tags='x'/>",
                "<service name='b' tags='x'/><service name='a'/>",
            ),
            (
                "<!-- mine --><service name='a'/><service name='b'/>",
                "<service name='a' tags='x'/><service name='b'/>",
                "<!-- mine --><service name='a' tags='x'/><service name='b'/>",
            ),
            ("<service name='b'/>", "<service name='b'/>", "<service name='b'/>"),
        ] {
            assert_eq!(merged([base, mine, theirs], Keep::Only(Side::Theirs)), (both.into(), String::new()));
        }
    }

    #[test]
    fn no_change_vanishes_without_a_question() {
        let states = [None, Some(""), Some(" tags='x'"), Some(" recovery='disable'")];
        let pairs = Vec::from_iter(states.iter().flat_map(|first| states.map(|second| [*first, second])));
        let text = |pair: [Option<&str>; 2]| -> String {
            let service = |(name, state): (&str, Option<&str>)| Some(format!("<service name='{name}'{}/>", state?));
            ["a", "b"].into_iter().zip(pair).filter_map(service).collect()
        };
        for (base, mine) in pairs.iter().flat_map(|base| pairs.iter().map(move |mine| (*base, *mine))) {
            for theirs in pairs.iter().copied() {
                let versions = [base, mine, theirs].map(text);
                let (result, shared) = merged(versions.each_ref().map(String::as_str), Keep::Only(Side::Theirs));
                let kept = [0, 1].map(|place| if theirs[place] == base[place] { mine[place] } else { theirs[place] });
                let sorted = |text: &str| BTreeSet::from_iter(text.split_inclusive("/>").map(str::to_owned));
                assert_eq!(sorted(&result), sorted(&text(kept)), "{versions:?}");
                for (place, name) in ["service a", "service b"].into_iter().enumerate() {
                    let is_lost = mine[place] != base[place] && mine[place] != kept[place];
                    assert!(!is_lost || shared.contains(name), "{versions:?}");
                }
            }
        }
    }

    #[test]
    fn each_choice_keeps_what_it_says() {
        let compatible =
            ["<service name='a'/>", "<service name='a' recovery='disable'/>", "<service name='a' tags='x'/>"];
        let conflicting = [
            "<service name='a'></service>",
            "<service name='a' tags='y'><ip address='1'/></service>",
            "<service name='a' tags='x'></service>",
        ];
        let address = |last: u8| format!("<service name='a'><ip address='{last}'/></service>");
        let addresses = [1, 2, 3].map(address);
        let addresses = addresses.each_ref().map(String::as_str);
        let moved = [addresses[0], addresses[1], "<service name='a'><ip address='1' sleeptime='5'/></service>"];
        let domain = |attributes: &str| format!("<failoverdomains><failoverdomain {attributes}/></failoverdomains>");
        let domains = ["name='a'", "name='a' ordered='1'", "name='b'", "name='b' ordered='1'"].map(domain);
        let [domains @ .., combined] = domains.each_ref().map(String::as_str);
        let renamed = ["<service name='a'/>", "<service name='a' tags='x'/>", "<service name='b' instance='a'/>"];
        let deleted = ["<service name='a'/>", "", "<service name='a' tags='x'/>"];
        let added = ["", "<service name='a' tags='x'/>", "<service name='a' recovery='disable'/>"];
        for (versions, keep, expected, shared) in [
            (compatible, Keep::Both(Side::Mine), "<service name='a' tags='x' recovery='disable'/>", "service a"),
            (compatible, Keep::Only(Side::Mine), compatible[1], "service a"),
            (compatible, Keep::Only(Side::Theirs), compatible[2], "service a"),
            (conflicting, Keep::Both(Side::Mine), conflicting[1], "service a!"),
            (
                conflicting,
                Keep::Both(Side::Theirs),
                "<service name='a' tags='x'><ip address='1'/></service>",
                "service a!",
            ),
            (addresses, Keep::Both(Side::Mine), addresses[1], "service a!"),
            (addresses, Keep::Both(Side::Theirs), addresses[2], "service a!"),
            (moved, Keep::Both(Side::Mine), "<service name='a'><ip address='2' sleeptime='5'/></service>", "service a"),
            (moved, Keep::Only(Side::Theirs), moved[2], "service a"),
            (domains, Keep::Only(Side::Mine), domains[1], "failover domain a"),
            (domains, Keep::Both(Side::Mine), combined, "failover domain a"),
            (renamed, Keep::Both(Side::Mine), "<service name='b' instance='a' tags='x'/>", "service a"),
            (deleted, Keep::Both(Side::Mine), "", "service a!"),
            (deleted, Keep::Both(Side::Theirs), deleted[2], "service a!"),
            (added, Keep::Both(Side::Theirs), added[2], "service a!"),
            (["", "<!--a-->", "<!--b-->"], Keep::Both(Side::Mine), "<!--a-->", "comments!"),
        ] {
            assert_eq!(merged(versions, keep), (expected.into(), shared.into()), "{versions:?} {keep:?}");
        }
    }
}

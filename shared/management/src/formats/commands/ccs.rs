//! The `ccs` commands that turn one cluster.conf into another.
//!
//! Every command is also applied to a copy of the document, so that the paths of later commands are right. Comments,
//! and the order of elements where it has no effect, are not reproduced.

use model::agents::mapping;
use model::conf::changes::renames;
use model::conf::duration::atoi;
use model::conf::secrets::masking;
use model::conf::services::databases;
use model::conf::services::placement::is_condition;
use model::conf::{Document, Edit, EditError, ElementId, apply, new_document, view};
use model::ids::ServiceName;

use super::{line, named};

type Pairs = Vec<(String, String)>;

/// Sections with an option that replaces all their attributes.
const SECTIONS: [(&str, &str); 5] = [
    ("totem", "--settotem"),
    ("cman", "--setcman"),
    ("rm", "--setrm"),
    ("fence_daemon", "--setfencedaemon"),
    ("logging", "--setlogging"),
];

/// Elements that `ccs` creates with their first child.
const IMPLIED: [&str; 5] = ["fencedevices", "fence", "unfence", "failoverdomains", "resources"];

/// The commands, to be run on a node. Several of them take effect together, as one version. Secrets are masked.
pub fn of_change(old: &Document, new: &Document) -> Vec<String> {
    match &steps(old, new)[..] {
        [] => Vec::new(),
        [only] => vec![command(&["ccs"], only)],
        all => all.iter().map(|step| command(&["ccs", "--defer"], step)).chain([line(["ccs", "--activate"])]).collect(),
    }
}

/// The commands that create a configuration as a new file. Secrets are masked.
pub fn of_cluster(conf: &Document, file: &str) -> Result<Vec<String>, EditError> {
    let name = conf.root().and_then(|root| conf.attribute(root, "name")).ok_or(EditError::NotEditable)?;
    let first = line(["ccs", "-f", file, "--createcluster", name]);
    // With -i, because a service may name one that follows.
    let rest =
        steps(&new_document(name, &[])?, conf).into_iter().map(|step| command(&["ccs", "-f", file, "-i"], &step));
    Ok([first].into_iter().chain(rest).collect())
}

fn command(before: &[&str], step: &[String]) -> String {
    line(before.iter().copied().chain(step.iter().map(String::as_str)))
}

/// The arguments of each command.
fn steps(old: &Document, new: &Document) -> Vec<Vec<String>> {
    let mut steps = Steps { work: old.clone(), new, steps: Vec::new(), unused: Vec::new() };
    steps.edit_nodes_and_names();
    if let (Some(from), Some(to)) = (steps.work.root(), new.root()) {
        steps.match_children(from, to, false);
    }
    for element in std::mem::take(&mut steps.unused) {
        steps.remove(element);
    }
    steps.steps
}

struct Steps<'a> {
    work: Document,
    new: &'a Document,
    /// The arguments of each command.
    steps: Vec<Vec<String>>,
    /// Devices, domains and shared resources: `ccs` removes them only after their last user.
    unused: Vec<ElementId>,
}

impl Steps<'_> {
    fn push(&mut self, words: &[&str], attributes: &[(String, String)]) {
        let pairs = attributes.iter().map(|(name, value)| match value.as_str() {
            "" => format!("{name}="),
            // A value can contain a secret of its own: `--password="…"`.
            value => {
                format!("{name}={}", masking::mask_text(&masking::without_passwords(name, masking::shown(name, value))))
            }
        });
        self.steps.push(words.iter().map(|word| (*word).to_owned()).chain(pairs).collect());
    }

    /// Returns whether the edit was possible.
    fn edit(&mut self, edit: &Edit, words: &[&str]) -> bool {
        let is_done = apply(&mut self.work, edit).is_ok();
        if is_done {
            self.push(words, &[]);
        }
        is_done
    }

    /// The commands that change more than one element.
    fn edit_nodes_and_names(&mut self) {
        let (Some(old), Some(new)) = (view::read(&self.work).0, view::read(self.new).0) else { return };
        let renames = renames::between(&old, &new);
        for (name, to) in &renames {
            let edit = Edit::RenameService { name: name.clone(), to: to.bare().to_owned() };
            self.edit(&edit, &["--renameservice", named(name), to.bare()]);
        }
        for node in old.nodes.iter().filter(|node| new.node(&node.name).is_none()) {
            let edit = Edit::RemoveNode { name: node.name.clone(), from_domains: true };
            self.edit(&edit, &["--rmnode", node.name.as_str()]);
        }
        for node in new.nodes.iter().filter(|node| old.node(&node.name).is_none()) {
            let edit = Edit::AddNode { name: node.name.clone(), id: Some(node.id), votes: None, altname: None };
            self.edit(&edit, &["--addnode", node.name.as_str(), "--nodeid", &node.id.to_string()]);
        }
        let names = old.services.iter().map(|service| &service.name);
        let mut gone: Vec<_> =
            names.filter(|name| new.service(name).is_none() && !renames.contains_key(*name)).collect();
        // A service can be removed only after those that depend on it.
        loop {
            let before = gone.len();
            gone.retain(|&name| {
                let option = if name.as_str().starts_with("vm:") { "--rmvm" } else { "--rmservice" };
                !self.edit(&Edit::RemoveService { name: name.clone() }, &[option, name.bare()])
            });
            if gone.len() == before {
                break;
            }
        }
    }

    /// Gives `from` the children of `to`. Commands can only append, so in an ordered list every element after the first
    /// difference is removed and added again.
    fn match_children(&mut self, from: ElementId, to: ElementId, is_ordered: bool) {
        let new = self.new;
        let is_ordered = is_ordered || matches!(new.name(to), "service" | "vm" | "fence" | "unfence");
        let mut wanted: Vec<ElementId> = new.children(to).collect();
        // Fence methods refer to devices.
        wanted.sort_by_key(|child| new.name(*child) != "fencedevices");
        let mut left: Vec<_> = self.work.children(from).map(|child| (key(&self.work, child), child)).collect();
        let mut gone = Vec::new();
        let mut pairs = Vec::new();
        for child in wanted {
            let wanted = key(new, child);
            let found = left.iter().position(|(key, _)| *key == wanted);
            if is_ordered {
                gone.extend(left.drain(..found.unwrap_or(left.len())));
            }
            pairs.push((found.map(|at| left.remove(if is_ordered { 0 } else { at }).1), child));
        }
        for (_, child) in gone.into_iter().chain(left).rev() {
            match new.name(to) {
                "fencedevices" | "failoverdomains" | "resources" => self.unused.push(child),
                _ => self.remove(child),
            }
        }
        for (known, child) in pairs {
            let Some(element) = known.or_else(|| self.add(from, child)) else { continue };
            self.match_attributes(element, child);
            self.match_children(element, child, is_ordered);
        }
    }

    fn match_attributes(&mut self, element: ElementId, to: ElementId) {
        let now = given(&self.work, element);
        let wanted = given(self.new, to);
        let removed = now.iter().filter(|(name, _)| wanted.iter().all(|(other, _)| other != name));
        let removed = removed.map(|(name, _)| (name.clone(), String::new()));
        let changes: Pairs = wanted.iter().filter(|pair| !now.contains(pair)).cloned().chain(removed).collect();
        if changes.is_empty() || self.work.replace_attributes(element, &wanted).is_err() {
            return;
        }
        let place = ElementPath::of(&self.work, element);
        let changes = self.with_setting_masked(to, changes);
        match place.tags()[..] {
            [tag] if let Some(option) = section(tag) => self.push(&[option], &wanted),
            ["rm", kind @ ("service" | "vm")] if !place.name(1).is_empty() => {
                let name = ServiceName::from(format!("{kind}:{}", place.name(1)));
                self.push(&["--setservice", named(&name)], &changes);
            }
            _ => self.push(&["--expset", &place.path(0, 0)], &changes),
        }
    }

    /// `push` recognizes the other secrets by their names.
    fn with_setting_masked(&self, element: ElementId, mut pairs: Pairs) -> Pairs {
        let is_secret = self.new.name(element) == databases::SETTING
            && masking::holds_secret("value", |name| self.new.attribute(element, name));
        for (_, value) in pairs.iter_mut().filter(|(name, _)| is_secret && name == "value") {
            masking::MASK.clone_into(value);
        }
        pairs
    }

    /// Appends an element like `like`, without its children and perhaps without some attributes.
    fn add(&mut self, parent: ElementId, like: ElementId) -> Option<ElementId> {
        let tag = self.new.name(like);
        let all = given(self.new, like);
        let element = self.work.add_element(parent, tag, &all).ok()?;
        let place = ElementPath::of(&self.work, element);
        let tags = place.tags();
        let name = self.new.attribute(like, "name").unwrap_or_default();
        let (named, rest): (Pairs, Pairs) = all.iter().cloned().partition(|(key, _)| key == "name");
        let mut written = all.clone();
        match tags[..] {
            _ if IMPLIED.contains(&tag) && all.is_empty() && self.new.children(like).next().is_some() => {}
            [tag] if let Some(option) = section(tag) => self.push(&[option], &all),
            ["rm", "resources", kind] => self.push(&["--addresource", kind], &all),
            _ if is_condition(tag) => self.add_any(&place, tag, &all),
            ["rm", "service" | "vm", _, ..] if !place.name(1).is_empty() => {
                let parent = place.path(2, 1);
                let path = if parent.is_empty() { tag.to_owned() } else { format!("{parent}:{tag}") };
                self.push(&["--addsubservice", place.name(1), &path], &self.with_setting_masked(like, all));
            }
            _ if name.is_empty() => self.add_any(&place, tag, &all),
            ["rm", "service"] => self.push(&["--addservice", name], &rest),
            ["rm", "vm"] => self.push(&["--addvm", name], &rest),
            ["fencedevices", "fencedevice"] => self.push(&["--addfencedev", name], &rest),
            [_, "clusternode", "fence", "method", "device"] => {
                self.push(&["--nounfence", "--addfenceinst", name, place.name(1), place.name(3)], &rest);
            }
            [_, "clusternode", "unfence", "device"] => self.push(&["--addunfenceinst", name, place.name(1)], &rest),
            [_, "clusternode", "fence", "method"] => {
                self.push(&["--addmethod", name, place.name(1)], &[]);
                written = named;
            }
            [_, "clusternode", "altname"] => {
                self.push(&["--addalt", place.name(1), name], &[]);
                written = named;
            }
            ["rm", "failoverdomains", "failoverdomain"] => written = [named, self.add_domain(name, like)].concat(),
            ["rm", "failoverdomains", _, "failoverdomainnode"] => {
                let is_priority = |(key, value): &(String, String)| {
                    key == "priority" && value.parse::<u32>().is_ok_and(|number| (1..=100).contains(&number))
                };
                let priority = rest.into_iter().find(is_priority);
                let mut words = vec!["--addfailoverdomainnode", place.name(2), name];
                words.extend(priority.iter().map(|(_, value)| value.as_str()));
                self.push(&words, &[]);
                written = named.into_iter().chain(priority).collect();
            }
            _ => self.add_any(&place, tag, &all),
        }
        self.work.replace_attributes(element, &written).ok().map(|()| element)
    }

    fn add_any(&mut self, place: &ElementPath, tag: &str, attributes: &Pairs) {
        match place.path(0, 1).as_str() {
            "" => self.push(&["--exp", tag], attributes),
            parent => self.push(&["--exp", tag, parent], attributes),
        }
    }

    /// Returns the flags of the domain. `ccs` also writes those that are off, which has no effect.
    fn add_domain(&mut self, name: &str, like: ElementId) -> Pairs {
        let mut flags = given(self.new, like);
        flags.retain(|(key, _)| ["ordered", "restricted", "nofailback"].contains(&key.as_str()));
        let mut words = vec!["--addfailoverdomain", name];
        words.extend(flags.iter().filter(|(_, value)| atoi(value) != 0).map(|(flag, _)| flag.as_str()));
        self.push(&words, &[]);
        flags
    }

    fn remove(&mut self, element: ElementId) {
        let place = ElementPath::of(&self.work, element);
        let own = key(&self.work, element);
        let siblings = self.work.parent(element).into_iter().flat_map(|parent| self.work.children(parent));
        let is_unique = siblings.filter(|other| key(&self.work, *other) == own).count() == 1;
        let name = self.work.attribute(element, "name").unwrap_or_default().to_owned();
        match place.tags()[..] {
            [.., tag] if is_condition(tag) => self.push(&["--exprm", &place.path(0, 0)], &[]),
            ["rm", "service" | "vm", _, ..] if !place.name(1).is_empty() => {
                self.push(&["--rmsubservice", place.name(1), &place.path(2, 0)], &[]);
            }
            ["rm", "resources", "ip"] if is_unique => {
                self.push(&["--rmresource", "ip"], &[("address".to_owned(), own.1)]);
            }
            _ if name.is_empty() || !is_unique => self.push(&["--exprm", &place.path(0, 0)], &[]),
            ["rm", "resources", kind] => self.push(&["--rmresource", kind], &[("name".to_owned(), name)]),
            ["fencedevices", "fencedevice"] => self.push(&["--rmfencedev", &name], &[]),
            ["rm", "failoverdomains", "failoverdomain"] => self.push(&["--rmfailoverdomain", &name], &[]),
            ["rm", "failoverdomains", _, "failoverdomainnode"] => {
                self.push(&["--rmfailoverdomainnode", place.name(2), &name], &[]);
            }
            [_, "clusternode", "altname"] => self.push(&["--rmalt", place.name(1), &name], &[]),
            [_, "clusternode", "fence", "method"] => self.push(&["--rmmethod", &name, place.name(1)], &[]),
            [_, "clusternode", "fence", "method", "device"] => {
                self.push(&["--rmfenceinst", &name, place.name(1), place.name(3)], &[]);
            }
            _ => self.push(&["--exprm", &place.path(0, 0)], &[]),
        }
        self.work.remove(element);
    }
}

fn section(tag: &str) -> Option<&'static str> {
    SECTIONS.iter().find(|(name, _)| *name == tag).map(|(_, option)| *option)
}

/// The attributes that have a value.
fn given(document: &Document, element: ElementId) -> Pairs {
    document.attributes(element).iter().filter(|(_, value)| !value.is_empty()).cloned().collect()
}

/// What identifies an element among its siblings.
fn key(document: &Document, element: ElementId) -> (String, String) {
    let tag = document.name(element);
    let attribute = |name: &str| document.attribute(element, name);
    let name = attribute("ref").or_else(|| mapping::primary_value(tag, attribute)).or(attribute("name"));
    (tag.to_owned(), name.unwrap_or_default().to_owned())
}

/// The way from `<cluster>` to an element: the tag, the index among siblings with that tag, and the name of each step.
struct ElementPath(Vec<(String, usize, String)>);

impl ElementPath {
    fn of(document: &Document, mut element: ElementId) -> Self {
        let mut steps = Vec::new();
        while let Some(parent) = document.parent(element) {
            let tag = document.name(element);
            let index = document.children_named(parent, tag).position(|other| other == element).unwrap_or(0);
            steps.push((tag.to_owned(), index, document.attribute(element, "name").unwrap_or_default().to_owned()));
            element = parent;
        }
        steps.reverse();
        Self(steps)
    }

    fn tags(&self) -> Vec<&str> {
        self.0.iter().map(|(tag, _, _)| tag.as_str()).collect()
    }

    fn name(&self, depth: usize) -> &str {
        self.0.get(depth).map_or("", |(_, _, name)| name)
    }

    /// As `ccs` writes it, without some steps at the beginning and at the end.
    fn path(&self, skip_first: usize, skip_last: usize) -> String {
        let steps = self.0.iter().take(self.0.len().saturating_sub(skip_last)).skip(skip_first);
        let step = |(tag, index, _): &(String, usize, String)| match index {
            0 => tag.clone(),
            _ => format!("{tag}[{index}]"),
        };
        steps.map(step).collect::<Vec<_>>().join(":")
    }
}

//! Describes the objects that two administrators have changed at the same time, and merges their changes as one of them
//! has chosen. Pure functions.

use std::collections::BTreeMap;

use model::conf::changes::diff::diff;
use model::conf::document::merge::{Keep, SharedObject, Side, merge};
use model::conf::{Document, load_view};
use model::ids::ConfVersion;
use model::sentence::Text;

use super::form_base::{Choice, Choices, FormBase};
use crate::repo::configuration::versions::StoredConf;

/// An object that both sides have changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    pub subject: String,
    /// The changes that only "Keep mine" keeps.
    pub mine: Vec<Text>,
    /// The changes that only "Keep theirs" keeps.
    pub theirs: Vec<Text>,
    /// Both changes can be kept.
    pub both: bool,
}

/// What has changed since a form was opened or a draft was started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConcurrentChanges {
    pub newest: FormBase,
    /// Newer versions: number, author and message. A version that was saved on a node has no author.
    pub versions: Vec<(ConfVersion, Option<String>, Text)>,
    pub words: Vec<Text>,
    pub conflicts: Vec<Conflict>,
}

impl ConcurrentChanges {
    /// Whether all changes of both sides can be kept.
    pub fn is_compatible(&self) -> bool {
        self.conflicts.iter().all(|conflict| conflict.both)
    }
}

/// What to keep, by object. An object that is not listed keeps the changes of both sides.
pub(super) type Resolution = BTreeMap<String, Keep>;

/// The differences between two texts, in words.
pub fn words(before: &str, after: &str) -> Vec<Text> {
    let changes = load_view(before).zip(load_view(after)).map(|(before, after)| diff(&before, &after));
    changes.into_iter().flatten().map(|change| change.sentence.into()).collect()
}

/// A change, and a newer configuration than the one that it was made for.
pub(super) struct Merge<'a> {
    base: &'a str,
    theirs: &'a StoredConf,
    documents: [Document; 3],
    shared: Vec<SharedObject>,
    /// With the changes of both sides; mine win.
    both: String,
}

impl<'a> Merge<'a> {
    /// `None` unless all texts are well-formed.
    pub(super) fn new(base: &'a str, mine: &str, theirs: &'a StoredConf) -> Option<Self> {
        let documents = [base, mine, &theirs.text].map(|text| Document::parse(text).0);
        let result = merge(documents.each_ref(), &|_| Keep::Both(Side::Mine))?;
        Some(Self { base, theirs, documents, shared: result.shared, both: result.text })
    }

    /// The text with all changes of both sides; `None` if some contradict each other.
    pub(super) fn combined(self) -> Option<String> {
        self.shared.iter().all(|object| object.is_compatible).then_some(self.both)
    }

    pub(super) fn text(&self, resolution: &Resolution) -> String {
        self.text_with(&|object| resolution.get(object).copied().unwrap_or(Keep::Both(Side::Mine)))
    }

    fn text_with(&self, keep: &dyn Fn(&str) -> Keep) -> String {
        merge(self.documents.each_ref(), keep).map(|result| result.text).unwrap_or_default()
    }

    /// `None` unless the user has decided about each object, after seeing this very change of the other side.
    pub(super) fn resolve(&self, choices: &Choices) -> Option<Resolution> {
        let is_current = choices.theirs == Some(FormBase::of(self.theirs));
        let chosen = |object: &SharedObject| {
            let keep = match choices.by_object.get(&object.name).filter(|_| is_current)? {
                Choice::Both => object.is_compatible.then_some(Keep::Both(Side::Mine))?,
                Choice::Mine => keep(object, Side::Mine),
                Choice::Theirs => keep(object, Side::Theirs),
            };
            Some((object.name.clone(), keep))
        };
        self.shared.iter().map(chosen).collect()
    }

    /// The words come from the results of the choices, so that each choice does what it says.
    pub(super) fn conflicts(&self) -> Vec<Conflict> {
        let describe = |object: &SharedObject| {
            let [mine, theirs] = [Side::Mine, Side::Theirs].map(|side| {
                self.text_with(&|name| if name == object.name { keep(object, side) } else { Keep::Only(Side::Theirs) })
            });
            Conflict {
                subject: object.name.clone(),
                mine: self.only_in(&mine, &theirs),
                theirs: self.only_in(&theirs, &mine),
                both: object.is_compatible,
            }
        };
        self.shared.iter().map(describe).collect()
    }

    fn only_in(&self, text: &str, other: &str) -> Vec<Text> {
        let common = words(self.base, other);
        let mut own = words(self.base, text);
        own.retain(|change| !common.contains(change));
        // Two services with the same name are both just "added".
        if own.is_empty() {
            own = words(other, text);
        }
        own.extend(own.is_empty().then(|| "changed".into()));
        own
    }
}

/// If changes contradict each other, the choice is only about those. Otherwise it is about the whole object.
fn keep(object: &SharedObject, side: Side) -> Keep {
    if object.is_compatible { Keep::Only(side) } else { Keep::Both(side) }
}

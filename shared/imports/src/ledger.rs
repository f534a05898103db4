//! Collects what becomes of each element of the old files while several steps translate them. An element that no step
//! handles is reported as not translated, so nothing is dropped silently.

use model::sentence::Text;

use crate::Report;
use crate::report::{Outcome, SourceLocation};

/// A resource set can give one constraint hundreds of reasons.
const REASONS_MAX: usize = 12;

/// An element of the old files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Item(usize);

#[derive(Debug)]
struct Entry {
    place: SourceLocation,
    text: String,
    reasons: Vec<(Outcome, Text)>,
}

/// The elements, and the report that they go into.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    entries: Vec<Entry>,
    pub(crate) report: Report,
}

impl Ledger {
    pub(crate) fn add(&mut self, place: SourceLocation, text: impl Into<String>) -> Item {
        self.entries.push(Entry { place, text: text.into(), reasons: Vec::new() });
        Item(self.entries.len() - 1)
    }

    pub(crate) fn place(&self, item: Item) -> SourceLocation {
        self.entries[item.0].place
    }

    pub(crate) fn text(&self, item: Item) -> &str {
        &self.entries[item.0].text
    }

    pub(crate) fn translated(&mut self, item: Item, reason: impl Into<Text>) {
        self.note(item, Outcome::Translated, reason.into());
    }

    pub(crate) fn changed(&mut self, item: Item, reason: impl Into<Text>) {
        self.note(item, Outcome::Changed, reason.into());
    }

    pub(crate) fn refused(&mut self, item: Item, reason: impl Into<Text>) {
        self.note(item, Outcome::NotTranslated, reason.into());
    }

    pub(crate) fn note(&mut self, item: Item, outcome: Outcome, reason: Text) {
        let reasons = &mut self.entries[item.0].reasons;
        let has_room = reasons.iter().filter(|(known, _)| *known == outcome).count() < REASONS_MAX;
        if has_room && reasons.iter().all(|(known, text)| *known != outcome || text.as_str() != reason.as_str()) {
            reasons.push((outcome, reason));
        }
    }

    /// The report with one line per element, which has the worst of its outcomes.
    pub(crate) fn close(self) -> Report {
        let mut report = self.report;
        for Entry { place, text, mut reasons } in self.entries {
            if reasons.is_empty() {
                reasons.push((Outcome::NotTranslated, "no equivalent".into()));
            }
            reasons.sort_by_key(|(outcome, _)| *outcome);
            let worst = reasons.last().map_or(Outcome::NotTranslated, |(outcome, _)| *outcome);
            reasons.retain(|(outcome, _)| worst != Outcome::NotTranslated || *outcome == worst);
            report.fate(place, &text, worst, Text::clauses(reasons.into_iter().map(|(_, reason)| reason)));
        }
        report
    }
}

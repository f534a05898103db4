//! Damage that keeps the syntax. A changed byte in XML or JSON usually ends at the first syntax check; a replaced,
//! repeated or removed piece reaches the code behind it.

mod json;
mod literals;
mod markup;
mod plain;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::rng::Rng;

pub use literals::literals;

/// Values at and beyond the usual limits.
const ODD: [&str; 22] = [
    "",
    " ",
    "0",
    "1",
    "-1",
    "255",
    "256",
    "65535",
    "65536",
    "2147483648",
    "4294967295",
    "4294967296",
    "9223372036854775807",
    "18446744073709551615",
    "99999999999999999999",
    "1.5",
    "null",
    "İß",
    "\u{3000}",
    "&#10;",
    "}",
    "#",
];
/// A long value repeats a short one up to this many times.
const REPEATS_MAX: usize = 300;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Line,
    Word,
    Element,
    /// With the space before it.
    Attribute,
    /// Of an attribute, without the quotes.
    Value,
    /// An entry of a JSON object or array.
    Entry,
    /// The value of a JSON key.
    Json,
}

/// A part of a text that can be exchanged for another of its kind.
#[derive(Debug, Clone)]
struct Fragment<'a> {
    kind: Kind,
    range: Range<usize>,
    /// The name of what contains it. Pieces with the same owner fit best.
    owner: &'a str,
}

fn split(text: &str) -> Vec<Fragment<'_>> {
    [plain::split(text), markup::split(text), json::split(text)].concat()
}

/// Pieces of valid texts, to be put into other texts.
#[derive(Debug)]
pub struct FragmentPool {
    /// By kind and owner. Each piece is also listed under the empty owner.
    stock: BTreeMap<Kind, BTreeMap<String, Vec<String>>>,
}

impl FragmentPool {
    /// Collects all pieces of the `samples`, and from the `fragments` those that are not prose.
    pub fn collect(samples: &[String], fragments: &[String]) -> Self {
        let fits = |text: &str, kind| match kind {
            Kind::Line => text.contains('\n'),
            Kind::Word => text.contains('\n') || !text.contains(' '),
            _ => true,
        };
        let whole = samples.iter().map(|text| (text, split(text)));
        let parts =
            fragments.iter().map(|text| (text, split(text).into_iter().filter(|one| fits(text, one.kind)).collect()));
        let mut unique = BTreeSet::new();
        for (text, pieces) in whole.chain(parts) {
            for Fragment { kind, range, owner } in pieces {
                unique.extend([owner, ""].map(|owner| (kind, owner, &text[range.clone()])));
            }
        }
        let mut stock: BTreeMap<Kind, BTreeMap<String, Vec<String>>> = BTreeMap::new();
        for (kind, owner, text) in unique {
            stock.entry(kind).or_default().entry(owner.to_owned()).or_default().push(text.to_owned());
        }
        Self { stock }
    }

    /// The text with one piece replaced, added or removed.
    pub fn change(&self, rng: &mut Rng, text: &str) -> String {
        let pieces = split(text);
        // The kind is chosen first, or the many words would get most of the changes.
        let kinds: Vec<Kind> = pieces.iter().map(|piece| piece.kind).collect::<BTreeSet<_>>().into_iter().collect();
        let Some(&kind) = rng.pick(&kinds) else { return text.to_owned() };
        let alike: Vec<&Fragment<'_>> = pieces.iter().filter(|piece| piece.kind == kind).collect();
        let piece = alike[rng.index(alike.len())];
        let (before, old, after) = (&text[..piece.range.start], &text[piece.range.clone()], &text[piece.range.end..]);
        // A piece of the same text makes references and duplicates.
        let own = &text[alike[rng.index(alike.len())].range.clone()];
        let new = if rng.chance(300) { own } else { self.similar(rng, piece).unwrap_or(own) };
        let is_value = matches!(kind, Kind::Word | Kind::Value | Kind::Json);
        match (rng.below(6), kind) {
            (0, _) if is_value => [before, ODD[rng.index(ODD.len())], after].concat(),
            (1, Kind::Value) if rng.chance(200) => [before, &new.repeat(rng.index(REPEATS_MAX)), after].concat(),
            (1, Kind::Word) => [before, old, [" ", "::", "/", ","][rng.index(4)], new, after].concat(),
            (_, _) if is_value => [before, new, after].concat(),
            (0, Kind::Entry) => match after.strip_prefix(',') {
                Some(rest) => [before, rest].concat(),
                None => [before.strip_suffix(',').unwrap_or(before), after].concat(),
            },
            (0, _) => [before, after].concat(),
            (1, _) => [before, new, after].concat(),
            (2, Kind::Element) => [before, &markup::nest(old, new), after].concat(),
            (_, Kind::Entry) => [before, old, ",", new, after].concat(),
            (_, _) => [before, old, new, after].concat(),
        }
    }

    fn similar(&self, rng: &mut Rng, piece: &Fragment<'_>) -> Option<&str> {
        let by_owner = self.stock.get(&piece.kind)?;
        let fitting = by_owner.get(piece.owner).filter(|_| rng.chance(850));
        rng.pick(fitting.or_else(|| by_owner.get(""))?).map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of 1,000 changes give a new text that `is_valid` accepts.
    fn valid_changes(text: &str, is_valid: fn(&str) -> bool) -> usize {
        let (pieces, mut rng) = (FragmentPool::collect(&[text.to_owned()], &[]), Rng::new(1));
        (0..1000).map(|_| pieces.change(&mut rng, text)).filter(|new| new != text && is_valid(new)).count()
    }

    #[test]
    fn many_changes_keep_the_syntax() {
        let xml = "<a name=\"ü\">\n<b x=\"1\" y='2'/>\n<c z=\"3\"><b x=\"4\"/></c>\n</a>\n";
        let valid = valid_changes(xml, |text| model::conf::Document::parse(text).0.is_well_formed());
        assert!(valid > 400, "{valid}");
        let json = r#"{"a":[1,{"b":"ü\"","c":null}],"d":{"b":"y"},"e":[]}"#;
        let valid = valid_changes(json, |text| serde_json::from_str::<serde_json::Value>(text).is_ok());
        assert!(valid > 400, "{valid}");
    }

    #[test]
    fn pieces_of_fragments_reach_the_text_but_prose_does_not() {
        let fragments = ["<rm><vm name=\"guest\"/></rm>".to_owned(), "a sentence for users".to_owned()];
        let (pieces, mut rng) = (FragmentPool::collect(&[], &fragments), Rng::new(1));
        let texts: Vec<String> = (0..300).map(|_| pieces.change(&mut rng, "<rm><ip/></rm>")).collect();
        assert!(texts.iter().any(|text| text == "<rm><ip/><vm name=\"guest\"/></rm>"));
        assert!(texts.iter().all(|text| !text.contains("sentence")));
    }
}

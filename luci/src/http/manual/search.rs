//! Finds the sections of the manual that contain all words of a query.

use std::cmp::Reverse;
use std::sync::LazyLock;

use views::manual::{SearchHit, address};

use super::{documents, markdown};

const HITS_MAX: usize = 20;
const WORDS_MAX: usize = 12;
const EXCERPT_WORDS: usize = 30;

struct IndexedSection {
    hit: SearchHit,
    is_guide: bool,
    /// These three are in lower case.
    page_title: String,
    title: String,
    text: String,
}

static INDEX: LazyLock<Vec<IndexedSection>> =
    LazyLock::new(|| documents::searchable().flat_map(|path| index(&path)).collect());

fn index(path: &str) -> Vec<IndexedSection> {
    let sections = markdown::sections(&documents::page(path).unwrap_or_default());
    let page_title = sections.first().map_or("", |first| &first.heading.title);
    let indexed = |section: &markdown::Section| IndexedSection {
        hit: SearchHit {
            address: address(&format!("{path}#{}", section.heading.anchor)),
            page_title: page_title.to_owned(),
            title: section.heading.title.clone(),
            excerpt: section.text.split_whitespace().take(EXCERPT_WORDS).collect::<Vec<_>>().join(" "),
        },
        is_guide: path.starts_with("docs/guides/"),
        page_title: page_title.to_lowercase(),
        title: section.heading.title.to_lowercase(),
        text: section.text.to_lowercase(),
    };
    sections.iter().map(indexed).collect()
}

/// Sections with the words in their titles come first, and among equals the guides. The fewer other words a title
/// has, the more general is its section.
pub(super) fn find(query: &str) -> Vec<SearchHit> {
    let query = query.to_lowercase();
    let words = query.split_whitespace().map(|word| word.trim_matches(|letter: char| !letter.is_alphanumeric()));
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).take(WORDS_MAX).collect();
    let count = |text: &str| words.iter().filter(|word| text.contains(**word)).count();
    let has_all = |section: &&IndexedSection| {
        let texts = [&section.page_title, &section.title, &section.text];
        !words.is_empty() && words.iter().all(|word| texts.iter().any(|text| text.contains(word)))
    };
    let mut matches: Vec<&IndexedSection> = INDEX.iter().filter(has_all).collect();
    matches.sort_by_cached_key(|section| {
        let uses: usize = words.iter().map(|word| section.text.matches(word).count()).sum();
        let others = section.title.split_whitespace().count().saturating_sub(count(&section.title));
        let closeness = if count(&section.title) > 0 { Reverse(others) } else { Reverse(0) };
        Reverse((count(&section.title), count(&section.page_title), section.is_guide, closeness, uses))
    });
    matches.into_iter().take(HITS_MAX).map(|section| section.hit.clone()).collect()
}

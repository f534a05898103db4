//! Translates English texts that arrive finished, without their sentence. A text without values is a key of the
//! catalogue. Others are matched against the patterns of their source only, so that a pattern such as `to {node}` never
//! meets a text that it was not written for.
//!
//! The patterns are frozen: `released.toml` of each language has those for the data and the nodes of earlier releases.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::LazyLock;

use serde::Deserialize;

use super::catalogue::{file, released_file, without_markup};
use super::pattern::Pattern;
use super::{Language, catalogue};

/// Where a finished text comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TextOrigin {
    /// This luci. Its patterns are the keys in `locales/formatted.txt`.
    Console,
    /// Nodes of earlier releases, and the events, requests and task steps that those releases stored.
    Nodes,
    /// Audit entries of earlier releases, which quote the other stored texts.
    Audit,
}

/// A value that contains one of these or ends in a full stop is rejected: the pattern matched beyond its sentence.
const SENTENCE_ENDS: &[&str] = &[". ", "; ", ": ", "\n"];

/// How deep texts are nested in each other. Each level tries every pattern.
const DEPTH_MAX: u8 = 5;

/// Patterns with their translations, most specific first.
#[derive(Debug, Default, Deserialize)]
#[serde(from = "BTreeMap<String, String>")]
struct List(Vec<(Pattern, String)>);

impl From<BTreeMap<String, String>> for List {
    fn from(lines: BTreeMap<String, String>) -> Self {
        let patterns = lines.iter().filter_map(|(english, text)| Some((Pattern::new(english)?, without_markup(text))));
        let mut patterns = Vec::from_iter(patterns);
        patterns.sort_by_key(|(pattern, _)| Reverse(pattern.weight()));
        Self(patterns)
    }
}

/// The patterns of one language. A language without `released.toml` shows old texts in English.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Patterns {
    /// What stands between the parts of a text.
    punctuation: BTreeMap<String, String>,
    nodes: List,
    audit: List,
    messages: List,
    #[serde(skip)]
    console: List,
}

impl Patterns {
    fn of(language: Language) -> &'static Self {
        static ALL: LazyLock<HashMap<Language, Patterns>> =
            LazyLock::new(|| Language::ALL.into_iter().map(|language| (language, Patterns::read(language))).collect());
        &ALL[&language]
    }

    fn read(language: Language) -> Self {
        let released = toml::from_str(&released_file(language)).expect("the tests read the file before it is shipped");
        let line = |english: &str| Some((english.to_owned(), catalogue().text(english, language)?.to_owned()));
        let console: BTreeMap<String, String> = file("formatted.txt").lines().filter_map(line).collect();
        Self { console: console.into(), ..released }
    }

    fn mark<'a>(&'a self, english: &'a str) -> &'a str {
        self.punctuation.get(english).map_or(english, String::as_str)
    }
}

/// Translates a text as a whole or part by part. `None` if any part is unknown, because a partial translation would be
/// confusing.
pub(super) fn translate(english: &str, source: TextOrigin, language: Language) -> Option<String> {
    if language == Language::English {
        return Some(english.to_owned());
    }
    Matcher { patterns: Patterns::of(language), source, language, depth: 0 }.text(english)
}

/// Translates a version's message if an earlier release generated it. User input stays unchanged even if it is a key of
/// the catalogue. A draft's message joins several messages.
pub(super) fn message(english: &str, language: Language) -> Option<String> {
    let matcher = Matcher { patterns: Patterns::of(language), source: TextOrigin::Audit, language, depth: 0 };
    let one = |english: &str| {
        matcher.patterns.messages.0.iter().find_map(|(pattern, text)| {
            // luci filled each placeholder with one word; several words indicate user input.
            let values = pattern.values(english)?;
            let are_names = values.iter().all(|value| !value.contains(char::is_whitespace));
            are_names.then(|| matcher.fill(text, pattern, &values))?
        })
    };
    one(english).or_else(|| {
        let parts: Option<Vec<String>> = english.split("; ").map(one).collect();
        Some(parts?.join(matcher.patterns.mark("; ")))
    })
}

#[derive(Clone, Copy)]
struct Matcher<'a> {
    patterns: &'a Patterns,
    source: TextOrigin,
    language: Language,
    depth: u8,
}

impl Matcher<'_> {
    fn text(self, english: &str) -> Option<String> {
        if english.trim().is_empty() {
            return Some(english.to_owned());
        }
        self.whole(english).or_else(|| self.in_parts(english))
    }

    fn whole(self, english: &str) -> Option<String> {
        if let Some(text) = catalogue().text(english, self.language) {
            return Some(without_markup(text));
        }
        let Patterns { nodes, audit, messages, console, .. } = self.patterns;
        let lists: &[&List] = match self.source {
            TextOrigin::Console => &[console],
            TextOrigin::Nodes => &[nodes],
            TextOrigin::Audit => &[audit, nodes, messages],
        };
        let mut patterns = lists.iter().flat_map(|list| &list.0);
        patterns.find_map(|(pattern, text)| self.fill(text, pattern, &pattern.values(english)?))
    }

    /// Substitutes the values. The value of `{~name}` is translated too and must be known.
    fn fill(self, text: &str, pattern: &Pattern, values: &[&str]) -> Option<String> {
        let mut text = text.to_owned();
        for (name, value) in pattern.names().iter().zip(values) {
            let place = format!("{{{name}}}");
            let to_translate = format!("{{~{name}}}");
            // Quoted output of an agent can contain any sentence.
            let is_quoted = text.contains(&format!("{}{place}", self.patterns.mark("\"")));
            if text.contains(&to_translate) {
                text = text.replace(&to_translate, &self.value(value)?);
            } else if !is_quoted && (value.ends_with('.') || SENTENCE_ENDS.iter().any(|end| value.contains(end))) {
                return None;
            }
            text = text.replace(&place, value);
        }
        Some(text)
    }

    /// A value that is a sentence itself, with or without its full stop.
    fn value(self, english: &str) -> Option<String> {
        let inner = (self.depth < DEPTH_MAX).then_some(Self { depth: self.depth + 1, ..self })?;
        inner.text(english).or_else(|| inner.text(english.strip_suffix('.')?))
    }

    fn in_parts(self, english: &str) -> Option<String> {
        ["\n", ". ", "; ", ": "].into_iter().filter(|between| english.contains(between)).find_map(|between| {
            let parts: Option<Vec<String>> = english.split(between).map(|part| self.part(part, between)).collect();
            // Each sentence keeps its full stop.
            Some(parts?.join(self.patterns.mark(between.trim_start_matches('.'))))
        })
    }

    /// A part may begin with a capital letter because it follows a full stop.
    fn part(self, english: &str, between: &str) -> Option<String> {
        self.part_as_written(english, between).or_else(|| {
            let letter = english.chars().next().filter(char::is_ascii_uppercase)?;
            self.part_as_written(&format!("{}{}", letter.to_ascii_lowercase(), &english[1..]), between)
        })
    }

    fn part_as_written(self, english: &str, between: &str) -> Option<String> {
        if between != ". " && !english.ends_with('.') {
            return self.whole(english);
        }
        let bare = english.trim_end_matches('.');
        self.whole(&format!("{bare}.")).or_else(|| {
            let has_clauses = between == ". " && bare.contains("; ");
            let text = self.whole(bare).or_else(|| has_clauses.then(|| self.in_parts(bare))?)?;
            Some(text + self.patterns.mark("."))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(english: &str, source: TextOrigin) -> Option<String> {
        let file = r#"
            [punctuation]
            " " = ""
            "." = "。"
            "; " = "；"
            [nodes]
            "{} requested by {}" = "{2} 请求{~1}"
            "lost {node}" = "失去 {node}"
            "failed: {error}" = "失败：{~error}"
            "failed: {text}" = "失败：{~text}"
            [audit]
            "to {node}" = "到 {node}"
        "#;
        let patterns = &toml::from_str(file).unwrap();
        Matcher { patterns, source, language: Language::Simplified, depth: 0 }.text(english)
    }

    #[test]
    fn old_text_is_translated_as_a_whole_or_in_parts() {
        for (english, chinese) in [
            ("lost node1", "失去 node1"),
            ("lost node1 requested by anna via luci", "anna via luci 请求失去 node1"),
            ("lost node1; lost node2", "失去 node1；失去 node2"),
            ("lost node1. Lost node2", "失去 node1。失去 node2。"),
        ] {
            assert_eq!(sample(english, TextOrigin::Nodes).as_deref(), Some(chinese));
        }
    }

    #[test]
    fn partly_known_text_is_not_translated() {
        assert_eq!(sample("shred requested by anna", TextOrigin::Nodes), None);
        assert_eq!(sample("lost node1; and then some", TextOrigin::Nodes), None);
        assert_eq!(sample(&format!("{}x", "failed: ".repeat(100)), TextOrigin::Nodes), None);
    }

    #[test]
    fn pattern_meets_only_texts_of_its_source() {
        assert_eq!(sample("to node1", TextOrigin::Audit).as_deref(), Some("到 node1"));
        assert_eq!(sample("to be or not to be", TextOrigin::Nodes), None);
        assert_eq!(sample("lost node1", TextOrigin::Console), None);
        for source in [TextOrigin::Console, TextOrigin::Nodes, TextOrigin::Audit] {
            assert_eq!(translate("Stop the cluster before lunch", source, Language::Simplified), None);
        }
    }

    #[test]
    fn user_entered_message_is_not_translated() {
        let message = |text| message(text, Language::Simplified);
        for typed in ["restart", "lost", "web: failed", "old cruft deleted", "Nodes", "fence device apc added; lost"] {
            assert_eq!(message(typed), None);
        }
        assert_eq!(message("fence device apc added; edited as text").unwrap(), "已添加隔离设备 apc；以文本方式编辑");
    }
}

//! Validation findings for a cluster.conf, each with a location, rule and hint. All problems are reported together.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::sentence::{Sentence, Text};

/// One result of checking.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(from = "SerializedFinding", into = "SerializedFinding")]
#[schemars(with = "SerializedFinding")]
pub struct Finding {
    /// Stable code of the rule, e.g. `unknown-reference`.
    pub rule: String,
    pub severity: Severity,
    pub place: ConfLocation,
    /// What is wrong.
    pub text: Text,
    /// What to do about it.
    pub hint: Text,
}

impl Finding {
    /// `text` and `hint` are a `sentence!`, or a literal if they have no values.
    pub fn new(
        rule: &str,
        severity: Severity,
        place: ConfLocation,
        text: impl Into<Text>,
        hint: impl Into<Text>,
    ) -> Self {
        Self { rule: rule.to_owned(), severity, place, text: text.into(), hint: hint.into() }
    }
}

/// One result of checking.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Finding")]
struct SerializedFinding {
    /// Stable code of the rule, e.g. `unknown-reference`.
    rule: String,
    severity: Severity,
    place: ConfLocation,
    /// What is wrong.
    text: String,
    /// What to do about it.
    hint: String,
    /// `text` as data. Absent from older nodes, and if the text has no values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sentence: Option<Sentence>,
    /// `hint` as data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    hint_sentence: Option<Sentence>,
}

impl From<SerializedFinding> for Finding {
    fn from(
        SerializedFinding { rule, severity, place, text, hint, sentence, hint_sentence }: SerializedFinding,
    ) -> Self {
        Self { rule, severity, place, text: Text::new(text, sentence), hint: Text::new(hint, hint_sentence) }
    }
}

impl From<Finding> for SerializedFinding {
    fn from(Finding { rule, severity, place, text, hint }: Finding) -> Self {
        let sentence = text.sentence().cloned();
        let hint_sentence = hint.sentence().cloned();
        Self { rule, severity, place, text: text.into(), hint: hint.into(), sentence, hint_sentence }
    }
}

/// An error rejects the version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    Error,
    Warning,
    Info,
}

/// Where in the file; line and column count from 1.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
#[schemars(rename = "Place")]
pub struct ConfLocation {
    pub line: u32,
    pub column: u32,
    /// e.g. `/cluster/rm/service[@name='web']`.
    pub path: String,
}

/// Truncates a word from a file for a finding.
pub fn short(word: &str) -> String {
    match word.char_indices().nth(60) {
        Some((end, _)) => format!("{}…", &word[..end]),
        None => word.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::sentence;

    #[test]
    fn json_keeps_the_english_strings_beside_the_sentences() {
        let (place, name) = (ConfLocation { line: 1, column: 2, path: "/".into() }, "apc");
        let (text, hint) = (sentence!("{name} is unused", name), sentence!("remove {name}", name));
        let finding = Finding::new("unused", Severity::Info, place, text, hint);
        let mut json = serde_json::to_value(&finding).unwrap();
        assert_eq!(serde_json::from_value::<Finding>(json.clone()).unwrap(), finding);
        json.as_object_mut().unwrap().retain(|field, _| !field.ends_with("sentence"));
        let place = json!({"line": 1, "column": 2, "path": "/"});
        let released = json!({"rule": "unused", "severity": "info", "place": place, "text": "apc is unused", "hint": "remove apc"});
        assert_eq!(json, released);
        let old: Finding = serde_json::from_value(released).unwrap();
        assert_eq!((old.text, old.hint), ("apc is unused".into(), "remove apc".into()));
    }
}

//! The report of an import: the outcome of each line, mistakes in the old files, and open decisions.
//! Filled by the parsers and the translation; shown by luci and `ccs`.

pub(crate) use model::conf::finding::short;
use std::fmt;

use schemars::JsonSchema;
use serde::{Serialize, Serializer};

use model::conf::Severity;
use model::sentence::Text;

use crate::File;

/// A line of a file; 0 stands for the whole file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[schemars(rename = "ImportPlace")]
pub struct SourceLocation {
    pub file: File,
    pub line: u32,
}

impl fmt::Display for SourceLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => f.write_str(self.file.name()),
            line => write!(f, "{}:{line}", self.file.name()),
        }
    }
}

/// What became of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "ImportOutcome")]
pub enum Outcome {
    /// Taken over as it is.
    Used,
    /// Something else has the same effect.
    Translated,
    Dropped,
    /// The new cluster behaves differently.
    Changed,
    /// Missing in the result. A service that it belongs to does not start.
    NotTranslated,
}

impl Outcome {
    /// The label used in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Used => "used",
            Self::Translated => "translated",
            Self::Dropped => "dropped",
            Self::Changed => "changed",
            Self::NotTranslated => "not translated",
        }
    }
}

/// A line with its outcome. Comments and empty lines have none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ImportFate")]
pub struct LineOutcome {
    pub place: SourceLocation,
    /// Without comments and without secrets.
    pub text: String,
    pub outcome: Outcome,
    #[serde(serialize_with = "english")]
    #[schemars(with = "String")]
    pub reason: Text,
}

/// A mistake in the old files. After an error, the result is incomplete and needs a review.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ImportMistake")]
pub struct Mistake {
    /// Stable code, for example `node-unknown`.
    pub rule: &'static str,
    pub severity: Severity,
    pub place: SourceLocation,
    #[serde(serialize_with = "english")]
    #[schemars(with = "String")]
    pub text: Text,
    /// What to do, or what the import did.
    #[serde(serialize_with = "english")]
    #[schemars(with = "String")]
    pub hint: Text,
}

/// A decision that no file contains.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ImportQuestion")]
pub struct Question {
    /// Stable code, for example `fencing`.
    pub rule: &'static str,
    pub place: SourceLocation,
    #[serde(serialize_with = "english")]
    #[schemars(with = "String")]
    pub text: Text,
    /// What applies without an answer.
    #[serde(serialize_with = "english")]
    #[schemars(with = "String")]
    pub default: Text,
    /// How to answer it. Empty if it is settled on the nodes, or after the import.
    pub controls: Vec<Control>,
    /// The systemd unit that it is about.
    #[serde(skip)]
    pub unit: Option<String>,
}

/// A checkbox or a text field that answers a question.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ImportControl")]
pub struct Control {
    /// Its name in `answers`.
    pub key: String,
    #[serde(serialize_with = "english")]
    #[schemars(with = "String")]
    pub label: Text,
    /// Whether the answer is `yes` or `no`; `yes` does what the label says.
    pub is_switch: bool,
}

/// The complete report, in the order of the files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ImportReport")]
pub struct Report {
    pub lines: Vec<LineOutcome>,
    pub mistakes: Vec<Mistake>,
    pub questions: Vec<Question>,
}

/// The API has English strings; luci translates the sentences.
fn english<S: Serializer>(text: &Text, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(text)
}

/// Longer texts are truncated in reports.
const SHOWN_MAX: usize = 200;

impl Report {
    /// Adds a question, unless an earlier one has the same controls.
    pub(crate) fn ask_once(&mut self, question: Question) {
        let keys = |it: &Question| Vec::from_iter(it.controls.iter().map(|control| control.key.clone()));
        if self.questions.iter().all(|earlier| keys(earlier) != keys(&question)) {
            self.questions.push(question);
        }
    }

    /// Whether a part of the old files is missing in the result.
    pub fn has_errors(&self) -> bool {
        self.mistakes.iter().any(|mistake| mistake.severity == Severity::Error)
    }

    /// The lines with this outcome.
    pub fn lines_with(&self, outcome: Outcome) -> Vec<&LineOutcome> {
        self.lines.iter().filter(|line| line.outcome == outcome).collect()
    }

    pub(crate) fn fate(&mut self, place: SourceLocation, text: &str, outcome: Outcome, reason: impl Into<Text>) {
        let text = text.trim().chars().take(SHOWN_MAX).collect();
        self.lines.push(LineOutcome { place, text, outcome, reason: reason.into() });
    }

    pub(crate) fn error(
        &mut self,
        place: SourceLocation,
        rule: &'static str,
        text: impl Into<Text>,
        hint: impl Into<Text>,
    ) {
        self.mistakes.push(Mistake { rule, severity: Severity::Error, place, text: text.into(), hint: hint.into() });
    }

    pub(crate) fn warning(
        &mut self,
        place: SourceLocation,
        rule: &'static str,
        text: impl Into<Text>,
        hint: impl Into<Text>,
    ) {
        self.mistakes.push(Mistake { rule, severity: Severity::Warning, place, text: text.into(), hint: hint.into() });
    }

    pub(crate) fn note(
        &mut self,
        place: SourceLocation,
        rule: &'static str,
        text: impl Into<Text>,
        hint: impl Into<Text>,
    ) {
        self.mistakes.push(Mistake { rule, severity: Severity::Info, place, text: text.into(), hint: hint.into() });
    }

    pub(crate) fn ask(
        &mut self,
        place: SourceLocation,
        rule: &'static str,
        text: impl Into<Text>,
        default: impl Into<Text>,
    ) {
        self.questions.push(Question {
            rule,
            place,
            text: text.into(),
            default: default.into(),
            controls: Vec::new(),
            unit: None,
        });
    }

    /// Changes what applies without an answer to a question, after the answer to another one.
    pub(crate) fn set_default(&mut self, rule: &str, default: impl Into<Text>) {
        if let Some(question) = self.questions.iter_mut().find(|question| question.rule == rule) {
            question.default = default.into();
        }
    }

    pub(crate) fn sort(&mut self) {
        self.lines.sort_by_key(|line| line.place);
        self.mistakes.sort_by_key(|mistake| mistake.place);
        self.questions.sort_by_key(|question| question.place);
    }
}

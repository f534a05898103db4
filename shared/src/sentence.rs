//! Sentences as data: an English text with placeholders, and their values. The engine creates them; the status, the
//! socket, the API and luci's database carry them; `clustat`, the log and the console render them in the reader's
//! language.
//!
//! The English text is the key of its translations in `locales/`. Without a translation, the English text is shown.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Deref;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{ConfVersion, NodeName, ResourceName, ServiceName};

/// A sentence, or a clause of one. Made by [`sentence!`](crate::sentence!).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Sentence {
    /// The English text with its placeholders: `Starting service {service} on {node}`.
    pub id: Cow<'static, str>,
    /// The values by placeholder name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub args: BTreeMap<Cow<'static, str>, Value>,
}

/// The value of a placeholder.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Value {
    /// A name or number.
    Text(String),
    Sentence(Sentence),
}

impl Sentence {
    /// For [`sentence!`](crate::sentence!), which checks the placeholders.
    pub fn new(id: &'static str, args: Vec<(&'static str, Value)>) -> Self {
        let args = args.into_iter().map(|(name, value)| (name.into(), value)).collect();
        Self { id: id.into(), args }
    }

    /// The sentence in English.
    pub fn text(&self) -> String {
        let value = |name: &str| match self.args.get(name)? {
            Value::Text(text) => Some(text.clone()),
            Value::Sentence(part) => Some(part.text()),
        };
        fill(&self.id, value).unwrap_or_else(|| self.id.to_string())
    }
}

impl fmt::Display for Sentence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text())
    }
}

/// Fills the placeholders of a text. `None` if a value is missing.
pub fn fill(text: &str, value: impl Fn(&str) -> Option<String>) -> Option<String> {
    let mut filled = String::with_capacity(text.len() + 32);
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('{') {
        let (name, after) = after.split_once('}')?;
        filled.push_str(before);
        filled.push_str(&value(name)?);
        rest = after;
    }
    filled.push_str(rest);
    Some(filled)
}

/// Builds a sentence from an English text and the values of its placeholders:
/// `sentence!("Starting service {service} on {node}", service, node = step.name_of(on))`.
#[macro_export]
macro_rules! sentence {
    (@value $name:ident) => { $name };
    (@value $name:ident = $value:expr) => { $value };
    ($text:literal $(, $name:ident $(= $value:expr)?)* $(,)?) => {{
        const { assert!($crate::sentence::has_places($text, &[$(stringify!($name)),*]), "places and values differ") };
        $crate::sentence::Sentence::new(
            $text,
            vec![$((stringify!($name), $crate::sentence::Part::part(&$crate::sentence!(@value $name $(= $value)?)))),*],
        )
    }};
}

/// Whether the placeholders of a text have exactly these names. Evaluated at compile time.
pub const fn has_places(text: &str, names: &[&str]) -> bool {
    let text = text.as_bytes();
    let mut used: u64 = 0;
    let mut at = 0;
    while at < text.len() {
        if text[at] == b'{' {
            let before = used;
            let mut found = false;
            let mut index = 0;
            while index < names.len() {
                if is_place(text, at + 1, names[index].as_bytes()) {
                    used = before | (1 << index);
                    found = true;
                }
                index += 1;
            }
            if !found {
                return false;
            }
        }
        at += 1;
    }
    used == (1 << names.len()) - 1
}

const fn is_place(text: &[u8], start: usize, name: &[u8]) -> bool {
    let end = start + name.len();
    if end >= text.len() || text[end] != b'}' {
        return false;
    }
    let mut at = 0;
    while at < name.len() {
        if text[start + at] != name[at] {
            return false;
        }
        at += 1;
    }
    true
}

/// A type that can fill a placeholder.
pub trait Part {
    /// The value of a placeholder.
    fn part(&self) -> Value;
}

impl<T: Part + ?Sized> Part for &T {
    fn part(&self) -> Value {
        (*self).part()
    }
}

impl Part for Sentence {
    fn part(&self) -> Value {
        Value::Sentence(self.clone())
    }
}

impl Part for Text {
    fn part(&self) -> Value {
        self.sentence.as_ref().map_or_else(|| Value::Text(self.text.clone()), Part::part)
    }
}

macro_rules! names_and_numbers {
    ($($kind:ty),*) => {
        $(impl Part for $kind {
            fn part(&self) -> Value {
                Value::Text(self.to_string())
            }
        })*
    };
}

names_and_numbers!(str, String, NodeName, ServiceName, ResourceName, ConfVersion, u32, u64, i32, usize);

/// A text for people. In JSON it is the field `text`, beside the field `sentence` if it is known as data.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize, JsonSchema)]
pub struct Text {
    /// In English, for clients without sentence support: scripts, and members and consoles of the first release.
    text: String,
    /// Absent from members of the first release, and in texts that others wrote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sentence: Option<Sentence>,
}

impl Text {
    /// A text that is stored with its data, if it has any.
    pub fn new(text: String, sentence: Option<Sentence>) -> Self {
        Self { text, sentence }
    }

    /// The text as data, if it is known.
    pub fn sentence(&self) -> Option<&Sentence> {
        self.sentence.as_ref()
    }
}

impl From<Sentence> for Text {
    fn from(sentence: Sentence) -> Self {
        Self { text: sentence.text(), sentence: Some(sentence) }
    }
}

impl From<String> for Text {
    fn from(text: String) -> Self {
        Self { text, sentence: None }
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl Deref for Text {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sentence_is_written_in_english_with_its_parts() {
        let node = NodeName::from("node1");
        let reason = sentence!("{node} failed and was fenced", node);
        let text = sentence!("Service {service} is {state}: {reason}", service = "web", state = "stopped", reason);
        assert_eq!(text.text(), "Service web is stopped: node1 failed and was fenced");
        let json = serde_json::to_value(Text::from(text.clone())).unwrap();
        assert_eq!(json["text"], text.text());
        assert_eq!(json["sentence"]["args"]["reason"]["args"]["node"], "node1");
        assert_eq!(serde_json::from_value::<Text>(json).unwrap(), Text::from(text));
    }

    #[test]
    fn text_of_a_member_of_the_first_release_has_no_sentence() {
        let text: Text = serde_json::from_str(r#"{"text": "node1 was lost"}"#).unwrap();
        assert_eq!((&*text, text.sentence()), ("node1 was lost", None));
    }

    #[test]
    fn every_placeholder_has_one_value() {
        assert!(has_places("{a} and {b}, {a}", &["a", "b"]));
        assert!(!has_places("{a} and {b}", &["a"]));
        assert!(!has_places("{a}", &["a", "b"]));
        assert!(!has_places("{ab}", &["a"]));
    }
}

//! Sentences as data: an English text with placeholders, and their values. The engine creates them; the status, the
//! socket, the API and luci's database carry them; `clustat`, the log and the console render them in the reader's
//! language.
//!
//! The English text is the key of its translations in `locales/`. Without a translation, the English text is shown.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::ops::Deref;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{ConfVersion, DomainName, NodeId, NodeName, ResourceName, ServiceName};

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

    /// Whether the same `sentence!` has made both, with whatever values.
    pub fn has_form_of(&self, model: &Self) -> bool {
        self.id == model.id
    }

    /// The sentence in English.
    pub fn text(&self) -> String {
        let value = |place: &str| match place.strip_prefix('^') {
            Some(name) => self.args.get(name).map(|value| capitalized(&value.to_string())),
            None => self.args.get(place).map(Value::to_string),
        };
        fill(&self.id, value).unwrap_or_else(|| self.id.to_string())
    }
}

impl fmt::Display for Sentence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text())
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Sentence(sentence) => sentence.fmt(f),
        }
    }
}

/// Begins with a capital letter, unless the first word is a name such as `fence_kdump`.
fn capitalized(text: &str) -> String {
    let is_word = text.split(' ').next().unwrap_or_default().chars().all(char::is_alphabetic);
    match text.chars().next().filter(|_| is_word) {
        Some(letter) => format!("{}{}", letter.to_uppercase(), &text[letter.len_utf8()..]),
        None => text.to_owned(),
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
/// `sentence!("Starting service {service} on {node}", service, node = step.name_of(on))`. `{^name}` begins the
/// value with a capital letter.
#[macro_export]
macro_rules! sentence {
    (@value $name:ident) => { $name };
    (@value $name:ident = $value:expr) => { $value };
    ($text:literal $(, $name:ident $(= $value:expr)?)* $(,)?) => {{
        const { assert!($crate::sentence::has_places($text, &[$(stringify!($name)),*]), "places and values differ") };
        $crate::sentence::Sentence::new(
            $text,
            vec![$((stringify!($name), $crate::sentence::PlaceholderValue::part(&$crate::sentence!(@value $name $(= $value)?)))),*],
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
    let start = if start < text.len() && text[start] == b'^' { start + 1 } else { start };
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
pub trait PlaceholderValue {
    /// The value of a placeholder.
    fn part(&self) -> Value;
}

impl<T: PlaceholderValue + ?Sized> PlaceholderValue for &T {
    fn part(&self) -> Value {
        (*self).part()
    }
}

impl PlaceholderValue for Sentence {
    fn part(&self) -> Value {
        Value::Sentence(self.clone())
    }
}

impl PlaceholderValue for Value {
    fn part(&self) -> Value {
        self.clone()
    }
}

impl PlaceholderValue for Text {
    fn part(&self) -> Value {
        self.sentence().map_or_else(|| Value::Text(self.text.clone()), PlaceholderValue::part)
    }
}

macro_rules! names_and_numbers {
    ($($kind:ty),*) => {
        $(impl PlaceholderValue for $kind {
            fn part(&self) -> Value {
                Value::Text(self.to_string())
            }
        })*
    };
}

names_and_numbers!(str, String, Cow<'_, str>, char, IpAddr, u8, u16, u32, u64, i32, i64, usize);
names_and_numbers!(NodeId, NodeName, ServiceName, ResourceName, DomainName, ConfVersion);

/// A text for people. In JSON it is the field `text`, beside the field `sentence` if it is known as data.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize, JsonSchema)]
pub struct Text {
    /// In English, for clients without sentence support: scripts, and members and consoles of the first release.
    text: String,
    /// Absent from members of the first release, and in texts that others wrote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sentence: Option<Box<Sentence>>,
}

impl Text {
    /// A text that is stored with its data, if it has any.
    pub fn new(text: String, sentence: Option<Sentence>) -> Self {
        Self { text, sentence: sentence.map(Box::new) }
    }

    /// The text as data, if it is known.
    pub fn sentence(&self) -> Option<&Sentence> {
        self.sentence.as_deref()
    }

    /// The text in English.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Joins texts with a sentence of two values: `|first, rest| sentence!("{first}; {rest}", first, rest)`.
    pub fn join(texts: &[Self], both: fn(Self, Self) -> Sentence) -> Self {
        match texts {
            [] => Self::default(),
            [one] => one.clone(),
            // Halving keeps the nesting shallow; JSON parsers limit it.
            _ => {
                let (first, rest) = texts.split_at(texts.len() / 2);
                both(Self::join(first, both), Self::join(rest, both)).into()
            }
        }
    }

    /// Joins texts with semicolons.
    pub fn clauses(texts: impl IntoIterator<Item = Self>) -> Self {
        Self::join(&Vec::from_iter(texts), |first, rest| sentence!("{first}; {rest}", first, rest))
    }

    /// Joins texts with full stops.
    pub fn sentences(texts: impl IntoIterator<Item = Self>) -> Self {
        Self::join(&Vec::from_iter(texts), |first, rest| sentence!("{first}. {rest}", first, rest))
    }

    /// Joins texts with commas.
    pub fn list(texts: impl IntoIterator<Item = Self>) -> Self {
        Self::join(&Vec::from_iter(texts), |first, rest| sentence!("{first}, {rest}", first, rest))
    }
}

impl From<Sentence> for Text {
    fn from(sentence: Sentence) -> Self {
        Self::new(sentence.text(), Some(sentence))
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

impl From<&Text> for Text {
    fn from(text: &Text) -> Self {
        text.clone()
    }
}

impl From<&Sentence> for Text {
    fn from(sentence: &Sentence) -> Self {
        sentence.clone().into()
    }
}

impl From<&String> for Text {
    fn from(text: &String) -> Self {
        text.as_str().into()
    }
}

impl From<Text> for String {
    fn from(text: Text) -> Self {
        text.text
    }
}

macro_rules! compared_in_english {
    ($($kind:ty),*) => {
        $(impl PartialEq<$kind> for Text {
            fn eq(&self, other: &$kind) -> bool {
                self.text == *other
            }
        })*
    };
}

compared_in_english!(str, &str, String);

impl PartialEq<Text> for String {
    fn eq(&self, other: &Text) -> bool {
        *self == other.text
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
    fn value_after_a_full_stop_begins_with_a_capital_unless_it_is_a_name() {
        let text = |hint: &str| sentence!("Refused. {^hint}", hint).text();
        assert_eq!(text("remove it"), "Refused. Remove it");
        assert_eq!(text("fence_kdump runs last"), "Refused. fence_kdump runs last");
    }

    #[test]
    fn long_list_survives_json() {
        let numbers: Vec<String> = (0..500).map(|number| number.to_string()).collect();
        let joined = Text::clauses(numbers.iter().cloned().map(Text::from));
        assert_eq!(joined, numbers.join("; "));
        assert_eq!(serde_json::from_str::<Text>(&serde_json::to_string(&joined).unwrap()).unwrap(), joined);
    }

    #[test]
    fn every_placeholder_has_one_value() {
        assert!(has_places("{a} and {b}, {a}", &["a", "b"]));
        assert!(!has_places("{a} and {b}", &["a"]));
        assert!(!has_places("{a}", &["a", "b"]));
        assert!(!has_places("{ab}", &["a"]));
    }
}

//! Page languages and the text catalogue (`locales/`, one folder per language). Views, templates and handlers get all
//! user-visible text here. The language belongs to the current request (`speak`), so it is not passed as an argument.
//! Everything else is in English: the API, the log and stored texts.
//!
//! Templates use the filter `t` for their own texts and `translate` for all others. Texts with values are data
//! (`model::sentence`). `plain_texts` recognises the English texts that earlier releases stored or send.

mod catalogue;
pub mod filters;
mod html;
mod pattern;
mod plain_texts;
mod wording;

use std::borrow::Cow;
use std::cell::Cell;
use std::sync::LazyLock;

use model::sentence::Text;
use serde::{Deserialize, Serialize};

pub use catalogue::{Catalogue, Entry, catalogue};
pub use html::Html;
use plain_texts::TextOrigin;
pub use wording::without_lines;

macro_rules! languages {
    ($($name:ident: $tag:literal, $folder:literal, $own_name:literal, $ranges:expr;)*) => {
        /// A language that the catalogue is complete in.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, sqlx::Type, schemars::JsonSchema)]
        #[sqlx(type_name = "TEXT")]
        pub enum Language {
            $(#[doc = $own_name] #[serde(rename = $tag)] #[sqlx(rename = $tag)] $name,)*
        }

        impl Language {
            /// All languages, for a select field.
            pub const ALL: [Self; [$($tag),*].len()] = [$(Self::$name),*];

            fn row(self) -> (&'static str, &'static str, &'static str, &'static [&'static str]) {
                match self {
                    $(Self::$name => ($tag, $folder, $own_name, &$ranges),)*
                }
            }
        }
    };
}

// The tag, the folder in `locales/`, the native name, and the ranges of `Accept-Language` that select the language.
// English has no folder, because its texts are the keys.
languages! {
    English: "en", "en", "English", ["en"];
    Simplified: "zh-Hans", "zh-CN", "简体中文", ["zh", "zh-hans"];
    Traditional: "zh-Hant", "zh-TW", "繁體中文", ["zh-hant", "zh-tw", "zh-hk", "zh-mo"];
}

impl Language {
    /// The tag in `lang="…"`, in the database and over the API (BCP 47).
    pub fn tag(self) -> &'static str {
        self.row().0
    }

    /// The language's folder in `locales/`.
    pub fn folder(self) -> &'static str {
        self.row().1
    }

    /// The locale name in the metadata of agents.
    pub fn locale(self) -> &'static str {
        static LOCALES: LazyLock<[String; Language::ALL.len()]> =
            LazyLock::new(|| Language::ALL.map(|language| language.folder().replace('-', "_")));
        &LOCALES[self as usize]
    }

    /// The native name of the language.
    pub fn own_name(self) -> &'static str {
        self.row().2
    }

    /// The language with this tag.
    pub fn parse(tag: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|language| language.tag() == tag)
    }

    /// The browser's preferred language (`Accept-Language`, RFC 9110 §12.5.4); English if none is supported.
    pub fn accepted(header: &str) -> Self {
        let mut best = (0.0_f32, Self::English);
        for range in header.split(',') {
            let (tag, weight) = range.split_once(";q=").unwrap_or((range, "1"));
            let weight: f32 = weight.trim().parse().unwrap_or(0.0);
            if let Some(language) = Self::of_range(tag.trim())
                && weight > best.0
            {
                best = (weight, language);
            }
        }
        best.1
    }

    /// Drops subtags from the end until a language matches (RFC 4647 §3.4).
    fn of_range(tag: &str) -> Option<Self> {
        let range = tag.to_ascii_lowercase();
        let mut ranges = std::iter::successors(Some(range.as_str()), |range| Some(range.rsplit_once('-')?.0));
        ranges.find_map(|range| Self::ALL.into_iter().find(|language| language.row().3.contains(&range)))
    }
}

tokio::task_local! {
    static SPOKEN: Cell<Language>;
}

/// Runs a request in this language, until `prefer` changes it.
pub async fn speak<W: Future>(language: Language, work: W) -> W::Output {
    SPOKEN.scope(Cell::new(language), work).await
}

/// Sets the language of the current request once the user is known. No effect outside a request.
pub fn prefer(language: Language) {
    let _ = SPOKEN.try_with(|spoken| spoken.set(language));
}

/// The language of the current request; English outside a request.
pub fn spoken() -> Language {
    SPOKEN.try_with(Cell::get).unwrap_or(Language::English)
}

/// A text of the catalogue in the language of the request, without markup.
pub fn plain(english: &str) -> String {
    catalogue().plain(english, spoken())
}

/// A text in the language of the request, without markup; in English if it is not in the catalogue.
pub fn plain_told(text: &(impl Translatable + ?Sized)) -> String {
    wording::reworded(text.translated(spoken()).as_deref().unwrap_or(text.english())).into_owned()
}

/// A text that is displayed in the user's language.
pub trait Translatable {
    /// `None` if the text is not in the catalogue.
    fn translated(&self, language: Language) -> Option<String>;

    fn english(&self) -> &str;
}

impl Translatable for str {
    fn translated(&self, language: Language) -> Option<String> {
        plain_texts::translate(self, TextOrigin::Console, language)
    }

    fn english(&self) -> &str {
        self
    }
}

impl Translatable for String {
    fn translated(&self, language: Language) -> Option<String> {
        self.as_str().translated(language)
    }

    fn english(&self) -> &str {
        self
    }
}

impl Translatable for Cow<'_, str> {
    fn translated(&self, language: Language) -> Option<String> {
        self.as_ref().translated(language)
    }

    fn english(&self) -> &str {
        self
    }
}

impl Translatable for Text {
    fn translated(&self, language: Language) -> Option<String> {
        let reworded = self.sentence().and_then(wording::without_codes);
        match reworded.as_ref().or(self.sentence()) {
            Some(sentence) if language != Language::English || reworded.is_some() => {
                catalogue().tell(sentence, language)
            }
            _ => {
                self.as_str().translated(language).or_else(|| plain_texts::translate(self, TextOrigin::Nodes, language))
            }
        }
    }

    fn english(&self) -> &str {
        self
    }
}

/// The detail or the result of an audit entry.
#[derive(Debug)]
pub struct AuditText<'a>(pub &'a Text);

impl Translatable for AuditText<'_> {
    fn translated(&self, language: Language) -> Option<String> {
        match self.0.sentence() {
            Some(_) => self.0.translated(language),
            None => plain_texts::translate(self.0, TextOrigin::Audit, language),
        }
    }

    fn english(&self) -> &str {
        self.0
    }
}

/// The message of a version: translated if luci generated it, unchanged if a user typed it.
pub fn message(text: &Text, language: Language) -> String {
    let translated = match text.sentence() {
        Some(_) => text.translated(language).or_else(|| Some(text.to_string())),
        None => plain_texts::message(text, language),
    };
    translated.map_or_else(|| text.to_string(), |text| wording::reworded(&text).into_owned())
}

impl<T: Translatable + ?Sized> Translatable for &T {
    fn translated(&self, language: Language) -> Option<String> {
        (**self).translated(language)
    }

    fn english(&self) -> &str {
        (**self).english()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_browser_gets_the_best_language_that_it_accepts() {
        for (header, language) in [
            ("", Language::English),
            ("de-DE,de;q=0.9", Language::English),
            ("de, zh-CN;q=0.8, en;q=0.5", Language::Simplified),
            ("zh-TW,zh;q=0.9,en;q=0.8", Language::Traditional),
            ("zh-Hant-HK", Language::Traditional),
            ("zh", Language::Simplified),
            ("en;q=0.2, zh-MO;q=0.7", Language::Traditional),
            ("zh;q=0", Language::English),
        ] {
            assert_eq!(Language::accepted(header), language, "{header}");
        }
    }

    #[tokio::test]
    async fn requests_use_user_language_and_default_is_english() {
        assert_eq!(plain("Nodes"), "Nodes");
        let inside = speak(Language::English, async {
            prefer(Language::Traditional);
            plain("Nodes")
        });
        assert_eq!(inside.await, "節點");
        assert_eq!(spoken(), Language::English);
    }
}

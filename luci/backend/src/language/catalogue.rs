//! The catalogue: one folder per language in `locales/` and one file per topic, with the English text as the key. A key
//! may end in ` [context]`, which is never displayed, where one English word has two meanings.

use std::collections::{BTreeMap, HashMap};
use std::sync::LazyLock;

use model::sentence::{Sentence, Value, fill};
use rust_embed::RustEmbed;

use super::Language;
use super::plain_texts::{self, TextOrigin};

#[derive(RustEmbed)]
#[folder = "../../locales"]
struct Files;

/// The file of each language with the patterns for texts of earlier releases. Its lines are no entries.
const RELEASED: &str = "released";

/// One text.
#[derive(Debug, Clone)]
pub struct Entry {
    /// The name of the file: a topic, such as `nodes`.
    pub section: String,
    pub english: String,
    /// The text in every language but English.
    pub translations: HashMap<Language, String>,
}

fn without_context(english: &str) -> &str {
    match english.rsplit_once(" [") {
        Some((text, context)) if context.ends_with(']') => text,
        _ => english,
    }
}

pub(super) fn without_markup(text: &str) -> String {
    text.replace('`', "").replace("**", "")
}

/// All texts.
#[derive(Debug)]
pub struct Catalogue {
    entries: Vec<Entry>,
    by_english: HashMap<String, usize>,
}

/// The built-in catalogue.
pub fn catalogue() -> &'static Catalogue {
    static CATALOGUE: LazyLock<Catalogue> = LazyLock::new(|| {
        let files = Files::iter().filter_map(|path| {
            let (folder, section) = path.strip_suffix(".toml")?.split_once('/')?;
            let language = Language::ALL.into_iter().find(|language| language.folder() == folder)?;
            (section != RELEASED).then(|| (language, section.to_owned(), file(&path)))
        });
        Catalogue::read(files).expect("the tests read the catalogue before it is shipped")
    });
    &CATALOGUE
}

/// A file of `locales/`; empty if it does not exist.
pub(super) fn file(path: &str) -> String {
    Files::get(path).map(|file| String::from_utf8_lossy(&file.data).into_owned()).unwrap_or_default()
}

pub(super) fn released_file(language: Language) -> String {
    file(&format!("{}/{RELEASED}.toml", language.folder()))
}

/// A clause for its `place` in `text`. Chinese has a space before a Latin name, with which only some clauses begin.
fn spaced(text: &str, place: &str, clause: &str) -> String {
    let before = text.split(&format!("{{{place}}}")).next().unwrap_or_default();
    let is_needed = before.ends_with(|letter| ('\u{4e00}'..='\u{9fff}').contains(&letter))
        && clause.starts_with(|letter: char| letter.is_ascii_alphanumeric());
    format!("{}{clause}", if is_needed { " " } else { "" })
}

impl Catalogue {
    /// Reads files of lines `"English" = "translation"`, each with its language and topic.
    fn read(files: impl Iterator<Item = (Language, String, String)>) -> Result<Self, toml::de::Error> {
        let mut texts: BTreeMap<(String, String), HashMap<Language, String>> = BTreeMap::new();
        for (language, section, file) in files {
            for (english, translation) in toml::from_str::<BTreeMap<String, String>>(&file)? {
                texts.entry((section.clone(), english)).or_default().insert(language, translation);
            }
        }
        let entries: Vec<Entry> = texts
            .into_iter()
            .map(|((section, english), translations)| Entry { section, english, translations })
            .collect();
        let by_english = entries.iter().enumerate().map(|(place, entry)| (entry.english.clone(), place)).collect();
        Ok(Self { entries, by_english })
    }

    /// Every text.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// The text in a language; `None` if the catalogue does not have it.
    pub fn text(&self, english: &str, language: Language) -> Option<&str> {
        let entry = &self.entries[*self.by_english.get(english)?];
        Some(entry.translations.get(&language).map_or_else(|| without_context(&entry.english), String::as_str))
    }

    /// The text without markup; in English if the catalogue does not have it.
    pub fn plain(&self, english: &str, language: Language) -> String {
        without_markup(self.text(english, language).unwrap_or_else(|| without_context(english)))
    }

    /// A sentence in a language. `None` if the catalogue lacks it or one of its clauses. A value that the catalogue
    /// lacks stays as it is: it is a name, or the output of a program.
    pub fn tell(&self, sentence: &Sentence, language: Language) -> Option<String> {
        if language == Language::English {
            return Some(sentence.text());
        }
        let text = without_markup(self.text(&sentence.id, language)?);
        fill(&text, |place| match sentence.args.get(place.trim_start_matches(['~', '^']))? {
            Value::Sentence(part) => Some(spaced(&text, place, &self.tell(part, language)?)),
            Value::Text(text) if place.starts_with('~') => {
                let known = |source| plain_texts::translate(text, source, language);
                known(TextOrigin::Console).or_else(|| known(TextOrigin::Nodes)).or_else(|| Some(text.clone()))
            }
            Value::Text(name) => Some(name.clone()),
        })
    }
}

#[cfg(test)]
mod tests {
    use model::sentence;

    use super::*;

    #[test]
    fn sentence_is_translated_with_its_parts() {
        let reason = sentence!("{node} failed and was fenced", node = "node1");
        let sentence = sentence!("Service {service} is {state}: {reason}", service = "web", state = "stopped", reason);
        let said = catalogue().tell(&sentence, Language::Simplified);
        assert_eq!(said.as_deref(), Some("服务 web 已停止：node1 发生故障并已被隔离"));
        assert_eq!(catalogue().tell(&sentence, Language::English), Some(sentence.text()));
    }

    #[test]
    fn stored_sentence_is_translated_after_its_english_has_changed() {
        let stored = Sentence::new("A standby tests a restore after the first backup.", Vec::new());
        assert_eq!(
            catalogue().tell(&stored, Language::Simplified).as_deref(),
            Some("首次备份完成后，备用节点将测试恢复。")
        );
    }

    #[test]
    fn sentence_with_a_clause_of_a_newer_node_is_not_translated() {
        let reason = sentence!("{node} melted", node = "node1");
        let sentence = sentence!("Service {service} is {state}: {reason}", service = "web", state = "stopped", reason);
        assert_eq!(catalogue().tell(&sentence, Language::Simplified), None);
    }

    #[test]
    fn a_context_is_for_translators_only() {
        let file = (Language::Traditional, "sample".to_owned(), r#""Name [of a person]" = "姓名""#.to_owned());
        let sample = Catalogue::read([file].into_iter()).unwrap();
        assert_eq!(sample.plain("Name [of a person]", Language::English), "Name");
        assert_eq!(sample.plain("Name [of a person]", Language::Traditional), "姓名");
    }
}

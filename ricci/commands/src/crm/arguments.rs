//! The command lines of Pacemaker's tools. Unlike those of our commands, they have several long names for one option.

use std::collections::BTreeMap;

use super::{Code, CrmError};

/// The letter, the long names, and whether a value follows. The first name stands for the option.
pub(super) type OptionSpec = (char, &'static [&'static str], bool);

/// The options of a call. The last value of each counts.
#[derive(Debug, Default)]
pub(super) struct Arguments {
    options: BTreeMap<&'static str, String>,
    pub(super) operands: Vec<String>,
}

impl Arguments {
    pub(super) fn parse(words: &[String], known: &[OptionSpec]) -> Result<Self, CrmError> {
        let mut parsed = Self::default();
        let mut words = words.iter();
        while let Some(word) = words.next() {
            let mut next =
                || words.next().cloned().ok_or_else(|| CrmError(Code::Usage, format!("{word} needs a value")));
            if let Some(long) = word.strip_prefix("--") {
                let (name, attached) = long.split_once('=').map_or((long, None), |(name, value)| (name, Some(value)));
                let option = known.iter().find(|(_, names, _)| names.contains(&name));
                let (_, names, has_value) = option.ok_or_else(|| CrmError::unsupported(word))?;
                let value =
                    if *has_value && attached.is_none() { next()? } else { attached.unwrap_or_default().to_owned() };
                parsed.options.extend(names.first().map(|name| (*name, value)));
            } else if let Some(letters) = word.strip_prefix('-').filter(|letters| !letters.is_empty()) {
                parsed.take_letters(letters, known, next)?;
            } else {
                parsed.operands.push(word.clone());
            }
        }
        Ok(parsed)
    }

    fn take_letters(
        &mut self,
        letters: &str,
        known: &[OptionSpec],
        next: impl FnOnce() -> Result<String, CrmError>,
    ) -> Result<(), CrmError> {
        let mut letters = letters.chars();
        while let Some(letter) = letters.next() {
            let option = known.iter().find(|(own, ..)| *own == letter).and_then(|it| Some((*it.1.first()?, it.2)));
            let (name, has_value) = option.ok_or_else(|| CrmError::unsupported(&format!("-{letter}")))?;
            if has_value {
                let value = if letters.as_str().is_empty() { next()? } else { letters.as_str().to_owned() };
                self.options.insert(name, value);
                break;
            }
            self.options.insert(name, String::new());
        }
        Ok(())
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(String::as_str)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.options.contains_key(name)
    }
}

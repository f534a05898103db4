//! Command line parser compatible with getopt(3): combined options (`-fx`), values with or without a space (`-mX`,
//! `-m X`), `--`, and operands in any position. Options are returned one by one, because some commands act on an
//! option immediately. Long options can be abbreviated, as with getopt_long(3). An abbreviation that worked in a
//! release keeps its meaning when later releases add options.
//!
//! Used by every command.

use std::collections::VecDeque;

use super::definition::{CompletionSource, Definition, OptionDefinition};
use super::similar_names::suggestion;

/// Characters that web pages and word processors substitute for `-`. No name that a command takes begins with one.
const DASHES: [char; 7] = ['\u{2010}', '\u{2011}', '\u{2012}', '\u{2013}', '\u{2014}', '\u{2015}', '\u{2212}'];

const RELEASED_OPTIONS: &str = include_str!("released_options.txt");

/// The released long options of a program, each with the release that added it, oldest first.
fn released_options(program: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = RELEASED_OPTIONS.lines().filter_map(move |line| {
        let mut words = line.split(' ');
        let release = words.next().filter(|word| *word != "#")?;
        (words.next()? == program).then_some(words.map(move |option| (release, option)))
    });
    lines.flatten()
}

/// The option that an abbreviation stood for in the first release that had any option with this beginning.
fn first_meaning(program: &str, typed: &str) -> Option<&'static str> {
    let mut candidates = released_options(program).filter(|(_, option)| option.starts_with(typed));
    let (release, option) = candidates.next()?;
    candidates.next().is_none_or(|(other, _)| other != release).then_some(option)
}

/// One parsed argument.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Item {
    /// A short option without a value.
    Flag(char),
    /// A short option with its value.
    Value(char, String),
    /// A long option and its value, if it has one.
    Long(&'static str, Option<String>),
    /// An unknown option. Contains the message of getopt(3) without the program name.
    Unknown(String),
}

/// Iterator over the options.
#[derive(Debug)]
pub struct Getopt {
    program: &'static str,
    options: &'static [OptionDefinition],
    arguments: VecDeque<String>,
    /// Remaining options of a combination such as `-fx`.
    bundle: VecDeque<char>,
    operands: Vec<String>,
}

impl Getopt {
    /// Parses `arguments` with the options of a command.
    pub fn new(definition: &Definition, arguments: impl IntoIterator<Item = String>) -> Self {
        Self {
            program: definition.program,
            options: definition.options,
            arguments: arguments.into_iter().collect(),
            bundle: VecDeque::new(),
            operands: Vec::new(),
        }
    }

    /// The operands. Call this after all options were read.
    pub fn into_operands(self) -> Vec<String> {
        self.operands
    }

    fn long_option(&mut self, text: &str) -> Item {
        let (typed, attached) = match text.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (text, None),
        };
        let (name, takes_value) = match self.find_long(typed) {
            Ok(found) => found,
            Err(sentence) => return Item::Unknown(sentence),
        };
        if !takes_value {
            return match attached {
                Some(_) => Item::Unknown(format!("option '--{name}' doesn't allow an argument")),
                None => Item::Long(name, None),
            };
        }
        match attached.or_else(|| self.arguments.pop_front()) {
            Some(value) => Item::Long(name, Some(value)),
            None => Item::Unknown(format!("option '--{name}' requires an argument")),
        }
    }

    /// Finds an option by its full name, or by an abbreviation that is unique or was unique in a release.
    fn find_long(&self, typed: &str) -> Result<(&'static str, bool), String> {
        let named = || self.options.iter().filter_map(|option| Some((option.long?, option.value.is_some())));
        if let Some(found) = named().find(|(name, _)| *name == typed) {
            return Ok(found);
        }
        let beginnings: Vec<_> = named().filter(|(name, _)| !typed.is_empty() && name.starts_with(typed)).collect();
        let meaning = first_meaning(self.program, typed);
        if let Some(found) = beginnings.iter().find(|(name, _)| Some(*name) == meaning) {
            return Ok(*found);
        }
        match beginnings[..] {
            [one] => Ok(one),
            [] => {
                let advice = self.suggest(typed).map(|option| format!("; did you mean '{option}'?"));
                Err(format!("unrecognized option '--{typed}'{}", advice.unwrap_or_default()))
            }
            _ => {
                let names: Vec<String> = beginnings.iter().map(|(name, _)| format!("'--{name}'")).collect();
                Err(format!("option '--{typed}' is ambiguous; possibilities: {}", names.join(" ")))
            }
        }
    }

    /// A similar long option, or the option that has this word as a value: `-o json` for `--json`.
    fn suggest(&self, typed: &str) -> Option<String> {
        let offered = || self.options.iter().filter(|option| !option.hidden);
        let with_value = offered().find_map(|option| match (option.letter?, option.value?.completes) {
            (letter, CompletionSource::Words(words)) if words.contains(&typed) => Some(format!("-{letter} {typed}")),
            _ => None,
        });
        with_value
            .or_else(|| suggestion(typed, offered().filter_map(|option| option.long)).map(|name| format!("--{name}")))
    }

    fn letter(&mut self, letter: char) -> Item {
        let Some(option) = self.options.iter().find(|option| option.letter == Some(letter)) else {
            return Item::Unknown(format!("invalid option -- '{letter}'"));
        };
        if option.value.is_none() {
            return Item::Flag(letter);
        }
        let attached: String = self.bundle.drain(..).collect();
        if !attached.is_empty() {
            return Item::Value(letter, attached);
        }
        match self.arguments.pop_front() {
            Some(value) => Item::Value(letter, value),
            None => Item::Unknown(format!("option requires an argument -- '{letter}'")),
        }
    }
}

impl Iterator for Getopt {
    type Item = Item;

    fn next(&mut self) -> Option<Item> {
        loop {
            if let Some(letter) = self.bundle.pop_front() {
                return Some(self.letter(letter));
            }
            let argument = self.arguments.pop_front()?;
            if argument == "--" {
                self.operands.extend(self.arguments.drain(..));
                return None;
            }
            if let Some(dash) = argument.chars().next().filter(|c| DASHES.contains(c)) {
                let code = u32::from(dash);
                return Some(Item::Unknown(format!(
                    "'{argument}' begins with a typographic dash (U+{code:04X}); type -"
                )));
            }
            if let Some(text) = argument.strip_prefix("--") {
                return Some(self.long_option(text));
            }
            match argument.strip_prefix('-') {
                Some(letters) if !letters.is_empty() => self.bundle = letters.chars().collect(),
                _ => self.operands.push(argument),
            }
        }
    }
}

/// The arguments of this process without the program name. Invalid UTF-8 is replaced, so that it can be shown in
/// error messages.
pub fn process_arguments() -> Vec<String> {
    std::env::args_os().skip(1).map(|argument| argument.to_string_lossy().into_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_line::definition::{Operands, flag, long, long_value, value};

    const DEFINITION: Definition = Definition {
        program: "example",
        purpose: "",
        options: &[
            flag('f', ""),
            value('s', "SERVICE", CompletionSource::Nothing, ""),
            value('m', "MEMBER", CompletionSource::Nothing, ""),
            flag('x', ""),
            flag('?', ""),
            long_value("why", "SERVICE", CompletionSource::Nothing, ""),
            long("plan", ""),
            long("place", ""),
        ],
        operands: Operands::Each(CompletionSource::Nothing),
    };

    fn read(arguments: &[&str]) -> (Vec<Item>, Vec<String>) {
        let mut options = Getopt::new(&DEFINITION, arguments.iter().map(|text| (*text).to_owned()));
        let items = options.by_ref().collect();
        (items, options.into_operands())
    }

    #[test]
    fn short_options_can_be_combined() {
        assert_eq!(read(&["-fx"]).0, [Item::Flag('f'), Item::Flag('x')]);
        assert_eq!(read(&["-fmnode1"]).0, [Item::Flag('f'), Item::Value('m', "node1".into())]);
        assert_eq!(
            read(&["-fm", "node1", "-x"]).0,
            [Item::Flag('f'), Item::Value('m', "node1".into()), Item::Flag('x')]
        );
        assert_eq!(read(&["-s", "-x"]).0, [Item::Value('s', "-x".into())], "an argument may look like an option");
    }

    #[test]
    fn operands_can_be_in_any_position() {
        let (items, operands) = read(&["web", "-f", "node1", "--", "-x", "-"]);
        assert_eq!(items, [Item::Flag('f')]);
        assert_eq!(operands, ["web", "node1", "-x", "-"]);
    }

    #[test]
    fn unknown_options_use_the_messages_of_getopt() {
        assert_eq!(read(&["-z"]).0, [Item::Unknown("invalid option -- 'z'".into())]);
        assert_eq!(read(&["-:"]).0, [Item::Unknown("invalid option -- ':'".into())]);
        assert_eq!(read(&["-s"]).0, [Item::Unknown("option requires an argument -- 's'".into())]);
        assert_eq!(read(&["--whz"]).0, [Item::Unknown("unrecognized option '--whz'; did you mean '--why'?".into())]);
        assert_eq!(read(&["-?"]).0, [Item::Flag('?')]);
    }

    #[test]
    fn option_with_unicode_dash_is_not_an_operand() {
        let told = "'\u{2013}f' begins with a typographic dash (U+2013); type -";
        assert_eq!(read(&["\u{2013}f"]).0, [Item::Unknown(told.into())]);
        assert_eq!(read(&["--", "\u{2013}f"]).1, ["\u{2013}f"]);
    }

    #[test]
    fn long_options_accept_values_with_or_without_equals_sign() {
        assert_eq!(read(&["--why=web", "--plan"]).0, [Item::Long("why", Some("web".into())), Item::Long("plan", None)]);
        assert_eq!(read(&["--why", "web"]).0, [Item::Long("why", Some("web".into()))]);
        assert_eq!(read(&["--plan=1"]).0, [Item::Unknown("option '--plan' doesn't allow an argument".into())]);
    }

    #[test]
    fn long_options_can_be_abbreviated() {
        assert_eq!(read(&["--w=web"]).0, [Item::Long("why", Some("web".into()))]);
        assert_eq!(
            read(&["--pla"]).0,
            [Item::Unknown("option '--pla' is ambiguous; possibilities: '--plan' '--place'".into())]
        );
        assert_eq!(read(&["--=web"]).0, [Item::Unknown("unrecognized option '--'".into())]);
    }

    fn meaning(program: &str, typed: &str) -> Result<&'static str, String> {
        let definition = crate::ALL.iter().find(|definition| definition.program == program).unwrap();
        Getopt::new(definition, []).find_long(typed).map(|(name, _)| name)
    }

    #[test]
    fn abbreviation_survives_a_later_option_with_the_same_beginning() {
        assert_eq!(meaning("ccs", "import"), Ok("import-heartbeat"));
        assert_eq!(meaning("ccs", "addr"), Ok("addresource"));
        assert_eq!(meaning("ccs", "setd"), Ok("setdlm"));
        assert_eq!(meaning("clustat", "d"), Ok("detection"));
        assert_eq!(meaning("ccs", "import-p"), Ok("import-pacemaker"));
        assert!(meaning("ccs", "add").unwrap_err().contains("ambiguous"));
    }

    /// Fails if an option is removed, or if the full name of a new option is an abbreviation of a released one.
    #[test]
    fn every_abbreviation_of_every_release_keeps_its_meaning() {
        let mut checked = 0;
        for program in crate::ALL.iter().map(|definition| definition.program) {
            let all: Vec<(&str, &str)> = released_options(program).collect();
            let mut offered: Vec<&str> = Vec::new();
            for added in all.chunk_by(|one, other| one.0 == other.0) {
                offered.extend(added.iter().map(|(_, option)| option));
                for option in &offered {
                    let is_unique = |typed: &str| offered.iter().filter(|other| other.starts_with(typed)).count() == 1;
                    let beginnings = (1..=option.len()).map(|length| &option[..length]);
                    for typed in beginnings.filter(|typed| typed == option || is_unique(typed)) {
                        assert_eq!(meaning(program, typed), Ok(*option), "{program} --{typed} of {}", added[0].0);
                        checked += 1;
                    }
                }
            }
        }
        assert!(checked > 1000, "{checked}");
    }
}

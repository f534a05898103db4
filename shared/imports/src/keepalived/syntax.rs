//! The syntax of `keepalived.conf`: one statement per line, and blocks in braces.

use model::conf::secrets::masking;
use model::sentence;

use super::files::NodeFiles;
use crate::ledger::{Item, Ledger};
use crate::report::{Outcome, SourceLocation, short};
use crate::source::{usable, with_plain_characters};
use crate::{BYTES_MAX, File};

/// keepalived's own blocks are four deep.
const DEPTH_MAX: usize = 16;

/// A file can be included many times.
const INCLUDED_BYTES_MAX: usize = 4 * BYTES_MAX;

/// A line, with its block.
#[derive(Debug)]
pub(super) struct Statement {
    pub(super) item: Item,
    /// At least one.
    pub(super) words: Vec<String>,
    pub(super) block: Vec<Statement>,
    /// It stands for text that is not available.
    is_unread: bool,
}

impl Statement {
    /// A word by its position; empty if the line is shorter.
    pub(super) fn word(&self, index: usize) -> &str {
        self.words.get(index).map_or("", String::as_str)
    }

    /// The word after the last statement of the block with one of these keywords.
    pub(super) fn value(&self, keywords: &[&str]) -> Option<&str> {
        self.block.iter().rev().find(|inner| keywords.contains(&inner.word(0))).map(|inner| inner.word(1))
    }

    /// Whether a part of the statement or of its block is not available.
    pub(super) fn has_unread(&self) -> bool {
        self.is_unread || self.block.iter().any(Self::has_unread)
    }

    /// Gives the statement and everything in its block one outcome.
    pub(super) fn note_all(&self, outcome: Outcome, reason: &str, ledger: &mut Ledger) {
        ledger.note(self.item, outcome, reason.into());
        self.block.iter().for_each(|inner| inner.note_all(outcome, reason, ledger));
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Token {
    Word(String),
    Open,
    Close,
}

/// `None` if a quote is not closed.
fn tokens(line: &str) -> Option<Vec<Token>> {
    let mut tokens = Vec::new();
    let mut rest = line.trim_start();
    while let Some(first) = rest.chars().next().filter(|first| !matches!(first, '#' | '!')) {
        let (token, after) = match first {
            '{' => (Token::Open, &rest[1..]),
            '}' => (Token::Close, &rest[1..]),
            '"' | '\'' => {
                let inner = &rest[1..];
                let (end, _) = inner.match_indices(first).find(|(at, _)| !inner[..*at].ends_with('\\'))?;
                (Token::Word(inner[..end].replace("\\\"", "\"")), &inner[end + 1..])
            }
            _ => {
                let end = rest.find(|c: char| c.is_whitespace() || matches!(c, '{' | '}' | '#')).unwrap_or(rest.len());
                (Token::Word(rest[..end].to_owned()), &rest[end..])
            }
        };
        tokens.push(token);
        rest = after.trim_start();
    }
    Some(tokens)
}

/// Reads the files of one node. After an error of syntax, it returns nothing.
pub(super) fn parse(files: &NodeFiles, ledger: &mut Ledger) -> Vec<Statement> {
    let last = File::Keepalived.whole();
    let mut parser = Parser { files, ledger, open: vec![Vec::new()], last, bytes_left: INCLUDED_BYTES_MAX };
    let node = &files.node;
    let text = match parser.read_file("", &files.main, 0) {
        Ok(()) if parser.open.len() == 1 => return parser.open.pop().unwrap_or_default(),
        Ok(()) | Err(Stop::Syntax) => sentence!("the braces or quotes in the file of {node} do not match", node),
        Err(Stop::Endless) => sentence!("the included files of {node} are too large, or include each other", node),
    };
    parser.ledger.report.error(parser.last, "syntax", text, "check the file with keepalived --config-test");
    Vec::new()
}

enum Stop {
    Syntax,
    Endless,
}

struct Parser<'a> {
    files: &'a NodeFiles,
    ledger: &'a mut Ledger,
    /// The blocks that are open, beginning with the file itself.
    open: Vec<Vec<Statement>>,
    last: SourceLocation,
    bytes_left: usize,
}

impl Parser<'_> {
    /// `path` is empty for `keepalived.conf`.
    fn read_file(&mut self, path: &str, text: &str, depth: usize) -> Result<(), Stop> {
        let text = with_plain_characters(usable(Some(text), File::Keepalived, "", &mut self.ledger.report));
        self.bytes_left =
            self.bytes_left.checked_sub(text.len() + 1).filter(|_| depth < DEPTH_MAX).ok_or(Stop::Endless)?;
        let files = self.files;
        let node = self.files.node.as_str();
        let label = if path.is_empty() { node.to_owned() } else { format!("{node}, {path}") };
        for (number, line) in (1..).zip(text.lines()) {
            self.last = File::Keepalived.line(number);
            let Some(line) = for_node(line.trim(), node) else {
                let condition = line.split_whitespace().next().unwrap_or_default();
                let item = self.ledger.add(self.last, format!("{label}: {condition}"));
                self.ledger.translated(item, "applies only to other nodes");
                continue;
            };
            let tokens = tokens(line).ok_or(Stop::Syntax)?;
            let included = match tokens.as_slice() {
                [Token::Word(word), Token::Word(pattern)] if is_include(word) => files.included(pattern, path),
                _ => None,
            };
            let Some(included) = included else {
                let ledger = &mut *self.ledger;
                let place = self.last;
                read_line(tokens, &mut self.open, |words| statement(words, &label, place, ledger))
                    .ok_or(Stop::Syntax)?;
                continue;
            };
            let item = self.ledger.add(self.last, format!("{label}: {line}"));
            self.ledger.translated(item, sentence!("files that match: {count}", count = included.len()));
            included.into_iter().try_for_each(|(path, text)| self.read_file(path, text, depth + 1))?;
        }
        Ok(())
    }
}

/// The line without its condition; `None` if the condition excludes the node. keepalived compares the short host name.
fn for_node<'l>(line: &'l str, node: &str) -> Option<&'l str> {
    let Some((condition, rest)) = line.strip_prefix('@').and_then(|line| line.split_once(char::is_whitespace)) else {
        return Some(line);
    };
    let (name, wanted) = condition.strip_prefix('^').map_or((condition, true), |name| (name, false));
    ((node.split('.').next() == Some(name)) == wanted).then_some(rest)
}

fn is_include(word: &str) -> bool {
    matches!(word.strip_prefix("include"), Some("" | "r" | "m" | "w" | "b" | "a"))
}

/// Adds the line to the report. One that stands for other text is an error, because that text can define anything.
fn statement(words: Vec<String>, label: &str, place: SourceLocation, ledger: &mut Ledger) -> Statement {
    let keyword = words[0].as_str();
    let shown = match keyword.split_once('=').filter(|_| keyword.starts_with('$')) {
        Some((parameter, _)) => parameter.to_owned(),
        None if keyword == "auth_pass" || masking::is_secret(keyword) => format!("{keyword} {}", masking::MASK),
        None => words.join(" "),
    };
    let text = format!("{label}: {shown}");
    let is_command = keyword == "script" || keyword.starts_with("notify");
    let has_parameter = words.iter().any(|word| word.starts_with('$')) && !is_command;
    let hint = match keyword {
        _ if is_include(keyword) => {
            Some("give a copy of /etc/keepalived as NODE=DIRECTORY, or replace the line with the text of the files")
        }
        _ if has_parameter || keyword.starts_with(['@', '~']) => {
            Some("replace the line with the text that it stands for")
        }
        _ => None,
    };
    let item = ledger.add(place, text.as_str());
    if let Some(hint) = hint {
        ledger.refused(item, "it stands for text that is not available");
        ledger.report.error(place, "not-expanded", sentence!("{part} is not translated", part = short(&text)), hint);
    }
    Statement { item, words, block: Vec::new(), is_unread: hint.is_some() }
}

/// `None` for a brace that belongs to no statement.
fn read_line(
    tokens: Vec<Token>,
    open: &mut Vec<Vec<Statement>>,
    mut add: impl FnMut(Vec<String>) -> Statement,
) -> Option<()> {
    let mut words = Vec::new();
    for token in tokens.into_iter().map(Some).chain([None]) {
        if let Some(Token::Word(word)) = token {
            words.push(word);
            continue;
        }
        if !words.is_empty() {
            open.last_mut()?.push(add(std::mem::take(&mut words)));
        }
        match token {
            Some(Token::Open) if open.len() == DEPTH_MAX || open.last()?.is_empty() => return None,
            Some(Token::Open) => open.push(Vec::new()),
            Some(Token::Close) => {
                let block = open.pop()?;
                open.last_mut()?.last_mut()?.block.extend(block);
            }
            Some(Token::Word(_)) | None => {}
        }
    }
    Some(())
}

//! The syntax of `keepalived.conf`: one statement per line, and blocks in braces.

use shared::conf::secret;
use shared::sentence;

use crate::File;
use crate::ledger::{Item, Ledger};
use crate::report::Outcome;
use crate::source::with_plain_characters;

/// keepalived's own blocks are four deep.
const DEPTH_MAX: usize = 16;

/// A line, with its block.
#[derive(Debug)]
pub(super) struct Statement {
    pub(super) item: Item,
    /// At least one.
    pub(super) words: Vec<String>,
    pub(super) block: Vec<Statement>,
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
    let (mut tokens, mut rest) = (Vec::new(), line.trim_start());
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

/// Reads the file of one node. After an error, it returns nothing.
pub(super) fn parse(node: &str, text: &str, ledger: &mut Ledger) -> Vec<Statement> {
    // The blocks that are open, beginning with the file itself.
    let mut open: Vec<Vec<Statement>> = vec![Vec::new()];
    let mut last = 0;
    for (number, line) in (1..).zip(with_plain_characters(text).lines()) {
        let place = File::Keepalived.line(number);
        last = number;
        let is_computed = |word: &str| word.starts_with(['@', '$', '~']) || word.starts_with("include");
        if is_computed(line.trim_start()) {
            let text = sentence!("the file of {node} uses include, a parameter or a condition", node);
            ledger.report.error(place, "not-expanded", text, "replace the line with the text that it stands for");
            return Vec::new();
        }
        let add = |words: Vec<String>| {
            let is_secret = words[0] == "auth_pass" || secret::is_secret(&words[0]);
            let shown = if is_secret { format!("{} {}", words[0], secret::MASK) } else { words.join(" ") };
            Statement { item: ledger.add(place, format!("{node}: {shown}")), words, block: Vec::new() }
        };
        if tokens(line).and_then(|tokens| read_line(tokens, &mut open, add)).is_none() {
            open.clear();
            break;
        }
    }
    if open.len() != 1 {
        let text = sentence!("the braces or quotes in the file of {node} do not match", node);
        ledger.report.error(
            File::Keepalived.line(last),
            "syntax",
            text,
            "check the file with keepalived --config-test",
        );
        return Vec::new();
    }
    open.pop().unwrap_or_default()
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

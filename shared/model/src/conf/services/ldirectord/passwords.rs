//! Finds the passwords with which ldirectord logs in to real servers, so that they can be masked. Lines that are
//! commented out or malformed count too.

use std::ops::Range;

/// `secret` is that of RADIUS.
const NAMES: [&str; 2] = ["passwd", "secret"];

/// The name of each setting with a password, and the place of its value without the quotes. `is_xml`: the text is the
/// value of an attribute as it is written, with references.
pub fn find_passwords(text: &str, is_xml: bool) -> Vec<(&'static str, Range<usize>)> {
    let mut found = Vec::new();
    if !NAMES.iter().any(|name| text.contains(name)) {
        return found;
    }
    for line in characters(text, is_xml).split(|(c, _)| *c == '\n') {
        let line = skip(line, |c| c.is_whitespace() || c == '#');
        let length = line.iter().take_while(|(c, _)| c.is_alphanumeric()).count();
        let word = String::from_iter(line[..length].iter().map(|(c, _)| c));
        let Some(name) = NAMES.into_iter().find(|name| *name == word) else { continue };
        let mut value = skip(&line[length..], |c| c.is_whitespace() || c == '=');
        // ldirectord reads from the first quote to the last one.
        if let [('"', _), rest @ ..] = value {
            value = rest.iter().rposition(|(c, _)| *c == '"').map_or(rest, |end| &rest[..end]);
        }
        found.extend(value.first().zip(value.last()).map(|((_, first), (_, last))| (name, first.start..last.end)));
    }
    found
}

/// A character and its place.
type Character = (char, Range<usize>);

fn skip(line: &[Character], is_skipped: impl Fn(char) -> bool) -> &[Character] {
    &line[line.iter().take_while(|(c, _)| is_skipped(*c)).count()..]
}

fn characters(text: &str, is_xml: bool) -> Vec<Character> {
    let mut all = Vec::new();
    let mut at = 0;
    while let Some(first) = text[at..].chars().next() {
        let (c, length) = reference(&text[at..]).filter(|_| is_xml).unwrap_or((first, first.len_utf8()));
        all.push((c, at..at + length));
        at += length;
    }
    all
}

/// The quote or the numbered character at the beginning of a text, and the length of its reference.
fn reference(text: &str) -> Option<(char, usize)> {
    let rest = text.strip_prefix('&')?;
    let length =
        rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '#').filter(|end| rest[*end..].starts_with(';'))?;
    let name = &rest[..length];
    let number = match name.strip_prefix("#x") {
        _ if name == "quot" => '"'.into(),
        Some(digits) => u32::from_str_radix(digits, 16).ok()?,
        None => name.strip_prefix('#')?.parse().ok()?,
    };
    Some((char::from_u32(number)?, length + 2))
}

//! Keeps secrets out of text that other programs wrote: the output of agents, logs and support bundles.
//! `model::conf::secrets::masking` defines which names hold secrets.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

use model::conf::Document;
use model::conf::secrets::masking::{self, MASK, is_secret};
use model::conf::secrets::sealed;
use serde_json::Value;

/// In a log, a shorter secret is masked only as a whole word. `key="1"` would otherwise mask every such digit.
const SHORT_BYTES: usize = 4;

const QUOTES: [&str; 5] = ["\\\"", "\"", "'", "&quot;", "&apos;"];

/// Known secrets, in every spelling.
#[derive(Clone, Default)]
pub struct Mask {
    spellings: BTreeSet<String>,
}

impl fmt::Debug for Mask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Mask(secrets not shown)")
    }
}

impl Mask {
    pub fn of<'a>(secrets: impl IntoIterator<Item = &'a str>) -> Self {
        Self { spellings: secrets.into_iter().filter(|secret| !secret.is_empty()).flat_map(spellings).collect() }
    }

    /// The secrets that a cluster.conf has in plain text, even if it is malformed, and further ones.
    pub fn of_conf(text: &str, further: &[String]) -> Self {
        let parsed = sealed::plain(&Document::parse(text).0, |_, _, _| false);
        let written = masking::find(text).into_iter().map(|(_, place)| &text[place]);
        let values = parsed.iter().map(|found| found.value.as_str()).chain(further.iter().map(String::as_str));
        Self::of(values.chain(written))
    }

    /// Masks every occurrence of a known secret.
    pub fn hide_known(&self, text: &str) -> String {
        replace(text, self.known(text).collect())
    }

    /// Masks known secrets, and unknown ones that the text labels: `password=x`, `--passwd x`, `scheme://user:x@host`.
    pub fn hide(&self, text: &str) -> String {
        let is_word = |place: &Range<usize>| {
            !text[..place.start].ends_with(char::is_alphanumeric)
                && !text[place.end..].starts_with(char::is_alphanumeric)
        };
        let known = self.known(text).filter(|place| place.len() >= SHORT_BYTES || is_word(place));
        replace(text, known.chain(labelled(text)).chain(in_urls(text)).collect())
    }

    /// Masks XML text such as cluster.conf.
    pub fn hide_in_conf(&self, text: &str) -> String {
        self.hide(&masking::mask_text(text))
    }

    /// Masks the strings of a JSON value, which stays valid.
    pub fn hide_in_json(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.hide(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.hide_in_json(item)),
            Value::Object(fields) => fields.values_mut().for_each(|field| self.hide_in_json(field)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    fn known<'a>(&'a self, text: &'a str) -> impl Iterator<Item = Range<usize>> + 'a {
        let found = self.spellings.iter().flat_map(move |spelling| text.match_indices(spelling.as_str()));
        found.map(|(start, spelling)| start..start + spelling.len())
    }
}

/// How a value may appear: bare, quoted for a shell, escaped for Python, JSON or XML, in a URL.
fn spellings(value: &str) -> [String; 6] {
    let in_url = |byte: u8| match byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    [
        value.to_owned(),
        value.replace('\'', "'\"'\"'"),
        value.replace('\\', "\\\\").replace('\'', "\\'"),
        value.replace('\\', "\\\\").replace('"', "\\\""),
        value.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;"),
        value.bytes().map(in_url).collect(),
    ]
}

/// Overlapping places become one mask, so that no part of a secret remains.
fn replace(text: &str, mut places: Vec<Range<usize>>) -> String {
    places.sort_by_key(|place| place.start);
    let mut masked = String::with_capacity(text.len());
    let mut done = 0;
    for place in places.into_iter().filter(|place| !place.is_empty()) {
        if place.start >= done {
            masked.push_str(&text[done..place.start]);
            masked.push_str(MASK);
        }
        done = done.max(place.end);
    }
    masked + &text[done..]
}

/// The values that follow the name of a secret.
fn labelled(text: &str) -> Vec<Range<usize>> {
    let is_name = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '_' | '-');
    let mut places = Vec::new();
    let mut at = 0;
    while let Some(start) = text[at..].find(is_name).map(|skipped| at + skipped) {
        at = text[start..].find(|letter| !is_name(letter)).map_or(text.len(), |length| start + length);
        if let Some(value) = after_label(&text[start..at], &text[at..]) {
            let place = value_at(text, text.len() - value.len());
            at = place.end;
            // A reference is not itself secret.
            places.extend(sealed::referred(&text[place.clone()]).is_none().then_some(place));
        }
    }
    places
}

/// If `name` labels a secret, the part of `rest` that begins with its value.
fn after_label<'a>(name: &str, rest: &'a str) -> Option<&'a str> {
    if matches!(name, "Bearer" | "PASSWORD") && rest.starts_with(' ') {
        return Some(rest.trim_start_matches(' '));
    }
    // Redis has its own name for a password.
    if name != "--requirepass" && !is_secret(&name.trim_start_matches('-').replace('-', "_")) {
        return None;
    }
    if let Some(value) = rest.strip_prefix('=') {
        return Some(value);
    }
    // In JSON, the name has a closing quote.
    let after = rest.trim_start_matches(['\\', '"', '\'']).trim_start_matches(' ');
    let value =
        after.strip_prefix('=').or_else(|| after.strip_prefix(':').filter(|it| it.starts_with([' ', '"', '\\'])));
    let value = value.or_else(|| rest.strip_prefix(' ').filter(|_| name.starts_with("--")))?;
    Some(value.trim_start_matches(' '))
}

/// A value ends at its closing quote or its line's end; without quotes, at a blank or the quote of an outer value.
fn value_at(text: &str, start: usize) -> Range<usize> {
    let (start, quote) = match QUOTES.into_iter().find(|quote| text[start..].starts_with(quote)) {
        Some(quote) => (start + quote.len(), Some(quote)),
        None => (start, None),
    };
    let rest = &text[start..];
    let length = match quote {
        Some(quote) => {
            let is_end = |(at, letter): &(usize, char)| {
                *letter == '\n' || (rest[*at..].starts_with(quote) && !rest[..*at].ends_with('\\'))
            };
            rest.char_indices().find(is_end).map_or(rest.len(), |(at, _)| at)
        }
        None => {
            let word = rest.split(char::is_whitespace).next().unwrap_or_default();
            word.trim_end_matches(['/', '>']).strip_suffix(['"', '\'']).unwrap_or(word).len()
        }
    };
    start..start + length
}

fn in_urls(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices("://").filter_map(move |(at, mark)| {
        let start = at + mark.len();
        let authority = text[start..].split(|letter: char| letter == '/' || letter.is_whitespace()).next()?;
        let account = authority.rsplit_once('@')?.0;
        Some(start + account.find(':')? + 1..start + account.len())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labelled_secrets_are_masked_without_being_known() {
        for (text, expected) in [
            ("run --password=x1 --user=me", "run --password=(secret) --user=me"),
            ("run --db-passwd x1 -v", "run --db-passwd (secret) -v"),
            ("PGPASSWORD='a b' psql", "PGPASSWORD='(secret)' psql"),
            (r#"{"api_key": "a\"b", "port": 1}"#, r#"{"api_key": "(secret)", "port": 1}"#),
            ("Password: x1\nnext", "Password: (secret)\nnext"),
            ("ALTER USER u PASSWORD 'x 1';", "ALTER USER u PASSWORD '(secret)';"),
            ("Authorization: Bearer abc", "Authorization: Bearer (secret)"),
            ("to postgres://me:p@ss@db:5432/x", "to postgres://me:(secret)@db:5432/x"),
            ("<a options=\"-o password=x1\"/>", "<a options=\"-o password=(secret)\"/>"),
            ("<a c=\"passwd = &quot;x 1&quot;&#10;\"/>", "<a c=\"passwd = &quot;(secret)&quot;&#10;\"/>"),
        ] {
            assert_eq!(Mask::default().hide(text), expected);
        }
    }

    #[test]
    fn ordinary_text_stays() {
        for text in [
            "the secret bmc.1 is missing; passwd=\"secret:bmc.1\" passwd_script=/x",
            "password authentication failed at http://db:80/a@b, token: 3000",
            "passwd= login=root 密码",
        ] {
            assert_eq!(Mask::default().hide(text), text);
        }
    }

    #[test]
    fn known_secrets_are_masked_completely() {
        let conf = "<cluster><fencedevices><fencedevice passwd='a&amp;bcd' key='7'/></fencedevices></cluster>";
        let mask = Mask::of_conf(conf, &["cdef".into(), "secret".into()]);
        assert_eq!(mask.hide("a&bcdef a%26bcd secret 7 77"), "(secret) (secret) (secret) (secret) 77");
        assert_eq!(mask.hide_known("x7"), "x(secret)");
        let mut value = serde_json::json!({"port": 7, "said": ["got a&bcd"]});
        mask.hide_in_json(&mut value);
        assert_eq!(value.to_string(), r#"{"port":7,"said":["got (secret)"]}"#);
    }
}

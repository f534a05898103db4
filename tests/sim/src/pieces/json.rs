//! The entries and values of text that looks like JSON. Independent of the parsers under test.

use super::{Fragment, Kind};

/// An object or array that is not closed yet.
struct OpenContainer<'a> {
    owner: &'a str,
    /// Where its current entry starts.
    entry: usize,
    /// The key of that entry, and where the value starts.
    key: Option<(&'a str, usize)>,
}

pub(super) fn split(text: &str) -> Vec<Fragment<'_>> {
    let (mut pieces, mut open) = (Vec::new(), Vec::<OpenContainer<'_>>::new());
    let (mut in_string, mut escaped) = (false, false);
    for (at, byte) in text.bytes().enumerate() {
        match (byte, open.last_mut()) {
            _ if escaped => escaped = false,
            (b'\\', _) if in_string => escaped = true,
            (b'"', _) => in_string = !in_string,
            _ if in_string => {}
            (b'{' | b'[', parent) => {
                let owner = parent.map_or("", |parent| parent.key.map_or(parent.owner, |(key, _)| key));
                open.push(OpenContainer { owner, entry: at + 1, key: None });
            }
            (b':', Some(current)) => current.key = Some((text[current.entry..at].trim(), at + 1)),
            (b',' | b'}' | b']', Some(current)) => {
                pieces.push(Fragment { kind: Kind::Entry, range: current.entry..at, owner: current.owner });
                let value = current.key.take();
                pieces.extend(value.map(|(owner, start)| Fragment { kind: Kind::Json, range: start..at, owner }));
                current.entry = at + 1;
                if byte != b',' {
                    open.pop();
                }
            }
            _ => {}
        }
    }
    pieces
}

//! The lines and words of a text.

use super::{Fragment, Kind};

/// A word belongs to the first word of its line, which is the key in most formats.
pub(super) fn split(text: &str) -> Vec<Fragment<'_>> {
    let (mut pieces, mut start) = (Vec::new(), 0);
    for line in text.split_inclusive('\n') {
        pieces.push(Fragment { kind: Kind::Line, range: start..start + line.len(), owner: "" });
        let mut owner = "";
        for part in line.split_inclusive(ends_word) {
            let word = part.trim_end_matches(ends_word);
            if !word.is_empty() {
                pieces.push(Fragment { kind: Kind::Word, range: start..start + word.len(), owner });
                owner = if owner.is_empty() { word } else { owner };
            }
            start += part.len();
        }
    }
    pieces
}

fn ends_word(character: char) -> bool {
    character.is_ascii() && !character.is_ascii_alphanumeric() && !matches!(character, '-' | '_' | '.')
}

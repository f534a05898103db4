//! The elements, attributes and values of text that looks like XML. Independent of the parsers under test.

use super::{Fragment, Kind};

pub(super) fn split(text: &str) -> Vec<Fragment<'_>> {
    let (mut pieces, mut open, mut at) = (Vec::new(), Vec::<(&str, usize)>::new(), 0);
    while let Some(start) = text[at..].find('<').map(|offset| at + offset) {
        let closes = text[start..].starts_with("</");
        at = start + 1 + usize::from(closes);
        let name = name_at(text, at);
        at += name.len();
        while let Some([attribute, value]) = attribute_at(text, at, name) {
            at = attribute.range.end;
            pieces.extend([attribute, value]);
        }
        let rest = text[at..].trim_start();
        let Some(ending) = ["/>", ">"].into_iter().find(|ending| rest.starts_with(ending)) else { continue };
        at = text.len() - rest.len() + ending.len();
        let begun = match (closes, ending) {
            (true, _) => open.pop().filter(|(opened, _)| *opened == name).map(|(_, begun)| begun),
            (false, "/>") => Some(start),
            (false, _) => {
                open.push((name, start));
                None
            }
        };
        let owner = open.last().map_or("", |(parent, _)| parent);
        pieces.extend(begun.map(|begun| Fragment { kind: Kind::Element, range: begun..at, owner }));
    }
    pieces
}

/// The `element` with `child` as its last child.
pub(super) fn nest(element: &str, child: &str) -> String {
    if let Some(tag) = element.strip_suffix("/>") {
        return format!("{tag}>{child}</{}>", name_at(element, 1));
    }
    let (content, end) = element.split_at(element.rfind("</").unwrap_or(element.len()));
    [content, child, end].concat()
}

fn name_at(text: &str, at: usize) -> &str {
    let is_other = |character: char| !character.is_alphanumeric() && !matches!(character, '-' | '_' | '.' | ':');
    text[at..].split(is_other).next().unwrap_or_default()
}

/// The attribute and its value.
fn attribute_at<'a>(text: &'a str, at: usize, element: &'a str) -> Option<[Fragment<'a>; 2]> {
    let start = text.len() - text[at..].trim_start().len();
    let name = name_at(text, start);
    let quoted = text[start + name.len()..].strip_prefix('=')?;
    let quote = quoted.chars().next().filter(|first| matches!(first, '"' | '\''))?;
    let from = text.len() - quoted.len() + 1;
    let to = from + text[from..].find(quote)?;
    Some([
        Fragment { kind: Kind::Attribute, range: at..to + 1, owner: element },
        Fragment { kind: Kind::Value, range: from..to, owner: name },
    ])
}

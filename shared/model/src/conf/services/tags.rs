//! Tags: words that group services and clusters, for filters and for operators who manage only some services.

use std::collections::BTreeSet;

use crate::sentence;
use crate::sentence::Sentence;

/// Maximum length of a tag, in characters.
pub const LENGTH_MAX: usize = 40;
/// Maximum number of tags in a list.
pub const COUNT_MAX: usize = 20;

/// The tags in a list that is separated by commas or blanks: in lower case, sorted, each once.
pub fn read(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| c.is_whitespace() || [',', '\u{ff0c}', '\u{3001}'].contains(&c));
    words.filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

/// Like `read`, for a list that a user has entered.
pub fn parse(text: &str) -> Result<BTreeSet<String>, Sentence> {
    let tags = read(text);
    check(&tags, &BTreeSet::new()).map(|()| tags)
}

/// Checks the limits. The `stored` tags may be beyond them, because earlier releases did not always check.
pub fn check(tags: &BTreeSet<String>, stored: &BTreeSet<String>) -> Result<(), Sentence> {
    let is_valid =
        |tag: &str| tag.chars().count() <= LENGTH_MAX && tag.chars().all(|c| c.is_alphanumeric() || "-_.:".contains(c));
    if let Some(tag) = tags.difference(stored).find(|tag| !is_valid(tag)) {
        let tag: String = tag.chars().take(LENGTH_MAX + 1).collect();
        return Err(sentence!(
            "invalid tag {tag}: use at most {max} letters, digits and - _ . :",
            tag,
            max = LENGTH_MAX
        ));
    }
    if tags.len() > COUNT_MAX.max(stored.len()) {
        return Err(sentence!("too many tags: at most {max}", max = COUNT_MAX));
    }
    Ok(())
}

/// The tags as the value of an attribute or a field.
pub fn write(tags: &BTreeSet<String>) -> String {
    tags.iter().map(String::as_str).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn case_order_and_separators_do_not_matter() {
        assert_eq!(write(&parse(" Shop,prod  shop，team:a, 生产 ").unwrap()), "prod,shop,team:a,生产");
        assert!(parse(" , ").unwrap().is_empty());
    }

    #[test]
    fn invalid_and_too_many_tags_are_refused() {
        assert!(parse("a,<b>").unwrap_err().to_string().starts_with("invalid tag <b>:"));
        assert!(parse(&"x".repeat(LENGTH_MAX)).is_ok() && parse(&"x".repeat(LENGTH_MAX + 1)).is_err());
        let list = |count: usize| (0..count).map(|number| format!("{number} ")).collect::<String>();
        assert!(parse(&list(COUNT_MAX)).is_ok() && parse(&list(COUNT_MAX + 1)).is_err());
    }
}

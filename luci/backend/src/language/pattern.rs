//! Matches a finished English text against a text with placeholders, to find its values. Only `plain_texts` uses it.

/// A text with placeholders.
#[derive(Debug)]
pub(super) struct Pattern {
    /// The literal parts; one more than there are placeholders.
    fixed: Vec<String>,
    names: Vec<String>,
}

impl Pattern {
    /// `None` if the text has only placeholders. The syntax is that of format strings: `{name}`, or
    /// `{}`, numbered from 1.
    pub(super) fn new(text: &str) -> Option<Self> {
        let mut fixed = Vec::new();
        let mut names = Vec::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('{') {
            let (name, after) = after.split_once('}')?;
            fixed.push(before.replace('`', "").replace("**", ""));
            names.push(if name.is_empty() { (names.len() + 1).to_string() } else { name.to_owned() });
            rest = after;
        }
        fixed.push(rest.replace('`', "").replace("**", ""));
        let pattern = Self { fixed, names };
        (pattern.weight() > 0).then_some(pattern)
    }

    /// Number of literal characters; more make a match more reliable.
    pub(super) fn weight(&self) -> usize {
        self.fixed.iter().map(String::len).sum()
    }

    pub(super) fn names(&self) -> &[String] {
        &self.names
    }

    /// The placeholder values in `text`; `None` if it does not match.
    pub(super) fn values<'a>(&self, text: &'a str) -> Option<Vec<&'a str>> {
        let (first, others) = self.fixed.split_first()?;
        let Some((last, middle)) = others.split_last() else { return (text == first).then(Vec::new) };
        let mut rest = text.strip_prefix(first.as_str())?;
        let mut values = Vec::with_capacity(self.names.len());
        for fixed in middle {
            let (value, after) = rest.split_once(fixed.as_str())?;
            values.push(value);
            rest = after;
        }
        values.push(rest.strip_suffix(last.as_str())?);
        let fits = values.iter().zip(&self.names).all(|(value, name)| !value.is_empty() && is_possible(name, value));
        fits.then_some(values)
    }
}

/// `{count|connection|connections}` is one of these words.
fn is_possible(name: &str, value: &str) -> bool {
    name.split_once('|').is_none_or(|(_, words)| words.split('|').any(|word| word == value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_extracted_between_literal_parts() {
        let pattern = Pattern::new("fenced by {by} with method {method}").unwrap();
        assert_eq!(pattern.values("fenced by node1 with method power"), Some(vec!["node1", "power"]));
        assert_eq!(pattern.values("fenced by node1"), None);
        assert_eq!(pattern.names(), ["by", "method"]);
    }

    #[test]
    fn plural_placeholder_matches_only_its_forms() {
        let pattern = Pattern::new("{count} {count|connection|connections}").unwrap();
        assert_eq!(pattern.values("2 connections"), Some(vec!["2", "connections"]));
        assert_eq!(pattern.values("apt install fence-agents"), None);
    }

    #[test]
    fn placeholder_only_pattern_matches_nothing() {
        assert!(Pattern::new("{}{}").is_none());
    }
}

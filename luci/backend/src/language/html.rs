//! Renders a catalogue text as HTML: escapes it, converts its markup to tags, and fills placeholders with escaped
//! values.

use std::fmt;

use super::wording::reworded;
use super::{Language, Translatable, catalogue, spoken};

/// HTML that is safe in text content and, if it has no markup, in double-quoted attributes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Html(String);

impl Html {
    /// The text with this key in the language of the request. Backticks mark code and `**` marks bold text. A text
    /// missing from the catalogue is flagged, so that page tests detect it.
    pub fn said(english: &str) -> Self {
        let language = spoken();
        match catalogue().text(english, language) {
            Some(text) => Self(marked(text)),
            None if language == Language::English => Self(marked(english)),
            None => Self(format!("<span lang=\"en\" data-missing>{}</span>", marked(english))),
        }
    }

    /// A text in the language of the request, or in English and marked as such.
    pub fn told(text: &(impl Translatable + ?Sized)) -> Self {
        match text.translated(spoken()) {
            Some(text) => Self(escaped(&reworded(&text))),
            None => Self(format!("<span lang=\"en\">{}</span>", escaped(&reworded(text.english())))),
        }
    }

    /// An untranslated value.
    pub fn value(value: &str) -> Self {
        Self(escaped(value))
    }

    /// Fills the placeholder `{name}`, and `{name|node|nodes}` with the singular or plural.
    pub fn with(self, name: &str, value: &str) -> Self {
        self.counted(name, value).filled(name, &escaped(value))
    }

    /// Fills the placeholder `{name}` with bold text.
    pub fn strong(self, name: &str, value: &str) -> Self {
        self.filled(name, &format!("<strong>{}</strong>", escaped(value)))
    }

    /// Fills the placeholder `{name}` with a link.
    pub fn link(self, name: &str, address: &str, text: &Self) -> Self {
        self.filled(name, &format!("<a href=\"{}\">{text}</a>", escaped(address)))
    }

    fn counted(self, name: &str, value: &str) -> Self {
        let start = format!("{{{name}|");
        let mut html = self.0;
        while let Some((before, (words, after))) =
            html.split_once(&start).and_then(|(before, rest)| Some((before, rest.split_once('}')?)))
        {
            let (one, many) = words.split_once('|').unwrap_or((words, words));
            html = format!("{before}{}{after}", if value == "1" { one } else { many });
        }
        Self(html)
    }

    fn filled(self, name: &str, html: &str) -> Self {
        Self(self.0.replace(&format!("{{{name}}}"), html))
    }
}

impl fmt::Display for Html {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

// Texts of the catalogue and values, both escaped.
impl askama::filters::HtmlSafe for Html {}

fn escaped(text: &str) -> String {
    if !text.contains(['&', '<', '>', '"', '\'']) {
        return text.to_owned();
    }
    let mut html = String::with_capacity(text.len() + 16);
    for letter in text.chars() {
        match letter {
            '&' => html.push_str("&amp;"),
            '<' => html.push_str("&lt;"),
            '>' => html.push_str("&gt;"),
            '"' => html.push_str("&quot;"),
            '\'' => html.push_str("&#39;"),
            other => html.push(other),
        }
    }
    html
}

fn marked(text: &str) -> String {
    let text = match text.rsplit_once(" [") {
        Some((text, context)) if context.ends_with(']') => text,
        _ => text,
    };
    let html = escaped(text);
    if !html.contains(['`', '*']) {
        return html;
    }
    let html = paired(&html, "`", "code");
    paired(&html, "**", "strong")
}

fn paired(html: &str, mark: &str, tag: &str) -> String {
    let mut out = String::with_capacity(html.len() + 16);
    for (place, part) in html.split(mark).enumerate() {
        match place % 2 {
            1 => out.push_str(&format!("<{tag}>{part}</{tag}>")),
            _ => out.push_str(part),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plural_form_matches_number() {
        let text = |count| Html(marked("{count} {count|node|nodes} of {all}")).with("count", count).with("all", "5");
        assert_eq!(text("1").to_string(), "1 node of 5");
        assert_eq!(text("0").to_string(), "0 nodes of 5");
    }

    #[test]
    fn values_are_escaped_and_marks_become_tags() {
        let html = Html(marked("Type {name}, **then** `Enter`")).strong("name", "<b>");
        assert_eq!(html.to_string(), "Type <strong>&lt;b&gt;</strong>, <strong>then</strong> <code>Enter</code>");
        assert_eq!(marked("State [of a task]"), "State");
    }
}

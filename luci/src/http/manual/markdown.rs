//! Turns a page of the manual into HTML, or into sections of plain text for the search.

use pulldown_cmark::{Alignment, CowStr, Event, HeadingLevel, Options, Parser, Tag, TagEnd};
use views::manual::{Heading, address};

use super::documents;

/// A heading with the text up to the next one.
pub(super) struct Section {
    pub(super) level: HeadingLevel,
    pub(super) heading: Heading,
    pub(super) text: String,
}

/// The pages have no HTML but comments.
fn events(markdown: &str) -> impl Iterator<Item = Event<'_>> {
    Parser::new_ext(markdown, Options::ENABLE_TABLES)
        .filter(|event| !matches!(event, Event::Html(_) | Event::InlineHtml(_)))
}

/// As GitHub forms it, which the links in the pages rely on.
fn anchor(title: &str) -> String {
    let is_kept = |letter: &char| letter.is_alphanumeric() || matches!(letter, '-' | '_' | ' ');
    title.to_lowercase().chars().filter(is_kept).collect::<String>().replace(' ', "-")
}

pub(super) fn sections(markdown: &str) -> Vec<Section> {
    let mut sections: Vec<Section> = Vec::new();
    let mut is_in_heading = false;
    for event in events(markdown) {
        match (event, sections.last_mut()) {
            (Event::Start(Tag::Heading { level, .. }), _) => {
                is_in_heading = true;
                sections.push(Section { level, heading: Heading::default(), text: String::new() });
            }
            (Event::End(TagEnd::Heading(_)), Some(section)) => {
                is_in_heading = false;
                section.heading.anchor = anchor(&section.heading.title);
            }
            (Event::Text(text) | Event::Code(text), Some(section)) if is_in_heading => section.heading.title += &text,
            (Event::Text(text) | Event::Code(text), Some(section)) => section.text += &text,
            (Event::SoftBreak | Event::End(TagEnd::Paragraph | TagEnd::Item | TagEnd::TableCell), Some(section)) => {
                section.text.push(' ');
            }
            _ => {}
        }
    }
    number_repeated_anchors(&mut sections);
    sections
}

fn number_repeated_anchors(sections: &mut [Section]) {
    for index in (0..sections.len()).rev() {
        let is_same = |earlier: &&Section| earlier.heading.anchor == sections[index].heading.anchor;
        let repeats = sections[..index].iter().filter(is_same).count();
        if repeats > 0 {
            sections[index].heading.anchor += &format!("-{repeats}");
        }
    }
}

/// The address of a link on the page at `path`. `None` if it leads to a file of the source that luci does not have.
fn resolve(path: &str, link: &str) -> Option<String> {
    if link.starts_with('#') || link.contains("://") {
        return Some(link.to_owned());
    }
    let (file, fragment) = link.split_at(link.find('#').unwrap_or(link.len()));
    let mut parts: Vec<&str> = path.split('/').collect();
    parts.pop();
    for part in file.split('/') {
        match part {
            ".." => drop(parts.pop()),
            _ => parts.push(part),
        }
    }
    let target = parts.join("/");
    documents::exists(&target).then(|| address(&format!("{target}{fragment}")))
}

pub(super) fn html(path: &str, markdown: &str, sections: &[Section]) -> String {
    let mut anchors = sections.iter().map(|section| CowStr::from(section.heading.anchor.as_str()));
    let mut is_linked = false;
    let events = events(markdown).flat_map(|event| match event {
        Event::Start(Tag::Heading { level, classes, attrs, .. }) => {
            vec![Event::Start(Tag::Heading { level, id: anchors.next(), classes, attrs })]
        }
        Event::Start(Tag::Link { link_type, dest_url, title, id }) => {
            let link = resolve(path, &dest_url).map(|to| Tag::Link { link_type, dest_url: to.into(), title, id });
            is_linked = link.is_some();
            Vec::from_iter(link.map(Event::Start))
        }
        Event::Start(Tag::Image { link_type, dest_url, title, id }) => {
            let dest_url = resolve(path, &dest_url).map_or(dest_url, CowStr::from);
            vec![Event::Start(Tag::Image { link_type, dest_url, title, id })]
        }
        Event::End(TagEnd::Link) if !is_linked => Vec::new(),
        // The content security policy forbids the inline styles of aligned columns. A wide table scrolls by itself.
        Event::Start(Tag::Table(columns)) => vec![
            Event::Html(r#"<div class="wide" tabindex="0">"#.into()),
            Event::Start(Tag::Table(vec![Alignment::None; columns.len()])),
        ],
        Event::End(TagEnd::Table) => vec![event, Event::Html("</div>".into())],
        other => vec![other],
    });
    let mut html = String::new();
    pulldown_cmark::html::push_html(&mut html, events);
    html
}

//! Translation filters for templates: `{{ "Node {n}"|t|with("n", place) }}`. Every module with a template imports
//! this one.

use std::fmt::Display;

use askama::{Result, Values};
use model::sentence::Text;

use super::{AuditText, Html, Translatable, plain_told, spoken};

/// Translates a catalogue text. A line break in the literal, with the indentation after it, is one space.
#[askama::filter_fn]
pub fn t<T: AsRef<str>>(english: T, _: &dyn Values) -> Result<Html> {
    let english = english.as_ref();
    if english.contains('\n') {
        return Ok(Html::said(&english.lines().map(str::trim).collect::<Vec<_>>().join(" ")));
    }
    Ok(Html::said(english))
}

/// Translates a text from the engine, a node, the database or a view.
#[askama::filter_fn]
pub fn translate<T: Translatable>(text: T, _: &dyn Values) -> Result<Html> {
    Ok(Html::told(&text))
}

/// Like `translate`, but without language markup, for attributes and options, which cannot contain tags.
#[askama::filter_fn]
pub fn translate_plain<T: Translatable>(text: T, _: &dyn Values) -> Result<String> {
    Ok(plain_told(&text))
}

/// Translates texts and joins them with semicolons, without language markup.
#[askama::filter_fn]
pub fn clauses<T: AsRef<[Text]>>(texts: T, _: &dyn Values) -> Result<String> {
    Ok(plain_told(&Text::clauses(texts.as_ref().to_vec())))
}

/// Translates a version's message, but only if luci generated it.
#[askama::filter_fn]
pub fn message<T: Into<Text>>(text: T, _: &dyn Values) -> Result<String> {
    Ok(super::message(&text.into(), spoken()))
}

/// Translates who has started a task. The name of a user stays as it is.
#[askama::filter_fn]
pub fn starter<T: AsRef<str>>(origin: T, _: &dyn Values) -> Result<String> {
    let origin = origin.as_ref();
    Ok(super::wording::of_origin(origin).map_or_else(|| origin.to_owned(), |it| plain_told(&Text::from(it))))
}

/// Translates the detail or the result of an audit entry.
#[askama::filter_fn]
pub fn audited<T: Into<Text>>(text: T, _: &dyn Values) -> Result<Html> {
    Ok(Html::told(&AuditText(&text.into())))
}

/// Fills a placeholder.
#[askama::filter_fn]
pub fn with<T: Display>(html: Html, _: &dyn Values, name: &str, value: T) -> Result<Html> {
    Ok(html.with(name, &value.to_string()))
}

/// Fills a placeholder with bold text.
#[askama::filter_fn]
pub fn strong<T: Display>(html: Html, _: &dyn Values, name: &str, value: T) -> Result<Html> {
    Ok(html.strong(name, &value.to_string()))
}

/// Fills a placeholder with a link. Arguments: placeholder name, URL and link text.
#[askama::filter_fn]
pub fn link<T: Display>(html: Html, _: &dyn Values, name: &str, address: T, text: Html) -> Result<Html> {
    Ok(html.link(name, &address.to_string(), &text))
}

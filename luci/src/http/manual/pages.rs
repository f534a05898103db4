//! The handlers of the manual: a page or picture, and the search.

use axum::extract::{Path, Query};
use axum::http::header;
use axum::response::IntoResponse;
use backend::app::Principal;
use pulldown_cmark::HeadingLevel;
use serde::Deserialize;
use views::manual::{ManualFrame, ManualPage, ManualSearchPage};

use super::{documents, markdown, search};
use crate::http::layout::error::PageError;
use crate::http::layout::page::{Page, render};

#[derive(Deserialize)]
pub(in crate::http) struct SearchQuery {
    #[serde(default)]
    q: String,
}

fn frame(who: &Principal, query: &str) -> ManualFrame {
    ManualFrame { theme: who.preferences.theme.name(), version: env!("CARGO_PKG_VERSION"), query: query.to_owned() }
}

/// The table of contents, or the results of a search.
pub(in crate::http) async fn index(who: Principal, Query(query): Query<SearchQuery>) -> Page {
    match query.q.trim() {
        "" => document(who, Path(documents::INDEX.to_owned())).await,
        words => render(&ManualSearchPage { frame: frame(&who, words), hits: search::find(words) }),
    }
}

pub(in crate::http) async fn document(who: Principal, Path(path): Path<String>) -> Page {
    if let Some(picture) = documents::picture(&path) {
        return Ok(([(header::CONTENT_TYPE, "image/png")], picture).into_response());
    }
    let text = documents::page(&path).ok_or(PageError::NoSuchPage)?;
    let sections = markdown::sections(&text);
    let chapters = sections.iter().filter(|section| section.level == HeadingLevel::H2);
    render(&ManualPage {
        frame: frame(&who, ""),
        title: sections.first().map(|first| first.heading.title.clone()).unwrap_or_default(),
        language: if path.contains(".zh-CN.") { "zh-Hans" } else { "en" },
        headings: chapters.map(|section| section.heading.clone()).collect(),
        html: markdown::html(&path, &text, &sections),
    })
}

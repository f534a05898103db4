//! The error page, with links to continue.

use askama::Template;
use backend::language::filters;
use model::sentence::Text;

#[derive(Debug, Template)]
#[template(path = "layout/error.html")]
pub struct ErrorPage<'a> {
    pub title: &'a str,
    pub text: Text,
    pub next: &'a str,
    pub code: u16,
}

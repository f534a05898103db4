//! A page with one short form of text fields: rename, copy, tags.

use askama::Template;
use backend::language::filters;
use model::sentence::Text;

use super::form_errors::FormErrors;
use crate::Shell;

/// A text field.
#[derive(Debug)]
pub struct Input {
    pub id: String,
    pub label: Text,
    pub value: String,
}

impl Input {
    pub fn new(id: &str, label: impl Into<Text>, value: &str) -> Self {
        Self { id: id.to_owned(), label: label.into(), value: value.to_owned() }
    }
}

/// The fields for the attributes of one resource.
#[derive(Debug)]
pub struct Group {
    /// The field name of its error.
    pub id: String,
    pub title: String,
    pub inputs: Vec<Input>,
}

/// The contents of the page.
#[derive(Debug, Default)]
pub struct ShortForm {
    pub heading: Text,
    pub help: &'static str,
    pub action: String,
    /// The version that a change of cluster.conf is based on.
    pub base: Option<String>,
    pub hidden: Vec<(&'static str, String)>,
    pub inputs: Vec<Input>,
    pub groups: Vec<Group>,
    pub commands: Vec<String>,
    pub back: String,
}

#[derive(Debug, Template)]
#[template(path = "layout/short_form.html")]
pub struct ShortFormPage {
    pub shell: Shell,
    pub form: ShortForm,
    pub errors: FormErrors,
}

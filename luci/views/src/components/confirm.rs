//! The page that asks for confirmation.

use askama::Template;
use backend::language::filters;
use model::sentence::Text;

use crate::Shell;

/// Asks for confirmation of an action that cannot be undone.
#[derive(Debug, Template)]
#[template(path = "layout/confirm.html")]
pub struct ConfirmPage {
    pub shell: Shell,
    pub heading: Text,
    pub paragraphs: Vec<Text>,
    /// Path that the form is submitted to. Empty: there is no form.
    pub action: String,
    /// Label of the button: verb and object.
    pub button: Text,
    pub danger: bool,
    /// Text to enter for confirmation, if a click is not enough.
    pub type_name: Option<String>,
    /// The version that the change is based on.
    pub base: Option<String>,
    /// Other fields of the form, submitted again with the confirmation.
    pub hidden: Vec<(String, String)>,
    /// The commands that do the same.
    pub commands: Vec<String>,
    pub back: String,
    pub error: Option<Text>,
}

impl ConfirmPage {
    /// Only says why the action is impossible.
    pub fn refused(self, why: Text) -> Self {
        Self { paragraphs: Vec::new(), commands: Vec::new(), action: String::new(), error: Some(why), ..self }
    }
}

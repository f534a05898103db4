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
    /// For an impossible action: the label and the address of the page that removes the obstacle.
    pub way_on: Option<(Text, String)>,
}

/// Identifies what a question has shown.
pub fn digest<'a>(texts: impl IntoIterator<Item = &'a Text>, values: impl IntoIterator<Item = &'a str>) -> String {
    model::conf::digest(&Vec::from_iter(texts.into_iter().map(Text::as_str).chain(values)).join("\n")).0
}

impl ConfirmPage {
    /// A question that needs only a click. Its button repeats the heading.
    pub fn new(shell: Shell, heading: Text, paragraphs: Vec<Text>, action: String, back: String) -> Self {
        Self {
            shell,
            button: heading.clone(),
            heading,
            paragraphs,
            action,
            danger: true,
            type_name: None,
            base: None,
            hidden: Vec::new(),
            commands: Vec::new(),
            back,
            error: None,
            way_on: None,
        }
    }

    pub fn digest(&self) -> String {
        let hidden = self.hidden.iter().map(|(_, value)| value.as_str());
        digest([&self.heading].into_iter().chain(&self.paragraphs), hidden.chain(self.type_name.as_deref()))
    }

    /// Only says why the action is impossible.
    pub fn refused(self, why: Text) -> Self {
        Self { paragraphs: Vec::new(), commands: Vec::new(), action: String::new(), error: Some(why), ..self }
    }
}

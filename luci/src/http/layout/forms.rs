//! Form fields as text, with functions to convert them to types. Forms with a variable number of rows use numbered
//! names (`attr-0-name`, `attr-0-value`).

use std::time::Duration;

use axum::Form;
use axum::extract::{FromRequest, Request};
use axum::http::StatusCode;
use backend::app::AppError;
use backend::app::clusters::lifecycle::NodeEntry;
use backend::app::configuration::form_base::{Choice, Choices, EditBase, FormBase};
use backend::app::memory::tasks::PairSecret;
use backend::repo::nodes::NewNode;
use management::formats::{addresses, secret_marks};
use model::sentence;
use model::sentence::{PlaceholderValue, Text};
use tokio::time::timeout;
use views::components::node_row::NodeRowForm;

use super::error::PageError;

/// Timeout for receiving a request body.
pub(in crate::http) const BODY_WAIT: Duration = Duration::from_secs(60);

/// Maximum number of rows that are read.
const ROWS_MAX: usize = 200;

/// All fields in the order of the form.
#[derive(Debug, Clone, Default, serde::Serialize, serde::Deserialize)]
pub struct Fields(Vec<(String, String)>);

/// The option that a field stands for, if it holds addresses or host names: `address` for `r1-a-address`.
fn address_option(field: &str) -> Option<&str> {
    let is_node_name = field.starts_with("node-") && field.ends_with("-name");
    // These end with a node or a number.
    if is_node_name || ["address-", "setup-address-", "lb-add-"].iter().any(|start| field.starts_with(start)) {
        return Some("address");
    }
    let is_secret = field.split('-').any(secret_marks::is_secret);
    field.rsplit('-').next().filter(|option| addresses::is_address_option(option) && !is_secret)
}

impl Fields {
    fn with_plain_addresses(mut self) -> Self {
        for (field, value) in &mut self.0 {
            if let Some(option) = address_option(field) {
                *value = addresses::convert(option, value);
            }
        }
        self
    }

    /// Refuses an address with a character that could not be converted.
    pub fn check_addresses(&self) -> Result<(), AppError> {
        let mut fields = self.0.iter().filter(|(field, _)| address_option(field).is_some());
        let fault =
            fields.find_map(|(field, value)| Some(AppError::field(field, addresses::foreign_character(value)?)));
        fault.map_or(Ok(()), Err)
    }

    pub(in crate::http) async fn read(request: Request) -> Result<Self, PageError> {
        match timeout(BODY_WAIT, Form::<Vec<(String, String)>>::from_request(request, &())).await {
            Ok(Ok(Form(fields))) => Ok(Self(fields).with_plain_addresses()),
            Ok(Err(rejection)) if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE => Err(PageError::TooLarge),
            Ok(Err(rejection)) => Err(PageError::Unreadable(rejection.to_string())),
            Err(_) => Err(PageError::TooSlow),
        }
    }

    /// The first field with this name, trimmed; empty if there is none.
    pub fn text(&self, name: &str) -> &str {
        self.raw(name).trim()
    }

    /// Like `text`, but without trimming, for passwords.
    pub fn raw(&self, name: &str) -> &str {
        self.0.iter().find(|(key, _)| key == name).map_or("", |(_, value)| value.as_str())
    }

    pub(in crate::http) fn set(&mut self, name: &str, value: String) {
        self.0.retain(|(key, _)| key != name);
        self.0.push((name.to_owned(), value));
    }

    /// An optional field.
    pub fn optional(&self, name: &str) -> Option<String> {
        Some(self.text(name)).filter(|text| !text.is_empty()).map(str::to_owned)
    }

    /// A checkbox.
    pub fn checked(&self, name: &str) -> bool {
        self.0.iter().any(|(key, _)| key == name)
    }

    /// All values of a field that can occur several times.
    pub fn all(&self, name: &str) -> Vec<String> {
        self.0.iter().filter(|(key, value)| key == name && !value.is_empty()).map(|(_, value)| value.clone()).collect()
    }

    /// A number; `None` if the field is empty.
    pub fn number<T: std::str::FromStr>(&self, name: &str, what: impl PlaceholderValue) -> Result<Option<T>, AppError> {
        match self.text(name) {
            "" => Ok(None),
            text => text
                .parse()
                .map(Some)
                .map_err(|_| AppError::field(name, sentence!("{what} must be a whole number", what))),
        }
    }

    /// The version that the page was based on, and the button that was clicked. Every form that changes
    /// cluster.conf calls this, so it also checks their addresses.
    pub fn base(&self) -> Result<EditBase, AppError> {
        self.check_addresses()?;
        let shown = FormBase::parse(self.text("base")).ok_or_else(|| {
            AppError::Conflict(
                "the form does not specify which configuration version it is based on; reload the page".into(),
            )
        })?;
        Ok(EditBase { shown, to_draft: matches!(self.text("save"), "draft" | "preview") })
    }

    /// The answers to the question about conflicts: `subject-N` names an object, and `keep-N` says what to keep.
    pub fn choices(&self) -> Choices {
        let choice = |number: &str| match self.text(&format!("keep-{number}")) {
            "mine" => Some(Choice::Mine),
            "theirs" => Some(Choice::Theirs),
            "both" => Some(Choice::Both),
            _ => None,
        };
        let subjects = self.prefixed("subject-").into_iter();
        let by_object = subjects.filter_map(|(number, subject)| Some((subject, choice(&number)?))).collect();
        Choices { theirs: FormBase::parse(self.text("theirs")), by_object }
    }

    /// Like `base`, for changes to a service's resources. Related changes should restart the service only once, so they
    /// are collected in a draft unless the user chose *Apply now*.
    pub fn base_of_tree(&self) -> Result<EditBase, AppError> {
        Ok(EditBase { to_draft: self.text("save") != "now", ..self.base()? })
    }

    /// Whether the user has clicked *Preview…*.
    pub fn wants_preview(&self) -> bool {
        self.text("save") == "preview"
    }

    /// All fields except internal ones, to show the form again.
    pub fn pairs(&self) -> &[(String, String)] {
        &self.0
    }

    /// Values of fields named `<prefix><name>`, in the order of the form.
    pub fn prefixed(&self, prefix: &str) -> Vec<(String, String)> {
        self.0
            .iter()
            .filter_map(|(key, value)| Some((key.strip_prefix(prefix)?.to_owned(), value.trim().to_owned())))
            .collect()
    }

    /// The part of a form whose names have this prefix, without it.
    pub(in crate::http) fn within(&self, prefix: &str) -> Self {
        Self(self.prefixed(prefix))
    }

    /// Number of rows named `<stem>-N-…`.
    pub fn rows(&self, stem: &str) -> usize {
        let count = self
            .0
            .iter()
            .filter_map(|(key, _)| key.strip_prefix(stem)?.strip_prefix('-')?.split('-').next()?.parse::<usize>().ok())
            .max()
            .map_or(0, |last| last + 1);
        count.min(ROWS_MAX)
    }

    /// Attribute rows `attr-N-name` and `attr-N-value`.
    pub fn attribute_rows(&self) -> Vec<(String, String)> {
        (0..self.rows("attr"))
            .map(|row| {
                (self.text(&format!("attr-{row}-name")).to_owned(), self.text(&format!("attr-{row}-value")).to_owned())
            })
            .filter(|(name, _)| !name.is_empty())
            .collect()
    }

    /// The credentials of a node row: the token if there is one, otherwise the password.
    pub fn pair_secret(&self, row: usize) -> Option<PairSecret> {
        let secret = self.raw(&format!("node-{row}-secret"));
        if secret.is_empty() {
            return None;
        }
        Some(match self.text(&format!("node-{row}-with")) {
            "token" => PairSecret::Token(secret.trim().to_owned()),
            _ => PairSecret::Password(secret.to_owned()),
        })
    }

    /// A node row as it was sent, without its credentials.
    pub fn node_row(&self, row: usize) -> NodeRowForm {
        let field = |name: &str| self.text(&format!("node-{row}-{name}")).to_owned();
        NodeRowForm { name: field("name"), host: field("host"), port: field("port"), token: field("with") == "token" }
    }

    /// All node rows as they were sent.
    pub fn node_rows(&self) -> Vec<NodeRowForm> {
        (0..self.rows("node")).map(|row| self.node_row(row)).collect()
    }

    /// The error if the name was not typed to confirm an action.
    pub fn name_error(&self, name: &str) -> Option<Text> {
        (self.text("type-name") != name).then(|| sentence!("type the name {name} to confirm", name).into())
    }

    /// Node rows; rows without a name are skipped.
    pub fn node_entries(&self) -> Result<Vec<NodeEntry>, AppError> {
        self.check_addresses()?;
        let same = self.checked("same-secret").then(|| self.pair_secret(0)).flatten();
        let mut entries = Vec::new();
        for row in 0..self.rows("node") {
            let name = self.text(&format!("node-{row}-name"));
            let host = self.text(&format!("node-{row}-host"));
            if name.is_empty() && host.is_empty() {
                continue;
            }
            let port = self.number(&format!("node-{row}-port"), "the port")?.unwrap_or(management::wire::api::PORT);
            let node = NewNode {
                name: if name.is_empty() { host } else { name }.into(),
                host: if host.is_empty() { name } else { host }.to_owned(),
                port,
            };
            entries.push(NodeEntry { node, secret: self.pair_secret(row).or_else(|| same.clone()) });
        }
        Ok(entries)
    }
}

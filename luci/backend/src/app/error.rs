//! Why an operation failed.

use model::conf::finding::{Finding, Severity};
use model::sentence;
use model::sentence::Text;
use procedures::runner::entries::FieldError;

use super::configuration::conflicts::ConcurrentChanges;
use crate::repo::RepoError;
use crate::repo::accounts::users::Role;
use crate::ricci_client::RicciError;

/// Why an operation failed.
#[derive(Debug, thiserror::Error)]
pub enum AppError {
    #[error("{}", self.text())]
    NotAllowed { needs: Role },
    /// An operator who is limited to these tags would affect a service without them.
    #[error("{}", self.text())]
    NotTagged { service: model::ids::ServiceName, tags: String },
    /// A token with fewer rights than its owner would change the owner's account.
    #[error(
        "permission denied: this API token has fewer rights than your account; use a token with all your rights, \
         or log in with your password"
    )]
    LimitedToken,
    #[error("{}", self.text())]
    NoSuch { what: &'static str, name: String },
    /// Invalid form fields.
    #[error("{}", self.text())]
    Invalid { fields: Vec<FieldError> },
    /// A concurrent change, or an operation that is not allowed in the current state.
    #[error("{0}")]
    Conflict(Text),
    /// Somebody else has changed the same objects since the form was opened.
    #[error("{}", self.text())]
    EditConflict(Box<ConcurrentChanges>),
    /// The resulting configuration would be invalid.
    #[error("the configuration is not valid")]
    Findings(Vec<Finding>),
    /// No node responded.
    #[error("{0}")]
    Unreachable(Text),
    /// A node rejected the request.
    #[error(transparent)]
    Ricci(#[from] RicciError),
    #[error(transparent)]
    Repo(#[from] RepoError),
    #[error("{0}")]
    TooMany(Text),
    /// An internal error.
    #[error("internal: {0}")]
    Internal(String),
}

/// Only the findings that block a version; others do not explain the rejection.
pub fn errors_of(findings: &[Finding]) -> impl Iterator<Item = &Finding> {
    findings.iter().filter(|finding| finding.severity == Severity::Error)
}

impl AppError {
    /// The message, for translation.
    pub fn text(&self) -> Text {
        match self {
            Self::NotAllowed { needs } => {
                sentence!("permission denied: this requires the {role} role", role = needs.name()).into()
            }
            Self::NotTagged { service, tags } => sentence!(
                "permission denied: this affects {service}, and you can operate only services with the tags {tags}",
                service = service.bare(),
                tags
            )
            .into(),
            Self::NoSuch { what, name } => sentence!("{what} {name} not found", what, name).into(),
            Self::Invalid { fields } => Text::clauses(fields.iter().map(|field| field.text.clone())),
            Self::Conflict(text) | Self::Unreachable(text) | Self::TooMany(text) => text.clone(),
            Self::EditConflict(_) => "the configuration has changed since you opened this page".into(),
            Self::Ricci(error) => error.text(),
            Self::LimitedToken | Self::Findings(_) | Self::Repo(_) | Self::Internal(_) => self.to_string().into(),
        }
    }

    /// An error for a single field.
    pub fn field(field: impl Into<String>, text: impl Into<Text>) -> Self {
        Self::Invalid { fields: vec![FieldError::new(field, text)] }
    }
}

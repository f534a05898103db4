//! Why a review or a step failed. luci turns it into a response, `ccs` into a message.

use calls::RicciError;
use management::setup::databases::Invalid;
use management::wire::api::ProblemCode;
use model::conf::{EditError, Finding, Severity};
use model::sentence;
use model::sentence::Text;

use crate::runner::entries::FieldError;

pub type Result<T> = std::result::Result<T, Failure>;

#[derive(Debug, Clone, thiserror::Error)]
#[error("{}", self.text())]
pub enum Failure {
    /// The state of the cluster does not allow it. One text for each cause.
    Refused(Vec<Text>),
    /// A node did not respond, or did not finish in time.
    Unreachable(Text),
    /// What the administrator has entered.
    Invalid(Vec<FieldError>),
    NoSuch {
        what: &'static str,
        name: String,
    },
    /// The resulting configuration would be invalid.
    Findings(Vec<Finding>),
    Edit(EditError),
    Ricci(RicciError),
    /// The task cannot be read or saved. This is no failure of its step, which is repeated later.
    Store(String),
    /// An administrator has canceled the task.
    Canceled,
}

/// A stored name that this release does not know.
#[derive(Debug, thiserror::Error)]
#[error("unknown name: {0}")]
pub struct UnknownName(pub String);

impl Failure {
    pub fn refused(text: impl Into<Text>) -> Self {
        Self::Refused(vec![text.into()])
    }

    pub fn unreachable(text: impl Into<Text>) -> Self {
        Self::Unreachable(text.into())
    }

    pub fn field(field: &str, text: impl Into<Text>) -> Self {
        Self::Invalid(vec![FieldError::new(field, text)])
    }

    /// The message, for translation.
    pub fn text(&self) -> Text {
        match self {
            Self::Refused(texts) => Text::clauses(texts.iter().cloned()),
            Self::Unreachable(text) => text.clone(),
            Self::Invalid(fields) => Text::clauses(fields.iter().map(|field| field.text.clone())),
            Self::NoSuch { what, name } => sentence!("{what} {name} not found", what, name).into(),
            Self::Findings(findings) => {
                let errors = findings.iter().filter(|finding| finding.severity == Severity::Error);
                Text::clauses(
                    errors.flat_map(|finding| [&finding.text, &finding.hint]).filter(|text| !text.is_empty()).cloned(),
                )
            }
            Self::Edit(error) => error.sentence().into(),
            Self::Ricci(error) => error.text(),
            Self::Store(why) => why.into(),
            Self::Canceled => "aborted".into(),
        }
    }

    /// The code with which ricci refused a call.
    pub fn code(&self) -> Option<ProblemCode> {
        match self {
            Self::Ricci(error) => error.code(),
            _ => None,
        }
    }

    /// Whether another node may succeed.
    pub fn is_about_the_node(&self) -> bool {
        match self {
            Self::Ricci(error) => error.is_about_the_node(),
            other => matches!(other, Self::Unreachable(_)),
        }
    }
}

impl From<RicciError> for Failure {
    fn from(error: RicciError) -> Self {
        Self::Ricci(error)
    }
}

impl From<EditError> for Failure {
    fn from(error: EditError) -> Self {
        Self::Edit(error)
    }
}

impl From<Invalid> for Failure {
    fn from(Invalid { field, text }: Invalid) -> Self {
        Self::field(field, text)
    }
}

/// Fails if there are any problems.
pub(crate) fn refuse(problems: impl IntoIterator<Item = impl Into<Text>>) -> Result<()> {
    let problems: Vec<Text> = problems.into_iter().map(Into::into).collect();
    if problems.is_empty() { Ok(()) } else { Err(Failure::Refused(problems)) }
}

/// For a review that is repeated when the turn of its task has come.
pub(crate) fn outdated() -> Failure {
    Failure::refused("the nodes have changed since the preview; cancel this task, and start it again")
}

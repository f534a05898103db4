//! What a form says about the configuration that it has shown.

use std::collections::BTreeMap;
use std::fmt;

use model::ids::ConfVersion;

use crate::repo::configuration::versions::StoredConf;

/// Identifies the text that the values of a form came from: a version, or one state of a draft.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FormBase {
    pub version: ConfVersion,
    /// The beginning of the text's digest.
    digest: u64,
}

impl FormBase {
    pub fn of(conf: &StoredConf) -> Self {
        let digest = conf.digest.as_str().get(..16).and_then(|digits| u64::from_str_radix(digits, 16).ok());
        Self { version: conf.version, digest: digest.unwrap_or_default() }
    }

    pub fn parse(text: &str) -> Option<Self> {
        let (version, digest) = text.split_once('-')?;
        Some(Self { version: ConfVersion(version.parse().ok()?), digest: u64::from_str_radix(digest, 16).ok()? })
    }
}

impl fmt::Display for FormBase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:x}", self.version, self.digest)
    }
}

/// The base and the destination of a change submitted from a form.
#[derive(Debug, Clone, Copy)]
pub struct EditBase {
    pub shown: FormBase,
    /// Add the change to the user's draft, which is created if necessary, instead of applying it.
    pub to_draft: bool,
}

/// What the user keeps of an object that somebody else has changed, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Choice {
    Mine,
    Theirs,
    Both,
}

/// The answers to a question about conflicts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Choices {
    /// The other side, as the question has shown it. The answers do not apply to any later change.
    pub theirs: Option<FormBase>,
    pub by_object: BTreeMap<String, Choice>,
}

/// The form of the current request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubmittedForm {
    pub base: FormBase,
    pub choices: Choices,
}

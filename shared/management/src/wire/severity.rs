//! How serious a finding of a check or a review is.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Severity of a finding, lowest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CheckSeverity")]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// It could not be checked.
    Unknown,
    /// Will become a problem, or leaves no reserve.
    Warning,
    /// The next failure takes services down, or cannot be recovered from.
    Error,
}

//! The managers that are paired with a node: each luci, and each user of `ccs`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use shared::ids::Time;

/// Hexadecimal digits of a SHA-256.
pub const FINGERPRINT_DIGITS: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PairedManagers {
    pub managers: Vec<PairedManager>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct PairedManager {
    /// Of its certificate, in lower case without colons.
    pub fingerprint: String,
    /// The name that the manager has given itself.
    pub label: String,
    pub paired_at: Time,
    /// It has made this request.
    pub is_caller: bool,
}

/// Ends the pairings that a manager has made so far, on all members and on those that join later.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Revocation {
    pub fingerprint: String,
}

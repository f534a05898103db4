//! The managers that are paired with a node: each luci, and each user of `ccs`. Root on a node logs in instead.

use model::ids::{NodeName, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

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

/// Root on a node asks for a session for its client certificate.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct RootLogin {
    /// Of the corosync key.
    pub proof: String,
    /// Its ricci must confirm the login.
    pub node: NodeName,
    /// Random; it distinguishes the logins of one certificate.
    pub nonce: String,
}

/// Asks a node whether its root has announced a login, or a call to the node that asks.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct RootQuestion {
    /// Of the corosync key.
    pub proof: String,
    /// Of the client certificate of a login, or of the ricci that has received the call.
    pub fingerprint: String,
    pub nonce: String,
}

/// The request has succeeded on a node with the same corosync key.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct KeyProof {
    pub proof: String,
}

//! Sessions and API tokens of an account.

use backend::repo::accounts::access::ApiToken;
use backend::repo::accounts::sessions::OpenSession;
use backend::repo::clusters::Cluster;

use crate::time;

/// An open session.
#[derive(Debug)]
pub struct SessionLine {
    pub id: String,
    pub browser: String,
    pub address: String,
    pub opened: String,
    pub seen: String,
    /// The session of this request.
    pub own: bool,
}

impl SessionLine {
    pub fn new(session: &OpenSession, own: Option<&str>) -> Self {
        Self {
            id: session.id.to_string(),
            browser: if session.browser.is_empty() { "unknown browser".into() } else { session.browser.clone() },
            address: session.address.clone(),
            opened: time(session.created_at),
            seen: time(session.seen_at),
            own: own == Some(session.token_hash.as_str()),
        }
    }
}

/// An API token without its secret.
#[derive(Debug)]
pub struct TokenRow {
    pub id: String,
    pub name: String,
    pub role: &'static str,
    pub cluster: String,
    pub made: String,
    pub used: String,
}

impl TokenRow {
    pub fn new(token: &ApiToken, clusters: &[Cluster]) -> Self {
        let name = |id| clusters.iter().find(|cluster| cluster.id == id).map(|cluster| cluster.name.clone());
        Self {
            id: token.id.to_string(),
            name: token.name.clone(),
            role: token.role.name(),
            cluster: token.cluster_id.map_or_else(|| "all".into(), |id| name(id).unwrap_or_default()),
            made: time(token.created_at),
            used: token.used_at.map_or_else(|| "never".into(), time),
        }
    }
}

//! One call of ricci, and its encoding.

use std::marker::PhantomData;
use std::time::Duration;

use model::ids::NodeName;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::RicciError;

/// A client waits this much longer than ricci, so that it receives ricci's own error.
const MARGIN_S: u64 = 10;
/// A node that swaps or syncs its disks can stall this long.
const PATIENT_S_MIN: u64 = 60;

/// The methods in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    Get,
    Put,
    Post,
    Delete,
}

impl Verb {
    /// As in an OpenAPI document.
    pub fn name(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Put => "put",
            Self::Post => "post",
            Self::Delete => "delete",
        }
    }
}

/// How long a client waits for the response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wait {
    /// A few seconds: ricci responds from memory, or another member can respond instead.
    Briefly,
    For(Duration),
}

/// A call without its types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Spec {
    pub verb: Verb,
    /// At most one part is a name in braces.
    pub path: &'static str,
    /// After this time, ricci responds with 504.
    pub limit_s: u64,
    pub wait: Wait,
    /// No other node can do the work, and a closed connection would interrupt it.
    pub tolerates_stalls: bool,
    pub answer_max_bytes: usize,
    /// Completes the sentence "ricci is too old and cannot …".
    pub ability: &'static str,
}

/// A call that sends a `Q` and receives an `A`. `()` stands for no body.
#[derive(Debug)]
pub struct Call<Q, A> {
    pub spec: Spec,
    /// The path with its name or query, if it has one.
    address: Option<String>,
    types: PhantomData<fn(Q) -> A>,
}

/// A request that is ready to be sent. It has no `Debug`, because the body can contain a secret.
#[derive(Clone)]
pub struct Exchange {
    pub spec: Spec,
    /// Path and query.
    pub address: String,
    /// JSON.
    pub body: Option<Vec<u8>>,
}

impl<Q, A> Clone for Call<Q, A> {
    fn clone(&self) -> Self {
        Self { spec: self.spec, address: self.address.clone(), types: PhantomData }
    }
}

impl<Q, A> Call<Q, A> {
    pub(crate) const fn new(verb: Verb, path: &'static str) -> Self {
        let spec = Spec {
            verb,
            path,
            limit_s: 10,
            wait: Wait::Briefly,
            tolerates_stalls: false,
            answer_max_bytes: 8 * 1024 * 1024,
            ability: "process this request",
        };
        Self { spec, address: None, types: PhantomData }
    }

    pub(crate) const fn server_timeout_s(mut self, seconds: u64) -> Self {
        self.spec.limit_s = seconds;
        self.client_timeout_s(seconds + MARGIN_S)
    }

    /// Comes after `server_timeout_s`.
    pub(crate) const fn tolerate_stalls(mut self) -> Self {
        self.spec.tolerates_stalls = true;
        let seconds = self.spec.limit_s + MARGIN_S;
        self.client_timeout_s(if seconds < PATIENT_S_MIN { PATIENT_S_MIN } else { seconds })
    }

    pub(crate) const fn ability(mut self, ability: &'static str) -> Self {
        self.spec.ability = ability;
        self
    }

    pub(crate) const fn answers_up_to(mut self, bytes: usize) -> Self {
        self.spec.answer_max_bytes = bytes;
        self
    }

    /// For a caller that cannot wait as long as ricci may need.
    pub const fn client_timeout_s(mut self, seconds: u64) -> Self {
        self.spec.wait = Wait::For(Duration::from_secs(seconds));
        self
    }

    /// For a caller that has another node to try.
    pub const fn fail_on_stall(mut self) -> Self {
        self.spec.tolerates_stalls = false;
        self
    }

    /// For a caller that polls.
    pub const fn short_timeout(mut self) -> Self {
        self.spec.wait = Wait::Briefly;
        self.fail_on_stall()
    }

    /// Fills in the name in the path.
    pub fn of(self, name: &str) -> Self {
        Self { address: Some(with_name(self.spec.path, name)), ..self }
    }

    /// Adds a parameter to the query.
    pub fn with(self, name: &str, value: &str) -> Self {
        let address = self.address();
        let mark = if address.contains('?') { '&' } else { '?' };
        Self { address: Some(format!("{address}{mark}{name}={}", escaped(value))), ..self }
    }

    /// A response without a body becomes `None`.
    pub fn optional(self) -> Call<Q, Option<A>> {
        Call { spec: self.spec, address: self.address, types: PhantomData }
    }

    /// Only success matters.
    pub fn unread(self) -> Call<Q, ()> {
        Call { spec: self.spec, address: self.address, types: PhantomData }
    }

    fn address(&self) -> String {
        self.address.clone().unwrap_or_else(|| self.spec.path.to_owned())
    }
}

impl<Q: Serialize, A: DeserializeOwned> Call<Q, A> {
    pub fn encode(&self, request: &Q) -> Exchange {
        // ricci refuses an empty body, and the types of requests always serialize.
        let body = (size_of::<Q>() > 0).then(|| serde_json::to_vec(request).unwrap_or_default());
        Exchange { spec: self.spec, address: self.address(), body }
    }

    /// Reads the body of a successful response.
    pub fn decode(&self, node: &NodeName, body: &[u8]) -> Result<A, RicciError> {
        let body = if body.is_empty() || size_of::<A>() == 0 { b"null" } else { body };
        serde_json::from_slice(body).map_err(|error| RicciError::strange(node, 200, &error))
    }
}

fn with_name(path: &str, name: &str) -> String {
    let parts = path.split('/').map(|part| if part.starts_with('{') { escaped(name) } else { part.to_owned() });
    parts.collect::<Vec<_>>().join("/")
}

fn escaped(name: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~:".contains(&byte);
    name.bytes().map(|byte| if plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_text_in_paths_and_queries() {
        assert_eq!(crate::WHY.of("service:a/b?c").encode(&()).address, "/v1/services/service:a%2Fb%3Fc/why");
        let stream = crate::STATUS_STREAM.with("stream", "a&b").with("sequence", "7").encode(&());
        assert_eq!((stream.address.as_str(), stream.body), ("/v1/status/stream?stream=a%26b&sequence=7", None));
    }

    #[test]
    fn client_waits_longer_than_ricci() {
        let Spec { limit_s, wait, .. } = crate::SET_COPY_ASIDE.spec;
        assert_eq!((limit_s, wait), (600, Wait::For(Duration::from_secs(610))));
    }
}

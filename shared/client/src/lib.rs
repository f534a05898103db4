//! The client of ricci, for luci and `ccs`. The caller supplies the TLS settings with the pinned certificate; `calls`
//! supplies method, path, types and time limit.
// SPDX-License-Identifier: MIT OR Apache-2.0

mod stream;

use std::sync::Arc;
use std::time::Duration;

use calls::{Call, Exchange, RicciError, Verb, Wait};
use model::ids::NodeName;
use model::status::StreamPosition;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use stream::StatusStream;

/// A node without power does not close its connections. Pings distinguish it from a slow node. They are sent only
/// while a request or a stream is open: pings to every node would cost more than everything else at a large site.
const PING_EVERY: Duration = Duration::from_secs(1);
/// After this timeout, the connection is closed, so that the caller can try the next member.
const PING_TIMEOUT: Duration = Duration::from_millis(1500);
/// For operations that no other node can take over.
const PATIENT_PING_TIMEOUT: Duration = Duration::from_secs(15);

/// The timeouts that depend on the program.
#[derive(Debug, Clone, Copy)]
pub struct Timeouts {
    pub connect: Duration,
    /// See `Wait::Briefly`.
    pub brief: Duration,
    /// An unused connection is closed after this time.
    pub idle: Duration,
}

/// The connections to the ricci with one certificate.
#[derive(Debug, Clone)]
pub struct Pool {
    client: Client,
    tls: Arc<rustls::ClientConfig>,
    timeouts: Timeouts,
}

/// One node's ricci.
#[derive(Debug, Clone)]
pub struct Ricci {
    node: NodeName,
    /// With the port.
    address: String,
    pool: Pool,
}

/// A response with any status.
pub struct Response {
    pub status: StatusCode,
    pub body: Vec<u8>,
}

impl Pool {
    pub fn new(tls: rustls::ClientConfig, timeouts: Timeouts) -> Result<Self, RicciError> {
        Ok(Self { client: build(&tls, timeouts, PING_TIMEOUT)?, tls: Arc::new(tls), timeouts })
    }

    /// `address`: the host and the port, as in a URL.
    pub fn ricci(&self, node: NodeName, address: String) -> Ricci {
        Ricci { node, address, pool: self.clone() }
    }
}

fn build(tls: &rustls::ClientConfig, timeouts: Timeouts, ping_timeout: Duration) -> Result<Client, RicciError> {
    Client::builder()
        .tls_backend_preconfigured(tls.clone())
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .connect_timeout(timeouts.connect.max(ping_timeout))
        .tcp_keepalive(Duration::from_secs(20))
        .http2_keep_alive_interval(PING_EVERY)
        .http2_keep_alive_timeout(ping_timeout)
        .pool_idle_timeout(timeouts.idle)
        .build()
        .map_err(|error| RicciError::Tls(model::chain(&error)))
}

impl Ricci {
    pub fn node(&self) -> &NodeName {
        &self.node
    }

    pub async fn call<Q: Serialize, A: DeserializeOwned>(
        &self,
        call: Call<Q, A>,
        request: &Q,
    ) -> Result<A, RicciError> {
        let body = Box::pin(self.exchange(call.encode(request))).await?;
        call.decode(&self.node, &body).inspect_err(log_unreadable)
    }

    /// Returns the body of a successful response.
    pub async fn exchange(&self, exchange: Exchange) -> Result<Vec<u8>, RicciError> {
        self.accept(&exchange, self.send(&exchange).await?)
    }

    /// The body of a successful response, or else the error in it.
    pub fn accept(&self, exchange: &Exchange, Response { status, body }: Response) -> Result<Vec<u8>, RicciError> {
        if status.is_success() {
            return Ok(body);
        }
        Err(RicciError::read(&self.node, &exchange.spec, status.as_u16(), &body)).inspect_err(log_unreadable)
    }

    pub async fn send(&self, exchange: &Exchange) -> Result<Response, RicciError> {
        let limit = match exchange.spec.wait {
            Wait::Briefly => self.pool.timeouts.brief,
            Wait::For(limit) => limit,
        };
        let answer = self.request(exchange)?.timeout(limit).send().await;
        self.read(answer.map_err(|error| silent(&self.node, &error))?, exchange.spec.answer_max_bytes).await
    }

    /// Opens the stream of changes.
    pub async fn status_stream(&self, since: Option<&StreamPosition>) -> Result<StatusStream, RicciError> {
        let resume = |at: &StreamPosition| {
            calls::STATUS_STREAM.with("stream", &at.stream).with("sequence", &at.sequence.to_string())
        };
        let exchange = since.map_or(calls::STATUS_STREAM, resume).encode(&());
        let open = async {
            let answer = self.request(&exchange)?.send().await.map_err(|error| silent(&self.node, &error))?;
            if answer.status().is_success() {
                return Ok(StatusStream::new(self.node.clone(), answer));
            }
            let Response { status, body } = self.read(answer, exchange.spec.answer_max_bytes).await?;
            Err(RicciError::read(&self.node, &exchange.spec, status.as_u16(), &body))
        };
        let opened = tokio::time::timeout(self.pool.timeouts.brief, open).await;
        opened.unwrap_or_else(|_| Err(RicciError::silent(&self.node, "timeout")))
    }

    fn request(&self, Exchange { spec, address, body }: &Exchange) -> Result<reqwest::RequestBuilder, RicciError> {
        let method = match spec.verb {
            Verb::Get => Method::GET,
            Verb::Put => Method::PUT,
            Verb::Post => Method::POST,
            Verb::Delete => Method::DELETE,
        };
        let url = reqwest::Url::parse(&format!("https://{}{address}", self.address)).map_err(|error| {
            RicciError::Silent { node: self.node.clone(), why: "invalid hostname".into(), cause: error.to_string() }
        })?;
        // A connection of its own survives short stalls of the node. Closing a connection cancels its requests, which
        // would interrupt a mkfs or the stop of corosync.
        let Pool { client, tls, timeouts } = &self.pool;
        let client = if spec.tolerates_stalls { &build(tls, *timeouts, PATIENT_PING_TIMEOUT)? } else { client };
        let request = client.request(method, url);
        Ok(match body {
            Some(body) => request.header(CONTENT_TYPE, "application/json").body(body.clone()),
            None => request,
        })
    }

    async fn read(&self, mut answer: reqwest::Response, max_bytes: usize) -> Result<Response, RicciError> {
        let status = answer.status();
        let mut body = Vec::new();
        while let Some(chunk) = answer.chunk().await.map_err(|error| silent(&self.node, &error))? {
            if body.len() + chunk.len() > max_bytes {
                return Err(RicciError::strange(&self.node, status.as_u16(), &"the response is too large"));
            }
            body.extend_from_slice(&chunk);
        }
        Ok(Response { status, body })
    }
}

fn log_unreadable(error: &RicciError) {
    if let RicciError::Strange { node, status, cause } = error {
        tracing::warn!(%node, status, error = cause, "an answer of ricci cannot be read");
    }
}

fn silent(node: &NodeName, error: &reqwest::Error) -> RicciError {
    let cause = model::chain(error);
    if cause.contains(pinning::OTHER_CERTIFICATE) || cause.contains("invalid peer certificate") {
        return RicciError::OtherCertificate { node: node.clone() };
    }
    tracing::debug!(%node, cause, "ricci does not answer");
    let why = match (error.is_timeout(), error.is_connect()) {
        (true, false) => return RicciError::silent(node, "timeout"),
        (true, true) => RicciError::TIMEOUT.to_owned(),
        (false, true) => connect_reason(&cause),
        (false, false) => "connection lost".to_owned(),
    };
    RicciError::Silent { node: node.clone(), why, cause }
}

/// The few reasons an administrator can act on; the rest stays in the log.
fn connect_reason(chain: &str) -> String {
    let lower = chain.to_lowercase();
    if lower.contains("refused") {
        "connection refused; start ricci with: systemctl start ricci"
    } else if lower.contains("dns") || lower.contains("lookup") || lower.contains("resolve") {
        "cannot resolve the hostname"
    } else if lower.contains("unreachable") || lower.contains("no route") {
        RicciError::NO_ROUTE
    } else if lower.contains("timed out") || lower.contains("timeout") || lower.contains("deadline") {
        RicciError::TIMEOUT
    } else if lower.contains("certificate") || lower.contains("handshake") || lower.contains("tls") {
        "TLS connection failed; check that the port is ricci's"
    } else {
        "connection failed"
    }
    .to_owned()
}

//! Client for the ricci of one node, for `ccs -h`. Pins the node's certificate on first use. If this user is not paired
//! yet, pairs with the password of the user `ricci` or a one-time token. Every call has a deadline; errors say what to
//! do next.

use std::io::{IsTerminal as _, Write as _};
use std::sync::Arc;
use std::time::{Duration, Instant};

use management::api::{Alive, NodeReport, PORT, PairRequest, Paired, Problem, ProblemCode, path};
use reqwest::{Client, Method};
use serde::Serialize;
use serde::de::DeserializeOwned;
use shared::socket::STORE_LIMIT;
use tokio::runtime::Runtime;

use super::fault::Fault;
use super::home::{Home, Identity};
use crate::client::NOTICE_AFTER;
use crate::console::{complain, read_line};
use pinning::{OTHER_CERTIFICATE, Trust};

/// A connection that takes longer is not going to work.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);
/// ricci closes idle connections. While one node is busy, the connections to the others sit idle.
const IDLE_LIMIT: Duration = Duration::from_secs(5);
/// Timeout for queries that ricci answers from memory.
pub(super) const QUICK: Duration = Duration::from_secs(10);
/// Timeout for requests that call PAM (pairing) or run programs.
pub(super) const SLOW: Duration = Duration::from_secs(60);
/// All members save a new configuration; ricci itself gives up after [`STORE_LIMIT`].
pub(super) const STORE: Duration = STORE_LIMIT.saturating_add(Duration::from_secs(20));
/// Maximum response size.
const ANSWER_MAX_BYTES: usize = 8 * 1024 * 1024;

/// Credentials for pairing this user with a node.
#[derive(Debug, Clone, Default)]
pub(super) struct Credentials {
    pub(super) password: Option<String>,
    pub(super) token: Option<String>,
    pub(super) debug: bool,
}

/// The error of a call that reached ricci.
pub(super) enum CallError {
    /// ricci rejected the request.
    Problem(Box<Problem>),
    /// There is no usable response.
    Other(Fault),
}

impl CallError {
    pub(super) fn code(&self) -> Option<ProblemCode> {
        match self {
            Self::Problem(problem) => Some(problem.code),
            Self::Other(_) => None,
        }
    }

    pub(super) fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Problem(problem) => Some(problem),
            Self::Other(_) => None,
        }
    }

    /// Converts to a message that includes any findings.
    pub(super) fn into_fault(self, host: &str) -> Fault {
        match self {
            Self::Other(fault) => fault,
            Self::Problem(problem) => {
                let mut text = format!("{host}: {}", problem.text);
                for finding in problem.findings.iter().take(20) {
                    let place = &finding.place;
                    text.push_str(&format!("\n{}:{}: {}; {}", place.line, place.column, finding.text, finding.hint));
                }
                Fault::new(text)
            }
        }
    }
}

/// A connection to one node.
#[derive(Debug)]
pub(super) struct Remote {
    /// The host name as the user entered it.
    pub(super) host: String,
    /// The address, including the port.
    pub(super) address: String,
    client: Client,
    runtime: Runtime,
    debug: bool,
}

impl Remote {
    /// Connects to the node, and pairs if necessary.
    pub(super) fn open(home: &Home, host: &str, credentials: &Credentials) -> Result<Self, Fault> {
        let address = address(host);
        let identity = home.identity()?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| Fault::new(format!("cannot create a network connection: {error}")))?;
        let known = home.fingerprint(&address)?;
        let trust = match &known {
            Some(fingerprint) => Trust::Pinned(fingerprint.clone()),
            None => Trust::Any(Arc::default()),
        };
        let client = build(&identity, trust.clone())?;
        let mut remote = Self { host: host.to_owned(), address, client, runtime, debug: credentials.debug };
        let mut fingerprint = known.clone();
        if let Trust::Any(seen) = &trust {
            let alive: Alive = remote.fetch(Method::GET, path::ALIVE, None::<&()>, QUICK)?;
            let seen = seen.lock().unwrap_or_else(std::sync::PoisonError::into_inner).clone();
            let Some(seen) = seen.filter(|_| alive.program == "ricci") else {
                return Err(Fault::new(format!("{} is not a ricci server", remote.address)));
            };
            // From here on only this certificate is accepted; nothing secret was sent before.
            remote.client = build(&identity, Trust::Pinned(seen.clone()))?;
            fingerprint = Some(seen);
        }
        remote.pair_if_needed(credentials)?;
        if known.is_none()
            && let Some(fingerprint) = fingerprint
        {
            home.remember(&remote.address, &fingerprint)?;
        }
        Ok(remote)
    }

    fn pair_if_needed(&self, credentials: &Credentials) -> Result<(), Fault> {
        match self.call::<NodeReport>(Method::GET, path::NODE, None::<&()>, SLOW) {
            Ok(_) => return Ok(()),
            Err(error) if error.code() == Some(ProblemCode::NotPaired) => {}
            Err(error) => return Err(error.into_fault(&self.host)),
        }
        let hostname = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let label = format!("ccs of {} on {hostname}", crate::operator());
        let request = match (&credentials.token, &credentials.password) {
            (Some(token), _) => PairRequest::Token { token: token.clone(), label },
            (None, Some(password)) => PairRequest::Password { password: password.clone(), label },
            (None, None) => PairRequest::Password { password: ask_password(&self.host)?, label },
        };
        match self.call::<Paired>(Method::POST, path::PAIR, Some(&request), SLOW) {
            Ok(_) => Ok(()),
            Err(error) if error.code() == Some(ProblemCode::PairingRefused) => {
                let why = error.into_fault(&self.host).text;
                Err(Fault::new(format!("Unable to authenticate with ricci node, please check password. ({why})")))
            }
            Err(error) => Err(error.into_fault(&self.host)),
        }
    }

    /// A call for which every failure is fatal.
    pub(super) fn fetch<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&(impl Serialize + ?Sized)>,
        limit: Duration,
    ) -> Result<T, Fault> {
        self.call(method, path, body, limit).map_err(|error| error.into_fault(&self.host))
    }

    /// Makes one call. An empty response body is parsed as `null`.
    pub(super) fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&(impl Serialize + ?Sized)>,
        limit: Duration,
    ) -> Result<T, CallError> {
        let begun = Instant::now();
        let what = format!("{method} {path}");
        let mut request = self.client.request(method, format!("https://{}{path}", self.address)).timeout(limit);
        if let Some(body) = body {
            request = request.json(body);
        }
        let answer = self.runtime.block_on(self.announce_wait(read_answer(request)));
        let (status, bytes) = answer.map_err(|error| CallError::Other(self.silent(&error)))?;
        if self.debug {
            // Bodies may hold passwords and are never shown.
            complain(&format!(
                "{what} at {}: {status}, {} bytes, {} ms",
                self.address,
                bytes.len(),
                begun.elapsed().as_millis()
            ));
        }
        let strange = || {
            CallError::Other(Fault::new(format!(
                "unexpected response from {} ({status}); check that ricci and ccs have the same version",
                self.host
            )))
        };
        if !status.is_success() {
            let problem = serde_json::from_slice(&bytes).map_err(|_| strange())?;
            return Err(CallError::Problem(problem));
        }
        let bytes: &[u8] = if bytes.is_empty() { b"null" } else { &bytes };
        serde_json::from_slice(bytes).map_err(|_| strange())
    }

    /// Prints a notice if the node is slow to respond.
    async fn announce_wait<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        if let Ok(done) = tokio::time::timeout(NOTICE_AFTER, &mut work).await {
            return done;
        }
        complain(&format!("Waiting for {}…", self.host));
        work.await
    }

    fn silent(&self, error: &reqwest::Error) -> Fault {
        let chain = shared::chain(error);
        if chain.contains(OTHER_CERTIFICATE) {
            return Fault::new(format!(
                "the certificate of {} has changed; if ricci was reinstalled there, remove the line {} from ~/.ccs/known_nodes, otherwise the connection may be intercepted",
                self.host, self.address
            ));
        }
        if error.is_timeout() && !error.is_connect() {
            return Fault::new(format!("{} did not respond in time", self.host));
        }
        Fault::new(format!("Unable to connect to {}, make sure the ricci server is started. ({chain})", self.host))
    }
}

async fn read_answer(request: reqwest::RequestBuilder) -> Result<(reqwest::StatusCode, Vec<u8>), reqwest::Error> {
    let mut answer = request.send().await?;
    let mut bytes = Vec::new();
    while let Some(chunk) = answer.chunk().await? {
        bytes.extend_from_slice(&chunk);
        if bytes.len() > ANSWER_MAX_BYTES {
            // The truncated body is rejected as invalid JSON.
            break;
        }
    }
    Ok((answer.status(), bytes))
}

/// `host`, `host:port`, `[::1]`, `[::1]:port` or a bare IPv6 address, with the port.
pub(super) fn address(host: &str) -> String {
    match host.rsplit_once(':') {
        Some((before, port)) if port.parse::<u16>().is_ok() && (!before.contains(':') || before.ends_with(']')) => {
            host.to_owned()
        }
        Some(_) if !host.starts_with('[') => format!("[{host}]:{PORT}"),
        _ => format!("{host}:{PORT}"),
    }
}

/// Reads the password from a terminal without echo, or from a pipe.
pub(super) fn ask_password(host: &str) -> Result<String, Fault> {
    let stdin = std::io::stdin();
    let answer = if stdin.is_terminal() {
        // Without stderr there is no prompt, and an empty line does not count as a password.
        let _ = write!(std::io::stderr(), "{host} password: ");
        let shown = rustix::termios::tcgetattr(&stdin).ok();
        if let Some(mut hidden) = shown.clone() {
            hidden.local_modes.remove(rustix::termios::LocalModes::ECHO);
            // Read the password even if echo cannot be disabled.
            let _ = rustix::termios::tcsetattr(&stdin, rustix::termios::OptionalActions::Flush, &hidden);
        }
        let answer = read_line();
        if let Some(shown) = shown {
            let _ = rustix::termios::tcsetattr(&stdin, rustix::termios::OptionalActions::Flush, &shown);
        }
        complain("");
        answer
    } else {
        read_line()
    };
    answer.ok_or_else(|| {
        Fault::new(format!(
            "Error: Not yet authenticated with {host} (try -p option, or --token with what 'ricci token' prints there)"
        ))
    })
}

fn build(identity: &Identity, trust: Trust) -> Result<Client, Fault> {
    let failed = |error: &dyn std::error::Error| Fault::new(format!("cannot use TLS: {error}"));
    let mut config =
        pinning::client_config(trust, &identity.certificate, &identity.key).map_err(|error| failed(&error))?;
    // With the legacy protocol enabled, ricci treats a client without ALPN as a legacy client.
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Client::builder()
        .tls_backend_preconfigured(config)
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .connect_timeout(CONNECT_LIMIT)
        .pool_idle_timeout(IDLE_LIMIT)
        .build()
        .map_err(|error| failed(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_gets_the_port_of_ricci_unless_it_names_one() {
        for (host, expected) in [
            ("node1", "node1:11111"),
            ("10.0.0.1:2222", "10.0.0.1:2222"),
            ("fd00::1", "[fd00::1]:11111"),
            ("[fd00::1]", "[fd00::1]:11111"),
            ("[fd00::1]:2222", "[fd00::1]:2222"),
        ] {
            assert_eq!(address(host), expected);
        }
    }
}

//! The ricci of one node, for `ccs`. Root on a node of the same cluster logs in. Any other user pairs once, with the
//! password of the user `ricci` or a one-time token, and pins the node's certificate, which a user at a terminal
//! confirms first. Errors say what to do next.

use std::io::{IsTerminal as _, Write as _};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use calls::{Call, Exchange, RicciError};
use client::{Pool, Ricci, Timeouts};
use management::wire::api::{PORT, PairRequest, ProblemCode};
use model::status::{ClusterStatus, StreamItem};
use node::fingerprint::Fingerprint;
use pinning::Trust;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::runtime::Runtime;

use super::home::{Identity, StateFolder};
use super::root::{LoginError, Root};
use crate::ccs::command_line::options::{Credentials, Options};
use crate::ccs::fault::CcsError;
use crate::cluster::client::{NOTICE_AFTER, NOTICE_QUERY_LIMIT};
use crate::terminal::console::{complain, confirm, read_line};

/// Timeout for queries that are answered from memory.
pub(in crate::ccs) const QUICK: Duration = Duration::from_secs(10);
/// ricci closes idle connections. While one node is busy, the connections to the others sit idle.
const TIMEOUTS: Timeouts = Timeouts { connect: Duration::from_secs(5), brief: QUICK, idle: Duration::from_secs(5) };

/// A connection to one node.
#[derive(Debug, Clone)]
pub(in crate::ccs) struct NodeConnection {
    /// The host name as the user entered it.
    pub(in crate::ccs) host: String,
    /// The address, including the port.
    pub(in crate::ccs) address: String,
    /// It is this node, and the command has no `-h`.
    pub(in crate::ccs) is_implied: bool,
    ricci: Ricci,
    /// The certificate of the node, if root has logged in.
    session_with: Option<Fingerprint>,
    debug: bool,
}

/// The runtime of all connections.
pub(in crate::ccs) fn runtime() -> Result<&'static Runtime, CcsError> {
    static RUNTIME: OnceLock<std::io::Result<Runtime>> = OnceLock::new();
    let built = RUNTIME.get_or_init(|| tokio::runtime::Builder::new_current_thread().enable_all().build());
    built.as_ref().map_err(|error| CcsError::new(format!("cannot create a network connection: {error}")))
}

impl NodeConnection {
    pub(in crate::ccs) fn of(options: &Options, host: &str) -> Result<Self, CcsError> {
        Self::open(&StateFolder::open()?, host, &options.credentials())
    }

    /// The node of `-h`, or else this one for its root. `missing`: the error if there is neither.
    pub(in crate::ccs) fn selected(options: &Options, missing: CcsError) -> Result<Self, CcsError> {
        match (&options.host, &options.file) {
            (Some(host), _) => Self::of(options, host),
            (None, Some(_)) => Err(missing),
            (None, None) => match Root::here() {
                Ok(root) => Ok(Self { is_implied: true, ..Self::of(options, &root.host())? }),
                Err(why) => Err(CcsError { text: format!("{} ({why})", missing.text), ..missing }),
            },
        }
    }

    /// The beginning of another command for the same cluster.
    pub(in crate::ccs) fn ccs(&self) -> String {
        if self.is_implied { "ccs".to_owned() } else { management::formats::commands::line(["ccs", "-h", &self.host]) }
    }

    /// Connects to the node, and logs in or pairs if necessary.
    pub(in crate::ccs) fn open(home: &StateFolder, host: &str, credentials: &Credentials) -> Result<Self, CcsError> {
        let known = home.fingerprint(&address(host))?;
        let connect = |identity: &Identity, trust| -> Result<Self, CcsError> {
            let ricci = pool(identity, trust)?.ricci(host.into(), address(host));
            let address = address(host);
            let host = host.to_owned();
            let debug = credentials.debug;
            Ok(Self { host, address, ricci, is_implied: false, session_with: None, debug })
        };
        let root = || Root::here().ok().filter(|_| credentials.password.is_none() && credentials.token.is_none());
        let server = match known.clone() {
            Some(fingerprint) => fingerprint,
            None => {
                let seen = Arc::default();
                let alive =
                    connect(&Identity::temporary()?, Trust::Any(Arc::clone(&seen)))?.fetch(calls::ALIVE, &())?;
                let seen = seen.lock().unwrap_or_else(std::sync::PoisonError::into_inner).clone();
                let strange = || CcsError::new(format!("{} is not a ricci server", address(host)));
                seen.filter(|_| alive.program == "ricci").ok_or_else(strange)?
            }
        };
        // From here on only this certificate is accepted; nothing secret was sent before.
        let as_user = || connect(&home.identity()?, Trust::Pinned(server.clone()));
        if known.is_some()
            && let remote = as_user()?
            && remote.is_paired()?
        {
            return Ok(remote);
        }
        if let Some(root) = root()
            && let remote = connect(&root.identity, Trust::Pinned(server.clone()))?
            && remote.accepts(root, &server)?
        {
            return Ok(Self { session_with: Some(server), ..remote });
        }
        let remote = as_user()?;
        if known.is_none() && is_interactive(credentials) {
            let compare = format!("To compare, run on {host}: ricci fingerprint");
            confirm_certificate(host, &format!("Its certificate has the fingerprint\n{}\n{compare}", server.pairs()))?;
        }
        if known.is_some() || !remote.is_paired()? {
            remote.pair(credentials)?;
        }
        if known.is_none() {
            home.remember(&remote.address, &server)?;
        }
        Ok(remote)
    }

    /// Logs in. Only the refusal by a node of the own cluster needs an explanation.
    fn accepts(&self, root: &Root, server: &Fingerprint) -> Result<bool, CcsError> {
        match runtime()?.block_on(Box::pin(root.log_in(&self.ricci, server))) {
            Ok(()) => Ok(true),
            Err(LoginError::Silent(error)) => Err(self.fault(&error)),
            Err(LoginError::Refused(why)) => {
                let name = self.address.rsplit_once(':').map_or("", |(name, _)| name.trim_matches(['[', ']']));
                if root.nodes.iter().any(|node| node.as_str() == name) {
                    complain(&format!("ccs: note: {name} needs a pairing: {why}"));
                }
                Ok(false)
            }
        }
    }

    fn is_paired(&self) -> Result<bool, CcsError> {
        match self.call(calls::NODE, &()) {
            Ok(_) => Ok(true),
            Err(error) if error.code() == Some(ProblemCode::NotPaired) => Ok(false),
            Err(error) => Err(self.fault(&error)),
        }
    }

    fn pair(&self, credentials: &Credentials) -> Result<(), CcsError> {
        let hostname = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let label = format!("ccs of {} on {hostname}", crate::operator());
        let request = match (&credentials.token, &credentials.password) {
            (Some(token), _) => PairRequest::Token { token: token.clone(), label },
            (None, Some(password)) => PairRequest::Password { password: password.clone(), label },
            (None, None) => PairRequest::Password { password: ask_password_of("ricci@", &self.host)?, label },
        };
        match self.call(calls::PAIR, &request) {
            Ok(_) => Ok(()),
            Err(error) if error.code() == Some(ProblemCode::PairingRefused) => {
                let why = self.fault(&error).text;
                let text = format!("Unable to authenticate with ricci node, please check password. ({why})");
                Err(CcsError {
                    is_wrong_password: matches!(request, PairRequest::Password { .. }),
                    ..CcsError::new(text)
                })
            }
            Err(error) => Err(self.fault(&error)),
        }
    }

    /// A call for which every failure is fatal.
    pub(in crate::ccs) fn fetch<Q: Serialize, A: DeserializeOwned>(
        &self,
        call: Call<Q, A>,
        request: &Q,
    ) -> Result<A, CcsError> {
        self.call(call, request).map_err(|error| self.fault(&error))
    }

    /// Makes one call, and blocks until it has ended.
    pub(in crate::ccs) fn call<Q: Serialize, A: DeserializeOwned>(
        &self,
        call: Call<Q, A>,
        request: &Q,
    ) -> Result<A, RicciError> {
        call.decode(self.ricci.node(), &self.block_on(call.encode(request))?)
    }

    /// Prints a notice if the node is slow to respond.
    fn block_on(&self, exchange: Exchange) -> Result<Vec<u8>, RicciError> {
        let runtime = runtime().map_err(|fault| RicciError::silent(self.ricci.node(), &fault.text))?;
        runtime.block_on(async {
            let is_change = exchange.spec == calls::PUT_CONF.spec;
            let mut work = std::pin::pin!(self.exchange(exchange));
            if let Ok(done) = tokio::time::timeout(NOTICE_AFTER, &mut work).await {
                return done;
            }
            let members = if is_change { self.awaited_members().await } else { None };
            complain(&members.unwrap_or_else(|| format!("Waiting for {}…", self.host)));
            work.await
        })
    }

    async fn awaited_members(&self) -> Option<String> {
        crate::cluster::wait_reasons::of_change(&self.status_for_notice().await?)
    }

    /// What keeps members from leaving, if the node reports it promptly.
    pub(in crate::ccs) fn awaited_services(&self) -> Option<String> {
        crate::cluster::wait_reasons::of_leaving(&runtime().ok()?.block_on(self.status_for_notice())?)
    }

    async fn status_for_notice(&self) -> Option<ClusterStatus> {
        let query = Box::pin(self.exchange(calls::STATUS.encode(&())));
        let body = tokio::time::timeout(NOTICE_QUERY_LIMIT, query).await.ok()?.ok()?;
        calls::STATUS.decode(self.ricci.node(), &body).ok()
    }

    /// Makes one call.
    pub(in crate::ccs) async fn ask<Q: Serialize, A: DeserializeOwned>(
        &self,
        call: Call<Q, A>,
        request: &Q,
    ) -> Result<A, RicciError> {
        let body = Box::pin(self.exchange(call.encode(request))).await?;
        call.decode(self.ricci.node(), &body)
    }

    /// The status with the recent events.
    pub(super) async fn first_of_stream(&self) -> Result<StreamItem, RicciError> {
        let mut stream = match self.ricci.status_stream(None).await {
            Ok(stream) => stream,
            Err(error) => {
                self.renew_session(error).await?;
                self.ricci.status_stream(None).await?
            }
        };
        stream.next().await
    }

    pub(super) async fn exchange(&self, exchange: Exchange) -> Result<Vec<u8>, RicciError> {
        match self.send(&exchange).await {
            Ok(body) => return Ok(body),
            Err(error) => self.renew_session(error).await?,
        }
        self.send(&exchange).await
    }

    /// A session expires, and ends with its ricci. Any other error is returned.
    async fn renew_session(&self, error: RicciError) -> Result<(), RicciError> {
        let server = self.session_with.as_ref().filter(|_| error.code() == Some(ProblemCode::NotPaired));
        let Some((server, Ok(root))) = server.map(|server| (server, Root::here())) else { return Err(error) };
        Box::pin(root.log_in(&self.ricci, server)).await.map_err(|error| match error {
            LoginError::Silent(error) => error,
            // The ricci of this node may be restarting, so a task treats it as an outage.
            LoginError::Refused(why) => {
                RicciError::silent(self.ricci.node(), &format!("{} refused the login of root: {why}", self.host))
            }
        })
    }

    async fn send(&self, exchange: &Exchange) -> Result<Vec<u8>, RicciError> {
        let begun = Instant::now();
        let response = self.ricci.send(exchange).await?;
        if self.debug {
            // Bodies may hold passwords and are never shown.
            complain(&format!(
                "{} {} at {}: {}, {} bytes, {} ms",
                exchange.spec.verb.name().to_uppercase(),
                exchange.address,
                self.address,
                response.status,
                response.body.len(),
                begun.elapsed().as_millis()
            ));
        }
        self.ricci.accept(exchange, response)
    }

    /// The message for an error of this node.
    pub(in crate::ccs) fn fault(&self, error: &RicciError) -> CcsError {
        describe(&self.host, error)
    }
}

/// The message for an error of a host, with its findings.
pub(in crate::ccs) fn describe(host: &str, error: &RicciError) -> CcsError {
    let fault = CcsError::new(match error {
        RicciError::Problem { problem, .. } => {
            let mut text = format!("{host}: {}", problem.text);
            for finding in problem.findings.iter().take(20) {
                let place = &finding.place;
                text.push_str(&format!("\n{}:{}: {}; {}", place.line, place.column, finding.text, finding.hint));
            }
            text
        }
        RicciError::OtherCertificate { .. } => format!(
            "the certificate of {host} has changed; if ricci was reinstalled there, remove the line {} from ~/.ccs/known_nodes, otherwise the connection may be intercepted",
            address(host)
        ),
        RicciError::Silent { why, cause, .. } if why == "timeout" && cause.is_empty() => {
            format!("{host} did not respond in time")
        }
        RicciError::Silent { cause, .. } if !cause.is_empty() => {
            format!("Unable to connect to {host}, make sure the ricci server is started. ({cause})")
        }
        RicciError::Silent { why, .. } => why.clone(),
        RicciError::Strange { status, .. } => {
            format!("unexpected response from {host} ({status}); check that ricci and ccs have the same version")
        }
        other => other.to_string(),
    });
    CcsError {
        is_silent: matches!(error, RicciError::Silent { .. }),
        may_be_filtered: error.may_be_filtered(),
        ..fault
    }
}

/// `host`, `host:port`, `[::1]`, `[::1]:port` or a bare IPv6 address, with the port.
pub(in crate::ccs) fn address(host: &str) -> String {
    match host.rsplit_once(':') {
        Some((before, port)) if port.parse::<u16>().is_ok() && (!before.contains(':') || before.ends_with(']')) => {
            host.to_owned()
        }
        Some(_) if !host.starts_with('[') => format!("[{host}]:{PORT}"),
        _ => format!("{host}:{PORT}"),
    }
}

/// Whether somebody can answer a question. A script that gives its credentials must not wait for an answer, even if it
/// was started at a terminal. A command that was typed there leads its own process group; one in a script does not.
pub(in crate::ccs) fn is_interactive(credentials: &Credentials) -> bool {
    let is_typed = rustix::process::getpgrp() == rustix::process::getpid();
    std::io::stdin().is_terminal() && (is_typed || (credentials.password.is_none() && credentials.token.is_none()))
}

/// Asks whether to trust the certificate of a host, as ssh does.
pub(in crate::ccs) fn confirm_certificate(host: &str, details: &str) -> Result<(), CcsError> {
    complain(&format!("The identity of {host} is not known yet. {details}"));
    if confirm("Trust this certificate (yes/no)?") {
        return Ok(());
    }
    Err(CcsError::new(format!("the certificate of {host} was not confirmed, so no password was sent to it")))
}

/// Reads the password from a terminal without echo, or from a pipe.
pub(in crate::ccs) fn ask_password(host: &str) -> Result<String, CcsError> {
    ask_password_of("", host)
}

fn ask_password_of(user: &str, host: &str) -> Result<String, CcsError> {
    let stdin = std::io::stdin();
    let answer = if stdin.is_terminal() {
        let shown = rustix::termios::tcgetattr(&stdin).ok();
        if let Some(mut hidden) = shown.clone() {
            hidden.local_modes.remove(rustix::termios::LocalModes::ECHO);
            // Read the password even if echo cannot be disabled.
            let _ = rustix::termios::tcsetattr(&stdin, rustix::termios::OptionalActions::Flush, &hidden);
        }
        // Only now, because a program answers the prompt at once. Without stderr there is no prompt.
        let _ = write!(std::io::stderr(), "{user}{host} password: ");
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
        CcsError::new(format!(
            "Error: Not yet authenticated with {host} (try -p option, or --token with what 'ricci token' prints there)"
        ))
    })
}

fn pool(identity: &Identity, trust: Trust) -> Result<Pool, CcsError> {
    let failed = |error: &dyn std::error::Error| CcsError::new(format!("cannot use TLS: {error}"));
    let mut config =
        pinning::client_config(trust, &identity.certificate, &identity.key).map_err(|error| failed(&error))?;
    // With the legacy protocol enabled, ricci treats a client without ALPN as a legacy client.
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Pool::new(config, TIMEOUTS).map_err(|error| failed(&error))
}

/// Waits for a review.
pub(in crate::ccs) fn block_on<T>(work: impl Future<Output = procedures::Result<T>>) -> Result<T, CcsError> {
    Ok(runtime()?.block_on(Box::pin(work))?)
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

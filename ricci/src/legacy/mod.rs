//! The original wire protocol of ricci (rhel6.md#ricci-protocol): XML over TLS on the same port, for tools built on it.
//! Available only if enabled (`--legacy-protocol on`), and only with clients that negotiate no HTTP version in their
//! handshake.
//!
//! `listener` hands over a connection after the handshake. Authentication is the same as for the HTTP interface: pinned
//! certificates, pairing by the password of the user `ricci`, and the same rate limit. Unpaired clients can
//! authenticate, and other nodes get the key of a new cluster (`key`). Batches are kept on disk while they run and
//! until their report was read.

mod batch;
mod call;
mod cluster;
mod document;
mod document_end;
mod draft;
mod key;
mod layout;
mod peer;
mod queue;
mod report;
mod schema;
mod service;
mod xml;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use machine::atomic_files;
use management::wire::api::{PairRequest, ProblemCode};
use node::fingerprint::Fingerprint;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use self::batch::Progress;
use self::document_end::DocumentScanner;
use self::queue::{Queue, QueuedBatch};
use self::xml::Element;
use super::app::App;
use crate::cluster::conf;
use crate::managers::pairing;

/// Maximum concurrent sessions, as in RHEL 6.
const CLIENTS_MAX: usize = 10;
/// Timeouts for receiving a whole request and for sending a whole response.
const RECEIVE_WAIT: Duration = Duration::from_secs(120);
const SEND_WAIT: Duration = Duration::from_secs(120);
const PIECE: usize = 4 * 1024;
/// An unpaired client sends only a password; a paired client may send a configuration, with every byte escaped.
const STRANGER_BYTES_MAX: usize = 16 * 1024;
const REQUEST_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Wrong passwords on one connection; the fourth ends it.
const FAILURES_MAX: u32 = 4;
/// Maximum number of unread reports.
const REPORTS_MAX: usize = 64;

const VERSION: &str = "1.0";

/// The response to a client that does not use TLS.
pub(super) const PLAIN_TEXT_REFUSED: &[u8] = b"<SSL_required/>";

/// Parses and serializes a message; `None` if it is invalid. Only for tests with malformed input.
pub fn rewrite_message(text: &str) -> Option<String> {
    xml::parse(text.as_bytes()).map(|message| message.without_text().render())
}

/// The values of `success` (rhel6.md#ricci-session).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Success {
    Ok = 0,
    VersionMissing = 1,
    VersionUnsupported = 2,
    FunctionMissing = 3,
    FunctionUnknown = 4,
    AuthenticationRequired = 5,
    InternalError = 6,
    AuthenticationFailed = 10,
    BatchMissing = 11,
    BatchIdWrong = 12,
}

/// State shared by all sessions.
#[derive(Debug)]
pub(super) struct Legacy {
    clients: Semaphore,
    queue: Queue,
    reports: Mutex<Reports>,
}

/// Batches by id.
#[derive(Debug, Default)]
struct Reports {
    last_id: u64,
    known: BTreeMap<u64, Arc<Mutex<Element>>>,
}

impl Legacy {
    pub(super) fn new(state_dir: &Path) -> Self {
        Self { clients: Semaphore::new(CLIENTS_MAX), queue: Queue::at(state_dir), reports: Mutex::default() }
    }

    fn reports(&self) -> MutexGuard<'_, Reports> {
        self.reports.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores a report and assigns its ID. The number is limited, so that unread reports cannot exhaust memory.
    fn place(&self, report: &Arc<Mutex<Element>>) -> (u64, Vec<u64>) {
        let mut reports = self.reports();
        let mut dropped = Vec::new();
        while reports.known.len() >= REPORTS_MAX {
            // Prefer to evict a finished batch: clients will still query the running ones.
            let has_ended =
                |report: &Mutex<Element>| report::has_ended(&report.lock().unwrap_or_else(PoisonError::into_inner));
            let oldest = reports.known.iter().find(|(_, report)| has_ended(report)).or(reports.known.first_key_value());
            let Some(id) = oldest.map(|(id, _)| *id) else { break };
            reports.known.remove(&id);
            dropped.push(id);
        }
        reports.last_id += 1;
        let id = reports.last_id;
        reports.known.insert(id, Arc::clone(report));
        (id, dropped)
    }
}

/// The files of a cluster that clients are building: its key and its draft configuration.
pub(super) fn new_cluster(app: &App) -> [PathBuf; 2] {
    [key::path(app), draft::path(app)]
}

/// Resumes unfinished batches at startup.
pub(super) async fn resume(app: &Arc<App>, legacy: &Legacy) {
    let queue = legacy.queue.clone();
    let (last_id, found) = atomic_files::off_loop(move || queue.load()).await;
    legacy.reports().last_id = last_id;
    for (id, QueuedBatch { origin, batch, report }) in found {
        let has_ended = report::has_ended(&report);
        let report = Arc::new(Mutex::new(report));
        legacy.reports().known.insert(id, Arc::clone(&report));
        if !has_ended {
            tracing::info!(id, origin, "legacy protocol batch resumed");
            let progress = Progress { id, queue: legacy.queue.clone(), origin, batch, report };
            let app = Arc::clone(app);
            tokio::spawn(async move { batch::run(&app, &progress).await });
        }
    }
}

/// Serves one client until either side ends the session.
pub(super) async fn converse<S>(
    app: &Arc<App>,
    legacy: &Legacy,
    stream: S,
    address: SocketAddr,
    certificate: Option<Fingerprint>,
) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut session = Session { app, legacy, stream, address, failures: 0, certificate: certificate.clone() };
    let Ok(_place) = legacy.clients.try_acquire() else {
        return session.send("overload - come back later").await;
    };
    let Some(_) = certificate else {
        return session.send(&Element::new("Clients_SSL_certificate_required").render()).await;
    };
    session.greet().await?;
    while let Some(request) = session.receive().await? {
        if session.answer(&request).await? {
            break;
        }
    }
    Ok(())
}

struct Session<'a, S> {
    app: &'a Arc<App>,
    legacy: &'a Legacy,
    stream: S,
    address: SocketAddr,
    failures: u32,
    certificate: Option<Fingerprint>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Session<'_, S> {
    fn is_paired(&self) -> bool {
        self.certificate.as_ref().is_some_and(|certificate| self.app.pins.find(certificate).is_some())
    }

    async fn send(&mut self, text: &str) -> io::Result<()> {
        let until = Instant::now() + SEND_WAIT;
        let late = || io::Error::new(io::ErrorKind::TimedOut, "the client takes no answer");
        timeout_at(until, self.stream.write_all(text.as_bytes())).await.map_err(|_| late())??;
        timeout_at(until, self.stream.flush()).await.map_err(|_| late())?
    }

    /// The server sends the first message. Unpaired clients get no information about the node.
    async fn greet(&mut self) -> io::Result<()> {
        let paired = self.is_paired();
        let cluster = match conf::on_disk(self.app).await {
            Ok(Some(conf)) => conf.cluster,
            Ok(None) | Err(_) => String::new(),
        };
        let mut hello = Element::new("ricci")
            .with("version", VERSION)
            .with("authenticated", paired.to_string())
            .with("hostname", &self.app.hostname)
            .with("clustername", &cluster)
            .with("clusteralias", &cluster);
        if paired {
            hello = hello.with("os", os_name()).with("xen_host", "false");
        }
        self.send(&hello.render()).await
    }

    /// Reads one complete document. `None` if the client disconnected or timed out.
    async fn receive(&mut self) -> io::Result<Option<Element>> {
        let until = Instant::now() + RECEIVE_WAIT;
        let limit = if self.is_paired() { REQUEST_BYTES_MAX } else { STRANGER_BYTES_MAX };
        let mut bytes = Vec::new();
        let mut piece = [0; PIECE];
        let mut ends = DocumentScanner::default();
        while bytes.len() <= limit {
            let mut stopping = self.app.stopping.clone();
            let read = tokio::select! {
                read = timeout_at(until, self.stream.read(&mut piece)) => read,
                _ = stopping.wait_for(|stopping| *stopping) => return Ok(None),
            };
            let count = match read {
                Err(_) => break,
                Ok(count) => count?,
            };
            if count == 0 {
                return Ok(None);
            }
            bytes.extend_from_slice(&piece[..count]);
            if ends.feed(&piece[..count]) {
                match xml::parse(&bytes) {
                    Some(document) => return Ok(Some(document)),
                    // The document is complete but invalid. More input cannot fix it.
                    None => break,
                }
            }
        }
        self.send(&Element::new("Timeout_reached_without_valid_XML_request").render()).await?;
        Ok(None)
    }

    /// Answers one request; true if that ended the session.
    async fn answer(&mut self, request: &Element) -> io::Result<bool> {
        if request.name != "ricci" {
            self.send(&Element::new("not_ricci_message").render()).await?;
            return Ok(true);
        }
        let (success, content, ends) = self.carry_out(request).await;
        // RHEL 6 clients read it from every reply, and abort if it is missing.
        let mut reply = Element::new("ricci")
            .with("version", VERSION)
            .with("success", (success as u8).to_string())
            .with("authenticated", self.is_paired().to_string());
        reply.children = content;
        if ends {
            reply = reply.holding(Element::new("bye"));
        }
        self.send(&reply.render()).await?;
        Ok(ends)
    }

    async fn carry_out(&mut self, request: &Element) -> (Success, Vec<Element>, bool) {
        let only = |success| (success, Vec::new(), false);
        match request.attribute("version") {
            None => return only(Success::VersionMissing),
            Some(VERSION) => {}
            Some(_) => return only(Success::VersionUnsupported),
        }
        let Some(function) = request.attribute("function") else { return only(Success::FunctionMissing) };
        if function == "authenticate" {
            return self.authenticate(request.attribute("password").unwrap_or_default()).await;
        }
        if function == "cluster_key" {
            return self.cluster_key(request.attribute("token").unwrap_or_default()).await;
        }
        // RHEL 6 accepted a reboot from any client.
        if !self.is_paired() {
            return only(Success::AuthenticationRequired);
        }
        match function {
            "unauthenticate" => self.unauthenticate().await,
            "list_modules" => {
                let modules = batch::MODULES.iter().map(|name| Element::new("module").with("name", *name));
                (Success::Ok, modules.collect(), false)
            }
            "process_batch" => self.process_batch(request).await,
            "batch_report" => self.report(request).await,
            "self_fence" | "force_reboot" => {
                let kind = management::wire::api::HostOperationKind::Reboot;
                match self.app.operations.begin(self.app, kind, false, &self.origin()).await {
                    Ok(()) => (Success::Ok, Vec::new(), true),
                    Err(_) => only(Success::InternalError),
                }
            }
            _ => only(Success::FunctionUnknown),
        }
    }

    fn origin(&self) -> String {
        format!("legacy client {}", self.address.ip())
    }

    async fn authenticate(&mut self, password: &str) -> (Success, Vec<Element>, bool) {
        let Some(certificate) = self.certificate.clone().filter(|_| !self.is_paired()) else {
            return (Success::Ok, Vec::new(), false);
        };
        let label = self.origin();
        let request = if is_token(password) {
            PairRequest::Token { token: password.to_owned(), label }
        } else {
            PairRequest::Password { password: password.to_owned(), label }
        };
        match pairing::pair(self.app, self.address.ip(), certificate, request).await {
            Ok(()) => (Success::Ok, Vec::new(), false),
            Err(error) if matches!(error.code(), ProblemCode::PairingRefused | ProblemCode::TooManyAttempts) => {
                self.failures += 1;
                (Success::AuthenticationFailed, Vec::new(), self.failures >= FAILURES_MAX)
            }
            Err(_) => (Success::InternalError, Vec::new(), false),
        }
    }

    /// Called by other nodes, which are not paired with this one.
    async fn cluster_key(&mut self, token: &str) -> (Success, Vec<Element>, bool) {
        let Some(certificate) = self.certificate.clone() else { return (Success::InternalError, Vec::new(), true) };
        match key::hand_over(self.app, certificate, token).await {
            Some(key) => (Success::Ok, vec![Element::new("key").with("value", key.key_base64)], true),
            None => (Success::AuthenticationFailed, Vec::new(), true),
        }
    }

    async fn unauthenticate(&mut self) -> (Success, Vec<Element>, bool) {
        let Some(certificate) = &self.certificate else { return (Success::InternalError, Vec::new(), false) };
        match self.app.pins.remove(certificate).await {
            Ok(_) => (Success::Ok, Vec::new(), false),
            Err(_) => (Success::InternalError, Vec::new(), false),
        }
    }

    async fn process_batch(&mut self, request: &Element) -> (Success, Vec<Element>, bool) {
        let Some(batch) = request.child("batch") else { return (Success::BatchMissing, Vec::new(), false) };
        let origin = self.origin();
        let batch = batch.clone();
        let queued = QueuedBatch { report: report::scheduled(&batch), origin: origin.clone(), batch: batch.clone() };
        let report = Arc::new(Mutex::new(queued.report.clone()));
        let (id, dropped) = self.legacy.place(&report);
        let queue = self.legacy.queue.clone();
        for old in dropped {
            queue.forget(old).await;
        }
        // Store the batch before acknowledging it.
        if let Err(error) = queue.add(id, &queued).await {
            tracing::error!(error = model::chain(&error), "batch rejected because it cannot be saved");
            self.legacy.reports().known.remove(&id);
            return (Success::InternalError, Vec::new(), false);
        }
        let app = Arc::clone(self.app);
        let progress = Progress { id, queue, origin, batch, report: Arc::clone(&report) };
        // Use a separate task, so that the batch continues if the client disconnects.
        let task = tokio::spawn(async move { batch::run(&app, &progress).await });
        if request.attribute("async") != Some("true") && task.await.is_err() {
            return (Success::InternalError, Vec::new(), false);
        }
        (Success::Ok, vec![self.take_report(id, &report).await], false)
    }

    /// The current report. A finished report is deleted once it is read.
    async fn take_report(&self, id: u64, report: &Mutex<Element>) -> Element {
        let mut told = report.lock().unwrap_or_else(PoisonError::into_inner).clone();
        told.attributes.insert(0, ("batch_id".to_owned(), id.to_string()));
        if report::has_ended(&told) {
            self.legacy.reports().known.remove(&id);
            self.legacy.queue.forget(id).await;
        }
        told
    }

    async fn report(&self, request: &Element) -> (Success, Vec<Element>, bool) {
        let wrong = (Success::BatchIdWrong, Vec::new(), false);
        let Some(id) = request.attribute("batch_id").and_then(|id| id.parse().ok()) else { return wrong };
        let known = self.legacy.reports().known.get(&id).cloned();
        match known {
            Some(report) => (Success::Ok, vec![self.take_report(id, &report).await], false),
            None => wrong,
        }
    }
}

/// Whether the text is a token from `ricci token` (`AAAA-BBBB-CCCC-DDDD`), which is accepted instead of a password.
fn is_token(text: &str) -> bool {
    let groups: Vec<&str> = text.split('-').collect();
    let is_group =
        |group: &&str| group.len() == 4 && group.chars().all(|c| c.is_ascii_digit() || c.is_ascii_uppercase());
    groups.len() == 4 && groups.iter().all(is_group)
}

/// `PRETTY_NAME` of the system.
fn os_name() -> String {
    let text = std::fs::read_to_string("/etc/os-release").unwrap_or_default();
    let name = text.lines().find_map(|line| line.strip_prefix("PRETTY_NAME="));
    name.map(|name| name.trim_matches('"').to_owned()).unwrap_or_else(|| "Linux".to_owned())
}

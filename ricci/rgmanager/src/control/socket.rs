//! The control socket: one line of JSON per request and response (`model::control_socket`), for the commands and for
//! ricci.
//!
//! Status and stream requests are served from the feed, without the driver, so `clustat` works while a fence agent
//! hangs. All other requests go to the driver as a [`Question`] with a reply channel, over one bounded queue. This
//! module decides only on permissions. Slow clients are disconnected, and no client blocks another.

use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use model::attributes::{AttributeChange, Attributes};
use model::control_socket::{FenceOperation, LINE_MAX_BYTES, PutConfResult, Reply, SocketRequest};
use model::ids::{ConfDigest, ConfVersion, NodeName, RequestId, ServiceName};
use model::placement::why::{Assumption, Explanation, Prediction};
use model::sentence::{Sentence, Text};
use model::status::legacy_texts::INVALID_REQUEST;
use model::status::{Answer, FenceAttempt, Outcome, Request, StreamPosition};
use model::survival::{Survival, SurvivalQuery};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::status_stream::{Batch, Feed};

/// Maximum concurrent connections. ricci holds a few, and each command briefly holds one.
const CONNECTIONS_MAX: usize = 256;
/// Maximum connections of non-root users, so that they cannot lock root out.
const CONNECTIONS_OF_USERS_MAX: usize = 64;
/// Maximum line length for read-only users. Status requests are short.
const LINE_OF_USERS_MAX_BYTES: usize = 4096;
/// Timeout from the first byte of a request to its end. A local client has no reason to pause.
const LINE_DEADLINE: Duration = Duration::from_secs(30);
/// Timeout for sending one response or item. A client that stalls for longer gets the full state when it reconnects.
const WRITE_DEADLINE: Duration = Duration::from_secs(10);
/// Timeout for the driver to accept or refuse. Its loop never blocks, so this expires only if it has exited or hangs.
const ANSWER_DEADLINE: Duration = Duration::from_secs(15);
/// Interval between checks that the driver still responds during a long request.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// An idle stream sends a keep-alive after this time.
const ALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// Pause after a failed accept, which means that descriptors have run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The failures that a test of synchronized files has found, or else what it has not checked, if that is known.
pub type FileTestResult = Result<Vec<Text>, Option<Text>>;

/// A request to the driver. Each gets one reply; a dropped reply means that the daemon is exiting.
#[derive(Debug)]
pub enum Question {
    Request {
        request: Request,
        reply: oneshot::Sender<Answer>,
    },
    /// Answered when the request finishes, or immediately if it already has.
    Await {
        id: RequestId,
        reply: oneshot::Sender<Outcome>,
    },
    Conf {
        reply: oneshot::Sender<Option<ConfInForce>>,
    },
    PutConf {
        text: String,
        origin: String,
        despite_agents: bool,
        reply: oneshot::Sender<PutConfResult>,
    },
    CheckConf {
        text: String,
        reply: oneshot::Sender<Vec<model::conf::Finding>>,
    },
    Explain {
        service: ServiceName,
        reply: oneshot::Sender<Option<Explanation>>,
    },
    /// The names of all services; `None` before this node is a member.
    Services {
        reply: oneshot::Sender<Option<Vec<ServiceName>>>,
    },
    Predict {
        assumption: Assumption,
        reply: oneshot::Sender<Prediction>,
    },
    Try {
        reply: oneshot::Sender<bool>,
    },
    TestFiles {
        service: ServiceName,
        reply: oneshot::Sender<FileTestResult>,
    },
    Survival {
        query: SurvivalQuery,
        reply: oneshot::Sender<Survival>,
    },
    FailService {
        service: ServiceName,
        origin: String,
        reply: oneshot::Sender<Answer>,
    },
    FenceNode {
        node: NodeName,
        operation: FenceOperation,
        reply: oneshot::Sender<Result<Vec<FenceAttempt>, String>>,
    },
    /// Answered with the reason if the node runs.
    VerifyOff {
        agent: String,
        arguments: Vec<(String, String)>,
        reply: oneshot::Sender<Option<Sentence>>,
    },
    DeviceQueried {
        agent: String,
        arguments: Vec<(String, String)>,
        has_answered: bool,
        reply: oneshot::Sender<()>,
    },
    Attributes {
        reply: oneshot::Sender<Attributes>,
    },
    SetAttribute {
        change: AttributeChange,
        reply: oneshot::Sender<Result<(), Sentence>>,
    },
    /// Answered at once.
    StopCluster {
        powers_off: bool,
        reply: oneshot::Sender<()>,
    },
    /// Answered when nothing runs here any more and the node has left the group.
    Leave {
        reply: oneshot::Sender<()>,
    },
}

/// The active cluster.conf.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfInForce {
    pub version: ConfVersion,
    pub digest: ConfDigest,
    pub text: String,
}

/// Binds the socket. Replaces a stale socket of a killed daemon, but not one that is still in use.
pub fn bind(path: &Path) -> io::Result<UnixListener> {
    if std::os::unix::net::UnixStream::connect(path).is_ok() {
        let text = format!("another rgmanager is already running on {}", path.display());
        return Err(io::Error::new(io::ErrorKind::AddrInUse, text));
    }
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory)?;
    }
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = UnixListener::bind(path)?;
    // All users may read the status, as with clustat in RHEL 6. Changes require root, which is checked below.
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o666))?;
    Ok(listener)
}

/// Serves until `stop`. Pending responses are still sent.
pub async fn serve(listener: UnixListener, feed: Feed, questions: mpsc::Sender<Question>, stop: CancellationToken) {
    let house = Arc::new(ControlState {
        feed,
        questions,
        stop: stop.clone(),
        all: AtomicUsize::new(0),
        users: AtomicUsize::new(0),
    });
    let mut clients = JoinSet::new();
    loop {
        let taken = tokio::select! {
            () = stop.cancelled() => break,
            Some(_) = clients.join_next() => continue,
            taken = listener.accept() => taken,
        };
        match taken {
            Ok((stream, _)) => {
                clients.spawn(Arc::clone(&house).serve_client(stream));
            }
            Err(error) => {
                tracing::warn!("control socket: cannot accept a connection: {error}");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
    // Allow time to send the final responses, which confirm that the node has left.
    let all_gone = async { while clients.join_next().await.is_some() {} };
    if tokio::time::timeout(Duration::from_secs(1), all_gone).await.is_err() {
        clients.shutdown().await;
    }
}

struct ControlState {
    feed: Feed,
    questions: mpsc::Sender<Question>,
    stop: CancellationToken,
    all: AtomicUsize,
    users: AtomicUsize,
}

/// A connection slot, released on drop.
struct ConnectionSlot<'a> {
    counters: Vec<&'a AtomicUsize>,
}

impl<'a> ConnectionSlot<'a> {
    fn take(counters: Vec<(&'a AtomicUsize, usize)>) -> Option<Self> {
        let mut full = false;
        for (counter, max) in &counters {
            full |= counter.fetch_add(1, Ordering::Relaxed) >= *max;
        }
        // If the limit is exceeded, dropping the slot restores the counters.
        let place = Self { counters: counters.into_iter().map(|(counter, _)| counter).collect() };
        (!full).then_some(place)
    }
}

impl Drop for ConnectionSlot<'_> {
    fn drop(&mut self) {
        for counter in &self.counters {
            counter.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// Why a connection ends.
#[derive(Debug, thiserror::Error)]
enum DisconnectReason {
    #[error("closed by the client")]
    Closed,
    #[error("request longer than {0} bytes")]
    TooLong(usize),
    #[error("too slow")]
    TooSlow,
    #[error("connection lost")]
    Broken(#[from] io::Error),
}

struct Client {
    reader: BufReader<OwnedReadHalf>,
    writer: OwnedWriteHalf,
    may_change: bool,
}

impl ControlState {
    async fn serve_client(self: Arc<Self>, stream: UnixStream) {
        let may_change = stream.peer_cred().is_ok_and(|peer| may_change(peer.uid()));
        let (reader, writer) = stream.into_split();
        let mut client = Client { reader: BufReader::new(reader), writer, may_change };
        let mut limits = vec![(&self.all, CONNECTIONS_MAX)];
        if !may_change {
            limits.push((&self.users, CONNECTIONS_OF_USERS_MAX));
        }
        let ended = match ConnectionSlot::take(limits) {
            Some(_place) => self.converse(&mut client).await,
            None => {
                let text = "too many connections to rgmanager; try again in a moment".to_owned();
                client.say(&Reply::Error { text }).await
            }
        };
        match ended {
            Ok(()) | Err(DisconnectReason::Closed) => {}
            Err(DisconnectReason::TooLong(_)) => {
                let text = format!("{}; closing the connection", DisconnectReason::TooLong(client.line_max()));
                // The client may have disconnected.
                let _ = client.say(&Reply::Error { text }).await;
            }
            Err(end) => tracing::debug!("control socket: {end}"),
        }
    }

    async fn converse(&self, client: &mut Client) -> Result<(), DisconnectReason> {
        loop {
            let line = tokio::select! {
                line = client.read_line() => line?,
                () = self.stop.cancelled() => return Ok(()),
            };
            let ask = match serde_json::from_slice::<SocketRequest>(&line) {
                Ok(ask) => ask,
                Err(error) => {
                    client.say(&Reply::Error { text: format!("{}: {error}", INVALID_REQUEST) }).await?;
                    continue;
                }
            };
            if !client.may_change && needs_root(&ask) {
                client.say(&Reply::PermissionDenied).await?;
                continue;
            }
            if let SocketRequest::Watch { since } = &ask {
                return self.stream(client, since.as_ref()).await;
            }
            if ask == SocketRequest::Status {
                let answer = self.feed.status_answer().map_err(io::Error::from)?;
                client.write(&answer).await?;
                continue;
            }
            let reply = self.answer(client, ask).await?;
            client.say(&reply).await?;
        }
    }

    async fn answer(&self, client: &mut Client, ask: SocketRequest) -> Result<Reply, DisconnectReason> {
        let soon = Some(ANSWER_DEADLINE);
        let late = None;
        match ask {
            SocketRequest::Status | SocketRequest::Watch { .. } => unreachable!("answered by the feed"),
            SocketRequest::Request { request } => {
                let answer = self.ask(client, soon, |reply| Question::Request { request, reply }).await?;
                Ok(or_ended(answer.map(|answer| Reply::Answer { answer })))
            }
            SocketRequest::Await { id } => {
                let outcome = self.ask(client, late, |reply| Question::Await { id, reply }).await?;
                Ok(or_ended(outcome.map(|outcome| Reply::Outcome { outcome })))
            }
            SocketRequest::Conf => Ok(match self.ask(client, soon, |reply| Question::Conf { reply }).await? {
                Some(Some(ConfInForce { version, digest, text })) => Reply::Conf { version, digest, text },
                Some(None) => Reply::Error { text: "this node has not received the active configuration yet".into() },
                None => or_ended(None),
            }),
            SocketRequest::PutConf { text, origin, despite_agents } => {
                let question = |reply| Question::PutConf { text, origin, despite_agents, reply };
                // Agents and the disks of all members have to respond first, which can take any amount of time.
                let result = tokio::select! {
                    result = self.ask(client, late, question) => result?,
                    () = self.driver_is_stuck() => None,
                };
                Ok(or_ended(result.map(|result| Reply::PutConf { result })))
            }
            SocketRequest::CheckConf { text } => {
                let findings = tokio::select! {
                    findings = self.ask(client, late, |reply| Question::CheckConf { text, reply }) => findings?,
                    () = self.driver_is_stuck() => None,
                };
                Ok(or_ended(findings.map(|findings| Reply::Findings { findings })))
            }
            SocketRequest::Explain { service } => {
                let asked = service.clone();
                let explained = self.ask(client, soon, |reply| Question::Explain { service, reply }).await?;
                Ok(match explained {
                    Some(Some(explanation)) => Reply::Explanation { explanation: Box::new(explanation) },
                    Some(None) => {
                        Reply::Error { text: format!("{asked} does not exist, or this node is not a member yet") }
                    }
                    None => or_ended(None),
                })
            }
            SocketRequest::ExplainNode { node } => Ok(match self.explain_node(client, &node).await? {
                Some(Some(explanations)) => Reply::Explanations { explanations },
                Some(None) => Reply::Error { text: "this node is not a member yet".into() },
                None => or_ended(None),
            }),
            SocketRequest::Predict { assumption } => {
                let predicted = self.ask(client, soon, |reply| Question::Predict { assumption, reply }).await?;
                Ok(or_ended(predicted.map(|prediction| Reply::Prediction { prediction: Box::new(prediction) })))
            }
            SocketRequest::Survival { query } => {
                let found = self.ask(client, soon, |reply| Question::Survival { query, reply }).await?;
                Ok(or_ended(found.map(|survival| Reply::Survival { survival: Box::new(survival) })))
            }
            SocketRequest::FailService { service, origin } => {
                let answer = self.ask(client, soon, |reply| Question::FailService { service, origin, reply }).await?;
                Ok(or_ended(answer.map(|answer| Reply::Answer { answer })))
            }
            SocketRequest::FenceNode { node, operation } => {
                let result = self.ask(client, late, |reply| Question::FenceNode { node, operation, reply }).await?;
                Ok(match result {
                    Some(Ok(attempts)) => Reply::Fence { attempts },
                    Some(Err(text)) => Reply::Error { text },
                    None => or_ended(None),
                })
            }
            SocketRequest::VerifyOff { agent, arguments } => {
                let why = self.ask(client, late, |reply| Question::VerifyOff { agent, arguments, reply }).await?;
                Ok(why.flatten().map_or(Reply::Done, |why| Reply::Disproved { text: why.text() }))
            }
            SocketRequest::DeviceQueried { agent, arguments, has_answered } => {
                let question = |reply| Question::DeviceQueried { agent, arguments, has_answered, reply };
                Ok(or_ended(self.ask(client, late, question).await?.map(|()| Reply::Done)))
            }
            SocketRequest::Try => Ok(match self.ask(client, late, |reply| Question::Try { reply }).await? {
                Some(false) => {
                    Reply::Error { text: "some checks have not finished yet; their last results are shown".into() }
                }
                ended => or_ended(ended.map(|_| Reply::Done)),
            }),
            SocketRequest::TestFiles { service } => {
                Ok(match self.ask(client, late, |reply| Question::TestFiles { service, reply }).await? {
                    Some(Err(Some(omission))) => Reply::Error { text: omission.to_string() },
                    result => Reply::Failures { failures: result.and_then(Result::ok) },
                })
            }
            SocketRequest::Attributes => {
                let all = self.ask(client, soon, |reply| Question::Attributes { reply }).await?;
                Ok(or_ended(all.map(|all| Reply::Attributes { attributes: Box::new(all) })))
            }
            SocketRequest::SetAttribute { change } => {
                let result = self.ask(client, soon, |reply| Question::SetAttribute { change, reply }).await?;
                Ok(or_ended(result.map(|it| it.map_or_else(|why| Reply::Error { text: why.text() }, |()| Reply::Done))))
            }
            SocketRequest::StopCluster { powers_off } => {
                let begun = self.ask(client, soon, |reply| Question::StopCluster { powers_off, reply }).await?;
                Ok(or_ended(begun.map(|()| Reply::Done)))
            }
            SocketRequest::Leave => {
                let left = self.ask(client, late, |reply| Question::Leave { reply }).await?;
                // The daemon exits after leaving, so a lost reply also means that it has left.
                Ok(left.map_or(Reply::Done, |()| Reply::Done))
            }
        }
    }

    /// Queries one service at a time. A single query for all would stall the loop in a large cluster.
    async fn explain_node(
        &self,
        client: &mut Client,
        node: &NodeName,
    ) -> Result<Option<Option<Vec<Explanation>>>, DisconnectReason> {
        let soon = Some(ANSWER_DEADLINE);
        let services = match self.ask(client, soon, |reply| Question::Services { reply }).await? {
            Some(Some(services)) => services,
            Some(None) => return Ok(Some(None)),
            None => return Ok(None),
        };
        let mut explanations = Vec::with_capacity(services.len());
        for service in services {
            match self.ask(client, soon, |reply| Question::Explain { service, reply }).await? {
                Some(Some(mut explanation)) => {
                    explanation.nodes.retain(|one| one.node == *node);
                    explanations.push(explanation);
                }
                // Removed meanwhile.
                Some(None) => {}
                None => return Ok(None),
            }
        }
        Ok(Some(Some(explanations)))
    }

    /// Sends a request to the driver; `None` if there is no reply. Returns early if the client disconnects.
    async fn ask<T>(
        &self,
        client: &mut Client,
        deadline: Option<Duration>,
        question: impl FnOnce(oneshot::Sender<T>) -> Question,
    ) -> Result<Option<T>, DisconnectReason> {
        let (reply, answer) = oneshot::channel();
        let question = question(reply);
        let asked = async {
            self.questions.send(question).await.ok()?;
            answer.await.ok()
        };
        let bounded = async {
            match deadline {
                Some(deadline) => tokio::time::timeout(deadline, asked).await.unwrap_or(None),
                None => asked.await,
            }
        };
        tokio::select! {
            biased;
            answer = bounded => Ok(answer),
            end = client.closed() => Err(end),
        }
    }

    /// Returns when the driver fails to answer a query that it serves from memory.
    async fn driver_is_stuck(&self) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let (reply, answer) = oneshot::channel();
            let asked = async {
                self.questions.send(Question::Services { reply }).await.ok()?;
                answer.await.ok()
            };
            if !matches!(tokio::time::timeout(ANSWER_DEADLINE, asked).await, Ok(Some(_))) {
                return;
            }
        }
    }

    async fn stream(&self, client: &mut Client, since: Option<&StreamPosition>) -> Result<(), DisconnectReason> {
        let mut newest = self.feed.follow();
        let mut batch = self.feed.resume(since);
        loop {
            let Batch { items, sequence } = batch;
            for item in &items {
                client.write(format!("{{\"reply\":\"stream\",\"stream\":{item}}}\n").as_bytes()).await?;
            }
            // Fails only if the feed is dropped, and the server itself holds the feed.
            let newer = async { newest.wait_for(|newest| *newest > sequence).await.is_ok() };
            let silent = tokio::select! {
                () = self.stop.cancelled() => return Ok(()),
                end = client.closed() => return Err(end),
                _ = newer => false,
                () = tokio::time::sleep(ALIVE_INTERVAL) => true,
            };
            if silent {
                client.say(&Reply::Stream { stream: self.feed.alive(sequence) }).await?;
            }
            batch = self.feed.after(sequence);
        }
    }
}

fn or_ended(reply: Option<Reply>) -> Reply {
    reply.unwrap_or_else(|| Reply::Error {
        text: "rgmanager is stopping or not responding; see its log, then try again".into(),
    })
}

/// Root, and the user that the daemon runs as (in tests).
fn may_change(uid: u32) -> bool {
    uid == 0 || uid == rustix::process::geteuid().as_raw()
}

/// Whether a request changes something or shows secrets (cluster.conf holds fence device passwords).
fn needs_root(ask: &SocketRequest) -> bool {
    match ask {
        SocketRequest::Status
        | SocketRequest::Watch { .. }
        | SocketRequest::Await { .. }
        | SocketRequest::Explain { .. } => false,
        // Predictions and explanations for all services change nothing, but they put load on the loop.
        SocketRequest::Predict { .. }
        | SocketRequest::Survival { .. }
        | SocketRequest::FailService { .. }
        | SocketRequest::ExplainNode { .. }
        | SocketRequest::Request { .. }
        | SocketRequest::Conf
        | SocketRequest::Try
        | SocketRequest::TestFiles { .. }
        | SocketRequest::Attributes
        | SocketRequest::SetAttribute { .. }
        | SocketRequest::PutConf { .. }
        | SocketRequest::CheckConf { .. }
        | SocketRequest::FenceNode { .. }
        | SocketRequest::VerifyOff { .. }
        | SocketRequest::DeviceQueried { .. }
        | SocketRequest::StopCluster { .. }
        | SocketRequest::Leave => true,
    }
}

impl Client {
    fn line_max(&self) -> usize {
        if self.may_change { LINE_MAX_BYTES } else { LINE_OF_USERS_MAX_BYTES }
    }

    /// Reads one line without its newline. Waits indefinitely for the first byte.
    async fn read_line(&mut self) -> Result<Vec<u8>, DisconnectReason> {
        if self.reader.fill_buf().await?.is_empty() {
            return Err(DisconnectReason::Closed);
        }
        tokio::time::timeout(LINE_DEADLINE, self.read_rest()).await.unwrap_or(Err(DisconnectReason::TooSlow))
    }

    async fn read_rest(&mut self) -> Result<Vec<u8>, DisconnectReason> {
        let max = self.line_max();
        let mut line = Vec::new();
        loop {
            let there = self.reader.fill_buf().await?;
            if there.is_empty() {
                return Err(DisconnectReason::Closed);
            }
            let end = there.iter().position(|byte| *byte == b'\n');
            let count = end.unwrap_or(there.len());
            if line.len() + count > max {
                return Err(DisconnectReason::TooLong(max));
            }
            line.extend_from_slice(&there[..count]);
            self.reader.consume(count + usize::from(end.is_some()));
            if end.is_some() {
                return Ok(line);
            }
        }
    }

    /// Resolves when the client disconnects. A client that has already sent its next request counts as connected.
    async fn closed(&mut self) -> DisconnectReason {
        match self.reader.fill_buf().await {
            Ok([]) => DisconnectReason::Closed,
            Ok(_) => std::future::pending().await,
            Err(error) => DisconnectReason::Broken(error),
        }
    }

    async fn say(&mut self, reply: &Reply) -> Result<(), DisconnectReason> {
        let mut line = serde_json::to_vec(reply).map_err(io::Error::from)?;
        line.push(b'\n');
        self.write(&line).await
    }

    async fn write(&mut self, line: &[u8]) -> Result<(), DisconnectReason> {
        match tokio::time::timeout(WRITE_DEADLINE, self.writer.write_all(line)).await {
            Ok(written) => Ok(written?),
            Err(_) => Err(DisconnectReason::TooSlow),
        }
    }
}

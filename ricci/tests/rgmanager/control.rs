//! The control socket over a real socket, with a fake driver that responds to requests.

use std::path::PathBuf;
use std::time::Duration;

use model::control_socket::{PutConfResult, Reply, SocketRequest};
use model::ids::{ConfDigest, ConfVersion, NodeId, RequestId, ServiceName, Time};
use model::placement::why::{Explanation, NodeEligibility, NodeExplanation};
use model::rhel6_text::ServiceState;
use model::status::{
    Answer, ClusterStatus, Command, Fact, FactKind, FactSeverity, Phase, Quorum, Reason, Request, StreamItem,
    StreamPosition, Subject,
};
use rgmanager::control::socket::{self, ConfInForce, Question};
use rgmanager::control::status_stream::Feed;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

struct Stage {
    _directory: tempfile::TempDir,
    socket: PathBuf,
    feed: Feed,
    questions: mpsc::Receiver<Question>,
    stop: CancellationToken,
    server: JoinHandle<()>,
}

impl Stage {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("run/rgmanager.sk");
        let listener = socket::bind(&socket).unwrap();
        let feed = Feed::new("life".into(), status());
        let (ask, questions) = mpsc::channel(8);
        let stop = CancellationToken::new();
        let server = tokio::spawn(socket::serve(listener, feed.clone(), ask, stop.clone()));
        Self { _directory: directory, socket, feed, questions, stop, server }
    }

    async fn client(&self) -> Client {
        Client { stream: BufReader::new(UnixStream::connect(&self.socket).await.unwrap()) }
    }

    fn happen(&self, text: &str) {
        let (subject, severity, kind) = (Subject::Cluster, FactSeverity::Info, FactKind::ClusterFormed);
        self.feed.tell(Fact { at: Time(1), subject, severity, kind, text: text.into(), reason: None, detail: None });
        self.feed.publish(status());
    }
}

struct Client {
    stream: BufReader<UnixStream>,
}

impl Client {
    async fn send(&mut self, ask: &SocketRequest) {
        self.send_line(&serde_json::to_string(ask).unwrap()).await;
    }

    async fn send_line(&mut self, line: &str) {
        self.stream.write_all(format!("{line}\n").as_bytes()).await.unwrap();
    }

    async fn reply(&mut self) -> Reply {
        let mut line = String::new();
        let read = tokio::time::timeout(Duration::from_secs(120), self.stream.read_line(&mut line)).await;
        assert!(read.expect("no reply").unwrap() > 0, "closed");
        serde_json::from_str(&line).unwrap()
    }

    async fn item(&mut self) -> StreamItem {
        match self.reply().await {
            Reply::Stream { stream } => stream,
            other => panic!("not an item: {other:?}"),
        }
    }
}

fn status() -> ClusterStatus {
    ClusterStatus {
        cluster: "c".into(),
        at: Time(1),
        local: NodeId(1),
        phase: Phase::Member,
        conf: None,
        quorum: Quorum::default(),
        coordinator: None,
        locked: false,
        nodes: Vec::new(),
        services: Vec::new(),
        protocol: None,
        voter: None,
        waits_for_fencing_of: Vec::new(),
        evidence: None,
    }
}

fn texts(item: &StreamItem) -> (u64, Vec<String>) {
    let (StreamItem::Whole { position, facts, .. } | StreamItem::Change { position, facts, .. }) = item else {
        panic!("no facts in {item:?}");
    };
    (position.sequence, facts.iter().map(|fact| fact.text.to_string()).collect())
}

#[tokio::test]
async fn status_is_served_while_the_driver_hangs() {
    let stage = Stage::new();
    let mut busy = stage.client().await;
    busy.send(&SocketRequest::Await { id: RequestId::from("1") }).await;
    let mut client = stage.client().await;
    client.send(&SocketRequest::Status).await;
    assert!(matches!(client.reply().await, Reply::Status { status } if status.cluster == "c"));
}

#[tokio::test]
async fn a_request_reaches_the_driver_and_its_answer_the_client() {
    let mut stage = Stage::new();
    let mut client = stage.client().await;
    let request = Request { id: RequestId::from("1"), command: Command::Lock, origin: "root@n1".into() };
    client.send(&SocketRequest::Request { request: request.clone() }).await;
    let Some(Question::Request { request: asked, reply }) = stage.questions.recv().await else { panic!() };
    assert_eq!(asked, request);
    reply.send(Answer::Accepted).unwrap();
    assert_eq!(client.reply().await, Reply::Answer { answer: Answer::Accepted });
    client.send(&SocketRequest::Conf).await;
    let Some(Question::Conf { reply }) = stage.questions.recv().await else { panic!() };
    let (version, digest) = (ConfVersion(3), ConfDigest::from("d"));
    reply.send(Some(ConfInForce { version, digest: digest.clone(), text: "<x/>".into() })).unwrap();
    assert_eq!(client.reply().await, Reply::Conf { version, digest, text: "<x/>".into() });
}

fn new_conf() -> SocketRequest {
    SocketRequest::PutConf { text: "<cluster/>".into(), origin: "root@n1".into(), despite_agents: false }
}

#[tokio::test]
async fn configuration_change_may_take_long_while_the_driver_responds() {
    let mut stage = Stage::new();
    let mut client = stage.client().await;
    client.send(&new_conf()).await;
    let Some(Question::PutConf { reply: changed, .. }) = stage.questions.recv().await else { panic!() };
    // Longer than the driver may take for any other request.
    for _ in 0..4 {
        let Some(Question::Services { reply }) = stage.questions.recv().await else { panic!() };
        reply.send(None).unwrap();
    }
    let result = PutConfResult::Refused { findings: Vec::new() };
    changed.send(result.clone()).unwrap();
    assert_eq!(client.reply().await, Reply::PutConf { result });
}

#[tokio::test]
async fn configuration_change_fails_when_the_driver_no_longer_responds() {
    let mut stage = Stage::new();
    let mut client = stage.client().await;
    client.send(&new_conf()).await;
    let Some(Question::PutConf { reply: _open, .. }) = stage.questions.recv().await else { panic!() };
    let Some(Question::Services { reply }) = stage.questions.recv().await else { panic!() };
    drop(reply);
    let answer = client.reply().await;
    assert!(matches!(&answer, Reply::Error { text } if text.contains("not responding")), "{answer:?}");
}

#[tokio::test]
async fn a_node_is_explained_service_by_service_and_no_other_node_with_it() {
    let mut stage = Stage::new();
    let mut client = stage.client().await;
    client.send(&SocketRequest::ExplainNode { node: "n2".into() }).await;
    let Some(Question::Services { reply }) = stage.questions.recv().await else { panic!() };
    reply.send(Some(vec![ServiceName::parse("web"), ServiceName::parse("gone")])).unwrap();
    let Some(Question::Explain { service, reply }) = stage.questions.recv().await else { panic!() };
    assert_eq!(service.as_str(), "service:web");
    let on = |node: &str| NodeExplanation {
        node: node.into(),
        verdict: NodeEligibility::MayNot,
        tests: Vec::new(),
        targets: None,
    };
    let explanation = Explanation {
        target_moves: None,
        next_attempt_s: None,
        waits_for: None,
        service,
        state: ServiceState::Stopped,
        owner: None,
        reason: Reason::Autostart,
        tests: Vec::new(),
        nodes: vec![on("n1"), on("n2")],
    };
    reply.send(Some(explanation.clone())).unwrap();
    let Some(Question::Explain { reply, .. }) = stage.questions.recv().await else { panic!() };
    reply.send(None).unwrap();
    let explanations = vec![Explanation { nodes: vec![on("n2")], ..explanation }];
    assert_eq!(client.reply().await, Reply::Explanations { explanations });
}

#[tokio::test]
async fn node_that_has_not_joined_reports_it_instead_of_an_empty_service_list() {
    let mut stage = Stage::new();
    let mut client = stage.client().await;
    client.send(&SocketRequest::ExplainNode { node: "n2".into() }).await;
    let Some(Question::Services { reply }) = stage.questions.recv().await else { panic!() };
    reply.send(None).unwrap();
    let said = client.reply().await;
    assert!(matches!(&said, Reply::Error { text } if text.contains("not a member yet")), "{said:?}");
}

#[tokio::test]
async fn invalid_request_gets_an_error_and_the_next_is_served() {
    let stage = Stage::new();
    let mut client = stage.client().await;
    for garbage in ["{}", "\u{1}\u{2}", "[1,2", "{\"ask\":\"format-disk\"}"] {
        client.send_line(garbage).await;
        assert!(matches!(client.reply().await, Reply::Error { .. }), "{garbage}");
    }
    client.send(&SocketRequest::Status).await;
    assert!(matches!(client.reply().await, Reply::Status { .. }));
}

#[tokio::test]
async fn unterminated_line_is_cut_off_at_the_limit() {
    let stage = Stage::new();
    let mut client = stage.client().await;
    let block = vec![b'x'; 1 << 20];
    let mut sent = 0;
    // Ends when the server has stopped reading and closed.
    while client.stream.write_all(&block).await.is_ok() {
        sent += block.len();
        assert!(sent <= 64 << 20, "the server reads for ever");
    }
    let mut other = stage.client().await;
    other.send(&SocketRequest::Status).await;
    assert!(matches!(other.reply().await, Reply::Status { .. }));
}

#[tokio::test]
async fn stream_sends_full_state_and_then_changes() {
    let stage = Stage::new();
    stage.happen("before");
    let mut client = stage.client().await;
    client.send(&SocketRequest::Watch { since: None }).await;
    let first = client.item().await;
    assert!(matches!(first, StreamItem::Whole { .. }));
    assert_eq!(texts(&first), (1, vec!["before".into()]));
    stage.happen("after");
    assert_eq!(texts(&client.item().await), (2, vec!["after".into()]));
}

#[tokio::test]
async fn resumed_stream_has_no_gaps_or_duplicates() {
    let stage = Stage::new();
    let mut client = stage.client().await;
    client.send(&SocketRequest::Watch { since: None }).await;
    client.item().await;
    stage.happen("one");
    let (sequence, _) = texts(&client.item().await);
    drop(client);
    stage.happen("two");
    stage.happen("three");
    let mut again = stage.client().await;
    again.send(&SocketRequest::Watch { since: Some(StreamPosition { stream: "life".into(), sequence }) }).await;
    assert_eq!(texts(&again.item().await).1, ["two"]);
    assert_eq!(texts(&again.item().await).1, ["three"]);
    let mut stranger = stage.client().await;
    stranger
        .send(&SocketRequest::Watch { since: Some(StreamPosition { stream: "another life".into(), sequence }) })
        .await;
    assert!(matches!(stranger.item().await, StreamItem::Whole { .. }));
}

#[tokio::test]
async fn idle_stream_sends_keep_alives() {
    let stage = Stage::new();
    let mut client = stage.client().await;
    client.send(&SocketRequest::Watch { since: None }).await;
    client.item().await;
    assert!(matches!(client.item().await, StreamItem::Alive { position } if position.sequence == 0));
}

#[tokio::test]
async fn stalled_reader_does_not_block_other_clients() {
    let stage = Stage::new();
    let mut slow = stage.client().await;
    slow.send(&SocketRequest::Watch { since: None }).await;
    let mut quick = stage.client().await;
    quick.send(&SocketRequest::Watch { since: None }).await;
    quick.item().await;
    let long = "x".repeat(10_000);
    for number in 0..3_000 {
        stage.happen(&long);
        if number % 100 == 0 {
            loop {
                let item = quick.item().await;
                if matches!(&item, StreamItem::Change { position, .. } | StreamItem::Whole { position, .. } if position.sequence > number)
                {
                    break;
                }
            }
        }
    }
    drop(slow);
}

#[tokio::test]
async fn client_that_disconnects_while_awaiting_an_outcome_is_dropped() {
    let mut stage = Stage::new();
    let mut client = stage.client().await;
    client.send(&SocketRequest::Await { id: RequestId::from("1") }).await;
    let Some(Question::Await { mut reply, .. }) = stage.questions.recv().await else { panic!() };
    drop(client);
    tokio::time::timeout(Duration::from_secs(120), reply.closed()).await.expect("the server still waits");
}

#[tokio::test]
async fn pending_request_is_answered_at_shutdown() {
    let mut stage = Stage::new();
    let mut client = stage.client().await;
    client.send(&SocketRequest::Leave).await;
    let Some(Question::Leave { reply }) = stage.questions.recv().await else { panic!() };
    reply.send(()).unwrap();
    stage.stop.cancel();
    assert_eq!(client.reply().await, Reply::Done);
    stage.server.await.unwrap();
    let mut rest = Vec::new();
    client.stream.read_to_end(&mut rest).await.unwrap();
    assert!(rest.is_empty());
}

#[tokio::test]
async fn stale_socket_is_replaced_but_socket_in_use_is_not() {
    let stage = Stage::new();
    assert_eq!(socket::bind(&stage.socket).unwrap_err().kind(), std::io::ErrorKind::AddrInUse);
    stage.stop.cancel();
    stage.server.await.unwrap();
    assert!(stage.socket.exists());
    socket::bind(&stage.socket).unwrap();
}

#[tokio::test]
async fn connection_over_the_limit_is_refused_with_a_message() {
    let stage = Stage::new();
    let mut clients = Vec::new();
    for _ in 0..256 {
        let mut client = stage.client().await;
        client.send(&SocketRequest::Status).await;
        client.reply().await;
        clients.push(client);
    }
    let mut one_more = stage.client().await;
    assert!(matches!(one_more.reply().await, Reply::Error { text } if text.contains("too many connections")));
    clients.pop();
    // A slot is free as soon as the server detects the disconnect.
    loop {
        let mut client = stage.client().await;
        client.send(&SocketRequest::Status).await;
        if matches!(client.reply().await, Reply::Status { .. }) {
            break;
        }
    }
}

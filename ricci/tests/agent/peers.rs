//! The routes for other nodes, called by a member and by a machine that only has the corosync key.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use commands::cluster::peer_client::{PeerClient, question};
use management::wire::api::path;
use model::conf::cluster::corosync;
use model::control_socket::Reply;
use model::ids::{BootId, NodeId};
use node::fingerprint::Fingerprint;
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::support::{FakeRgmanager, Manager, Node, empty_status};

const KEY: [u8; 128] = [7; 128];
const ASKED: &str = "127.0.0.3";
const MEMBER: &str = "127.0.0.2";
const FLOATING: &str = "127.0.0.100";
const ELSEWHERE: &str = "127.0.0.9";

fn configure(node: &Node, members: &[&str]) {
    let entry = |(id, name)| format!("<clusternode name='{name}' nodeid='{id}'/>");
    let nodes = String::from_iter((1..).zip(members).map(entry));
    let rm = format!("<rm><service name='web'><ip address='{FLOATING}'/></service></rm>");
    let conf = format!("<cluster name='alpha' config_version='1'><clusternodes>{nodes}</clusternodes>{rm}</cluster>");
    std::fs::write(node.conf_path(), conf).unwrap();
}

fn start(address: &str, port: u16) -> Node {
    let mut node = Node::prepare();
    std::fs::create_dir_all(node.path("etc/corosync")).unwrap();
    std::fs::write(node.path("etc/corosync/authkey"), KEY).unwrap();
    configure(&node, &[ASKED, MEMBER]);
    node.run_at(&format!("{address}:{port}"));
    node
}

/// The node that is asked. Its rgmanager reports both nodes as members.
fn start_asked() -> (Node, FakeRgmanager) {
    let node = start(ASKED, 0);
    let member = |(id, name)| {
        let fields = json!({
            "id": id, "name": name, "configured": true, "local": name == ASKED, "online": true, "member": "member",
            "attributes": { "site": "cellar" }
        });
        serde_json::from_value(fields).unwrap()
    };
    let mut status = empty_status();
    status.nodes = [(1, ASKED), (2, MEMBER)].map(member).into();
    let rgmanager = FakeRgmanager::listen(&node, move |_| vec![Reply::Status { status: Box::new(status.clone()) }]);
    (node, rgmanager)
}

enum Client {
    /// The client of the product, which writes its tickets below this folder. It calls from 127.0.0.1.
    WithTicket(PathBuf),
    /// Calls from this address without a ticket.
    From(&'static str),
}

impl Client {
    async fn post(&self, node: &Node, (topic, path): (&'static str, &str), mut body: Value) -> Value {
        body["proof"] = question(&KEY, topic, &Fingerprint::from_hex(&node.fingerprint)).into();
        let address = format!("{ASKED}:{}", node.port);
        let response = match self {
            Self::WithTicket(run_dir) => {
                let peer = PeerClient::connect(address.parse().unwrap(), topic).await.unwrap();
                peer.send(peer.post(path).json(&body), run_dir).await
            }
            Self::From(source) => {
                let tls = Manager::without_certificate().tls_config(node);
                let builder = reqwest::Client::builder().tls_backend_preconfigured(tls).no_proxy();
                let http = builder.local_address(source.parse::<IpAddr>().unwrap()).build().unwrap();
                http.post(format!("https://{address}{path}")).json(&body).send().await
            }
        };
        response.unwrap().json().await.unwrap()
    }

    /// What it gets when it claims to be the member.
    async fn gets(&self, node: &Node) -> String {
        let offer = json!({ "from": MEMBER, "service": "service:web", "question": { "offer": { "known": null } } });
        let files = self.post(node, ("files", calls::PEER_FILES.spec.path), offer).await;
        let period = json!({ "period": { "since_us": 0, "until_us": 1 } });
        let bundle = self.post(node, ("bundle", path::PEER_BUNDLE), period).await;
        let facts = self.post(node, ("diagnosis", path::PEER_FACTS), json!({})).await;
        // A deleted node can find out that it is deleted.
        assert!(facts["facts"]["conf"]["state"].is_string(), "{facts}");
        let has_all_facts = facts.to_string().contains("cellar");
        assert_eq!(facts["facts"]["is_partial"] == true, !has_all_facts, "{facts}");
        let all =
            [("files", files["Ok"].is_object()), ("bundle", bundle["part"].is_object()), ("facts", has_all_facts)];
        Vec::from_iter(all.iter().filter(|(_, is_given)| *is_given).map(|(name, _)| *name)).join(" ")
    }
}

#[tokio::test]
async fn key_alone_gives_nothing_at_any_address() {
    let (asked, _rgmanager) = start_asked();
    let member = start(MEMBER, asked.port);
    for source in [ELSEWHERE, FLOATING, MEMBER, ASKED] {
        assert_eq!(Client::From(source).gets(&asked).await, "", "{source}");
    }
    assert_eq!(Client::WithTicket(member.path("of-a-user")).gets(&asked).await, "");
}

#[tokio::test]
async fn member_is_served_at_any_address_until_it_is_deleted() {
    let (asked, _rgmanager) = start_asked();
    let member = start(MEMBER, asked.port);
    let client = Client::WithTicket(member.path("run"));
    assert_eq!(client.gets(&asked).await, "files bundle facts");
    assert_eq!(std::fs::read_dir(member.path("run/peer-calls")).unwrap().count(), 0);

    // The status of rgmanager is still the former one.
    configure(&asked, &[ASKED]);
    assert_eq!(client.gets(&asked).await, "");
}

#[tokio::test]
async fn node_without_ricci_gets_the_bundle_and_the_facts_at_its_address() {
    let (asked, _rgmanager) = start_asked();
    assert_eq!(Client::From(MEMBER).gets(&asked).await, "bundle facts");
    assert_eq!(Client::From(ELSEWHERE).gets(&asked).await, "");

    let generated = format!("{}\nname: {MEMBER}\n", corosync::MADE);
    std::fs::write(asked.path("etc/corosync/corosync.conf"), generated).unwrap();
    std::fs::remove_file(asked.conf_path()).unwrap();
    assert_eq!(Client::From(MEMBER).gets(&asked).await, "bundle facts");
}

/// It looks like a ricci, and answers every question with the status 401.
async fn serve_without_key(listener: tokio::net::TcpListener, alive: String) {
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = rcgen::CertificateParams::default().self_signed(&key).unwrap().der().clone();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    let config = config.with_no_client_auth().with_single_cert(vec![certificate], key.into()).unwrap();
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
    loop {
        let mut stream = acceptor.accept(listener.accept().await.unwrap().0).await.unwrap();
        let is_get = stream.read_u8().await.unwrap() == b'G';
        let (status, body) = if is_get { ("200 OK", alive.as_str()) } else { ("401 Unauthorized", "") };
        let response =
            format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        stream.write_all(response.as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
        tokio::spawn(async move { stream.read_to_end(&mut Vec::new()).await });
    }
}

#[tokio::test]
async fn refusal_at_the_address_of_a_node_confirms_no_call() {
    let (asked, _rgmanager) = start_asked();
    let other = Node::start();
    let alive = Manager::new().json(&other, path::ALIVE).await.to_string();
    let listener = tokio::net::TcpListener::bind((MEMBER, asked.port)).await.unwrap();
    tokio::spawn(serve_without_key(listener, alive));
    for source in [MEMBER, FLOATING, ELSEWHERE] {
        assert_eq!(Client::From(source).gets(&asked).await, "", "{source}");
    }
}

/// Asks a ricci as its own rgmanager does.
async fn confirms_clean_leave(asking: &Node, id: u32) -> bool {
    let socket = node::ricci_sockets::for_clean_leaves(&asking.path("rgmanager.sk"));
    let connect = async {
        loop {
            match tokio::net::UnixStream::connect(&socket).await {
                Ok(stream) => return stream,
                Err(_) => tokio::time::sleep(std::time::Duration::from_millis(20)).await,
            }
        }
    };
    let mut stream = tokio::time::timeout(std::time::Duration::from_secs(30), connect).await.unwrap();
    stream.write_all(json!([id, ASKED]).to_string().as_bytes()).await.unwrap();
    stream.shutdown().await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer.parse().unwrap()
}

#[tokio::test]
async fn clean_leave_counts_only_for_its_node_its_boot_and_its_key_and_not_beside_a_daemon() {
    let mut asked = start(ASKED, 0);
    let member = start(MEMBER, asked.port);
    let socket = asked.path("rgmanager.sk");
    let record = |boot: &str| node::clean_leave::write(&socket, NodeId(1), BootId(boot.into())).unwrap();
    assert!(!confirms_clean_leave(&member, 1).await, "no record");
    record("boot-zero");
    assert!(!confirms_clean_leave(&member, 1).await, "an earlier boot");
    record("boot-one");
    assert!(confirms_clean_leave(&member, 1).await);
    assert!(!confirms_clean_leave(&member, 3).await, "the name leads to another node");

    let key = asked.path("etc/corosync/authkey");
    std::fs::write(&key, [8; 128]).unwrap();
    assert!(!confirms_clean_leave(&member, 1).await, "another cluster");
    std::fs::write(&key, KEY).unwrap();

    let daemon = std::os::unix::net::UnixListener::bind(&socket).unwrap();
    assert!(!confirms_clean_leave(&member, 1).await, "a daemon of an earlier release runs");
    drop(daemon);
    assert!(confirms_clean_leave(&member, 1).await);
    asked.kill();
    assert!(!confirms_clean_leave(&member, 1).await, "no answer");
}

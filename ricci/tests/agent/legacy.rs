//! The original protocol of ricci, byte by byte as documented: XML over TLS without ALPN, sessions, batches, modules.
//! Disabled by default; unpaired clients can only authenticate.

use std::sync::Arc;

use crate::support::{FakeRgmanager, Manager, Node, empty_status};
use model::control_socket::{PutConfResult, Reply, SocketRequest};
use model::ids::{ConfDigest, ConfVersion, NodeId, NodeName, ServiceName};
use model::rhel6_text::{ResultCode, ServiceState};
use model::status::{
    Answer, ClusterStatus, Command, ConfInForce, Membership, NodeStatus, Outcome, Quorum, Reason, ServiceStatus,
};
use rustls::pki_types::ServerName;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

mod stored;

const CONF: &str = include_str!("three_nodes.conf");

/// A node that speaks the original protocol.
fn node() -> Node {
    let mut node = Node::prepare();
    let mut command = node.command("serve");
    command.env("RICCI_LEGACY_PROTOCOL", "on");
    node.run_command(command);
    node
}

struct Client {
    stream: TlsStream<TcpStream>,
    pending: String,
}

impl Client {
    async fn connect(node: &Node, manager: &Manager) -> Self {
        let connector = TlsConnector::from(Arc::new(manager.tls_config(node)));
        let stream = TcpStream::connect(("127.0.0.1", node.port)).await.unwrap();
        let stream = connector.connect(ServerName::try_from("localhost").unwrap(), stream).await.unwrap();
        Self { stream, pending: String::new() }
    }

    /// Reads until the data ends with `end`.
    async fn read_until(&mut self, end: &str) -> String {
        let mut piece = [0; 4096];
        loop {
            if let Some(at) = self.pending.find(end) {
                let rest = self.pending.split_off(at + end.len());
                return std::mem::replace(&mut self.pending, rest);
            }
            let count = self.stream.read(&mut piece).await.unwrap();
            assert!(count > 0, "closed after {:?}", self.pending);
            self.pending.push_str(std::str::from_utf8(&piece[..count]).unwrap());
        }
    }

    /// Reads until the server closes the connection.
    async fn read_to_end(&mut self) -> String {
        let mut bytes = Vec::new();
        // The data is complete even if the peer closes without a TLS close notification.
        let _ = self.stream.read_to_end(&mut bytes).await;
        format!("{}{}", self.pending, String::from_utf8(bytes).unwrap())
    }

    async fn send(&mut self, text: &str) {
        self.stream.write_all(text.as_bytes()).await.unwrap();
        self.stream.flush().await.unwrap();
    }

    /// Sends an empty request element and reads the empty response element.
    async fn ask(&mut self, attributes: &str) -> String {
        self.send(&format!("<ricci version=\"1.0\" {attributes}/>")).await;
        self.read_until("/>").await
    }

    /// One call in a synchronous batch.
    async fn call(&mut self, module: &str, function: &str, vars: &str) -> String {
        self.send(&batch(module, function, vars)).await;
        self.read_until("</ricci>").await
    }
}

fn batch(module: &str, function: &str, vars: &str) -> String {
    format!(
        "<?xml version=\"1.0\" ?>\n<ricci version=\"1.0\" function=\"process_batch\" async=\"false\">\n <batch>\n  \
         <module name=\"{module}\">\n   <request API_version=\"1.0\" sequence=\"7\">\n    \
         <function_call name=\"{function}\">{vars}</function_call>\n   </request>\n  </module>\n </batch>\n</ricci>\n"
    )
}

/// The response to a batch of one call, with these variables after `success`.
fn answered(id: u32, module: &str, function: &str, vars: &str) -> String {
    format!(
        "<ricci version=\"1.0\" success=\"0\" authenticated=\"true\"><batch batch_id=\"{id}\" status=\"0\"><module name=\"{module}\" \
         status=\"0\"><response API_version=\"1.0\" sequence=\"7\"><function_response function_name=\"{function}\">\
         <var mutable=\"false\" name=\"success\" type=\"boolean\" value=\"true\"/>{vars}</function_response></response>\
         </module></batch></ricci>"
    )
}

fn failed(id: u32, function: &str, code: i32, text: &str) -> String {
    format!(
        "<ricci version=\"1.0\" success=\"0\" authenticated=\"true\"><batch batch_id=\"{id}\" status=\"4\"><module name=\"cluster\" \
         status=\"4\"><response API_version=\"1.0\" sequence=\"7\"><function_response function_name=\"{function}\">\
         <var mutable=\"false\" name=\"success\" type=\"boolean\" value=\"false\"/>\
         <var mutable=\"false\" name=\"error_code\" type=\"int\" value=\"{code}\"/>\
         <var mutable=\"false\" name=\"error_description\" type=\"string\" value=\"{text}\"/></function_response>\
         </response></module></batch></ricci>"
    )
}

/// A client whose certificate is pinned.
async fn paired(node: &Node) -> Client {
    let manager = Manager::new();
    assert_eq!(manager.pair_with_token(node, &node.token()).await.status(), 200);
    let mut client = Client::connect(node, &manager).await;
    let hello = client.read_until("/>").await;
    assert!(hello.starts_with("<ricci version=\"1.0\" authenticated=\"true\" hostname=\""), "{hello}");
    assert!(hello.contains(" os=\"") && hello.ends_with(" xen_host=\"false\"/>"), "{hello}");
    client
}

fn status(state: ServiceState) -> ClusterStatus {
    let node = NodeStatus {
        id: NodeId(1),
        name: NodeName::from("n1"),
        configured: true,
        local: true,
        online: true,
        member: Membership::Member,
        boot_id: None,
        conf_version: None,
        fencing: None,
        last_fenced: None,
        standby: false,
        targets: Vec::new(),
        watches: Vec::new(),
        interruption: None,
        alarms: Vec::new(),
        attributes: std::collections::BTreeMap::new(),
        watchdog: None,
        fence_proofs: Vec::new(),
    };
    let service = ServiceStatus {
        name: ServiceName::from("service:web"),
        state,
        frozen: false,
        partial: false,
        owner: Some(NodeName::from("n1")),
        last_owner: None,
        unstopped_on: None,
        lingers_on: None,
        address_fault: None,
        restarts: 0,
        last_transition: None,
        reason: Reason::Autostart,
        waits_for: None,
        request: None,
        failure: None,
        ready: Vec::new(),
        next_attempt: None,
        keeps_failing: false,
        database: None,
        folders: Vec::new(),
        applications: Vec::new(),
        evidence: None,
        checks: Vec::new(),
        copies: false,
        resources: Vec::new(),
    };
    ClusterStatus {
        conf: Some(ConfInForce { version: ConfVersion(8), digest: ConfDigest::from("00") }),
        quorum: Quorum { quorate: true, votes: Some(2), votes_expected: Some(3) },
        nodes: vec![node],
        services: vec![service],
        ..empty_status()
    }
}

/// An rgmanager whose service is in this state, and that completes every request with this result.
fn rgmanager(node: &Node, state: ServiceState, code: ResultCode) -> FakeRgmanager {
    FakeRgmanager::listen(node, move |ask| {
        vec![match ask {
            SocketRequest::Status => Reply::Status { status: Box::new(status(state)) },
            SocketRequest::Conf => {
                Reply::Conf { version: ConfVersion(8), digest: ConfDigest::from("00"), text: CONF.to_owned() }
            }
            SocketRequest::Request { .. } => Reply::Answer { answer: Answer::Accepted },
            SocketRequest::Await { .. } => {
                Reply::Outcome { outcome: Outcome { code, owner: None, text: String::new() } }
            }
            SocketRequest::PutConf { .. } => Reply::PutConf {
                result: PutConfResult::Accepted {
                    version: ConfVersion(8),
                    digest: ConfDigest::from("01"),
                    findings: Vec::new(),
                },
            },
            _ => Reply::Error { text: "not in this test".into() },
        }]
    })
}

fn commands(rgmanager: &FakeRgmanager) -> Vec<Command> {
    let asked = rgmanager.asked().into_iter();
    asked
        .filter_map(|ask| if let SocketRequest::Request { request } = ask { Some(request.command) } else { None })
        .collect()
}

fn value(name: &str, value: &str) -> String {
    format!("<var mutable=\"false\" name=\"{name}\" type=\"string\" value=\"{value}\"/>")
}

#[tokio::test]
async fn client_without_alpn_gets_http_if_legacy_protocol_is_off() {
    let node = Node::start();
    let mut client = Client::connect(&node, &Manager::new()).await;
    client.send("<ricci version=\"1.0\" function=\"list_modules\"/>\r\n\r\n").await;
    let said = client.read_to_end().await;
    assert!(!said.contains("<ricci"), "{said}");
}

#[tokio::test]
async fn http_managers_still_work_with_legacy_protocol_on() {
    let node = node();
    let manager = Manager::new();
    assert_eq!(manager.json(&node, "/v1/alive").await["program"], "ricci");
    assert_eq!(manager.over_http1().json(&node, "/v1/alive").await["program"], "ricci");
}

#[tokio::test]
async fn client_without_tls_or_certificate_gets_an_error() {
    let node = node();
    let mut plain = TcpStream::connect(("127.0.0.1", node.port)).await.unwrap();
    plain.write_all(b"<ricci version=\"1.0\" function=\"list_modules\"/>").await.unwrap();
    let mut said = Vec::new();
    let _ = plain.read_to_end(&mut said).await;
    assert_eq!(String::from_utf8(said).unwrap(), "<SSL_required/>");
    let mut client = Client::connect(&node, &Manager::without_certificate()).await;
    assert_eq!(client.read_to_end().await, "<Clients_SSL_certificate_required/>");
}

#[tokio::test]
async fn unpaired_client_can_only_authenticate_and_cannot_reboot() {
    let node = node();
    node.script("bin/reboot", "touch \"$(dirname \"$0\")/../rebooted\"");
    let mut client = Client::connect(&node, &Manager::new()).await;
    let hello = client.read_until("/>").await;
    let hostname = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let expected = format!(
        "<ricci version=\"1.0\" authenticated=\"false\" hostname=\"{hostname}\" clustername=\"\" clusteralias=\"\"/>"
    );
    assert_eq!(hello, expected);
    for function in ["list_modules", "process_batch", "batch_report", "self_fence", "force_reboot", "unauthenticate"] {
        let told = client.ask(&format!("function=\"{function}\"")).await;
        assert_eq!(told, "<ricci version=\"1.0\" success=\"5\" authenticated=\"false\"/>", "{function}");
    }
    assert!(!node.path("rebooted").exists());
}

#[tokio::test]
async fn token_pairs_and_unauthenticate_unpairs() {
    let node = node();
    let mut client = Client::connect(&node, &Manager::new()).await;
    client.read_until("/>").await;
    let told = client.ask(&format!("function=\"authenticate\" password=\"{}\"", node.token())).await;
    assert_eq!(told, "<ricci version=\"1.0\" success=\"0\" authenticated=\"true\"/>");
    client.send("<ricci version=\"1.0\" function=\"list_modules\"/>").await;
    let modules = ["cluster", "log", "reboot", "service"].map(|name| format!("<module name=\"{name}\"/>"));
    let expected = format!("<ricci version=\"1.0\" success=\"0\" authenticated=\"true\">{}</ricci>", modules.concat());
    assert_eq!(client.read_until("</ricci>").await, expected);
    let told = client.ask("function=\"unauthenticate\"").await;
    assert_eq!(told, "<ricci version=\"1.0\" success=\"0\" authenticated=\"false\"/>");
    assert_eq!(
        client.ask("function=\"list_modules\"").await,
        "<ricci version=\"1.0\" success=\"5\" authenticated=\"false\"/>"
    );
}

#[tokio::test]
async fn wrong_passwords_are_rejected_and_the_fourth_disconnects() {
    let node = node();
    let mut client = Client::connect(&node, &Manager::new()).await;
    client.read_until("/>").await;
    for _ in 0..3 {
        let told = client.ask("function=\"authenticate\" password=\"0000-0000-0000-0000\"").await;
        assert_eq!(told, "<ricci version=\"1.0\" success=\"10\" authenticated=\"false\"/>");
    }
    client.send("<ricci version=\"1.0\" function=\"authenticate\" password=\"0000-0000-0000-0000\"/>").await;
    assert_eq!(
        client.read_to_end().await,
        "<ricci version=\"1.0\" success=\"10\" authenticated=\"false\"><bye/></ricci>"
    );
}

#[tokio::test]
async fn invalid_requests_return_their_error_codes() {
    let node = node();
    let mut client = paired(&node).await;
    for (request, success) in [
        ("<ricci function=\"list_modules\"/>", 1),
        ("<ricci version=\"2.0\" function=\"list_modules\"/>", 2),
        ("<ricci version=\"1.0\"/>", 3),
        ("<ricci version=\"1.0\" function=\"dance\"/>", 4),
        ("<ricci version=\"1.0\" function=\"process_batch\"/>", 11),
        ("<ricci version=\"1.0\" function=\"batch_report\" batch_id=\"99\"/>", 12),
    ] {
        // Send in chunks, as on a slow network.
        let (first, second) = request.split_at(request.len() / 2);
        client.send(first).await;
        client.send(second).await;
        let expected = format!("<ricci version=\"1.0\" success=\"{success}\" authenticated=\"true\"/>");
        assert_eq!(client.read_until("/>").await, expected);
    }
    client.send("<rigatoni/>").await;
    assert_eq!(client.read_to_end().await, "<not_ricci_message/>");
}

#[tokio::test]
async fn services_are_started_by_their_state_as_the_original_did() {
    let service = |name: &str| ServiceName::from(format!("service:{name}").as_str());
    let enable =
        |on: Option<&str>| Command::Enable { service: service("web"), on: on.map(NodeName::from), by_domain: false };
    let relocate = Command::Relocate { service: service("web"), to: Some(NodeName::from("n2")) };
    let disable = Command::Disable { service: service("web") };
    for (state, expected) in [
        (ServiceState::Disabled, vec![enable(Some("n2"))]),
        (ServiceState::Stopped, vec![enable(Some("n2"))]),
        (ServiceState::Started, vec![relocate.clone()]),
        (ServiceState::Failed, vec![disable.clone(), enable(Some("n2"))]),
    ] {
        let node = node();
        let rgmanager = rgmanager(&node, state, ResultCode::Success);
        let mut client = paired(&node).await;
        let vars = format!("{}{}", value("servicename", "web"), value("nodename", "n2"));
        assert_eq!(client.call("cluster", "start_service", &vars).await, answered(1, "cluster", "start_service", ""));
        assert_eq!(commands(&rgmanager), expected, "{state:?}");
    }
}

#[tokio::test]
async fn failed_function_reports_its_reason_and_later_steps_are_skipped() {
    let node = node();
    let rgmanager = rgmanager(&node, ServiceState::Started, ResultCode::Frozen);
    let mut client = paired(&node).await;
    let told = client.call("cluster", "stop_service", &value("servicename", "web")).await;
    assert_eq!(told, failed(1, "stop_service", -11, "Failure: Service is frozen"));
    let told = client.call("cluster", "restart_service", "").await;
    assert_eq!(told, failed(2, "restart_service", -1, "the variable &apos;servicename&apos; is missing"));

    let step = |function: &str| {
        let whole = batch("cluster", function, &value("servicename", "web"));
        let (begin, end) = (whole.find("<module").unwrap(), whole.find("</batch>").unwrap());
        whole[begin..end].to_owned()
    };
    let both = format!("{}{}", step("stop_service"), step("restart_service"));
    client
        .send(&format!(
            "<ricci version=\"1.0\" function=\"process_batch\" async=\"false\"><batch>{both}</batch></ricci>"
        ))
        .await;
    let told = client.read_until("</ricci>").await;
    assert!(told.contains("<batch batch_id=\"3\" status=\"4\"><module name=\"cluster\" status=\"4\">"), "{told}");
    assert!(told.ends_with("<module name=\"cluster\" status=\"5\"/></batch></ricci>"), "{told}");
    assert_eq!(commands(&rgmanager).len(), 2, "the failed step was asked for twice, the one behind it never");
}

#[tokio::test]
async fn asynchronous_batch_is_reported_until_finished_and_then_deleted() {
    let node = node();
    let _rgmanager = rgmanager(&node, ServiceState::Started, ResultCode::Success);
    let mut client = paired(&node).await;
    client
        .send(
            &batch("cluster", "stop_service", &value("servicename", "web"))
                .replace("async=\"false\"", "async=\"true\""),
        )
        .await;
    let mut told = client.read_until("</ricci>").await;
    let ended = answered(1, "cluster", "stop_service", "");
    while told != ended {
        assert!(told.contains("batch_id=\"1\" status=\"1\"") || told.contains("batch_id=\"1\" status=\"2\""), "{told}");
        client.send("<ricci version=\"1.0\" function=\"batch_report\" batch_id=\"1\"/>").await;
        told = client.read_until("</ricci>").await;
    }
    let told = client.ask("function=\"batch_report\" batch_id=\"1\"").await;
    assert_eq!(told, "<ricci version=\"1.0\" success=\"12\" authenticated=\"true\"/>");
}

#[tokio::test]
async fn unknown_module_function_and_version_have_distinct_errors() {
    let node = node();
    let mut client = paired(&node).await;
    let told = client.call("storage", "report", "").await;
    let apis = "<var mutable=\"false\" name=\"APIs\" type=\"list_str\"><listentry value=\"1.0\"/></var>";
    let error = format!("<API_error description=\"no module &apos;storage&apos;\">{apis}</API_error>");
    assert!(told.contains("<module name=\"storage\" status=\"3\">") && told.contains(&error), "{told}");
    assert_eq!(client.call("cluster", "APIs", "").await, answered(2, "cluster", "APIs", apis));
    let told = client.call("cluster", "dance", "").await;
    assert_eq!(told, failed(3, "dance", -1, "the module cluster has no function &apos;dance&apos;"));
}

#[tokio::test]
async fn configuration_is_transferred_as_nested_xml() {
    let node = node();
    let rgmanager = rgmanager(&node, ServiceState::Started, ResultCode::Success);
    let mut client = paired(&node).await;
    let told = client.call("cluster", "get_cluster.conf", "").await;
    let body = CONF.split_once("?>").map_or(CONF, |(_, body)| body.trim_start());
    let conf = format!("<var mutable=\"false\" name=\"cluster.conf\" type=\"xml\">{body}</var>");
    assert_eq!(told, answered(1, "cluster", "get_cluster.conf", &conf));

    let sent = "<cluster name=\"one\" config_version=\"8\"><!-- kept --><clusternodes>\
        <clusternode name=\"n1\" nodeid=\"1\"/></clusternodes></cluster>";
    let vars = format!(
        "<var mutable=\"false\" name=\"propagate\" type=\"boolean\" value=\"true\"/>\
         <var mutable=\"false\" name=\"cluster.conf\" type=\"xml\">{sent}</var>"
    );
    let told = client.call("cluster", "set_cluster.conf", &vars).await;
    assert_eq!(told, answered(2, "cluster", "set_cluster.conf", ""));
    let put: Vec<String> = rgmanager
        .asked()
        .into_iter()
        .filter_map(|ask| if let SocketRequest::PutConf { text, .. } = ask { Some(text) } else { None })
        .collect();
    assert_eq!(put, [format!("<?xml version=\"1.0\"?>\n{sent}\n")]);
    let told = client.call("cluster", "set_cluster_version", &value("version", "8")).await;
    assert_eq!(told, answered(3, "cluster", "set_cluster_version", ""));
}

#[tokio::test]
async fn offline_configuration_is_written_to_disk_and_errors_are_reported() {
    let node = node();
    let mut client = paired(&node).await;
    let vars = |text: &str| format!("<var mutable=\"false\" name=\"cluster.conf\" type=\"xml\">{text}</var>");
    let body = CONF.split_once("?>").map_or(CONF, |(_, body)| body.trim());
    let told = client.call("cluster", "set_cluster.conf", &vars(body)).await;
    assert_eq!(told, answered(1, "cluster", "set_cluster.conf", ""));
    let written = std::fs::read_to_string(node.conf_path()).unwrap();
    assert_eq!(written, format!("<?xml version=\"1.0\"?>\n{body}\n"));
    let told = client.call("cluster", "set_cluster.conf", &vars("<clutser/>")).await;
    assert!(told.contains("status=\"4\"") && told.contains("line 2:"), "{told}");
    assert_eq!(std::fs::read_to_string(node.conf_path()).unwrap(), written);
}

#[tokio::test]
async fn incomplete_configuration_is_kept_as_a_draft() {
    let node = node();
    let mut client = paired(&node).await;
    let vars = |text: &str| format!("<var mutable=\"false\" name=\"cluster.conf\" type=\"xml\">{text}</var>");
    let conf = |version: u32, method: &str| {
        format!(
            "<cluster config_version=\"{version}\" name=\"one\"><clusternodes><clusternode name=\"n1\" nodeid=\"1\">\
             <fence><method name=\"m\">{method}</method></fence></clusternode></clusternodes><fencedevices>\
             <fencedevice name=\"apc\" agent=\"fence_apc\"/></fencedevices></cluster>"
        )
    };
    let told = client.call("cluster", "set_cluster.conf", &vars(&conf(2, ""))).await;
    assert_eq!(told, answered(1, "cluster", "set_cluster.conf", ""));
    assert!(!node.conf_path().exists());
    let told = client.call("cluster", "get_cluster.conf", "").await;
    assert!(told.contains("<method name=\"m\"></method>"), "{told}");
    let told = client.call("cluster", "set_cluster_version", &value("version", "2")).await;
    assert!(told.contains("version 2 is not complete yet: fence method m has no devices"), "{told}");
    let whole = conf(3, "<device name=\"apc\"/>");
    let told = client.call("cluster", "set_cluster.conf", &vars(&whole)).await;
    assert_eq!(told, answered(4, "cluster", "set_cluster.conf", ""));
    assert!(std::fs::read_to_string(node.conf_path()).unwrap().contains(&whole));
}

/// Sends one configuration step, as the RHEL 6 client does.
async fn set_conf(client: &mut Client, text: &str) -> String {
    let vars = format!("<var mutable=\"false\" name=\"cluster.conf\" type=\"xml\">{text}</var>");
    client.call("cluster", "set_cluster.conf", &vars).await
}

fn conf(cluster: &str, version: u32, nodes: &str, more: &str) -> String {
    format!(
        "<cluster config_version=\"{version}\" name=\"{cluster}\"><clusternodes>{nodes}</clusternodes>{more}</cluster>"
    )
}

const TWO_NODE: &str = "<cman two_node=\"1\" expected_votes=\"1\"/>";
const ONE_NODE: &str = "<clusternode name=\"127.0.0.1\" nodeid=\"1\"/>";

#[tokio::test]
async fn a_new_cluster_replaces_one_that_does_not_run() {
    let node = node();
    let mut client = paired(&node).await;
    let key = node.path("etc/corosync/authkey");
    for (cluster, has_run) in [("one", false), ("two", true)] {
        set_conf(&mut client, &conf(cluster, 7, ONE_NODE, "")).await;
        assert!(std::fs::read_to_string(node.conf_path()).unwrap().contains(cluster));
        if has_run {
            std::fs::write(&key, [7; 256]).unwrap();
            // Anything but a new cluster is refused, as on every node with a key.
            let told = set_conf(&mut client, &conf("other", 8, ONE_NODE, "")).await;
            assert!(told.contains("this node belongs to the cluster two"), "{told}");
        }
        // The first step of a new cluster has version 1 and no nodes.
        let told = set_conf(&mut client, &conf("new", 1, "", "")).await;
        assert!(told.contains("name=\"success\" type=\"boolean\" value=\"true\""), "{told}");
        let told = client.call("cluster", "get_cluster.conf", "").await;
        assert!(told.contains("<cluster config_version=\"1\" name=\"new\">"), "{told}");
        assert!(!key.exists());
    }
}

#[tokio::test]
async fn leaving_the_cluster_discards_the_draft() {
    let node = node();
    let mut client = paired(&node).await;
    set_conf(&mut client, &conf("one", 2, ONE_NODE, "")).await;
    set_conf(&mut client, &conf("one", 3, "", "")).await;
    let told = client.call("cluster", "get_cluster.conf", "").await;
    assert!(told.contains("config_version=\"3\""), "{told}");
    let told = client.call("cluster", "stop_node", &value("purge_conf", "true")).await;
    assert_eq!(told, answered(4, "cluster", "stop_node", ""));
    let told = client.call("cluster", "get_cluster.conf", "").await;
    assert!(told.contains("this node has no cluster.conf"), "{told}");
}

#[tokio::test]
async fn a_running_cluster_is_not_replaced_by_a_new_one() {
    let node = node();
    let _rgmanager = rgmanager(&node, ServiceState::Started, ResultCode::Success);
    let mut client = paired(&node).await;
    std::fs::create_dir_all(node.conf_path().parent().unwrap()).unwrap();
    std::fs::write(node.conf_path(), CONF).unwrap();
    let told = set_conf(&mut client, &conf("new", 1, "", "")).await;
    assert!(told.contains("the cluster is running on this node"), "{told}");
    assert_eq!(std::fs::read_to_string(node.conf_path()).unwrap(), CONF);
}

/// RHEL 6 clients do not display that a configuration was refused: the step must not be lost.
#[tokio::test]
async fn invalid_steps_of_a_new_cluster_are_kept_and_reported_at_the_start() {
    let node = node();
    let mut client = paired(&node).await;
    let device = "<fencedevices><fencedevice name=\"apc\" agent=\"fence_apc\"/></fencedevices>";
    let fenced =
        ONE_NODE.replace("/>", "><fence><method name=\"m\"><device name=\"apc\"/></method></fence></clusternode>");
    set_conf(&mut client, &conf("one", 2, &fenced, device)).await;
    // The device is removed before its references.
    let step = conf("one", 3, &fenced, "<fencedevices/>");
    let told = set_conf(&mut client, &step).await;
    assert!(told.contains("status=\"4\"") && told.contains("fence device apc does not exist"), "{told}");
    assert!(!told.contains("has no token timeout") && !told.contains("no token timeout is set"), "only errors: {told}");
    let told = client.call("cluster", "get_cluster.conf", "").await;
    assert!(told.contains("<cluster config_version=\"3\" name=\"one\">"), "{told}");
    let told = client.call("cluster", "start_node", "").await;
    assert!(
        told.contains("the configuration of the new cluster has errors: fence device apc does not exist"),
        "{told}"
    );
    assert!(std::fs::read_to_string(node.conf_path()).unwrap().contains("config_version=\"2\""));
    let whole = conf("one", 4, ONE_NODE, "<fencedevices/>");
    let told = set_conf(&mut client, &whole).await;
    assert!(told.contains("name=\"success\" type=\"boolean\" value=\"true\""), "{told}");
    assert!(std::fs::read_to_string(node.conf_path()).unwrap().contains(&whole));
}

#[tokio::test]
async fn existing_errors_do_not_block_editing() {
    let node = node();
    let mut client = paired(&node).await;
    let service = "<rm><service name=\"web\"><nonsense/></service></rm>";
    std::fs::create_dir_all(node.conf_path().parent().unwrap()).unwrap();
    std::fs::write(node.conf_path(), conf("one", 7, ONE_NODE, service)).unwrap();
    let next = conf("one", 8, ONE_NODE, &format!("<totem token=\"20000\"/>{service}"));
    let told = set_conf(&mut client, &next).await;
    assert!(told.contains("name=\"success\" type=\"boolean\" value=\"true\""), "{told}");
    assert!(std::fs::read_to_string(node.conf_path()).unwrap().contains(&next));
}

#[tokio::test]
async fn a_node_on_which_its_cluster_is_stopped_leaves_it_for_a_new_one() {
    let nodes = [node(), node()];
    let mut clients = [paired(&nodes[0]).await, paired(&nodes[1]).await];
    set_conf(&mut clients[1], &conf("one", 15, ONE_NODE, "")).await;
    let key = nodes[1].path("etc/corosync/authkey");
    std::fs::write(&key, [7; 256]).unwrap();
    let both = format!("{ONE_NODE}<clusternode name=\"localhost\" nodeid=\"2\"/>");
    set_conf(&mut clients[0], &conf("one", 3, &both, "")).await;
    let told = clients[0].call("cluster", "get_cluster.conf", "").await;
    let sent = &told[told.find("<cluster ").unwrap()..told.find("</var>").unwrap()];

    // The node that provides the key did not issue this invitation.
    let words: Vec<&str> = sent.split(' ').collect();
    let token = words[words.iter().position(|word| *word == "key").unwrap() + 3];
    set_conf(&mut clients[1], &sent.replace(token, "old")).await;
    assert_eq!(std::fs::read(&key).unwrap(), [7; 256]);

    let told = set_conf(&mut clients[1], sent).await;
    assert!(told.contains("name=\"success\" type=\"boolean\" value=\"true\""), "{told}");
    assert!(!key.exists());
    let written = nodes.each_ref().map(|node| std::fs::read_to_string(node.conf_path()).unwrap());
    assert_eq!(written[0], written[1]);
}

/// Mimics the RHEL 6 client: edits the configuration on one node, sends it to all nodes and starts them one by one.
#[tokio::test]
async fn cluster_is_created_and_started_with_automatic_key_exchange() {
    let nodes = [node(), node()];
    let daemon = "case \"$1\" in -v|--version) echo version 3.1.4; exit;; esac; exec sleep 600";
    for node in &nodes {
        node.script("bin/corosync", daemon);
        node.script("bin/rgmanager", daemon);
        node.script("bin/corosync-cfgtool", "exit 0");
    }
    let mut clients = [paired(&nodes[0]).await, paired(&nodes[1]).await];
    let vars = |text: &str| {
        format!(
            "<var mutable=\"false\" name=\"propagate\" type=\"boolean\" value=\"false\"/><var mutable=\"false\" \
             name=\"cluster.conf\" type=\"xml\">{text}</var>"
        )
    };
    let conf = "<cluster config_version=\"2\" name=\"one\"><clusternodes><clusternode name=\"127.0.0.1\" nodeid=\"1\"/>\
                <clusternode name=\"localhost\" nodeid=\"2\"/></clusternodes></cluster>";
    let told = clients[0].call("cluster", "set_cluster.conf", &vars(conf)).await;
    assert_eq!(told, answered(1, "cluster", "set_cluster.conf", ""));
    let told = clients[0].call("cluster", "start_node", "").await;
    assert!(told.contains("nodes without the key of the new cluster: 1"), "{told}");

    let told = clients[0].call("cluster", "get_cluster.conf", "").await;
    let sent = &told[told.find("<cluster ").unwrap()..told.find("</var>").unwrap()];
    assert!(sent.contains("<!-- cluster key "), "{sent}");
    let printed = sent.replace("<!--", "\n  <!--").replace("-->", "-->\n");
    for client in &mut clients {
        let told = client.call("cluster", "set_cluster.conf", &vars(&printed)).await;
        assert!(
            told.contains("<batch batch_id=") && told.contains("name=\"success\" type=\"boolean\" value=\"true\""),
            "{told}"
        );
    }
    let written = nodes.each_ref().map(|node| std::fs::read_to_string(node.conf_path()).unwrap());
    assert!(written[0] == written[1] && !written[0].contains("cluster key"), "{written:?}");
    // Tools compare the nodes' configurations.
    let had = clients[1].call("cluster", "get_cluster.conf", "").await;
    assert!(had.contains(&sent[sent.find("<!--").unwrap()..]), "{had}");

    let mut running = Vec::new();
    for (node, client) in nodes.iter().zip(&mut clients) {
        running.push(FakeRgmanager::listen(node, |_| Vec::new()));
        let told = client.call("cluster", "start_node", "").await;
        assert!(told.contains("value=\"true\""), "{told}");
    }
    let keys = nodes.each_ref().map(|node| std::fs::read(node.path("etc/corosync/authkey")).unwrap());
    assert!(keys[0] == keys[1] && keys[0].len() == 256);
    // Once the cluster runs, the key can no longer be fetched.
    let words: Vec<&str> = sent.split(' ').collect();
    let token = words[words.iter().position(|word| *word == "-->" || word.starts_with("-->")).unwrap() - 1];
    let mut stranger = Client::connect(&nodes[0], &Manager::new()).await;
    stranger.read_until("/>").await;
    let told = stranger.ask(&format!("function=\"cluster_key\" token=\"{token}\"")).await;
    assert!(told.starts_with("<ricci version=\"1.0\" success=\"10\""), "{told}");
}

#[tokio::test]
async fn the_key_of_a_new_cluster_needs_the_invitation_and_a_node_with_a_key_takes_no_other() {
    let node = node();
    let mut client = paired(&node).await;
    let conf = "<cluster config_version=\"2\" name=\"one\"><clusternodes><clusternode name=\"127.0.0.1\" nodeid=\"1\"/>\
                <clusternode name=\"localhost\" nodeid=\"2\"/></clusternodes></cluster>";
    let vars = |text: &str| format!("<var mutable=\"false\" name=\"cluster.conf\" type=\"xml\">{text}</var>");
    client.call("cluster", "set_cluster.conf", &vars(conf)).await;
    client.call("cluster", "get_cluster.conf", "").await;
    let mut stranger = Client::connect(&node, &Manager::new()).await;
    stranger.read_until("/>").await;
    let told = stranger.ask("function=\"cluster_key\" token=\"guessed\"").await;
    assert!(told.starts_with("<ricci version=\"1.0\" success=\"10\""), "{told}");

    let key = node.path("etc/corosync/authkey");
    std::fs::create_dir_all(key.parent().unwrap()).unwrap();
    std::fs::write(&key, [7; 256]).unwrap();
    let invited =
        conf.replace("</cluster>", "<!-- cluster key 1 ab cd --></cluster>").replace("=\"2\" name", "=\"3\" name");
    let told = client.call("cluster", "set_cluster.conf", &vars(&invited)).await;
    assert_eq!(told, answered(3, "cluster", "set_cluster.conf", ""));
    assert_eq!(std::fs::read(&key).unwrap(), [7; 256]);
}

#[tokio::test]
async fn the_status_has_the_attributes_that_pollers_parse() {
    let node = node();
    let _rgmanager = rgmanager(&node, ServiceState::Started, ResultCode::Success);
    let mut client = paired(&node).await;
    let told = client.call("cluster", "status", "").await;
    let begin = told.find("<cluster ").unwrap();
    let head = "<cluster name=\"one\" alias=\"one\" cluster_version=\"6\" config_version=\"8\" votes=\"2\" \
                minQuorum=\"2\" quorate=\"true\">";
    assert!(told[begin..].starts_with(head), "{told}");
    let conf = model::conf::load(CONF).conf.unwrap();
    assert_eq!(told.matches("<node name=").count(), conf.nodes.len());
    for node in &conf.nodes {
        let online = node.name.as_str() == "n1";
        let row = format!("votes=\"{}\" online=\"{online}\" clustered=\"{online}\" uptime=\"", node.votes);
        assert!(told.contains(&format!("<node name=\"{}\" nodeid=\"{}\" {row}", node.name, node.id)), "{told}");
    }
}

#[tokio::test]
async fn one_vote_is_enough_for_two_nodes() {
    let node = node();
    let two = conf("one", 8, &format!("{ONE_NODE}<clusternode name=\"n2\" nodeid=\"2\"/>"), TWO_NODE);
    let _rgmanager = FakeRgmanager::listen(&node, move |ask| {
        vec![match ask {
            SocketRequest::Status => Reply::Status { status: Box::new(status(ServiceState::Started)) },
            _ => Reply::Conf { version: ConfVersion(8), digest: ConfDigest::from("00"), text: two.clone() },
        }]
    });
    let mut client = paired(&node).await;
    let told = client.call("cluster", "status", "").await;
    assert!(told.contains("votes=\"2\" minQuorum=\"1\" quorate=\"true\""), "{told}");
}

#[tokio::test]
async fn a_node_without_configuration_does_not_start_and_gets_no_key() {
    let node = node();
    let mut client = paired(&node).await;
    let told = client.call("cluster", "start_node", "").await;
    assert!(told.contains("this node has no cluster.conf"), "{told}");
    assert!(!node.path("etc/corosync/authkey").exists());
}

#[tokio::test]
async fn node_starts_stops_and_reports_its_services() {
    let node = node();
    let daemon = "case \"$1\" in -v|--version) echo version 3.1.4; exit;; esac; exec sleep 600";
    node.script("bin/corosync", daemon);
    node.script("bin/rgmanager", daemon);
    node.script("bin/corosync-cfgtool", "exit 0");
    let manager = node.paired().await;
    let put = json!({ "text": CONF, "origin": "test", "offline": true });
    assert_eq!(manager.put(&node, "/v1/conf", &put).await.status(), 202);
    assert_eq!(manager.post(&node, "/v1/cluster/key", &json!({})).await.status(), 200);
    let rgmanager = FakeRgmanager::listen(&node, |_| Vec::new());
    let mut client = paired(&node).await;
    assert_eq!(client.call("cluster", "start_node", "").await, answered(1, "cluster", "start_node", ""));
    let services = |running: bool| {
        let row = |name: &str| format!("<service name=\"{name}\" enabled=\"{running}\" running=\"{running}\"/>");
        let rows = format!("{}{}", row("cman"), row("rgmanager"));
        format!("<var mutable=\"false\" name=\"services\" type=\"list_xml\">{rows}</var>")
    };
    assert_eq!(client.call("service", "list", "").await, answered(2, "service", "list", &services(true)));
    let base = "<var name=\"services\" type=\"list_xml\"><set name=\"Cluster Base\"/></var>";
    let told = client.call("service", "stop", base).await;
    assert!(told.contains("rgmanager runs on this node"), "{told}");
    drop(rgmanager);
    assert_eq!(client.call("cluster", "stop_node", "").await, answered(4, "cluster", "stop_node", ""));
    assert_eq!(client.call("service", "list", "").await, answered(5, "service", "list", &services(false)));
}

#[tokio::test]
async fn paired_client_can_reboot_and_read_the_log() {
    let node = node();
    node.script("bin/reboot", "touch \"$(dirname \"$0\")/../rebooted\"");
    let mut client = paired(&node).await;
    let told = client.call("log", "get", &value("age", "3600")).await;
    assert!(told.contains("<logentry age=\"") && told.contains("domain=\"ricci\""), "{told}");
    assert_eq!(client.call("reboot", "reboot_now", "").await, answered(2, "reboot", "reboot_now", ""));
    while !node.path("rebooted").exists() {
        tokio::task::yield_now().await;
    }
}

/// Two calls in an asynchronous batch.
fn two_steps(first: (&str, &str, &str), second: (&str, &str, &str)) -> String {
    let module = |(module, function, vars): (&str, &str, &str)| {
        format!(
            "<module name=\"{module}\"><request API_version=\"1.0\" sequence=\"\"><function_call name=\"{function}\">\
             {vars}</function_call></request></module>"
        )
    };
    format!(
        "<ricci version=\"1.0\" function=\"process_batch\" async=\"true\"><batch>{}{}</batch></ricci>",
        module(first),
        module(second)
    )
}

/// Polls the report until it has this status.
async fn report(client: &mut Client, id: u32, status: &str) -> String {
    loop {
        client.send(&format!("<ricci version=\"1.0\" function=\"batch_report\" batch_id=\"{id}\"/>")).await;
        let told = client.read_until("</ricci>").await;
        if told.contains(&format!("<batch batch_id=\"{id}\" status=\"{status}\">")) {
            return told;
        }
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
}

async fn again(node: &mut Node, manager: &Manager) -> Client {
    node.kill();
    let mut command = node.command("serve");
    command.env("RICCI_LEGACY_PROTOCOL", "on");
    node.run_command(command);
    let mut client = Client::connect(node, manager).await;
    client.read_until("/>").await;
    client
}

#[tokio::test]
async fn step_interrupted_by_kill_is_reported_as_failed() {
    let mut node = node();
    // rgmanager does not respond, so the first step never finishes.
    let rgmanager = FakeRgmanager::listen(&node, |_| Vec::new());
    let manager = Manager::new();
    assert_eq!(manager.pair_with_token(&node, &node.token()).await.status(), 200);
    let mut client = Client::connect(&node, &manager).await;
    client.read_until("/>").await;
    client.send(&two_steps(("cluster", "stop_service", &value("servicename", "web")), ("service", "list", ""))).await;
    client.read_until("</ricci>").await;
    report(&mut client, 1, "2").await;
    while rgmanager.asked().is_empty() {
        tokio::task::yield_now().await;
    }
    let mut client = again(&mut node, &manager).await;
    let told = report(&mut client, 1, "4").await;
    assert!(told.contains("<module name=\"cluster\" status=\"4\">"), "{told}");
    assert!(told.contains("value=\"ricci was restarted while this was under way; "), "{told}");
    assert!(told.contains("<module name=\"service\" status=\"5\"/>"), "{told}");
    let told = client.ask("function=\"batch_report\" batch_id=\"1\"").await;
    assert_eq!(
        told, "<ricci version=\"1.0\" success=\"12\" authenticated=\"true\"/>",
        "read once, forgotten also on disk"
    );
    let mut client = again(&mut node, &manager).await;
    client.send(&batch("cluster", "APIs", "")).await;
    let told = client.read_until("</ricci>").await;
    assert!(told.contains("batch_id=\"2\" status=\"0\""), "no id is given twice: {told}");
}

#[tokio::test]
async fn batch_resumes_after_reboot() {
    let mut node = node();
    node.script("bin/reboot", "exit 0");
    let manager = Manager::new();
    assert_eq!(manager.pair_with_token(&node, &node.token()).await.status(), 200);
    let mut client = Client::connect(&node, &manager).await;
    client.read_until("/>").await;
    client.send(&two_steps(("reboot", "reboot_now", ""), ("cluster", "APIs", ""))).await;
    client.read_until("</ricci>").await;
    loop {
        client.send("<ricci version=\"1.0\" function=\"batch_report\" batch_id=\"1\"/>").await;
        let told = client.read_until("</ricci>").await;
        if told.contains("<module name=\"reboot\" status=\"0\">") {
            assert!(told.contains("<module name=\"cluster\" status=\"1\"/>"), "not before the reboot: {told}");
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    std::fs::write(node.path("boot_id"), "boot-two\n").unwrap();
    let mut client = again(&mut node, &manager).await;
    let told = report(&mut client, 1, "0").await;
    assert!(told.contains("<module name=\"cluster\" status=\"0\">") && told.contains("\"APIs\""), "{told}");
}

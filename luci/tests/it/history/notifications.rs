//! Tests notifications against a local mail server and web server that the test starts.

use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::fake::Fake;
use crate::health::problems::{healthy, problems};
use crate::support::console::{PATIENCE, TestApp};
use crate::support::stage::{Stage, stage};
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::{Json, Router};
use backend::ids::ChannelId;
use backend::repo::accounts::users::Role;
use backend::repo::history::notifications::{NewNotice, NoticeKind, Severity};
use backend::tasks::deliver::heartbeat::beat;
use backend::tasks::deliver::problems::{HOLD_MS, Reporter};
use backend::tls::{self, Purpose};
use base64::Engine as _;
use model::ids::Time;
use model::status::FactKind;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio_rustls::TlsAcceptor;

/// Handles SMTP until the client starts TLS or quits. Returns whether it starts TLS.
async fn converse<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut BufReader<S>,
    is_secure: bool,
    mails: &UnboundedSender<String>,
) -> std::io::Result<bool> {
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line).await? == 0 {
            return Ok(false);
        }
        let login = base64::engine::general_purpose::STANDARD.encode("\0luci\0westos");
        let answer = match line.split_whitespace().next().unwrap_or_default() {
            "EHLO" if is_secure => "250-mail\r\n250 AUTH PLAIN",
            "EHLO" => "250-mail\r\n250 STARTTLS",
            "STARTTLS" => {
                stream.write_all(b"220 ready\r\n").await?;
                return Ok(true);
            }
            "AUTH" if line.trim_end().ends_with(&login) => "235 welcome",
            "AUTH" => "535 5.7.8 wrong password",
            "RCPT" if line.contains("closed@") => "550 5.1.1 mailbox closed",
            "DATA" => {
                stream.write_all(b"354 go on\r\n").await?;
                let mut mail = String::new();
                while !mail.ends_with("\r\n.\r\n") {
                    if stream.read_line(&mut mail).await? == 0 {
                        return Ok(false);
                    }
                }
                mails.send(mail).expect("the test reads");
                "250 taken"
            }
            _ => "250 fine",
        };
        stream.write_all(format!("{answer}\r\n").as_bytes()).await?;
    }
}

/// A mail server that requires STARTTLS and a login. Returns its port, its certificate and the received mail.
pub(super) async fn mail_server(luci: &TestApp) -> (u16, String, UnboundedReceiver<String>) {
    let identity = tls::load_or_make(luci.dir.path(), "mail", "localhost", Purpose::Server).expect("certificate");
    let certificate = std::fs::read_to_string(luci.dir.path().join("mail.crt")).expect("certificate");
    let acceptor = TlsAcceptor::from(Arc::new(tls::server_config(&identity).expect("settings")));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("address").port();
    let (mails, taken) = unbounded_channel();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (acceptor, mails) = (acceptor.clone(), mails.clone());
            tokio::spawn(async move {
                let mut stream = BufReader::new(stream);
                stream.write_all(b"220 mail\r\n").await?;
                if converse(&mut stream, false, &mails).await? {
                    let mut stream = BufReader::new(acceptor.accept(stream.into_inner()).await?);
                    converse(&mut stream, true, &mails).await?;
                }
                std::io::Result::Ok(())
            });
        }
    });
    (port, certificate, taken)
}

/// A web server that accepts messages with the right token.
async fn web_server() -> (String, UnboundedReceiver<Value>) {
    async fn take(
        State(messages): State<UnboundedSender<Value>>,
        headers: HeaderMap,
        Json(message): Json<Value>,
    ) -> (StatusCode, &'static str) {
        if headers.get("authorization").is_none_or(|token| token != "Bearer westos") {
            return (StatusCode::FORBIDDEN, "invalid_token");
        }
        messages.send(message).expect("the test reads");
        (StatusCode::OK, "")
    }
    let (messages, taken) = unbounded_channel();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}/hook", listener.local_addr().expect("address"));
    let router = Router::new().route("/hook", axum::routing::post(take)).with_state(messages);
    tokio::spawn(async move { axum::serve(listener, router).await });
    (url, taken)
}

pub(super) async fn next<T>(taken: &mut UnboundedReceiver<T>) -> T {
    tokio::time::timeout(PATIENCE, taken.recv()).await.expect("nothing arrived").expect("open")
}

async fn add(stage: &mut Stage, fields: &[(&str, &str)]) {
    stage.done("/add-notification", "/add-notification", fields).await;
}

#[tokio::test]
async fn incident_causes_one_mail_and_one_call_of_a_webhook() {
    let mut stage = stage(Fake::new(), &["node1", "node2"]).await;
    let (port, certificate, mut mails) = mail_server(&stage.luci).await;
    let (url, mut calls) = web_server().await;
    let port = port.to_string();
    let mail = [
        ("kind", "mail"),
        ("name", "mail"),
        ("server", "127.0.0.1"),
        ("port", port.as_str()),
        ("security", "starttls"),
        ("login", "luci"),
        ("password", "westos"),
        ("from", "luci@example.org"),
        ("to", "anna@example.org, Bob <bob@example.org>"),
        ("authority", certificate.as_str()),
    ];
    add(&mut stage, &mail).await;
    let hook =
        [("kind", "webhook"), ("name", "hook"), ("url", url.as_str()), ("token", "westos"), ("cluster", "alpha")];
    add(&mut stage, &hook).await;
    let page = stage.browser.get("/notifications").await.body;
    assert!(!page.contains("westos") && !page.contains(&url), "secrets stay in luci");

    stage.add_service("web").await;
    stage.browser.wait_for("/clusters/alpha/availability", "availability-service:web").await;
    stage.fake.change(|world| world.failover("web"));
    let mail = next(&mut mails).await;
    assert!(mail.contains("Subject: alpha: web was down for "), "{mail}");
    assert!(mail.contains("bob@example.org") && mail.contains("Cause: node2 stopped responding."), "{mail}");
    let call = next(&mut calls).await;
    assert_eq!((&call["kind"], &call["cluster"]), (&"over".into(), &"alpha".into()), "{call}");

    // The next failover is a new incident; the first is not reported again.
    stage.fake.change(|world| {
        // Failures that overlap are one incident.
        let mut later = world.facts.last().expect("facts").clone();
        (later.at, later.kind) = (Time(later.at.0 + 60_000), FactKind::ServiceFrozen);
        world.facts.push(later);
        world.failover("web");
    });
    // One envelope per recipient: the second of the first incident, then this one.
    assert_eq!(next(&mut mails).await, mail);
    assert_ne!(next(&mut mails).await, mail);
    let again = next(&mut calls).await;
    assert_ne!(call["incident"], again["incident"]);
    let notices = stage.luci.app.repo.recent_notices(9).await.expect("messages");
    assert_eq!(notices.iter().filter(|notice| notice.kind == NoticeKind::Over).count(), 4, "{notices:?}");
}

#[tokio::test]
async fn test_message_says_why_it_was_not_sent() {
    let luci = TestApp::new().await;
    let browser = luci.login("anna", Role::Administrator).await;
    let mut stage = Stage { fake: Fake::new(), browser, luci };
    let (port, certificate, mut mails) = mail_server(&stage.luci).await;
    let (url, _calls) = web_server().await;
    let closed = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr()).expect("a port").port();
    let (port, closed) = (port.to_string(), closed.to_string());
    let fields = |name, port, password, authority| {
        let mail =
            [("kind", "mail"), ("server", "127.0.0.1"), ("from", "luci@example.org"), ("to", "anna@example.org")];
        let rest =
            [("name", name), ("port", port), ("login", "luci"), ("password", password), ("authority", authority)];
        mail.into_iter().chain(rest).collect::<Vec<(&str, &str)>>()
    };
    add(&mut stage, &fields("closed", &closed, "westos", "")).await;
    add(&mut stage, &fields("password", &port, "wrong", &certificate)).await;
    add(&mut stage, &fields("unknown", &port, "westos", "")).await;
    add(&mut stage, &[("kind", "webhook"), ("name", "token"), ("url", &url)]).await;
    for (id, reason) in
        [("1", "Connection refused"), ("2", "wrong password"), ("3", "ertificate"), ("4", "invalid_token")]
    {
        stage.done("/notifications", &format!("/notifications/{id}/test"), &[]).await;
        stage.browser.wait_for("/notifications", reason).await;
    }
    // The settings can be corrected without re-entering everything.
    let corrected = fields("password", &port, "westos", &certificate);
    stage.done("/notifications/2", "/notifications/2", &corrected).await;
    stage.done("/notifications", "/notifications/2/test", &[]).await;
    assert!(next(&mut mails).await.contains("Subject: Test message from luci"));
    stage.browser.wait_for("/notifications", "data-test=\"sent\"").await;

    let open =
        [("kind", "mail"), ("name", "open"), ("server", "x"), ("login", "luci"), ("security", "none"), ("to", "a")];
    let refused = stage.browser.submit("/add-notification", "/add-notification", &open).await;
    assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
    for field in ["security", "port", "from", "to"] {
        assert!(refused.body.contains(&format!("error-{field}")), "{field}");
    }
}

/// A web server that gives every request this reply, and passes on its URL, its proxy login and its body.
pub(super) async fn recorder(reply: &'static str) -> (String, UnboundedReceiver<(String, String, String)>) {
    let (requests, taken) = unbounded_channel();
    let take = move |uri: Uri, headers: HeaderMap, body: String| async move {
        let login = headers.get("proxy-authorization").and_then(|login| login.to_str().ok()).unwrap_or_default();
        requests.send((uri.to_string(), login.to_owned(), body)).expect("the test reads");
        reply
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("address").to_string();
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(take)).await });
    (address, taken)
}

async fn send_test(stage: &mut Stage, channel: u32) {
    stage.done("/notifications", &format!("/notifications/{channel}/test"), &[]).await;
}

#[tokio::test]
async fn silent_server_and_closed_mailbox_stop_no_other_message_and_are_a_problem() {
    let mut stage = healthy().await;
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let (port, certificate, mut mails) = mail_server(&stage.luci).await;
    for (name, port) in [("silent", silent.local_addr().expect("address").port()), ("team", port)] {
        let port = port.to_string();
        let mail = [("kind", "mail"), ("name", name), ("server", "127.0.0.1"), ("port", &port)];
        let rest = [("from", "luci@example.org"), ("to", "closed@example.org, anna@example.org")];
        add(&mut stage, &[&mail[..], &rest, &[("authority", &certificate)]].concat()).await;
    }
    send_test(&mut stage, 2).await;
    let _held = silent.accept().await.expect("a connection");
    send_test(&mut stage, 3).await;
    let mail = next(&mut mails).await;
    assert!(mail.contains("MIME-Version: 1.0\r\n") && mail.contains("Notifications work."), "{mail}");
    let notices = stage.luci.app.repo.recent_notices(2).await.expect("messages");
    assert_eq!(notices[1].tries, 0, "the silent server still holds its message");
    let found = problems(&mut stage, "Notifications do not reach team").await;
    let team = found.iter().find(|problem| problem["key"] == "channel/team").expect("a problem");
    let cause = team["cause"]["text"].as_str().expect("a cause");
    assert!(cause.starts_with("closed@example.org: ") && cause.contains("mailbox closed"), "{cause}");

    // Another attempt goes only to the mailbox that refused.
    let resend = format!("/notification-messages/{}/resend", notices[0].id);
    stage.done("/notifications", &resend, &[]).await;
    send_test(&mut stage, 3).await;
    assert_ne!(next(&mut mails).await, mail);
}

#[tokio::test]
async fn signed_message_goes_through_the_proxy_and_its_refusal_is_shown() {
    let luci = TestApp::new().await;
    let browser = luci.login("anna", Role::Administrator).await;
    let mut stage = Stage { fake: Fake::new(), browser, luci };
    let (proxy, mut requests) = recorder(r#"{"errcode":310000,"errmsg":"sign not match"}"#).await;
    // Nothing is sent to this address: the proxy of the test replies itself.
    let (target, direct) = recorder("").await;
    let url = format!("http://{target}/robot/send?access_token=t");
    let hook = [("kind", "webhook"), ("name", "ding"), ("format", "dingtalk")];
    let with_login = format!("http://luci:westos@{proxy}");
    add(&mut stage, &[&hook[..], &[("url", &url), ("secret", "SECabc"), ("proxy", &with_login)]].concat()).await;
    let form = stage.browser.get("/notifications/1").await.body;
    let shown = format!("http://luci@{proxy}/");
    assert!(form.contains(&proxy) && !form.contains("westos") && !form.contains("SECabc"), "secrets stay in luci");
    stage.done("/notifications/1", "/notifications/1", &[&hook[..], &[("proxy", &shown)]].concat()).await;
    send_test(&mut stage, 1).await;
    let (uri, login, body) = next(&mut requests).await;
    assert!(uri.starts_with(&format!("{url}&timestamp=")) && uri.contains("&sign="), "{uri}");
    assert_eq!(login, format!("Basic {}", base64::engine::general_purpose::STANDARD.encode("luci:westos")));
    assert!(body.contains("Test message from luci") && direct.is_empty(), "{body}");
    stage.browser.wait_for("/notifications", "sign not match").await;
    let wrong = [&hook[..], &[("proxy", "socks5://proxy")]].concat();
    assert!(stage.browser.submit("/notifications/1", "/notifications/1", &wrong).await.body.contains("error-proxy"));
}

#[tokio::test]
async fn silent_ricci_is_reported_once_and_stops_the_heartbeat_until_it_is_back() {
    let mut stage = healthy().await;
    let app = stage.luci.app.clone();
    let ((hook, mut messages), (monitor, mut beats)) = (recorder("").await, recorder("OK").await);
    let (hook, monitor) = (format!("http://{hook}/"), format!("http://{monitor}/ping"));
    let ops = [("kind", "webhook"), ("name", "ops"), ("url", &hook), ("severity", "warning")];
    stage.done("/notifications/1", "/notifications/1", &ops).await;
    let pulse = [("kind", "webhook"), ("name", "pulse"), ("format", "heartbeat"), ("severity", "warning")];
    add(&mut stage, &[&pulse[..], &[("url", &monitor)]].concat()).await;
    let mut reporter = Reporter::default();
    for (hung, shown, title) in [
        (true, "ricci/node2", "alpha: luci cannot manage node2"),
        (false, "\"problems\":[]", "alpha: solved: luci cannot manage node2"),
    ] {
        stage.fake.change(|world| world.nodes.get_mut("node2").expect("node2").ricci_fails = hung);
        problems(&mut stage, shown).await;
        for later in [0, HOLD_MS, 2 * HOLD_MS] {
            reporter.pass(&app, backend::clock::now_ms() + later).await.expect("reported");
        }
        let message: Value = serde_json::from_str(&next(&mut messages).await.2).expect("JSON");
        assert_eq!(message["title"], title);
        beat(&app).await.expect("called");
        assert_eq!(beats.try_recv().is_ok(), !hung);
    }
    assert_eq!(app.repo.recent_notices(9).await.expect("messages").len(), 2, "none for the heartbeat");
}

#[tokio::test]
async fn accepted_risk_is_not_reported_as_solved() {
    let mut stage = healthy().await;
    let app = stage.luci.app.clone();
    let (hook, mut messages) = recorder("").await;
    let hook = format!("http://{hook}/");
    let ops = [("kind", "webhook"), ("name", "ops"), ("url", &hook), ("severity", "warning")];
    stage.done("/notifications/1", "/notifications/1", &ops).await;
    stage.add_service("web").await;
    let trial = r#"{"is_predicted": true, "standbys": [
        {"node": "node2", "at": 5, "fault": {"text": "a typo"}, "is_certain": true}]}"#;
    stage.fake.change(|world| {
        world.evidence.get_or_insert_default();
        world.service_evidence = serde_json::from_str(trial).expect("evidence");
    });
    problems(&mut stage, "node2 cannot take over web").await;
    let mut reporter = Reporter::default();
    let mut report = async || {
        for later in [0, HOLD_MS, 2 * HOLD_MS] {
            reporter.pass(&app, backend::clock::now_ms() + later).await.expect("reported");
        }
        let message: Value = serde_json::from_str(&next(&mut messages).await.2).expect("JSON");
        (message["title"].to_string(), message["text"].to_string())
    };
    let (title, text) = report().await;
    assert!(title.contains("alpha: node2 cannot take over web") && text.contains("Cause: a typo"), "{title} {text}");

    let risks = "/clusters/alpha/risks";
    let until = backend::clock::date_text(backend::clock::now_ms());
    stage.done(risks, risks, &[("key", "failover/service:web/node2"), ("reason", "later"), ("until", &until)]).await;
    problems(&mut stage, "\"problems\":[]").await;
    let (title, text) = report().await;
    assert!(title.contains("alpha: risk accepted: node2 cannot take over web"), "{title}");
    assert!(text.contains("Accepted by anna until 20") && !text.contains("solved"), "{text}");
    assert_eq!(app.repo.recent_notices(9).await.expect("messages").len(), 2);
}

#[tokio::test]
async fn failed_readiness_check_is_solved_only_when_its_node_has_passed_it() {
    let mut stage = healthy().await;
    let app = stage.luci.app.clone();
    let (hook, _messages) = recorder("").await;
    let hook = format!("http://{hook}/");
    let ops = [("kind", "webhook"), ("name", "ops"), ("url", &hook), ("severity", "warning")];
    stage.done("/notifications/1", "/notifications/1", &ops).await;
    stage.add_service("web").await;
    let mut reporter = Reporter::default();
    for (standbys, shown, count) in [
        (r#"{"node": "node2", "at": 5, "fault": {"text": "a typo"}, "is_certain": true}"#, "a typo", 1),
        // node2 is in standby, or off.
        ("", "\"problems\":[]", 1),
        (r#"{"node": "node2", "at": 4242424242, "is_certain": false}"#, "4242424242", 2),
    ] {
        let evidence = format!(r#"{{"is_predicted": true, "standbys": [{standbys}]}}"#);
        stage.fake.change(|world| {
            world.evidence.get_or_insert_default();
            world.service_evidence = serde_json::from_str(&evidence).expect("evidence");
        });
        stage.browser.wait_for("/api/v1/clusters/alpha", shown).await;
        for later in [0, HOLD_MS] {
            reporter.pass(&app, backend::clock::now_ms() + later).await.expect("reported");
        }
        assert_eq!(app.repo.recent_notices(9).await.expect("messages").len(), count, "{shown}");
    }
}

#[tokio::test]
async fn failing_client_check_is_reported_once_although_its_service_restarts() {
    use model::status::ClientCheckState::{NoAnswer, Waiting};
    let mut stage = healthy().await;
    let app = stage.luci.app.clone();
    let fields = [
        ("template", "redis"),
        ("name", "shop"),
        ("a-ip-address", "10.0.0.6"),
        ("a-fs-local", "/var/lib/redis"),
        ("save", "now"),
    ];
    let task = stage.create_from_template(&fields).await;
    stage.browser.wait_for(&task, "data-test=\"task-done\"").await;
    let (hook, _messages) = recorder("").await;
    let hook = format!("http://{hook}/");
    let ops = [("kind", "webhook"), ("name", "ops"), ("url", &hook), ("severity", "warning")];
    stage.done("/notifications/1", "/notifications/1", &ops).await;
    let mut reporter = Reporter::default();
    for (state, shown, count) in [
        (Some(NoAnswer), "no-answer", 1),
        (Some(Waiting), "waiting", 1),
        (Some(NoAnswer), "no-answer", 1),
        (None, "passed", 2),
    ] {
        stage.fake.change(|world| world.failed_checks = state);
        stage.browser.wait_for("/api/v1/clusters/alpha", &format!("\"state\":\"{shown}\"")).await;
        for later in [0, HOLD_MS] {
            reporter.pass(&app, backend::clock::now_ms() + later).await.expect("reported");
        }
        assert_eq!(app.repo.recent_notices(9).await.expect("messages").len(), count, "{shown}");
    }
}

#[tokio::test]
async fn url_that_a_server_repeats_in_its_error_is_not_shown() {
    let mut stage = healthy().await;
    let repeat = |uri: Uri, headers: HeaderMap| async move {
        let agent = headers.get("user-agent").and_then(|agent| agent.to_str().ok()).unwrap_or_default().to_owned();
        (StatusCode::NOT_FOUND, format!("{agent} cannot POST {uri} or {}", uri.path().replace('/', "\\/")))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}/hooks/canary-path?key=canary-key", listener.local_addr().expect("address"));
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(repeat)).await });
    add(&mut stage, &[("kind", "webhook"), ("name", "chat"), ("url", &url)]).await;
    send_test(&mut stage, 2).await;
    let found = problems(&mut stage, "Notifications do not reach chat").await;
    let chat = found.iter().find(|problem| problem["key"] == "channel/chat").expect("a problem");
    assert_eq!(chat["cause"]["text"], "HTTP 404 Not Found");
    let page = stage.browser.wait_for("/notifications", "cannot POST").await.text();
    assert!(page.contains(concat!("luci/", env!("CARGO_PKG_VERSION"))) && !page.contains("canary"), "{page}");
}

fn notice(incident: Option<i64>, kind: NoticeKind, title: &str) -> NewNotice {
    NewNotice {
        cluster: "alpha".into(),
        incident,
        kind,
        severity: Severity::Error,
        title: title.into(),
        text: String::new(),
        link: String::new(),
        topics: Vec::new(),
    }
}

#[tokio::test]
async fn late_messages_keep_their_order_and_outdated_or_refused_ones_are_left_out() {
    let luci = TestApp::new().await;
    let browser = luci.login("anna", Role::Administrator).await;
    let mut stage = Stage { fake: Fake::new(), browser, luci };
    let (requests, mut taken) = unbounded_channel();
    let is_up = Arc::new(AtomicBool::new(false));
    let state = Arc::clone(&is_up);
    let take = move |Json(message): Json<Value>| async move {
        let title = message["title"].as_str().expect("a title").to_owned();
        let response = match state.load(Ordering::SeqCst) {
            false => (StatusCode::SERVICE_UNAVAILABLE, [("retry-after", "1")]),
            true if title == "too large" => (StatusCode::PAYLOAD_TOO_LARGE, [("server", "test")]),
            true => (StatusCode::OK, [("server", "test")]),
        };
        requests.send((title, response.0)).expect("the test reads");
        response
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}/", listener.local_addr().expect("address"));
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(take)).await });
    add(&mut stage, &[("kind", "webhook"), ("name", "ops"), ("url", &url)]).await;
    let app = stage.luci.app.clone();
    let queue = async |notice| app.repo.add_notice(&[ChannelId(1)], &notice).await.expect("queued");
    queue(notice(Some(1), NoticeKind::Begun, "web is down")).await;
    // It wakes the delivery, and is the first to fail.
    send_test(&mut stage, 1).await;
    assert_eq!(next(&mut taken).await.1, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(next(&mut taken).await, ("web is down".into(), StatusCode::SERVICE_UNAVAILABLE));
    queue(notice(Some(2), NoticeKind::Begun, "db is down")).await;
    queue(notice(None, NoticeKind::Check, "too large")).await;
    queue(notice(Some(1), NoticeKind::Over, "web was down")).await;
    is_up.store(true, Ordering::SeqCst);
    let mut sent = Vec::new();
    while sent.len() < 2 {
        let (title, status) = next(&mut taken).await;
        sent.extend(status.is_success().then_some(title));
    }
    assert_eq!(sent, ["db is down", "web was down"]);
    stage.browser.wait_for("/notifications", "data-test=\"outdated\"").await;
}

#[tokio::test]
async fn readiness_page_says_who_is_notified_if_luci_fails_too() {
    let mut stage = healthy().await;
    let text = stage.browser.get("/clusters/alpha/checks").await.text();
    assert!(text.contains("Messages about outages go to ops") && text.contains("nobody is notified"), "{text}");
    add(&mut stage, &[("kind", "webhook"), ("name", "pulse"), ("format", "heartbeat"), ("url", "http://127.0.0.1:9/")])
        .await;
    let text = stage.browser.get("/clusters/alpha/checks").await.text();
    assert!(text.contains("behind pulse") && !text.contains("nobody is notified"), "{text}");
}

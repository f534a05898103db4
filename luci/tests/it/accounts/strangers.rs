//! Unauthenticated clients use few resources and cannot lock users out through connections, forms or wrong passwords.

use std::net::SocketAddr;
use std::time::Duration;

use axum::http::StatusCode;
use backend::app::AppError;
use backend::app::accounts::login::Login;
use backend::repo::accounts::sessions::SessionOrigin;
use backend::repo::accounts::users::Role;
use backend::tls::{self, Purpose};
use futures_util::future::join_all;
use luci::connections::Limits;
use luci::server;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

use crate::support::console::{PATIENCE, TestApp};
use crate::support::program::client;

/// Peak memory usage of this process.
fn peak_mib() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").expect("status");
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("VmHWM");
    line.split_whitespace().next().and_then(|kib| kib.parse::<usize>().ok()).expect("a number") / 1024
}

#[tokio::test]
async fn forms_of_strangers_take_little_memory_however_many_come_at_once() {
    let luci = TestApp::new().await;
    let before = peak_mib();
    let posts = (0..200).map(|number| {
        let mut browser = luci.browser();
        async move {
            let token = browser.get("/login").await.hidden("csrf").expect("token");
            let fields = [("csrf", token.as_str()), ("token", "wrong"), ("name", "eve")];
            let passwords = [("password", "long enough"), ("again", "long enough")];
            let path = if number % 2 == 0 { "/setup" } else { "/login" };
            browser.post(path, &[&fields[..], &passwords].concat()).await.status
        }
    });
    let answers = join_all(posts).await;
    assert!(answers.iter().all(|status| status.is_client_error()), "{answers:?}");
    // Each hash takes 19 MiB. Other tests run in the same process.
    let grown = peak_mib().saturating_sub(before);
    assert!(grown < 1000, "{grown} MiB");
}

#[tokio::test]
async fn a_form_that_needs_no_login_is_small() {
    let luci = TestApp::new().await;
    let mut browser = luci.browser();
    let token = browser.get("/login").await.hidden("csrf").expect("token");
    let fields = [("csrf", token.as_str()), ("name", &"x".repeat(20_000)), ("password", "x")];
    assert_eq!(browser.post("/login", &fields).await.status, StatusCode::PAYLOAD_TOO_LARGE);
}

#[tokio::test]
async fn wrong_passwords_from_elsewhere_do_not_lock_out_who_has_logged_in_before() {
    let luci = TestApp::new().await;
    let mut alice = luci.login("alice", Role::Administrator).await;
    let login = async |address: &str, password: &str| {
        let from = SessionOrigin { address, browser: "test" };
        luci.app.login("alice", password.to_owned(), from).await
    };
    assert!(matches!(login("10.0.0.1", "correct horse").await, Ok(Login::Open(_))));
    // Overlong passwords are refused without hashing.
    let wrong = "x".repeat(2000);
    let mut refused = 0;
    for number in 0..20 {
        refused += usize::from(matches!(login(&format!("10.0.1.{number}"), &wrong).await, Err(AppError::TooMany(_))));
    }
    assert!(refused > 5, "guesses are slowed down: {refused}");
    assert!(matches!(login("10.0.0.1", "correct horse").await, Ok(Login::Open(_))), "the address is known");
    let fields = [("old", "correct horse"), ("password", "a new password"), ("again", "a new password")];
    let changed = alice.submit("/account", "/account/password", &fields).await;
    assert_ne!(changed.status, StatusCode::TOO_MANY_REQUESTS, "who is logged in proves it with a password of her own");
}

/// Serves luci on a dedicated port with a low connection limit.
async fn serve(luci: &TestApp, idle: Duration) -> SocketAddr {
    let identity = tls::load_or_make(luci.dir.path(), "server", "localhost", Purpose::Server).expect("certificate");
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    listener.set_nonblocking(true).expect("non-blocking");
    let address = listener.local_addr().expect("address");
    let limits = Limits { from_one_address: 5, in_all: 10, idle };
    let app = luci.app.clone();
    tokio::spawn(async move { server::answer(app, listener, &identity, axum_server::Handle::new(), limits).await });
    address
}

#[tokio::test]
async fn connections_that_send_nothing_are_closed_and_keep_nobody_out() {
    let luci = TestApp::new().await;
    let address = serve(&luci, Duration::from_secs(5)).await;
    let mut silent = Vec::new();
    for _ in 0..30 {
        silent.push(TcpStream::connect(address).await.expect("connected"));
    }
    let closed = silent.iter_mut().map(|stream| async { stream.read_u8().await.is_err() });
    let closed = tokio::time::timeout(PATIENCE, join_all(closed)).await.expect("closed in time");
    assert!(closed.into_iter().all(|closed| closed));
    let client = client().build().expect("client");
    let page = client.get(format!("https://{address}/login")).send().await.expect("an answer");
    assert_eq!(page.status().as_u16(), 200);
}

#[tokio::test]
async fn clients_of_a_trusted_proxy_have_limits_of_their_own() {
    let mut luci = TestApp::new().await;
    luci.app.proxies = "127.0.0.1".parse().expect("an address");
    let address = serve(&luci, PATIENCE).await;
    let client = client().build().expect("client");
    let log_in = async |client_address: &str, name: &str| {
        // Overlong passwords are refused without hashing.
        let fields = [("csrf", "x"), ("name", name), ("password", &"x".repeat(2000))];
        let request = client.post(format!("https://{address}/login")).header("x-forwarded-for", client_address);
        let request = request.header("origin", format!("https://{address}")).header("cookie", "__Host-luci-entry=x");
        request.form(&fields).send().await.expect("an answer").status().as_u16()
    };
    let mut answers = Vec::new();
    // Use each name once, so that only the per-address limit is hit.
    for number in 0..35 {
        answers.push(log_in("192.0.2.1", &format!("user{number}")).await);
    }
    assert_eq!((answers.first(), answers.last()), (Some(&422), Some(&429)), "{answers:?}");
    assert_eq!(log_in("192.0.2.2", "another").await, 422);
}

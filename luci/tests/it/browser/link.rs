//! An open page reports a lost connection to luci and reconnects automatically.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Response};
use backend::repo::accounts::users::Role;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::support::console::{PATIENCE, TestApp};
use crate::support::scene;
use crate::support::window::Window;

const STATE: &str =
    "document.getElementById('link-state').dataset.kind + (document.body.matches('.unlinked') ? ' grey' : '')";

/// Waits until the page shows this state of its connection.
async fn shows(window: &Window, state: &str) {
    let wait = async {
        while window.ask(STATE).await != state {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    if tokio::time::timeout(PATIENCE, wait).await.is_err() {
        panic!("the page never shows {state:?}: {:?}", window.ask(STATE).await);
    }
}

/// Forwards data, unless the proxy is frozen.
async fn pass_on(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, mut frozen: watch::Receiver<bool>) {
    let mut buffer = vec![0; 16 * 1024];
    while let Ok(count @ 1..) = from.read(&mut buffer).await {
        let ended = frozen.wait_for(|frozen| !*frozen).await.is_err();
        if ended || to.write_all(&buffer[..count]).await.is_err() {
            return;
        }
    }
}

/// Starts a proxy in front of luci that keeps connections open while frozen. Returns its address.
async fn proxy(base: &str, frozen: watch::Receiver<bool>) -> String {
    let target = base.trim_start_matches("https://").to_owned();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("address").port();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let (client_reads, client_writes) = client.into_split();
            let (reads, writes) = TcpStream::connect(&target).await.expect("luci").into_split();
            tokio::spawn(pass_on(client_reads, writes, frozen.clone()));
            tokio::spawn(pass_on(reads, client_writes, frozen.clone()));
        }
    });
    format!("https://localhost:{port}")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn page_is_grey_while_its_connection_is_silent() {
    let luci = TestApp::new().await;
    luci.login("admin", Role::Administrator).await;
    let (freeze, frozen) = watch::channel(false);
    let base = proxy(&scene::serve(&luci).await, frozen).await;
    let window = Window::open().await;
    scene::log_in(&window, &base).await;
    shows(&window, "ok").await;
    freeze.send_replace(true);
    shows(&window, "bad grey").await;
    let age = window.ask("document.getElementById('link-age').textContent").await;
    assert!(age.as_str().is_some_and(|age| age.contains(" s ago")), "{age}");
    freeze.send_replace(false);
    shows(&window, "ok").await;
    window.driver.quit().await.expect("the window closes");
}

async fn refuse_streams(State(broken): State<Arc<AtomicBool>>, request: Request, next: Next) -> Response {
    if broken.load(Ordering::Relaxed) && request.uri().path().ends_with("events-stream") {
        return StatusCode::BAD_GATEWAY.into_response();
    }
    next.run(request).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_that_was_answered_with_an_error_is_opened_again() {
    let luci = TestApp::new().await;
    luci.login("admin", Role::Administrator).await;
    let broken = Arc::new(AtomicBool::new(true));
    let refuse = middleware::from_fn_with_state(Arc::clone(&broken), refuse_streams);
    let base = scene::serve_by(&luci, luci::http::router(luci.app.clone()).layer(refuse)).await;
    let window = Window::open().await;
    scene::log_in(&window, &base).await;
    shows(&window, "bad grey").await;
    broken.store(false, Ordering::Relaxed);
    shows(&window, "ok").await;
    window.driver.quit().await.expect("the window closes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slash_opens_the_search_unless_somebody_types() {
    let luci = TestApp::new().await;
    luci.login("admin", Role::Administrator).await;
    let base = scene::serve(&luci).await;
    let window = Window::open().await;
    scene::log_in(&window, &base).await;
    window.visit(&format!("{base}/account")).await;
    let press = |on: &str| {
        format!(
            "({on}.dispatchEvent(new KeyboardEvent('keydown', {{key: '/', bubbles: true}})), document.activeElement.id)"
        )
    };
    assert_ne!(window.ask(&press("document.getElementById('lines')")).await, "find");
    assert_eq!(window.ask(&press("document.body")).await, "find");
    window.driver.quit().await.expect("the window closes");
}

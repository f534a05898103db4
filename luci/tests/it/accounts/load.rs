//! Under unauthenticated load, with low memory and file limits, luci stays small and keeps serving its users.

#![expect(clippy::print_stdout, reason = "the test prints its measurements")]

use std::time::{Duration, Instant};

use axum::http::Method;
use backend::repo::accounts::users::Role;
use futures_util::stream::{self, StreamExt as _};
use luci::http::{AccessRule, routes};

use crate::support::console::TestApp;
use crate::support::program::{Program, User, client};

const REQUESTS: usize = 2_000;
const AT_ONCE: usize = 200;
const GROWTH_MAX_MIB: usize = 50;
/// Limits on luci's address space and open files.
const LIMITS: [&str; 4] = ["prlimit", "--as=2147483648", "--nofile=400", "--"];
/// Maximum slowdown of a user's page under load. The load generators share the CPUs with luci here.
const SLOWER_MAX: u32 = 100;

/// A value of `/proc/PID/status`, in MiB.
fn memory_mib(luci: &Program, name: &str) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{}/status", luci.child.id())).expect("luci runs");
    let line = status.lines().find(|line| line.starts_with(name)).expect("it is there");
    line.split_whitespace().nth(1).and_then(|kib| kib.parse::<usize>().ok()).expect("a number") / 1024
}

async fn time_of_page(user: &User) -> Duration {
    let begun = Instant::now();
    assert_eq!(user.get("/users").await.0, 200, "a user is served");
    begun.elapsed()
}

/// One request on a connection of its own; `None` if luci refused the connection.
async fn disturb(luci: &Program, method: &Method, path: &str) -> Option<u16> {
    let stranger = client().pool_max_idle_per_host(0).build().expect("client");
    let request = match *method {
        Method::GET => stranger.get(luci.url(path)),
        _ => {
            let fields = [("csrf", "x"), ("name", "anna"), ("password", "wrong"), ("token", "x"), ("code", "1")];
            let request = stranger.post(luci.url(path)).header("origin", luci.url(""));
            request.header("cookie", "__Host-luci-entry=x").form(&fields)
        }
    };
    Some(request.send().await.ok()?.status().as_u16())
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort();
    times[times.len() / 2]
}

/// All requests that need no login, and some that fail the access check.
fn kinds() -> Vec<(Method, String)> {
    let open = routes().into_iter().filter(|route| route.rule == AccessRule::Open);
    let refused = ["/", "/nowhere", "/metrics", "/api/v1/clusters"].map(|path| (Method::GET, path.to_owned()));
    open.map(|route| (route.method, route.path.replace("{*path}", "luci.css"))).chain(refused).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strangers_cost_little_memory_and_users_are_served_meanwhile() {
    let prepared = TestApp::new().await;
    prepared.login("anna", Role::Administrator).await;
    prepared.app.repo.close().await;
    let luci = Program::start(&LIMITS, prepared.dir.path()).await;
    let anna = luci.log_in("anna", "correct horse").await;
    let mut idle = Vec::new();
    for _ in 0..20 {
        idle.push(time_of_page(&anna).await);
    }

    // Reset the peak.
    std::fs::write(format!("/proc/{}/clear_refs", luci.child.id()), "5").expect("reset");
    let (before, kinds) = (memory_mib(&luci, "VmRSS"), kinds());
    let requests = (0..REQUESTS).map(|number| {
        let (method, path) = &kinds[number % kinds.len()];
        disturb(&luci, method, path)
    });
    let mut strangers = std::pin::pin!(stream::iter(requests).buffer_unordered(AT_ONCE).collect::<Vec<_>>());
    let mut busy = Vec::new();
    let answers = loop {
        tokio::select! {
            answers = &mut strangers => break answers,
            time = time_of_page(&anna) => busy.push(time),
        }
    };
    let grown = memory_mib(&luci, "VmHWM").saturating_sub(before);
    let answered: Vec<u16> = answers.into_iter().flatten().collect();
    let (idle, busy) = (median(idle), median(busy));
    let figures =
        format!("{} answers, memory {before} + {grown} MiB, page {idle:?} idle, {busy:?} busy", answered.len());
    println!("{figures}");
    assert!(answered.iter().all(|status| *status < 500), "{figures}: {answered:?}");
    // luci refuses some connections: all come from one address here.
    assert!(answered.len() > REQUESTS / 4, "{figures}");
    assert!(grown < GROWTH_MAX_MIB, "{figures}");
    assert!(busy < idle * SLOWER_MAX, "{figures}");
}

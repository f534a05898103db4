//! `cargo xtask demo` without root or namespaces: luci on 127.0.0.1 with three simulated nodes, until Ctrl-C. The only
//! argument is the port.

#![expect(clippy::print_stdout, reason = "the demo prints to the terminal")]

#[path = "../tests/it/fake/mod.rs"]
mod fake;
#[path = "../tests/it/simulated_demo.rs"]
mod simulated_demo;

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use anyhow::{Context as _, Result};
use axum_server::tls_rustls::RustlsConfig;
use backend::app::accounts::login::hash_password;
use backend::repo::accounts::users::Role;
use backend::tls::{self, Purpose};
use luci::server;
use tokio::signal::unix::{SignalKind, signal};

const USER: &str = "admin";
const PASSWORD: &str = "admin-of-the-demo";

#[tokio::main]
async fn main() -> Result<()> {
    let port: u16 = std::env::args().nth(1).map_or(Ok(8084), |port| port.parse()).context("invalid port")?;
    let listener = TcpListener::bind(("127.0.0.1", port))
        .with_context(|| format!("cannot listen on port {port}; choose another one with --port"))?;
    listener.set_nonblocking(true)?;
    let address = listener.local_addr()?;
    let state = tempfile::tempdir()?;
    let app = server::open(state.path(), "localhost").await?;
    backend::resume::resume(&app).await?;
    app.repo.add_user(USER, &hash_password(PASSWORD.into()).await?, Some(Role::Administrator)).await?;
    simulated_demo::add_cluster(&app, state.path()).await?;
    let identity = tls::load_or_make(state.path(), "server", "localhost", Purpose::Server)?;
    let config = RustlsConfig::from_config(Arc::new(tls::server_config(&identity)?));
    let pages = simulated_demo::router(app.clone()).into_make_service_with_connect_info::<SocketAddr>();
    let server = axum_server::from_tcp_rustls(listener, config)?;
    println!(
        "
luci      https://{address}   (accept its self-signed certificate)
log in    {USER} / {PASSWORD}
cluster   simulated: 3 simulated nodes, 5 services

The console is real, but no service runs and no node can fail. Try: move a service, edit it in a
draft, or start a rolling maintenance. Ctrl-C ends it."
    );
    let mut terminated = signal(SignalKind::terminate())?;
    let mut hung_up = signal(SignalKind::hangup())?;
    tokio::select! {
        served = server.serve(pages) => served?,
        interrupted = tokio::signal::ctrl_c() => interrupted?,
        _ = terminated.recv() => {}
        _ = hung_up.recv() => {}
    }
    app.background.stop().await;
    app.repo.close().await;
    Ok(())
}

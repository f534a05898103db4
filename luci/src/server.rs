//! Starts luci: state folder, database, certificates, background work, HTTPS; and stops it without losing anything.

use std::io::Write as _;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use axum_server::Handle;
use axum_server::tls_rustls::{RustlsAcceptor, RustlsConfig};
use backend::app::App;
use backend::app::accounts::login;
use backend::machine;
use backend::resume::resume;
use backend::ricci_client::RicciClients;
use backend::tls::{self, Identity, Purpose};
use hyper_util::rt::TokioTimer;

use crate::connections::{ConnectionLimiter, Limits};
use crate::http;
use crate::options::{ServeOptions, Store};
use crate::state_folder::{self, StateLock, open_repo};

/// Timeout for receiving request headers, and idle timeout of HTTP/1 connections.
const HEAD_WAIT: Duration = Duration::from_secs(30);
/// Maximum size of request headers.
const HEAD_MAX_BYTES: usize = 64 * 1024;
const HEAD_MAX_BYTES_HTTP2: u32 = 64 * 1024;

/// Opens the state folder and creates missing files.
pub async fn open(store: impl Into<Store>, host_name: &str) -> anyhow::Result<App> {
    let store = store.into();
    state_folder::make_folder(&store.state_dir)?;
    let identity = tls::load_or_make(&store.state_dir, "client", host_name, Purpose::Client)?;
    let repo = Box::pin(open_repo(&store)).await?;
    Ok(App::new(repo, RicciClients::new(identity)))
}

/// Serves until SIGTERM or SIGINT.
pub async fn serve(store: Store, serving: ServeOptions) -> anyhow::Result<()> {
    let ServeOptions { listen, host_name, pam_service, keep_days, keep_audit_days, check_hour, trusted_proxies } =
        serving;
    let state_dir = store.state_dir.as_path();
    // If a host name is configured, only that name is printed.
    let others = if host_name.is_some() { Vec::new() } else { reachable_at(listen.ip()) };
    let host_name = host_name.unwrap_or_else(machine::name);
    state_folder::make_folder(state_dir)?;
    let _lock = StateLock::take(state_dir)?;
    let mut app = open(store.clone(), &host_name).await?;
    // An empty value counts as unset.
    if let Some(service) = pam_service.filter(|service| !service.is_empty()) {
        app.log_in_by_pam(&service);
    }
    app.keep_days = keep_days;
    app.keep_audit_days = keep_audit_days;
    app.proxies = trusted_proxies;
    let identity = tls::load_or_make(state_dir, "server", &host_name, Purpose::Server)?;
    app.check_hour = check_hour;
    app.certificate = Some(Arc::clone(&identity.files));
    let listener = TcpListener::bind(listen).with_context(|| format!("listening on {listen}"))?;
    listener.set_nonblocking(true)?;
    let port = listener.local_addr()?.port();
    app.console = format!("https://{host_name}:{port}");
    resume(&app).await.context("taking up what was under way")?;
    app.background.spawn("cleanup", crate::cleanup::run(app.clone(), state_dir.to_owned()));
    if app.has_pam() {
        app.background.spawn("locked accounts", app.clone().follow_locked_accounts());
    }
    tracing::info!(%listen, fingerprint = tls::fingerprint(&identity.certificate), "luci serves");
    announce(&app, &host_name, &others, port).await?;

    let handle = Handle::new();
    let stopping = handle.clone();
    let background = app.background.clone();
    let repo = app.repo.clone();
    tokio::spawn(async move {
        stop_signal().await;
        tracing::info!("luci stops");
        stopping.graceful_shutdown(Some(http::GRACE));
        // Closes the event streams of open pages, which would otherwise keep their connections open.
        background.stop().await;
    });
    answer(app, listener, &identity, handle, Limits::default()).await?;
    repo.close().await;
    Ok(())
}

/// Serves requests until shut down through the handle.
pub async fn answer(
    app: App,
    listener: TcpListener,
    identity: &Identity,
    handle: Handle<SocketAddr>,
    limits: Limits,
) -> anyhow::Result<()> {
    let config = RustlsConfig::from_config(Arc::new(tls::server_config(identity)?));
    let limiter = ConnectionLimiter::new(limits, app.proxies.clone()).listening_on(listener.local_addr()?.ip());
    let acceptor = RustlsAcceptor::new(config).acceptor(limiter);
    let mut server = axum_server::from_tcp(listener)?.acceptor(acceptor).handle(handle);
    server.http_builder().http1().timer(TokioTimer::new()).header_read_timeout(HEAD_WAIT).max_buf_size(HEAD_MAX_BYTES);
    server.http_builder().http2().timer(TokioTimer::new()).max_header_list_size(HEAD_MAX_BYTES_HTTP2);
    let service = http::router(app).into_make_service_with_connect_info::<SocketAddr>();
    server.serve(service).await.context("serving")
}

/// The addresses at which remote browsers can reach luci.
fn reachable_at(listening: IpAddr) -> Vec<IpAddr> {
    let mut addresses = if listening.is_unspecified() { machine::addresses() } else { vec![listening] };
    // A container host can have hundreds of addresses.
    addresses.truncate(8);
    addresses
}

/// Prints the one-time link when nobody can log in yet. It is also in the log.
async fn announce(app: &App, host_name: &str, addresses: &[IpAddr], port: u16) -> anyhow::Result<()> {
    let Some(token) = login::setup_token(&app.repo).await? else { return Ok(()) };
    let link = format!("https://{host_name}:{port}/setup?token={token}");
    tracing::warn!(link, "no administrator exists yet; create one with this one-time link");
    let mut out = std::io::stdout().lock();
    writeln!(out, "Open this link to set the administrator's password (it works once):\n{link}")?;
    if !addresses.is_empty() {
        writeln!(out, "If your browser cannot find {host_name}, use an address of this machine:")?;
    }
    for address in addresses {
        writeln!(out, "https://{}/setup?token={token}", SocketAddr::new(*address, port))?;
    }
    out.flush()?;
    Ok(())
}

async fn stop_signal() {
    use tokio::signal::unix::{SignalKind, signal};
    match (signal(SignalKind::terminate()), signal(SignalKind::interrupt())) {
        (Ok(mut terminate), Ok(mut interrupt)) => {
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
        }
        _ => std::future::pending().await,
    }
}

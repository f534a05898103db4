//! The `ricci` subcommands: `serve`, and the utilities that an administrator runs on the node.

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use machine::process::detach;
use model::conf::services::databases::DatabaseKind;
use model::control_socket::{Reply, SocketRequest};
use model::ids::ServiceName;
use model::status::CopyRole;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use crate::api::listener;
use crate::app::{self, App};
use crate::auth::tls::{self, Identity};
use crate::auth::tokens;
use crate::balancer;
use crate::clock::now_ms;
use crate::cluster::conf::{self, ConfHeader};
use crate::host::Daemon;
use crate::host::log::OwnLines;
use crate::legacy::{self, Legacy};
use crate::managers::{revocations, root_login};
use crate::options::{Options, Switch};

/// Serves until SIGTERM or SIGINT.
pub async fn serve(options: Options, own: OwnLines) -> anyhow::Result<()> {
    let identity = Identity::open(&options.state_dir, &app::hostname())?;
    let tls = identity.server_config()?;
    let (stop, stopping) = watch::channel(false);
    let listener = listener::bind(options.listen)
        .with_context(|| format!("cannot listen on {}; is another ricci running?", options.listen))?;
    let address = listener.local_addr().context("cannot determine the listen address")?;
    let app = Arc::new(App::open(Options { listen: address, ..options }, own, stopping.clone())?);
    let fingerprint = identity.fingerprint().pairs();
    tracing::info!(%address, fingerprint, version = release::VERSION, "listening");
    if let Err(error) = app.operations.resume(&app).await {
        tracing::error!(?error, "cannot resume the operation that was in progress");
    }
    let legacy = Legacy::new(&app.options.state_dir);
    if app.options.legacy_protocol == Switch::On {
        legacy::resume(&app, &legacy).await;
    }
    // Ends with the runtime.
    tokio::spawn(balancer::synchronize(Arc::clone(&app)));
    tokio::spawn(crate::applications::keep_images(Arc::clone(&app)));
    tokio::spawn(crate::service_files::listen(Arc::clone(&app)));
    tokio::spawn(crate::cluster::clean_leaves::listen(Arc::clone(&app)));
    tokio::spawn(crate::deleted_node::follow(Arc::clone(&app)));
    tokio::spawn(revocations::follow(Arc::clone(&app)));
    tokio::spawn(root_login::follow(Arc::clone(&app)));
    let mut terminate = signal(SignalKind::terminate()).context("cannot handle SIGTERM")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot handle SIGINT")?;
    let serving = listener::serve(Arc::clone(&app), legacy, listener, tls, stopping);
    tokio::pin!(serving);
    tokio::select! {
        () = &mut serving => {}
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    tracing::info!("stopping");
    // The receivers live in `app`, so this cannot fail.
    let _ = stop.send(true);
    serving.await;
    Ok(())
}

/// Prints a one-time token for pairing.
pub fn token(options: &Options) -> anyhow::Result<()> {
    let mut random = [0; 16];
    anyhow::ensure!(tls::fill_random(&mut random), "cannot generate a token: no random data from the system");
    let identity = Identity::open(&options.state_dir, &app::hostname())?;
    let token = app::tokens(&options.state_dir).create(&random, now_ms()).context("cannot store the token")?;
    let mut out = io::stdout().lock();
    writeln!(out, "{token}")?;
    let mut hint = io::stderr().lock();
    writeln!(
        hint,
        "valid once, for {} minutes. Certificate fingerprint of this node:\n{}",
        tokens::LIFE_MS / 60_000,
        identity.fingerprint().pairs()
    )?;
    Ok(())
}

/// Prints the fingerprint of this node's certificate.
pub fn fingerprint(options: &Options) -> anyhow::Result<()> {
    let identity = Identity::open(&options.state_dir, &app::hostname())?;
    writeln!(io::stdout().lock(), "{}", identity.fingerprint().pairs())?;
    Ok(())
}

/// Prints what a manager would see of this node.
pub async fn status(options: Options) -> anyhow::Result<()> {
    let identity = Identity::open(&options.state_dir, &app::hostname())?;
    let (_stop, stopping) = watch::channel(false);
    let app = App::open(options, OwnLines::default(), stopping)?;
    let mut out = io::stdout().lock();
    writeln!(out, "Node          {}", app.hostname)?;
    writeln!(out, "Fingerprint   {}", identity.fingerprint().pairs())?;
    match conf::read(&app).await {
        Ok(None) => writeln!(out, "Cluster       none")?,
        Ok(Some((ConfHeader { cluster: Some(name), version, .. }, _))) => {
            writeln!(out, "Cluster       {name}, version {version}")?;
        }
        Ok(Some(_)) => writeln!(
            out,
            "Cluster       unknown: {} is not valid; run ccs_config_validate",
            app.options.conf.display()
        )?,
        Err(_) => writeln!(out, "Cluster       unknown: cannot read {}", app.options.conf.display())?,
    }
    for daemon in [Daemon::Corosync, Daemon::Rgmanager] {
        let state = app.host.state(daemon).await?;
        let running = if state.running { "running" } else { "not running" };
        let boot = if state.enabled_at_boot { ", starts at boot" } else { "" };
        writeln!(out, "{:<13} {running}{boot}", daemon.name())?;
    }
    let answers = app.rgmanager.ask(&SocketRequest::Status, Duration::from_secs(3)).await;
    let answers = answers.map_or_else(|error| format!("no: {}", model::chain(&error)), |_| "yes".to_owned());
    writeln!(out, "Answers       {answers}")?;
    let managers = app.pins.all();
    writeln!(out, "Paired with   {} manager{}", managers.len(), if managers.len() == 1 { "" } else { "s" })?;
    for manager in managers {
        writeln!(out, "  {}  {}", manager.fingerprint.pairs(), manager.label)?;
    }
    Ok(())
}

/// Rebuilds indexes for the locales of this node.
pub async fn reindex(options: Options, name: &str) -> anyhow::Result<()> {
    let (_stop, stopping) = watch::channel(false);
    let service = ServiceName::parse(name);
    let app = App::open(options, OwnLines::default(), stopping)?;
    let text = conf::document(&app).await.map_err(|error| anyhow::anyhow!(error.told()))?.text;
    let database = model::conf::load_view(&text).and_then(|conf| conf.service(&service)?.database.clone());
    let database = database
        .filter(|it| it.kind == DatabaseKind::Postgresql)
        .with_context(|| format!("{name} is not a replicated PostgreSQL"))?;
    // A copy that has just started reports its locales within a minute.
    for seconds_left in (0..60).rev() {
        let Reply::Status { status } = app.rgmanager.ask(&SocketRequest::Status, Duration::from_secs(10)).await? else {
            anyhow::bail!("rgmanager did not report its status")
        };
        let state = status.service(&service).and_then(|it| it.database.as_deref());
        let found = state.and_then(|it| Some((it.copy(it.primary.as_ref()?)?, &it.copies)));
        let (own, copies) = found.with_context(|| format!("{name} is not running; start it first"))?;
        let primary = &own.node;
        anyhow::ensure!(
            status.node(primary).is_some_and(|it| it.local),
            "the primary of {name} is on {primary}; run the command there"
        );
        let mut running = copies.iter().filter(|it| !matches!(it.role, CopyRole::Stopped | CopyRole::Offline));
        if seconds_left > 0 && running.clone().any(|copy| copy.figures.uses.is_none()) {
            tokio::time::sleep(Duration::from_secs(1)).await;
            continue;
        }
        // As the primary, such a copy would damage the new indexes.
        let other = running.find(|copy| copy.node != *primary && copy.figures.may_sort_unlike(&own.figures));
        let Some(node) = other.map(|copy| &copy.node) else { break };
        anyhow::bail!(
            "{node} has not reported the same locales. Put the older node in standby until it is upgraded; \
            if that is {node}: clusvcadm --standby {node}"
        );
    }
    rgmanager::reindex(&database, |line| drop(writeln!(io::stdout(), "{line}"))).await.map_err(anyhow::Error::msg)
}

/// Regenerates corosync.conf from cluster.conf, if it was generated from one. Run by systemd before it starts corosync.
pub async fn refresh_corosync_conf(options: Options) -> anyhow::Result<()> {
    let (_stop, stopping) = watch::channel(false);
    let app = App::open(options, OwnLines::default(), stopping)?;
    conf::refresh(&app).await.map_err(|error| anyhow::anyhow!("corosync.conf was not changed: {}", error.told()))
}

/// The second stage of starting a daemon. Returns only on failure.
pub fn become_daemon(pid_file: &Path, program: &OsString, arguments: &[OsString]) -> io::Error {
    detach::become_daemon(pid_file, program, arguments)
}

//! A configuration that an old client has stored but not activated (rhel6.md#stored-configurations). `ccs` of RHEL 6
//! sends every step, and a step such as a fence method without device is not a valid configuration.
//!
//! Used by `cluster`, `service` and `key`. A draft applies only until another configuration becomes active.

use std::path::PathBuf;

use commands::cluster::stored_conf;
use machine::atomic_files;
use management::wire::api::PutConf;
use model::conf::check::is_unfinished;
use model::conf::{Finding, Severity, load};

use super::call::FunctionError;
use crate::app::App;
use crate::cluster::conf;
use crate::control_socket::LISTEN_POLL;

/// It may hold fence device passwords.
const FILE_MODE: u32 = 0o600;

pub(super) fn path(app: &App) -> PathBuf {
    app.options.state_dir.join(stored_conf::FILE)
}

/// The missing parts, if there are no other errors.
pub(super) fn missing(text: &str) -> Option<String> {
    let errors = errors(load(text).findings);
    errors.iter().all(is_unfinished).then(|| list(&errors)).flatten()
}

/// The errors of a configuration, except those that `present` has too. `None` if there are none or the text is not a
/// configuration.
pub(super) fn wrong(text: &str, present: Option<&str>) -> Option<String> {
    let loaded = load(text);
    loaded.conf.as_ref()?;
    let findings = loaded.accept_after(present.unwrap_or_default()).err()?;
    list(&errors(findings))
}

fn errors(findings: Vec<Finding>) -> Vec<Finding> {
    findings.into_iter().filter(|finding| finding.severity == Severity::Error).collect()
}

fn list(errors: &[Finding]) -> Option<String> {
    let texts: Vec<&str> = errors.iter().map(|error| error.text.as_str()).collect();
    (!texts.is_empty()).then(|| texts.join("; "))
}

pub(super) async fn keep(app: &App, text: &str, in_force: Option<&str>) -> Result<(), FunctionError> {
    let path = path(app);
    let text = stored_conf::render(text, in_force);
    atomic_files::off_loop(move || atomic_files::write_atomic(&path, text.as_bytes(), FILE_MODE))
        .await
        .map_err(|error| FunctionError::new(model::chain(&error)))
}

/// The draft, if it was made from this configuration.
pub(super) async fn after(app: &App, in_force: Option<&str>) -> Option<String> {
    let path = path(app);
    let bytes = atomic_files::off_loop(move || atomic_files::read(&path)).await.ok()??;
    stored_conf::pending(str::from_utf8(&bytes).ok()?, in_force).map(str::to_owned)
}

/// Before the cluster starts here, replaces cluster.conf with a draft that has no errors: in RHEL 6, the stored file
/// took effect at the next start.
pub(super) async fn install(app: &App, origin: &str) -> Result<(), FunctionError> {
    let present = conf::document(app).await.ok().map(|document| document.text);
    let Some(text) = after(app, present.as_deref()).await else { return Ok(()) };
    if app.rgmanager.listens(LISTEN_POLL).await {
        return Ok(());
    }
    if let Some(wrong) = wrong(&text, present.as_deref()) {
        tracing::warn!(origin, wrong, "the stored configuration has errors; starting with the previous one");
        return Ok(());
    }
    let put = PutConf { text, origin: origin.to_owned(), offline: true, despite_agents: false };
    conf::put_offline(app, origin, &put).await?;
    forget(app).await;
    Ok(())
}

pub(super) async fn forget(app: &App) {
    let path = path(app);
    // A leftover draft is ignored because its version is old.
    let _ = atomic_files::off_loop(move || atomic_files::remove(&path)).await;
}

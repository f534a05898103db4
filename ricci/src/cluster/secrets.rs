//! Secrets that cluster.conf refers to. A manager stores them, and reads them to copy them to another node. They are
//! never logged. `routes` restricts access to paired managers, as for the corosync key.

use std::collections::BTreeSet;

use machine::atomic_files::off_loop;
use management::wire::api::{ProblemCode, Secret, SecretNames};
use model::conf::Document;
use model::conf::cluster::voter::VOTER;
use model::conf::secrets::sealed::{self, referred};
use node::secrets::SecretError;

use super::conf;
use crate::app::App;
use crate::http::problem::ApiError;

/// More would be a mistake or an attack on the disk.
const SECRETS_MAX: usize = 2000;

impl From<SecretError> for ApiError {
    fn from(error: SecretError) -> Self {
        match &error {
            SecretError::Missing { .. } => Self::new(ProblemCode::NotFound, error.to_string()),
            SecretError::NoValue { .. } | SecretError::Name { .. } => Self::bad_request(error.to_string()),
            SecretError::Other { .. } => Self::refused(error.to_string()),
            SecretError::File { .. } => Self::internal(&error),
        }
    }
}

/// Names only.
pub(crate) async fn names(app: &App) -> Result<SecretNames, ApiError> {
    let missing = missing(app).await?;
    let secrets = app.secrets.clone();
    Ok(SecretNames { present: off_loop(move || secrets.names()).await, missing })
}

/// Secrets that the cluster.conf on disk refers to but this node lacks.
pub(crate) async fn missing(app: &App) -> Result<Vec<String>, ApiError> {
    let Some((_, text)) = conf::read(app).await? else { return Ok(Vec::new()) };
    if is_voter(app, &text).await {
        return Ok(Vec::new());
    }
    let secrets = app.secrets.clone();
    Ok(off_loop(move || {
        let (document, _) = Document::parse(&text);
        let names: BTreeSet<String> =
            secrets.missing(&document).iter().filter_map(|found| referred(&found.value)).map(str::to_owned).collect();
        names.into_iter().collect()
    })
    .await)
}

/// The voter fences nobody and runs nothing, so it needs no secrets.
async fn is_voter(app: &App, text: &str) -> bool {
    // Parsing takes time, and most clusters have none.
    let Some(text) = text.contains(VOTER).then(|| text.to_owned()) else { return false };
    let corosync_dir = app.options.corosync_dir.clone();
    let is_voter = move |conf| node::corosync::conf::is_voter(&conf, &corosync_dir);
    off_loop(move || model::conf::load_view(&text).is_some_and(is_voter)).await
}

pub(crate) async fn read(app: &App, who: &str, name: &str) -> Result<Secret, ApiError> {
    let secrets = app.secrets.clone();
    let wanted = name.to_owned();
    let value = off_loop(move || secrets.read(&wanted)).await?;
    tracing::info!(who, name, "secret sent to a manager, for another node");
    Ok(Secret { value })
}

pub(crate) async fn put(app: &App, who: &str, name: &str, secret: Secret) -> Result<(), ApiError> {
    if is_voter(app, &conf::read(app).await?.map(|(_, text)| text).unwrap_or_default()).await {
        return Err(ApiError::refused("this machine is the voter, which stores no passwords".to_owned()));
    }
    let _one_at_a_time = app.changing_files.lock().await;
    let secrets = app.secrets.clone();
    let wanted = name.to_owned();
    let is_new = off_loop(move || {
        if secrets.names().len() >= SECRETS_MAX && !secrets.has(&wanted) {
            return Err(ApiError::refused(format!("this node already has {SECRETS_MAX} secrets; remove unused ones")));
        }
        Ok(secrets.write(&wanted, &secret.value)?)
    })
    .await?;
    if is_new {
        tracing::info!(who, name, "secret stored");
    }
    Ok(())
}

pub(crate) async fn remove(app: &App, who: &str, name: &str) -> Result<(), ApiError> {
    let _one_at_a_time = app.changing_files.lock().await;
    if let Some((_, text)) = conf::read(app).await? {
        let (document, _) = Document::parse(&text);
        if sealed::references(&document).iter().any(|found| referred(&found.value) == Some(name)) {
            return Err(ApiError::refused(format!(
                "cannot remove the secret {name}: cluster.conf on this node uses it"
            )));
        }
    }
    let secrets = app.secrets.clone();
    let wanted = name.to_owned();
    if !off_loop(move || secrets.remove(&wanted)).await? {
        return Err(ApiError::new(ProblemCode::NotFound, format!("this node has no secret {name}")));
    }
    tracing::info!(who, name, "secret removed");
    Ok(())
}

//! The latest configuration and its resources, for the API.

use backend::app::{App, AppError};
use backend::repo::clusters::Cluster;
use backend::repo::configuration::versions::StoredConf;
use management::formats::secret_marks::{MASK, holds_secret, without_passwords};
use model::conf::LoadedConf;
use model::conf::edit::Attributes;
use model::conf::secrets::sealed;

/// The latest version, without any draft.
pub(in crate::http::api) async fn newest(app: &App, cluster: &Cluster) -> Result<(StoredConf, LoadedConf), AppError> {
    let stored = app.repo.newest_conf(cluster.id).await?;
    let stored =
        stored.ok_or_else(|| AppError::Unreachable("the configuration of this cluster is not available yet".into()))?;
    let loaded = app.load_conf(&stored);
    Ok((stored, loaded))
}

/// Attributes without secrets; references to secrets are included.
pub(in crate::http::api) fn mask_secrets(attributes: &Attributes) -> Attributes {
    let is_secret = |name: &str| holds_secret(name, |other| attributes.get(other).map(String::as_str));
    let shown = |(name, value): (&String, &String)| match is_secret(name) && sealed::referred(value).is_none() {
        true => (name.clone(), MASK.to_owned()),
        false => (name.clone(), without_passwords(name, value).into_owned()),
    };
    attributes.iter().map(shown).collect()
}

//! Package updates on a node.

use management::api::path;
use management::packages::{NodePackages, UpdatePackages};
use reqwest::Method;

use super::{QUICK, Result, Ricci, SLOW};

impl Ricci {
    /// Whether the node allows package updates, and its latest update.
    pub async fn packages(&self) -> Result<NodePackages> {
        self.call(Method::GET, path::PACKAGE_UPDATE, None::<&()>, QUICK).await
    }

    pub async fn update_packages(&self, update: &UpdatePackages) -> Result<()> {
        self.patient()?.send(Method::POST, path::PACKAGE_UPDATE, Some(update), SLOW).await.map(|_| ())
    }
}

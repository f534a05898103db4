//! Lists and revokes the managers that are paired with the nodes.

use model::sentence;
use procedures::clusters::managers::{self, Pairings, RevocationResult};

use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;

impl App {
    pub async fn managers(&self, cluster: &Cluster) -> Result<Pairings, AppError> {
        Ok(Pairings::read(&self.reach(cluster)).await?)
    }

    pub async fn revoke_manager(
        &self,
        who: &Principal,
        cluster: &Cluster,
        fingerprint: &str,
    ) -> Result<RevocationResult, AppError> {
        let revoked = managers::revoke(&self.reach(cluster), fingerprint).await;
        let result = match &revoked {
            Ok(revoked) => revoked.summary.clone(),
            Err(error) => sentence!("failed: {error}", error = error.text()).into(),
        };
        self.audit(who, Some(&cluster.name), "revoke-manager", fingerprint, "", result).await?;
        Ok(revoked?)
    }
}

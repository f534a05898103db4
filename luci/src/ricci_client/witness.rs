//! The witness of a cluster, on one node.

use std::time::Duration;

use management::api::{ProblemCode, path};
use management::witness::{ProbeWitness, WitnessCertificate, WitnessProbe, WitnessVote};
use reqwest::Method;

use super::{QUICK, Result, Ricci, RicciError, SLOW};

/// ricci's own timeout is 120 s.
const IMPORT: Duration = Duration::from_secs(130);

impl Ricci {
    pub async fn probe_witness(&self, probe: &ProbeWitness) -> Result<WitnessProbe> {
        self.patient()?.call(Method::POST, path::WITNESS_PROBE, Some(probe), SLOW).await
    }

    /// `None` if the quorum device was set up by hand.
    pub async fn witness_certificate(&self) -> Result<Option<WitnessCertificate>> {
        match self.call(Method::GET, path::WITNESS, None::<&()>, QUICK).await {
            Err(RicciError::Older { .. }) => Ok(None),
            Err(error) if error.problem().is_some_and(|problem| problem.code == ProblemCode::NotFound) => Ok(None),
            result => result.map(Some),
        }
    }

    pub async fn put_witness_certificate(&self, certificate: &WitnessCertificate) -> Result<()> {
        self.patient()?.send(Method::PUT, path::WITNESS, Some(certificate), IMPORT).await.map(|_| ())
    }

    pub async fn delete_witness_certificate(&self) -> Result<()> {
        match self.send(Method::DELETE, path::WITNESS, None::<&()>, SLOW).await {
            Err(RicciError::Older { .. }) => Ok(()),
            result => result.map(|_| ()),
        }
    }

    /// Waits until the node has the vote, or ricci gives up.
    pub async fn witness_vote(&self) -> Result<WitnessVote> {
        self.patient()?.call(Method::GET, path::WITNESS_VOTE, None::<&()>, SLOW).await
    }
}

//! Lets the history of a service follow its rename, whether luci or `ccs` made it, and also if luci was not running.

use shared::conf::{load_view, renames};
use shared::ids::ConfDigest;

use crate::ids::ClusterId;
use crate::repo::{Repo, RepoError};
use crate::ricci_client::Ricci;

/// Moves the history from the names of one configuration to those of another. False: the member did not send the
/// newer one; try again.
pub(super) async fn follow(
    repo: &Repo,
    ricci: &Ricci,
    cluster: ClusterId,
    (from, to): (&ConfDigest, &ConfDigest),
) -> Result<bool, RepoError> {
    let Some(before) = repo.conf_by_digest(cluster, from).await? else { return Ok(true) };
    let after = match repo.conf_by_digest(cluster, to).await? {
        Some(stored) => stored.text,
        None => match ricci.conf().await {
            Ok(document) if document.digest == *to => document.text,
            _ => return Ok(false),
        },
    };
    let (Some(before), Some(after)) = (load_view(&before.text), load_view(&after)) else { return Ok(true) };
    let mut left = renames::between(&before, &after);
    // After several versions, a name may have passed to another service: its history must move away first.
    while let Some(old) = left.iter().find(|(_, new)| !left.contains_key(*new)).map(|(old, _)| old.clone()) {
        if let Some(new) = left.remove(&old) {
            repo.rename_service(cluster, &old, &new).await?;
        }
    }
    Ok(true)
}

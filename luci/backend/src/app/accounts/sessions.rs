//! Finds the user of a session or of an API token.

use super::access::{Access, Limit, Principal, Proof, Scope};
use crate::app::App;
use crate::repo::RepoError;

impl App {
    /// Finds the user of a session. `browser`: the User-Agent header; `None` for a page that is already open.
    pub async fn who_by_session(
        &self,
        token_hash: &str,
        browser: Option<&str>,
        address: &str,
    ) -> Result<Option<Principal>, RepoError> {
        let Some(session) = self.repo.session(token_hash, browser).await? else { return Ok(None) };
        let grants = self.repo.grants_of(session.user_id).await?;
        Ok(Some(Principal {
            id: session.user_id,
            name: session.user_name,
            access: Access::new(session.everywhere, grants, None)
                .with_tags(self.repo.tag_grants_of(session.user_id).await?),
            scope: Scope::Luci,
            address: address.to_owned(),
            proof: Proof::Session { token_hash: token_hash.to_owned(), csrf: session.csrf },
            preferences: session.preferences,
            form: None,
        }))
    }

    /// Finds the user of an API token.
    pub async fn who_by_token(&self, token_hash: &str, address: &str) -> Result<Option<Principal>, RepoError> {
        let Some(token) = self.repo.api_token(token_hash).await? else { return Ok(None) };
        let Some(user) = self.repo.user(token.user_id).await?.filter(|user| !user.is_disabled) else { return Ok(None) };
        let grants = self.repo.grants_of(user.id).await?;
        let limit = Limit { role: token.role, cluster: token.cluster_id };
        Ok(Some(Principal {
            id: user.id,
            name: user.name,
            access: Access::new(user.everywhere, grants, Some(limit))
                .with_tags(self.repo.tag_grants_of(user.id).await?),
            scope: Scope::Luci,
            address: address.to_owned(),
            proof: Proof::Token { token_hash: token_hash.to_owned(), name: token.name },
            preferences: user.preferences,
            form: None,
        }))
    }

    /// Loads the user again, so that an open page respects changed permissions. `None` if the session or token has
    /// ended, if the role on the subject was removed, or if the account must set up a second factor.
    pub async fn still(&self, who: &Principal) -> Result<Option<Principal>, RepoError> {
        let now = match &who.proof {
            Proof::Session { token_hash, .. } => self.who_by_session(token_hash, None, &who.address).await?,
            Proof::Token { token_hash, .. } => self.who_by_token(token_hash, &who.address).await?,
        };
        let gone = |now: &Principal| matches!(now.scope, Scope::Cluster(_)) && now.role().is_none();
        let Some(now) = now.map(|now| Principal { scope: who.scope, ..now }).filter(|now| !gone(now)) else {
            return Ok(None);
        };
        Ok((!self.lacks_factor(&now).await?).then_some(now))
    }
}

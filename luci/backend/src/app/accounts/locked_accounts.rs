//! Ends the sessions and revokes the tokens of PAM accounts that the system has locked or deleted. A directory that
//! does not respond ends nothing, because the console must work during an outage.

use std::time::Duration;

use pam::PasswordResult;

use crate::app::App;
use crate::repo::RepoError;
use crate::repo::accounts::users::LoginMethod;

const EVERY: Duration = Duration::from_secs(30);

impl App {
    /// Runs until luci stops.
    pub async fn follow_locked_accounts(self) {
        loop {
            if let Err(error) = self.log_out_locked_accounts().await {
                tracing::warn!(error = model::chain(&error), "cannot check for locked accounts");
            }
            tokio::time::sleep(EVERY).await;
        }
    }

    /// Queries PAM for each account that has a session or a token.
    pub async fn log_out_locked_accounts(&self) -> Result<(), RepoError> {
        let Some(pam) = &self.pam else { return Ok(()) };
        for user in self.repo.users().await? {
            if user.login != LoginMethod::Pam {
                continue;
            }
            let tokens = self.repo.api_tokens_of(user.id).await?;
            if tokens.is_empty() && self.repo.sessions_of(user.id).await?.is_empty() {
                continue;
            }
            match pam.account_checks.check_account(&pam.service, &user.name).await {
                PasswordResult::Right => {}
                PasswordResult::Unknown(why) => tracing::debug!(user = user.name, why, "cannot check the account"),
                PasswordResult::Wrong | PasswordResult::NoUser => {
                    self.repo.end_sessions_of(user.id).await?;
                    for token in tokens {
                        self.repo.revoke_api_token(user.id, token.id).await?;
                    }
                    self.watchers.touch_rights();
                    let result = "locked in PAM; all sessions were logged out and all tokens revoked";
                    self.audit_of("luci", "local", "end-session", &user.name, result).await?;
                }
            }
        }
        Ok(())
    }
}

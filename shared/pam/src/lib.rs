//! Checks passwords with PAM: ricci for the system user `ricci`, luci for accounts that use the system login. PAM
//! blocks and can hang (LDAP, a delay after failures), so each check has a thread, a deadline and one of a few slots. A
//! hung check keeps its slot until PAM returns, which affects only logins.
// SPDX-License-Identifier: MIT OR Apache-2.0

use std::sync::Arc;
use std::time::Duration;

use pam_client2::conv_mock::Conversation;
use pam_client2::{Context, ErrorCode, Flag};
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// The result of a password check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PasswordResult {
    /// The password is right and the account may log in.
    Right,
    Wrong,
    /// The user does not exist.
    NoUser,
    /// The check could not run. Contains the reason.
    Unknown(String),
}

/// Limits the number and duration of checks.
#[derive(Debug)]
pub struct PasswordChecks {
    places: Arc<Semaphore>,
    deadline: Duration,
}

impl PasswordChecks {
    /// At most `places` checks at the same time; each times out after `deadline`. pam_unix itself waits about 2 s after
    /// a failure.
    pub fn new(places: usize, deadline: Duration) -> Self {
        Self { places: Arc::new(Semaphore::new(places)), deadline }
    }

    /// Checks the user's password with this PAM service.
    pub async fn check(&self, service: &str, user: &str, password: String) -> PasswordResult {
        self.ask(service, user, Some(password)).await
    }

    /// Checks only whether the user may log in: the result is `Wrong` for an account that is locked or has expired.
    pub async fn check_account(&self, service: &str, user: &str) -> PasswordResult {
        self.ask(service, user, None).await
    }

    async fn ask(&self, service: &str, user: &str, password: Option<String>) -> PasswordResult {
        let Ok(place) = Arc::clone(&self.places).try_acquire_owned() else {
            return PasswordResult::Unknown("earlier checks of a password have not ended yet".into());
        };
        let service = service.to_owned();
        let user = user.to_owned();
        let check = tokio::task::spawn_blocking(move || {
            let verdict = ask_pam(&service, &user, password);
            drop(place);
            verdict
        });
        match timeout(self.deadline, check).await {
            Ok(Ok(verdict)) => verdict,
            Ok(Err(_)) => PasswordResult::Unknown("the check of the password ended abnormally".into()),
            Err(_) => PasswordResult::Unknown(format!("PAM did not answer within {} seconds", self.deadline.as_secs())),
        }
    }
}

fn ask_pam(service: &str, user: &str, password: Option<String>) -> PasswordResult {
    // Some stacks accept an empty password for accounts that have none.
    if password.as_ref().is_some_and(|password| password.is_empty() || password.contains('\0')) {
        return PasswordResult::Wrong;
    }
    let has_password = password.is_some();
    let conversation = Conversation::with_credentials(user, password.unwrap_or_default());
    let checked = Context::new(service, Some(user), conversation).and_then(|mut context| {
        if has_password {
            context.authenticate(Flag::SILENT | Flag::DISALLOW_NULL_AUTHTOK)?;
        }
        context.acct_mgmt(Flag::SILENT | Flag::DISALLOW_NULL_AUTHTOK)
    });
    match checked {
        Ok(()) => PasswordResult::Right,
        Err(error) => match error.code() {
            ErrorCode::AUTH_ERR | ErrorCode::MAXTRIES | ErrorCode::PERM_DENIED | ErrorCode::ACCT_EXPIRED => {
                PasswordResult::Wrong
            }
            ErrorCode::USER_UNKNOWN => PasswordResult::NoUser,
            _ => PasswordResult::Unknown(format!("PAM says: {error}")),
        },
    }
}

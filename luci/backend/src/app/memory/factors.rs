//! Logins that wait for their second factor, and secrets that wait for their first code or for the rest of their form.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use crate::ids::UserId;
use crate::{clock, tokens};

/// Time limit for entering a code after the password or after the secret was shown.
const PENDING_MS: i64 = 10 * 60 * 1000;
/// Number of invalid codes after which the login must start over.
pub(in crate::app) const TRIES: u32 = 5;
/// Maximum number of logins and setups in progress; the oldest is removed when it is exceeded.
const PENDING_MAX: usize = 1000;

/// A login with a correct password and a missing code.
#[derive(Debug, Clone)]
pub(in crate::app) struct PendingLogin {
    pub(in crate::app) user: UserId,
    /// The User-Agent header; another browser cannot continue this login.
    pub(in crate::app) browser: String,
    /// As it was when the password was checked.
    pub(in crate::app) password_hash: String,
    tries: u32,
    at: i64,
}

/// Logins and setups in progress; lost when luci restarts.
#[derive(Clone, Default)]
pub(crate) struct Pending {
    logins: Arc<Mutex<HashMap<String, PendingLogin>>>,
    /// By session, so that another session of the same account cannot see the secret without the password.
    secrets: Arc<Mutex<HashMap<String, (String, i64)>>>,
}

impl Pending {
    /// Stores that the password was correct; returns the token for the browser.
    pub(in crate::app) fn begin(&self, user: UserId, password_hash: &str, browser: &str) -> String {
        let token = tokens::random();
        let now = clock::now_ms();
        let mut logins = self.logins.lock().unwrap_or_else(PoisonError::into_inner);
        logins.retain(|_, login| now - login.at < PENDING_MS);
        if logins.len() >= PENDING_MAX
            && let Some(oldest) = logins.iter().min_by_key(|(_, login)| login.at).map(|(token, _)| token.clone())
        {
            logins.remove(&oldest);
        }
        logins.insert(
            tokens::hash(&token),
            PendingLogin {
                user,
                password_hash: password_hash.to_owned(),
                browser: browser.to_owned(),
                tries: 0,
                at: now,
            },
        );
        token
    }

    /// Counts an attempt; the last one cancels the login.
    pub(in crate::app) fn take_try(&self, token: &str) -> Option<PendingLogin> {
        let now = clock::now_ms();
        let hash = tokens::hash(token);
        let mut logins = self.logins.lock().unwrap_or_else(PoisonError::into_inner);
        let login = logins.get_mut(&hash).filter(|login| now - login.at < PENDING_MS)?;
        login.tries += 1;
        let login = login.clone();
        if login.tries >= TRIES {
            logins.remove(&hash);
        }
        Some(login)
    }

    pub(in crate::app) fn end(&self, token: &str) {
        self.logins.lock().unwrap_or_else(PoisonError::into_inner).remove(&tokens::hash(token));
    }

    pub(in crate::app) fn put_secret(&self, session: &str, secret: &str) {
        let now = clock::now_ms();
        let mut secrets = self.secrets.lock().unwrap_or_else(PoisonError::into_inner);
        secrets.retain(|_, (_, at)| now - *at < PENDING_MS);
        secrets.insert(session.to_owned(), (secret.to_owned(), now));
    }

    pub(in crate::app) fn secret(&self, session: &str) -> Option<String> {
        let secrets = self.secrets.lock().unwrap_or_else(PoisonError::into_inner);
        secrets.get(session).filter(|(_, at)| clock::now_ms() - at < PENDING_MS).map(|(secret, _)| secret.clone())
    }

    pub(in crate::app) fn forget_secret(&self, session: &str) {
        self.secrets.lock().unwrap_or_else(PoisonError::into_inner).remove(session);
    }
}

//! Passwords and sessions. Passwords are hashed with argon2id on separate threads, and login attempts are limited per
//! account and per address.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use argon2::password_hash::PasswordHasher;
use argon2::password_hash::phc::PasswordHash;
use argon2::{Algorithm, Argon2, Block, Params, Version};
use model::sentence;
use pam::{PasswordChecks, PasswordResult};
use subtle::ConstantTimeEq as _;
use tokio::sync::{Semaphore, oneshot};

use super::access::Proof;
use crate::app::memory::logins::{Attempts, PamLogin};
use crate::app::{App, AppError, Principal};
use crate::repo::accounts::sessions::SessionOrigin;
use crate::repo::accounts::users::{LoginMethod, User};
use crate::repo::{Repo, RepoError};
use crate::tokens;

/// Minimum length of a luci password.
pub const PASSWORD_MIN: usize = 8;
/// Maximum length; argon2 supports longer ones.
const PASSWORD_MAX: usize = 1024;

/// Hashes one password at a time on a dedicated thread, because the allocator retains 19 MiB for every thread that has
/// computed a hash.
static HASHER: LazyLock<Sender<HashJob>> = LazyLock::new(|| {
    let (sender, hashings) = mpsc::channel::<HashJob>();
    // A panic fails one login but does not kill the thread.
    std::thread::spawn(move || hashings.into_iter().for_each(|hashing| drop(catch_unwind(AssertUnwindSafe(hashing)))));
    sender
});
/// A hashing job.
type HashJob = Box<dyn FnOnce() + Send>;
/// Held while hashing.
static HASHES: Semaphore = Semaphore::const_new(1);
/// Maximum time that a password waits for its turn.
const HASH_WAIT: Duration = Duration::from_secs(10);

/// Concurrent PAM checks, so that a slow directory does not block other logins.
const PAM_CHECKS: usize = 4;
/// pam_unix waits about 2 s after a failure, an unavailable directory several seconds.
const PAM_WAIT: Duration = Duration::from_secs(15);

/// Result of a login with name and password.
#[derive(Debug)]
pub enum Login {
    Open(Box<NewSession>),
    /// The account has a second factor; the token identifies the browser that must enter the code.
    Code {
        token: String,
    },
}

/// A new session; the token is stored only in the browser's cookie.
#[derive(Debug)]
pub struct NewSession {
    pub token: String,
    pub who: Principal,
}

/// Hashes a password on a separate thread.
pub async fn hash_password(password: String) -> Result<String, AppError> {
    let hash = move || Argon2::default().hash_password(password.as_bytes()).map(|hash| hash.to_string());
    aside(hash).await?.map_err(|error| AppError::Internal(error.to_string()))
}

async fn is_password(password: String, hash: String) -> Result<bool, AppError> {
    aside(move || MEMORY.with_borrow_mut(|memory| verify(&password, &hash, memory)) == Some(true)).await
}

thread_local! {
    /// The working memory of argon2. glibc does not reuse aligned allocations of this size, so each wrong password
    /// would cost another 19 MiB.
    static MEMORY: RefCell<Vec<Block>> = const { RefCell::new(Vec::new()) };
}

/// `None` if the hash is invalid.
fn verify(password: &str, hash: &str, memory: &mut Vec<Block>) -> Option<bool> {
    let parsed = PasswordHash::new(hash).ok()?;
    let params = Params::try_from(&parsed).ok()?;
    let algorithm = Algorithm::try_from(parsed.algorithm.as_str()).ok()?;
    let version = parsed.version.map(Version::try_from).transpose().ok()?.unwrap_or_default();
    let salt = parsed.salt?;
    let expected = parsed.hash?;
    let mut computed = vec![0; expected.as_bytes().len()];
    memory.resize(params.block_count(), Block::default());
    let argon2 = Argon2::new(algorithm, version, params);
    let result = argon2.hash_password_into_with_memory(password.as_bytes(), &salt, &mut computed, &mut memory[..]);
    // Leftover blocks would make the password easier to guess.
    memory.fill(Block::default());
    result.ok().map(|()| computed.ct_eq(expected.as_bytes()).into())
}

/// Runs work with a password on a separate thread. One runs at a time; the others wait for a limited time.
async fn aside<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, AppError> {
    let busy = || AppError::TooMany("luci is busy with other logins; wait a moment and try again".into());
    let place = tokio::time::timeout(HASH_WAIT, HASHES.acquire()).await.map_err(|_| busy())?;
    let place = place.map_err(|_| busy())?;
    let (sender, answer) = oneshot::channel();
    let hashing: HashJob = Box::new(move || {
        let result = work();
        // Released only now, so that a disconnected client does not free its slot early.
        drop(place);
        drop(sender.send(result));
    });
    let ended = |why: &str| AppError::Internal(why.to_owned());
    HASHER.send(hashing).map_err(|error| ended(&error.to_string()))?;
    answer.await.map_err(|error| ended(&error.to_string()))
}

/// Checks the rules for new passwords.
pub fn check_password(password: &str) -> Result<(), AppError> {
    if password.chars().count() < PASSWORD_MIN {
        return Err(AppError::field("password", sentence!("use at least {min} characters", min = PASSWORD_MIN)));
    }
    if password.len() > PASSWORD_MAX {
        return Err(AppError::field("password", "the password is too long"));
    }
    Ok(())
}

/// Checks the rules for account names.
pub fn check_user_name(name: &str) -> Result<(), AppError> {
    if matches!(name, "." | "..") {
        // Browsers strip these from URLs, which would make the account's page unreachable.
        return Err(AppError::field("name", "the names . and .. are reserved"));
    }
    let ok = !name.is_empty()
        && name.len() <= 64
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | '@'));
    if ok { Ok(()) } else { Err(AppError::field("name", "use letters, digits and . _ - @ (up to 64 characters)")) }
}

/// Creates the one-time setup link; `None` if an account exists.
pub async fn setup_token(repo: &Repo) -> Result<Option<String>, RepoError> {
    if repo.has_users().await? {
        return Ok(None);
    }
    let token = tokens::random();
    repo.set_setup_link(&tokens::hash(&token)).await?;
    Ok(Some(token))
}

impl App {
    /// Logs in. The error does not reveal whether the name or the password was wrong.
    pub async fn login(&self, name: &str, password: String, from: SessionOrigin<'_>) -> Result<Login, AppError> {
        let address = from.address;
        let too_many = || AppError::TooMany("too many attempts; wait a minute and try again".into());
        if !self.logins.allows_address(address) {
            return Err(too_many());
        }
        let user = self.repo.user_by_name(name).await?;
        let known = match &user {
            Some(user) => self.repo.is_known_address(user.id, address).await?,
            None => false,
        };
        let attempts = match known {
            true => Attempts::FromKnown { account: name, address },
            false => Attempts::OfStrangers { account: name },
        };
        if !self.logins.allows(&attempts) {
            return Err(too_many());
        }
        let right = self.is_right(user.as_ref(), password.clone()).await?;
        let Some(mut user) = user.filter(|_| right) else {
            tracing::warn!(name, address, "login refused");
            return Err(AppError::field("password", "wrong user name or password"));
        };
        if user.is_disabled {
            return Err(AppError::field("password", "this account is disabled; ask a luci administrator to enable it"));
        }
        if user.login == LoginMethod::Password && is_outdated(&user.password_hash) {
            user.password_hash = hash_password(password).await?;
            self.repo.rehash_password(user.id, &user.password_hash).await?;
            tracing::info!(name, "password hash upgraded");
        }
        if self.repo.factor(user.id).await?.is_some() {
            return Ok(Login::Code { token: self.pending.begin(user.id, &user.password_hash, from.browser) });
        }
        Ok(Login::Open(Box::new(self.open_session(user, from).await?)))
    }

    /// Completes a login with an authenticator code or a recovery code.
    pub async fn login_with_code(
        &self,
        token: &str,
        code: &str,
        from: SessionOrigin<'_>,
    ) -> Result<NewSession, AppError> {
        let over = || AppError::Conflict("login timed out or too many invalid codes; log in again".into());
        let half = self.pending.take_try(token).filter(|half| half.browser == from.browser).ok_or_else(over)?;
        // A reset of the password also ends the logins that have proven the old one.
        let is_unchanged = |user: &User| user.password_hash == half.password_hash && !user.is_disabled;
        let user = self.repo.user(half.user).await?.filter(is_unchanged).ok_or_else(over)?;
        self.slow_codes_down(&user.name)?;
        if !self.take_code(&user, code, from.address).await? {
            tracing::warn!(user = user.name, address = from.address, "login refused: the code is wrong");
            return Err(AppError::field("code", "invalid or already used code"));
        }
        self.pending.end(token);
        self.open_session(user, from).await
    }

    /// Enables PAM login with this PAM service.
    pub fn log_in_by_pam(&mut self, service: &str) {
        let checks = PasswordChecks::new(PAM_CHECKS, PAM_WAIT);
        let account_checks = PasswordChecks::new(PAM_CHECKS, PAM_WAIT);
        self.pam = Some(Arc::new(PamLogin { service: service.to_owned(), checks, account_checks }));
    }

    /// Whether PAM login is enabled.
    pub fn has_pam(&self) -> bool {
        self.pam.is_some()
    }

    /// Verifies the password of an account, with luci's hash or with PAM. An unknown name takes the same time as a
    /// wrong password.
    async fn is_right(&self, user: Option<&User>, password: String) -> Result<bool, AppError> {
        if password.len() > PASSWORD_MAX {
            return Ok(false);
        }
        match user {
            Some(user) if user.login == LoginMethod::Pam => self.ask_pam(&user.name, password).await,
            Some(user) => is_password(password, user.password_hash.clone()).await,
            None => is_password(password, NOBODY.to_owned()).await,
        }
    }

    async fn ask_pam(&self, name: &str, password: String) -> Result<bool, AppError> {
        let Some(pam) = &self.pam else {
            tracing::warn!(name, "this account logs in by PAM, which LUCI_PAM_SERVICE switches on");
            return Ok(false);
        };
        match pam.checks.check(&pam.service, name, password).await {
            PasswordResult::Right => Ok(true),
            PasswordResult::Wrong | PasswordResult::NoUser => Ok(false),
            PasswordResult::Unknown(why) => {
                tracing::error!(name, service = pam.service, why, "PAM cannot say whether a password is right");
                Err(AppError::Unreachable("cannot verify the system password; try again or check luci's log".into()))
            }
        }
    }

    /// Counts a login attempt.
    pub(super) fn slow_down(&self, who: &Principal) -> Result<(), AppError> {
        let (Proof::Session { token_hash, .. } | Proof::Token { token_hash, .. }) = &who.proof;
        if self.logins.allows(&Attempts::LoggedIn { token_hash }) {
            return Ok(());
        }
        Err(AppError::TooMany("too many attempts; wait a minute and try again".into()))
    }

    /// Counts an attempt to enter a code of the second factor.
    pub(super) fn slow_codes_down(&self, account: &str) -> Result<(), AppError> {
        if self.logins.allows_code(account) {
            return Ok(());
        }
        tracing::warn!(account, "too many codes of the second factor were tried");
        Err(AppError::TooMany("too many invalid codes; wait a few minutes and try again".into()))
    }

    /// Verifies the user's password again before sensitive actions, so that a stolen session is not sufficient; `field`
    /// is the form field for errors.
    pub(super) async fn check_own_password(
        &self,
        who: &Principal,
        password: String,
        field: &str,
    ) -> Result<User, AppError> {
        self.slow_down(who)?;
        let user = self.own_account(who).await?;
        if !self.is_right(Some(&user), password).await? {
            return Err(AppError::field(field, "wrong password"));
        }
        Ok(user)
    }

    /// Creates the first administrator account with the one-time link, and logs in.
    pub async fn set_up(
        &self,
        token: &str,
        name: &str,
        password: String,
        from: SessionOrigin<'_>,
    ) -> Result<NewSession, AppError> {
        check_user_name(name)?;
        check_password(&password)?;
        let token = tokens::hash(token);
        let expired = || AppError::Conflict("this link has expired; log in instead".into());
        // Before the expensive hash: anyone can send this form.
        if !self.repo.is_setup_link(&token).await? {
            return Err(expired());
        }
        let hash = hash_password(password).await?;
        if !self.repo.use_setup_link(&token, name, &hash).await? {
            return Err(expired());
        }
        let user = self.repo.user_by_name(name).await?;
        let user = user.ok_or_else(|| AppError::Internal("the new account was not found".into()))?;
        let session = self.open_session(user, from).await?;
        self.audit(&session.who, None, "set-up", name, "first administrator", "done").await?;
        Ok(session)
    }

    async fn open_session(&self, user: User, from: SessionOrigin<'_>) -> Result<NewSession, AppError> {
        let token = tokens::random();
        let csrf = tokens::random();
        let session = tokens::hash(&token);
        self.repo.open_session(&session, user.id, &csrf, from).await?;
        self.repo.remember_address(user.id, from.address).await?;
        tracing::info!(user = user.name, address = from.address, "logged in");
        let who = self.who_by_session(&session, None, from.address).await?;
        let who = who.ok_or_else(|| AppError::Internal("the new session was not found".into()))?;
        Ok(NewSession { token, who })
    }

    /// Ends the current session.
    pub async fn logout(&self, who: &Principal) -> Result<(), AppError> {
        match who.session() {
            Some(session) => {
                self.repo.close_session(session).await?;
                self.watchers.touch_rights();
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Changes the user's own password.
    pub async fn change_password(&self, who: &Principal, old: String, new: String) -> Result<(), AppError> {
        check_password(&new)?;
        if self.own_account(who).await?.login == LoginMethod::Pam {
            let text = "this account uses the system password; change it with passwd on the luci host";
            return Err(AppError::field("password", text));
        }
        self.check_own_password(who, old, "old").await?;
        let hash = hash_password(new).await?;
        self.repo.set_password(&who.name, &hash).await?;
        self.watchers.touch_rights();
        Ok(self.audit(who, None, "change-password", &who.name, "", "done; all sessions were logged out").await?)
    }
}

/// Whether a hash uses outdated parameters or an outdated scheme.
fn is_outdated(hash: &str) -> bool {
    // `$argon2id$v=19$m=19456,t=2,p=1$…`: scheme, version, parameters.
    !hash.split('$').take(4).eq(NOBODY.split('$').take(4))
}

/// A valid hash that matches no password, with the parameters of new hashes.
const NOBODY: &str =
    "$argon2id$v=19$m=19456,t=2,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn account_name_must_be_usable_in_url() {
        for name in ["..", ".", "", "a b", "a\u{200b}", "a/b"] {
            assert!(check_user_name(name).is_err(), "{name:?}");
        }
        for name in ["anna", "a.b", "...", "anna@example.com"] {
            assert!(check_user_name(name).is_ok(), "{name}");
        }
    }

    #[tokio::test]
    async fn an_unknown_name_costs_as_much_as_a_wrong_password() {
        assert!(PasswordHash::new(NOBODY).is_ok(), "otherwise it is refused without work");
        assert!(!is_password("any".into(), NOBODY.into()).await.expect("checked"));
        let hash = hash_password("correct horse".into()).await.expect("hashed");
        assert!(hash.starts_with("$argon2id$"));
        assert!(!is_outdated(&hash), "the parameters of NOBODY are not those of new hashes: {hash}");
        assert!(is_outdated(&hash.replace("t=2", "t=1")));
        assert!(!is_password("correct house".into(), hash.clone()).await.expect("checked"));
        assert!(is_password("correct horse".into(), hash).await.expect("checked"));
    }
}

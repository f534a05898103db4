//! Two-factor authentication: codes from an authenticator app (TOTP, RFC 6238: 6 digits, 30 s, SHA-1, which all apps
//! support), and recovery codes.

use model::sentence;
use totp_rs::{Builder, Secret, Totp};

use super::access::Access;
use super::users::AccountSummary;
use crate::app::{App, AppError, Principal};
use crate::ids::UserId;
use crate::repo::RepoError;
use crate::repo::accounts::users::{Role, User};
use crate::{clock, tokens};

/// Number of recovery codes.
const RECOVERY_CODES: usize = 10;
/// Length of the shared secret; RFC 4226 recommends the length of a SHA-1 hash.
const SECRET_BYTES: usize = 20;

/// The data for an authenticator app.
#[derive(Debug)]
pub struct Enrolment {
    /// In base32, for manual entry.
    pub secret: String,
    /// The same as a URL, for the QR code.
    pub address: String,
}

impl Enrolment {
    fn new(name: &str, secret: String) -> Self {
        // Account names contain only letters, digits and . _ - @; only @ must be escaped here.
        let account = name.replace('@', "%40");
        let address = format!("otpauth://totp/luci:{account}?secret={secret}&issuer=luci");
        Self { secret, address }
    }
}

fn totp(secret: &str) -> Result<Totp, AppError> {
    let secret = Secret::try_from_base32(secret).map_err(|error| AppError::Internal(format!("{error:?}")))?;
    Builder::new().with_secret(secret).build().map_err(|error| AppError::Internal(error.to_string()))
}

/// The time step of this code: the current one, the one before or the one after, because clocks differ.
fn step_of(secret: &str, code: &str) -> Result<Option<i64>, AppError> {
    let code: String = code.chars().filter(|c| !c.is_whitespace()).collect();
    if code.len() != 6 || !code.bytes().all(|byte| byte.is_ascii_digit()) {
        return Ok(None);
    }
    let now_s = u64::try_from(clock::now_ms() / 1000).unwrap_or(0);
    Ok(totp(secret)?.check(&code, now_s).and_then(|step| i64::try_from(step).ok()))
}

/// `7K3QF-9XDMA`: 50 random bits, without letters that look like digits.
fn recovery_code() -> String {
    const LETTERS: &[u8; 32] = b"ABCDEFGHJKMNPQRSTUVWXYZ123456789";
    let random = uuid::Uuid::new_v4();
    let letters: Vec<char> = random.as_bytes()[..6]
        .iter()
        .chain(&random.as_bytes()[10..14])
        .map(|byte| char::from(LETTERS[usize::from(byte % 32)]))
        .collect();
    let text = |letters: &[char]| letters.iter().collect::<String>();
    format!("{}-{}", text(&letters[..5]), text(&letters[5..]))
}

/// Normalizes a recovery code as entered to its stored form.
fn recovery_hash(code: &str) -> String {
    let plain: String = code.chars().filter(char::is_ascii_alphanumeric).collect();
    tokens::hash(&format!("recovery {}", plain.to_ascii_uppercase()))
}

impl App {
    /// Verifies an unused code of the account and marks it as used.
    pub(super) async fn take_code(&self, user: &User, code: &str, address: &str) -> Result<bool, AppError> {
        let Some(factor) = self.repo.factor(user.id).await? else { return Ok(false) };
        if let Some(step) = step_of(&factor.totp_secret, code)? {
            let fresh = self.repo.use_step(user.id, step).await?;
            if !fresh {
                tracing::warn!(user = user.name, address, "a code that was used already was refused");
            }
            return Ok(fresh);
        }
        let Some(left) = self.repo.use_recovery_code(user.id, &recovery_hash(code)).await? else { return Ok(false) };
        self.audit_of(&user.name, address, "use-recovery-code", &user.name, sentence!("{left} left", left)).await?;
        Ok(true)
    }

    /// Starts the setup of a second factor for the user's own account. Requires the password, so that a stolen session
    /// cannot lock the user out.
    pub async fn begin_factor(&self, who: &Principal, password: String) -> Result<Enrolment, AppError> {
        let user = self.check_own_password(who, password, "factor-password").await?;
        if self.repo.factor(user.id).await?.is_some() {
            return Err(AppError::Conflict("two-factor authentication is already on".into()));
        }
        let random = [uuid::Uuid::new_v4().into_bytes(), uuid::Uuid::new_v4().into_bytes()].concat();
        // A UUID has fixed bits in bytes 6 and 8 of each half; hashing removes the pattern from the secret.
        let hash = <sha2::Sha256 as sha2::Digest>::digest(&random);
        let secret = Secret::new(hash[..SECRET_BYTES].into()).to_base32();
        self.pending.put_secret(who.session().unwrap_or_default(), &secret);
        Ok(Enrolment::new(&user.name, secret))
    }

    /// The setup in progress, to show it again after an invalid code.
    pub fn pending_factor(&self, who: &Principal) -> Option<Enrolment> {
        Some(Enrolment::new(&who.name, self.pending.secret(who.session()?)?))
    }

    /// Completes the setup with the first code; returns the recovery codes, which are shown only once.
    pub async fn confirm_factor(&self, who: &Principal, code: &str) -> Result<Vec<String>, AppError> {
        self.slow_codes_down(&who.name)?;
        let Some(secret) = who.session().and_then(|session| self.pending.secret(session)) else {
            return Err(AppError::Conflict(match self.repo.factor(who.id).await? {
                Some(_) => "two-factor authentication is on; the recovery codes are shown only once".into(),
                None => "the setup timed out; start over".into(),
            }));
        };
        let Some(step) = step_of(&secret, code)? else {
            return Err(AppError::field("code", "invalid or expired code; check the clock of your device"));
        };
        let codes: Vec<String> = (0..RECOVERY_CODES).map(|_| recovery_code()).collect();
        let hashes: Vec<String> = codes.iter().map(|code| recovery_hash(code)).collect();
        self.repo.set_factor(who.id, &secret, step, &hashes, who.session()).await?;
        self.pending.forget_secret(who.session().unwrap_or_default());
        self.watchers.touch_rights();
        self.audit(who, None, "add-second-factor", &who.name, "", "done; other sessions were logged out").await?;
        Ok(codes)
    }

    /// Turns off the user's own second factor; requires the password and a code.
    pub async fn remove_own_factor(&self, who: &Principal, password: String, code: &str) -> Result<(), AppError> {
        let user = self.check_own_password(who, password, "factor-password").await?;
        self.slow_codes_down(&who.name)?;
        if !self.take_code(&user, code, &who.address).await? {
            return Err(AppError::field("code", "invalid or already used code"));
        }
        self.repo.remove_factor(user.id).await?;
        Ok(self.audit(who, None, "remove-second-factor", &who.name, "", "done").await?)
    }

    /// Whether this session's account must set up a second factor first. API tokens are exempt, because scripts cannot
    /// use an authenticator.
    pub async fn lacks_factor(&self, who: &Principal) -> Result<bool, RepoError> {
        if who.session().is_none() {
            return Ok(false);
        }
        self.owes_factor(who.id, &who.access).await
    }

    async fn owes_factor(&self, user: UserId, access: &Access) -> Result<bool, RepoError> {
        match self.repo.factor_demanded_from().await? {
            Some(from) if access.highest() >= Some(from) => Ok(self.repo.factor(user).await?.is_none()),
            _ => Ok(false),
        }
    }

    /// Accounts that must set up a second factor before they can do anything else.
    pub async fn without_demanded_factor(&self) -> Result<Vec<String>, RepoError> {
        let Some(from) = self.repo.factor_demanded_from().await? else { return Ok(Vec::new()) };
        let lacks = |account: AccountSummary| {
            let access = Access::new(account.user.everywhere, account.grants, None).with_tags(account.tags);
            (access.highest() >= Some(from) && !account.has_factor).then_some(account.user.name)
        };
        Ok(self.accounts().await?.into_iter().filter_map(lacks).collect())
    }

    /// Requires a second factor for every account with at least this role on any cluster; `None` removes the
    /// requirement.
    pub async fn demand_factor(&self, who: &Principal, from: Option<Role>) -> Result<(), AppError> {
        if from.is_some() && who.access.everywhere() >= from && self.repo.factor(who.id).await?.is_none() {
            return Err(AppError::field(
                "from",
                "turn on two-factor authentication for your own account first, under Preferences",
            ));
        }
        self.repo.demand_factor(from).await?;
        self.watchers.touch_rights();
        let of = from.map_or("nobody", Role::name);
        Ok(self.audit(who, None, "demand-second-factor", "luci", sentence!("required for: {of}", of), "done").await?)
    }

    /// Turns off the second factor of another account and ends its sessions, because a lost device may also have been
    /// logged in.
    pub async fn remove_factor(&self, who: &Principal, name: &str) -> Result<(), AppError> {
        let user = self.account(name).await?;
        if user.id == who.id {
            return Err(AppError::Conflict("turn off your own two-factor authentication under Preferences".into()));
        }
        if !self.repo.remove_factor(user.id).await? {
            return Err(AppError::Conflict(sentence!("{name} does not use two-factor authentication", name).into()));
        }
        self.repo.end_sessions_of(user.id).await?;
        self.watchers.touch_rights();
        Ok(self.audit(who, None, "remove-second-factor", &user.name, "", "done; all sessions were logged out").await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::app::memory::factors::{Pending, TRIES};

    #[test]
    fn totp_codes_match_rfc_6238() {
        // RFC 6238, appendix B: secret 12345678901234567890, SHA-1, last six of the eight digits.
        let secret = Secret::new(Box::from(*b"12345678901234567890")).to_base32();
        let totp = totp(&secret).expect("a secret");
        for (time, code) in [(59, "287082"), (1_111_111_109, "081804"), (20_000_000_000, "353130")] {
            assert_eq!(totp.generate(time).to_string(), code);
        }
    }

    #[test]
    fn recovery_code_input_is_normalized() {
        let code = recovery_code();
        assert_eq!(code.len(), 11);
        assert_ne!(code, recovery_code());
        assert_eq!(recovery_hash(&code), recovery_hash(&code.to_lowercase().replace('-', " ")));
    }

    #[test]
    fn pending_login_ends_after_too_many_wrong_codes() {
        let pending = Pending::default();
        let token = pending.begin(UserId(1), "hash", "browser");
        for _ in 0..TRIES {
            assert!(pending.take_try(&token).is_some());
        }
        assert!(pending.take_try(&token).is_none());
    }
}

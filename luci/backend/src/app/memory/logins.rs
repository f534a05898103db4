//! The limits of logins, and the checks of system passwords.

use std::num::NonZeroU32;

use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter};
use pam::PasswordChecks;

/// Login attempts per account and minute.
const PER_ACCOUNT: NonZeroU32 = NonZeroU32::new(8).expect("8 is not 0");
/// Login attempts per address and minute; several users can share an address.
const PER_ADDRESS: NonZeroU32 = NonZeroU32::new(30).expect("30 is not 0");

/// Verifies passwords of accounts that log in with PAM.
#[derive(Debug)]
pub struct PamLogin {
    pub(in crate::app) service: String,
    pub(in crate::app) checks: PasswordChecks,
    /// Apart from the logins, so that neither can use up the slots of the other.
    pub(in crate::app) account_checks: PasswordChecks,
}

/// Attempts per account and hour for codes of the second factor. Three of a million codes are valid at any time, so an
/// attacker with the password would need about a year for a 50% chance, and the log shows the attempts.
const CODES_PER_HOUR: NonZeroU32 = NonZeroU32::new(25).expect("25 is not 0");
/// Burst size, for typing errors.
const CODES_AT_ONCE: NonZeroU32 = NonZeroU32::new(10).expect("10 is not 0");

/// Number of names and addresses to track before unused entries are evicted.
const KEYS_MAX: usize = 10_000;

/// Rate limit buckets for password attempts. Unknown clients cannot exhaust the attempts of users who have logged in
/// before.
pub(in crate::app) enum Attempts<'a> {
    /// From all addresses that have not logged in to the account before.
    OfStrangers {
        account: &'a str,
    },
    FromKnown {
        account: &'a str,
        address: &'a str,
    },
    /// In one session or with one token.
    LoggedIn {
        token_hash: &'a str,
    },
}

/// Rate limits for logins.
pub struct LoginLimits {
    codes: DefaultKeyedRateLimiter<String>,
    accounts: DefaultKeyedRateLimiter<String>,
    addresses: DefaultKeyedRateLimiter<String>,
}

impl LoginLimits {
    pub(crate) fn new() -> Self {
        Self {
            codes: RateLimiter::keyed(Quota::per_hour(CODES_PER_HOUR).allow_burst(CODES_AT_ONCE)),
            accounts: RateLimiter::keyed(Quota::per_minute(PER_ACCOUNT)),
            addresses: RateLimiter::keyed(Quota::per_minute(PER_ADDRESS)),
        }
    }

    pub(in crate::app) fn allows_code(&self, account: &str) -> bool {
        self.codes.check_key(&account.to_lowercase()).is_ok()
    }

    pub(in crate::app) fn allows_address(&self, address: &str) -> bool {
        // Number of addresses to keep; unused ones are removed.
        if self.addresses.len() > KEYS_MAX {
            self.addresses.retain_recent();
        }
        self.addresses.check_key(&address.to_owned()).is_ok()
    }

    pub(in crate::app) fn allows(&self, attempts: &Attempts<'_>) -> bool {
        if self.accounts.len() > KEYS_MAX {
            self.accounts.retain_recent();
        }
        let key = match attempts {
            Attempts::OfStrangers { account } => format!("account {}", account.to_lowercase()),
            Attempts::FromKnown { account, address } => format!("known {address} {}", account.to_lowercase()),
            Attempts::LoggedIn { token_hash } => format!("logged-in {token_hash}"),
        };
        self.accounts.check_key(&key).is_ok()
    }
}

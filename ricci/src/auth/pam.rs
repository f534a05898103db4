//! Checks the password of the system user `ricci`, as set by `passwd ricci`. The crate `pam` calls PAM without
//! blocking.

use std::path::Path;
use std::time::Duration;

pub(crate) use pam::{PasswordChecks, PasswordResult};

use crate::clock::now_ms;

const DAY_MS: u64 = 24 * 3600 * 1000;
/// The account whose password is used for pairing.
const USER: &str = "ricci";
/// Maximum concurrent checks. Attempts are rare and rate-limited.
const CHECKS_MAX: usize = 2;
/// pam_unix itself waits about 2 s after a failure.
const WAIT: Duration = Duration::from_secs(15);

/// Creates ricci's password checker.
pub(crate) fn checks() -> PasswordChecks {
    PasswordChecks::new(CHECKS_MAX, WAIT)
}

/// Checks the password.
pub(crate) async fn check(checks: &PasswordChecks, password: String) -> PasswordResult {
    checks.check(service(), USER, password).await
}

/// Whether the password is too old to pair with. The days count from `passwd ricci`, but not before the first pairing,
/// because the password can come with the image of a machine. A password outside of /etc/shadow has no known age.
pub(crate) async fn has_expired(days: u64, first_pairing_ms: Option<u64>) -> bool {
    let shadow = tokio::fs::read_to_string("/etc/shadow").await.unwrap_or_default();
    expiry_ms(&shadow, days, first_pairing_ms).is_some_and(|expiry| expiry <= now_ms())
}

fn expiry_ms(shadow: &str, days: u64, first_pairing_ms: Option<u64>) -> Option<u64> {
    let entry = shadow.lines().find(|line| line.split(':').next() == Some(USER)).filter(|_| days > 0)?;
    // shadow(5) has only the day of the change, so the time counts from the end of that day.
    let changed_ms = entry.split(':').nth(2)?.parse::<u64>().ok()?.saturating_add(1).saturating_mul(DAY_MS);
    Some(changed_ms.max(first_pairing_ms?).saturating_add(days.saturating_mul(DAY_MS)))
}

/// Our own PAM service if installed, otherwise the system's password stack if it exists, otherwise `other`, PAM's
/// fallback for unknown services.
fn service() -> &'static str {
    let installed = |name: &str| ["/etc/pam.d", "/usr/lib/pam.d"].iter().any(|dir| Path::new(dir).join(name).exists());
    if !installed("ricci") && installed("password-auth") { "password-auth" } else { "ricci" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_expires_after_its_change_and_the_first_pairing() {
        let shadow = "riccio:x:1:0:99999:7:::\nricci:x:100:0:99999:7:::\n";
        for (shadow, days, paired, expected) in [
            (shadow, 7, Some(90), Some(108)),
            (shadow, 7, Some(200), Some(207)),
            (shadow, 7, None, None),
            (shadow, 0, Some(90), None),
            ("root:x:100:::::", 7, Some(90), None),
        ] {
            let expiry = expiry_ms(shadow, days, paired.map(|day: u64| day * DAY_MS));
            assert_eq!(expiry.map(|ms| ms / DAY_MS), expected, "{days} {paired:?}");
        }
    }
}

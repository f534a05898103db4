//! Checks the password of the system user `ricci`, as set by `passwd ricci`. The crate `pam` calls PAM without
//! blocking.

use std::path::Path;
use std::time::Duration;

pub(crate) use pam::{PasswordChecks, PasswordResult};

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

/// Our own PAM service if installed, otherwise the system's password stack if it exists, otherwise `other`, PAM's
/// fallback for unknown services.
fn service() -> &'static str {
    let installed = |name: &str| ["/etc/pam.d", "/usr/lib/pam.d"].iter().any(|dir| Path::new(dir).join(name).exists());
    if !installed("ricci") && installed("password-auth") { "password-auth" } else { "ricci" }
}

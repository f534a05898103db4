//! Tests against real PAM, with uniquely named service files that affect no real login. Needs root, because PAM reads
//! services only from /etc/pam.d.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::time::Duration;

use pam::{PasswordChecks, PasswordResult};
use tempfile::TempDir;

/// Longest wait for anything that must happen.
const PATIENCE: Duration = Duration::from_secs(60);

/// A PAM service that is removed on drop.
struct Service {
    name: String,
    path: PathBuf,
}

impl Service {
    fn new(name: &str, stack: &str) -> Self {
        let name = format!("cluster-suite-test-{}-{name}", std::process::id());
        let path = PathBuf::from("/etc/pam.d").join(&name);
        fs::write(&path, stack).expect("root may write a service of PAM");
        Self { name, path }
    }

    /// A stack in which a script decides: it gets the name in `PAM_USER` and the password on standard input.
    fn script(name: &str, folder: &TempDir, script: &str) -> Self {
        let path = folder.path().join(name);
        fs::write(&path, format!("#!/bin/sh\n{script}\n")).expect("script");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("executable");
        // As in Debian's stacks: the next line denies access, and is skipped if the script succeeds.
        let stack = format!(
            "auth [success=1 default=ignore] pam_exec.so quiet expose_authtok {}\nauth requisite pam_deny.so\n\
             auth required pam_permit.so\naccount required pam_permit.so\n",
            path.display()
        );
        Self::new(name, &stack)
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

async fn check(checks: &PasswordChecks, service: &Service, user: &str, password: &str) -> PasswordResult {
    checks.check(&service.name, user, password.to_owned()).await
}

#[tokio::test]
async fn pam_stack_checks_user_and_password() {
    let folder = tempfile::tempdir().expect("folder");
    let script = "read -r password; [ \"$PAM_USER\" = alice ] && [ \"$password\" = 'correct horse' ]";
    let service = Service::script("script", &folder, script);
    let checks = PasswordChecks::new(2, PATIENCE);
    assert_eq!(check(&checks, &service, "alice", "correct horse").await, PasswordResult::Right);
    assert_eq!(check(&checks, &service, "alice", "wrong").await, PasswordResult::Wrong);
    assert_eq!(check(&checks, &service, "bob", "correct horse").await, PasswordResult::Wrong);
}

#[tokio::test]
async fn empty_password_is_always_rejected() {
    let service = Service::new("permit", "auth required pam_permit.so\naccount required pam_permit.so\n");
    let checks = PasswordChecks::new(2, PATIENCE);
    assert_eq!(check(&checks, &service, "alice", "anything").await, PasswordResult::Right);
    assert_eq!(check(&checks, &service, "alice", "").await, PasswordResult::Wrong);
    assert_eq!(check(&checks, &service, "alice", "any\0thing").await, PasswordResult::Wrong);
}

#[tokio::test]
async fn an_account_that_may_not_log_in_is_refused_with_the_right_password() {
    let service = Service::new("shut", "auth required pam_permit.so\naccount required pam_deny.so\n");
    let checks = PasswordChecks::new(2, PATIENCE);
    assert_ne!(check(&checks, &service, "alice", "anything").await, PasswordResult::Right);
}

#[tokio::test]
async fn hung_pam_stack_times_out_and_uses_limited_slots() {
    let folder = tempfile::tempdir().expect("folder");
    let gate = folder.path().join("gate");
    let made = std::process::Command::new("mkfifo").arg(&gate).status().expect("mkfifo");
    assert!(made.success());
    // Reading the pipe blocks until a writer opens it.
    let service = Service::script("hangs", &folder, &format!("read -r line < {}", gate.display()));
    let checks = PasswordChecks::new(1, Duration::from_millis(200));
    let given_up = check(&checks, &service, "alice", "anything").await;
    assert!(matches!(&given_up, PasswordResult::Unknown(why) if why.contains("did not answer")), "{given_up:?}");
    let refused = check(&checks, &service, "alice", "anything").await;
    assert!(matches!(&refused, PasswordResult::Unknown(why) if why.contains("earlier checks")), "{refused:?}");
    // Release the hung check, so that the runtime can shut down.
    tokio::task::spawn_blocking(move || fs::write(gate, "\n")).await.expect("ended").expect("written");
}

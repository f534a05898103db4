//! For tests that run the agents of this machine's packages. Those for clouds query the metadata server of their
//! machine even for their own description, so no agent gets a network.
#![allow(dead_code, reason = "each test program uses a part")]

use std::ffi::OsStr;
use std::os::unix::fs::MetadataExt as _;
use std::process::Command;

/// Parts of the names of agents for clouds.
const CLOUDS: &str = "aliyun aws azure compute evacuate gce gcp hetzner ibm ironic kubevirt nova nutanix openstack ovh \
    powervs";

/// Distributions ship different ones, with or without the libraries that they need, and some wait for their cloud.
/// No test may depend on them.
pub(crate) fn is_for_cloud(agent: &str) -> bool {
    CLOUDS.split(' ').any(|cloud| agent.to_lowercase().contains(cloud))
}

/// Starts a program in a network namespace that has only its own loopback link.
pub(crate) fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("/usr/bin/unshare");
    if std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() != 0) {
        command.arg("--map-root-user");
    }
    command
        .args(["--net", "/bin/sh", "-ec", r#"PATH=/usr/sbin:/usr/bin ip link set lo up; exec "$0" "$@""#])
        .arg(program);
    command
}

/// Runs the calling test again with `command`. Returns `false` in that second run, which does the work.
#[expect(clippy::print_stdout, reason = "it passes the output of the test on")]
pub(crate) fn ran_again(test: &str) -> bool {
    const INSIDE: &str = "RICCI_TEST_WITHOUT_NETWORK";
    if std::env::var_os(INSIDE).is_some() {
        return false;
    }
    let mut again = command(std::env::current_exe().expect("the path of this program"));
    let output = again.args(["--exact", "--nocapture", test]).env(INSIDE, "1").output().expect("unshare(1)");
    let printed = String::from_utf8_lossy(&output.stdout);
    printed.lines().filter(|line| !line.starts_with("test result")).for_each(|line| println!("{line}"));
    assert!(printed.contains("ok. 1 passed"), "{}", String::from_utf8_lossy(&output.stderr));
    true
}

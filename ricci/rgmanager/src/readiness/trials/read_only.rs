//! Runs the tests of servers and agents so that they change no file. `nginx -t` creates logs and folders and changes
//! their owners, and several agents create folders.

use std::path::Path;

use model::sentence;
use model::sentence::Sentence;

use super::{Step, fails};

/// As a slave, the namespace does not keep a file system mounted that a service unmounts.
const SHELL: [&str; 7] =
    ["unshare", "--mount", "--propagation=slave", "bash", "-c", include_str!("read_only.sh"), "bash"];
/// The usual tests write there. They get copies that end with them.
const SCRATCH: [&str; 4] = ["/run", "/var/log", "/var/lib/nginx", "/var/cache/nginx"];
/// The exit code of the script if it has not run the command.
const NOT_RUN: i32 = 125;

/// For a test that must not listen on the ports of the node. Names do not resolve there.
pub(super) const WITHOUT_NETWORK: [&str; 2] = ["unshare", "--net"];

/// A test that has ended.
pub(super) struct TestResult {
    pub(super) code: i32,
    pub(super) output: String,
    /// It ran without a mount that the real start has.
    pub(super) lacks_mounts: bool,
}

/// Why a test has no result, as a clause that follows "because".
pub(super) struct SkipReason(pub(super) Sentence);

impl Step<'_> {
    /// A command that runs the rest of its arguments.
    pub(super) fn read_only_shell(&self) -> Vec<&'static str> {
        let scratch = SCRATCH.into_iter().filter(|folder| !self.is_stored(folder));
        SHELL.into_iter().chain(scratch).chain(["--"]).collect()
    }
}

/// Refuses a failure that only the read-only mounts have caused.
pub(super) async fn judge(tested: TestResult) -> Result<TestResult, SkipReason> {
    match tested.code {
        0 => Ok(tested),
        code if code == NOT_RUN || tested.output.contains("unshare: ") => {
            Err(SkipReason(sentence!("this node cannot make mounts read-only for its test")))
        }
        _ if has_stopped_at_write(&tested.output).await => {
            Err(SkipReason(sentence!("its test stopped where it would write a file")))
        }
        _ => Ok(tested),
    }
}

/// Whether a write has failed that the real start could make.
async fn has_stopped_at_write(output: &str) -> bool {
    // nginx continues without its default log, after an alert.
    let refused = output.lines().find(|line| line.contains("Read-only file system") && !line.contains("[alert]"));
    let Some(refused) = refused else { return false };
    match refused.split('"').nth(1).and_then(|path| Path::new(path).parent()?.to_str()) {
        Some(folder) => !fails("test", &["-w", folder]).await,
        None => true,
    }
}

//! Runs the tests of servers and agents so that they change no file. `nginx -t` creates logs and folders and changes
//! their owners, and several agents create folders.

use std::ffi::OsString;
use std::path::Path;
use std::sync::Once;

use node::process::{Ended, ProcessError, Run};

use super::{LIMIT, Step, fails};

/// As a slave, the namespace does not keep a file system mounted that a service unmounts.
const SHELL: [&str; 6] = ["unshare", "--mount", "--propagation=slave", "bash", "-s", "--"];
/// The usual tests write there. They get copies that end with them.
const SCRATCH: [&str; 4] = ["/run", "/var/log", "/var/lib/nginx", "/var/cache/nginx"];
/// The exit code of the script if it has not run the command.
const NOT_RUN: i32 = 125;

/// For a test that must not listen on the ports of the node. Names do not resolve there.
pub(super) const WITHOUT_NETWORK: [&str; 2] = ["unshare", "--net"];

impl Step<'_> {
    /// `outer`: a command that runs the rest of its arguments. `Ok(None)`: the test has no result, because it cannot be
    /// kept from writing, or has stopped at a write.
    pub(super) async fn run_read_only(
        &self,
        outer: &[&str],
        command: &[&str],
        environment: &[(&str, OsString)],
    ) -> Result<Option<Ended>, ProcessError> {
        static WARNING: Once = Once::new();
        let scratch: Vec<&str> = SCRATCH.into_iter().filter(|folder| !self.is_stored(folder)).collect();
        let line = [outer, &SHELL, &scratch, &["--"], command].concat();
        // In an argument, systemd would replace the variables of the script.
        let stdin = include_bytes!("read_only.sh");
        let run = Run { program: Path::new(line[0]), arguments: &line[1..], environment, stdin, wait: LIMIT };
        let ended = Box::pin(run.end()).await?;
        if ended.code == Some(NOT_RUN) || ended.stderr.starts_with("unshare: ") {
            WARNING.call_once(|| tracing::warn!("trials skip {}: cannot create read-only mounts for it", command[0]));
            return Ok(None);
        }
        Ok((ended.code == Some(0) || !has_stopped_at_write(&ended).await).then_some(ended))
    }
}

/// Whether a write has failed that the real start could make.
async fn has_stopped_at_write(ended: &Ended) -> bool {
    let mut lines = ended.stdout.lines().chain(ended.stderr.lines());
    // nginx continues without its default log, after an alert.
    let refused = lines.find(|line| line.contains("Read-only file system") && !line.contains("[alert]"));
    let Some(refused) = refused else { return false };
    match refused.split('"').nth(1).and_then(|path| Path::new(path).parent()?.to_str()) {
        Some(folder) => !fails("test", &["-w", folder]).await,
        None => true,
    }
}

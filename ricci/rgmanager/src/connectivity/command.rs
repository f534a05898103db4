//! Checks a target by running its shell command.

use std::io;
use std::time::Duration;

use machine::process::{self, Program, SEARCH_PATH, Termination};
use tokio_util::sync::CancellationToken;

/// Runs `$1` as the user `$2`, as the agent `command` does.
const AS_USER: &str =
    r#"exec setpriv --reuid "$2" --regid "$(id -g -- "$2")" --init-groups --reset-env /bin/sh -c "$1""#;

/// How long the command took; `None` if it failed or ran out of time.
pub(super) async fn run(line: &str, user: Option<&str>, limit: Duration) -> io::Result<Option<Duration>> {
    let arguments = match user.filter(|user| *user != "root") {
        Some(user) => vec!["-c", AS_USER, "sh", line, user],
        None => vec!["-c", line],
    };
    let program = Program::new("/bin/sh", &arguments, vec![("PATH".to_owned(), SEARCH_PATH.to_owned())], limit);
    // A task of its own kills a hanging command even if the configuration changes meanwhile.
    let ended = tokio::spawn(process::run(program, CancellationToken::new())).await?;
    match ended.how {
        Termination::Exited(0) => Ok(Some(ended.duration)),
        Termination::NotStarted(error) => Err(error),
        Termination::Exited(_) | Termination::Signalled(_) | Termination::TimedOut | Termination::Aborted => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_exit_code_zero_within_the_limit_passes() {
        let passes = async |line, user, seconds| run(line, user, Duration::from_secs(seconds)).await.unwrap().is_some();
        assert!(passes("test 'a b' = \"a b\"", None, 60).await);
        assert!(!passes("exit 1", None, 60).await);
        assert!(!passes("sleep 600", None, 1).await);
        assert!(!passes("true", Some("no-such-user"), 60).await, "it never falls back to root");
    }
}

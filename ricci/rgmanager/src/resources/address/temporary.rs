//! Kernel settings that last only for a move: firewall tables, routes and switches. How to undo each one is saved
//! first, so that the next daemon removes what a killed one has left.

use std::path::{Path, PathBuf};
use std::time::Duration;

use machine::process::{self, Program, Termination, essentials};
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

const FOLDER: &str = "/run/cluster/temporary";
/// The programs take a few milliseconds, but much longer on an overloaded machine.
const TIMEOUT: Duration = Duration::from_secs(3);

/// An undo must not overtake the change that it belongs to.
static TURN: Mutex<()> = Mutex::const_new(());

/// What reads the commands of a setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Tool {
    Nft,
    Ip4,
    Ip6,
    /// Its only command is the path of a file in /proc/sys, a space, and a value.
    Sysctl,
}

impl Tool {
    const ALL: [Self; 4] = [Self::Nft, Self::Ip4, Self::Ip6, Self::Sysctl];

    fn extension(self) -> &'static str {
        ["nft", "ip4", "ip6", "sysctl"][self as usize]
    }

    /// `is_undo`: a failed command does not stop the others.
    async fn run(self, commands: &str, is_undo: bool) -> Result<(), String> {
        let (path, mut arguments) = match self {
            Self::Nft => ("/usr/sbin/nft", vec!["-f", "-"]),
            Self::Ip4 => ("ip", vec!["-4", "-batch", "-"]),
            Self::Ip6 => ("ip", vec!["-6", "-batch", "-"]),
            Self::Sysctl => {
                let (path, value) = commands.rsplit_once(' ').unwrap_or_default();
                return std::fs::write(path, value).map_err(|error| format!("{path}: {error}"));
            }
        };
        if is_undo && self != Self::Nft {
            arguments.insert(0, "-force");
        }
        let program = Program {
            path: path.into(),
            arguments: arguments.into_iter().map(Into::into).collect(),
            environment: essentials(),
            stdin: Some(commands.into()),
            timeout: Some(TIMEOUT),
        };
        let ended = Box::pin(process::run(program, CancellationToken::new())).await;
        match ended.how {
            Termination::Exited(0) => Ok(()),
            Termination::NotStarted(error) => Err(format!("{path}: {error}")),
            _ => Err(format!("{path} failed: {}", ended.output.trim())),
        }
    }
}

/// One setting, whether it is in force or not.
#[derive(Debug, Clone)]
pub(super) struct Setting {
    tool: Tool,
    path: PathBuf,
}

impl Setting {
    pub(super) fn new(tool: Tool, name: &str) -> Self {
        Self { tool, path: Path::new(FOLDER).join(format!("{name}.{}", tool.extension())) }
    }

    pub(super) fn is_in_force(&self) -> bool {
        self.path.exists()
    }

    /// After a failure, nothing of it is left.
    pub(super) async fn apply(&self, commands: &str, undo: &str) -> Result<(), String> {
        let turn = TURN.lock().await;
        let saved = std::fs::create_dir_all(FOLDER).and_then(|()| std::fs::write(&self.path, undo));
        saved.map_err(|error| format!("cannot write {}: {error}", self.path.display()))?;
        let applied = self.tool.run(commands, false).await;
        drop(turn);
        if applied.is_err() {
            self.undo().await;
        }
        applied
    }

    pub(super) async fn undo(&self) {
        if !self.is_in_force() {
            return;
        }
        let _turn = TURN.lock().await;
        let Ok(commands) = std::fs::read_to_string(&self.path) else { return };
        // The kernel or a firewall's reload may have removed parts of it.
        if let Err(why) = self.tool.run(&commands, true).await {
            tracing::debug!("undoing {}: {why}", self.path.display());
        }
        let _ = std::fs::remove_file(&self.path);
    }
}

/// For the start and the end of the daemon.
pub(crate) async fn undo_all() {
    for path in node::databases::entries(Path::new(FOLDER)) {
        if let Some(tool) = Tool::ALL.into_iter().find(|tool| path.extension().is_some_and(|it| it == tool.extension()))
        {
            Setting { tool, path }.undo().await;
        }
    }
}

//! Updates all packages with apt or dnf. The commands are fixed, and are never killed: an interrupted package manager
//! leaves packages half installed.

use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use model::agents::packages::Distribution;

use super::{distribution, dpkg, rpm};
use crate::process::SEARCH_PATH;
use crate::systemd::systemctl;

/// A package manager, recognised by its program and its package database.
#[derive(Debug)]
pub struct PackageManager {
    pub name: &'static str,
    program: &'static str,
    has_database: fn() -> bool,
    distribution: Distribution,
    commands: &'static [&'static [&'static str]],
}

const MANAGERS: [PackageManager; 2] = [
    PackageManager {
        name: "apt",
        program: "/usr/bin/apt-get",
        has_database: dpkg::has_packages,
        distribution: Distribution::Debian,
        commands: &[
            // By default, a repository that cannot be reached is only a warning.
            &["--quiet", "--option=APT::Update::Error-Mode=any", "update"],
            // Installs new kernels, removes nothing, and keeps edited configuration files.
            &[
                "--quiet",
                "--yes",
                "--with-new-pkgs",
                "--option=DPkg::Lock::Timeout=300",
                "--option=Dpkg::Options::=--force-confdef",
                "--option=Dpkg::Options::=--force-confold",
                "upgrade",
            ],
        ],
    },
    PackageManager {
        name: "dnf",
        program: "/usr/bin/dnf",
        has_database: || rpm::Database::find().is_some(),
        distribution: Distribution::EnterpriseLinux,
        commands: &[&["--assumeyes", "--refresh", "upgrade"]],
    },
];

impl PackageManager {
    /// That of this machine. Where both are installed, the distribution decides.
    pub fn find() -> Option<&'static Self> {
        let installed = MANAGERS.iter().filter(|one| Path::new(one.program).is_file() && (one.has_database)());
        installed.min_by_key(|one| one.distribution != distribution::here())
    }

    /// Blocks, and writes to the outputs of this process.
    pub fn update_all(&self) -> Result<(), String> {
        self.commands.iter().try_for_each(|arguments| run(self.program, arguments))
    }
}

/// Restarts a running unit whose package has left that to the administrator. Blocks, as a part of the update.
pub fn restart_after_update(unit: &str) -> Result<(), String> {
    run(systemctl::PATH, &["try-restart", unit])
}

fn run(program: &str, arguments: &[&str]) -> Result<(), String> {
    let proxies = std::env::vars_os().filter(|(name, _)| name.to_string_lossy().to_lowercase().ends_with("_proxy"));
    let status = Command::new(program)
        .args(arguments)
        .env_clear()
        .envs(proxies)
        .env("PATH", SEARCH_PATH)
        .env("LC_ALL", "C.UTF-8")
        .env("DEBIAN_FRONTEND", "noninteractive")
        .stdin(Stdio::null())
        .status()
        .map_err(|error| format!("cannot start {program} ({error})"))?;
    match status.code() {
        Some(0) => Ok(()),
        Some(code) => Err(format!("{program} exited with status {code}")),
        None => Err(format!("{program} was killed by signal {}", status.signal().unwrap_or_default())),
    }
}

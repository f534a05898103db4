//! Lints the shell scripts with shellcheck.

use std::fs;

use anyhow::Result;

use crate::{packages, run};

/// These are older than the check, and have findings.
const UNCHECKED: [&str; 9] = [
    "packaging/agents/Filesystem",
    "packaging/agents/command",
    "packaging/agents/drbd",
    "packaging/agents/lvs",
    "packaging/agents/nfsserver",
    "packaging/agents/probe",
    "ricci/rgmanager/src/databases/mariadb/copy.sh",
    "ricci/rgmanager/src/resources/file_system_check.sh",
    "shared/imports/tests/fixtures/pacemaker/make.sh",
];

pub(crate) fn check() -> Result<()> {
    packages::install(packages::CHECKS)?;
    let files = run::project_files()?;
    let scripts = files.iter().map(String::as_str).filter(|file| is_script(file) && !UNCHECKED.contains(file));
    run::program("shellcheck", &scripts.collect::<Vec<_>>())
}

fn is_script(file: &str) -> bool {
    let names_a_shell = |line: &str| line.starts_with("#!") && ["/sh", "bash"].iter().any(|end| line.ends_with(end));
    file.ends_with(".sh") || fs::read_to_string(file).is_ok_and(|text| text.lines().next().is_some_and(names_a_shell))
}

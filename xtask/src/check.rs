//! Checks that need no root once their tools are installed: formatting, lints, documentation, project conventions, licences.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, bail};

use crate::{licences, packages, python, run, tidy};

pub(crate) fn everything() -> Result<()> {
    packages::install(packages::BUILD)?;
    for (name, step) in steps() {
        println!("== {name}");
        step()?;
    }
    Ok(())
}

type Step = (&'static str, fn() -> Result<()>);

/// The steps by name, so that `test` can count them.
pub(crate) fn steps() -> [Step; 6] {
    [
        ("format", || run::cargo(&["fmt", "--all", "--check"])),
        ("house rules", tidy::everything),
        ("licences", licences::check),
        ("Python", python::check),
        ("lints", || run::cargo(&["clippy", "--workspace", "--all-targets", "--locked", "--", "-D", "warnings"])),
        ("documentation", document),
    ]
}

/// Runs after the lints with the same settings, so that cargo reuses their crate metadata.
fn document() -> Result<()> {
    let lints = Path::new(&run::cargo_path()).with_file_name("clippy-driver");
    let mut cargo = Command::new(run::cargo_path());
    cargo.args(["doc", "--workspace", "--no-deps", "--locked"]);
    cargo.env("RUSTC_WORKSPACE_WRAPPER", lints).env("CLIPPY_ARGS", "-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__");
    match run::watched(&mut cargo, |_| {})? {
        true => Ok(()),
        false => bail!("the documentation has errors"),
    }
}

//! Checks that need no root once their tools are installed: formatting, lints, documentation, project conventions, licences.

use anyhow::Result;

use crate::checks::{licences, shell, tidy};
use crate::testing::programs;
use crate::{packages, python, run};

type Step = (&'static str, fn() -> Result<()>);

/// `cargo xtask test --slow` runs these too. It gets the lints of Rust from its build.
pub(crate) const WITHOUT_COMPILER: [Step; 5] = [
    ("format", || run::cargo(&["fmt", "--all", "--check"])),
    ("house rules", tidy::everything),
    ("licences", licences::check),
    ("Python", python::check),
    ("shell", shell::check),
];

const WITH_COMPILER: [Step; 2] = [
    ("lints", || lint(&["--all-targets"]).and_then(|()| lint(&programs::ON_HOSTS))),
    ("documentation", || run::cargo(&["doc", "--workspace", "--no-deps", "--locked"])),
];

fn lint(targets: &[&str]) -> Result<()> {
    run::cargo(&[&["clippy", "--workspace", "--locked"], targets, &["--", "-D", "warnings"]].concat())
}

pub(crate) fn everything() -> Result<()> {
    packages::install(packages::BUILD)?;
    for (name, step) in WITHOUT_COMPILER.into_iter().chain(WITH_COMPILER) {
        println!("== {name}");
        step()?;
    }
    Ok(())
}

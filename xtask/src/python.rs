//! Tools that are written in Python: pip installs them in `target/python` when they are first needed. Also runs the
//! linter and the type checker on the Ansible collection and on the scripts of the trials, of emulated hosts and of
//! the lab's clients, and the linter on the mocks of tests.

use std::path::PathBuf;

use anyhow::Result;

use crate::{packages, run};

const TOOLS: [&str; 2] = ["ruff==0.17.9", "mypy==2.5.0"];
const COLLECTION: &str = "packaging/ansible";
const TRIALS: &str = "ricci/rgmanager/src/readiness/trials";
const CLIENTS: &str = "tests/lab/src/kept_clients";

pub(crate) fn check() -> Result<()> {
    let tools = install(&TOOLS, "mypy")?;
    let tool = |name: &str| tools.join("bin").join(name).to_string_lossy().into_owned();
    run::program(&tool("ruff"), &["check", "--quiet", "--no-cache", COLLECTION, TRIALS, "tests/lab"])?;
    run::program(&tool("ruff"), &["format", "--check", "--quiet", "--no-cache", COLLECTION, TRIALS, "tests/lab"])?;
    let (path, cache) = (format!("MYPYPATH={COLLECTION}"), format!("--cache-dir={}", tools.join("cache").display()));
    run::program(&tool("mypy"), &["--strict", "--no-error-summary", &cache, TRIALS, "tests/lab/kernel"])?;
    // Ansible has no type annotations, and only the tests on hosts install the libraries of the clients.
    let options = ["--strict", "--ignore-missing-imports", "--no-error-summary", &cache];
    run::program(&tool("mypy"), &[&options[..], &[CLIENTS]].concat())?;
    run::program("env", &[&[path.as_str(), &tool("mypy")], &options[..], &["--package", "plugins"]].concat())
}

/// Returns the folder whose `bin` has the tools, among them `program`.
pub(crate) fn install(tools: &[&str], program: &str) -> Result<PathBuf> {
    let folder = run::target().join("python").join(tools.join("-").replace("==", "-"));
    if !folder.join("bin").join(program).exists() {
        packages::install(packages::CHECKS)?;
        run::program("/usr/bin/python3", &["-m", "venv", &folder.to_string_lossy()])?;
        run::program(&folder.join("bin/pip").to_string_lossy(), &[&["install", "--quiet"][..], tools].concat())?;
    }
    Ok(folder)
}

//! Installs the libraries of the clients and of their servers on first use.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;

use anyhow::Result;

use crate::download;

/// The Python that the libraries are installed for.
pub(super) const PYTHON: &str = "/usr/bin/python3";

const REQUIREMENTS: &str = include_str!("requirements.txt");
const NODE_POSTGRES: &str = "pg@8.23.1";

/// A folder for `PYTHONPATH`.
pub(super) fn python() -> Result<PathBuf> {
    let mut hasher = DefaultHasher::new();
    REQUIREMENTS.hash(&mut hasher);
    let packages = String::from_iter(REQUIREMENTS.lines().map(|line| format!(" '{line}'")));
    let script = format!(r#"{PYTHON} -m venv "$1-pip"; "$1-pip/bin/pip" install --quiet --target "$1"{packages}"#);
    download(&format!("kept-clients-{:016x}", hasher.finish()), &script)
}

/// The folder `node_modules`.
pub(super) fn node() -> Result<PathBuf> {
    let script = format!(r#"npm install --no-audit --no-fund --ignore-scripts --prefix "$1" {NODE_POSTGRES}"#);
    Ok(download(NODE_POSTGRES, &script)?.join("node_modules"))
}

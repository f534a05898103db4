//! The licences of the crates that the packages contain.

use std::collections::BTreeSet;

use anyhow::{Result, bail};

use crate::run;

/// Licences that allow distribution with this project. MPL-2.0 applies only to the files of the crate that has it.
const ALLOWED: &[&str] =
    &["0BSD", "Apache-2.0", "BSD-3-Clause", "CDLA-Permissive-2.0", "ISC", "MIT", "MPL-2.0", "Unicode-3.0", "Zlib"];

/// Each crate with its version, and its licence.
pub(crate) fn list() -> Result<BTreeSet<(String, String)>> {
    let words = ["tree", "-p", "ricci", "-p", "luci", "-e", "normal,build", "--prefix", "none", "--locked"];
    let output = run::output(&run::cargo_path(), &[&words[..], &["--format", "{p}|{l}"]].concat())?;
    // In brackets, cargo adds the path of our crates, and marks a crate that it has already listed.
    let crates = output.lines().filter_map(|line| line.trim_end_matches(" (*)").split_once('|'));
    let plain = |name: &str| name.split(" (").next().unwrap_or_default().to_owned();
    let crates: BTreeSet<_> = crates.map(|(name, licence)| (plain(name), licence.to_owned())).collect();
    if crates.is_empty() {
        bail!("cargo tree listed no crates");
    }
    Ok(crates)
}

pub(crate) fn check() -> Result<()> {
    let refused = list()?.into_iter().filter(|(_, licence)| !is_allowed(licence));
    let refused: Vec<String> = refused.map(|(name, licence)| format!("{name}: {licence}")).collect();
    if !refused.is_empty() {
        bail!("these licences are not in xtask/src/checks/licences.rs:\n{}", refused.join("\n"));
    }
    Ok(())
}

/// Whether an SPDX expression can be satisfied. Expressions of crates join alternatives in brackets by `AND`.
fn is_allowed(expression: &str) -> bool {
    let is_permitted = |alternative: &str| ALLOWED.contains(&alternative.trim_matches([' ', '(', ')']));
    expression.split(" AND ").all(|part| part.replace('/', " OR ").split(" OR ").any(is_permitted))
}

#[cfg(test)]
mod tests {
    use super::is_allowed;

    #[test]
    fn every_part_of_a_licence_must_be_allowed() {
        for allowed in ["MIT", "Unlicense/MIT", "Apache-2.0 / MIT", "(MIT OR GPL-3.0) AND Unicode-3.0"] {
            assert!(is_allowed(allowed), "{allowed}");
        }
        for refused in ["", "GPL-3.0", "MIT AND GPL-3.0", "(GPL-2.0 OR GPL-3.0) AND MIT"] {
            assert!(!is_allowed(refused), "{refused}");
        }
    }
}

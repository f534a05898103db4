//! A package, and how it is related to a server. The same for dpkg and rpm.

use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub struct Package {
    pub source: String,
    pub(super) version: String,
    pub(super) architecture: String,
}

pub(super) fn lists_any(list: &str, files: &[String]) -> bool {
    // Packages name /lib or /usr/lib, which are the same folder.
    let wanted: BTreeSet<&str> = files.iter().map(|path| path.trim_start_matches("/usr")).collect();
    list.lines().any(|line| line != "/usr" && wanted.contains(line.trim_start_matches("/usr")))
}

/// The package of a plug-in can stop the server of another package.
pub(super) fn stops_any(script: &str, units: &[String]) -> bool {
    let is_unit = |word: &str| units.iter().any(|unit| unit == word || unit.strip_suffix(".service") == Some(word));
    script.lines().any(|line| line.contains("stop") && line.split([' ', '\t', '"', '\'', '/']).any(is_unit))
}

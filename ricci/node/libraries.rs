//! Finds missing C libraries, which the linker would report only at the end of the build. For `build.rs` and xtask.

use std::path::Path;
use std::process::Command;

/// Each with its Debian package.
const LIBRARIES: [(&str, &str); 6] = [
    ("cpg", "libcpg-dev"),
    ("cfg", "libcfg-dev"),
    ("cmap", "libcmap-dev"),
    ("quorum", "libquorum-dev"),
    ("votequorum", "libvotequorum-dev"),
    ("pam", "libpam0g-dev"),
];

/// `scratch`: a folder for the linker's output. Reports nothing if `cc` does not work at all.
pub(crate) fn check(scratch: &Path) -> Result<(), String> {
    let links = |library: &str| {
        let ended = Command::new("cc").args(["-shared", "-l", library, "-o"]).arg(scratch.join("probe.so")).output();
        ended.is_ok_and(|ended| ended.status.success())
    };
    let (libraries, packages): (Vec<_>, Vec<_>) = LIBRARIES.into_iter().filter(|(library, _)| !links(library)).unzip();
    if libraries.is_empty() || !links("c") {
        return Ok(());
    }
    Err(format!(
        "cannot find lib{}. As root, run: apt install {} (or: dnf install corosynclib-devel pam-devel)",
        libraries.join(", lib"),
        packages.join(" ")
    ))
}

//! Keeps output that quotes settings on this node, where only root can read it. Other members, logs and pages get the
//! output without the quotes, and the command that shows all of it.

use std::fs::{DirBuilder, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;

use management::formats::passwords::Passwords;
use management::formats::quotes;
use model::status::FULL_OUTPUT;

/// Returns the output that may leave the node. If that lacks something, `file` gets the whole output.
/// If the passwords are unknown, any line may have one.
pub(crate) fn withhold_quotes(output: &str, passwords: Option<&Passwords>, file: &Path) -> String {
    let public = match passwords {
        Some(passwords) => passwords.hide(&quotes::hide(output)),
        None => quotes::hide(output).lines().map(quotes::reduce).collect::<Vec<_>>().join("\n"),
    };
    if !public.contains(quotes::HIDDEN) {
        return public;
    }
    match save(output, file) {
        Ok(()) => format!("{FULL_OUTPUT}cat {}\n{public}", file.display()),
        Err(error) => {
            tracing::warn!("cannot save the output of a failure in {}: {error}", file.display());
            public
        }
    }
}

pub(crate) fn save(output: &str, file: &Path) -> std::io::Result<()> {
    if let Some(folder) = file.parent() {
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    }
    writeln!(OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(file)?, "{output}")
}

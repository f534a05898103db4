//! The key that signs a release. GnuPG keeps it, and asks for its passphrase.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};

use crate::run;

/// The public key in the folder of a release.
pub(super) const FILE: &str = "key.asc";

pub(super) struct Key {
    pub(super) fingerprint: String,
}

/// The fingerprints of the primary keys in a list of gpg.
fn fingerprints(words: &[&str]) -> Result<Vec<String>> {
    let listed = run::output("gpg", &[&["--batch", "--with-colons"][..], words].concat())?;
    let lines: Vec<&str> = listed.lines().collect();
    let primaries = lines.windows(2).filter(|pair| pair[0].starts_with("pub:") || pair[0].starts_with("sec:"));
    Ok(primaries.filter_map(|pair| pair[1].split(':').nth(9)).map(str::to_owned).collect())
}

impl Key {
    /// Fails before the build if the key cannot sign, or if the folder has another one.
    pub(super) fn find(name: &str, folder: &Path) -> Result<Self> {
        let found = fingerprints(&["--list-secret-keys", "--", name]);
        let found = found.with_context(|| format!("GnuPG has no secret key {name}; see docs/releasing.md"))?;
        let [fingerprint] = &found[..] else { bail!("{name} matches {} keys; give a fingerprint", found.len()) };
        let published = folder.join(FILE);
        if published.exists() {
            ensure!(
                fingerprints(&["--show-keys", &published.to_string_lossy()])? == found,
                "{} is another key, and machines would reject the release; sign with that key, or use a new folder",
                published.display()
            );
        }
        let key = Self { fingerprint: fingerprint.clone() };
        run::command(key.gpg().args(["--output", "-", "--detach-sign", "LICENSE"]).stdout(Stdio::null()))?;
        Ok(key)
    }

    fn gpg(&self) -> Command {
        let mut gpg = Command::new("gpg");
        gpg.args(["--yes", "--quiet", "--armor", "--digest-algo", "SHA256", "--local-user", &self.fingerprint]);
        gpg
    }

    pub(super) fn public(&self) -> Result<String> {
        run::output("gpg", &["--batch", "--armor", "--export-options", "export-minimal", "--export", &self.fingerprint])
    }

    pub(super) fn export(&self, folder: &Path) -> Result<()> {
        Ok(fs::write(folder.join(FILE), self.public()?)?)
    }

    /// Writes the signature to `FILE.asc`.
    pub(super) fn sign_beside(&self, file: &Path) -> Result<()> {
        run::command(self.gpg().arg("--detach-sign").arg(file))
    }

    /// Writes the text of `file` with its signature to `signed`.
    pub(super) fn sign_inline(&self, file: &Path, signed: &Path) -> Result<()> {
        run::command(self.gpg().arg("--output").arg(signed).arg("--clearsign").arg(file))
    }

    pub(super) fn sign_rpms(&self, archives: &[PathBuf]) -> Result<()> {
        if archives.is_empty() {
            return Ok(());
        }
        let name = format!("_gpg_name {}", self.fingerprint);
        let definitions = [name.as_str(), "_gpg_digest_algo sha256", "__gpg /usr/bin/gpg"];
        let mut rpmsign = Command::new("rpmsign");
        rpmsign.arg("--addsign").args(definitions.into_iter().flat_map(|definition| ["--define", definition]));
        run::command(rpmsign.args(archives).stdout(Stdio::null()))
    }
}

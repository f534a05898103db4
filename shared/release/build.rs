//! Finds the commit of the source. The dev profile and builds with `OMIT_COMMIT` omit it, because every commit would
//! rebuild all programs.

use std::path::Path;
use std::process::Command;

const DIGITS: usize = 8;

fn main() {
    println!("cargo:rerun-if-changed=commit.txt");
    println!("cargo:rerun-if-env-changed=OMIT_COMMIT");
    let has_commit = std::env::var_os("OMIT_COMMIT").is_none();
    let build = match std::env::var("PROFILE").as_deref() {
        Ok("release") if has_commit => of_archive().or_else(of_repository).unwrap_or_else(|| "unknown".to_owned()),
        _ => "dev".to_owned(),
    };
    println!("cargo:rustc-env=BUILD={build}");
}

/// `git archive` writes the commit into this file.
fn of_archive() -> Option<String> {
    abbreviated(&std::fs::read_to_string("commit.txt").ok()?)
}

fn of_repository() -> Option<String> {
    // A source tree can be unpacked inside an unrelated repository.
    git(&["ls-files", "--error-unmatch", "commit.txt"])?;
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    for name in ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref()) {
        // Cargo would run this script on every build if it watched a missing file.
        if let Some(path) = git(&["rev-parse", "--git-path", name]).filter(|path| Path::new(path).exists()) {
            println!("cargo:rerun-if-changed={path}");
        }
    }
    abbreviated(&git(&["rev-parse", "HEAD"])?)
}

fn abbreviated(commit: &str) -> Option<String> {
    commit.get(..DIGITS).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit())).map(str::to_owned)
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

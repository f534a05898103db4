//! Automated checks of the project's conventions. Each violation is reported with its location and the fix.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::checks::sources::collect;
use crate::checks::{boundaries, citations, layers, own_texts, statements, stories, templates};
use crate::gate::capabilities;
use crate::run;
use crate::testing::programs::PROGRAMS_WITH_TESTS;

/// Each crate, the workspace crates that it may use, and the crates that it must never use.
const TABLE: &[(&str, &[&str], &[&str])] = &[
    ("model", &[], &["tokio", "axum", "sqlx", "reqwest", "rustix", "time", "uuid"]),
    ("imports", &["model"], &["tokio", "axum", "sqlx", "reqwest", "rustix", "time", "uuid"]),
    ("management", &["model"], &["tokio", "axum", "sqlx", "reqwest", "rustix", "time", "uuid"]),
    ("calls", &["model", "imports", "management"], &["tokio", "axum", "sqlx", "reqwest", "rustix", "time", "uuid"]),
    ("client", &["model", "calls", "pinning"], &["axum", "sqlx"]),
    (
        "procedures",
        &["model", "imports", "management", "calls"],
        &["tokio", "axum", "sqlx", "reqwest", "rustix", "time", "uuid"],
    ),
    ("engine", &["model"], &["tokio", "axum", "sqlx", "reqwest", "rustix", "time", "uuid"]),
    ("pam", &[], &["axum", "sqlx", "askama", "reqwest", "rustls"]),
    ("pinning", &[], &["tokio", "axum", "sqlx", "reqwest"]),
    ("journal", &[], &["tokio", "axum", "sqlx", "reqwest"]),
    ("release", &[], &[]),
    ("machine", &["model"], &["axum", "sqlx", "askama", "reqwest"]),
    ("node", &["model", "journal", "management", "pinning", "machine"], &["axum", "sqlx", "askama"]),
    (
        "rgmanager",
        &["model", "management", "pinning", "engine", "machine", "node"],
        &["axum", "sqlx", "askama", "reqwest"],
    ),
    (
        "commands",
        &[
            "model",
            "imports",
            "management",
            "calls",
            "client",
            "procedures",
            "pinning",
            "release",
            "engine",
            "machine",
            "node",
            "rgmanager",
        ],
        &["axum", "sqlx", "askama"],
    ),
    (
        "ricci",
        &[
            "model",
            "imports",
            "management",
            "calls",
            "client",
            "procedures",
            "pinning",
            "release",
            "engine",
            "pam",
            "machine",
            "node",
            "rgmanager",
            "commands",
        ],
        &["sqlx", "askama"],
    ),
    ("backend", &["model", "imports", "management", "calls", "client", "procedures", "pinning", "release", "pam"], &[]),
    ("views", &["model", "imports", "management", "procedures", "backend"], &["axum", "sqlx", "reqwest"]),
    (
        "luci",
        &["model", "journal", "imports", "management", "procedures", "release", "backend", "views"],
        &["sqlx", "reqwest"],
    ),
];

pub(crate) fn everything() -> Result<()> {
    let mut complaints = Vec::new();
    check_dependencies(&mut complaints)?;
    check_features(&mut complaints)?;
    let mut sources = Vec::new();
    for folder in ["shared", "engine", "ricci", "luci", "tests", "xtask"] {
        collect(Path::new(folder), "rs", &mut sources)?;
    }
    let mut engine = Vec::new();
    for path in &sources {
        let text = fs::read_to_string(path)?;
        check_module_doc(path, &text, &mut complaints);
        check_leftovers(path, &text, &mut complaints);
        check_examples(path, &text, &mut complaints);
        check_purity(path, &text, &mut complaints);
        check_programs(path, &text, &mut complaints);
        boundaries::check(path, &text, &mut complaints);
        own_texts::check(path, &text, &mut complaints);
        statements::check(path, &text, &mut complaints)?;
        if let Ok(inside) = path.strip_prefix("engine/src") {
            engine.push((inside.to_owned(), text));
        }
    }
    layers::check(&engine, &mut complaints)?;
    templates::check(&mut complaints)?;
    capabilities::check_document(&run::project_files()?, &mut complaints)?;
    check_scenarios(&mut complaints)?;
    println!("{}", stories::check(&mut complaints)?);
    println!("{}", citations::check(&mut complaints)?);
    list_large(&sources)?;
    if complaints.is_empty() {
        return Ok(());
    }
    for complaint in &complaints {
        println!("{complaint}");
    }
    bail!("{} convention checks failed", complaints.len())
}

fn check_dependencies(complaints: &mut Vec<String>) -> Result<()> {
    let output = Command::new(run::cargo_path())
        .args(["metadata", "--format-version", "1", "--no-deps", "--locked"])
        .output()
        .context("cargo metadata could not be started")?;
    let metadata: Value =
        serde_json::from_slice(&output.stdout).context("cannot parse the output of cargo metadata")?;
    let packages = metadata["packages"].as_array().cloned().unwrap_or_default();
    let ours: Vec<String> = packages.iter().filter_map(|p| p["name"].as_str().map(str::to_owned)).collect();
    for package in &packages {
        let name = package["name"].as_str().unwrap_or_default();
        let Some((_, may, never)) = TABLE.iter().find(|(crate_name, _, _)| *crate_name == name) else { continue };
        for dependency in package["dependencies"].as_array().into_iter().flatten() {
            let other = dependency["name"].as_str().unwrap_or_default();
            // Dev-dependencies are unrestricted.
            if dependency["kind"].as_str() == Some("dev") {
                continue;
            }
            let foreign_room = ours.iter().any(|own| own == other) && !may.contains(&other);
            if foreign_room || never.contains(&other) {
                complaints.push(format!("{name} must not depend on {other} (docs/architecture.md#crates)"));
            }
        }
    }
    Ok(())
}

/// A crate that has other features in tests is compiled twice, and so is every crate above it.
fn check_features(complaints: &mut Vec<String>) -> Result<()> {
    let crates = |edges: &str| -> Result<BTreeSet<String>> {
        let words = ["tree", "--workspace", "--locked", "--prefix", "none", "--format", "{p} [{f}]", "--edges", edges];
        let listed = run::output(&run::cargo_path(), &words)?;
        Ok(listed.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect())
    };
    for changed in crates("normal,build")?.difference(&crates("normal,build,dev")?) {
        complaints.push(format!("a dev-dependency adds a feature to {changed}; make it a normal dependency"));
    }
    Ok(())
}

fn check_module_doc(path: &Path, text: &str, complaints: &mut Vec<String>) {
    let documented = text.lines().take(8).any(|line| line.starts_with("//!"));
    if !documented {
        complaints.push(format!("{}: start the module with a //! comment on its purpose", path.display()));
    }
}

fn check_leftovers(path: &Path, text: &str, complaints: &mut Vec<String>) {
    // Split, so that the check does not flag this file.
    let marks = [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("XX", "X:"), concat!("#[ign", "ore")];
    let allowed = ["a benchmark", "over ten minutes"]
        .map(|reason| format!("{} = \"{reason}; `cargo xtask test --all` runs it\"]", marks[3]));
    for (number, line) in text.lines().enumerate().filter(|(_, line)| !allowed.iter().any(|one| one == line)) {
        if let Some(mark) = marks.iter().find(|mark| line.contains(**mark)) {
            complaints.push(format!("{}:{}: {mark} is left over", path.display(), number + 1));
        }
    }
}

/// `cargo xtask test` does not run doctests.
fn check_examples(path: &Path, text: &str, complaints: &mut Vec<String>) {
    let comments = text.lines().enumerate().filter_map(|(number, line)| {
        let line = line.trim_start();
        line.strip_prefix("///").or_else(|| line.strip_prefix("//!")).map(|comment| (number, comment.trim()))
    });
    let fences = comments.filter(|(_, comment)| comment.starts_with("```"));
    for (number, _) in fences.step_by(2).filter(|(_, fence)| *fence != "```text") {
        complaints.push(format!("{}:{}: this example is never run; mark it as ```text", path.display(), number + 1));
    }
}

/// cargo does not run the tests of a target whose manifest says `test = false`.
fn check_programs(path: &Path, text: &str, complaints: &mut Vec<String>) {
    if ["luci/src", "luci/views/src"].iter().any(|folder| path.starts_with(folder)) && text.contains("#[cfg(test)]") {
        complaints.push(format!("{}: tests in this library are not run; move them to tests/it", path.display()));
    }
    let in_bin = path.iter().skip_while(|part| *part != "bin").nth(1);
    let with_main = path.iter().next().filter(|_| path.ends_with("src/main.rs"));
    let Some(program) = in_bin.or(with_main).and_then(|name| name.to_str()) else { return };
    // Split, so that the check does not flag this file.
    if text.contains(concat!("#[te", "st]")) && !PROGRAMS_WITH_TESTS.contains(&program.trim_end_matches(".rs")) {
        complaints.push(format!("{}: tests in a program are not run; move them to the library", path.display()));
    }
}

/// Pure modules must not use clocks, files, sockets, threads, randomness or hash order.
fn check_purity(path: &Path, text: &str, complaints: &mut Vec<String>) {
    let pure = [
        "engine/src",
        "shared/model/src",
        "shared/imports/src",
        "shared/management/src",
        "shared/calls/src",
        "shared/procedures/src",
    ]
    .iter()
    .any(|folder| path.starts_with(folder));
    if !pure {
        return;
    }
    let banned = [
        "Instant::now",
        "SystemTime",
        "std::fs",
        "TcpStream",
        "UdpSocket",
        "UnixStream",
        "std::thread",
        "HashMap",
        "HashSet",
        "std::process",
    ];
    for (number, line) in text.lines().enumerate().filter(|(_, line)| !line.trim_start().starts_with("//")) {
        if let Some(word) = banned.iter().find(|word| line.contains(**word)) {
            complaints.push(format!("{}:{}: {word} is not allowed in a pure module", path.display(), number + 1));
        }
    }
}

fn check_scenarios(complaints: &mut Vec<String>) -> Result<()> {
    let mut scenarios = Vec::new();
    collect(Path::new("tests/scenarios"), "txt", &mut scenarios)?;
    for path in scenarios {
        let text = fs::read_to_string(&path)?;
        if !text.starts_with("# ") {
            complaints.push(format!("{}: start the scenario with a one-sentence description", path.display()));
        }
    }
    Ok(())
}

/// Lists large files, for information only.
fn list_large(sources: &[PathBuf]) -> Result<()> {
    for path in sources {
        let lines = fs::read_to_string(path)?.lines().count();
        if lines > 800 {
            println!("large file: {} has {lines} lines", path.display());
        }
    }
    Ok(())
}

//! Per-file coverage of the engine by scenarios and simulation. The engine's unit tests are excluded: no cluster runs
//! code that only they reach. Branch coverage needs the nightly compiler; without it, regions (parts of a line that run
//! together) are counted.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::{packages, run};

const CARGO_LLVM_COV: &str = "0.9.1";
const REPORT: &str = "target/coverage.json";

/// Minimum coverage in percent, for lines and for branches or regions.
const LIMIT: f64 = 95.0;

/// Enough seeds for the simulator's whole default mix, including rare faults.
const SEEDS: &str = "2000";

/// Total and covered items.
#[derive(Default, Clone, Copy)]
struct Count {
    all: u64,
    reached: u64,
}

impl Count {
    fn read(summary: &Value, what: &str) -> Self {
        let number = |key: &str| summary[what][key].as_u64().unwrap_or(0);
        Self { all: number("count"), reached: number("covered") }
    }

    /// Counts both outcomes of every condition in the source. The compiler duplicates conditions in or-patterns and
    /// generic functions. The copies count as one, and an outcome is covered if any copy covers it.
    fn of_branches(file: &Value) -> Self {
        let mut places: BTreeMap<Vec<u64>, [bool; 2]> = BTreeMap::new();
        for branch in file["branches"].as_array().into_iter().flatten() {
            let number = |index: usize| branch[index].as_u64().unwrap_or(0);
            let ways = places.entry((0..4).map(number).collect()).or_default();
            ways[0] |= number(4) > 0;
            ways[1] |= number(5) > 0;
        }
        let all = places.len() * 2;
        let reached = places.values().flatten().filter(|reached| **reached).count();
        Self { all: all as u64, reached: reached as u64 }
    }

    fn add(&mut self, other: Self) {
        self.all += other.all;
        self.reached += other.reached;
    }

    fn percent(self) -> f64 {
        if self.all == 0 { 100.0 } else { as_f64(self.reached) * 100.0 / as_f64(self.all) }
    }
}

/// Line counts are small enough for an `f64` to represent exactly.
fn as_f64(count: u64) -> f64 {
    u32::try_from(count).map_or(f64::MAX, f64::from)
}

pub(crate) fn everything() -> Result<()> {
    let nightly = run::output("rustup", &["run", "nightly", "rustc", "--version"]).is_ok();
    let toolchain = if nightly { "nightly" } else { "stable" };
    let tools = llvm_tools(toolchain)?;
    if run::output("cargo", &["llvm-cov", "--version"]).is_err() {
        run::cargo(&["install", "cargo-llvm-cov", "--version", CARGO_LLVM_COV, "--locked"])?;
    }
    let branches = if nightly {
        "branches"
    } else {
        println!("no nightly compiler (rustup toolchain install nightly); counting regions, not branches");
        "regions"
    };
    let cov = |words: &[&str]| {
        let mut all: Vec<&str> = tools.iter().map(String::as_str).collect();
        all.extend(["CARGO_PROFILE_DEV_OPT_LEVEL=1", "rustup", "run", toolchain, "cargo", "llvm-cov", words[0]]);
        if nightly && words[0] != "clean" {
            all.push("--branch");
        }
        all.extend(&words[1..]);
        run::program("env", &all)
    };
    fs::create_dir_all("target")?;
    cov(&["clean", "--profraw-only"])?;
    let packages = ["--package", "engine", "--package", "sim"];
    let tests = [
        "--test",
        "simulated",
        "--no-report",
        "--locked",
        "--",
        "adoption::",
        "scenarios::",
        "nonsense::",
        "predictions::",
        "survival::",
    ];
    cov(&[&["test"], &packages[..], &tests[..]].concat())?;
    for mix in [&["--seeds", SEEDS][..], &["--rogue", "--seeds", "200"]] {
        cov(&[&["run", "--no-report", "--locked", "--package", "sim", "--bin", "sim", "--"], mix].concat())?;
    }
    cov(&[&["report", "--json", "--output-path", REPORT], &packages[..]].concat())?;
    let report: Value = serde_json::from_str(&fs::read_to_string(REPORT)?).context("the report is not JSON")?;
    print(&report, branches)
}

/// The variables that name the tools of the compiler's LLVM version in Debian; none if rustup has installed them.
fn llvm_tools(toolchain: &str) -> Result<Vec<String>> {
    if run::output("rustup", &["component", "list", "--toolchain", toolchain, "--installed"])?.contains("llvm-tools") {
        return Ok(Vec::new());
    }
    let compiler = run::output("rustup", &["run", toolchain, "rustc", "--version", "--verbose"])?;
    let version = compiler.lines().find_map(|line| line.strip_prefix("LLVM version: ")?.split('.').next());
    let version = version.context("rustc does not name its version of LLVM")?;
    packages::install(&[&[&format!("llvm-{version}")]])
        .with_context(|| format!("run: rustup component add --toolchain {toolchain} llvm-tools"))?;
    Ok(vec![format!("LLVM_COV=/usr/bin/llvm-cov-{version}"), format!("LLVM_PROFDATA=/usr/bin/llvm-profdata-{version}")])
}

/// One line per file and the sum.
fn print(report: &Value, branches: &str) -> Result<()> {
    let files = report["data"][0]["files"].as_array().context("the report lists no files")?;
    let (mut lines_sum, mut branches_sum) = (Count::default(), Count::default());
    println!("| file | lines | reached | {branches} | reached |\n|---|---|---|---|---|");
    for file in files {
        let name = file["filename"].as_str().unwrap_or_default();
        let Some((_, name)) = name.rsplit_once("/engine/src/") else { continue };
        let lines = Count::read(&file["summary"], "lines");
        let parts = match branches {
            "branches" => Count::of_branches(file),
            _ => Count::read(&file["summary"], branches),
        };
        line(name, lines, parts);
        lines_sum.add(lines);
        branches_sum.add(parts);
    }
    line("**sum**", lines_sum, branches_sum);
    if lines_sum.all == 0 {
        bail!("the report contains no engine lines");
    }
    if lines_sum.percent() < LIMIT || branches_sum.percent() < LIMIT {
        bail!("coverage is below {LIMIT} %; for details see cargo llvm-cov report --text, or {REPORT}");
    }
    Ok(())
}

fn line(name: &str, lines: Count, parts: Count) {
    println!("| {name} | {} | {:.1} % | {} | {:.1} % |", lines.all, lines.percent(), parts.all, parts.percent());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicated_condition_is_counted_once() {
        let file = serde_json::json!({ "branches": [
            [7, 5, 7, 12, 3, 0, 0, 0, 4],
            [7, 5, 7, 12, 0, 9, 1, 0, 4],
            [8, 1, 8, 4, 0, 2, 0, 0, 4],
        ]});
        let count = Count::of_branches(&file);
        assert_eq!((count.all, count.reached), (4, 3));
    }
}

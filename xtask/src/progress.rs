//! Runs an installer without filling the terminal: one line at its start, one now and then, and all that it printed only
//! if it fails.

use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use crate::run;

const REPORT_EVERY: Duration = Duration::from_secs(20);

/// The lines at the end of the output that an error quotes.
const QUOTED: usize = 20;

/// After a failure, the output stays in a file that the error names.
pub(crate) fn step(name: &str, command: &mut Command) -> Result<()> {
    println!("== {name}");
    let (began, program) = (Instant::now(), command.get_program().to_string_lossy().into_owned());
    let log = tempfile::Builder::new().prefix("xtask-").suffix(".log").tempfile()?;
    let printed = || fs::read(log.path()).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    command.stdin(Stdio::null()).stdout(log.as_file().try_clone()?).stderr(log.as_file().try_clone()?);
    let mut child = command.spawn().with_context(|| format!("{program} could not be started"))?;
    while !run::ends_within(&child, REPORT_EVERY)? {
        println!("   {name}, {} s: {:.70}", began.elapsed().as_secs(), last_lines(&printed()?, 1));
    }
    let status = child.wait()?;
    if !status.success() {
        let end = last_lines(&printed()?, QUOTED);
        bail!("{name} failed ({status}):\n{end}\nThe whole output is in {}", log.keep()?.1.display());
    }
    println!("== {name}: {} s", began.elapsed().as_secs());
    Ok(())
}

fn last_lines(text: &str, count: usize) -> String {
    let lines: Vec<&str> = text.split(['\n', '\r']).filter(|line| !line.trim().is_empty()).collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_quotes_the_end_of_the_output_and_keeps_all_of_it() {
        let script = "echo first; seq 100; echo 'E: no space' >&2; exit 100";
        let error = step("counting", Command::new("sh").args(["-c", script])).unwrap_err().to_string();
        let (quoted, path) = error.split_once("\nThe whole output is in ").unwrap();
        assert!(quoted.ends_with("100\nE: no space") && !quoted.contains("first"), "{error}");
        assert!(fs::read_to_string(path).unwrap().starts_with("first\n1\n"));
        fs::remove_file(path).unwrap();
    }
}

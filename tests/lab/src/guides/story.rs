//! Reads a story: one step a line. Indented lines continue the step above them.

use std::path::Path;

use anyhow::{Context, Result, bail};

use crate::Endpoint;

/// How the commands of a block must end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Ending {
    Success,
    Failure,
    /// They are repeated until they print what the page shows, whatever their exit code.
    Eventually,
}

/// What a reader does to the machines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Event {
    PowerOff(usize),
    PullPlug(usize),
    Restore(usize),
    Wipe(usize),
    /// The host has shut itself down.
    AwaitOff(usize),
    Isolate(usize),
    Heal,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Step {
    Hosts { count: usize, features: Vec<String> },
    On(Vec<Endpoint>),
    Type(String),
    Replace { shown: String, real: String },
    Run { containing: String, ending: Ending },
    Skip { containing: String },
    Write { path: String },
    Shell(String),
    Until(String),
    Event(Event),
}

/// The steps of a story and of the files that it includes, each with its file and line.
pub(super) fn read(folder: &Path, name: &str) -> Result<Vec<(String, Step)>> {
    let file = format!("{name}.txt");
    let text = std::fs::read_to_string(folder.join(&file)).with_context(|| format!("cannot read the story {file}"))?;
    let mut steps = Vec::new();
    for (number, line) in joined_lines(&text) {
        let location = format!("{file}:{number}");
        match line.strip_prefix("include ") {
            Some(other) => steps.extend(read(folder, &format!("common/{other}"))?),
            None => steps.push((location.clone(), step(&line).context(location)?)),
        }
    }
    Ok(steps)
}

fn joined_lines(text: &str) -> Vec<(usize, String)> {
    let mut lines: Vec<(usize, String)> = Vec::new();
    for (index, line) in text.lines().enumerate() {
        match (line.strip_prefix("    "), lines.last_mut()) {
            (Some(more), Some((_, step))) => *step += &format!("\n{more}"),
            _ if line.is_empty() || line.starts_with('#') => {}
            _ => lines.push((index + 1, line.to_owned())),
        }
    }
    lines
}

fn step(line: &str) -> Result<Step> {
    let (verb, rest) = line.split_once([' ', '\n']).unwrap_or((line, ""));
    let run = |ending| Step::Run { containing: rest.to_owned(), ending };
    Ok(match verb {
        "hosts" => {
            let mut words = rest.split_whitespace();
            let count = words.next().unwrap_or_default().parse().context("expected the number of hosts")?;
            Step::Hosts { count, features: words.map(str::to_owned).collect() }
        }
        "on" => Step::On(rest.split_whitespace().map(endpoint).collect::<Result<_>>()?),
        "type" => Step::Type(rest.split_whitespace().map(|answer| format!("{answer}\n")).collect()),
        "replace" => {
            let (shown, real) = rest.split_once(" => ").context("expected: replace SHOWN => REAL")?;
            Step::Replace { shown: shown.to_owned(), real: real.to_owned() }
        }
        "run" => run(Ending::Success),
        "fails" => run(Ending::Failure),
        "await" => run(Ending::Eventually),
        "skip" => {
            Step::Skip { containing: rest.split_once(" # ").context("expected: skip TEXT # REASON")?.0.to_owned() }
        }
        "write" => Step::Write { path: rest.to_owned() },
        "sh" => Step::Shell(rest.to_owned()),
        "until" => Step::Until(rest.to_owned()),
        "power-off" => Step::Event(Event::PowerOff(host(rest)?)),
        "unplug" => Step::Event(Event::PullPlug(host(rest)?)),
        "restore" => Step::Event(Event::Restore(host(rest)?)),
        "wipe" => Step::Event(Event::Wipe(host(rest)?)),
        "await-off" => Step::Event(Event::AwaitOff(host(rest)?)),
        "isolate" => Step::Event(Event::Isolate(host(rest)?)),
        "heal" => Step::Event(Event::Heal),
        _ => bail!("unknown step: {verb}"),
    })
}

fn host(name: &str) -> Result<usize> {
    name.strip_prefix("node").and_then(|number| number.parse().ok()).with_context(|| format!("not a host: {name}"))
}

fn endpoint(name: &str) -> Result<Endpoint> {
    Ok(match name {
        "client" => Endpoint::Client,
        "luci" => Endpoint::Luci,
        _ => Endpoint::Host(host(name)?),
    })
}

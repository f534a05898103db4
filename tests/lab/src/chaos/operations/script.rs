//! The text of generated operations: a cluster on the first line, then one step per line.
//!
//! ```text
//! cluster devices database backups
//! create-database db owner 1
//! restore db owner 417 HUP=2500
//! relocate db standby 12 & power-off db owner 3 after=800
//! ```
//!
//! A step has its name, a service, the role of its node, and a number. `HUP=2500` sends that signal to its command
//! after 2,500 ms. `&` runs steps at once, and `after=` delays one of them.

use std::fmt::{self, Display, Formatter};
use std::str::FromStr;

use anyhow::{Context, Error, Result, ensure};
use clap::ValueEnum;

use super::clients::Service;
use super::step::{Role, Step, StepAction};
use super::steps::{REPAIR, STEPS};

/// Ctrl-C, a closed terminal, and a lost machine.
pub(super) const SIGNALS: [&str; 3] = ["INT", "HUP", "KILL"];

/// What a cluster has beside two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Part {
    ThirdNode,
    Devices,
    Watchdogs,
    Console,
    Template,
    Database,
    Backups,
    Mariadb,
    Redis,
    Application,
    /// The web server has `require_fencing="0"`. Without devices and watchdogs, the cluster has no fencing.
    WithoutFencing,
    /// The cluster is lost and rebuilt. It has only services whose data a rebuild brings back.
    Rebuild,
    /// Needs virtual machines.
    Folder,
}

impl Part {
    pub(super) const fn service(self) -> Option<Service> {
        match self {
            Self::Template | Self::WithoutFencing => Some(Service::Web),
            Self::Database | Self::Backups => Some(Service::Db),
            Self::Mariadb => Some(Service::Maria),
            Self::Redis => Some(Service::Cache),
            Self::Application => Some(Service::Shop),
            Self::Folder => Some(Service::Files),
            Self::ThirdNode | Self::Devices | Self::Watchdogs | Self::Console | Self::Rebuild => None,
        }
    }
}

/// A step with its drawn values.
#[derive(Debug, Clone, Copy)]
pub(super) struct Operation {
    pub step: &'static Step,
    pub service: Service,
    pub role: Role,
    pub number: usize,
    /// A signal, and its delay in milliseconds.
    pub interruption: Option<(&'static str, u64)>,
    pub after_ms: u64,
}

impl Operation {
    pub(super) const REPAIR: Self =
        Self { step: &REPAIR, service: Service::Web, role: Role::Owner, number: 0, interruption: None, after_ms: 0 };

    pub(super) fn is_repair(&self) -> bool {
        matches!(self.step.act, StepAction::Repair)
    }

    pub(super) fn is_rebuild(&self) -> bool {
        matches!(self.step.act, StepAction::Rebuild)
    }

    pub(super) fn is_creation(&self) -> bool {
        self.step.is_creation()
    }
}

/// A cluster, and what is done to it.
#[derive(Debug, Clone)]
pub struct Script {
    pub(super) parts: Vec<Part>,
    /// The operations of a line run at once.
    pub(super) lines: Vec<Vec<Operation>>,
}

impl Script {
    pub(super) fn has(&self, part: Part) -> bool {
        self.parts.contains(&part)
    }

    pub(super) fn services(&self) -> Vec<Service> {
        let is_there = |service: &Service| self.parts.iter().any(|part| part.service() == Some(*service));
        Service::value_variants().iter().copied().filter(is_there).collect()
    }

    pub(super) fn allows(&self, step: &Step) -> bool {
        step.needs.is_none_or(|part| self.has(part)) && step.service.is_none_or(|own| self.services().contains(&own))
    }

    fn creates(&self, service: Service) -> bool {
        self.lines.iter().flatten().any(|one| one.is_creation() && one.step.service == Some(service))
    }

    /// The script up to and including the line with this index.
    #[must_use]
    pub fn until(&self, line: usize) -> Self {
        Self { parts: self.parts.clone(), lines: self.lines.iter().take(line + 1).cloned().collect() }
    }
}

pub(super) fn word_of(value: &impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

pub(super) fn text_of(line: &[Operation]) -> String {
    line.iter().map(Operation::to_string).collect::<Vec<_>>().join(" & ")
}

impl Display for Operation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(self.step.name)?;
        if !self.is_repair() {
            write!(f, " {} {} {}", self.service, word_of(&self.role), self.number)?;
        }
        let delay = (self.after_ms > 0).then_some(("after", self.after_ms));
        self.interruption.into_iter().chain(delay).try_for_each(|(key, ms)| write!(f, " {key}={ms}"))
    }
}

impl Display for Script {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "cluster {}", self.parts.iter().map(word_of).collect::<Vec<_>>().join(" "))?;
        self.lines.iter().try_for_each(|line| writeln!(f, "{}", text_of(line)))
    }
}

fn parse_word<T: ValueEnum>(word: Option<&str>) -> Result<T> {
    let known = || T::value_variants().iter().map(word_of).collect::<Vec<_>>().join(", ");
    word.and_then(|word| T::from_str(word, true).ok()).with_context(|| format!("expected one of: {}", known()))
}

fn parse_operation(text: &str, script: &Script) -> Result<Operation> {
    let mut words = text.split_whitespace();
    let name = words.next().context("a step is missing")?;
    let step = STEPS.iter().find(|step| step.name == name).with_context(|| format!("there is no step {name}"))?;
    let mut operation = Operation { step, ..Operation::REPAIR };
    if !operation.is_repair() {
        (operation.service, operation.role) = (parse_word(words.next())?, parse_word(words.next())?);
        operation.number = words.next().and_then(|word| word.parse().ok()).context("expected a number")?;
        ensure!(script.allows(step) && script.services().contains(&operation.service), "the cluster lacks that part");
    }
    for word in words {
        let invalid = || format!("{word} is not after=MILLISECONDS or SIGNAL=MILLISECONDS");
        let (key, ms) =
            word.split_once('=').and_then(|(key, ms)| Some((key, ms.parse().ok()?))).with_context(invalid)?;
        match SIGNALS.into_iter().find(|signal| *signal == key) {
            Some(signal) => operation.interruption = Some((signal, ms)),
            None => operation.after_ms = (key == "after").then_some(ms).with_context(invalid)?,
        }
    }
    let can_interrupt = matches!(step.act, StepAction::Command(_) | StepAction::Rebuild);
    ensure!(can_interrupt || operation.interruption.is_none(), "this step cannot be interrupted");
    Ok(operation)
}

impl FromStr for Script {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
        let mut lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
        let parts = lines.next().and_then(|line| line.strip_prefix("cluster ")).context("begin with: cluster PART…")?;
        let parts = parts.split_whitespace().map(|word| parse_word(Some(word)).with_context(|| word.to_owned()));
        let mut script = Self { parts: parts.collect::<Result<_>>()?, lines: Vec::new() };
        for line in lines {
            let operations: Result<Vec<_>> = line.split('&').map(|text| parse_operation(text, &script)).collect();
            let operations = operations.with_context(|| line.to_owned())?;
            let is_alone = operations.len() == 1 || operations.iter().all(|operation| operation.step.weight > 0);
            ensure!(is_alone, "{line}: a repair, a rebuild or a creation needs a line of its own");
            // A service gets its client at its creation. Without a client, no audit could fail.
            let has_clients = operations.iter().all(|one| one.step.weight == 0 || script.creates(one.service));
            ensure!(has_clients, "{line}: no earlier line creates the service");
            script.lines.push(operations);
        }
        Ok(script)
    }
}

#[cfg(test)]
mod tests {
    use super::super::draw;
    use super::*;

    #[test]
    fn printed_script_is_read_back_also_when_pasted() {
        for seed in 0..300 {
            let text = draw(seed, &[]).to_string();
            let pasted = format!("\u{feff}# a comment\r\n{}", text.replace('\n', " \r\n    "));
            assert_eq!(pasted.parse::<Script>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn mistake_is_named_with_its_line() {
        for (line, cause) in [
            ("reloctae web owner 1", "there is no step reloctae"),
            ("relocate web node1 1", "expected one of: owner, standby"),
            ("restore db owner 1", "the cluster lacks that part"),
            ("rehearse web owner 1 STOP=5", "STOP=5 is not after=MILLISECONDS or SIGNAL=MILLISECONDS"),
            ("relocate web standby 1 INT=5", "this step cannot be interrupted"),
            ("power-off web owner 1", "no earlier line creates the service"),
            ("repair & hang web owner 1", "a repair, a rebuild or a creation needs a line of its own"),
        ] {
            let error = format!("cluster template\n{line}").parse::<Script>().unwrap_err();
            assert_eq!(format!("{error:#}"), format!("{line}: {cause}"));
        }
    }
}

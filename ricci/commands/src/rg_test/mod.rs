//! `rg_test` analyzes a cluster.conf without a running cluster (rhel6.md#rg_test): resources, trees, failover
//! domains, start order, differences between versions, service placement and resource types.
//!
//! Only `test FILE start|stop|status TYPE NAME` runs agents.

mod delta;
mod describe;
mod execute;
mod noop;
mod rank;

use std::path::PathBuf;
use std::process::ExitCode;

use model::conf::changes::delta::Delta;
use model::conf::types::Conf;
use model::conf::{LoadedConf, Severity, load};

pub use self::delta::render_delta;
pub use self::describe::{render_conf, render_rules};
pub use self::noop::{NotFound, Operation, render_noop};
pub use self::rank::{ArgumentError, RankOptions, RankedNode, rank, render_rank};
use super::VERSION;
use super::cluster::conf_file::{read, render_findings};
use super::command_line::definition::{
    ClusterNameKind, CompletionSource, Definition, HELP, Operands, flag, long_value, value, version,
};
use super::command_line::getopt;
use super::terminal::console::{complain, print};

const USAGE: &str = "\
usage: rg_test test FILE
           show the resources, trees and failover domains in FILE
       rg_test test FILE start|stop|status TYPE NAME
           run the agents of TYPE NAME on this node; the service must be disabled
           or frozen, or rgmanager must be stopped
       rg_test noop FILE start|stop|status TYPE NAME
           show the order in which the resources of TYPE NAME start, stop or are
           checked, without running anything
       rg_test delta OLD NEW [-o json]
           show what stops, starts and is reconfigured when NEW replaces OLD
       rg_test rank FILE SERVICE [--online NODE,NODE] [--owner NODE]
                    [--state STATE] [-o json]
           show the nodes for SERVICE in the order of its failover domain
       rg_test rules
           list the resource types with their agents and attributes
       rg_test -v, --version
           show the version
";

/// Options of `rg_test`.
pub const DEFINITION: Definition = Definition {
    program: "rg_test",
    purpose: "analyze and test a cluster.conf",
    options: &[
        long_value("online", "NODES", CompletionSource::Live(ClusterNameKind::Nodes), "with rank: the online nodes"),
        long_value("owner", "NODE", CompletionSource::Live(ClusterNameKind::Nodes), "with rank: the current owner"),
        long_value("state", "STATE", CompletionSource::Nothing, "with rank: the state of the service"),
        value('o', "FORMAT", CompletionSource::Words(&["json"]), "with delta and rank: output format"),
        version('v'),
        flag('V', "show the version").hidden(),
        HELP.hidden(),
        flag('?', "show this help").hidden(),
    ],
    operands: Operands::Words(&["test", "noop", "delta", "rank", "rules"], CompletionSource::File),
};

enum CliAction {
    Test(PathBuf),
    Noop {
        file: PathBuf,
        operation: Operation,
        kind: String,
        name: String,
    },
    Execute {
        file: PathBuf,
        operation: Operation,
        kind: String,
        name: String,
    },
    Delta {
        old: PathBuf,
        new: PathBuf,
        form: OutputFormat,
    },
    Rank {
        file: PathBuf,
        imagined: RankOptions,
        form: OutputFormat,
    },
    Rules,
    Version,
    Usage,
    /// What is wrong with the arguments.
    Unknown(String),
}

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OutputFormat {
    Text,
    Json,
}

/// Runs the command.
pub fn main() -> ExitCode {
    match parse(&getopt::process_arguments()) {
        CliAction::Test(file) => test(&file),
        CliAction::Noop { file, operation, kind, name } => noop(&file, operation, &kind, &name),
        CliAction::Execute { file, operation, kind, name } => match usable(&file) {
            Some(conf) => execute::execute(&file, &conf, operation, &kind, &name),
            None => ExitCode::FAILURE,
        },
        CliAction::Delta { old, new, form } => delta(&old, &new, form),
        CliAction::Rank { file, imagined, form } => rank_nodes(&file, &imagined, form),
        CliAction::Rules => {
            print(&render_rules());
            ExitCode::SUCCESS
        }
        CliAction::Version => {
            print(&format!("rg_test version {VERSION}\n"));
            ExitCode::SUCCESS
        }
        CliAction::Usage => {
            print(USAGE);
            ExitCode::SUCCESS
        }
        CliAction::Unknown(sentence) => {
            complain(&format!("rg_test: {sentence}\n{USAGE}"));
            ExitCode::FAILURE
        }
    }
}

fn parse(arguments: &[String]) -> CliAction {
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match words[..] {
        ["test", file] => CliAction::Test(file.into()),
        ["noop", file, operation, kind, name] => match Operation::parse(operation) {
            Some(operation) => CliAction::Noop { file: file.into(), operation, kind: kind.into(), name: name.into() },
            None => CliAction::Unknown(format!("unknown operation '{operation}'; use start, stop or status")),
        },
        ["test", file, operation, kind, name] => match Operation::parse(operation) {
            Some(operation) => {
                CliAction::Execute { file: file.into(), operation, kind: kind.into(), name: name.into() }
            }
            None => CliAction::Unknown(format!("unknown operation '{operation}'; use start, stop or status")),
        },
        ["delta", old, new] => CliAction::Delta { old: old.into(), new: new.into(), form: OutputFormat::Text },
        ["delta", old, new, "-o", "json"] => {
            CliAction::Delta { old: old.into(), new: new.into(), form: OutputFormat::Json }
        }
        ["rank", file, service, ref rest @ ..] => parse_rank(file, service, rest),
        ["rules"] => CliAction::Rules,
        ["-v" | "-V" | "--version"] => CliAction::Version,
        ["-h" | "-?" | "--help"] => CliAction::Usage,
        [] => CliAction::Unknown("no command specified".into()),
        ["test" | "noop" | "delta" | "rank" | "rules", ..] => {
            CliAction::Unknown(format!("wrong number of arguments for '{}'", words[0]))
        }
        [other, ..] => CliAction::Unknown(format!("unknown command '{other}'")),
    }
}

fn test(file: &std::path::Path) -> ExitCode {
    let Some(loaded) = loaded(file, Severity::Info) else { return ExitCode::FAILURE };
    let failed = loaded.has_errors();
    if let Some(conf) = &loaded.conf {
        print(&format!("Running in test mode.\n{}", render_conf(conf)));
    }
    if failed { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

fn parse_rank(file: &str, service: &str, options: &[&str]) -> CliAction {
    let mut imagined = RankOptions { service: service.to_owned(), ..RankOptions::default() };
    let mut form = OutputFormat::Text;
    for pair in options.chunks(2) {
        match *pair {
            ["--online", nodes] => imagined.online = Some(nodes.split(',').map(str::to_owned).collect()),
            ["--owner", node] => imagined.owner = Some(node.to_owned()),
            ["--state", state] => imagined.state = Some(state.to_owned()),
            ["-o", "json"] => form = OutputFormat::Json,
            [option, ..] => return CliAction::Unknown(format!("unknown option or missing value: '{option}'")),
            [] => {}
        }
    }
    CliAction::Rank { file: file.into(), imagined, form }
}

fn delta(old: &std::path::Path, new: &std::path::Path, form: OutputFormat) -> ExitCode {
    let (Some(old), Some(new)) = (usable(old), usable(new)) else { return ExitCode::FAILURE };
    match form {
        OutputFormat::Text => print(&format!("Running in test mode.\n{}", render_delta(&old, &new))),
        OutputFormat::Json => print_json(&Delta::between(&old, &new)),
    }
    ExitCode::SUCCESS
}

fn rank_nodes(file: &std::path::Path, imagined: &RankOptions, form: OutputFormat) -> ExitCode {
    let Some(conf) = usable(file) else { return ExitCode::FAILURE };
    match (rank(&conf, imagined), form) {
        (Ok(ranked), OutputFormat::Text) => print(&render_rank(&ranked)),
        (Ok(ranked), OutputFormat::Json) => print_json(&ranked),
        (Err(unfit), _) => {
            let place = if matches!(unfit, ArgumentError::NoState(_)) {
                String::new()
            } else {
                format!(" in {}", file.display())
            };
            complain(&format!("rg_test: {unfit}{place}"));
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}

fn print_json(value: &impl serde::Serialize) {
    match serde_json::to_string_pretty(value) {
        Ok(text) => print(&format!("{text}\n")),
        Err(error) => complain(&format!("rg_test: cannot create JSON output: {error}")),
    }
}

/// Loads a configuration. Prints errors and returns `None` if there are any.
fn usable(file: &std::path::Path) -> Option<Conf> {
    match loaded(file, Severity::Error)?.accept() {
        Ok(conf) => Some(conf),
        Err(_) => {
            complain(&format!("rg_test: {} has errors; correct them first", file.display()));
            None
        }
    }
}

fn noop(file: &std::path::Path, operation: Operation, kind: &str, name: &str) -> ExitCode {
    let Some(loaded) = loaded(file, Severity::Error) else { return ExitCode::FAILURE };
    // Nothing is run. Errors elsewhere were already reported and do not affect the order.
    let Some(conf) = loaded.conf else { return ExitCode::FAILURE };
    match render_noop(&conf, operation, kind, name) {
        Ok(text) => {
            print(&format!("Running in test mode.\n{text}"));
            ExitCode::SUCCESS
        }
        Err(error) => {
            complain(&format!("rg_test: {error} in {}", file.display()));
            ExitCode::FAILURE
        }
    }
}

/// Loads a file and prints its problems on stderr.
fn loaded(file: &std::path::Path, least: Severity) -> Option<LoadedConf> {
    let text = match read(file) {
        Ok(text) => text,
        Err(error) => {
            complain(&format!("rg_test: {}", model::chain(&error)));
            return None;
        }
    };
    let loaded = load(&text);
    let findings = render_findings(&file.display().to_string(), &loaded.findings, least);
    if !findings.is_empty() {
        complain(findings.trim_end());
    }
    Some(loaded)
}

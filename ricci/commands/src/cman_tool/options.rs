//! Command line parser of `cman_tool`. Pure: takes arguments, returns the action. Obsolete subcommands are rejected
//! with a message that names the replacement.

use std::time::Duration;

use super::layout::{Column, NodesView};
use crate::command_line::definition::{
    ClusterNameKind, CompletionSource, Definition, HELP, Operands, flag, value, version,
};
use crate::command_line::getopt::{Getopt, Item};

/// `-D`: how to handle errors reported by resource agents.
const WORDS_OF_D: [&str; 3] = ["fail", "warn", "none"];

/// Options of `cman_tool`.
pub const DEFINITION: Definition = Definition {
    program: "cman_tool",
    purpose: "show membership and quorum, activate a cluster.conf",
    options: &[
        flag('a', "with nodes: also show addresses"),
        flag('f', "with nodes: also show the last fencing"),
        value(
            'F',
            "COLUMNS",
            CompletionSource::Words(&["id", "name", "type", "addr"]),
            "with nodes: show only these columns",
        ),
        value('n', "NODE", CompletionSource::Live(ClusterNameKind::Nodes), "with nodes, votes and kill: the node"),
        flag('r', "with version: activate cluster.conf on all members"),
        flag('S', "with version -r: ignored, for compatibility").hidden(),
        value('D', "WORD", CompletionSource::Words(&WORDS_OF_D), "with version -r: how to treat agent errors"),
        flag('q', "with wait: wait for quorum"),
        value('t', "SECONDS", CompletionSource::Nothing, "with wait: timeout"),
        value('e', "VOTES", CompletionSource::Nothing, "with expected: the expected votes"),
        value('v', "VOTES", CompletionSource::Nothing, "with votes: the votes of the node"),
        flag('d', "ignored, for compatibility").hidden(),
        // Options of join. The error message refers to cluster.conf.
        value('c', "NAME", CompletionSource::Nothing, "no longer supported").hidden(),
        flag('w', "no longer supported").hidden(),
        flag('x', "no longer supported").hidden(),
        flag('X', "no longer supported").hidden(),
        flag('A', "no longer supported").hidden(),
        version('V'),
        HELP,
        flag('?', "show this help").hidden(),
    ],
    operands: Operands::Words(
        &["status", "nodes", "services", "version", "wait", "expected", "votes", "kill", "leave"],
        CompletionSource::Nothing,
    ),
};

#[derive(Debug, PartialEq, Eq)]
pub(super) enum CliAction {
    Status,
    Nodes(NodesView),
    Services,
    Version,
    /// `version -r`.
    Activate(ActivationOptions),
    Wait {
        quorate: bool,
        /// `None`: no limit.
        limit: Option<Duration>,
    },
    Expected(u32),
    Votes {
        votes: u32,
        node: Option<String>,
    },
    Kill(Vec<String>),
    Leave,
    ProgramVersion,
    Usage,
    Refused {
        sentence: String,
        usage: bool,
    },
}

/// `version -r -D`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct ActivationOptions {
    /// Treat errors from agents as warnings.
    pub(super) despite_agents: bool,
    /// Suppress warnings.
    pub(super) is_silent: bool,
}

/// The options given with the subcommand.
#[derive(Default)]
struct SubcommandOptions {
    view: NodesView,
    nodes: Vec<String>,
    activate: bool,
    terms: ActivationOptions,
    quorate: bool,
    timeout: Option<String>,
    expected: Option<String>,
    votes: Option<String>,
}

pub(super) fn parse(arguments: Vec<String>) -> CliAction {
    let mut getopt = Getopt::new(&DEFINITION, arguments);
    let mut given = SubcommandOptions::default();
    for item in getopt.by_ref() {
        match item {
            Item::Flag('a') => given.view.addresses = true,
            Item::Flag('f') => given.view.fencing = true,
            Item::Flag('r') => given.activate = true,
            Item::Flag('q') => given.quorate = true,
            // All members receive and validate a new version together, so no step can be skipped.
            Item::Flag('S' | 'd') => {}
            Item::Value('D', word) => match word.to_ascii_lowercase().as_str() {
                "fail" => given.terms = ActivationOptions::default(),
                "warn" => given.terms = ActivationOptions { despite_agents: true, is_silent: false },
                "none" => given.terms = ActivationOptions { despite_agents: true, is_silent: true },
                _ => return wrong(format!("-D requires fail, warn or none, not '{word}'")),
            },
            Item::Flag('V') | Item::Long("version", _) => return CliAction::ProgramVersion,
            Item::Flag('h' | '?') => return CliAction::Usage,
            Item::Value('n', node) => given.nodes.push(node),
            Item::Value('t', text) => given.timeout = Some(text),
            Item::Value('e', text) => given.expected = Some(text),
            Item::Value('v', text) => given.votes = Some(text),
            Item::Value('F', text) => {
                let columns: Option<Vec<Column>> = text.split(',').map(Column::parse).collect();
                match columns {
                    Some(columns) => given.view.columns = Some(columns),
                    None => return wrong(format!("-F requires a list of id, name, type and addr, not '{text}'")),
                }
            }
            Item::Unknown(sentence) => return wrong(sentence),
            Item::Flag(letter) | Item::Value(letter, _) => {
                return elsewhere(&format!("-{letter} is no longer supported: corosync is configured in cluster.conf"));
            }
            Item::Long(..) => return CliAction::Usage,
        }
    }
    word(given, getopt.into_operands())
}

fn word(mut given: SubcommandOptions, operands: Vec<String>) -> CliAction {
    let operands: Vec<&str> = operands.iter().map(String::as_str).collect();
    match operands[..] {
        [] => wrong("no command specified".into()),
        ["status"] => CliAction::Status,
        ["nodes"] => {
            given.view.only = given.nodes.pop();
            CliAction::Nodes(given.view)
        }
        ["services"] => CliAction::Services,
        // The version was once an argument of -r; it now comes from the file.
        ["version"] | ["version", _] if given.activate => CliAction::Activate(given.terms),
        ["version"] => CliAction::Version,
        ["wait"] => wait(&given),
        ["expected"] => match number(given.expected.as_deref()) {
            Some(votes) => CliAction::Expected(votes),
            None => wrong("expected requires -e VOTES, a number of 1 or higher".into()),
        },
        ["votes"] => match number(given.votes.as_deref()) {
            Some(votes) => CliAction::Votes { votes, node: given.nodes.pop() },
            None => wrong("votes requires -v VOTES, a number of 1 or higher".into()),
        },
        ["kill"] if given.nodes.is_empty() => wrong("kill requires -n NODE".into()),
        ["kill"] => CliAction::Kill(given.nodes),
        ["leave"] => CliAction::Leave,
        ["leave", "remove"] => elsewhere(
            "'leave remove' is no longer supported: remove the node from cluster.conf to lower the expected votes",
        ),
        ["leave", "force"] => elsewhere(
            "'leave force' is no longer supported: the other nodes would fence this node; stop it with 'systemctl stop rgmanager', which moves its services first",
        ),
        ["join"] => {
            elsewhere("'join' is no longer supported: join the cluster with 'systemctl start corosync rgmanager'")
        }
        ["debug"] => elsewhere("'debug' is no longer supported: see the log file of corosync or the journal"),
        ["status" | "nodes" | "services" | "version" | "wait" | "expected" | "votes" | "kill" | "leave", other, ..] => {
            wrong(format!("unexpected argument '{other}'"))
        }
        [other, ..] => wrong(format!("unknown operation '{other}'")),
    }
}

fn wait(given: &SubcommandOptions) -> CliAction {
    match given.timeout.as_deref() {
        // In RHEL 6, 0 meant no limit.
        None | Some("0") => CliAction::Wait { quorate: given.quorate, limit: None },
        Some(text) => match text.parse() {
            Ok(seconds) => CliAction::Wait { quorate: given.quorate, limit: Some(Duration::from_secs(seconds)) },
            Err(_) => wrong(format!("-t requires a number of seconds, not '{text}'")),
        },
    }
}

fn number(text: Option<&str>) -> Option<u32> {
    text?.parse().ok().filter(|number| *number > 0)
}

fn wrong(sentence: String) -> CliAction {
    CliAction::Refused { sentence, usage: true }
}

fn elsewhere(sentence: &str) -> CliAction {
    CliAction::Refused { sentence: sentence.to_owned(), usage: false }
}

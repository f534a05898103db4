//! `fence_tool`: shows the fence domain (rhel6.md#fencing-commands). `join` and `leave` are no longer needed, because
//! every rgmanager belongs to the fence domain.

use std::process::ExitCode;
use std::time::Duration;

use super::fence_domain::{render_domain, render_dump, render_nodes};
use crate::VERSION;
use crate::cluster::rgmanager_status;
use crate::command_line::definition::{CompletionSource, Definition, HELP, Operands, flag, value, version};
use crate::command_line::getopt::{self, Getopt, Item};
use crate::terminal::clock::Zone;
use crate::terminal::console::{complain, print};

/// Time limit for the query.
const LIMIT: Duration = Duration::from_secs(2);

const USAGE: &str = "\
usage: fence_tool ls [-n] | dump
    ls              show the fence domain
    -n              with ls: also show every node and how it was last fenced
    dump            show all details, including attempts and agent output
    -V, --version   show the version
    -h, --help      show this help
";

/// Options of `fence_tool`.
pub const DEFINITION: Definition = Definition {
    program: "fence_tool",
    purpose: "show the fence domain",
    options: &[
        flag('n', "with ls: also show how each node was last fenced"),
        value('q', "SECONDS", CompletionSource::Nothing, "ignored, for compatibility").hidden(),
        value('m', "SECONDS", CompletionSource::Nothing, "ignored, for compatibility").hidden(),
        value('w', "SECONDS", CompletionSource::Nothing, "ignored, for compatibility").hidden(),
        version('V'),
        HELP,
    ],
    operands: Operands::Words(&["ls", "dump"], CompletionSource::Nothing),
};

enum CliAction {
    List {
        nodes: bool,
    },
    Dump,
    Version,
    Usage,
    /// A message for stderr; the usage follows if set.
    Refused {
        sentence: String,
        usage: bool,
    },
}

/// Runs the command.
pub fn main() -> ExitCode {
    let shown = match parse(getopt::process_arguments()) {
        CliAction::List { nodes } => rgmanager_status::ask(LIMIT).map(|status| {
            let all = if nodes { render_nodes(&status) } else { String::new() };
            format!("{}{all}", render_domain(&status))
        }),
        CliAction::Dump => rgmanager_status::ask(LIMIT).map(|status| render_dump(&status, Zone::local())),
        CliAction::Version => Ok(format!("fence_tool {VERSION}\n")),
        CliAction::Usage => Ok(USAGE.to_owned()),
        CliAction::Refused { sentence, usage: true } => Err(format!("{sentence}\n{}", USAGE.trim_end())),
        CliAction::Refused { sentence, usage: false } => Err(sentence),
    };
    match shown {
        Ok(text) => {
            print(&text);
            ExitCode::SUCCESS
        }
        Err(sentence) => {
            complain(&format!("fence_tool: {sentence}"));
            ExitCode::FAILURE
        }
    }
}

fn parse(arguments: Vec<String>) -> CliAction {
    let refused = |sentence: String, usage| CliAction::Refused { sentence, usage };
    let mut getopt = Getopt::new(&DEFINITION, arguments);
    let mut nodes = false;
    for item in getopt.by_ref() {
        match item {
            Item::Flag('n') => nodes = true,
            Item::Flag('V') | Item::Long("version", _) => return CliAction::Version,
            // Options of `join` and `leave`.
            Item::Value(..) => {}
            Item::Unknown(sentence) => return refused(sentence, true),
            Item::Flag(_) | Item::Long(..) => return CliAction::Usage,
        }
    }
    let operands = getopt.into_operands();
    match operands.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["ls"] => CliAction::List { nodes },
        ["dump"] => CliAction::Dump,
        ["join"] => refused(
            "'join' is no longer needed: a node joins the fence domain when rgmanager starts (systemctl start rgmanager)".into(),
            false,
        ),
        ["leave"] => refused(
            "'leave' is no longer supported: a node leaves the fence domain when rgmanager stops (systemctl stop rgmanager)".into(),
            false,
        ),
        [] => refused("no command specified; use ls or dump".into(), true),
        [other] => refused(format!("unknown command '{other}'; use ls or dump"), true),
        [_, other, ..] => refused(format!("unexpected argument '{other}'"), true),
    }
}

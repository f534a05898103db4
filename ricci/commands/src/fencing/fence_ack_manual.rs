//! `fence_ack_manual`: confirms manually that a node is off, so that the cluster continues without fencing it
//! (rhel6.md#fencing-commands). Requires typing an exact word, because data is corrupted if the node is still
//! running.

use std::process::ExitCode;
use std::time::Duration;

use model::control_socket::{Reply, SocketRequest};
use model::ids::{NodeName, RequestId};
use model::status::{Answer, ClusterStatus, Command, Request};

use crate::VERSION;
use crate::cluster::client::{ACCEPT_LIMIT, Client, socket_path};
use crate::command_line::definition::{
    ClusterNameKind, CompletionSource, Definition, HELP, Operands, flag, long, value, version,
};
use crate::command_line::getopt::{self, Getopt, Item};
use crate::command_line::similar_names::{ClosestMatch, closest};
use crate::terminal::console::{complain, print, read_line};

const USAGE: &str = "\
usage: fence_ack_manual [-n] NODE
    NODE            the node that is powered off
    -O              do not ask for confirmation
    --force         confirm even if the node still answers
    -V, --version   show the version
    -h, --help      show this help
";

/// Time limit for each query.
const LIMIT: Duration = Duration::from_secs(2);

/// Options of `fence_ack_manual`.
pub const DEFINITION: Definition = Definition {
    program: "fence_ack_manual",
    purpose: "confirm manually that a node is off",
    options: &[
        value('n', "NODE", CompletionSource::Live(ClusterNameKind::Victims), "the node to confirm"),
        flag('O', "do not ask for confirmation"),
        long("force", "confirm even if the node still answers"),
        version('V'),
        HELP,
        flag('?', "show this help").hidden(),
    ],
    operands: Operands::Each(CompletionSource::Live(ClusterNameKind::Victims)),
};

struct Options {
    node: NodeName,
    ask: bool,
    force: bool,
}

/// Runs the command.
pub fn main() -> ExitCode {
    let options = match parse(getopt::process_arguments()) {
        Ok(options) => options,
        Err(Ok(text)) => {
            print(&text);
            return ExitCode::SUCCESS;
        }
        Err(Err(sentence)) => {
            complain(&format!("fence_ack_manual: {sentence}\n{USAGE}"));
            return ExitCode::FAILURE;
        }
    };
    match acknowledge(&options) {
        Ok(text) => {
            print(text);
            ExitCode::SUCCESS
        }
        Err(sentence) => {
            complain(&sentence);
            ExitCode::FAILURE
        }
    }
}

/// The error is either requested text (usage, version) or a message about invalid arguments.
fn parse(arguments: Vec<String>) -> Result<Options, Result<String, String>> {
    let mut getopt = Getopt::new(&DEFINITION, arguments);
    let mut nodes = Vec::new();
    let mut ask = true;
    let mut force = false;
    for item in getopt.by_ref() {
        match item {
            Item::Value(_, name) => nodes.push(name),
            Item::Flag('O') => ask = false,
            Item::Long("force", _) => force = true,
            Item::Unknown(sentence) => return Err(Err(sentence)),
            Item::Flag('V') | Item::Long("version", _) => return Err(Ok(format!("fence_ack_manual {VERSION}\n"))),
            Item::Flag(_) | Item::Long(..) => return Err(Ok(USAGE.to_owned())),
        }
    }
    nodes.extend(getopt.into_operands());
    match &nodes[..] {
        [node] => Ok(Options { node: NodeName::from(node.as_str()), ask, force }),
        [] => Err(Err("no node specified".into())),
        _ => Err(Err("only one node is allowed".into())),
    }
}

fn acknowledge(options: &Options) -> Result<&'static str, String> {
    let node = &options.node;
    let mut client = Client::connect(&socket_path(), LIMIT)
        .map_err(|error| format!("fence_ack_manual: {}", model::chain(&error)))?;
    let status = ask_status(&mut client)?;
    check_victim(&status, node)?;
    if options.ask {
        print(&format!(
            "About to override fencing for {node}.\n\
             Improper use of this command can lead to severe file system damage: make sure that {node} is\n\
             powered off or disconnected from all shared storage.\n\nContinue [NO/absolutely]? "
        ));
        if read_line().as_deref() != Some("absolutely") {
            return Err("Aborted.".into());
        }
    }
    let local = status.nodes.iter().find(|node| node.local).map_or("this node", |node| node.name.as_str());
    let request = Request {
        id: RequestId(uuid::Uuid::new_v4().to_string()),
        command: Command::AcknowledgeFence { node: node.clone(), force: options.force },
        origin: format!("{}@{local}", crate::operator()),
    };
    match client.ask(&SocketRequest::Request { request }, ACCEPT_LIMIT) {
        Ok(Reply::Answer { answer: Answer::Accepted }) => Ok("Done\n"),
        Ok(Reply::Answer { answer: Answer::Refused(refusal) }) => {
            Err(format!("fence_ack_manual: {}: {}", refusal.code.text(), refusal.text))
        }
        Ok(Reply::PermissionDenied) => Err("fence_ack_manual: Permission denied; run this command as root".into()),
        Ok(Reply::Error { text }) => Err(format!("fence_ack_manual: {text}")),
        Ok(_) => Err("fence_ack_manual: unexpected response from rgmanager; check that rgmanager and this command have the same version".into()),
        Err(error) => Err(format!("fence_ack_manual: {}", model::chain(&error))),
    }
}

fn ask_status(client: &mut Client) -> Result<ClusterStatus, String> {
    match client.ask(&SocketRequest::Status, LIMIT) {
        Ok(Reply::Status { status }) => Ok(*status),
        Ok(Reply::Error { text }) => Err(format!("fence_ack_manual: {text}")),
        Ok(_) => Err("fence_ack_manual: Permission denied; run this command as root".into()),
        Err(error) => Err(format!("fence_ack_manual: {}", model::chain(&error))),
    }
}

/// Rejects nodes that are not waiting to be fenced, so that users do not confirm out of habit.
fn check_victim(status: &ClusterStatus, name: &NodeName) -> Result<(), String> {
    let Some(node) = status.node(name) else {
        let hint = match closest(name.as_str(), status.nodes.iter().map(|node| node.name.as_str())) {
            ClosestMatch::One(one) => format!(" Did you mean '{one}'?"),
            ClosestMatch::None | ClosestMatch::Several => String::new(),
        };
        return Err(format!("fence_ack_manual: unknown node '{name}' in cluster {}.{hint}", status.cluster));
    };
    if node.fencing.is_some() || status.waits_for_fencing_of.contains(name) {
        return Ok(());
    }
    Err(crate::cluster::wait_reasons::after(format!(
        "fence_ack_manual: {name} is not waiting to be fenced; nothing was changed."
    )))
}

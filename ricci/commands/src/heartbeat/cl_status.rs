//! `cl_status`: cluster queries for scripts, one per subcommand, with the output and exit codes of Heartbeat 3.

use std::fmt::Write as _;
use std::process::ExitCode;
use std::time::Duration;

use model::conf::cluster::corosync::detection_ms;
use model::conf::load_view;
use model::conf::types::Conf;
use model::control_socket::{Reply, SocketRequest};
use model::ids::NodeName;
use model::rhel6_text::ServiceState;
use model::status::{ClusterStatus, Membership, NodeStatus, TargetStatus};

use super::is_home;
use crate::VERSION;
use crate::cluster::client::{AskError, ask_once};
use crate::cman_tool::block_on;
use crate::command_line::definition::{ClusterNameKind, CompletionSource, Definition, HELP, Operands, flag, version};
use crate::command_line::getopt::{self, Getopt, Item};
use crate::terminal::console::{complain, print};
use node::corosync::query::{self, Link, NodeLinks};

/// As in Heartbeat, the whole command times out after this long.
const LIMIT: Duration = Duration::from_secs(5);

/// The node or link is down, or the cluster is not running on this node.
const EXIT_DOWN: u8 = 1;
const EXIT_USAGE: u8 = 11;
const EXIT_TIMEOUT: u8 = 12;
const EXIT_OTHER: u8 = 13;

/// The only client whose state is known.
const CLIENT: &str = "rgmanager";

const SUBCOMMANDS: &[&str] = &[
    "hbstatus",
    "listnodes",
    "nodestatus",
    "nodetype",
    "nodeweight",
    "nodesite",
    "listhblinks",
    "hblinkstatus",
    "clientstatus",
    "rscstatus",
    "hbparameter",
];

const USAGE: &str = "\
usage: cl_status SUBCOMMAND [OPTIONS] [ARGUMENTS]
    hbstatus                  whether the cluster is running on this node
    listnodes                 names of all nodes
    nodestatus NODE           active, up (joining), dead, or ping
    nodetype NODE             normal or ping
    nodeweight NODE           always 100
    nodesite NODE             always empty
    listhblinks NODE          network links to NODE
    hblinkstatus NODE LINK    up or dead
    clientstatus NODE CLIENT  state of rgmanager on NODE: online, offline, join
                              or leave
    rscstatus                 services on this node: none, local, foreign, all
                              or transition
    hbparameter -p NAME       a setting: cluster, deadtime, hbversion, initdead,
                              node or udpport
options
    -m                        print sentences
    -v                        with hbstatus, listnodes, listhblinks: more details
    -n                        with listnodes: only cluster nodes
    -p                        with listnodes: only ping nodes
    -V, --version             show the version
    -h, --help                show this help
";

/// Options of `cl_status`.
pub const DEFINITION: Definition = Definition {
    program: "cl_status",
    purpose: "query the cluster as in Heartbeat",
    options: &[
        flag('m', "print sentences"),
        flag('v', "show more details"),
        flag('n', "with listnodes: only cluster nodes"),
        flag('p', "with listnodes: only ping nodes; with hbparameter: before the name"),
        version('V'),
        HELP,
    ],
    operands: Operands::Words(SUBCOMMANDS, CompletionSource::Live(ClusterNameKind::Nodes)),
};

/// A parsed command line.
#[derive(Debug, Default)]
struct Job {
    subcommand: String,
    arguments: Vec<String>,
    /// `-m`.
    sentences: bool,
    /// `-v`.
    details: bool,
    /// `-n`.
    only_normal: bool,
    /// `-p` without `-n`.
    only_ping: bool,
}

enum CliAction {
    Do(Job),
    Version,
    Help,
    Refused(String),
}

/// Output and exit code.
struct StatusOutput(String, u8);

/// Message for stderr and exit code.
struct StatusError(String, u8);

/// Runs the command.
pub fn main() -> ExitCode {
    let shown = match parse(getopt::process_arguments()) {
        CliAction::Do(job) => run(&job),
        CliAction::Version => Ok(StatusOutput(format!("cl_status {VERSION}\n"), 0)),
        CliAction::Help => Ok(StatusOutput(USAGE.to_owned(), 0)),
        CliAction::Refused(sentence) => Err(StatusError(sentence, EXIT_USAGE)),
    };
    let code = match shown {
        Ok(StatusOutput(text, code)) => {
            print(&text);
            code
        }
        Err(StatusError(sentence, code)) => {
            complain(&format!("cl_status: {sentence}"));
            code
        }
    };
    ExitCode::from(code)
}

fn parse(arguments: Vec<String>) -> CliAction {
    let mut getopt = Getopt::new(&DEFINITION, arguments);
    let mut job = Job::default();
    for item in getopt.by_ref() {
        match item {
            Item::Flag('m') => job.sentences = true,
            Item::Flag('v') => job.details = true,
            Item::Flag('n') => job.only_normal = true,
            Item::Flag('p') => job.only_ping = true,
            Item::Long("help", _) | Item::Flag('h') => return CliAction::Help,
            Item::Unknown(sentence) => return CliAction::Refused(sentence),
            Item::Flag(_) | Item::Long(..) | Item::Value(..) => return CliAction::Version,
        }
    }
    job.only_ping &= !job.only_normal;
    let mut operands = getopt.into_operands().into_iter();
    // As in Heartbeat, without a subcommand the usage is shown.
    let Some(subcommand) = operands.next() else { return CliAction::Help };
    if !SUBCOMMANDS.contains(&subcommand.as_str()) {
        return CliAction::Refused(format!("{subcommand}: invalid sub-command."));
    }
    job.subcommand = subcommand;
    job.arguments = operands.collect();
    CliAction::Do(job)
}

fn run(job: &Job) -> Result<StatusOutput, StatusError> {
    let status = match ask_once(&SocketRequest::Status, LIMIT) {
        Ok(Reply::Status { status }) => *status,
        Ok(_) => return Err(StatusError("unexpected response from rgmanager".into(), EXIT_OTHER)),
        Err(error) => return without_status(job, &error),
    };
    match job.subcommand.as_str() {
        "hbstatus" => hbstatus(job, &status),
        "listnodes" => Ok(StatusOutput(listnodes(job, &status)?, 0)),
        "rscstatus" => rscstatus(job, &status),
        "hbparameter" => hbparameter(job, &status),
        _ => of_node(job, &status),
    }
}

fn without_status(job: &Job, error: &AskError) -> Result<StatusOutput, StatusError> {
    let reason = model::chain(error);
    match (error, job.subcommand.as_str()) {
        (AskError::Late { .. }, _) => Err(StatusError(reason, EXIT_TIMEOUT)),
        (AskError::NotRunning { .. }, "hbstatus") => {
            Ok(StatusOutput("Heartbeat is stopped on this machine.\n".into(), EXIT_DOWN))
        }
        (AskError::NoPermission { .. }, "hbstatus") => {
            let text = "Heartbeat is apparently running on this machine, but refuses my connection\n";
            Ok(StatusOutput(text.into(), 0))
        }
        _ => Err(StatusError(format!("Cannot signon with heartbeat\nREASON: {reason}"), EXIT_DOWN)),
    }
}

fn hbstatus(job: &Job, status: &ClusterStatus) -> Result<StatusOutput, StatusError> {
    if !job.details {
        return Ok(StatusOutput("Heartbeat is running on this machine.\n".into(), 0));
    }
    let head = if job.sentences {
        format!("Heartbeat version {VERSION}\nResources controlled by rgmanager.\n")
    } else {
        format!("version:\t{VERSION}\nmanaged by:\trgmanager\n")
    };
    Ok(StatusOutput(head + &listnodes(job, status)?, 0))
}

fn listnodes(job: &Job, status: &ClusterStatus) -> Result<String, StatusError> {
    let mut text = String::from(if job.sentences { "The nodes are as follow:\n" } else { "" });
    let links = if job.details && !job.only_ping { ask_links()? } else { Vec::new() };
    // Writing to a String cannot fail.
    for node in status.nodes.iter().filter(|_| !job.only_ping) {
        let name = &node.name;
        let _ = match job.details {
            true => write!(
                text,
                "\n{name}\t{}\t(nodetype: normal)\n{}",
                state(node),
                list_links(job, of_name(&links, name))
            ),
            false => writeln!(text, "{name}"),
        };
    }
    for target in ping_nodes(status).iter().filter(|_| !job.only_normal) {
        let name = &target.name;
        let _ = match job.details {
            true => writeln!(text, "\n{name}\t{}\t(nodetype: ping)", ping_state(target)),
            false => writeln!(text, "{name}"),
        };
    }
    Ok(text)
}

/// Subcommands about one node.
fn of_node(job: &Job, status: &ClusterStatus) -> Result<StatusOutput, StatusError> {
    let needed = if matches!(job.subcommand.as_str(), "hblinkstatus" | "clientstatus") { 2 } else { 1 };
    if job.arguments.len() < needed {
        return Err(StatusError("Not enough parameters.".into(), EXIT_USAGE));
    }
    let name = &job.arguments[0];
    let shown = |sentence: String, word: &str, code| {
        let text = if job.sentences { sentence } else { word.to_owned() };
        Ok(StatusOutput(format!("{text}\n"), code))
    };
    let ping = ping_nodes(status).iter().find(|target| target.name.eq_ignore_ascii_case(name));
    match (job.subcommand.as_str(), ping) {
        ("nodetype", Some(_)) => return shown(format!("The node {name}'s type: ping"), "ping", 0),
        ("nodestatus", Some(target)) => {
            let state = ping_state(target);
            let code = if target.reached { 0 } else { EXIT_DOWN };
            return shown(format!("The cluster node {name} is {state}"), state, code);
        }
        _ => {}
    }
    let Some(node) = status.nodes.iter().find(|node| node.name.as_str().eq_ignore_ascii_case(name)) else {
        return Err(StatusError(format!("{name} is not a node of this cluster"), EXIT_USAGE));
    };
    match job.subcommand.as_str() {
        "nodestatus" => {
            let state = state(node);
            shown(format!("The cluster node {name} is {state}"), state, if node.online { 0 } else { EXIT_DOWN })
        }
        "nodetype" => shown(format!("The node {name}'s type: normal"), "normal", 0),
        "nodeweight" => shown(format!("The weight of the cluster node {name} is 100"), "100", 0),
        "nodesite" => shown(format!("The site of the cluster node {name} is "), "", 0),
        "clientstatus" => {
            let (state, code) = client_state(node, &job.arguments[1]);
            shown(state.to_owned(), state, code)
        }
        "listhblinks" => Ok(StatusOutput(list_links(job, of_name(&ask_links()?, &node.name)), 0)),
        _ => {
            let links = ask_links()?;
            let wanted = &job.arguments[1];
            let Some(link) = of_name(&links, &node.name).iter().find(|link| link_name(link) == *wanted) else {
                return Err(StatusError(format!("{name} has no link {wanted}"), EXIT_OTHER));
            };
            let sentence = format!("The node {name}'s heartbeat link {wanted} is {}", link_state(link));
            shown(sentence, link_state(link), if link.connected { 0 } else { EXIT_DOWN })
        }
    }
}

/// The connectivity targets as this node sees them: the ping nodes of Heartbeat.
fn ping_nodes(status: &ClusterStatus) -> &[TargetStatus] {
    status.nodes.iter().find(|node| node.local).map_or(&[], |node| &node.targets)
}

fn ping_state(target: &TargetStatus) -> &'static str {
    if target.reached { "ping" } else { "dead" }
}

fn state(node: &NodeStatus) -> &'static str {
    match (node.online, node.member) {
        (true, Membership::Member) => "active",
        (true, _) => "up",
        (false, _) => "dead",
    }
}

fn client_state(node: &NodeStatus, client: &str) -> (&'static str, u8) {
    match node.member {
        Membership::Member if client == CLIENT => ("online", 0),
        Membership::Joining if client == CLIENT => ("join", 2),
        Membership::Grace if client == CLIENT => ("leave", 3),
        _ => ("offline", 1),
    }
}

fn ask_links() -> Result<Vec<NodeLinks>, StatusError> {
    let links = block_on(query::link_status(LIMIT)).map_err(|error| StatusError(error, EXIT_OTHER))?;
    links.map_err(|error| StatusError(model::chain(&error), EXIT_OTHER))
}

fn of_name<'l>(links: &'l [NodeLinks], name: &NodeName) -> &'l [Link] {
    links.iter().find(|node| node.name.as_ref() == Some(name)).map_or(&[], |node| &node.links)
}

fn link_name(link: &Link) -> String {
    format!("link{}", link.number)
}

fn link_state(link: &Link) -> &'static str {
    if link.connected { "up" } else { "dead" }
}

fn list_links(job: &Job, links: &[Link]) -> String {
    let mut text = String::from(if job.sentences { "\tthis node has the following heartbeat links:\n" } else { "" });
    for link in links {
        let state = if job.details { format!("\t{}", link_state(link)) } else { String::new() };
        let _ = writeln!(text, "\t{}{state}", link_name(link));
    }
    text
}

fn rscstatus(job: &Job, status: &ClusterStatus) -> Result<StatusOutput, StatusError> {
    let held = held(status, &ask_conf()?);
    let text = if job.sentences { format!("This node is holding {held} resources.\n") } else { format!("{held}\n") };
    Ok(StatusOutput(text, 0))
}

/// Heartbeat supported two nodes. `all` also applies to a node that runs every service, regardless of their
/// preferences.
fn held(status: &ClusterStatus, conf: &Conf) -> &'static str {
    use ServiceState::{Migrating, Recovering, Started, Starting, Stopping};
    if status.services.iter().any(|service| matches!(service.state, Starting | Stopping | Recovering | Migrating)) {
        return "transition";
    }
    let Some(here) = status.nodes.iter().find(|node| node.local).map(|node| &node.name) else { return "none" };
    let running: Vec<_> = status.services.iter().filter(|service| service.state == Started).collect();
    let ours: Vec<_> = running.iter().filter(|service| service.owner.as_ref() == Some(here)).collect();
    let is_local = |name| conf.service(name).is_none_or(|service| is_home(conf, service, here));
    let local = ours.iter().filter(|service| is_local(&service.name)).count();
    match ours.len() {
        0 => "none",
        count if count == running.len() => "all",
        count if count == local => "local",
        _ if local == 0 => "foreign",
        _ => "all",
    }
}

fn ask_conf() -> Result<Conf, StatusError> {
    match ask_once(&SocketRequest::Conf, LIMIT) {
        Ok(Reply::Conf { text, .. }) => {
            load_view(&text).ok_or_else(|| StatusError("cluster.conf is invalid".into(), EXIT_OTHER))
        }
        Ok(_) => Err(StatusError("this node has no configuration yet".into(), EXIT_OTHER)),
        Err(error) => Err(StatusError(model::chain(&error), EXIT_OTHER)),
    }
}

fn hbparameter(job: &Job, status: &ClusterStatus) -> Result<StatusOutput, StatusError> {
    let Some(name) = job.arguments.first() else {
        return Err(StatusError("parameter name required".into(), EXIT_USAGE));
    };
    let value = match name.as_str() {
        "hbversion" => Some(VERSION.to_owned()),
        "cluster" => Some(status.cluster.clone()),
        "node" => Some(status.nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(" ")),
        "udpport" => Some(ask_conf()?.cman.port.to_string()),
        "deadtime" => Some(detection_ms(&ask_conf()?).div_ceil(1000).to_string()),
        "initdead" => ask_conf()?.fence_daemon.post_join_delay_s.map(|seconds| seconds.to_string()),
        _ => None,
    };
    let Some(value) = value else { return Err(StatusError(format!("Cannot get parameter {name}'s value"), EXIT_DOWN)) };
    let text =
        if job.sentences { format!("Heartbeat parameter {name}'s value: {value}\n") } else { format!("{value}\n") };
    Ok(StatusOutput(text, 0))
}

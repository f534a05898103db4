//! `cman_tool`: shows corosync's view of the cluster in the RHEL 6 format (rhel6.md#cman_tool). Also activates a new
//! version of cluster.conf, changes votes and stops a node.
//!
//! Queries corosync for members and votes, and rgmanager for the active version. Every query has a deadline. Obsolete
//! subcommands print a one-sentence explanation and exit with 1.

mod activate;
mod corosync_requests;
mod facts;
pub mod layout;
mod options;

use std::process::ExitCode;
use std::time::{Duration, Instant};

pub(super) use self::facts::block_on;
use self::layout::{render_nodes, render_status, render_version};
pub use self::options::DEFINITION;
use self::options::{CliAction, parse};
use super::VERSION;
use super::cluster::rgmanager_status;
use super::command_line::getopt;
use super::fencing::fence_domain::render_domain;
use super::terminal::console::{complain, print};
use node::corosync::query;

/// Time limit for queries.
const LIMIT: Duration = Duration::from_secs(2);

/// Polling interval of `wait`.
const WAIT_POLL: Duration = Duration::from_millis(250);

/// `wait` timed out.
const EXIT_TIMEOUT: u8 = 2;

const USAGE: &str = "\
usage: cman_tool status | nodes | services | version | wait | expected | votes
               | kill | leave
    status               show this node and its cluster
    nodes                list all nodes; M member, X not a member
      -a                 also show addresses
      -f                 also show when each node was last fenced
      -n NODE            show only this node
      -F COLUMNS         show only these columns: id,name,type,addr
    services             show the fence domain
    version              show the active version of cluster.conf
      -r                 activate /etc/cluster/cluster.conf on all members
      -D fail|warn|none  treat errors reported by resource agents as errors,
                         as warnings, or ignore them
    wait [-q] [-t S]     wait until this node is a member (-q: until it has
                         quorum), up to S seconds; exit code 2 on timeout
    expected -e N        set the expected votes to N
    votes -v N [-n NODE] set the votes of a node to N
    kill -n NODE         stop corosync on NODE
    leave                stop corosync on this node; rgmanager must be stopped
    -V, --version        show the program version
    -h, --help           show this help
";

/// Runs the command.
pub fn main() -> ExitCode {
    match run(parse(getopt::process_arguments())) {
        Ok((text, code)) => {
            print(&text);
            ExitCode::from(code)
        }
        Err(sentence) => {
            complain(&format!("cman_tool: {sentence}"));
            ExitCode::FAILURE
        }
    }
}

/// The text for stdout and the exit code, or an error message.
fn run(parsed: CliAction) -> Result<(String, u8), String> {
    let done = |()| (String::new(), 0);
    match parsed {
        CliAction::Status => Ok((render_status(&facts::collect(LIMIT)?), 0)),
        CliAction::Nodes(view) => {
            let facts = facts::collect(LIMIT)?;
            let text = render_nodes(&facts, &view);
            text.map(|text| (text, 0)).ok_or_else(|| corosync_requests::no_node(&facts, &view.only.unwrap_or_default()))
        }
        CliAction::Services => Ok((render_domain(&rgmanager_status::ask(LIMIT)?), 0)),
        CliAction::Version => {
            let status = rgmanager_status::ask(LIMIT)?;
            Ok((render_version(status.conf.map(|conf| conf.version)), 0))
        }
        CliAction::Activate(terms) => activate::activate(terms).map(done),
        CliAction::Wait { quorate, limit } => Ok((String::new(), wait(quorate, limit)?)),
        CliAction::Expected(votes) => corosync_requests::set_expected(votes).map(done),
        CliAction::Votes { votes, node } => corosync_requests::set_votes(votes, node.as_deref()).map(done),
        CliAction::Kill(nodes) => corosync_requests::kill(&nodes).map(done),
        CliAction::Leave => corosync_requests::leave().map(done),
        CliAction::ProgramVersion => Ok((format!("cman_tool {VERSION}\n"), 0)),
        CliAction::Usage => Ok((USAGE.to_owned(), 0)),
        CliAction::Refused { sentence, usage: true } => Err(format!("{sentence}\n{}", USAGE.trim_end())),
        CliAction::Refused { sentence, usage: false } => Err(sentence),
    }
}

/// Polls, because nothing can be subscribed to before corosync runs.
fn wait(quorate: bool, limit: Option<Duration>) -> Result<u8, String> {
    let begun = Instant::now();
    loop {
        let left = limit.map(|limit| limit.saturating_sub(begun.elapsed()));
        let question = query::quorate(left.unwrap_or(LIMIT).min(LIMIT));
        if let Ok(is_quorate) = block_on(question)?
            && (is_quorate || !quorate)
        {
            return Ok(0);
        }
        if limit.is_some_and(|limit| begun.elapsed() >= limit) {
            let what = if quorate { "this node has no quorum" } else { "corosync is not responding on this node" };
            complain(&format!("cman_tool: {what} after {} s", begun.elapsed().as_secs()));
            return Ok(EXIT_TIMEOUT);
        }
        std::thread::sleep(WAIT_POLL.min(left.unwrap_or(WAIT_POLL)));
    }
}

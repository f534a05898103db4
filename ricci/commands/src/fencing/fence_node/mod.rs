//! `fence_node`: fences or unfences a node, or shows its power status (rhel6.md#fencing-commands).
//!
//! If rgmanager is running, it runs the agents, so that the cluster is informed. Otherwise, and for the status, this
//! command runs them itself. It does not ask for confirmation.

mod direct;
mod options;
mod report;

use std::process::ExitCode;
use std::time::Duration;

use model::conf::types::Conf;
use model::conf::{Finding, Severity};
use model::control_socket::{FenceOperation, Reply, SocketRequest};
use model::ids::NodeName;
use model::status::FenceAttempt;

pub use self::direct::run_agents;
pub(crate) use self::direct::run_here;
use self::options::{CliAction, parse};
pub use self::options::{DEFINITION, Job};
pub use self::report::Report;
use crate::VERSION;
use crate::cluster::client::{AskError, Client, socket_path};
use crate::cluster::conf_file::{default_path, read, render_findings};
use crate::cluster::members;
use crate::command_line::getopt;
use crate::command_line::similar_names::{ClosestMatch, closest};
use crate::terminal::console::{complain, print};

/// Time limit for queries.
const QUICK: Duration = Duration::from_secs(2);

/// Time limit for fencing: longer than eight methods with eight devices that all time out.
const FENCING_LIMIT: Duration = Duration::from_secs(3 * 3600);

const USAGE: &str = "\
usage: fence_node [options] NODE
    NODE            name of the node in cluster.conf
    -U              unfence NODE; default: this node
    -S              show whether NODE is on or off
    -w              fence NODE with its watchdog only, to test the watchdog
    -v              show the result of each device; -vv also its arguments
    -e 0            run the agents on this node without informing the cluster
    -m N            with -S: check only method N (1 is the first)
    -V, --version   show the version
    -h, --help      show this help
Exit code: 0 success, 1 failure, 2 no fence method in cluster.conf.
";

/// Runs the command.
pub fn main() -> ExitCode {
    match parse(getopt::process_arguments()) {
        CliAction::Do(job) => match run(&job) {
            Ok(code) => ExitCode::from(code),
            Err(sentence) => {
                complain(&format!("fence_node: {sentence}"));
                ExitCode::FAILURE
            }
        },
        CliAction::Version => {
            print(&format!("fence_node {VERSION}\n"));
            ExitCode::SUCCESS
        }
        CliAction::Usage => {
            print(USAGE);
            ExitCode::SUCCESS
        }
        CliAction::Unknown(sentence) => {
            complain(&format!("fence_node: {sentence}\n{USAGE}"));
            ExitCode::FAILURE
        }
    }
}

fn run(job: &Job) -> Result<u8, String> {
    let mut rgmanager = match Client::connect(&socket_path(), QUICK) {
        Ok(client) => Some(client),
        Err(AskError::NotRunning { .. }) => None,
        Err(error) => return Err(model::chain(&error)),
    };
    let conf = conf(rgmanager.as_mut())?;
    let name = node_name(job, &conf)?;
    let Some(node) = conf.node(&name) else { return Ok(unknown_node(job, &conf, &name)) };
    let through_rgmanager = job.tell && job.operation != FenceOperation::Status;
    let attempts = match rgmanager.as_mut().filter(|_| through_rgmanager) {
        Some(client) => ask_for_fencing(client, job.operation, &name)?,
        None => run_here(job, node)?,
    };
    let report = Report {
        operation: job.operation,
        node: &name,
        attempts: &attempts,
        verbosity: job.verbosity,
        conf: Some(node),
    };
    let (text, code) = report.render();
    complain(text.trim_end());
    Ok(code)
}

/// The active configuration, or the file on this node if rgmanager is not running.
pub(crate) fn conf(rgmanager: Option<&mut Client>) -> Result<Conf, String> {
    let (text, origin) = match rgmanager.map(|client| client.ask(&SocketRequest::Conf, QUICK)) {
        Some(Ok(Reply::Conf { text, .. })) => (text, "the active configuration".to_owned()),
        Some(Ok(Reply::PermissionDenied)) => return Err("Permission denied; run this command as root".into()),
        Some(Err(error)) => return Err(model::chain(&error)),
        // Before rgmanager has joined, no configuration is active.
        Some(Ok(_)) | None => {
            let path = default_path();
            let nothing_known = |error| {
                format!(
                    "rgmanager is not running, and there is no local configuration: {}; start rgmanager (systemctl start rgmanager), or run this command on another node",
                    model::chain(&error)
                )
            };
            (read(&path).map_err(nothing_known)?, path.display().to_string())
        }
    };
    let loaded = model::conf::load(&text);
    let in_the_way = !loaded.document.is_well_formed() || loaded.findings.iter().any(concerns_fencing);
    let findings = || render_findings(&origin, &loaded.findings, Severity::Error);
    match &loaded.conf {
        Some(conf) if !in_the_way => Ok(conf.clone()),
        _ => Err(format!("{origin} has errors:\n{}", findings().trim_end())),
    }
}

/// Only errors in fencing sections prevent fencing: a method could be missing a device.
fn concerns_fencing(finding: &Finding) -> bool {
    let steps = &finding.place.path;
    finding.severity == Severity::Error && (steps.contains("/clusternodes") || steps.contains("/fencedevices"))
}

fn node_name(job: &Job, conf: &Conf) -> Result<NodeName, String> {
    if let Some(name) = &job.node {
        return Ok(NodeName::from(name.as_str()));
    }
    let by_corosync = members::of_corosync(QUICK).ok().and_then(|members| conf.node_by_id(members.local));
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let by_host = || {
        let short = |name: &NodeName| name.0.split('.').next() == Some(host.as_str());
        conf.nodes.iter().find(|node| node.name.0 == host).or_else(|| conf.nodes.iter().find(|node| short(&node.name)))
    };
    by_corosync
        .or_else(by_host)
        .map(|node| node.name.clone())
        .ok_or_else(|| format!("this host ({host}) is not in cluster.conf; specify a node name"))
}

fn unknown_node(job: &Job, conf: &Conf, name: &NodeName) -> u8 {
    let hint = match closest(name.as_str(), conf.nodes.iter().map(|node| node.name.as_str())) {
        _ if conf.voter_name() == Some(name) => "; it is the voter, which is never fenced".to_owned(),
        ClosestMatch::One(one) => format!("; did you mean '{one}'?"),
        ClosestMatch::None | ClosestMatch::Several => String::new(),
    };
    complain(&format!("fence_node: unknown node '{name}' in cluster {}{hint}", conf.name));
    let report = Report { operation: job.operation, node: name, attempts: &[], verbosity: 0, conf: None };
    let (text, code) = report.render();
    complain(text.trim_end());
    code
}

fn ask_for_fencing(
    client: &mut Client,
    operation: FenceOperation,
    node: &NodeName,
) -> Result<Vec<FenceAttempt>, String> {
    match client.ask(&SocketRequest::FenceNode { node: node.clone(), operation }, FENCING_LIMIT) {
        Ok(Reply::Fence { attempts }) => Ok(attempts),
        Ok(Reply::PermissionDenied) => Err("Permission denied; run this command as root".into()),
        Ok(Reply::Error { text }) => Err(crate::cluster::wait_reasons::after(text)),
        Ok(_) => {
            Err("unexpected response from rgmanager; check that rgmanager and this command have the same version"
                .into())
        }
        Err(error) => Err(model::chain(&error)),
    }
}

//! `clusvcadm` sends requests for services to the cluster (rhel6.md#clusvcadm).
//!
//! Sends one request to rgmanager, waits for the result, and prints it with the messages and exit codes of RHEL 6.
//! This command only rejects invalid arguments.

mod options;
mod plan;
mod progress;
mod rebalance;
mod risks;
mod split;

use std::process::ExitCode;

use management::health::{failed_trials, file_warnings};
use model::ids::NodeName;
use model::rhel6_text::ResultCode;
use model::status::{ClusterStatus, Command, Request};

pub use self::options::DEFINITION;
use self::options::{Action, CliAction, Job, LockAction, Output, parse};
use self::progress::Progress;
use super::VERSION;
use super::cluster::request::{
    ConnectError, RequestError, RequestResponse, RequestResult, ask_status, carry_out, connect, request, warn_of_trials,
};
use super::command_line::getopt;
use super::command_line::similar_names::{ClosestMatch, closest, closest_service};
use super::terminal::console::{complain, print};

const USAGE: &str = "\
usage: clusvcadm [action] [options]
    -e SERVICE [-m MEMBER]   enable: start on this node, or on MEMBER
    -e SERVICE -F            enable on the node that the failover domain prefers
    -r SERVICE [[-m] MEMBER] relocate to MEMBER, or to the best other node
    -M SERVICE [-m] MEMBER   migrate to MEMBER without stopping
    -d SERVICE               disable: stop, and do not restart
    -s SERVICE               stop until the next membership change
    -R SERVICE               restart on the current node
    -Z SERVICE               freeze: suspend checks and failover
    -U SERVICE               unfreeze
    -c SERVICE               convalesce: restart failed non-critical resources
    --rebuild SERVICE -m MEMBER
                             rebuild a database replica; keep the old folder
    --discard SERVICE -m MEMBER
                             delete the data on MEMBER, and rebuild its replica
    --accept-loss SERVICE    promote a replica although commits may be lost
    --start-empty SERVICE    start a database without the data that it has had
    -l                       lock services: nothing starts or moves
    -u                       unlock services
    -S                       show whether services are locked
    --standby NODE           move all services away from NODE; it stays a member
    --unstandby NODE         end standby; the services return to NODE
    --rebalance [--apply]    show the moves to better nodes; --apply makes them
    --accept-risk RISK --reason TEXT [--days DAYS]
                             do not count a risk as a problem (30 days)
    --reopen-risk RISK       count an accepted risk again
    -m MEMBER, -n MEMBER     target member
    --plan                   predict the result, change nothing; exit code 1 if
                             the request would be refused
    --wait                   wait for completion, up to 10 minutes (default)
    --no-wait                return when the request is accepted
    -o FORMAT                output format: text or json; must precede -l, -u, -S
    -q                       no output on standard output
    -v, --version            show the version
    -h, --help               show this help
";

/// Runs the command.
pub fn main() -> ExitCode {
    let result = match parse(getopt::process_arguments()) {
        CliAction::Do(job) => run(&job),
        CliAction::Lock { action, output } => run_lock(action, output),
        CliAction::Standby { node, standby, output } => run_standby(&node, standby, output),
        CliAction::Rebalance { apply, output } => rebalance::run(apply, output),
        CliAction::Risk(wish, output) => risks::run(wish, output),
        CliAction::Version => {
            print(&format!("{VERSION}\n"));
            return ExitCode::SUCCESS;
        }
        CliAction::Help => {
            print(USAGE);
            return ExitCode::SUCCESS;
        }
        CliAction::Usage(sentence) => {
            if let Some(sentence) = sentence {
                complain(&format!("clusvcadm: {sentence}"));
                complain(USAGE);
            } else {
                print(USAGE);
            }
            return ExitCode::FAILURE;
        }
        CliAction::Refused(sentence) => Err(RequestError(sentence)),
    };
    match result {
        Ok(code) => ExitCode::from(code),
        Err(RequestError(sentence)) => {
            complain(&sentence);
            ExitCode::FAILURE
        }
    }
}

fn run(job: &Job) -> Result<u8, RequestError> {
    let say = |text: &str| {
        if job.output == Output::Text {
            print(text);
        }
    };
    let opening = opening(job);
    let mut client = match connect() {
        Ok(client) => client,
        Err(ConnectError::Forbidden) if job.plan => {
            return Err(RequestError("Permission denied: --plan requires root".into()));
        }
        Err(ConnectError::Forbidden) => {
            say(&format!("{opening}{}\n", ResultCode::PermissionDenied.text()));
            complain("Run clusvcadm as root.");
            return Ok(ResultCode::PermissionDenied.exit_status());
        }
        Err(ConnectError::Other(failed)) => return Err(failed),
    };
    let status = ask_status(&mut client)?;
    let target = job.member.as_deref().map(|name| find_member(&status, name)).transpose()?;
    if let (Action::Migrate, Some(target)) = (job.action, &target)
        && !status.node(target).is_some_and(|node| node.online)
    {
        return Err(RequestError(format!("'{target}' is offline")));
    }
    warn_of_trials(&status, &[command(job, target.as_ref())]);
    if job.plan {
        return plan::show(&mut client, command(job, target.as_ref()), job.output);
    }
    split::warn(&status, &command(job, target.as_ref()));
    say(&opening);
    let request = request(&status, command(job, target.as_ref()));
    let progress = (job.output == Output::Text && job.wait).then(|| Progress::follow(&job.service, &opening)).flatten();
    let answer = carry_out(DEFINITION.program, client, request.clone(), job.wait);
    if let Some(progress) = progress {
        progress.end();
    }
    let answer = answer?;
    if job.output == Output::Json {
        print_json(&request, &answer)?;
    }
    let Some(finished) = answer.finished else {
        say("Accepted\n");
        return Ok(0);
    };
    say(&format!("{}\n", finished.code.text()));
    explain(job, &status, &finished);
    if finished.code == ResultCode::Success
        && matches!(job.action, Action::Enable | Action::Relocate)
        && let Some(owner) = &finished.owner
    {
        let elsewhere = target.as_ref().is_some_and(|target| target != owner);
        let warning = if elsewhere { "Warning: " } else { "" };
        say(&format!("{warning}{} is now running on {owner}\n", job.service));
        warn_of_files(job, &status, &request, owner);
    }
    if finished.code == ResultCode::Success && matches!(job.action, Action::Rebuild | Action::Discard) {
        say("The replica is rebuilt in the background; clustat shows the progress.\n");
    }
    Ok(finished.code.exit_status())
}

/// A move goes ahead although its files have not arrived. Prints what was not known `before` it.
fn warn_of_files(job: &Job, before: &ClusterStatus, request: &Request, owner: &NodeName) {
    let former = before.service(&job.service).and_then(|service| service.owner.as_ref());
    let Some(former) = former.filter(|former| *former != owner && before.has_state()) else {
        return;
    };
    let Some(status) = connect().ok().and_then(|mut client| ask_status(&mut client).ok()) else { return };
    let told = failed_trials(before, std::slice::from_ref(&request.command));
    for cause in file_warnings(&status, &job.service, &[former]).iter().filter(|cause| !told.contains(cause)) {
        complain(&format!("Warning: {cause}\nFor the remedy, run: clustat --problems"));
    }
}

/// Prints the request and its result as one JSON object.
fn print_json(request: &Request, answer: &RequestResponse) -> Result<(), RequestError> {
    let finished = answer.finished.as_ref();
    let told = serde_json::json!({
        "request": request.id,
        "command": request.command,
        "accepted": answer.accepted,
        "code": finished.map(|finished| finished.code.number()),
        "result": finished.map(|finished| finished.code.text()),
        "owner": finished.and_then(|finished| finished.owner.as_ref()),
        "explanation": finished.map(|finished| &finished.explanation),
    });
    let text = serde_json::to_string_pretty(&told)
        .map_err(|error| RequestError(format!("clusvcadm: cannot create JSON output: {error}")))?;
    print(&format!("{text}\n"));
    Ok(())
}

/// First line of the output. The result is appended to it.
fn opening(job: &Job) -> String {
    let service = &job.service;
    let who = match &job.member {
        Some(member) => format!("Member {member}"),
        None => "Local machine".to_owned(),
    };
    let to = job.member.as_ref().map(|member| format!(" to {member}")).unwrap_or_default();
    match job.action {
        Action::Enable => format!("{who} trying to enable {service}..."),
        Action::Disable => format!("{who} disabling {service}..."),
        Action::Stop => format!("{who} stopping {service}..."),
        Action::Restart => format!("{who} trying to restart {service}..."),
        Action::Relocate => format!("Trying to relocate {service}{to}..."),
        Action::Migrate => format!("Trying to migrate {service}{to}..."),
        Action::Freeze => format!("{who} freezing {service}..."),
        Action::Unfreeze => format!("{who} unfreezing {service}..."),
        Action::Convalesce => format!("{who} convalescing {service}..."),
        Action::Rebuild => format!("{who} rebuilding its replica of {service}..."),
        Action::Discard => format!("{who} discarding its data of {service}..."),
        Action::AcceptLoss => format!("Accepting a loss of commits of {service}..."),
        Action::StartEmpty => format!("Starting {service} without its data..."),
    }
}

fn command(job: &Job, target: Option<&NodeName>) -> Command {
    let service = job.service.clone();
    match job.action {
        // Without a target, rgmanager uses the local node.
        Action::Enable => Command::Enable { service, on: target.cloned(), by_domain: job.by_domain },
        Action::Disable => Command::Disable { service },
        Action::Stop => Command::Stop { service },
        Action::Restart => Command::Restart { service },
        Action::Relocate => Command::Relocate { service, to: target.cloned() },
        Action::Migrate => Command::Migrate { service, to: target.cloned().unwrap_or_default() },
        Action::Freeze => Command::Freeze { service },
        Action::Unfreeze => Command::Unfreeze { service },
        Action::Convalesce => Command::Convalesce { service },
        Action::Rebuild => Command::RebuildCopy { service, node: target.cloned().unwrap_or_default() },
        Action::Discard => Command::DiscardData { service, node: target.cloned().unwrap_or_default() },
        Action::AcceptLoss => Command::AcceptLoss { service },
        Action::StartEmpty => Command::StartEmpty { service },
    }
}

/// Rejects unknown names. RHEL 6 continued with the closest match.
fn find_member(status: &ClusterStatus, name: &str) -> Result<NodeName, RequestError> {
    let known = || status.nodes.iter().map(|node| node.name.as_str());
    if known().any(|one| one == name) {
        return Ok(NodeName::from(name));
    }
    if status.voter.as_ref().is_some_and(|voter| voter.name.as_str() == name) {
        return Err(RequestError(format!("{name} is the voter, which runs no services\nNothing was changed.")));
    }
    let second = match closest(name, known()) {
        ClosestMatch::One(one) => format!("Closest match: '{one}'"),
        ClosestMatch::None => format!("No matches for '{name}' found"),
        ClosestMatch::Several => format!("More than one possible match for '{name}' found"),
    };
    Err(RequestError(format!(
        "'{name}' not in membership list\n{second}\nNothing was changed. Use the full name of the member."
    )))
}

/// Prints the explanation of a failure on stderr. A request can succeed on another node after a failure.
fn explain(job: &Job, status: &ClusterStatus, finished: &RequestResult) {
    if !finished.explanation.is_empty() {
        complain(&finished.explanation);
    }
    if finished.code == ResultCode::NoService && status.service(&job.service).is_none() {
        let known = status.services.iter().map(|service| &service.name);
        if let Some(one) = closest_service(&job.service, known) {
            complain(&format!("Closest match: '{one}'"));
        }
    }
}

fn run_lock(action: LockAction, output: Output) -> Result<u8, RequestError> {
    let failure = match action {
        LockAction::Lock => "Lock operation failed",
        LockAction::Unlock => "Unlock operation failed",
        LockAction::Query => "Query operation failed",
    };
    let failed =
        |why: &str| RequestError(if why.is_empty() { failure.to_owned() } else { format!("{failure}: {why}") });
    let mut client = match connect() {
        Ok(client) => client,
        Err(ConnectError::Forbidden) => return Err(failed("run this command as root")),
        Err(ConnectError::Other(RequestError(why))) => return Err(failed(&why)),
    };
    let status = ask_status(&mut client).map_err(|RequestError(why)| failed(&why))?;
    let locked = match action {
        LockAction::Query => status.locked,
        LockAction::Lock | LockAction::Unlock => {
            let command = if action == LockAction::Lock { Command::Lock } else { Command::Unlock };
            split::warn(&status, &command);
            let answer = carry_out(DEFINITION.program, client, request(&status, command), true)
                .map_err(|RequestError(why)| failed(&why))?;
            if let Some(finished) = answer.finished.filter(|finished| finished.code.exit_status() != 0) {
                return Err(failed(&format!("{}. {}", finished.code.text(), finished.explanation)));
            }
            action == LockAction::Lock
        }
    };
    match (output, locked) {
        (Output::Text, true) => print("Resource groups locked\n"),
        (Output::Text, false) => print("Resource groups unlocked\n"),
        (Output::Json, _) => print(&format!("{{\n  \"locked\": {locked}\n}}\n")),
        (Output::Nothing, _) => {}
    }
    Ok(0)
}

/// Starts or ends standby of a node. Does not wait until the services have moved.
fn run_standby(node: &str, standby: bool, output: Output) -> Result<u8, RequestError> {
    let failed = |why: &str| RequestError(format!("Standby operation failed: {why}"));
    let mut client = match connect() {
        Ok(client) => client,
        Err(ConnectError::Forbidden) => return Err(failed("run this command as root")),
        Err(ConnectError::Other(RequestError(why))) => return Err(failed(&why)),
    };
    let status = ask_status(&mut client).map_err(|RequestError(why)| failed(&why))?;
    let known = status.nodes.iter().map(|node| node.name.as_str());
    if !known.clone().any(|name| name == node) {
        let hint = match closest(node, known) {
            ClosestMatch::One(one) => format!("; did you mean '{one}'?"),
            ClosestMatch::None | ClosestMatch::Several => String::new(),
        };
        return Err(failed(&format!("'{node}' not in membership list{hint}")));
    }
    let name = NodeName::from(node);
    let command = if standby { Command::Standby { node: name } } else { Command::Unstandby { node: name } };
    warn_of_trials(&status, std::slice::from_ref(&command));
    split::warn(&status, &command);
    let answer = carry_out(DEFINITION.program, client, request(&status, command), true)
        .map_err(|RequestError(why)| failed(&why))?;
    if let Some(finished) = answer.finished.filter(|finished| finished.code.exit_status() != 0) {
        return Err(failed(&format!("{}. {}", finished.code.text(), finished.explanation)));
    }
    if standby && status.locked {
        complain(&format!("Warning: services are locked, so those of {node} stay down until you run: clusvcadm -u"));
    }
    match output {
        Output::Text if standby => print(&format!("{node} is in standby\n")),
        Output::Text => print(&format!("{node} is online\n")),
        Output::Json => print(&format!("{{\n  \"standby\": {standby}\n}}\n")),
        Output::Nothing => {}
    }
    Ok(0)
}

//! `clustat` shows the cluster status to users and scripts (rhel6.md#clustat).
//!
//! Queries rgmanager and, if it does not respond, corosync for the members. Takes at most [`LIMIT`] in total. Missing
//! information is reported on stderr. Never changes anything.

pub mod bundle;
mod databases;
mod detection;
mod diagnose;
pub mod diagnosis;
mod facts;
mod folders;
mod options;
mod page;
mod problems;
mod remedies;
mod survival;
mod text;
mod what_if;
mod why;
mod xml;

use std::io::IsTerminal;
use std::process::ExitCode;
use std::time::Duration;

use model::ids::{NodeName, ServiceName};
use tokio::signal::unix::{SignalKind, signal};

use self::facts::{Facts, NoFacts};
pub use self::options::DEFINITION;
use self::options::{CliAction, Format, Options, parse};
pub use self::page::{EXIT_UNKNOWN_NAME, Page};
pub use self::text::render_text;
pub use self::xml::render_xml;
use super::VERSION;
use super::cluster::{completions, members, wait_reasons};
use super::command_line::definition::ClusterNameKind;
use super::command_line::getopt;
use super::command_line::similar_names::{ClosestMatch, closest, closest_service};
use super::terminal::clock::{self, Zone};
use super::terminal::console::{complain, print, terminal_width, wants_color};

/// Time limit for the response of a daemon.
pub const LIMIT: Duration = Duration::from_secs(2);

/// Time limit for the state of the quorum device, which is only a remark.
const DEVICE_LIMIT: Duration = Duration::from_millis(400);

const USAGE: &str = "\
usage: clustat [options]
    -i SECONDS   refresh every SECONDS until interrupted
    -I           show the ID of this node
    -m MEMBER    show only this member; exit code 0 online, 1 offline, 255 unknown
    -s SERVICE   show only this service; exit code 0 starting, started or
                 stopping, otherwise the number of its state, 255 unknown
    -l           show services in the long format
    -x           XML output; cannot follow -i
    -o FORMAT    output format: text, xml or json
    --json       the same as -o json
    --problems   list the problems with their causes and what to do;
                 exit code 0 if there are none, 1 for warnings, 2 for errors
    --ready      like --problems, with the answers for each service: is it
                 served, would it survive its node, can its data be restored?
    --try        with --ready or --problems: repeat the checks first
    --diagnose [SERVICE]
                 find out why a node has not joined or SERVICE does not run,
                 and what to do; exit code 0 if nothing is wrong, 1 otherwise
    --bundle [FILE] [--since TIME] [--until TIME]
                 save configuration, status and logs of all nodes as an archive
                 without secrets; TIME is 2h, 3d or '2026-11-21 03:00'
    --why SERVICE [NODE]
                 explain the state and placement of SERVICE, for all nodes or
                 only NODE; exit code 0 if it is running, 1 if not
    --what-if-lost MEMBER
                 predict what happens if MEMBER fails; nothing is changed;
                 exit code 0 if all running services recover, 1 if not
    --survival [--pairs]
                 try every single failure, and pairs of nodes, in a simulation;
                 exit code 0 if all running services recover, 1 if not
    --detection  show how soon a failed node is noticed, and which token
                 timeout is safe; exit code 1 if the current one is too short
    -Q           no output; exit code 0 quorate, 1 inquorate
    -f           ignored, for compatibility
    -v, --version
                 show the version
    -h, --help   show this help
";

/// Runs the command.
pub fn main() -> ExitCode {
    let options = match parse(getopt::process_arguments()) {
        CliAction::Run(options) => options,
        CliAction::LocalId => return ExitCode::from(print_local_id()),
        CliAction::Why { service, node, json } => return ExitCode::from(why::show(&service, node.as_deref(), json)),
        CliAction::WhatIfLost { node, json } => return ExitCode::from(what_if::show(&node, json)),
        CliAction::Survival { pairs, json } => return ExitCode::from(survival::show(pairs, json)),
        CliAction::Problems { ready, tries, json } => return ExitCode::from(problems::show(ready, tries, json)),
        CliAction::Diagnose { service, json } => return ExitCode::from(diagnose::show(service.as_deref(), json)),
        CliAction::Bundle(order) => return ExitCode::from(bundle::save(&order)),
        CliAction::Detection { json } => return ExitCode::from(detection::show(json)),
        CliAction::Version => {
            print(&format!("clustat version {VERSION}\n"));
            return ExitCode::SUCCESS;
        }
        CliAction::Complete(kind) => {
            let known = ClusterNameKind::ALL.into_iter().find(|live| live.name() == kind);
            known.inspect(|live| print(&completions::names(*live)));
            return if known.is_some() { ExitCode::SUCCESS } else { ExitCode::FAILURE };
        }
        CliAction::Usage => {
            print(USAGE);
            return ExitCode::SUCCESS;
        }
        // As in RHEL 6, an unknown option prints the usage and exits with 0.
        CliAction::UnknownOption(sentence) => {
            complain(&format!("clustat: {sentence}\n{USAGE}"));
            return ExitCode::SUCCESS;
        }
        CliAction::Refused(sentence) => {
            complain(&sentence);
            return ExitCode::FAILURE;
        }
    };
    ExitCode::from(match options.interval {
        Some(seconds) => repeat(&options, seconds),
        None => show(&options, "").unwrap_or(1),
    })
}

fn print_local_id() -> u8 {
    match facts::gather() {
        Ok(facts) => {
            print(&format!("0x{:08x}\n", facts.status.local.0));
            0
        }
        Err(problem) => {
            complain_of(&problem);
            1
        }
    }
}

fn complain_of(problem: &NoFacts) {
    complain(&format!("Could not connect to CMAN: {}", problem.errno_text));
    complain(&problem.text);
}

/// Prints the status once and returns the exit code. `None`: the cluster is not running.
fn show(options: &Options, before: &str) -> Option<u8> {
    // Must come before the first query: a query that hangs leaves a thread behind, and local time is then
    // unavailable.
    let zone = Zone::local();
    let facts = match facts::gather() {
        Ok(facts) => facts,
        Err(problem) => {
            complain_of(&problem);
            return None;
        }
    };
    if options.quorum_only {
        return Some(u8::from(!facts.status.quorum.quorate));
    }
    let page = Page {
        services_known: facts.services_known(),
        only_member: options.member.clone().map(NodeName),
        only_service: options.service.as_deref().map(ServiceName::parse),
        long: options.long,
        // Only the text shows it, and a connection to corosync costs more than the rest of the command.
        device_silent: matches!(options.format, Format::Text) && members::is_device_silent(DEVICE_LIMIT),
        locks: node::lock_managers::read(),
        generation: members::ring_number(facts.status.local),
        color: wants_color(),
        width: terminal_width(),
        ..Page::whole(&facts.status, clock::now(), zone)
    };
    complain_of_gaps(&page, &facts);
    Some(match options.format {
        Format::Text => {
            print(&format!("{before}{}", render_text(&page)));
            page.exit_code()
        }
        Format::Xml => {
            print(&format!("{before}{}", render_xml(&page)));
            page.exit_code_xml()
        }
        Format::Json => print_json(&page, before),
    })
}

/// Prints nothing if the services are unknown: an empty list would look like a cluster without services.
fn print_json(page: &Page<'_>, before: &str) -> u8 {
    if !page.services_known {
        return 1;
    }
    let mut status = page.status.clone();
    status.nodes.retain(|node| page.only_member.as_ref().is_none_or(|name| *name == node.name));
    status.services.retain(|service| page.only_service.as_ref().is_none_or(|name| *name == service.name));
    match serde_json::to_string_pretty(&status) {
        Ok(text) => {
            print(&format!("{before}{text}\n"));
            page.exit_code()
        }
        Err(error) => {
            complain(&format!("clustat: cannot create JSON output: {error}"));
            1
        }
    }
}

/// Reports missing information and unknown names on stderr.
fn complain_of_gaps(page: &Page<'_>, facts: &Facts) {
    if let Some(gap) = &facts.gap
        && (page.only_member.is_none() || page.only_service.is_some())
    {
        complain(gap);
    }
    if page.shows_cluster() && facts.status.has_started_alone() {
        complain(
            "This node has started alone, and runs only the services that need no fencing; see: clustat --problems",
        );
    }
    if page.shows_cluster()
        && facts.services_known()
        && !facts.status.quorum.quorate
        && let Some(waiting) = wait_reasons::now()
    {
        complain(&waiting);
    }
    if let Some(member) = &page.only_member
        && facts.status.node(member).is_none()
    {
        let known = facts.status.nodes.iter().map(|node| node.name.as_str());
        let meant = if let ClosestMatch::One(one) = closest(member.as_str(), known) { Some(one) } else { None };
        complain_of_name("member", member.as_str(), meant);
    }
    if let Some(service) = &page.only_service
        && page.services_known
        && facts.status.service(service).is_none()
    {
        let known = facts.status.services.iter().map(|service| &service.name);
        complain_of_name("service", service.as_str(), closest_service(service, known));
    }
}

fn complain_of_name(kind: &str, name: &str, meant: Option<&str>) {
    let hint = meant.map(|one| format!("; did you mean '{one}'?")).unwrap_or_default();
    complain(&format!("clustat: unknown {kind} '{name}'{hint}"));
}

/// Refreshes the output until interrupted. Interruption is not an error.
fn repeat(options: &Options, seconds: u64) -> u8 {
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            complain(&format!("clustat: cannot start the refresh timer: {error}"));
            return 1;
        }
    };
    let signals = {
        let _inside = runtime.enter();
        signal(SignalKind::interrupt()).and_then(|interrupt| Ok((interrupt, signal(SignalKind::terminate())?)))
    };
    let (mut interrupt, mut terminate) = match signals {
        Ok(signals) => signals,
        Err(error) => {
            complain(&format!("clustat: cannot handle signals: {error}"));
            return 1;
        }
    };
    // Cursor to the top left corner, then clear the screen.
    let before = if std::io::stdout().is_terminal() { "\x1b[H\x1b[2J" } else { "" };
    if show(options, before).is_none() {
        return 1;
    }
    loop {
        let ended = runtime.block_on(async {
            tokio::select! {
                _ = interrupt.recv() => true,
                _ = terminate.recv() => true,
                () = tokio::time::sleep(Duration::from_secs(seconds)) => false,
            }
        });
        if ended {
            return 0;
        }
        // If the cluster is unavailable, continue: it may be back at the next refresh.
        show(options, before);
    }
}

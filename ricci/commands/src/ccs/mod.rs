//! `ccs`: views and edits a cluster.conf in a file (`-f`), in this node's cluster, or in the cluster of a ricci host
//! (`-h`), with the options of RHEL 6 (rhel6.md#ccs).
//!
//! Reads the configuration, edits it with the pure modules `edit` and `section`, validates the result and writes it
//! back. Every change increments the version. Comments and unknown content are preserved.

pub mod command_line;
mod conf;
mod connection;
mod consent;
mod fault;
mod hosts;
mod json;
mod plans;
pub mod rebuild;
mod setup;
mod tasks;
mod wording;

use std::process::ExitCode;

use management::wire::api::HostOperationKind;
use model::conf::services::start_guards;
use model::conf::{Document, Severity, load};
use model::status::{Membership, NodeStatus};

pub use self::command_line::definition::{DEFINITION, TOPICS, Topic};
pub use self::command_line::keys::keys_of;
use self::command_line::options::Options;
use self::command_line::parse::{CliAction, parse};
use self::connection::home::StateFolder;
use self::connection::remote::{NodeConnection, QUICK};
use self::connection::target::{Target, WriteOptions};
use self::fault::{CcsError, warn};
use self::hosts::Hosts;
use super::cluster::conf_file::render_findings;
use super::cluster::rgmanager_status;
use super::command_line::getopt;
use super::terminal::console::{capture, complain, print};

/// Runs the command.
pub fn main() -> ExitCode {
    let mut options = Options::default();
    let (result, printed) = match parse(&mut options, getopt::process_arguments()) {
        Ok(CliAction::Run) if options.json => capture(|| run(&options)),
        Ok(CliAction::Run) => (run(&options), String::new()),
        Ok(CliAction::Print(text)) => (Ok(text), String::new()),
        Err(fault) => (Err(fault), String::new()),
    };
    if options.json {
        print(&json::render(printed, &result));
    } else if let Ok(text) = &result {
        print(text);
    }
    let Err(fault) = result else { return ExitCode::SUCCESS };
    complain(&fault.message(options.command));
    ExitCode::from(fault.code)
}

/// Returns the output for stdout.
fn run(options: &Options) -> Result<String, CcsError> {
    if options.defer && options.command.is_some_and(is_immediate) {
        return Err(CcsError::usage("--defer requires a command that only edits the configuration"));
    }
    let can_predict = |command| {
        creates_cluster(command)
            || plans::commands::has_dry_run(command)
            || !(is_immediate(command) || command == "discard")
    };
    if options.dry_run && !options.command.is_some_and(can_predict) {
        return Err(CcsError::usage("--dry-run cannot be used with this command"));
    }
    let said = match options.command {
        None if options.backup => target(options)?.back_up().map(|()| String::new())?,
        None => String::new(),
        Some("lsserviceopts" | "lsresourceopts") => {
            return conf::list::render_kinds(
                options.command.unwrap_or_default(),
                options.words.first().map(String::as_str),
            );
        }
        Some("lsfenceopts") => fence_options(options)?,
        Some("setup") => setup::run(options)?,
        Some("rebuildcluster") => rebuild::run(options)?,
        Some("setconf") => set_conf(options)?,
        Some("apply") => conf::declared::run(options)?,
        Some("export") => conf::declared::export(options)?,
        Some("discard") => discard(options)?,
        Some("checkconf") => check_conf(options)?,
        Some("setfencedev") => plans::fence_devices::set(options)?,
        Some("rmnode") => plans::delete_node::run(options)?,
        Some("movesecrets") => move_secrets(options)?,
        Some(command) if plans::commands::is_known(command) => plans::commands::run(command, options)?,
        Some(command) if plans::databases::EDITS.contains(&command) => plans::databases::edit(command, options)?,
        Some(command) if let Some(format) = conf::import::format_of(command) => {
            conf::import::run(command, format, options)?
        }
        Some(command @ ("start" | "stop" | "startall" | "stopall" | "poweroffall")) => operate(command, options)?,
        Some(command) => on_configuration(command, options)?,
    };
    let is_activated = options.activate && activate(options)?;
    if options.sync {
        sync(options)?;
    } else if options.activate && options.command.is_none() && !is_activated {
        complain("ccs: nothing to do: a running cluster activates every change immediately");
    }
    Ok(said)
}

/// Whether a command changes more than the configuration, so that it cannot be deferred.
fn is_immediate(command: &str) -> bool {
    needs_ricci(command) || creates_cluster(command) || conf::import::format_of(command).is_some()
}

fn creates_cluster(command: &str) -> bool {
    ["setup", "rebuildcluster"].contains(&command)
}

fn needs_ricci(command: &str) -> bool {
    plans::commands::is_known(command)
        || ["movesecrets", "start", "stop", "startall", "stopall", "poweroffall"].contains(&command)
}

/// The name of the draft for the selected cluster; `None` for a file.
fn draft_name(options: &Options) -> Option<String> {
    let local = || options.file.is_none().then(|| connection::target::LOCAL_DRAFT.to_owned());
    options.host.as_deref().map(connection::remote::address).or_else(local)
}

fn discard(options: &Options) -> Result<String, CcsError> {
    let name =
        draft_name(options).ok_or_else(|| CcsError::usage("--discard cannot be used with -f: a file has no draft"))?;
    StateFolder::open()?.drop_draft(&name).map(|()| String::new())
}

/// `--activate`: sends the deferred changes. Returns whether there were any.
fn activate(options: &Options) -> Result<bool, CcsError> {
    // Without a home directory there are no drafts.
    let (Some(name), Ok(home)) = (draft_name(options), StateFolder::open()) else { return Ok(false) };
    if !home.draft(&name)?.is_some_and(|draft| draft.is_deferred) {
        return Ok(false);
    }
    let mut target = match &options.host {
        Some(host) => Target::Host(NodeConnection::of(options, host)?),
        None => Target::local()?,
    };
    if let Target::File(_) = target {
        return Err(CcsError::new("cannot activate the draft: rgmanager is not running on this node"));
    }
    let source = target.read()?;
    target.write(&source, &source.text, WriteOptions::of(options)).map(|()| true)
}

/// Whether a command edits the configuration and takes arguments, so that extra words are a typo rather than another
/// command.
fn is_edit_of_words(command: &str) -> bool {
    ["add", "rm", "exp", "renameservice", "setservice", "setnode"]
        .iter()
        .any(|beginning| command.starts_with(beginning))
}

/// Moves inline secrets to files on each node and replaces them with references.
fn move_secrets(options: &Options) -> Result<String, CcsError> {
    if options.backup {
        return Err(CcsError::usage(
            "--backup cannot be used with --movesecrets: the backup would contain the secrets",
        ));
    }
    let home = StateFolder::open()?;
    let credentials = options.credentials();
    let from =
        NodeConnection::selected(options, CcsError::usage("--movesecrets requires -h HOST: ricci stores the secrets"))?;
    let moved = Hosts::new(options, &home, &credentials).move_secrets(&from)?;
    Ok(match moved {
        0 => "The configuration contains no secrets.\n".to_owned(),
        1 => "1 secret moved.\n".to_owned(),
        count => format!("{count} secrets moved.\n"),
    })
}

fn target(options: &Options) -> Result<Target, CcsError> {
    match (&options.file, &options.host) {
        (Some(_), Some(_)) => Err(CcsError::usage("specify either a host or a file (only --setconf accepts both)")),
        (Some(path), None) => Ok(Target::File(path.clone())),
        (None, Some(host)) => Ok(Target::Host(NodeConnection::of(options, host)?)),
        (None, None) => Target::local(),
    }
}

/// Runs the list and edit commands.
fn on_configuration(command: &str, options: &Options) -> Result<String, CcsError> {
    let mut target = target(options)?;
    let source = if conf::edit::creates(command) { target.nothing()? } else { target.read()? };
    let (document, findings) = Document::parse(&source.text);
    if command == "getconf" {
        let line_end = if source.text.ends_with('\n') { "" } else { "\n" };
        // Print verbatim, so that saved output can be restored with --setconf.
        return Ok(format!("{}{line_end}", source.text));
    }
    if let Some(finding) = findings.first().filter(|_| !conf::edit::creates(command)) {
        return Err(CcsError::new(format!("invalid cluster.conf: line {}: {}", finding.place.line, finding.text)));
    }
    if command == "getversion" {
        return Ok(format!("{}\n", conf::edit::version(&document)?));
    }
    let masked = command.starts_with("lsfence").then(|| conf::fence_secrets::masked(target.host(), &document));
    if let Some(listed) = conf::list::render(command, &options.words, masked.as_ref().unwrap_or(&document)) {
        if options.json {
            json::extend("items", conf::list_items::of(command, &options.words, masked.as_ref().unwrap_or(&document)));
        }
        return listed;
    }
    let Some(edited) = conf::edit::edit(command, options, &document) else {
        return Err(CcsError::usage(format!("invalid use of --{command}")));
    };
    let mut edited = edited?;
    start_guards::add_in(&source.text, &mut edited.document);
    if options.backup {
        target.back_up()?;
    }
    target.write(&source, &edited.document.print(), WriteOptions::of(options))?;
    let is_own_file = matches!(target, Target::File(_)) && options.file.is_none();
    if is_own_file && !options.sync && !options.dry_run && connection::root::Root::here().is_ok() {
        warn("rgmanager is not running, so only this node has the change; a running cluster can replace it");
    }
    if let Some(note) = edited.note {
        warn(note);
    }
    Ok(if options.dry_run { String::new() } else { edited.said })
}

/// Sends the `-f` file to the `-h` host, or to this node's cluster, without changing its version.
fn set_conf(options: &Options) -> Result<String, CcsError> {
    let Some(file) = &options.file else {
        return Err(CcsError::usage("Error: must specify a filename and host when using --setconf"));
    };
    let text = Target::File(file.clone()).read()?.text;
    let mut target = match &options.host {
        Some(host) => Target::Host(NodeConnection::of(options, host)?),
        None => Target::local()?,
    };
    let source = target.nothing()?;
    if options.backup {
        target.back_up()?;
    }
    target.write(&source, &text, WriteOptions::of(options))?;
    Ok(String::new())
}

/// Runs our own checks, then verifies that all nodes have the configuration, as in RHEL 6.
fn check_conf(options: &Options) -> Result<String, CcsError> {
    let mut target = target(options)?;
    let text = target.read()?.text;
    let name = options.file.as_ref().map_or("cluster.conf".to_owned(), |file| file.display().to_string());
    let loaded = load(&text);
    json::findings(&loaded.findings);
    let findings = render_findings(&name, &loaded.findings, Severity::Warning);
    if !findings.is_empty() {
        complain(findings.trim_end());
    }
    if loaded.has_errors() {
        return Err(CcsError::new(format!("{name} has errors; correct them first")));
    }
    let home = StateFolder::open()?;
    let credentials = options.credentials();
    let hosts = Hosts::new(options, &home, &credentials);
    match &target {
        Target::Host(remote) => hosts.compare(&text, Some(&remote.address)),
        Target::File(_) => hosts.compare(&text, None),
        Target::Local(_) => compare_members(),
    }
}

/// rgmanager tracks which version each member has stored.
fn compare_members() -> Result<String, CcsError> {
    let status = rgmanager_status::ask(QUICK).map_err(CcsError::new)?;
    let in_force = status.conf.as_ref().map(|conf| conf.version);
    let other = |node: &&NodeStatus| node.member == Membership::Member && node.conf_version != in_force;
    let differing: Vec<String> =
        status.machines().filter(other).map(|node| format!("Node: {} does not match", node.name)).collect();
    let absent =
        Vec::from_iter(status.machines().filter(|node| node.member != Membership::Member).map(|node| &node.name));
    let compared = if absent.is_empty() { "nodes" } else { "members" };
    if !absent.is_empty() {
        warn(format!("only members were compared, not {}", wording::list(absent)));
    }
    if differing.is_empty() {
        Ok(format!("All {compared} in sync.\n"))
    } else {
        Err(CcsError::new(differing.join("\n")))
    }
}

fn operate(command: &str, options: &Options) -> Result<String, CcsError> {
    let remote = NodeConnection::selected(options, CcsError::new(format!("--{command} requires -h HOST")))?;
    let kind = if command.starts_with("start") { HostOperationKind::Start } else { HostOperationKind::Stop };
    let home = StateFolder::open()?;
    let credentials = options.credentials();
    let hosts = Hosts::new(options, &home, &credentials);
    if kind == HostOperationKind::Stop {
        tasks::list::warn_of_claims(&remote);
    }
    if !command.ends_with("all") {
        hosts.operate(&remote, kind, options.keep_boot)?;
        return Ok(String::new());
    }
    let conf = connection::target::host_conf(&remote)?.ok_or_else(|| {
        CcsError::new(format!("{} has no cluster.conf; create one with --createcluster", remote.host))
    })?;
    if command == "poweroffall" {
        return hosts.power_off_all(&conf.text, &remote.address);
    }
    if command == "stopall" && !options.keep_boot {
        complain(
            "ccs: note: --stopall also disables the start at boot, until --startall. To keep it, use --stopall \
             --nodisable or --poweroffall",
        );
    }
    hosts.operate_all(&conf.text, &remote.address, kind, options.keep_boot)
}

fn sync(options: &Options) -> Result<(), CcsError> {
    let home = StateFolder::open()?;
    let credentials = options.credentials();
    let hosts = Hosts::new(options, &home, &credentials);
    match (&options.host, &options.file) {
        (Some(host), _) => hosts.sync(&NodeConnection::open(&home, host, &credentials)?),
        (None, Some(file)) => hosts.sync_text(&Target::File(file.clone()).read()?.text),
        (None, None) => match Target::local()? {
            Target::Local(_) => {
                name_absent_nodes();
                Ok(())
            }
            _ => hosts.sync(&NodeConnection::selected(options, CcsError::new("--sync requires -h HOST or -f FILE"))?),
        },
    }
}

/// Scripts add `--sync` to every change. On a member, it must not fail for a node that is off, or restart one.
fn name_absent_nodes() {
    let nodes = rgmanager_status::ask(QUICK).map(|status| status.nodes).unwrap_or_default();
    let absent = Vec::from_iter(nodes.iter().filter(|node| !node.online).map(|node| &node.name));
    if let Some(own) = nodes.iter().find(|node| node.local && !absent.is_empty()) {
        complain(&format!(
            "ccs: note: only members have the configuration; to copy it to {}, run: ccs -h {} --sync",
            wording::list(absent),
            own.name
        ));
    }
}

fn fence_options(options: &Options) -> Result<String, CcsError> {
    if options.file.is_some() {
        return Err(CcsError::usage("--lsfenceopts lists installed agents and cannot be used with -f"));
    }
    let agent = options.words.first();
    let Some(host) = &options.host else {
        let home = StateFolder::open()?;
        return match agent {
            None => hosts::fence_agents_here(&home),
            Some(agent) => conf::list::render_fence_agent(agent, &hosts::fence_agent_here(&home, agent)?),
        };
    };
    let remote = NodeConnection::of(options, host)?;
    match agent {
        None => hosts::fence_agents(&remote),
        Some(agent) => conf::list::render_fence_agent(agent, &hosts::fence_agent(&remote, agent)?),
    }
}

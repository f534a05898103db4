//! The storage commands of `ccs -h`. They run the same checks and steps as luci (`management::storage`).

use std::fmt::Write as _;
use std::time::Duration;

use management::api::path;
use management::checks::Severity;
use management::storage::{
    Finding, Inspect, Inspected, NodeFacts, NodeStorage, Plan, StepDone, StepRequest, check, check_edits,
    check_inspections, check_sbd, compare, edits, size_text, stages,
};
use reqwest::Method;
use shared::conf::edit::{Edit, apply, apply_all};
use shared::conf::model::Conf;
use shared::conf::{load, load_view};
use shared::ids::{ConfVersion, NodeName};

use super::fault::Fault;
use super::home::Home;
use super::hosts::Hosts;
use super::options::Options;
use super::remote::{Remote, SLOW, ask_password};
use super::storage_plan::plan;
use super::target::Target;
use super::{credentials, hosts, open_host, terms};
use crate::clock;
use crate::console::complain;

/// ricci itself gives up after 120 s.
const STEP: Duration = Duration::from_secs(130);

pub(super) const COMMANDS: [&str; 9] = [
    "lsstorage",
    "loginiscsi",
    "addvolume",
    "growvolume",
    "sharevolume",
    "convertgroup",
    "adddrbd",
    "resolvedrbd",
    "addsbd",
];

/// A node and its ricci.
pub(super) type Node = (NodeName, Result<Remote, Fault>);

/// Connects to every node of the configuration `text`, which was read from `host`.
pub(super) fn open_nodes(hosts: &Hosts<'_>, host: &str, text: &str, conf: &Conf) -> Vec<Node> {
    let addresses = hosts.nodes(text, Some(&super::remote::address(host)));
    let names = conf.nodes.iter().map(|node| node.name.clone());
    names.zip(addresses.iter().map(|address| hosts.open(address))).collect()
}

pub(super) fn run(command: &str, options: &Options) -> Result<String, Fault> {
    let host = options.host.as_deref().ok_or_else(|| Fault::usage(format!("--{command} requires -h HOST")))?;
    let mut target = Target::Host(open_host(options, host)?);
    let source = target.read()?;
    let conf = load_view(&source.text).ok_or_else(|| Fault::new("correct the errors in cluster.conf first"))?;
    let (home, credentials) = (Home::open()?, credentials(options));
    let nodes = open_nodes(&hosts(options, &home, &credentials), host, &source.text, &conf);
    let words: Vec<&str> = options.words.iter().map(String::as_str).collect();
    let plan = match (command, &words[..]) {
        ("lsstorage", []) => return Ok(render(&facts(&nodes), &conf)),
        ("loginiscsi", [portal]) => return targets(&nodes, portal),
        _ => plan(command, &options.words)?,
    };
    let before = facts(&nodes);
    refuse(check(&plan, &before, &conf))?;
    refuse(check_edits(&plan, &load(&source.text), &before))?;
    refuse(check_inspections(&plan, &inspect(&nodes, &plan, &conf)))?;
    let password = match &plan {
        Plan::LogIn { target, user: Some(_), .. } => Some(ask_password(target)?),
        _ => None,
    };
    let mut said = String::new();
    for (node, step) in stages(&plan, &before).into_iter().flatten() {
        let request = StepRequest { step, password: password.clone() };
        let done: StepDone = remote(&nodes, &node)?.fetch(Method::POST, path::STORAGE_STEP, Some(&request), STEP)?;
        let _ = writeln!(said, "{node}: {}", done.text);
    }
    let after = facts(&nodes);
    refuse(compare(&plan, &after))?;
    // The configuration may have changed in the meantime.
    let source = target.read()?;
    let mut document = load(&source.text).document;
    let changes = edits(&plan, &document, &after)?;
    if !changes.is_empty() {
        let version = load_view(&source.text).map_or(conf.version, |conf| conf.version);
        apply_all(&mut document, &changes).map_err(|(_, error)| error)?;
        apply(&mut document, &Edit::SetVersion { version: ConfVersion(version.0 + 1) })?;
        target.write(&source, &document.print(), terms(options))?;
    }
    Ok(said)
}

pub(super) fn remote<'a>(nodes: &'a [Node], name: &NodeName) -> Result<&'a Remote, Fault> {
    let found = nodes.iter().find(|(node, _)| node == name);
    let (_, remote) = found.ok_or_else(|| Fault::new(format!("there is no node {name}")))?;
    remote.as_ref().map_err(Clone::clone)
}

fn facts(nodes: &[Node]) -> Vec<NodeFacts> {
    let ask = |(name, remote): &Node| {
        let asked = remote.as_ref().map_err(Clone::clone);
        let storage = asked.and_then(|remote| remote.fetch(Method::GET, path::STORAGE, None::<&()>, SLOW));
        NodeFacts { name: name.clone(), storage: storage.map_err(|fault| fault.text) }
    };
    nodes.iter().map(ask).collect()
}

fn inspect(nodes: &[Node], plan: &Plan, conf: &Conf) -> Vec<Inspected> {
    let ask = |(name, remote): &Node| {
        let subjects = Inspect::of(plan, name, conf)?;
        let asked = remote.as_ref().map_err(Clone::clone);
        let result =
            asked.and_then(|remote| remote.fetch(Method::POST, path::STORAGE_INSPECTION, Some(&subjects), STEP));
        let result = result.map_err(|fault| fault.text);
        Some(Inspected { node: name.clone(), subjects, result, received_ms: clock::now().0 })
    };
    nodes.iter().filter_map(ask).collect()
}

/// Prints warnings and aborts the command on errors.
pub(super) fn refuse(findings: Vec<Finding>) -> Result<(), Fault> {
    let text = |finding: &Finding| format!("{}. {}", finding.text, finding.remedy);
    let (errors, others): (Vec<_>, Vec<_>) = findings.iter().partition(|one| one.severity == Severity::Error);
    others.into_iter().for_each(|finding| complain(&format!("ccs: {}", text(finding))));
    if errors.is_empty() {
        Ok(())
    } else {
        Err(Fault::new(errors.into_iter().map(text).collect::<Vec<_>>().join("\n")))
    }
}

fn targets(nodes: &[Node], portal: &str) -> Result<String, Fault> {
    if !portal.chars().all(|c| c.is_ascii_alphanumeric() || ".-:[]".contains(c)) {
        return Err(Fault::usage(format!("'{portal}' is not an address")));
    }
    let Some((_, first)) = nodes.first() else { return Ok(String::new()) };
    let path = format!("{}?portal={portal}", path::STORAGE_TARGETS);
    let found: Vec<String> = first.as_ref().map_err(Clone::clone)?.fetch(Method::GET, &path, None::<&()>, SLOW)?;
    Ok(found.iter().map(|target| format!("{target}\n")).collect())
}

fn render(nodes: &[NodeFacts], conf: &Conf) -> String {
    let mut text = String::new();
    for node in nodes {
        let storage = match &node.storage {
            Ok(storage) => storage,
            Err(why) => {
                let _ = writeln!(text, "{}: {why}", node.name);
                continue;
            }
        };
        let _ = writeln!(text, "{}: initiator {}", node.name, storage.initiator.as_deref().unwrap_or("none"));
        for session in &storage.sessions {
            let _ = writeln!(text, "  iscsi: {} at {}", session.target, session.portal);
        }
        for disk in &storage.disks {
            let content = if disk.content.is_empty() { "empty".to_owned() } else { disk.content.join(", ") };
            let _ = writeln!(text, "  disk: {} ({}), {}, {content}", disk.id, disk.name, size_text(disk.size_bytes));
        }
        for group in &storage.groups {
            for volume in &group.volumes {
                let active = if volume.active { ", active" } else { "" };
                let (size, free) = (size_text(volume.size_bytes), size_text(group.free_bytes));
                let _ = writeln!(text, "  volume: {}/{}, {size}, {free} free{active}", group.name, volume.name);
            }
        }
        render_states(&mut text, storage);
    }
    for finding in check_sbd(nodes, conf) {
        let _ = writeln!(text, "problem: {}. {}", finding.text, finding.remedy);
    }
    text
}

fn render_states(text: &mut String, storage: &NodeStorage) {
    for group in &storage.clustered_groups {
        let _ = writeln!(text, "  group: {group}, clustered (RHEL 6); convert it with --convertgroup");
    }
    for space in &storage.locks.lockspaces {
        let _ = writeln!(text, "  lockspace: {}, {}", space.name, if space.blocked { "blocked" } else { "working" });
    }
    for resource in &storage.drbd {
        let role = if resource.primary { "primary" } else { "secondary" };
        let _ = writeln!(text, "  drbd: {}, {role}. {}", resource.name, resource.describe());
    }
    for disk in storage.sbd.iter().flat_map(|sbd| &sbd.disks) {
        let path = disk.paths.first().map_or("", String::as_str);
        let own = disk.slots.iter().find(|slot| Some(slot.number) == disk.watched);
        let slot = own.map_or_else(|| "not watched".to_owned(), |slot| format!("slot {} {}", slot.name, slot.message));
        let _ = writeln!(text, "  sbd: {path}, timeout {} s, msgwait {} s, {slot}", disk.timeout_s, disk.msgwait_s);
    }
    if let Some(why) = &storage.drbd_problem {
        let _ = writeln!(text, "  drbd: unknown ({why})");
    }
}

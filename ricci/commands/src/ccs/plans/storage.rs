//! The storage commands of `ccs`: lists the storage, and starts the plans that change it.

use std::fmt::Write as _;

use management::setup::folders::state_text::attach_or_remove;
use management::setup::storage::{NodeFacts, NodeStorage, check_sbd, size_text};
use model::conf::load_view;
use model::conf::types::Conf;
use procedures::storage::{Storage, facts};

use super::storage_plan::plan;
use crate::ccs::command_line::options::Options;
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{NodeConnection, block_on};
use crate::ccs::connection::target::Target;
use crate::ccs::fault::CcsError;
use crate::ccs::tasks::run::{chap_password, outside_directory, start};
use crate::ccs::{json, wording};
use crate::terminal::console::print;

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

pub(in crate::ccs) fn run(command: &str, options: &Options, host: NodeConnection) -> Result<String, CcsError> {
    let text = Target::Host(host.clone()).read()?.text;
    let conf = load_view(&text).ok_or_else(|| CcsError::new("correct the errors in cluster.conf first"))?;
    let mut nodes = Nodes::of_text(options, host, &text)?;
    nodes.uses_draft = true;
    let plan = match (command, &options.words[..]) {
        ("lsstorage", []) => return Ok(render(&block_on(facts(&nodes))?, &conf)),
        ("loginiscsi", [portal]) => return targets(&nodes.host, portal),
        _ => plan(command, &options.words)?,
    };
    let (findings, storage) = block_on(Storage::plan(&nodes, &plan))?;
    wording::findings(options, &findings, None)?;
    let storage = storage.ok_or_else(|| CcsError::new("nothing was changed"))?;
    let Some(copy) = &storage.copy else { return start(options, &nodes, storage, chap_password(&plan)?) };
    // The copy would be out of date when a draft is activated.
    nodes.uses_draft = false;
    let nodes = nodes.without_draft()?;
    print(&wording::changes(&copy.changes()));
    outside_directory(|| start(options, &nodes, storage, None))
}

fn targets(host: &NodeConnection, portal: &str) -> Result<String, CcsError> {
    if !portal.chars().all(|c| c.is_ascii_alphanumeric() || ".-:[]".contains(c)) {
        return Err(CcsError::usage(format!("'{portal}' is not an address")));
    }
    let found = host.fetch(calls::STORAGE_TARGETS.with("portal", portal), &())?;
    json::extend("items", &found);
    Ok(found.iter().map(|target| format!("{target}\n")).collect())
}

fn render(nodes: &[NodeFacts], conf: &Conf) -> String {
    let mut text = String::new();
    for node in nodes {
        let found = node.storage.as_ref().ok();
        let error = node.storage.as_ref().err().map(ToString::to_string);
        json::extend("items", [serde_json::json!({"node": node.name, "storage": found, "error": error})]);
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
                let size = size_text(volume.size_bytes);
                let free = size_text(group.free_bytes);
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
    for (name, mountpoint) in &storage.unused_folders {
        let _ = writeln!(text, "  unused folder: {name}. {}", attach_or_remove(name, mountpoint));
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

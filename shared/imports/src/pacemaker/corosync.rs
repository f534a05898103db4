//! `corosync.conf`: the name of the cluster, node IDs, the second link, the token timeout and the quorum device.

use std::collections::BTreeMap;

use model::conf::Edit;
use model::conf::edit::HeuristicSpec;
use model::conf::secrets::masking;
use model::ids::NodeName;
use model::sentence;

use super::cib::{Cib, NODES_MAX, Node};
use crate::File;
use crate::ledger::{Item, Ledger};
use crate::report::short;
use crate::source::{Comments, lines};
use crate::specs::changes;

/// The defaults of corosync 3.1.
const TOKEN_MS: u64 = 3000;
const TOKEN_COEFFICIENT_MS: u64 = 650;
/// corosync's own sections are three deep.
const DEPTH_MAX: usize = 8;

/// A line such as `token: 3000`.
#[derive(Debug)]
struct Setting {
    item: Item,
    /// For example `totem.token`.
    path: String,
    value: String,
    /// The line of its section, which tells the nodes apart.
    section: u32,
}

/// The settings of the file; none if it was not given.
#[derive(Debug, Default)]
pub(super) struct Corosync {
    settings: Vec<Setting>,
    /// The node of each `node` section.
    nodes: BTreeMap<u32, usize>,
}

impl Corosync {
    /// Reads the file, and adds the nodes that the CIB does not list.
    pub(super) fn read(text: &str, cib: &mut Cib, ledger: &mut Ledger) -> Self {
        let mut corosync = Self { settings: parse(text, ledger), nodes: BTreeMap::new() };
        let mut sections: BTreeMap<u32, BTreeMap<&str, &str>> = BTreeMap::new();
        for setting in &corosync.settings {
            if let Some(key) = setting.path.strip_prefix("nodelist.node.") {
                sections.entry(setting.section).or_default().insert(key, &setting.value);
            }
        }
        for (section, values) in sections {
            let Some(name) = values.get("name").or(values.get("ring0_addr")).copied() else { continue };
            let id = values.get("nodeid").copied().unwrap_or_default();
            let by_id = || cib.nodes.iter().position(|node| !id.is_empty() && node.id == id);
            let index = cib.node(name).or_else(by_id).unwrap_or(cib.nodes.len());
            if index == NODES_MAX {
                continue;
            }
            if index == cib.nodes.len() {
                cib.nodes.push(Node { name: name.to_owned(), id: id.to_owned(), ..Node::default() });
            }
            corosync.nodes.insert(section, index);
        }
        corosync
    }

    /// The last value of a setting; empty if it is not set.
    pub(super) fn value(&self, path: &str) -> &str {
        self.settings.iter().rev().find(|setting| setting.path == path).map_or("", |setting| setting.value.as_str())
    }

    pub(super) fn has_quorum_device(&self) -> bool {
        !self.value("quorum.device.net.host").is_empty()
    }

    /// The token timeout that corosync computes for this number of nodes.
    fn token_ms(&self) -> u64 {
        let number = |path: &str, default: u64| self.value(path).parse::<u32>().map_or(default, u64::from);
        let more_nodes = u64::try_from(self.nodes.len().saturating_sub(2)).unwrap_or_default();
        number("totem.token", TOKEN_MS) + more_nodes * number("totem.token_coefficient", TOKEN_COEFFICIENT_MS)
    }

    /// Translates and reports every setting.
    pub(super) fn edits(&self, names: &[NodeName], keeps_ids: bool, ledger: &mut Ledger) -> Vec<Edit> {
        if self.settings.is_empty() {
            return Vec::new();
        }
        let token = self.token_ms().to_string();
        let mut edits = vec![Edit::SetTotem { attributes: changes([("token", token.as_str())]) }];
        let mut device = Vec::new();
        let mut heuristics = Vec::new();
        for setting in &self.settings {
            let item = setting.item;
            let value = setting.value.as_str();
            let (section, key) = setting.path.rsplit_once('.').unwrap_or_default();
            match (section, key) {
                ("nodelist.node", _) => {
                    let node = self.nodes.get(&setting.section).and_then(|index| names.get(*index));
                    edits.extend(node.and_then(|node| node_edit(setting, key, node, keeps_ids, ledger)));
                    continue;
                }
                ("totem", "token" | "token_coefficient") => {
                    ledger.translated(item, sentence!("the token timeout is {token} ms", token));
                    continue;
                }
                ("totem", "consensus" | "join" | "token_retransmits_before_loss_const") => {
                    edits.push(Edit::SetTotem { attributes: changes([(key, value)]) });
                }
                ("quorum", "wait_for_all") => edits.push(Edit::SetCman { attributes: changes([(key, value)]) }),
                ("quorum.device.net", "host" | "port" | "algorithm" | "tie_breaker" | "tls")
                | ("quorum.device", "timeout" | "sync_timeout") => device.push((key, value)),
                ("quorum.device.heuristics", "mode") => device.push(("heuristics", value)),
                ("quorum.device.heuristics", _) if key.starts_with("exec_") => {
                    heuristics.push(HeuristicSpec { name: key.replacen("exec_", "", 1), program: value.to_owned() });
                }
                ("totem", "version" | "cluster_name")
                | ("quorum", "provider" | "two_node")
                | ("quorum.device", "model" | "votes") => {}
                _ => {
                    ledger.changed(item, "not imported; corosync.conf is generated from cluster.conf");
                    continue;
                }
            }
            ledger.translated(item, "same effect");
        }
        if self.has_quorum_device() {
            edits.push(Edit::SetQdevice { attributes: changes(device), heuristics: Some(heuristics) });
        }
        edits
    }
}

fn node_edit(setting: &Setting, key: &str, node: &NodeName, keeps_ids: bool, ledger: &mut Ledger) -> Option<Edit> {
    let item = setting.item;
    let value = setting.value.as_str();
    let (attribute, altname) = match key {
        "nodeid" if keeps_ids => (Some(("nodeid", value)), None),
        "quorum_votes" => (Some(("votes", value)), None),
        "ring1_addr" => (None, Some(value.to_owned())),
        "nodeid" => {
            ledger.changed(item, "the nodes are numbered from 1");
            return None;
        }
        "ring0_addr" if !node.as_str().eq_ignore_ascii_case(value) => {
            ledger.changed(
                item,
                sentence!(
                    "the first cluster link uses the node name {node} instead of this address; check that the \
                     name resolves to this address",
                    node
                ),
            );
            return None;
        }
        "name" | "ring0_addr" => (None, None),
        _ if key.starts_with("ring") => {
            let text = "a cluster has at most two links";
            ledger.refused(item, text);
            let place = ledger.place(item);
            ledger.report.error(place, "too-many-links", text, "keep ring0_addr and ring1_addr");
            return None;
        }
        _ => return None,
    };
    ledger.translated(item, sentence!("node {node}", node));
    (attribute.is_some() || altname.is_some()).then(|| Edit::SetNode {
        name: node.clone(),
        attributes: changes(attribute),
        altname,
    })
}

fn parse(text: &str, ledger: &mut Ledger) -> Vec<Setting> {
    let mut settings = Vec::new();
    let mut open: Vec<(String, u32)> = Vec::new();
    let hint = "copy /etc/corosync/corosync.conf from a node of the cluster";
    for line in lines(text, Comments::AtStart) {
        let place = File::Corosync.line(line.number);
        let text = line.text.trim();
        let pair = text.split_once(':').filter(|_| !open.is_empty());
        if let Some(name) = text.strip_suffix('{').filter(|_| open.len() < DEPTH_MAX) {
            open.push((short(name.trim().trim_end_matches(':')), line.number));
        } else if let Some((key, value)) = pair {
            let names: Vec<&str> = open.iter().map(|(name, _)| name.as_str()).chain([key.trim()]).collect();
            // The command of a heuristic needs its quotes.
            let value = line.raw.split_once(':').filter(|_| key.starts_with("exec_")).map_or(value, |(_, raw)| raw);
            let path = names.join(".");
            let value = value.trim();
            let shown = if key.trim() == "key" { masking::MASK } else { masking::shown(key.trim(), value) };
            let item = ledger.add(place, format!("{path}: {shown}"));
            let section = open.last().map_or(0, |(_, line)| *line);
            settings.push(Setting { item, path, value: value.to_owned(), section });
        } else if text == "}" && !open.is_empty() {
            open.pop();
        } else if !text.is_empty() {
            ledger.report.error(place, "syntax", "the line is neither a section nor a setting", hint);
            return settings;
        }
    }
    if let Some((_, line)) = open.last() {
        ledger.report.error(File::Corosync.line(*line), "syntax", "the section is not closed", hint);
    }
    settings
}

//! Import of a Heartbeat cluster: `ha.cf`, `authkeys`, and `haresources` or `cib.xml` become a cluster.conf and a
//! report about each of their lines.
//!
//! luci and `ccs` pass in the text of the files. The import changes nothing and never fails; the report lists all
//! problems. A file has at most `BYTES_MAX` bytes.

mod address;
mod answers;
pub mod authkeys;
pub mod cib;
mod cluster;
mod decisions;
mod directives;
mod director;
mod dropped;
mod groups;
pub mod ha_cf;
pub mod haresources;
mod links;
mod ping;
mod scripts;
pub mod settings;
mod sharing;
mod stonith;

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use crate::Answers;
pub use groups::{GROUPS_MAX, RESOURCES_MAX};

use crate::report::SourceLocation;
use crate::{File, Import, Report, result, source, without_fencing};
use groups::Cluster;
use ha_cf::Entry;
use haresources::Group;
use model::conf::{Document, Edit};
use model::ids::NodeName;
use model::sentence;
use scripts::ConversionContext;
use settings::{Failback, Settings};

/// Heartbeat's own default.
const CLUSTER_NAME: &str = "linux-ha";

/// The files of a Heartbeat configuration; `None` for one that is missing.
#[derive(Debug, Clone, Default)]
pub struct Folder {
    pub ha_cf: Option<String>,
    pub authkeys: Option<String>,
    /// Permissions of `authkeys`, if they are known.
    pub authkeys_mode: Option<u32>,
    pub haresources: Option<String>,
    /// Replaces `haresources` with `crm on`.
    pub cib: Option<String>,
    /// Files of ldirectord by name.
    pub directors: BTreeMap<String, String>,
    /// Names of the files in `resource.d`.
    pub scripts: Vec<String>,
    /// The scripts that are not executable.
    pub idle_scripts: Vec<String>,
    /// New node names, keyed by the old name in lower case.
    pub renamed: BTreeMap<String, String>,
    /// Nodes that the old cluster did not have.
    pub added: Vec<NodeName>,
}

/// The files that luci imports. A missing file is empty. `authkeys` is not included, because it contains the key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct HeartbeatFiles {
    pub ha_cf: String,
    pub haresources: String,
    pub ldirectord_cf: String,
    pub cib_xml: String,
}

impl From<HeartbeatFiles> for Folder {
    fn from(files: HeartbeatFiles) -> Self {
        let present = |text: String| Some(text).filter(|text| !text.trim().is_empty());
        let director = present(files.ldirectord_cf).map(|text| (File::Ldirectord.name().to_owned(), text));
        Self {
            ha_cf: present(files.ha_cf),
            haresources: present(files.haresources),
            directors: director.into_iter().collect(),
            cib: present(files.cib_xml),
            ..Self::default()
        }
    }
}

/// Translates the files, with the default answer to every question.
pub fn import(folder: &Folder) -> Import {
    import_with(folder, &Answers::default())
}

/// Translates the files with these answers.
pub fn import_with(folder: &Folder, answers: &Answers) -> Import {
    let mut report = Report::default();
    let entries = ha_cf::parse(text(folder.ha_cf.as_deref(), File::HaCf, &mut report), &mut report);
    let settings = Settings::read(&entries, &mut report);
    let mut nodes = cluster::nodes(&entries, &folder.renamed, &mut report);
    nodes.extend(folder.added.iter().cloned());
    cluster::report_fates(&entries, &settings, &nodes, &mut report);
    let fencing = stonith::edits(&entries, &nodes, &folder.renamed, &mut report);
    decisions::ask(&entries, &settings, nodes.len(), &mut report);
    let links = links::read(&entries);
    links::report_links(&links, nodes.len(), &mut report);
    if folder.authkeys.is_some() {
        let keys = text(folder.authkeys.as_deref(), File::Authkeys, &mut report);
        authkeys::read(keys, folder.authkeys_mode, &mut report);
    }
    let mut edits = cluster::edits(&entries, &settings, nodes.len());
    edits.extend(fencing);
    let is_node =
        |name: &str| folder.renamed.contains_key(name) || nodes.iter().any(|node| node.0.eq_ignore_ascii_case(name));
    let (groups, has_failback) = read_groups(folder, &settings, is_node, &mut report);
    let homes: Vec<&str> = groups.iter().map(|group| group.home.as_str()).collect();
    cluster::check_renamed(&entries, &homes, &folder.renamed, &mut report);
    let ground = ConversionContext {
        own_scripts: &folder.scripts,
        idle_scripts: &folder.idle_scripts,
        links: &links,
        directors: &folder.directors,
    };
    let cluster = Cluster { nodes: &nodes, renamed: &folder.renamed, has_failback, ground };
    let (services, groups) = groups::edits(&groups, cluster, answers, &mut report);
    edits.extend(services);
    let choice = without_fencing::offer(&nodes, &edits, answers, File::HaCf.whole(), &mut report);
    if choice.conf.is_some_and(|conf| conf.start_alone_ms().is_some()) {
        edits.push(decisions::start_alone(&settings, &mut report));
    }
    edits.extend(choice.edits);
    edits.extend(answers.settle(&nodes, &mut report));
    let document = build(cluster_name(&entries), &nodes, &mut edits, &mut report);
    report.sort();
    Import { report, document, edits, nodes, groups }
}

/// The nodes of an `ha.cf`, under their old names in lower case.
pub fn old_nodes(ha_cf: &str) -> Vec<String> {
    let entries = ha_cf::parse(text(Some(ha_cf), File::HaCf, &mut Report::default()), &mut Report::default());
    cluster::nodes(&entries, &BTreeMap::new(), &mut Report::default()).into_iter().map(|node| node.0).collect()
}

/// Home nodes of groups that are not in `ha.cf`, in lower case.
pub fn unknown_homes(ha_cf: &str, haresources: &str) -> Vec<String> {
    let nodes = old_nodes(ha_cf);
    let groups =
        haresources::parse(text(Some(haresources), File::Haresources, &mut Report::default()), &mut Report::default());
    let groups =
        haresources::join_wrapped(groups, |name| nodes.iter().any(|node| node == name), &mut Report::default());
    let homes: BTreeSet<String> = groups.into_iter().map(|group| group.home).collect();
    homes.into_iter().filter(|home| !nodes.contains(home)).take(GROUPS_MAX).collect()
}

/// The groups from the file that Heartbeat uses, and whether they return to their home node.
fn read_groups(
    folder: &Folder,
    settings: &Settings,
    is_node: impl Fn(&str) -> bool,
    report: &mut Report,
) -> (Vec<Group>, bool) {
    let (file, (groups, has_failback)) = if settings.has_crm {
        let cib = cib::parse(text(folder.cib.as_deref(), File::Cib, report), report);
        (File::Cib, (cib.groups, cib.has_failback))
    } else {
        let groups = haresources::parse(text(folder.haresources.as_deref(), File::Haresources, report), report);
        (File::Haresources, (haresources::join_wrapped(groups, is_node, report), settings.failback != Failback::Off))
    };
    if groups.is_empty() && report.mistakes.iter().all(|mistake| mistake.place.file != file) {
        let text = sentence!("{file} defines no resources, so the cluster has no services", file = file.name());
        report.warning(file.whole(), "groups-missing", text, "check that the file is from a node of the cluster");
    }
    (groups, has_failback)
}

/// The text of a file, empty if it cannot be used.
fn text<'t>(text: Option<&'t str>, file: File, report: &mut Report) -> &'t str {
    let hint = match file {
        File::Cib => "if ha.cf has the setting crm on, copy the file from /var/lib/heartbeat/crm",
        _ => "copy all files from /etc/ha.d",
    };
    source::usable(text, file, hint, report)
}

fn cluster_name(entries: &[Entry]) -> &str {
    settings::find(entries, "cluster").map_or(CLUSTER_NAME, Entry::word)
}

fn build(name: &str, nodes: &[NodeName], edits: &mut Vec<Edit>, report: &mut Report) -> Option<Document> {
    if nodes.is_empty() {
        let text = "ha.cf lists no nodes, so no cluster.conf can be created";
        report.error(File::HaCf.whole(), "nodes-missing", text, "add a node line that lists the names of all nodes");
        return None;
    }
    result::build(name, nodes, edits, report)
}

fn note_repair(place: SourceLocation, report: &mut Report) {
    let text = "the line contains quotes or characters from a web page that Heartbeat cannot read";
    report.note(place, "characters-replaced", text, "read as plain characters");
}

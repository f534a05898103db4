//! Import of a Pacemaker cluster: its CIB and its `corosync.conf` become a cluster.conf, and a report that lists every
//! node, resource, constraint and property as translated, changed or not translated.
//!
//! luci and `ccs` pass in the text of the files. The import changes nothing and never fails.

mod agents;
mod cib;
mod connectivity;
mod constraints;
mod corosync;
mod expansion;
mod expressions;
mod fencing;
mod placement;
mod plan;
mod properties;
mod recovery;
mod relations;
mod services;
mod values;
mod xml;

use std::collections::BTreeMap;

use model::conf::Edit;
use model::ids::{NodeName, ResourceName};
use model::sentence;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use cib::RESOURCES_MAX;
pub use xml::without_status;

use crate::ledger::Ledger;
use crate::report::short;
use crate::specs::label;
use crate::{Answers, File, Import, ImportedGroup, Report, result, source, without_fencing};
use agents::PrimitiveMapping;
use cib::{Cib, Node};
use connectivity::Connectivity;
use corosync::Corosync;
use plan::Plan;
use services::Builder;
use xml::Xml;

/// Maximum size of a CIB with its status section.
pub const CIB_BYTES_MAX: usize = 32 << 20;

/// The name of a cluster whose files have none.
const CLUSTER_NAME: &str = "pacemaker";

/// The files of a Pacemaker cluster. A missing file is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PacemakerFiles {
    /// The output of `cibadmin --query`.
    pub cib_xml: String,
    pub corosync_conf: String,
}

/// The files, and what the administrator adds to them.
#[derive(Debug, Clone, Default)]
pub struct Input {
    pub files: PacemakerFiles,
    /// New node names, keyed by the old name in lower case.
    pub renamed: BTreeMap<String, String>,
    /// Nodes that the old cluster did not have.
    pub added: Vec<NodeName>,
    pub answers: Answers,
    /// Take the node IDs from `corosync.conf`. A cluster that already runs cannot change them.
    pub keeps_node_ids: bool,
}

/// The nodes of the files, under their old names.
pub fn old_nodes(files: &PacemakerFiles) -> Vec<String> {
    let nodes = read(files, &mut Ledger::default()).map(|(_, cib, _)| cib.nodes).unwrap_or_default();
    nodes.into_iter().map(|node| node.name).collect()
}

/// For each primitive, the resource that continues its work while it keeps running. `None`: it needs none, like a fence
/// device. Primitives that cannot be taken over are missing.
pub fn successors(files: &PacemakerFiles) -> BTreeMap<String, Option<ResourceName>> {
    let mut ledger = Ledger::default();
    let Some((_, cib, _)) = read(files, &mut ledger) else { return BTreeMap::new() };
    let parts = cib.primitives.iter().zip(agents::translate(&cib, &mut ledger));
    let successor = |(primitive, part): (&cib::Primitive, PrimitiveMapping)| match part {
        PrimitiveMapping::Elsewhere => Some((primitive.id.clone(), None)),
        // DRBD needs another fence handler first.
        PrimitiveMapping::Resource(spec) if spec.kind != "drbd" => {
            Some((primitive.id.clone(), Some(ResourceName(label(&spec)))))
        }
        PrimitiveMapping::Resource(_) | PrimitiveMapping::Needless | PrimitiveMapping::Missing => None,
    };
    parts.filter_map(successor).collect()
}

/// The IDs of the ping resources that are meant to run.
pub fn ping_resources(files: &PacemakerFiles) -> Vec<String> {
    let primitives = read(files, &mut Ledger::default()).map(|(_, cib, _)| cib.primitives).unwrap_or_default();
    let is_stopped = |ping: &cib::Primitive| values::get(&ping.meta, "target-role").eq_ignore_ascii_case("stopped");
    primitives.into_iter().filter(|it| agents::is_ping(it) && !is_stopped(it)).map(|ping| ping.id).collect()
}

/// Translates the files.
pub fn import(input: &Input) -> Import {
    let mut ledger = Ledger::default();
    let Some((xml, mut cib, corosync)) = read(&input.files, &mut ledger) else { return refusal(ledger) };
    cib.nodes.extend(input.added.iter().map(|name| Node { name: name.to_string(), ..Node::default() }));
    let nodes = node_names(&cib, &input.renamed, &mut ledger);
    properties::report(&cib, &mut ledger);
    let mut edits = corosync.edits(&nodes, input.keeps_node_ids, &mut ledger);
    edits.extend(properties::node_edits(&cib, &nodes, &mut ledger));
    let (devices, mut fencing) = fencing::read(&xml, &cib, &nodes, &input.answers, &mut ledger);
    fencing.has_quorum_device = corosync.has_quorum_device();
    edits.extend(devices);
    edits.extend(fencing.edits(&input.answers, File::Cib.whole(), &mut ledger.report));
    let Some((services, groups)) = services(&xml, &cib, &nodes, &input.answers, &mut ledger) else {
        return refusal(ledger);
    };
    edits.extend(services);
    let mut report = ledger.close();
    edits.extend(without_fencing::offer(&nodes, &edits, &input.answers, File::Cib.whole(), &mut report).edits);
    input.answers.report_unused(File::Cib.whole(), &mut report);
    let names = [corosync.value("totem.cluster_name"), cib.property("cluster-name")];
    let name = names.into_iter().find(|name| !name.is_empty()).unwrap_or(CLUSTER_NAME);
    let document = if nodes.is_empty() {
        report.error(File::Cib.whole(), "nodes-missing", "the files list no nodes", "add corosync.conf to the import");
        None
    } else {
        result::build(name, &nodes, &mut edits, &mut report)
    };
    report.sort();
    Import { report, document, edits, nodes, groups }
}

/// An import that has only its errors.
fn refusal(ledger: Ledger) -> Import {
    let report = Report { mistakes: ledger.report.mistakes, ..Report::default() };
    Import { report, document: None, edits: Vec::new(), nodes: Vec::new(), groups: Vec::new() }
}

fn read(files: &PacemakerFiles, ledger: &mut Ledger) -> Option<(Xml, Cib, Corosync)> {
    let xml = Xml::parse(&files.cib_xml, &mut ledger.report)?;
    let mut cib = Cib::read(&xml, ledger);
    let text = source::usable(Some(&files.corosync_conf), File::Corosync, "", &mut ledger.report);
    let corosync = Corosync::read(text, &mut cib, ledger);
    Some((xml, cib, corosync))
}

/// The new name of each node.
fn node_names(cib: &Cib, renamed: &BTreeMap<String, String>, ledger: &mut Ledger) -> Vec<NodeName> {
    for old in renamed.keys().filter(|old| cib.node(old).is_none()) {
        let text =
            sentence!("{name} cannot be renamed: the imported files contain no node with that name", name = short(old));
        ledger.report.error(File::Cib.whole(), "node-unknown", text, "correct the old name");
    }
    let name = |node: &Node| NodeName::from(renamed.get(&node.name.to_lowercase()).unwrap_or(&node.name).as_str());
    cib.nodes.iter().map(name).collect()
}

/// Translates the resources and constraints.
fn services(
    xml: &Xml,
    cib: &Cib,
    nodes: &[NodeName],
    answers: &Answers,
    ledger: &mut Ledger,
) -> Option<(Vec<Edit>, Vec<ImportedGroup>)> {
    let parts = agents::translate(cib, ledger);
    let mut constraints = constraints::read(xml, cib, &connectivity::attributes(cib), ledger)?;
    let connectivity = Connectivity::read(cib, &constraints.locations, answers, ledger);
    let placements = placement::of_units(cib, &parts, &mut constraints, &connectivity, ledger);
    let mut plan = Plan::new(cib, &parts, &constraints, &placements);
    relations::relate(cib, &parts, &constraints.links, &mut plan, ledger);
    plan.report_containers(cib, ledger);
    let builder = Builder { cib, parts: &parts, plan: &plan, nodes, has_targets: connectivity.has_targets() };
    let (services, groups) = builder.edits(ledger);
    Some((connectivity.edit().into_iter().chain(services).collect(), groups))
}

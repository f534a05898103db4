//! What each primitive becomes. A resource gets a type of cluster.conf if that passes exactly the same parameters to the
//! agent, and `<ocf>` otherwise.

use std::collections::BTreeSet;

use model::agents::mapping::{self, INSTANCE, RESKEY};
use model::conf::edit::{Attributes, ResourceSpec};
use model::conf::is_xml_name;
use model::conf::services::overlap;
use model::conf::types::{Isolation, Resource};
use model::ids::ResourceName;
use model::sentence;
use model::sentence::Text;

use super::cib::{Cib, CloneKind, KNOWN_META, Primitive};
use super::values::{Values, get, seconds, switch};
use crate::ledger::Ledger;
use crate::report::short;
use crate::specs::{attributes, resource};

/// Agents that work only if they are promoted, or that need more of Pacemaker than the stand-ins for its tools offer.
const NEED_PACEMAKER: &[&str] = &[
    "ClusterMon",
    "NodeUtilization",
    "NovaCompute",
    "NovaEvacuate",
    "SAPHana",
    "SAPHanaController",
    "Stateful",
    "SystemHealth",
    "azure-events",
    "azure-events-az",
    "booth-site",
    "conntrackd",
    "galera",
    "lxd-info",
    "machine-info",
    "mariadb",
    "mpathpersist",
    "openstack-cinder-volume",
    "openstack-floating-ip",
    "openstack-info",
    "openstack-virtual-ip",
    "ovsmonitor",
    "pgsqlms",
    "rabbitmq-cluster",
    "rabbitmq-server-ha",
    "redis",
    "sg_persist",
    "storage-mon",
];

const TESTED_PROMOTABLE: [&str; 4] = ["Stateful", "galera", "pgsql", "redis"];

/// Agents of the provider `heartbeat`, each with the type that runs it.
const TYPES: [(&str, &str); 8] = [
    ("Filesystem", "fs"),
    ("LVM-activate", "lvm"),
    ("SAPDatabase", "SAPDatabase"),
    ("SAPInstance", "SAPInstance"),
    ("apache", "apache"),
    ("db2", "db2"),
    ("mysql", "mysql"),
    ("named", "named"),
];

/// What a primitive becomes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PrimitiveMapping {
    Resource(ResourceSpec),
    /// A fence device or a ping resource, which belongs to no service.
    Elsewhere,
    /// Another resource does its work.
    Needless,
    /// Not translated.
    Missing,
}

pub(super) fn is_fence_device(primitive: &Primitive) -> bool {
    primitive.class == "stonith"
}

pub(super) fn is_ping(primitive: &Primitive) -> bool {
    primitive.class == "ocf" && matches!(primitive.agent.as_str(), "ping" | "pingd")
}

fn count(primitive: &Primitive, name: &str) -> Option<usize> {
    get(&primitive.meta, name).parse().ok()
}

/// Whether the primitive runs on several nodes. A clone with one instance is an ordinary resource.
pub(super) fn has_copies(cib: &Cib, primitive: &Primitive) -> bool {
    match cib.units[primitive.unit].shape {
        CloneKind::Clone => count(primitive, "clone-max") != Some(1),
        CloneKind::Promotable => count(primitive, "promoted-max").is_some_and(|count| count > 1),
        CloneKind::Single | CloneKind::Bundle => false,
    }
}

/// Whether the unit becomes `<drbd>`, which systemd keeps running outside of any service.
pub(super) fn is_mirror(cib: &Cib, unit: usize) -> bool {
    cib.units[unit].shape == CloneKind::Promotable
        && matches!(cib.members(unit), [only] if only.agent == "drbd" && !has_copies(cib, only))
}

/// Whether the agent of a primitive can set attributes of nodes after the import.
pub(super) fn sets_attributes(cib: &Cib, primitive: &Primitive) -> bool {
    let is_promotable = cib.units[primitive.unit].shape == CloneKind::Promotable && !is_mirror(cib, primitive.unit);
    primitive.class == "ocf" && (is_promotable || mapping::uses_crm_tools(&model(&generic(primitive))))
}

/// One part for each primitive.
pub(super) fn translate(cib: &Cib, ledger: &mut Ledger) -> Vec<PrimitiveMapping> {
    let mut unique_values = BTreeSet::new();
    let part = |primitive: &Primitive| {
        if is_fence_device(primitive) || is_ping(primitive) {
            return PrimitiveMapping::Elsewhere;
        }
        if let Some(reason) = needless(cib, primitive) {
            ledger.changed(primitive.item, reason);
            return PrimitiveMapping::Needless;
        }
        match checked(cib, primitive, &mut unique_values, ledger) {
            Ok(spec) => {
                report_differences(primitive, ledger);
                PrimitiveMapping::Resource(spec)
            }
            Err(reason) => {
                ledger.refused(primitive.item, reason);
                PrimitiveMapping::Missing
            }
        }
    };
    cib.primitives.iter().map(part).collect()
}

fn is_gfs2(primitive: &Primitive) -> bool {
    let names = ["device", "directory", "fstype", "options", "force_unmount"];
    primitive.agent == "Filesystem"
        && get(&primitive.parameters, "fstype") == "gfs2"
        && matches!(get(&primitive.parameters, "force_unmount"), "" | "true" | "false")
        && primitive.parameters.keys().all(|name| names.contains(&name.as_str()))
}

/// `<clusterfs>` starts the lock managers and activates its shared volume.
fn needless(cib: &Cib, primitive: &Primitive) -> Option<&'static str> {
    let mounts = || cib.primitives.iter().filter(|other| is_gfs2(other));
    let is_mounted = |volume: &Primitive| {
        let group = get(&volume.parameters, "vgname");
        let name = get(&volume.parameters, "lvname");
        mounts().any(|mount| get(&mount.parameters, "device") == format!("/dev/{group}/{name}"))
    };
    let is_shared = |volume: &Primitive| get(&volume.parameters, "vg_access_mode") == "lvmlockd";
    let only_gfs2_locks = || {
        let is_other_user = |other: &Primitive| match other.agent.as_str() {
            "LVM-activate" => is_shared(other) && !is_mounted(other),
            "Filesystem" => matches!(get(&other.parameters, "fstype"), "ocfs2" | "gfs2") && !is_gfs2(other),
            agent => matches!(agent, "clvm" | "clvmd"),
        };
        mounts().next().is_some() && !cib.primitives.iter().any(is_other_user)
    };
    match primitive.agent.as_str() {
        "controld" | "lvmlockd" if only_gfs2_locks() => Some("not needed; the GFS2 resource starts the lock managers"),
        "LVM-activate" if is_shared(primitive) && is_mounted(primitive) => {
            Some("not needed; the GFS2 resource activates its volume")
        }
        "controld" if get(&primitive.parameters, "daemon").starts_with("gfs_controld") => {
            Some("not needed; current versions of GFS2 use dlm directly")
        }
        "o2cb" => Some("not needed; current versions of OCFS2 use dlm directly"),
        _ => None,
    }
}

/// The resource, or why the primitive has none. `unique_values` are the files, units and disks that are taken.
fn checked(
    cib: &Cib,
    primitive: &Primitive,
    unique_values: &mut BTreeSet<String>,
    ledger: &mut Ledger,
) -> Result<ResourceSpec, Text> {
    let is_promotable = cib.units[primitive.unit].shape == CloneKind::Promotable;
    let is_cloned = has_copies(cib, primitive);
    if let Some(reason) = obstacle(cib, primitive) {
        return Err(reason);
    }
    let mut spec = match clustered_group(cib, primitive) {
        Some(spec) => {
            ledger.changed(
                primitive.item,
                "uses the agent LVM-activate and requires clvmd, which LVM 2.03 no longer has",
            );
            spec
        }
        None if is_promotable => promotable(cib, primitive, ledger)?,
        None => plain(primitive, ledger)?,
    };
    let mut take = |spec: &ResourceSpec| {
        let rows = mapping::kind(&spec.kind).into_iter().flat_map(|kind| kind.attributes).filter(|row| row.unique);
        let value = |name: &str| Some(format!("{} {name} {}", spec.kind, spec.attributes.get(name)?));
        rows.filter_map(|row| value(row.name)).all(|value| unique_values.insert(value))
    };
    if !take(&spec) {
        if spec.kind != "fs" {
            return Err("another resource has the same address, script, unit or device".into());
        }
        spec = generic(primitive);
    }
    mapping::map(&model(&spec)).map_err(|error| error.sentence())?;
    if is_cloned && !overlap::can_overlap(&model(&spec)) {
        return Err("an address, a volume or a local file system cannot run on several nodes".into());
    }
    if spec.kind != "drbd" {
        spec.actions = actions(primitive, is_promotable, &cib.operation_defaults, ledger);
    }
    if !matches!(spec.kind.as_str(), "ip" | "systemd" | "script" | "drbd" | "replicated") {
        spec.attributes.insert(INSTANCE.to_owned(), primitive.id.clone());
    }
    Ok(spec)
}

/// A volume group that the old agent `LVM` activates on all nodes, under the locks of clvmd.
fn clustered_group(cib: &Cib, primitive: &Primitive) -> Option<ResourceSpec> {
    let is_shared = primitive.agent == "LVM"
        && cib.units[primitive.unit].shape == CloneKind::Clone
        && has_copies(cib, primitive)
        && primitive.parameters.iter().all(|(name, value)| name == "volgrpname" || switch(value) == Some(false))
        && cib.primitives.iter().any(|other| matches!(other.agent.as_str(), "clvm" | "clvmd"));
    let own = [("name", primitive.id.as_str()), ("vgname", get(&primitive.parameters, "volgrpname"))];
    let modes = [("type", "LVM-activate"), ("vg_access_mode", "clvmd"), ("activation_mode", "shared")];
    is_shared.then(|| resource("ocf", attributes(own.into_iter().chain(modes))))
}

fn obstacle(cib: &Cib, primitive: &Primitive) -> Option<Text> {
    let agent = primitive.agent.as_str();
    let reason = match cib.units[primitive.unit].shape {
        CloneKind::Bundle => "bundles are not supported",
        _ if agent == "remote" || primitive.meta.contains_key("remote-node") => {
            "remote and guest nodes are not supported"
        }
        _ if primitive.has_rules => "a value that depends on a Pacemaker rule cannot be imported",
        _ if !mapping::is_instance(&primitive.id) => "the ID is missing or invalid",
        _ if primitive.parameters.values().any(|value| value == "lrm://") => {
            "a parameter is stored with cibsecret; put its value into the CIB and import again"
        }
        CloneKind::Clone | CloneKind::Promotable
            if count(primitive, "clone-node-max").is_some_and(|count| count > 1) =>
        {
            "several instances on one node are not supported"
        }
        CloneKind::Promotable => return None,
        _ if primitive.class == "ocf" && NEED_PACEMAKER.contains(&agent) => {
            return Some(sentence!("the agent {agent} needs the tools of Pacemaker", agent).into());
        }
        _ => return None,
    };
    Some(reason.into())
}

/// DRBD with one primary has a type of its own. Other promotable resources keep their agents.
fn promotable(cib: &Cib, primitive: &Primitive, ledger: &mut Ledger) -> Result<ResourceSpec, Text> {
    if !is_mirror(cib, primitive.unit) {
        return replicated(cib, primitive, ledger);
    }
    ledger.changed(primitive.item, "requires DRBD 8.4 with the fence-peer handler /usr/libexec/ricci/fence_drbd");
    report_unused(primitive.parameters.keys().filter(|name| *name != "drbd_resource"), primitive, ledger);
    let name = get(&primitive.parameters, "drbd_resource");
    Ok(resource("drbd", attributes([("name", primitive.id.as_str()), ("resource", name)])))
}

fn replicated(cib: &Cib, primitive: &Primitive, ledger: &mut Ledger) -> Result<ResourceSpec, Text> {
    let copies = count(primitive, "clone-max").unwrap_or(cib.nodes.len());
    let primaries = match count(primitive, "promoted-max").unwrap_or(1) {
        _ if primitive.class != "ocf" => return Err("only OCF agents can be promoted".into()),
        1 => "",
        count if count >= copies.max(2) => "all",
        _ => {
            return Err("the cluster can promote either one instance or all instances, but no number in between".into());
        }
    };
    if primitive.agent == "drbd" {
        ledger.changed(primitive.item, "requires DRBD 8.4 with the fence-peer handler /usr/libexec/ricci/fence_drbd");
    } else if !TESTED_PROMOTABLE.contains(&primitive.agent.as_str()) {
        ledger.changed(
            primitive.item,
            "this agent has not been tested with the cluster's replacements for the Pacemaker tools",
        );
    }
    let provider = Some(primitive.provider.as_str()).filter(|name| !name.is_empty()).unwrap_or("heartbeat");
    let agent = format!("ocf:{provider}:{}", primitive.agent);
    let own = attributes([("name", primitive.id.as_str()), ("agent", &agent), ("primaries", primaries)]);
    Ok(with_free_parameters("replicated", own, primitive))
}

fn plain(primitive: &Primitive, ledger: &mut Ledger) -> Result<ResourceSpec, Text> {
    let name = ("name", primitive.id.as_str());
    let agent = primitive.agent.as_str();
    let unit = |unit: &str| resource("systemd", attributes([name, ("unit", unit)]));
    let spec = match primitive.class.as_str() {
        "ocf" if agent == "controld" => {
            ledger.changed(primitive.item, "dlm is now started by systemd, not by Pacemaker's resource agent");
            unit("dlm.service")
        }
        "ocf" => {
            match primitive.provider.as_str() {
                "" | "heartbeat" => {}
                _ if agent.starts_with("SAPHana") => {
                    ledger.changed(
                        primitive.item,
                        "this agent has not been tested with the cluster's replacements for the Pacemaker tools",
                    );
                }
                "pacemaker" => ledger
                    .changed(primitive.item, "do not uninstall the package that contains Pacemaker's resource agents"),
                _ => ledger.changed(primitive.item, "check that this agent does not call the tools of Pacemaker"),
            }
            return Ok(typed(primitive).unwrap_or_else(|| generic(primitive)));
        }
        "systemd" | "service" => unit(agent),
        "lsb" if agent.starts_with('/') => resource("script", attributes([name, ("file", agent)])),
        "lsb" => resource("script", attributes([name, ("file", format!("/etc/init.d/{agent}").as_str())])),
        class => return Err(sentence!("the resource class {class} is not supported", class = short(class)).into()),
    };
    report_unused(primitive.parameters.keys(), primitive, ledger);
    Ok(spec)
}

fn model(spec: &ResourceSpec) -> Resource {
    Resource {
        name: ResourceName(crate::specs::label(spec)),
        kind: spec.kind.clone(),
        attributes: spec.attributes.clone(),
        isolation: Isolation::default(),
        actions: Vec::new(),
        children: Vec::new(),
    }
}

fn generic(primitive: &Primitive) -> ResourceSpec {
    let provider = if primitive.provider == "heartbeat" { "" } else { primitive.provider.as_str() };
    let own = attributes([("name", primitive.id.as_str()), ("provider", provider), ("type", primitive.agent.as_str())]);
    with_free_parameters("ocf", own, primitive)
}

fn with_free_parameters(kind: &str, mut own: Attributes, primitive: &Primitive) -> ResourceSpec {
    for (name, value) in &primitive.parameters {
        let attribute = mapping::kind(kind).and_then(|kind| mapping::attribute_for(kind, name));
        // Old agents number their parameters, and no attribute can begin with a digit.
        let attribute =
            attribute.filter(|attribute| is_xml_name(attribute)).unwrap_or_else(|| format!("{RESKEY}{name}"));
        own.insert(attribute, value.clone());
    }
    resource(kind, own)
}

/// The resource as one of the types of cluster.conf, if the agent then gets the same parameters.
fn typed(primitive: &Primitive) -> Option<ResourceSpec> {
    let mut wanted = primitive.parameters.clone();
    let mut default = |name: &str, value: &str| {
        wanted.entry(name.to_owned()).or_insert_with(|| value.to_owned());
    };
    let kind = match primitive.agent.as_str() {
        _ if primitive.provider != "heartbeat" => return None,
        "IPaddr2" | "IPaddr" => "ip",
        _ if is_gfs2(primitive) => "clusterfs",
        agent => TYPES.iter().find(|(known, _)| *known == agent)?.1,
    };
    match kind {
        "fs" | "clusterfs" => default("force_unmount", "true"),
        "lvm" => default("activation_mode", "exclusive"),
        _ => {}
    }
    let is_local = model::agents::footprint::is_on_device(get(&wanted, "fstype"));
    let address = [get(&wanted, "ip"), get(&wanted, "cidr_netmask")].join("/");
    let composed = match kind {
        "fs" if !is_local => return None,
        "ip" => Some(("address", address.trim_end_matches('/'))),
        "apache" => Some(("config_file", get(&wanted, "configfile"))),
        _ => None,
    };
    with_parameters(kind, attributes(composed), &primitive.id, &wanted)
}

/// Completes the attributes of a resource; `None` unless its agent then gets exactly the `wanted` parameters.
fn with_parameters(kind: &str, mut own: Attributes, name: &str, wanted: &Values) -> Option<ResourceSpec> {
    let row = mapping::kind(kind)?;
    own.extend(wanted.iter().filter_map(|(name, value)| Some((mapping::attribute_for(row, name)?, value.clone()))));
    own.extend(row.attribute("name").map(|_| ("name".to_owned(), name.to_owned())));
    let spec = resource(kind, own);
    (mapping::map(&model(&spec)).ok()?.parameters == *wanted).then_some(spec)
}

/// Whether a parameter of `VirtualDomain` makes it write to the CIB.
pub(super) fn is_about_cib(parameter: &str) -> bool {
    parameter.starts_with("autoset_utilization_")
}

/// The attributes of `<vm>` for a guest of libvirt.
pub(super) fn guest(primitive: &Primitive) -> Option<Attributes> {
    if primitive.agent != "VirtualDomain" || primitive.provider != "heartbeat" {
        return None;
    }
    let mut wanted = primitive.parameters.clone();
    wanted.retain(|name, _| !is_about_cib(name));
    let own = attributes([("xmlfile", get(&wanted, "config")), ("hypervisor_uri", get(&wanted, "hypervisor"))]);
    with_parameters("vm", own, &primitive.id, &wanted).map(|spec| spec.attributes)
}

/// `defaults` are those of `<op_defaults>`.
fn actions(primitive: &Primitive, is_promotable: bool, defaults: &Values, ledger: &mut Ledger) -> Vec<Attributes> {
    let mut time = |values: &Values, name: &str| {
        let text = values.get(name).or(defaults.get(name).filter(|_| name == "timeout"))?;
        let time = seconds(text);
        if time.is_none() {
            ledger.changed(
                primitive.item,
                sentence!("{time} is not a valid time; the default applies", time = short(text)),
            );
        }
        time.filter(|time| *time > 0).map(|time| time.to_string())
    };
    let mut actions = Vec::new();
    for name in ["start", "stop", "promote", "demote", "notify", "migrate_to", "migrate_from"] {
        let own = primitive.operations.iter().rev().find(|operation| get(operation, "name") == name);
        let values = own.or(matches!(name, "start" | "stop").then_some(defaults));
        if let Some(timeout) = values.and_then(|values| time(values, "timeout")) {
            actions.push(attributes([("name", name), ("timeout", timeout.as_str())]));
        }
    }
    // Both roles have one interval, and that of the primary counts.
    let is_of_primary = |operation: &Values| matches!(get(operation, "role"), "Master" | "Promoted");
    let checks = primitive.operations.iter().filter(|it| matches!(get(it, "name"), "monitor" | "status"));
    let by_role = is_promotable && checks.clone().any(is_of_primary);
    let is_check = |operation: &&Values| match get(operation, "role") {
        _ if by_role => is_of_primary(operation),
        role => matches!(role, "" | "Started") || (is_promotable && role != "Stopped"),
    };
    let before = actions.len();
    for operation in checks.filter(is_check) {
        let Some(interval) = time(operation, "interval") else { continue };
        let timeout = time(operation, "timeout").unwrap_or_default();
        let depth = get(operation, "OCF-CHECK-LEVEL").parse::<u32>().unwrap_or(0).to_string();
        let values = [("name", "status"), ("depth", &*depth), ("interval", &*interval), ("timeout", &*timeout)];
        actions.push(attributes(values));
    }
    if actions.len() == before {
        ledger.changed(primitive.item, "Pacemaker did not monitor this resource; the new cluster checks it every 10 s");
    }
    actions
}

pub(super) fn report_unused<'n>(names: impl Iterator<Item = &'n String>, primitive: &Primitive, ledger: &mut Ledger) {
    let names: BTreeSet<&str> = names.map(String::as_str).collect();
    if !names.is_empty() {
        let names = Vec::from_iter(names.into_iter().take(10).map(short)).join(", ");
        ledger.changed(primitive.item, sentence!("no effect: {names}", names));
    }
}

/// Reports the meta attributes and options of operations that have no equivalent.
fn report_differences(primitive: &Primitive, ledger: &mut Ledger) {
    const OF_OPERATIONS: [&str; 10] = [
        "id",
        "name",
        "interval",
        "timeout",
        "role",
        "on-fail",
        "enabled",
        "description",
        "record-pending",
        "OCF-CHECK-LEVEL",
    ];
    let meta = primitive.meta.keys().filter(|name| !KNOWN_META.contains(&name.as_str()));
    let options = primitive.operations.iter().flatten();
    let options = options.filter(|(name, value)| !OF_OPERATIONS.contains(&name.as_str()) && seconds(value) != Some(0));
    report_unused(meta.chain(options.map(|(name, _)| name)), primitive, ledger);
}

//! Maps cluster.conf resource types to current agents: type and attributes → agent and parameters
//! (rhel6.md#resource-types).
//!
//! The table is in `kinds`; this module converts a resource to runner input. Used by the checks, each node's runner and
//! the console forms. It does not check whether an agent is installed.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::kinds::{AttributeMapping, Compose, KINDS, ResourceKind, Runs};
use crate::conf::services::compose::Application;
use crate::conf::services::{replicated, start_order};
use crate::conf::types::{Conf, Resource};
use crate::sentence;
use crate::sentence::Sentence;

/// The mechanism that starts, stops and monitors a resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "class", rename_all = "kebab-case")]
pub enum Runner {
    /// `/usr/lib/ocf/resource.d/PROVIDER/AGENT`, parameters in the environment.
    Ocf { provider: String, agent: String },
    /// An init script, by its absolute path; `status` is its monitor.
    Lsb { script: String },
    /// A unit, with its suffix.
    Systemd { unit: String },
    /// Nothing is run: the element only groups others (`nfsexport`).
    Builtin,
}

impl Runner {
    /// The conventional name: `ocf:heartbeat:IPaddr2`, `lsb:/etc/init.d/x`, `systemd:x.service`, `builtin`.
    pub fn name(&self) -> String {
        match self {
            Self::Ocf { provider, agent } => format!("ocf:{provider}:{agent}"),
            Self::Lsb { script } => format!("lsb:{script}"),
            Self::Systemd { unit } => format!("systemd:{unit}"),
            Self::Builtin => "builtin".to_owned(),
        }
    }
}

/// A resource, ready for its runner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MappedResource {
    pub runner: Runner,
    /// Names and values as the agent expects them, without `OCF_RESKEY_`.
    pub parameters: BTreeMap<String, String>,
}

/// Why a resource cannot be run.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{}", self.sentence())]
pub enum MappingError {
    UnknownKind { kind: String },
    NoSuccessor { kind: String, reason: &'static str },
    AttributeMissing { resource: String, attribute: &'static str },
    AttributeInvalid { resource: String, attribute: &'static str, value: String, reason: &'static str },
}

impl MappingError {
    /// The message, as data.
    pub fn sentence(&self) -> Sentence {
        match self {
            Self::UnknownKind { kind } => sentence!("unknown resource type <{kind}>", kind),
            Self::NoSuccessor { kind, reason } => sentence!("<{kind}> is no longer supported: {reason}", kind, reason),
            Self::AttributeMissing { resource, attribute } => {
                sentence!("{resource} has no {attribute} attribute", resource, attribute)
            }
            Self::AttributeInvalid { resource, attribute, value, reason } => sentence!(
                "{attribute}=\"{value}\" of {resource} is not valid: {reason}",
                attribute,
                value,
                resource,
                reason
            ),
        }
    }
}

/// Timeouts and interval of a resource whose agent's metadata is not known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DefaultTimes {
    pub start_timeout_ms: u64,
    pub stop_timeout_ms: u64,
    pub monitor_timeout_ms: u64,
    pub monitor_interval_ms: u64,
}

/// The values that OCF agents most commonly recommend.
pub const DEFAULT_TIMES: DefaultTimes = DefaultTimes {
    start_timeout_ms: 20_000,
    stop_timeout_ms: 20_000,
    monitor_timeout_ms: 20_000,
    monitor_interval_ms: 10_000,
};

const SELF_FENCE: &str = "self_fence";

/// virsh options that pause a guest if its migration takes more than a second. The agent always migrates live, but a
/// paused guest dirties no memory, so even a busy guest finishes migrating, which is the purpose of `migrate="pause"`.
const PAUSE_GUEST: &str = "--timeout 1 --timeout-suspend";

/// Prefix for an `<ocf>` parameter whose name clashes with an attribute of the element itself (`name`, `type`, `ref`,
/// …): `OCF_RESKEY_name="x"`, as the agent sees it.
pub const RESKEY: &str = "OCF_RESKEY_";

/// The attribute that sets `OCF_RESOURCE_INSTANCE`.
pub const INSTANCE: &str = "__instance";

/// Whether a text can be an instance. Agents build file names from it.
pub fn is_instance(text: &str) -> bool {
    is_file_name(text) && (1..=200).contains(&text.len())
}

/// The name that the agent sees, if cluster.conf sets one.
pub fn instance(resource: &Resource) -> Option<&str> {
    value(resource, INSTANCE).filter(|text| is_instance(text))
}

/// Looks up a resource type; `None` if it is unknown.
pub fn kind(name: &str) -> Option<&'static ResourceKind> {
    KINDS.iter().find(|kind| kind.name == name)
}

/// All types, in the order in which a form offers them.
pub fn kinds() -> &'static [ResourceKind] {
    KINDS
}

/// The agent parameter that an attribute maps to; `None` if it maps to several or none.
pub fn parameter_of<'n>(kind: &ResourceKind, attribute: &'n str) -> Option<&'n str> {
    match kind.attribute(attribute).map(|row| row.becomes) {
        Some(AttributeMapping::Parameter(parameter) | AttributeMapping::Truth(parameter)) => Some(parameter),
        Some(
            AttributeMapping::OptionOf { .. }
            | AttributeMapping::Composed
            | AttributeMapping::Known
            | AttributeMapping::Ignored(_),
        ) => None,
        None => kind.free_attributes.then(|| attribute.strip_prefix(RESKEY).unwrap_or(attribute)),
    }
}

/// The attribute that sets an agent parameter; `None` if the type has no such attribute.
pub fn attribute_for(kind: &ResourceKind, parameter: &str) -> Option<String> {
    if kind.free_attributes {
        let taken = kind.attribute(parameter).is_some() || parameter == "ref" || parameter.starts_with("__");
        return Some(if taken { format!("{RESKEY}{parameter}") } else { parameter.to_owned() });
    }
    let row = kind.attributes.iter().find(|row| parameter_of(kind, row.name) == Some(parameter));
    row.map(|row| row.name.to_owned())
}

/// The value that names a resource of this type: its primary attribute, or the fallback attribute.
pub fn primary_value<'a>(kind_name: &str, attribute: impl Fn(&str) -> Option<&'a str>) -> Option<&'a str> {
    let (primary, instead) = kind(kind_name).map_or(("name", None), |kind| (kind.primary, kind.primary_instead));
    attribute(primary).or_else(|| instead.and_then(&attribute)).filter(|value| !value.is_empty())
}

/// Whether a resource attribute is true in cluster.conf: a non-zero number or a keyword such as `yes`.
pub fn is_true(value: &str) -> bool {
    let value = value.trim();
    matches!(value.to_ascii_lowercase().as_str(), "yes" | "y" | "true" | "on")
        || value.parse::<i64>().is_ok_and(|number| number != 0)
}

/// The attribute that holds a relative mount point, which would depend on the daemon's working directory.
pub fn relative_mount_point<'v>(
    kind: &str,
    value: impl Fn(&str) -> Option<&'v str>,
) -> Option<(&'static str, &'v str)> {
    let attribute = match (kind, value("type")) {
        ("ocf", Some("Filesystem")) => "directory",
        ("ocf", _) => return None,
        _ => "mountpoint",
    };
    let path = value(attribute).map(str::trim).filter(|path| !path.is_empty() && !path.starts_with('/'))?;
    Some((attribute, path))
}

/// Whether the node must reboot if this resource fails to stop (`self_fence`, rhel6.md#resource-types).
pub fn self_fences(resource: &Resource) -> bool {
    let known = kind(&resource.kind).and_then(|kind| kind.attribute(SELF_FENCE)).is_some();
    known && value(resource, SELF_FENCE).is_some_and(is_true)
}

/// The address whose link must carry traffic for the resource to count as running (`monitor_link`, on unless switched
/// off).
pub fn monitored_link(resource: &Resource) -> Option<IpAddr> {
    let wanted = resource.kind == "ip" && value(resource, "monitor_link").is_none_or(is_true);
    split_address(value(resource, "address").filter(|_| wanted)?).ok()?.0.parse().ok()
}

/// The addresses that clients use to reach the services.
pub fn service_addresses(conf: &Conf) -> Vec<IpAddr> {
    conf.services
        .iter()
        .flat_map(start_order::start_order)
        .filter(|resource| resource.kind == "ip")
        .filter_map(|resource| split_address(value(resource, "address")?).ok()?.0.parse().ok())
        .collect()
}

/// Packaged agents that call Pacemaker's tools although they are not promoted.
const CALL_CRM_TOOLS: [&str; 10] = [
    "HealthCPU",
    "HealthIOWait",
    "HealthSMART",
    "SAPHanaFilesystem",
    "SAPHanaTopology",
    "SAPInstance",
    "SysInfo",
    "attribute",
    "ethmonitor",
    "ifspeed",
];

/// Whether the agent gets the stand-ins for Pacemaker's tools.
pub fn uses_crm_tools(resource: &Resource) -> bool {
    match resource.kind.as_str() {
        "ocf" => value(resource, "type").is_some_and(|agent| CALL_CRM_TOOLS.contains(&agent)),
        kind => kind == replicated::ELEMENT,
    }
}

/// The RHEL 6 default, where libvirt looked up the guest by name.
const XEN_FOLDER: &str = "/etc/xen";

fn libvirt_file(name: &str) -> String {
    format!("/etc/libvirt/qemu/{name}.xml")
}

/// Candidate paths for a guest's definition if cluster.conf names only folders; the first file that exists is used
/// (rhel6.md#resource-types).
pub fn definition_files(resource: &Resource) -> Vec<String> {
    let is_named = resource.kind != "vm" || value(resource, "xmlfile").is_some();
    let (Some(name), Some(path)) = (value(resource, "name").filter(|_| !is_named), value(resource, "path")) else {
        return Vec::new();
    };
    if path.trim_end_matches('/') == XEN_FOLDER {
        return vec![libvirt_file(name), format!("{XEN_FOLDER}/{name}.xml")];
    }
    let folders = path.split(':').map(|folder| folder.trim_end_matches('/')).filter(|folder| !folder.is_empty());
    let files = folders.flat_map(|folder| [format!("{folder}/{name}"), format!("{folder}/{name}.xml")]);
    files.chain([libvirt_file(name)]).collect()
}

/// Converts a resource to runner input.
pub fn map(resource: &Resource) -> Result<MappedResource, MappingError> {
    let kind = kind(&resource.kind).ok_or_else(|| MappingError::UnknownKind { kind: resource.kind.clone() })?;
    for attribute in kind.attributes.iter().filter(|attribute| attribute.required) {
        if value(resource, attribute.name).is_none() {
            return Err(missing(resource, attribute.name));
        }
    }
    let runner = runner(kind, resource)?;
    let mut parameters: BTreeMap<String, String> =
        kind.fixed.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    for (name, text) in &resource.attributes {
        if text.is_empty() || name == INSTANCE || name == replicated::COPY_MARK {
            continue;
        }
        match kind.attribute(name).map(|attribute| attribute.becomes) {
            Some(AttributeMapping::Parameter(parameter)) => {
                parameters.insert(parameter.to_owned(), text.clone());
            }
            Some(AttributeMapping::Truth(parameter)) => {
                parameters.insert(parameter.to_owned(), is_true(text).to_string());
            }
            Some(AttributeMapping::OptionOf { parameter, prefix }) => {
                let options = parameters.entry(parameter.to_owned()).or_default();
                let space = if options.is_empty() { "" } else { " " };
                *options = format!("{options}{space}{prefix}{text}");
            }
            Some(AttributeMapping::Composed | AttributeMapping::Known | AttributeMapping::Ignored(_)) => {}
            None if kind.free_attributes => {
                parameters.insert(name.strip_prefix(RESKEY).unwrap_or(name).to_owned(), text.clone());
            }
            None => {}
        }
    }
    for compose in kind.compose {
        compose_parameter(*compose, resource, &mut parameters)?;
    }
    Ok(MappedResource { runner, parameters })
}

fn value<'a>(resource: &'a Resource, attribute: &str) -> Option<&'a str> {
    resource.attributes.get(attribute).map(String::as_str).filter(|value| !value.is_empty())
}

fn missing(resource: &Resource, attribute: &'static str) -> MappingError {
    MappingError::AttributeMissing { resource: resource.name.0.clone(), attribute }
}

fn invalid(resource: &Resource, attribute: &'static str, reason: &'static str) -> MappingError {
    let value = value(resource, attribute).unwrap_or_default().to_owned();
    MappingError::AttributeInvalid { resource: resource.name.0.clone(), attribute, value, reason }
}

fn runner(kind: &ResourceKind, resource: &Resource) -> Result<Runner, MappingError> {
    match kind.runs {
        Runs::Ocf { provider, agent } => Ok(Runner::Ocf { provider: provider.to_owned(), agent: agent.to_owned() }),
        Runs::OcfByAttributes => {
            let agent = value(resource, "type").ok_or_else(|| missing(resource, "type"))?;
            let provider = value(resource, "provider").unwrap_or("heartbeat");
            if !is_file_name(agent) {
                return Err(invalid(resource, "type", "agent names cannot contain \"/\" or whitespace"));
            }
            if !is_file_name(provider) {
                return Err(invalid(resource, "provider", "provider names cannot contain \"/\" or whitespace"));
            }
            Ok(Runner::Ocf { provider: provider.to_owned(), agent: agent.to_owned() })
        }
        Runs::OcfByName => {
            let name = value(resource, "agent").ok_or_else(|| missing(resource, "agent"))?;
            let (provider, agent) = split_agent(name)
                .ok_or_else(|| invalid(resource, "agent", "enter the full name, for example ocf:heartbeat:pgsql"))?;
            Ok(Runner::Ocf { provider: provider.to_owned(), agent: agent.to_owned() })
        }
        Runs::LsbByFile => {
            let script = value(resource, "file").ok_or_else(|| missing(resource, "file"))?;
            if !script.starts_with('/') {
                return Err(invalid(resource, "file", "enter the full path, for example /etc/init.d/httpd"));
            }
            Ok(Runner::Lsb { script: script.to_owned() })
        }
        Runs::SystemdByUnit => {
            let unit = value(resource, "unit").ok_or_else(|| missing(resource, "unit"))?;
            if !is_file_name(unit) {
                return Err(invalid(resource, "unit", "unit names cannot contain \"/\" or whitespace"));
            }
            Ok(Runner::Systemd { unit: unit_name(unit) })
        }
        Runs::Systemd { unit } => Ok(Runner::Systemd { unit: unit.to_owned() }),
        Runs::Grouping => Ok(Runner::Builtin),
        Runs::Not { reason } => Err(MappingError::NoSuccessor { kind: kind.name.to_owned(), reason }),
    }
}

/// Provider and type of `ocf:heartbeat:pgsql`. As with `pcs`, the beginning can be left out.
pub fn split_agent(name: &str) -> Option<(&str, &str)> {
    let name = name.trim();
    let name = name.strip_prefix("ocf:").unwrap_or(name).trim_start_matches(':');
    let (provider, agent) = name.split_once(':').unwrap_or(("heartbeat", name));
    let is_valid = |part: &str| !part.is_empty() && !part.contains(':') && is_file_name(part);
    (is_valid(provider) && is_valid(agent)).then_some((provider, agent))
}

/// Names become part of a path, so they must not be able to escape the agent directory.
fn is_file_name(text: &str) -> bool {
    !text.starts_with(['.', '-']) && !text.contains('/') && !text.chars().any(|c| c.is_whitespace() || c.is_control())
}

/// With its suffix.
pub fn unit_name(unit: &str) -> String {
    const SUFFIXES: [&str; 6] = [".service", ".socket", ".mount", ".timer", ".target", ".path"];
    if SUFFIXES.iter().any(|suffix| unit.ends_with(suffix)) { unit.to_owned() } else { format!("{unit}.service") }
}

fn compose_parameter(
    compose: Compose,
    resource: &Resource,
    parameters: &mut BTreeMap<String, String>,
) -> Result<(), MappingError> {
    let mut put = |name: &str, text: String| {
        parameters.insert(name.to_owned(), text);
    };
    match compose {
        Compose::AddressAndPrefix => {
            let address = value(resource, "address").ok_or_else(|| missing(resource, "address"))?;
            let (address, prefix) = split_address(address).map_err(|reason| invalid(resource, "address", reason))?;
            put("ip", address.to_owned());
            if address.contains(':') {
                // Otherwise the node connects to its peers from the floating IP, which their firewalls do not expect.
                // With `preferred_lft=0` instead, networkd would treat it as dynamic, and always remove it.
                put("lvs_ipv6_addrlabel", "true".to_owned());
            }
            if let Some(prefix) = prefix {
                put("cidr_netmask", prefix.to_string());
            }
        }
        Compose::FsckIfForced => {
            if value(resource, "force_fsck").is_some_and(is_true) {
                put("run_fsck", "force".to_owned());
            }
        }
        Compose::RemoteExport => {
            let host = value(resource, "host").ok_or_else(|| missing(resource, "host"))?;
            let export = value(resource, "export").ok_or_else(|| missing(resource, "export"))?;
            let fstype = value(resource, "fstype").unwrap_or("nfs");
            let share = matches!(fstype, "cifs" | "smbfs");
            put(
                "device",
                if share { format!("//{host}/{}", export.trim_start_matches('/')) } else { format!("{host}:{export}") },
            );
            put("fstype", fstype.to_owned());
        }
        Compose::ConfigBelowServerRoot => compose_apache_config(resource, put),
        Compose::PostgresOptions => compose_postgres_options(resource, put),
        Compose::SharedNfsState => {
            if let Some(path) = value(resource, "path") {
                let below = value(resource, "nfspath").unwrap_or(".clumanager/nfs");
                put("nfs_shared_infodir", format!("{}/{below}", path.trim_end_matches('/')));
            }
        }
        Compose::ExportId => {
            let id = match (value(resource, "fsid"), value(resource, "path")) {
                (Some(fsid), _) => fsid.to_owned(),
                (None, path) => export_id(path.unwrap_or_default()).to_string(),
            };
            put("fsid", id);
        }
        Compose::DomainFile => {
            let name = value(resource, "name").ok_or_else(|| missing(resource, "name"))?;
            let file = match (value(resource, "xmlfile"), value(resource, "path")) {
                (Some(file), _) => file.to_owned(),
                (None, Some(path)) if path.trim_end_matches('/') != XEN_FOLDER => {
                    let folder = path.split([':', ',']).next().unwrap_or(path).trim_end_matches('/');
                    format!("{folder}/{name}.xml")
                }
                (None, _) => libvirt_file(name),
            };
            put("config", file);
            let given = value(resource, "hypervisor_uri").filter(|uri| *uri != "auto");
            let meant = || match value(resource, "hypervisor") {
                Some("xen") => Some("xen:///system"),
                Some("qemu" | "kvm") => Some("qemu:///system"),
                _ => None,
            };
            if let Some(uri) = given.or_else(meant) {
                put("hypervisor", uri.to_owned());
            }
        }
        Compose::PausedMigration => {
            if value(resource, "migrate") == Some("pause") {
                let options =
                    value(resource, "migrate_options").map(|options| format!("{options} ")).unwrap_or_default();
                put("migrate_options", format!("{options}{PAUSE_GUEST}"));
            }
        }
        Compose::CheckedApplication => {
            let application = Application::read(|name| value(resource, name).map(str::to_owned));
            application.map_err(|(attribute, reason)| invalid(resource, attribute, reason))?;
        }
        Compose::NameAs(parameter) => {
            let name =
                primary_value(&resource.kind, |key| value(resource, key)).ok_or_else(|| missing(resource, "name"))?;
            put(parameter, name.to_owned());
        }
    }
    Ok(())
}

/// If neither is set, the agent uses the distribution's default configuration path.
fn compose_apache_config(resource: &Resource, mut put: impl FnMut(&str, String)) {
    let root = value(resource, "server_root");
    let file = value(resource, "config_file");
    if root.is_none() && file.is_none() {
        return;
    }
    let file = file.unwrap_or("conf/httpd.conf");
    let root = root.unwrap_or("/etc/httpd").trim_end_matches('/');
    put("configfile", if file.starts_with('/') { file.to_owned() } else { format!("{root}/{file}") });
}

fn compose_postgres_options(resource: &Resource, mut put: impl FnMut(&str, String)) {
    let options = value(resource, "postmaster_options").unwrap_or("-D /var/lib/pgsql/data");
    let mut rest = Vec::new();
    let mut words = options.split_whitespace();
    while let Some(word) = words.next() {
        match word.strip_prefix("-D") {
            Some("") => {
                if let Some(folder) = words.next() {
                    put("pgdata", folder.to_owned());
                }
            }
            Some(folder) => put("pgdata", folder.to_owned()),
            None => rest.push(word),
        }
    }
    if !rest.is_empty() {
        put("start_opt", rest.join(" "));
    }
}

/// Address and prefix of `10.0.0.1/24`, `10.0.0.1`, `fd00::1/64`.
pub fn split_address(text: &str) -> Result<(&str, Option<u8>), &'static str> {
    let (address, prefix) = match text.split_once('/') {
        Some((address, prefix)) => (address, Some(prefix)),
        None => (text, None),
    };
    let parsed: IpAddr = address.parse().map_err(|_| "enter an IPv4 or IPv6 address")?;
    let longest = if parsed.is_ipv4() { 32 } else { 128 };
    let prefix = match prefix {
        None => None,
        Some(prefix) => Some(
            prefix
                .parse::<u8>()
                .ok()
                .filter(|bits| *bits <= longest)
                .ok_or("enter the prefix length after \"/\", for example 24")?,
        ),
    };
    Ok((address, prefix))
}

/// A default file system ID for an export. It must be the same on every node, because clients keep it across a
/// failover.
fn export_id(path: &str) -> u32 {
    let hash = path.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    (hash & 0x7fff_ffff) | 1
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use crate::conf::types::Isolation;
    use crate::ids::ResourceName;

    fn resource(kind: &str, attributes: &[(&str, &str)]) -> Resource {
        let attributes: BTreeMap<String, String> =
            attributes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let primary = primary_value(kind, |key| attributes.get(key).map(String::as_str)).unwrap_or("?").to_owned();
        Resource {
            name: ResourceName(format!("{kind}:{primary}")),
            kind: kind.to_owned(),
            attributes,
            isolation: Isolation::default(),
            actions: Vec::new(),
            children: Vec::new(),
        }
    }

    fn told(kind: &str, attributes: &[(&str, &str)]) -> String {
        match map(&resource(kind, attributes)) {
            Ok(mapped) => {
                let parameters: Vec<_> =
                    mapped.parameters.iter().map(|(name, value)| format!(" {name}={value}")).collect();
                format!("{}{}", mapped.runner.name(), parameters.concat())
            }
            Err(error) => format!("refused: {error}"),
        }
    }

    #[test]
    fn each_type_becomes_the_agent_of_today_with_its_parameters() {
        let samples: &[(&str, &[(&str, &str)])] = &[
            ("ip", &[("address", "10.0.0.1/24"), ("monitor_link", "1"), ("sleeptime", "10")]),
            ("ip", &[("address", "fd00::1"), ("prefer_interface", "eth1")]),
            (
                "fs",
                &[
                    ("name", "data"),
                    ("mountpoint", "/srv"),
                    ("device", "/dev/vg/data"),
                    ("fstype", "ext4"),
                    ("options", "noatime"),
                    ("force_unmount", "1"),
                    ("force_fsck", "1"),
                ],
            ),
            ("fs", &[("name", "d"), ("mountpoint", "/srv"), ("device", "LABEL=d")]),
            ("clusterfs", &[("name", "g"), ("mountpoint", "/gfs"), ("device", "/dev/vg/g"), ("fstype", "gfs2")]),
            (
                "netfs",
                &[("name", "n"), ("mountpoint", "/mnt"), ("host", "filer"), ("export", "/vol/a"), ("fstype", "nfs4")],
            ),
            (
                "netfs",
                &[
                    ("name", "n"),
                    ("mountpoint", "/mnt"),
                    ("host", "filer"),
                    ("export", "share"),
                    ("fstype", "cifs"),
                    ("force_unmount", "yes"),
                ],
            ),
            ("bind-mount", &[("name", "b"), ("mountpoint", "/mnt"), ("source", "/srv/b")]),
            ("lvm", &[("name", "l"), ("vg_name", "vg"), ("lv_name", "lv")]),
            ("script", &[("name", "httpd"), ("file", "/etc/init.d/httpd"), ("service_name", "web")]),
            ("systemd", &[("unit", "nginx")]),
            (
                "apache",
                &[
                    ("name", "a"),
                    ("server_root", "/etc/apache2"),
                    ("config_file", "apache2.conf"),
                    ("httpd_options", "-DX"),
                ],
            ),
            ("apache", &[("name", "a"), ("config_file", "/srv/httpd.conf")]),
            ("apache", &[("name", "a")]),
            ("ocf", &[("name", "p"), ("type", "Dummy"), ("state", "/run/d"), ("provider", "pacemaker")]),
            (
                "mysql",
                &[
                    ("name", "m"),
                    ("config_file", "/etc/my.cnf"),
                    ("listen_address", "10.0.0.1"),
                    ("mysqld_options", "--x"),
                ],
            ),
            ("postgres-8", &[("name", "p"), ("postmaster_options", "-D /srv/pg -c a=b")]),
            ("nfsserver", &[("name", "n"), ("path", "/srv/")]),
            ("nfsexport", &[("name", "e")]),
            ("nfsclient", &[("name", "c"), ("target", "10.0.0.0/24"), ("path", "/srv"), ("options", "rw")]),
            ("vm", &[("name", "guest"), ("path", "/etc/xen:/srv"), ("hypervisor_uri", "auto")]),
            ("vm", &[("name", "guest"), ("hypervisor", "xen"), ("hypervisor_uri", "auto")]),
            ("vm", &[("name", "guest"), ("hypervisor", "xen"), ("hypervisor_uri", "qemu:///system")]),
            ("vm", &[("name", "guest"), ("migrate", "pause")]),
            ("vm", &[("name", "guest"), ("migrate", "pause"), ("migrate_options", "--tunnelled")]),
            ("vm", &[("name", "guest"), ("migrate", "live"), ("migrate_options", "--tunnelled")]),
            ("named", &[("name", "n"), ("config_file", "/etc/named.conf")]),
            ("openldap", &[("name", "o"), ("url_list", "ldap:///")]),
            ("samba", &[("name", "s")]),
            ("tomcat-6", &[("name", "t"), ("java_home", "/jdk")]),
            ("oracledb", &[("name", "ORCL"), ("user", "oracle"), ("home", "/u01")]),
            ("SAPInstance", &[("InstanceName", "PRD_D00_x")]),
        ];
        let lines: Vec<_> =
            samples.iter().map(|(kind, attributes)| format!("{kind}: {}", told(kind, attributes))).collect();
        expect![[r#"
            ip: ocf:heartbeat:IPaddr2 cidr_netmask=24 ip=10.0.0.1
            ip: ocf:heartbeat:IPaddr2 ip=fd00::1 lvs_ipv6_addrlabel=true nic=eth1
            fs: ocf:heartbeat:Filesystem device=/dev/vg/data directory=/srv force_unmount=true fstype=ext4 options=noatime run_fsck=force
            fs: ocf:heartbeat:Filesystem device=LABEL=d directory=/srv force_unmount=false
            clusterfs: ocf:ricci:Filesystem device=/dev/vg/g directory=/gfs force_unmount=false fstype=gfs2
            netfs: ocf:heartbeat:Filesystem device=filer:/vol/a directory=/mnt force_unmount=false fstype=nfs4
            netfs: ocf:heartbeat:Filesystem device=//filer/share directory=/mnt force_unmount=true fstype=cifs
            bind-mount: ocf:heartbeat:Filesystem device=/srv/b directory=/mnt force_unmount=false fstype=none options=bind
            lvm: ocf:heartbeat:LVM-activate activation_mode=exclusive lvname=lv vg_access_mode=tagging vgname=vg
            script: lsb:/etc/init.d/httpd
            systemd: systemd:nginx.service
            apache: ocf:heartbeat:apache configfile=/etc/apache2/apache2.conf options=-DX
            apache: ocf:heartbeat:apache configfile=/srv/httpd.conf
            apache: ocf:heartbeat:apache
            ocf: ocf:pacemaker:Dummy state=/run/d
            mysql: ocf:heartbeat:mysql additional_parameters=--bind-address=10.0.0.1 --x config=/etc/my.cnf
            postgres-8: ocf:heartbeat:pgsql pgdata=/srv/pg start_opt=-c a=b
            nfsserver: ocf:ricci:nfsserver nfs_shared_infodir=/srv/.clumanager/nfs
            nfsexport: builtin
            nfsclient: ocf:heartbeat:exportfs clientspec=10.0.0.0/24 directory=/srv fsid=1968629867 options=rw
            vm: ocf:heartbeat:VirtualDomain config=/etc/xen/guest.xml
            vm: ocf:heartbeat:VirtualDomain config=/etc/libvirt/qemu/guest.xml hypervisor=xen:///system
            vm: ocf:heartbeat:VirtualDomain config=/etc/libvirt/qemu/guest.xml hypervisor=qemu:///system
            vm: ocf:heartbeat:VirtualDomain config=/etc/libvirt/qemu/guest.xml migrate_options=--timeout 1 --timeout-suspend
            vm: ocf:heartbeat:VirtualDomain config=/etc/libvirt/qemu/guest.xml migrate_options=--tunnelled --timeout 1 --timeout-suspend
            vm: ocf:heartbeat:VirtualDomain config=/etc/libvirt/qemu/guest.xml migrate_options=--tunnelled
            named: ocf:heartbeat:named named_config=/etc/named.conf
            openldap: ocf:heartbeat:slapd services=ldap:///
            samba: systemd:smb.service
            tomcat-6: ocf:heartbeat:tomcat catalina_home=/usr/share/tomcat java_home=/jdk tomcat_name=t
            oracledb: ocf:heartbeat:oracle home=/u01 sid=ORCL user=oracle
            SAPInstance: ocf:heartbeat:SAPInstance InstanceName=PRD_D00_x"#]].assert_eq(&lines.join("\n"));
    }

    #[test]
    fn the_definition_of_a_guest_is_looked_for_where_vm_sh_did() {
        let files = |attributes: &[(&str, &str)]| definition_files(&resource("vm", attributes)).join(" ");
        assert_eq!(files(&[("name", "g"), ("path", "/a:/b/")]), "/a/g /a/g.xml /b/g /b/g.xml /etc/libvirt/qemu/g.xml");
        assert_eq!(files(&[("name", "g"), ("path", "/etc/xen")]), "/etc/libvirt/qemu/g.xml /etc/xen/g.xml");
        assert_eq!(files(&[("name", "g"), ("path", "/a"), ("xmlfile", "/x")]), "");
        assert_eq!(files(&[("name", "g")]), "");
    }

    #[test]
    fn what_cannot_be_run_is_refused_with_the_attribute() {
        let samples: &[(&str, &[(&str, &str)])] = &[
            ("condor", &[("name", "c")]),
            ("oradg", &[("name", "d")]),
            ("fs", &[("name", "d"), ("device", "/dev/sda1")]),
            ("ip", &[("address", "10.0.0.300/24")]),
            ("ip", &[("address", "10.0.0.1/eth0")]),
            ("script", &[("name", "s"), ("file", "httpd")]),
            ("ocf", &[("name", "p"), ("type", "../../../bin/sh")]),
            ("ocf", &[("name", "p"), ("type", "Dummy"), ("provider", "a/b")]),
            ("systemd", &[("unit", "../x")]),
        ];
        let lines: Vec<_> = samples.iter().map(|(kind, attributes)| told(kind, attributes)).collect();
        expect![[r#"
            refused: unknown resource type <condor>
            refused: <oradg> is no longer supported: Data Guard manages failover with its own broker; use orainstance for a single database
            refused: fs:d has no mountpoint attribute
            refused: address="10.0.0.300/24" of ip:10.0.0.300/24 is not valid: enter an IPv4 or IPv6 address
            refused: address="10.0.0.1/eth0" of ip:10.0.0.1/eth0 is not valid: enter the prefix length after "/", for example 24
            refused: file="httpd" of script:s is not valid: enter the full path, for example /etc/init.d/httpd
            refused: type="../../../bin/sh" of ocf:p is not valid: agent names cannot contain "/" or whitespace
            refused: provider="a/b" of ocf:p is not valid: provider names cannot contain "/" or whitespace
            refused: unit="../x" of systemd:../x is not valid: unit names cannot contain "/" or whitespace"#]].assert_eq(&lines.join("\n"));
    }

    #[test]
    fn an_agents_parameter_may_have_the_name_of_an_attribute_of_the_element() {
        let docker = [("name", "web"), ("type", "docker"), ("image", "nginx"), ("OCF_RESKEY_name", "web-1")];
        assert_eq!(told("ocf", &docker), "ocf:heartbeat:docker image=nginx name=web-1");
        let ocf = kind("ocf").unwrap();
        for (parameter, attribute) in [("name", "OCF_RESKEY_name"), ("type", "OCF_RESKEY_type"), ("image", "image")] {
            assert_eq!(attribute_for(ocf, parameter).as_deref(), Some(attribute));
            assert_eq!(parameter_of(ocf, attribute), Some(parameter));
        }
        assert_eq!(parameter_of(ocf, "name"), None, "it names the resource");
    }

    #[test]
    fn the_table_is_read_from_both_sides() {
        let fs = kind("fs").unwrap();
        assert_eq!(parameter_of(fs, "mountpoint"), Some("directory"));
        assert_eq!(attribute_for(fs, "directory").as_deref(), Some("mountpoint"));
        assert_eq!(attribute_for(fs, "run_fsck"), None, "made of several attributes");
        assert_eq!(parameter_of(fs, "anything"), None);
    }

    #[test]
    fn the_table_names_each_type_and_attribute_once() {
        for (index, kind) in KINDS.iter().enumerate() {
            assert!(!KINDS[..index].iter().any(|other| other.name == kind.name), "{} stands twice", kind.name);
            for (index, attribute) in kind.attributes.iter().enumerate() {
                let twice = kind.attributes[..index].iter().any(|other| other.name == attribute.name);
                assert!(!twice, "{} of {} stands twice", attribute.name, kind.name);
            }
        }
    }
}

//! Converts `haresources` scripts: those shipped with Heartbeat map to resource types, and all others are init scripts
//! that map to systemd units. Pure table lookups; `groups` assembles the resources.

use std::collections::BTreeMap;

use super::dropped::{report_dropped, report_dropped_parameters};
use super::haresources::{OCF, Resource};
use super::links::{Link, check_address};
use super::{address, director};
use crate::report::{Question, Report, SourceLocation, short};
use model::agents::mapping;
use model::conf::edit::{Attributes, ResourceSpec};
use model::sentence;
use model::sentence::Sentence;

/// The context for converting a resource.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConversionContext<'a> {
    /// Names of the scripts in `resource.d`; they take precedence over init scripts.
    pub(super) own_scripts: &'a [String],
    /// The scripts that are not executable.
    pub(super) idle_scripts: &'a [String],
    pub(super) links: &'a [Link],
    /// Files of ldirectord by name.
    pub(super) directors: &'a BTreeMap<String, String>,
}

/// The result of converting a resource.
pub(super) enum Translation {
    Resource(ResourceSpec),
    /// The service works without it.
    Needless(&'static str),
    /// The service does not work until an administrator replaces the resource.
    Missing(Sentence),
}

enum Successor {
    Address,
    /// Arguments become these attributes in order; the first `required` are mandatory.
    Kind {
        kind: &'static str,
        arguments: &'static [&'static str],
        required: usize,
        fixed: &'static [(&'static str, &'static str)],
    },
    Needless(&'static str),
    Missing(&'static str),
}

const fn agent(
    fixed: &'static [(&'static str, &'static str)],
    required: usize,
    arguments: &'static [&'static str],
) -> Successor {
    Successor::Kind { kind: "ocf", arguments, required, fixed }
}

const HARDWARE: &str = "this hardware is no longer supported";
const ALERTS: &str = "alerts of this kind are no longer supported";

/// The scripts that Heartbeat and DRBD put into `resource.d`.
const SHIPPED: &[(&str, Successor)] = &[
    ("IPaddr", Successor::Address),
    ("IPaddr2", Successor::Address),
    ("IPv6addr", Successor::Address),
    ("IPsrcaddr", agent(&[("type", "IPsrcaddr")], 1, &["ipaddress"])),
    ("SendArp", Successor::Needless("IP address resources send their own ARP announcements")),
    (
        "Filesystem",
        Successor::Kind {
            kind: "fs",
            arguments: &["device", "mountpoint", "fstype", "options"],
            required: 2,
            fixed: &[("force_unmount", "1"), ("self_fence", "1")],
        },
    ),
    (
        "LVM",
        Successor::Kind {
            kind: "lvm",
            arguments: &["vg_name"],
            required: 1,
            fixed: &[("vg_access_mode", "system_id")],
        },
    ),
    ("Raid1", Successor::Missing("software RAID needs a resource of type ocf with the agent mdraid")),
    ("LinuxSCSI", Successor::Missing(HARDWARE)),
    ("ICP", Successor::Missing(HARDWARE)),
    ("ServeRAID", Successor::Missing(HARDWARE)),
    ("drbddisk", Successor::Kind { kind: "drbd", arguments: &["resource"], required: 1, fixed: &[] }),
    ("drbdupper", Successor::Missing("stacked DRBD resources are not supported")),
    ("apache", Successor::Kind { kind: "apache", arguments: &["config_file"], required: 0, fixed: &[] }),
    ("db2", Successor::Kind { kind: "db2", arguments: &["instance"], required: 1, fixed: &[] }),
    ("ids", agent(&[("type", "ids")], 0, &["informixdir", "informixserver", "onconfig"])),
    ("WAS", Successor::Missing("WebSphere needs a resource of type ocf with the agent WAS")),
    ("MailTo", agent(&[("type", "MailTo")], 1, &["email", "subject"])),
    ("WinPopup", Successor::Needless(ALERTS)),
    ("AudibleAlarm", Successor::Needless(ALERTS)),
    ("portblock", agent(&[("type", "portblock")], 3, &["protocol", "portno", "action"])),
    ("Xinetd", agent(&[("type", "Xinetd")], 1, &["service"])),
    ("Delay", agent(&[("type", "Delay")], 0, &["startdelay", "stopdelay"])),
    ("OCF", Successor::Missing("add a resource of type ocf with the parameters from /etc/ha.d/conf/OCF")),
    ("ldirectord", agent(&[("type", "ldirectord")], 0, &["configfile"])),
    (
        "LVSSyncDaemonSwap",
        Successor::Needless("the load balancer resource synchronizes its connection table between the nodes by itself"),
    ),
    ("hto-mapfuncs", Successor::Needless("it is a library and not a resource")),
];

/// Init scripts whose units have different names on Debian.
const UNITS: &[(&str, &str)] = &[
    ("httpd", "apache2"),
    ("mysqld", "mariadb"),
    ("mysql", "mariadb"),
    ("smb", "smbd"),
    ("nmb", "nmbd"),
    ("nfs", "nfs-server"),
    ("nfs-kernel-server", "nfs-server"),
    ("portmap", "rpcbind"),
    ("crond", "cron"),
    ("syslog", "rsyslog"),
    ("nfslock", "rpc-statd"),
    ("nfs-common", "rpc-statd"),
    ("mysql.server", "mariadb"),
    ("ldap", "slapd"),
    ("samba", "smbd"),
    ("dhcpd", "isc-dhcp-server"),
];

/// Items for the administrator to review, by script.
const QUESTIONS: &[(&str, &str, &str)] = &[
    (
        "LVM",
        "LVM: is system_id_source = \"uname\" set in lvm.conf on every node?",
        "the volume group is activated with vg_access_mode=\"system_id\", which fails without this setting",
    ),
    (
        "drbddisk",
        "drbddisk: does the DRBD configuration contain the fencing settings that the manual describes under \
             Storage?",
        "the DRBD resource is imported, but fails to start without the fencing settings",
    ),
    (
        "ldirectord",
        "ldirectord: is the package ldirectord installed on every node, with the same configuration file?",
        "the configuration file is used in its current location",
    ),
    (
        "keepalived",
        "keepalived: does keepalived.conf contain a vrrp_instance? If so, both keepalived and the cluster \
             will move IP addresses.",
        "the service starts keepalived with its current configuration; remove the vrrp_instance, or remove \
             keepalived from the service if it has no other job",
    ),
    (
        "mysqld",
        "mysqld: do all tables use InnoDB with innodb_flush_log_at_trx_commit = 1? If not, data can be lost \
             when a node fails.",
        "the database is used as it is",
    ),
];

/// Translates one resource.
pub(super) fn translate(
    resource: &Resource,
    ground: ConversionContext<'_>,
    place: SourceLocation,
    report: &mut Report,
) -> Translation {
    let script = resource.script.as_str();
    if let Some(name) = other_case(resource, ground) {
        let text = sentence!("Heartbeat does not find the script {script}: names are case-sensitive", script);
        report.warning(place, "script-case", text, sentence!("read as {name}", name));
        let resource = Resource { script: name.to_owned(), arguments: resource.arguments.clone() };
        return translate(&resource, ground, place, report);
    }
    if let Some(text) = director::file_of(resource, ground.directors) {
        report_dropped(script, resource.arguments.get(1..).unwrap_or_default(), place, report);
        return Translation::Resource(director::translate(text, place, report));
    }
    // Aliases of its init script.
    let asked = if matches!(script, "mysql" | "mysql.server" | "mariadb") { "mysqld" } else { script };
    if let Some((_, text, default)) = QUESTIONS.iter().find(|(name, _, _)| *name == asked) {
        report.ask(place, "resource", *text, *default);
    }
    match SHIPPED.iter().find(|(name, _)| *name == script) {
        Some((_, Successor::Address)) => translate_address(resource, ground, place, report),
        Some((_, Successor::Kind { kind, arguments, required, fixed })) => {
            if resource.arguments.len() < *required {
                return Translation::Missing(sentence!(
                    "{script} requires the arguments {arguments}",
                    script,
                    arguments = arguments.join(", ")
                ));
            }
            let values = fitted(resource, arguments, place, report);
            let given = arguments.iter().copied().zip(values.iter().map(String::as_str));
            let attributes = given.filter(|(_, value)| !value.is_empty()).chain(fixed.iter().copied());
            let resource = spec(kind, attributes);
            let value = |name: &str| resource.attributes.get(name).map(String::as_str);
            if let Some((attribute, path)) = mapping::relative_mount_point(kind, value) {
                let text = sentence!("{attribute}=\"{path}\" is not a full path", attribute, path);
                report.error(place, "mount-point-relative", text, "enter the full path, for example /srv/data");
                return Translation::Missing(sentence!("invalid resource"));
            }
            Translation::Resource(resource)
        }
        Some((_, Successor::Needless(reason))) => Translation::Needless(reason),
        Some((_, Successor::Missing(reason))) => Translation::Missing(Sentence::new(reason, Vec::new())),
        None => match script.strip_prefix(OCF).and_then(|agent| agent.split_once(':')) {
            Some((provider, agent)) => {
                Translation::Resource(translate_agent(provider, agent, &resource.arguments, place, report))
            }
            None => translate_script(resource, ground, place, report),
        },
    }
}

/// Whether this is a script of Heartbeat or a well-known init script.
pub(super) fn is_known(script: &str) -> bool {
    SHIPPED.iter().any(|(name, _)| *name == script) || UNITS.iter().any(|(name, _)| *name == script)
}

/// The arguments of a resource for these attributes. Further arguments are more mount options, or they are reported.
fn fitted(resource: &Resource, attributes: &[&str], place: SourceLocation, report: &mut Report) -> Vec<String> {
    let mut values = resource.arguments.clone();
    let extra = values.split_off(attributes.len().min(values.len()));
    match values.last_mut() {
        Some(options) if attributes.last() == Some(&"options") && !extra.is_empty() => {
            let all: Vec<&str> =
                [&*options].into_iter().chain(&extra).map(String::as_str).filter(|it| !it.is_empty()).collect();
            *options = all.join(",");
            let text = sentence!("{script} takes its options as one argument, with commas", script = resource.script);
            report.warning(place, "argument-extra", text, sentence!("read as {name}", name = short(options)));
        }
        _ => report_dropped(&resource.script, &extra, place, report),
    }
    values
}

/// The shipped script whose name differs only in case, as in `IPAddr`. Init scripts run without arguments.
fn other_case(resource: &Resource, ground: ConversionContext<'_>) -> Option<&'static str> {
    let mut names = SHIPPED.iter().map(|(name, _)| *name);
    let is_known = ground.own_scripts.contains(&resource.script) || names.clone().any(|name| name == resource.script);
    let is_other = !is_known && !resource.arguments.is_empty();
    names.find(|name| is_other && name.eq_ignore_ascii_case(&resource.script))
}

pub(super) fn spec<'v>(kind: &str, attributes: impl Iterator<Item = (&'v str, &'v str)>) -> ResourceSpec {
    let attributes: Attributes = attributes.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    ResourceSpec { kind: kind.to_owned(), reference: None, attributes, actions: Vec::new(), children: Vec::new() }
}

fn translate_agent(
    provider: &str,
    agent: &str,
    parameters: &[String],
    place: SourceLocation,
    report: &mut Report,
) -> ResourceSpec {
    let mut resource = spec("ocf", [("type", agent), ("provider", provider)].into_iter());
    let is_name = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
    };
    let mut dropped = Vec::new();
    for (name, value) in parameters.iter().map(|parameter| parameter.split_once('=').unwrap_or((parameter, ""))) {
        let attribute = mapping::kind("ocf").and_then(|kind| mapping::attribute_for(kind, name));
        match attribute.filter(|_| is_name(name) && !value.is_empty()) {
            Some(attribute) => _ = resource.attributes.insert(attribute, value.to_owned()),
            None => dropped.push(name),
        }
    }
    report_dropped_parameters(agent, &dropped, place, report);
    resource
}

fn translate_address(
    resource: &Resource,
    ground: ConversionContext<'_>,
    place: SourceLocation,
    report: &mut Report,
) -> Translation {
    let specification = &resource.arguments.join("/");
    if resource.arguments.len() > 1 {
        let text = sentence!("{script} takes one argument, with slashes between its parts", script = resource.script);
        report.warning(place, "argument-extra", text, sentence!("read as {name}", name = short(specification)));
    }
    let Some(address) = address::parse(specification, place, report) else {
        return Translation::Missing(sentence!("{address} is not a valid address", address = short(specification)));
    };
    check_address(&address, ground.links, place, report);
    let text = address.text();
    let interface = address.interface.as_deref().map(|interface| ("prefer_interface", interface));
    Translation::Resource(spec("ip", [("address", text.as_str())].into_iter().chain(interface)))
}

fn translate_script(
    resource: &Resource,
    ground: ConversionContext<'_>,
    place: SourceLocation,
    report: &mut Report,
) -> Translation {
    let script = resource.script.as_str();
    let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | '@');
    if script.is_empty() || !script.chars().all(is_name) || !script.contains(|c: char| c.is_ascii_alphabetic()) {
        let text = sentence!("{resource} is neither a script nor an address", resource = short(&resource.text()));
        report.error(place, "script-invalid", text, "separate a script and its arguments by ::");
        return Translation::Missing(sentence!("invalid resource"));
    }
    if !resource.arguments.is_empty() {
        return Translation::Missing(sentence!(
            "the cluster cannot pass arguments to an init script; write a wrapper script that calls it with \
                 the arguments"
        ));
    }
    if ground.own_scripts.iter().any(|own| own == script) {
        let file = format!("/etc/ha.d/resource.d/{script}");
        if ground.idle_scripts.iter().any(|idle| idle == script) {
            let text = sentence!("{file} is not executable, so Heartbeat does not find it", file);
            report.warning(place, "script-permission", text, "make it executable on every node: chmod +x");
        }
        let text = sentence!("{file}: does \"status\" return 0 while it runs and 3 when it is stopped?", file);
        report.ask(
            place,
            "script-status",
            text,
            "the script is imported; note that this cluster checks the exit code of \"status\", whereas \
                 Heartbeat checked its output",
        );
        return Translation::Resource(spec("script", [("file", file.as_str())].into_iter()));
    }
    let unit = UNITS.iter().find(|(name, _)| *name == script).map_or(script, |(_, unit)| unit);
    if unit != script {
        let text = sentence!("{script}: is the systemd unit named {unit}.service on your nodes?", script, unit);
        let default = sentence!("the import uses {unit}, the name of the unit on Debian", unit).into();
        let unit = Some(unit.to_owned());
        report.questions.push(Question {
            rule: "unit-name",
            place,
            text: text.into(),
            default,
            controls: Vec::new(),
            unit,
        });
    }
    Translation::Resource(spec("systemd", [("unit", unit)].into_iter()))
}

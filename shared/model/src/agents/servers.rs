//! The resources of cluster.conf that systemd can start: units, and installed init scripts.
//!
//! The *guard* of a unit is a drop-in that lets only the cluster start it, so that neither a package nor a boot starts
//! it on a standby.

use std::collections::BTreeMap;

use super::mapping::{self, Runner};
use super::packaged_units;
use crate::conf::services::overlap::{Overlap, overlapping};
use crate::conf::services::start_order::start_order;
use crate::conf::types::{Conf, Resource, Service};
use crate::ids::ServiceName;
use crate::sentence;
use crate::sentence::Sentence;

/// The attribute of a service with which only the cluster starts its units.
pub const GUARD_STARTS: &str = "guard_starts";
/// The attribute of a service whose processes may outlive a stop.
pub const ALLOW_LEFTOVERS: &str = "allow_leftovers";
/// The attribute of a service whose server has no storage of the cluster on purpose.
pub const LOCAL_DATA: &str = "local_data";
/// The attribute of a unit whose start lasts until it accepts connections.
pub const WAIT_UNTIL_LISTENING: &str = "wait_until_listening";

/// A unit that cluster.conf names, or that starts the same server as one of its agents.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfiguredServer {
    pub unit: String,
    /// The init script, if cluster.conf names that instead.
    pub script: Option<String>,
    /// `false`: an agent starts the server, and the cluster never starts this unit.
    pub is_resource: bool,
    pub services: Vec<ServiceName>,
    /// It runs only on the owner of its service, and with `overlap="move"` during a planned move.
    pub can_be_guarded: bool,
    pub is_guarded: bool,
}

/// systemd has a unit for each script in /etc/init.d: a native one, or one that it generates.
pub fn unit_of_script(path: &str) -> Option<String> {
    let name = path.strip_prefix("/etc/init.d/").or_else(|| path.strip_prefix("/etc/rc.d/init.d/"))?;
    let is_valid =
        !name.is_empty() && name.chars().all(|letter| letter.is_ascii_alphanumeric() || ":-_.".contains(letter));
    is_valid.then(|| format!("{}.service", name.strip_suffix(".sh").unwrap_or(name)))
}

/// The unit of a resource, and its script.
fn unit_and_script(resource: &Resource) -> Option<(String, Option<String>)> {
    match mapping::map(resource).ok()?.runner {
        Runner::Systemd { unit } => Some((unit, None)),
        Runner::Lsb { script } => Some((unit_of_script(&script)?, Some(script))),
        Runner::Ocf { .. } | Runner::Builtin => None,
    }
}

pub fn unit_of(resource: &Resource) -> Option<String> {
    unit_and_script(resource).map(|(unit, _)| unit)
}

/// Whether the unit starts jobs: a timer, or a watch on a path.
pub fn is_schedule(unit: &str) -> bool {
    matches!(unit.rsplit_once('.'), Some((_, "timer" | "path")))
}

/// Whether this is the unit of nginx, Apache or HAProxy.
pub fn is_web_server(unit: &str) -> bool {
    let name = unit.strip_suffix(".service").unwrap_or(unit);
    matches!(name.split('@').next(), Some("nginx" | "apache2" | "httpd" | "haproxy"))
}

pub fn units_of(service: &Service) -> Vec<String> {
    start_order(service).into_iter().filter_map(unit_of).collect()
}

/// The units that are resources.
pub fn all_of(conf: &Conf) -> Vec<ConfiguredServer> {
    collect(conf, true, |resource| Vec::from_iter(unit_and_script(resource))).into_values().collect()
}

/// `all_of`, and the units of the servers that agents start.
pub fn with_those_of_agents(conf: &Conf) -> Vec<ConfiguredServer> {
    let mut all = collect(conf, false, |it| packaged_units::of(it).into_iter().map(|unit| (unit, None)).collect());
    all.extend(all_of(conf).into_iter().map(|server| (server.unit.clone(), server)));
    all.into_values().collect()
}

type UnitsOf = fn(&Resource) -> Vec<(String, Option<String>)>;

fn collect(conf: &Conf, is_resource: bool, units: UnitsOf) -> BTreeMap<String, ConfiguredServer> {
    let mut all: BTreeMap<String, ConfiguredServer> = BTreeMap::new();
    for service in &conf.services {
        let overlapping_units = Vec::from_iter(start_order(&overlapping(service)).into_iter().flat_map(units));
        for (unit, script) in start_order(service).into_iter().flat_map(units) {
            let is_shared = overlapping_units.iter().any(|(other, _)| *other == unit);
            let has_one_node =
                !service.copies && (!is_shared || (service.overlap == Some(Overlap::Move) && !service.promotes()));
            let services = Vec::new();
            // Both flags stay true only if they hold for every service of the unit.
            let new = ConfiguredServer { unit, script, is_resource, services, can_be_guarded: true, is_guarded: true };
            let server = all.entry(new.unit.clone()).or_insert(new);
            server.services.push(service.name.clone());
            server.can_be_guarded &= has_one_node;
            server.is_guarded &= has_one_node && service.guards_starts;
        }
    }
    all
}

/// How the units begin in which the cluster runs the servers of its replicated databases.
pub const DATABASE_UNIT_PREFIX: &str = "cluster-database-";

/// A service of this unit that could have a guard, and has none.
pub fn unguarded_service(conf: &Conf, unit: &str) -> Option<ServiceName> {
    let server = with_those_of_agents(conf).into_iter().find(|it| it.unit == unit && it.can_be_guarded)?;
    server.services.into_iter().find(|name| conf.service(name).is_some_and(|service| !service.guards_starts))
}

/// The command that gives a service its guard.
pub fn guard_command(service: &ServiceName) -> String {
    format!("ccs --setservice {} {GUARD_STARTS}=1", crate::rhel6_text::shell_word(service.bare()))
}

/// The service of `unit`, and those of the units that it starts which nothing stops when the service moves. `None`:
/// there are none, or they may run on several nodes.
pub fn left_running(conf: &Conf, unit: &str, mut others: Vec<String>) -> Option<(ServiceName, Vec<String>)> {
    let all = all_of(conf);
    others.retain(|other| all.iter().all(|server| server.unit != *other));
    let server = all.into_iter().find(|it| it.unit == unit && it.can_be_guarded && !others.is_empty())?;
    let service = server.services.into_iter().find(|name| conf.service(name).is_some_and(|it| !it.allows_leftovers))?;
    Some((service, others))
}

/// The fault and its remedy for a unit that only groups `others`, which are not its parts.
pub fn outsiders_fault(unit: &str, others: &[String]) -> (Sentence, Sentence) {
    let others = others.join(", ");
    (
        sentence!(
            "{unit} starts {others} but does not stop them, so they could end up running on two nodes at once",
            unit,
            others
        ),
        sentence!("Add those units to the service, or set PartOf={unit} in each of them.", unit),
    )
}

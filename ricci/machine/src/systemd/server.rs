//! What belongs to a server: its unit under the real name, the parts of that unit, the sockets, timers and paths that
//! start them, what those start, and the processes of them all. What it only wants or requires may serve others, and
//! does not belong to it. Changes nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use model::rhel6_text::shell_word;

use super::bus::{Bus, BusError};
use super::names::{is_needed_by_node, real_name};
use super::unit::{Transition, Unit};
use crate::atomic_files::off_loop;
use crate::cgroup;

/// Limit of the searches among units that do not belong to a server.
pub const UNITS_MAX: usize = 1024;
/// systemd loads no more units than this (`MANAGER_MAX_NAMES`), so no server is too large to be stopped.
const OWN_UNITS_MAX: usize = 131_072;
/// The default of `MaxConnections=`.
const CONNECTIONS_SAMPLE: usize = 64;

/// Which connections of a socket with `Accept=yes` are read. Each is a unit, and costs a call to systemd.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Connections {
    /// Enough to show whether anything runs.
    Sample,
    /// For a stop.
    All,
}

/// A server at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// Never empty; the named unit is the first.
    pub units: Vec<Unit>,
}

/// Other types, such as slices and devices, would bring in what is not the server's.
fn can_be_part(name: &str) -> bool {
    let kind = name.rsplit('.').next().unwrap_or_default();
    ["service", "socket", "timer", "path", "target", "mount", "automount", "scope"].contains(&kind)
        && !is_needed_by_node(name)
}

async fn with_processes(bus: &mut Bus, name: &str) -> Result<Unit, BusError> {
    let unit = bus.unit(name).await?;
    let processes = cgroup::of_systemd(&unit.cgroup).map(|path| cgroup::processes(&path)).unwrap_or_default();
    Ok(Unit { processes, ..unit })
}

impl Server {
    pub async fn read(bus: &mut Bus, name: &str) -> Result<Self, BusError> {
        Self::read_again(bus, name, &[]).await
    }

    /// `known`: the units that it had before, the named one first. systemd forgets the relations of a unit that is
    /// stopped, or whose file was deleted.
    pub async fn read_again(bus: &mut Bus, name: &str, known: &[String]) -> Result<Self, BusError> {
        Self::read_with(bus, name, known, Connections::Sample).await
    }

    pub async fn read_with(
        bus: &mut Bus,
        name: &str,
        known: &[String],
        connections: Connections,
    ) -> Result<Self, BusError> {
        let mut server = Self { units: vec![Box::pin(Self::read_main(bus, name, known.first())).await?] };
        let mut followed = Box::pin(server.follow(bus, 0, connections)).await?;
        for name in known {
            if server.unit(name).is_some() {
                continue;
            }
            let unit = with_processes(bus, name).await?;
            let is_related = unit.part_of.iter().chain(&unit.triggers).any(|other| server.unit(other).is_some());
            let is_instance = server.units.iter().filter_map(Unit::instances).any(|it| name.starts_with(&it));
            if is_related || is_instance || (unit.load != "loaded" && !(unit.is_at_rest() && unit.processes.is_empty()))
            {
                server.units.push(unit);
                followed = Box::pin(server.follow(bus, followed, connections)).await?;
            }
        }
        Ok(server)
    }

    async fn read_main(bus: &mut Bus, name: &str, known: Option<&String>) -> Result<Unit, BusError> {
        // An alias can be deleted or given to another unit while the server runs.
        if let Some(known) = known.filter(|known| *known != name) {
            let unit = with_processes(bus, known).await?;
            if !unit.is_missing() || !unit.is_at_rest() {
                return Ok(unit);
            }
        }
        let unit = with_processes(bus, name).await?;
        let alias = name.to_owned();
        if !unit.is_missing() || !unit.is_at_rest() {
            return Ok(unit);
        }
        match off_loop(move || real_name(&alias)).await {
            Some(real) => with_processes(bus, &real).await,
            None => Ok(unit),
        }
    }

    /// Adds the relations of the units from `next` on. Returns the number of units.
    async fn follow(&mut self, bus: &mut Bus, mut next: usize, connections: Connections) -> Result<usize, BusError> {
        while let Some(unit) = self.units.get(next) {
            let mut related: BTreeSet<String> =
                unit.parts.iter().chain(&unit.triggers).chain(&unit.triggered_by).cloned().collect();
            // When systemd reloads its units, it forgets which socket has started an instance.
            let socket = unit.id.clone();
            let instances = unit.instances();
            if let Some(beginning) = &instances {
                let active = bus.active_units(&[&format!("{beginning}*.service")]).await?;
                if connections == Connections::Sample {
                    // The socket also lists the connections that have failed.
                    let listed: Vec<String> = related.extract_if(.., |name| name.starts_with(beginning)).collect();
                    related.extend(active.into_iter().take(CONNECTIONS_SAMPLE));
                    related.extend(listed.into_iter().take(CONNECTIONS_SAMPLE));
                } else {
                    related.extend(active);
                }
            }
            for name in related {
                if !can_be_part(&name) || self.unit(&name).is_some() {
                    continue;
                }
                if self.units.len() >= OWN_UNITS_MAX {
                    return Err(BusError::TooManyUnits(self.main().id.clone(), OWN_UNITS_MAX));
                }
                let mut unit = with_processes(bus, &name).await?;
                unit.triggered_by.extend(instances.iter().filter(|it| name.starts_with(*it)).map(|_| socket.clone()));
                self.units.push(unit);
            }
            next += 1;
        }
        Ok(next)
    }

    /// Stands in for a server that cannot be read. `known` is not empty.
    pub fn assumed(known: &[String]) -> Self {
        Self { units: known.iter().map(|id| Unit { id: id.clone(), ..Unit::default() }).collect() }
    }

    /// The unit that the resource names.
    pub fn main(&self) -> &Unit {
        &self.units[0]
    }

    pub fn units(&self) -> &[Unit] {
        &self.units
    }

    pub fn unit(&self, id: &str) -> Option<&Unit> {
        self.units.iter().find(|unit| unit.id == id)
    }

    pub fn ids(&self) -> Vec<String> {
        self.units.iter().map(|unit| unit.id.clone()).collect()
    }

    /// Without the units that exist only for one connection or one run.
    pub fn permanent_units(&self) -> impl Iterator<Item = &Unit> {
        let is_permanent = |unit: &&Unit| {
            let is_of_connection = self.triggers_of(unit).any(|socket| socket.accepts);
            unit.file_state != "transient" && !unit.is_missing() && !is_of_connection
        };
        self.units[..1].iter().chain(self.units[1..].iter().filter(is_permanent))
    }

    /// Without the parts that are resources themselves, and have their own checks and recovery.
    pub fn without(mut self, is_resource: impl Fn(&str) -> bool) -> Self {
        let main = self.main().id.clone();
        self.units
            .retain(|unit| unit.id == main || unit.is_trigger() || !unit.names.iter().any(|name| is_resource(name)));
        self
    }

    /// For a server that is not started here: without the parts that also belong to a resource that is.
    pub async fn without_shared(mut self, bus: &mut Bus, is_resource: impl Fn(&str) -> bool) -> Result<Self, BusError> {
        let others = self.units[1..].iter().flat_map(|unit| &unit.part_of);
        let others: BTreeSet<String> =
            others.filter(|it| self.unit(it).is_none() && is_resource(it)).cloned().collect();
        let main = self.main().id.clone();
        for other in others {
            if bus.state(&other).await?.is_active() {
                self.units.retain(|unit| unit.id == main || !unit.part_of.contains(&other));
            }
        }
        Ok(self)
    }

    /// The named unit, and the services that its groups and triggers start.
    pub fn started_units(&self) -> Vec<String> {
        let starts = |it: &Unit, id: &String| it.triggers.contains(id) || (it.is_group() && it.pulls_in.contains(id));
        let is_started = |unit: &&Unit| unit.is_service() && self.units.iter().any(|other| starts(other, &unit.id));
        [self.main()]
            .into_iter()
            .chain(self.permanent_units().skip(1).filter(is_started))
            .map(|it| it.id.clone())
            .collect()
    }

    pub fn triggers_of(&self, unit: &Unit) -> impl Iterator<Item = &Unit> {
        unit.triggered_by.iter().filter_map(|name| self.unit(name))
    }

    pub fn processes(&self) -> impl Iterator<Item = u32> {
        self.units.iter().flat_map(|unit| unit.processes.iter().copied())
    }

    pub fn has_processes(&self) -> bool {
        self.processes().next().is_some()
    }

    /// The stopped units that still have processes.
    pub fn with_leftovers(&self) -> impl Iterator<Item = &Unit> {
        self.units.iter().filter(|unit| unit.is_at_rest() && !unit.processes.is_empty() && !is_needed_by_node(&unit.id))
    }

    /// Whether anything of it runs, or can start by itself.
    pub fn is_present(&self, allows_leftovers: bool) -> bool {
        !self.units.iter().all(Unit::is_at_rest) || (!allows_leftovers && self.with_leftovers().next().is_some())
    }

    /// The command that ends what runs of it. `None` if nothing does.
    pub fn stop_command(&self, allows_leftovers: bool) -> Option<String> {
        // The unit of an init script stays active if the script is stopped directly.
        let is_empty_script = self.main().script().is_some() && !self.has_processes();
        if !self.is_present(allows_leftovers) || is_empty_script {
            return None;
        }
        let words = |units: Vec<&Unit>| Vec::from_iter(units.iter().map(|unit| shell_word(&unit.id))).join(" ");
        let (triggers, others): (Vec<_>, Vec<_>) = self.permanent_units().partition(|unit| unit.is_trigger());
        let stop = format!("systemctl stop {}", words([triggers, others].concat()));
        // A unit that is starting has no processes yet, but will have them when the command is run.
        let leaves = |unit: &&Unit| {
            let is_left = if unit.is_at_rest() { !unit.processes.is_empty() } else { unit.leaves_processes };
            is_left && !is_needed_by_node(&unit.id)
        };
        let leaving = words(self.units.iter().filter(leaves).collect());
        Some(match leaving.is_empty() || allows_leftovers {
            true => stop,
            // The kill fails if the stop has left nothing.
            false => format!("{stop}; systemctl kill --signal=KILL {leaving} || true"),
        })
    }

    /// If it has no program of its own: the services and triggers that it starts, and that keep running when it stops.
    pub async fn outsiders(&self, bus: &mut Bus) -> Result<Vec<String>, BusError> {
        let mut found = BTreeSet::new();
        let groups = self.units.iter().filter(|unit| unit.is_group());
        let mut open: Vec<String> = groups.flat_map(|unit| unit.pulls_in.clone()).collect();
        let mut seen = BTreeSet::new();
        while let Some(name) = open.pop().filter(|_| seen.len() < UNITS_MAX) {
            if !can_be_part(&name) || self.unit(&name).is_some() || !seen.insert(name.clone()) {
                continue;
            }
            let unit = bus.unit(&name).await?;
            let lasts = unit.is_service() && (!unit.is_oneshot() || unit.remains_after_exit);
            if name.ends_with(".target") {
                // The targets of the distribution, such as network-online.target, serve the whole node.
                let is_local = ["/etc/", "/usr/local/", "/opt/"].iter().any(|folder| unit.file.starts_with(folder));
                open.extend(unit.pulls_in.into_iter().filter(|_| is_local));
            } else if !unit.is_missing() && (lasts || unit.is_trigger()) {
                found.insert(unit.id);
            }
        }
        Ok(found.into_iter().collect())
    }

    /// The longest time that a transition can take, if its units take turns; `None`: unlimited.
    pub fn limit(&self, transition: Transition) -> Option<Duration> {
        self.units.iter().map(|unit| unit.limit(transition)).sum()
    }
}

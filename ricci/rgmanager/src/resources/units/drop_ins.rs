//! The drop-ins of the units of all servers.
//!
//! One below /run keeps a unit running at shutdown until its service has moved away, and leaves its recovery to the
//! cluster. With `guard_starts`, a lasting one lets it start only with a permit (`permits`).

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use machine::atomic_files::{self, FileError, off_loop};
use machine::mutex::lock;
use machine::systemd::{ANSWER_WAIT, Bus, BusError, GUARD_FILE, Server, UNITS_MAX, redirects, systemctl};
use model::agents::servers::{self, ConfiguredServer};
use model::conf::types::Conf;
use tokio::sync::{Notify, watch};

use super::OWN_UNIT;
use crate::resources::paths::SystemPaths;

/// systemd applies drop-ins in the order of their names, and `systemctl edit` writes `override.conf`.
const FILE: &str = "zz-rgmanager.conf";
/// Written by earlier releases.
const OLD_FILE: &str = "50-rgmanager.conf";

/// Packages and administrators add parts and triggers.
const RENEW_EVERY: Duration = Duration::from_secs(60);
const RETRY_EVERY: Duration = Duration::from_secs(5);

/// Units that never report a start if their configuration gives them nothing to do: systemd would wait for 90 s,
/// then end them.
const SILENT: [&str; 1] = ["keepalived.service"];

/// The content of one drop-in for each unit.
type Contents = BTreeMap<String, String>;

/// The servers whose drop-ins may be incomplete, by their unit in cluster.conf, each with the cause.
pub(crate) type Faults = BTreeMap<String, String>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct DropInSpec {
    servers: Vec<ConfiguredServer>,
    /// All members support guards. Otherwise only the existing ones are kept.
    may_guard: bool,
}

#[derive(Debug, Default)]
struct Progress {
    wanted: Option<DropInSpec>,
    is_outdated: bool,
    /// Of the last round.
    faults: Faults,
}

/// Keeps the drop-ins up to date while `run` is polled.
#[derive(Debug, Default)]
pub(crate) struct DropIns {
    progress: watch::Sender<Progress>,
    /// The faults that a retry has not cured.
    pub(crate) lasting_faults: watch::Sender<Faults>,
    /// The units of the last round.
    covered: Mutex<BTreeSet<String>>,
    is_paused: AtomicBool,
    wake: Notify,
}

impl DropIns {
    /// systemd answers no probe while it reloads its units, and a successor that joins too late is fenced. It keeps the
    /// drop-ins of the previous daemon until it is a member.
    pub(crate) fn pause(&self) {
        self.is_paused.store(true, Ordering::Relaxed);
    }

    pub(crate) fn resume(&self) {
        if self.is_paused.swap(false, Ordering::Relaxed) {
            self.wake.notify_one();
        }
    }

    pub(crate) fn follow(&self, conf: &Conf, may_guard: bool) {
        let mut servers = servers::with_those_of_agents(conf);
        servers.retain(|server| server.is_resource || server.is_guarded);
        let wanted = Some(DropInSpec { may_guard: may_guard && servers.iter().any(|it| it.is_guarded), servers });
        if self.progress.borrow().wanted != wanted {
            self.progress.send_modify(|progress| {
                progress.wanted = wanted;
                progress.is_outdated = true;
            });
            self.wake.notify_one();
        }
    }

    pub(super) fn has_resource(&self, test: impl Fn(&str) -> bool) -> bool {
        self.progress
            .borrow()
            .wanted
            .iter()
            .flat_map(|wanted| &wanted.servers)
            .any(|it| it.is_resource && test(&it.unit))
    }

    /// A server has these units. systemd shows some of them only while they run.
    pub(super) fn cover(&self, units: &[String]) {
        if units.iter().any(|unit| !lock(&self.covered).contains(unit)) {
            self.wake.notify_one();
        }
    }

    /// Waits until systemd has the drop-ins of the active configuration. `lasting_faults` shows what is missing.
    pub(crate) async fn written(&self) {
        self.resume();
        let mut progress = self.progress.subscribe();
        let _ = tokio::time::timeout(ANSWER_WAIT, progress.wait_for(|progress| !progress.is_outdated)).await;
    }

    pub(crate) async fn run(&self, places: &SystemPaths) {
        let mut needs_reload = false;
        loop {
            let pause = if self.progress.borrow().faults.is_empty() { RENEW_EVERY } else { RETRY_EVERY };
            let _ = tokio::time::timeout(pause, self.wake.notified()).await;
            if self.is_paused.load(Ordering::Relaxed) {
                continue;
            }
            let Some(wanted) = self.progress.borrow().wanted.clone() else { continue };
            let mut faults = Faults::new();
            // Otherwise systemd does not run here, and the folder would tell other programs that it does.
            if places.unit_drop_ins.is_dir() {
                needs_reload |= Box::pin(self.renew(places, &wanted, &mut faults)).await;
            }
            needs_reload = needs_reload && !reload(places).await;
            self.finish_round(&wanted, faults);
        }
    }

    fn finish_round(&self, wanted: &DropInSpec, faults: Faults) {
        let mut lasting = faults.clone();
        self.progress.send_modify(|progress| {
            lasting.retain(|unit, _| progress.faults.contains_key(unit));
            progress.is_outdated = progress.wanted.as_ref() != Some(wanted);
            progress.faults = faults;
        });
        if *self.lasting_faults.borrow() != lasting {
            self.lasting_faults.send_replace(lasting);
        }
    }

    /// Returns whether anything changed. An unreadable server keeps its drop-ins, and gets those of its named unit.
    async fn renew(&self, places: &SystemPaths, wanted: &DropInSpec, faults: &mut Faults) -> bool {
        let orders = existing(&places.unit_drop_ins, FILE);
        let guards = existing(&places.unit_guards, GUARD_FILE);
        let mut bus = Bus::at(&places.systemd).with_cache();
        let mut all = Vec::new();
        for configured in &wanted.servers {
            let name = &configured.unit;
            let mark = heading(&configured.unit);
            let marked = orders.iter().chain(&guards).filter(|(_, content)| content.starts_with(&mark));
            let known: Vec<String> = [name].into_iter().chain(marked.map(|(unit, _)| unit)).cloned().collect();
            let server = Server::read_again(&mut bus, name, &known).await.unwrap_or_else(|error| {
                faults.insert(name.clone(), error.to_string());
                Server::assumed(&known)
            });
            all.push((configured, server));
        }
        *lock(&self.covered) = all.iter().flat_map(|(_, server)| server.ids()).collect();
        let later = if all.is_empty() { Ok(BTreeSet::new()) } else { ordered_after_daemon(&mut bus, &all).await };
        let mut later = later.unwrap_or_else(|error| {
            for server in &wanted.servers {
                faults.entry(server.unit.clone()).or_insert_with(|| error.to_string());
            }
            BTreeSet::new()
        });
        // Without all facts, a new order could make a cycle.
        later.extend(all.iter().filter(|(it, _)| faults.contains_key(&it.unit)).flat_map(|(_, server)| server.ids()));
        let mut new_orders = wanted_orders(&all, &later);
        let is_unread = |content: &String| faults.keys().any(|name| content.starts_with(&heading(name)));
        new_orders.extend(orders.into_iter().filter(|(_, content)| is_unread(content)));
        let may_guard = |name: &str| wanted.may_guard || guards.values().any(|it| it.starts_with(&heading(name)));
        let files = [
            (places.unit_drop_ins.clone(), OLD_FILE, Contents::new()),
            (places.unit_drop_ins.clone(), FILE, new_orders),
            (places.unit_guards.clone(), GUARD_FILE, wanted_guards(&all, &places.permits, &may_guard)),
        ];
        let results = off_loop(move || files.map(|(folder, file, contents)| write(&folder, file, &contents))).await;
        for (unit, cause) in results.iter().flat_map(|result| &result.failures) {
            let owners = all.iter().filter(|(_, server)| server.unit(unit).is_some());
            faults.extend(owners.map(|(configured, _)| (configured.unit.clone(), cause.clone())));
        }
        results.iter().any(|result| result.has_changed)
    }
}

/// For a node that leaves its cluster, or hands its services to another manager.
pub(crate) async fn remove_guards(places: &SystemPaths) {
    let folder = places.unit_guards.clone();
    if off_loop(move || write(&folder, GUARD_FILE, &Contents::new())).await.has_changed {
        reload(places).await;
    }
}

/// Keeps the guarded units from starting at boot once their guards are gone. They still run on another node.
pub(crate) async fn disable_guarded_units(places: &SystemPaths) {
    let folders = fs::read_dir(&places.unit_guards).into_iter().flatten().flatten();
    let guarded = folders.filter(|folder| folder.path().join(GUARD_FILE).exists());
    let units = Vec::from_iter(guarded.filter_map(|it| Some(it.file_name().to_str()?.strip_suffix(".d")?.to_owned())));
    for unit in units {
        if !systemctl::succeeds_at(&places.systemctl, &["disable", "--no-reload", "--", &unit]).await {
            tracing::warn!("cannot disable {unit}; make sure that it does not start at boot");
        }
    }
}

async fn reload(places: &SystemPaths) -> bool {
    let is_done = systemctl::succeeds_at(&places.systemctl, &["daemon-reload"]).await;
    if !is_done {
        tracing::warn!("systemd did not reload its units; run systemctl daemon-reload");
    }
    is_done
}

/// Ordering one of these units before this daemon would make a cycle, and systemd may break it by skipping the stop of
/// the daemon.
async fn ordered_after_daemon(
    bus: &mut Bus,
    all: &[(&ConfiguredServer, Server)],
) -> Result<BTreeSet<String>, BusError> {
    let mut later = BTreeSet::new();
    let mut open = vec![OWN_UNIT.to_owned()];
    while let Some(name) = open.pop().filter(|_| later.len() < UNITS_MAX) {
        if name != "shutdown.target" && later.insert(name.clone()) {
            open.extend(bus.unit(&name).await?.before);
            // That list lacks the units that are not loaded.
            let units = all.iter().flat_map(|(_, server)| &server.units);
            open.extend(units.filter(|unit| unit.after.contains(&name)).map(|unit| unit.id.clone()));
        }
    }
    Ok(later)
}

fn heading(name: &str) -> String {
    format!("# Written by rgmanager: this unit belongs to {name}, a resource of the cluster.\n")
}

fn wanted_orders(all: &[(&ConfiguredServer, Server)], later: &BTreeSet<String>) -> Contents {
    let mut contents = Contents::new();
    // Another script may call systemctl itself, and would then wait for the stop of this daemon.
    let is_run_as_unit = |it: &ConfiguredServer| it.script.as_ref().is_none_or(|script| redirects(Path::new(script)));
    for (configured, server) in all.iter().filter(|(it, _)| it.is_resource && is_run_as_unit(it)) {
        for unit in server.permanent_units() {
            let is_main = unit.id == server.main().id;
            let order = if later.contains(&unit.id) { String::new() } else { format!("Before={OWN_UNIT}\n") };
            let restart = if is_main && unit.is_service() { "\n[Service]\nRestart=no\n" } else { "" };
            let kind = if is_main && SILENT.contains(&unit.id.as_str()) { "Type=exec\n" } else { "" };
            if is_main || !contents.contains_key(&unit.id) {
                contents
                    .insert(unit.id.clone(), format!("{}[Unit]\n{order}{restart}{kind}", heading(&configured.unit)));
            }
        }
    }
    contents
}

fn wanted_guards(all: &[(&ConfiguredServer, Server)], permits: &Path, may_guard: &dyn Fn(&str) -> bool) -> Contents {
    let mut users: BTreeMap<&str, Vec<(bool, &ConfiguredServer)>> = BTreeMap::new();
    for (configured, server) in all {
        for unit in server.permanent_units().filter(|unit| !machine::systemd::is_needed_by_node(&unit.id)) {
            users.entry(&unit.id).or_default().push((unit.id == server.main().id, configured));
        }
    }
    let guard = |(unit, mut users): (&str, Vec<(bool, &ConfiguredServer)>)| {
        if users.iter().any(|(is_main, _)| *is_main) {
            users.retain(|(is_main, _)| *is_main);
        }
        // One permit must suit all that use the unit.
        let (_, first) = users.first()?;
        let is_agreed = users.iter().all(|(_, other)| other.is_guarded && other.services == first.services);
        let condition = format!("[Unit]\nConditionPathExists={}\n", permits.join(&first.unit).display());
        let advice = "# It starts only on the node that runs its service, or while the service is disabled.\n";
        (is_agreed && may_guard(&first.unit)).then(|| (unit.to_owned(), heading(&first.unit) + advice + &condition))
    };
    users.into_iter().filter_map(guard).collect()
}

fn existing(folder: &Path, file: &str) -> Contents {
    let read = |entry: fs::DirEntry| {
        let unit = entry.file_name().to_str()?.strip_suffix(".d")?.to_owned();
        Some((unit, fs::read_to_string(entry.path().join(file)).ok()?))
    };
    fs::read_dir(folder).into_iter().flatten().flatten().filter_map(read).collect()
}

#[derive(Default)]
struct WriteResult {
    has_changed: bool,
    /// The units whose drop-in cannot be written, each with the cause.
    failures: Vec<(String, String)>,
}

/// Leaves exactly these drop-ins with this name.
fn write(folder: &Path, file: &str, wanted: &Contents) -> WriteResult {
    let known = existing(folder, file);
    let change = |own: PathBuf, content: Option<&String>| -> Result<(), FileError> {
        let Some(content) = content else {
            // The folder may contain other drop-ins.
            return atomic_files::remove(&own.join(file)).map(|_| drop(fs::remove_dir(own)));
        };
        atomic_files::create_folder(&own, 0o755)?;
        atomic_files::write_atomic(&own.join(file), content.as_bytes(), 0o644)
    };
    let mut result = WriteResult::default();
    let units: BTreeSet<&String> = known.keys().chain(wanted.keys()).collect();
    for unit in units.into_iter().filter(|unit| known.get(*unit) != wanted.get(*unit)) {
        match change(folder.join(format!("{unit}.d")), wanted.get(unit)) {
            Ok(()) => result.has_changed = true,
            Err(error) if wanted.contains_key(unit) => {
                result.failures.push((unit.clone(), model::chain(&error)));
            }
            Err(error) => tracing::warn!("cannot remove a drop-in of {unit}: {}", model::chain(&error)),
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use machine::systemd::Unit;

    use super::*;

    fn configured(service: &str, unit: &str) -> ConfiguredServer {
        let services = vec![model::ids::ServiceName::parse(service)];
        ConfiguredServer {
            unit: unit.into(),
            script: None,
            is_resource: true,
            services,
            can_be_guarded: true,
            is_guarded: true,
        }
    }

    fn server(units: &[&str]) -> Server {
        Server { units: units.iter().map(|id| Unit { id: (*id).to_owned(), ..Unit::default() }).collect() }
    }

    #[test]
    fn drop_ins_follow_the_configured_units_and_leave_others_alone() {
        let (folder, web) = (tempfile::tempdir().unwrap(), configured("web", "web.service"));
        let follow = |units: &[&str]| {
            write(folder.path(), FILE, &wanted_orders(&[(&web, server(units))], &["db@1.service".to_owned()].into()))
                .has_changed
        };
        let foreign = folder.path().join("nginx.service.d/10-limits.conf");
        fs::create_dir_all(foreign.parent().unwrap()).unwrap();
        fs::write(&foreign, "[Service]\n").unwrap();
        assert!(follow(&["nginx.service", "db@1.service", "x.socket"]));
        assert!(!follow(&["nginx.service", "db@1.service", "x.socket"]));
        let read = |unit: &str| fs::read_to_string(folder.path().join(format!("{unit}.d")).join(FILE));
        assert!(read("nginx.service").unwrap().contains("Before=rgmanager.service\n\n[Service]\nRestart=no\n"));
        assert!(!read("x.socket").unwrap().contains("[Service]"));
        assert!(!read("db@1.service").unwrap().contains("Before="));
        assert!(follow(&["keepalived.service", "x.socket"]));
        assert!(read("keepalived.service").unwrap().contains("Type=exec\n"));
        assert!(read("nginx.service").is_err() && foreign.exists());
        assert!(!folder.path().join("db@1.service.d").exists());
    }

    /// The guard and the other drop-in of a unit.
    fn drop_ins_of(places: &SystemPaths, unit: &str) -> String {
        let files = [(&places.unit_guards, GUARD_FILE), (&places.unit_drop_ins, FILE)];
        files.map(|(folder, file)| existing(folder, file).remove(unit).unwrap_or_default()).concat()
    }

    #[tokio::test]
    async fn fault_of_one_server_is_reported_and_spares_the_others() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let places = SystemPaths {
            systemd: path("systemd"),
            systemctl: "/bin/true".into(),
            unit_drop_ins: path("run"),
            unit_guards: path("etc"),
            ..SystemPaths::default()
        };
        fs::create_dir(&places.unit_drop_ins).unwrap();
        for file in ["own", "state"] {
            fs::write(path(file), "LoadState=loaded\nActiveState=active").unwrap();
        }
        crate::fake_systemd::serve(folder.path());
        let drop_ins = DropIns::default();
        let round = async |units: &[&str]| {
            let servers = units.iter().map(|unit| configured(unit, &format!("{unit}.service"))).collect();
            drop_ins.progress.send_modify(|progress| {
                progress.wanted = Some(DropInSpec { servers, may_guard: true });
                progress.is_outdated = true;
            });
            drop_ins.wake.notify_one();
            drop_ins.progress.subscribe().wait_for(|progress| !progress.is_outdated).await.unwrap();
            Vec::from_iter(drop_ins.lasting_faults.borrow().keys().cloned()).join(" ")
        };
        let story = async {
            round(&["a"]).await;
            let before = drop_ins_of(&places, "a.service");
            for file in ["a.service", "b.service"] {
                fs::write(path(file), "refused").unwrap();
            }
            // A file is in the way of its guard.
            fs::write(path("etc/d.service.d"), "").unwrap();
            let all = ["a", "b", "c", "d"];
            assert_eq!(round(&all).await, "");
            assert_eq!(drop_ins_of(&places, "a.service"), before);
            for (unit, is_ordered) in [("b.service", false), ("c.service", true)] {
                let text = drop_ins_of(&places, unit);
                assert!(text.contains("ConditionPathExists=") && text.contains("Restart=no"), "{unit}: {text}");
                assert_eq!(text.contains("Before="), is_ordered, "{unit}: {text}");
            }
            assert_eq!(round(&all).await, "a.service b.service d.service");

            for file in ["a.service", "b.service", "etc/d.service.d"] {
                fs::remove_file(path(file)).unwrap();
            }
            drop_ins.lasting_faults.subscribe().wait_for(Faults::is_empty).await.unwrap();
            assert!(drop_ins_of(&places, "b.service").contains("Before="));
        };
        tokio::select! {
            () = Box::pin(drop_ins.run(&places)) => {}
            ended = tokio::time::timeout(Duration::from_secs(120), Box::pin(story)) => ended.unwrap(),
        }
    }

    #[test]
    fn part_of_two_services_has_no_guard() {
        let (a, b) = (configured("a", "a.target"), configured("b", "b.service"));
        let all = [
            (&a, server(&["a.target", "b.service", "both.service", "own.service"])),
            (&b, server(&["b.service", "both.service"])),
        ];
        let guards = wanted_guards(&all, Path::new("/run"), &|_| true);
        let permits = guards.iter().map(|(unit, text)| (unit.as_str(), text.rsplit('/').next().unwrap().trim()));
        let expected = [("a.target", "a.target"), ("b.service", "b.service"), ("own.service", "a.target")];
        assert_eq!(Vec::from_iter(permits), expected);
    }
}

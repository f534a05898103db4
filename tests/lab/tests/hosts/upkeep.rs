//! Measures the service outage of each maintenance operation: the table in `docs/measurements.md`.
//! `UPDATE_EXPECT=1` writes it with the seconds measured.

#![expect(clippy::print_stderr, reason = "the measurements help to diagnose a failure")]

use std::fs;
use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use lab::cluster::{Cluster, ClusterOptions, RELOAD, SERVICE_ADDRESS, built_programs};
use lab::{Endpoint, ExclusiveResource, HolderWatch, HttpPoller, LabOptions, wait_for};

const SOON: Duration = Duration::from_secs(180);
const DOCUMENT: &str = "../../docs/measurements.md";
const HEAD: &str =
    "| What happens to the node that runs the service | Outage for clients | Is the node fenced? |\n|---|---|---|\n";
/// Where the hosts see the next version of the package.
const NEXT: &str = "/opt/next";

/// The operation on the owner of the service.
enum MaintenanceAction {
    /// A command, after which the node comes back by itself.
    Run(&'static str),
    /// A command that takes the node out of the cluster, and another that brings it back.
    RunAndUndo(&'static str, &'static str),
    PowerOff,
    /// The unit needs this many seconds to stop.
    RebootWithSlowUnit(u32),
    Upgrade,
    PowerCut,
    PowerCutOfAll,
}

const CASES: [(&str, MaintenanceAction); 15] = [
    ("`systemctl restart apache2`, a unit of the service", MaintenanceAction::Run("systemctl restart apache2")),
    ("`systemctl restart ricci`", MaintenanceAction::Run("systemctl restart ricci")),
    ("`systemctl reload rgmanager`", MaintenanceAction::Run(RELOAD)),
    ("upgrade of the package `ricci`, on every node in turn", MaintenanceAction::Upgrade),
    ("`systemctl restart rgmanager`", MaintenanceAction::Run("systemctl restart rgmanager")),
    ("`systemctl restart corosync`", MaintenanceAction::Run("systemctl restart corosync")),
    (
        "`systemctl stop rgmanager`",
        MaintenanceAction::RunAndUndo("systemctl stop rgmanager", "systemctl start rgmanager"),
    ),
    (
        "`systemctl stop corosync`",
        MaintenanceAction::RunAndUndo("systemctl stop corosync", "systemctl start corosync rgmanager"),
    ),
    ("`systemctl reboot`", MaintenanceAction::Run("systemctl reboot")),
    ("`shutdown -r now`", MaintenanceAction::Run("shutdown -r now")),
    ("`poweroff`", MaintenanceAction::PowerOff),
    ("`systemctl reboot`, the service needs 25 s to stop", MaintenanceAction::RebootWithSlowUnit(25)),
    ("`systemctl reboot`, the service needs 60 s to stop", MaintenanceAction::RebootWithSlowUnit(60)),
    ("power cut", MaintenanceAction::PowerCut),
    ("power cut of all nodes", MaintenanceAction::PowerCutOfAll),
];

struct MaintenanceFixture {
    cluster: Cluster,
    poller: HttpPoller,
    watches: Vec<HolderWatch>,
    /// Keeps the next version of the package until the hosts are gone.
    _next: tempfile::TempDir,
}

/// The current package with a higher version number, as an upgrade for `apt`.
fn next_package(folder: &Path) {
    // The debug packages and the optimised ones; the image has those that were made last.
    let folders = ["debian", "../debian"].map(|name| fs::read_dir(built_programs().unwrap().join(name)));
    let archives = folders.into_iter().flatten().flatten().map(|entry| entry.unwrap().path());
    let is_ricci = |path: &PathBuf| path.file_name().unwrap().to_string_lossy().starts_with("ricci_");
    let today = archives.filter(is_ricci).max_by_key(|path| fs::metadata(path).unwrap().modified().unwrap());
    let today = today.expect("the image was made from a package of ricci");
    let tree = folder.join("tree");
    let run = |command: &mut Command| assert!(command.status().unwrap().success());
    run(Command::new("dpkg-deb").arg("--raw-extract").arg(today).arg(&tree));
    let control = fs::read_to_string(tree.join("DEBIAN/control")).unwrap();
    let later = |line: &str| if line.starts_with("Version:") { format!("{line}+next\n") } else { format!("{line}\n") };
    fs::write(tree.join("DEBIAN/control"), control.lines().map(later).collect::<String>()).unwrap();
    run(Command::new("dpkg-deb").args(["-Znone", "--build"]).arg(&tree).arg(folder.join("ricci.deb")));
    fs::remove_dir_all(tree).unwrap();
}

impl MaintenanceFixture {
    fn set() -> Self {
        let next = tempfile::tempdir().unwrap();
        next_package(next.path());
        let rm = format!(
            "<service name=\"web\"><ip address=\"{SERVICE_ADDRESS}/24\"/><systemd name=\"www\" unit=\"apache2\"/></service>"
        );
        let options = ClusterOptions { rm, ..ClusterOptions::web(3) };
        let cluster = Cluster::boot_named(options, |hosts| LabOptions::hosts(hosts).bind(next.path(), NEXT)).unwrap();
        let address = SERVICE_ADDRESS.parse().unwrap();
        let held = [ExclusiveResource::Address(address), ExclusiveResource::Process("apache2".into())];
        let watches = held.into_iter().map(|holding| cluster.lab.watch(holding)).collect();
        cluster.formed().unwrap();
        let poller = cluster.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80), "/").unwrap();
        Self { cluster, poller, watches, _next: next }
    }

    /// The rows of the table: outage in seconds, and whether a node was fenced.
    fn measure(&self, act: &MaintenanceAction) -> (f64, bool) {
        let owner = self.cluster.formed().unwrap_or_else(|error| panic!("{error:#}\n{}", self.logs()));
        let name = lab::host_name(owner);
        self.poller.wait_page(SystemTime::now(), SOON, |page| page == name).unwrap();
        let (fencings, at) = (self.cluster.fencings().unwrap().len(), SystemTime::now());
        self.act(act, owner);
        self.cluster.formed().unwrap_or_else(|error| panic!("{error:#}\n{}", self.logs()));
        self.poller.wait_page(SystemTime::now(), SOON, |_| true).unwrap();
        for watch in &self.watches {
            assert!(watch.overlaps().is_empty(), "{}: {:?}\n{}", watch.holding(), watch.overlaps(), self.logs());
        }
        (self.poller.outage(at).as_secs_f64(), self.cluster.fencings().unwrap().len() > fencings)
    }

    fn act(&self, act: &MaintenanceAction, owner: usize) {
        let lab = &self.cluster.lab;
        match act {
            MaintenanceAction::Run(command) => self.run_and_see(owner, command),
            MaintenanceAction::RunAndUndo(command, undo) => {
                lab.exec_within(SOON, Endpoint::Host(owner), &["sh", "-c", command]).unwrap();
                self.wait_elsewhere(owner);
                lab.sh_ok(Endpoint::Host(owner), undo).unwrap();
            }
            MaintenanceAction::PowerOff => {
                let _ = lab.sh(Endpoint::Host(owner), "poweroff");
                wait_for("the node to be off", SOON, || (!lab.is_up(owner)).then_some(())).unwrap();
                self.wait_elsewhere(owner);
                lab.power_on(owner).unwrap_or_else(|error| panic!("{error:#}\n{}", self.logs()));
            }
            MaintenanceAction::RebootWithSlowUnit(seconds) => {
                let slow = format!("[Service]\nExecStopPost=/bin/sleep {seconds}\n");
                lab.put(owner, "/run/systemd/system/apache2.service.d/slow.conf", slow, 0o644).unwrap();
                self.run_and_see(owner, "systemctl daemon-reload; systemctl reboot");
            }
            MaintenanceAction::Upgrade => {
                for host in 1..=self.cluster.options.hosts {
                    lab.sh_ok(Endpoint::Host(host), &format!("dpkg -i {NEXT}/ricci.deb && {RELOAD}")).unwrap();
                    self.cluster.formed().unwrap_or_else(|error| panic!("{error:#}\n{}", self.logs()));
                }
            }
            MaintenanceAction::PowerCut => {
                lab.power_off(owner).unwrap();
                self.wait_elsewhere(owner);
                lab.restore(owner).unwrap();
            }
            MaintenanceAction::PowerCutOfAll => {
                (1..=self.cluster.options.hosts).for_each(|host| _ = lab.power_off(host).unwrap());
                lab.power_on_all().unwrap();
            }
        }
    }

    /// Runs a command that may take its own node down, and waits until the node reboots or the command exits.
    fn run_and_see(&self, owner: usize, command: &str) {
        let lab = &self.cluster.lab;
        let (boot, log) = (lab.boot_id(owner).unwrap(), lab.folder().join("upkeep.out"));
        let mut asked = lab.spawn(Endpoint::Host(owner), &["sh", "-c", command], &log).unwrap();
        let reboots = command.contains("reboot") || command.contains("shutdown");
        wait_for(command, SOON, || {
            let done = if reboots { lab.boot_id(owner).is_ok_and(|now| now != boot) } else { !asked.is_running() };
            done.then_some(())
        })
        .unwrap_or_else(|error| panic!("{error:#}\n{}", self.logs()));
    }

    fn wait_elsewhere(&self, owner: usize) {
        let name = lab::host_name(owner);
        let elsewhere = self.poller.wait_page(SystemTime::now(), SOON, |page| page != name);
        elsewhere.unwrap_or_else(|error| panic!("{error:#}\n{}", self.logs()));
    }

    fn logs(&self) -> String {
        let log = |host| format!("{}:\n{}", lab::host_name(host), self.cluster.log(host));
        format!("{}\n{}", self.cluster.lab.events().unwrap(), (1..=3).map(log).collect::<String>())
    }
}

fn document() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(DOCUMENT)
}

/// Two significant digits.
fn seconds(outage: f64) -> String {
    match outage {
        0.0 => "none".to_owned(),
        short if short < 9.95 => format!("{short:.1} s"),
        long => format!("{long:.0} s"),
    }
}

#[test]
fn maintenance_outages_match_the_manual_and_no_node_is_fenced() {
    let scene = MaintenanceFixture::set();
    let measured = CASES.iter().map(|(title, act)| {
        let (outage, fenced) = scene.measure(act);
        eprintln!("{title}: {outage:.2} s, {}", if fenced { "fenced" } else { "not fenced" });
        (*title, outage, fenced)
    });
    let measured: Vec<_> = measured.collect();
    let text = fs::read_to_string(document()).unwrap();
    let (before, table) = text.split_once(HEAD).expect("the manual has the table");
    let rows = table.split_inclusive('\n').take_while(|line| line.starts_with('|'));
    let told: Vec<Vec<&str>> =
        rows.clone().map(|row| row.trim().trim_matches('|').split('|').map(str::trim).collect()).collect();
    let yes = |fenced: bool| if fenced { "yes" } else { "no" };
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        let after = &table[rows.map(str::len).sum()..];
        let row = |(title, outage, fenced): &(_, f64, bool)| {
            format!("| {title} | {} | {} |\n", seconds(*outage), yes(*fenced))
        };
        let made: String = measured.iter().map(row).collect();
        fs::write(document(), format!("{before}{HEAD}{made}{after}")).unwrap();
        return;
    }
    // Durations vary between machines. Compare only the absence of an outage and whether a node is fenced.
    let told: Vec<_> = told.iter().map(|row| (row[0], row[1] == "none", row[2])).collect();
    let calm = |row: usize, outage: f64| outage == 0.0 && told.get(row).is_some_and(|(_, calm, _)| *calm);
    let seen = measured.iter().enumerate();
    let seen: Vec<_> = seen.map(|(row, (title, outage, fenced))| (*title, calm(row, *outage), yes(*fenced))).collect();
    assert_eq!(told, seen, "{}", scene.logs());
}

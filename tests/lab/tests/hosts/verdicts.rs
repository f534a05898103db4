//! Two applications with what their templates propose, and 24 things that administrators do to them. A client on another
//! machine judges the verdict, the move drill and a rolling maintenance.

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "test helpers may panic, and the test prints its table")]

use lab::archives::install_line;
use lab::cluster::{Cluster, ClusterOptions};
use lab::{LabOptions, Place, wait_for};

use crate::advice::{SOON, sh, shows};

const SITE: &str = include_str!("verdicts/site.sh");
const CCS: &str = "HOME=/root ccs -h node2 -p westos";

/// Each with its service, words of the problem that names it, and whether a client check can see it.
const HARMFUL: [(&str, &str, &str, bool); 12] = [
    ("vhost", "web", "blog", false),
    ("nokey", "web", "new.key", true),
    ("module", "shop", "redis", true),
    ("release", "shop", "shop.py", false),
    ("password", "shop", "shop.env", true),
    ("closed", "web", "are blocked", true),
    ("taken", "web", "in use by apache2", true),
    ("rights", "shop", "cannot write", true),
    ("allowlist", "shop", "cache", true),
    ("forgotten", "web", "No: No other node", false),
    ("fence", "web", "No: bmc-node1 does not answer", false),
    ("expired", "web", "has expired", true),
];
const HARMLESS: [&str; 12] = [
    "opened",
    "renewed",
    "patched",
    "leftovers",
    "uid",
    "runtime",
    "bound",
    "by_address",
    "monitor",
    "header",
    "label",
    "tuning",
];

struct Site(Cluster);

impl Site {
    fn new() -> Self {
        let packages = ["ufw", "gunicorn", "python3-redis", "php-fpm"];
        let hosts = LabOptions::hosts(2).with_console().with_archives(&packages).unwrap();
        let options = ClusterOptions { rm: String::new(), token_ms: 10_000, ..ClusterOptions::web(2) };
        let site = Self(Cluster::boot_named(options, |_| hosts).unwrap());
        (1..=2).for_each(|host| drop(site.run(Place::Host(host), &install_line(&packages)).unwrap()));
        site.0.wait_members(1, &[1, 2], SOON).unwrap();
        site.apply("setup");
        for (entries, added) in [
            ("web template=nginx address=10.77.0.80/24 page=/a.php", "only report: https-443"),
            ("shop template=systemd unit=shop.service port=8000 address=10.77.0.81/24", "only report: http-8000"),
        ] {
            let said = site.ccs(&format!("--addfromtemplate {entries} files=proposed files_from=node1")).unwrap();
            println!("{said}");
            assert!(said.contains(added));
        }
        assert_eq!(sh(&site.0, 1, "grep -c 'on_failure=.report' /etc/cluster/cluster.conf").trim(), "3");
        site.move_to(1);
        shows(&site.0, 1, "clustat --problems --try", "No problems.");
        site
    }

    /// The output, as an error if the line fails.
    fn run(&self, place: Place, line: &str) -> Result<String, String> {
        let done = self.0.lab.exec_within(5 * SOON, place, &["bash", "-c", line]).unwrap();
        if done.ok() { Ok(done.stdout) } else { Err(done.stdout + &done.stderr) }
    }

    /// Cancels the task if it fails.
    fn ccs(&self, words: &str) -> Result<String, String> {
        let cancel = format!("{CCS} --canceltask $({CCS} --lstasks | head -n1 | cut -c-12)");
        self.run(Place::Host(2), &format!("{CCS} {words} || {{ {cancel}; false; }}"))
    }

    fn apply(&self, function: &str) {
        for place in [Place::Luci, Place::Host(2), Place::Host(1)] {
            self.run(place, &format!("set {function}\n{SITE}")).unwrap_or_else(|said| panic!("{function}: {said}"));
        }
    }

    fn answers(&self) -> String {
        self.run(Place::Luci, &format!("set answers\n{SITE}")).unwrap()
    }

    fn served(&self) -> String {
        shows(&self.0, 1, "clustat --ready | grep -c 'and its client checks pass'", "2");
        wait_for("good answers", SOON, || Some(self.answers()).filter(|it| !it.contains("error"))).unwrap()
    }

    fn move_to(&self, host: usize) -> String {
        for name in ["web", "shop"] {
            let line = format!("clusvcadm -r {name} -m node{host} || clusvcadm -e {name} -m node{host}");
            shows(&self.0, 1, &line, &format!("running on node{host}"));
        }
        self.served()
    }

    fn verdict(&self) -> String {
        self.run(Place::Host(1), "clustat --ready --try").unwrap_or_else(|said| said)
    }
}

#[test]
fn harmless_differences_never_give_no() {
    let site = Site::new();
    for name in HARMLESS {
        site.apply(name);
        site.served();
        let said = site.verdict();
        println!("CASE {name}: {}", said.lines().take(3).collect::<String>());
        assert_eq!(said.matches("Survives     : Yes").count(), 2, "{name}: {said}");
    }
    assert_eq!(site.served(), site.move_to(2));
    shows(&site.0, 1, "clustat --ready --try", "it has served clients on node1");
}

#[test]
fn harmful_changes_are_prevented_or_found_and_a_maintenance_keeps_clients_served() {
    let (site, mut missed) = (Site::new(), Vec::new());
    for (name, service, words, is_visible) in HARMFUL {
        site.apply(name);
        site.served();
        let is_named = site.verdict().lines().any(|line| line.contains(words) && !line.contains("Not checked"));
        let wanted = site.served();
        let result = if is_named {
            "found by the verdict"
        } else if let Err(said) = site.ccs(&format!("--rehearse {service}")) {
            assert!(said.contains("client check") || said.contains("did not start"), "{name}: {said}");
            "found by the drill"
        } else if site.move_to(2) == wanted {
            "prevented"
        } else {
            missed.push(name);
            "missed"
        };
        println!("CASE {name}: {result}");
        site.move_to(1);
        if is_visible {
            let said = site.ccs("--rollingmaintenance reboot nodes=node1");
            println!("{said:?}");
            assert_eq!(site.answers(), wanted, "{name}");
        }
        site.apply(&format!("repair_{name}"));
        // Only a start that works ends the problem of one that has failed.
        site.move_to(2);
        site.move_to(1);
    }
    assert!(missed.len() <= 1, "{missed:?}");
}

//! Two applications with what their templates propose, and 24 things that administrators do to them. A client on another
//! machine judges the verdict, the move drill and a rolling maintenance.

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "test helpers may panic, and the test prints its table")]

use lab::archives::install_line;
use lab::cluster::{Cluster, ClusterOptions};
use lab::{LabOptions, Place, wait_for};

use crate::advice::{SOON, sh, shows};

const SITE: &str = include_str!("verdicts/site.sh");
const CCS: &str = "HOME=/root ccs -h node2 -p westos";

/// Each with its service, and words of the problem that names it. Those of a round are made together.
const HARMFUL: [&[(&str, &str, &str)]; 7] = [
    &[("vhost", "web", "blog"), ("release", "shop", "shop.py")],
    &[("nokey", "web", "new.key"), ("password", "shop", "shop.env")],
    &[("closed", "web", "are blocked"), ("rights", "shop", "cannot write")],
    &[("taken", "web", "in use by apache2"), ("module", "shop", "library redis")],
    &[("expired", "web", "has expired"), ("allowlist", "shop", "cache")],
    &[("fence", "web", "No: bmc-node1 does not answer")],
    &[("forgotten", "web", "No: No other node")],
];
/// No client check can see these.
const INVISIBLE: [&str; 4] = ["vhost", "release", "fence", "forgotten"];
/// They add up. The first round leaves the settings of the nodes equal.
const HARMLESS: [&str; 2] =
    ["opened renewed patched leftovers uid runtime bound", "by_address monitor header label tuning"];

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

    fn await_checks(&self) {
        shows(&self.0, 1, "clustat --ready | grep -c 'and its client checks pass'", "2");
    }

    fn served(&self) -> String {
        self.await_checks();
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
        let said = self.run(Place::Host(1), "clustat --ready --try").unwrap_or_else(|said| said);
        println!("{said}");
        said
    }

    /// Returns whether the harm remains.
    fn judge(&self, (name, service, words): (&str, &str, &str), verdict: &str, wanted: &str) -> Result<bool, String> {
        if verdict.lines().any(|line| line.contains(words) && !line.contains("Not checked")) {
            println!("CASE {name}: found by the verdict");
            return Ok(true);
        }
        if let Err(said) = self.ccs(&format!("--rehearse {service}")) {
            println!("CASE {name}: found by the drill: {said}");
            shows(&self.0, 1, "clustat --problems --try", &format!("unable to take over {service}"));
            return Ok(true);
        }
        let move_to = |host| sh(&self.0, 1, &format!("clusvcadm -r {service} -m node{host}"));
        move_to(2);
        self.await_checks();
        let got = self.answers();
        move_to(1);
        println!("CASE {name}: the standby answers {got}");
        if got == wanted { Ok(false) } else { Err(format!("{name}: {got}\n{verdict}")) }
    }
}

#[test]
#[ignore = "over ten minutes; `cargo xtask test --all` runs it"]
fn harmful_changes_are_prevented_or_found_and_harmless_ones_never_give_no() {
    let (site, mut missed) = (Site::new(), Vec::new());
    for round in HARMFUL {
        round.iter().for_each(|(name, ..)| site.apply(name));
        let (_, verdict, wanted) = (site.served(), site.verdict(), site.served());
        let mut is_visible = false;
        for case in round {
            match site.judge(*case, &verdict, &wanted) {
                Ok(remains) => is_visible |= remains && !INVISIBLE.contains(&case.0),
                Err(miss) => missed.push(miss),
            }
        }
        if is_visible {
            site.await_checks();
            println!("{:?}", site.ccs("--rollingmaintenance reboot nodes=node1"));
            assert_eq!(site.answers(), wanted, "{round:?}");
        }
        round.iter().for_each(|(name, ..)| site.apply(&format!("repair_{name}")));
        if is_visible {
            // Only a start that works ends the problem of one that has failed.
            site.move_to(2);
            site.move_to(1);
        }
    }
    site.0.wait_members(1, &[1, 2], SOON).unwrap();
    for round in HARMLESS {
        round.split(' ').for_each(|name| site.apply(name));
        let (_, said) = (site.served(), site.verdict());
        assert_eq!(said.matches("Survives     : Yes").count(), 2, "{round}");
        assert!(said.contains("it has served clients on node2"));
    }
    assert_eq!(site.served(), site.move_to(2));
    assert!(missed.len() <= 1, "{missed:#?}");
}

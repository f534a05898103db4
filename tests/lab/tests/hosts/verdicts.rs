//! Two applications with what their templates propose, and 24 things that administrators do to them. A client on another
//! machine judges the verdict, the move drill and a rolling maintenance. `CASES="taken harmless"` selects some.

#![expect(clippy::print_stdout, reason = "the test prints its table")]

use lab::archives::install_line;
use lab::cluster::{Cluster, ClusterOptions};
use lab::{Endpoint, LabOptions, wait_for};

use crate::advice::{SOON, sh, shows};

const SITE: &str = include_str!("verdicts/site.sh");
const CCS: &str = "HOME=/root ccs -h node2 -p westos";

/// Each with its service, and words of the problem that names it.
const HARMFUL: [(&str, &str, &str); 12] = [
    ("module", "shop", "library redis"),
    ("expired", "web", "has expired"),
    ("allowlist", "shop", "cache"),
    ("closed", "web", "are blocked"),
    ("rights", "shop", "cannot write"),
    ("taken", "web", "in use by apache2"),
    ("nokey", "web", "new.key"),
    ("password", "shop", "shop.env"),
    ("vhost", "web", "blog"),
    ("release", "shop", "shop.py"),
    ("fence", "web", "No: bmc-node1 does not answer"),
    ("forgotten", "web", "No: The remaining nodes have no quorum"),
];
/// No client check can see these.
const INVISIBLE: [&str; 4] = ["vhost", "release", "fence", "forgotten"];
/// They add up. Each round says whether it stays without a problem: the last one edits settings on the standby.
const HARMLESS: [(&str, bool); 3] = [
    ("opened renewed patched leftovers uid runtime bound", true),
    ("by_address monitor header label", true),
    ("tuning", false),
];

struct Site(Cluster);

impl Site {
    fn new() -> Self {
        let packages = ["ufw", "gunicorn", "python3-redis", "php-fpm"];
        let hosts = LabOptions::hosts(2).with_console().with_archives(&packages).unwrap();
        let options = ClusterOptions { rm: String::new(), token_ms: 10_000, ..ClusterOptions::web(2) };
        let site = Self(Cluster::boot_named(options, |_| hosts).unwrap());
        (1..=2).for_each(|host| drop(site.run(Endpoint::Host(host), &install_line(&packages)).unwrap()));
        site.0.wait_members(1, &[1, 2], SOON).unwrap();
        site.apply("setup");
        for (entries, added) in [
            ("web template=nginx address=10.77.0.80/24 page=/a.php", "report-only client checks: https-443"),
            (
                "shop template=systemd unit=shop.service port=8000 address=10.77.0.81/24",
                "report-only client checks: http-8000",
            ),
        ] {
            let said = site
                .ccs(&format!("--addfromtemplate {entries} files=proposed files_from=node1 accept=local-data"))
                .unwrap();
            println!("{said}");
            assert!(said.contains(added));
        }
        assert_eq!(sh(&site.0, 1, "grep -c 'on_failure=.report' /etc/cluster/cluster.conf").trim(), "3");
        site.move_to(1);
        shows(&site.0, 1, "clustat --problems --try", "No problems.");
        site
    }

    /// The output, as an error if the line fails.
    fn run(&self, place: Endpoint, line: &str) -> Result<String, String> {
        let done = self.0.lab.exec_within(5 * SOON, place, &["bash", "-c", line]).unwrap();
        if done.ok() { Ok(done.stdout) } else { Err(done.stdout + &done.stderr) }
    }

    /// Cancels the task if it fails.
    fn ccs(&self, words: &str) -> Result<String, String> {
        let cancel = format!("{CCS} --canceltask $({CCS} --lstasks | head -n1 | cut -c-12)");
        self.run(Endpoint::Host(2), &format!("{CCS} {words} || {{ {cancel}; false; }}"))
    }

    fn apply(&self, function: &str) {
        for place in [Endpoint::Luci, Endpoint::Host(2), Endpoint::Host(1)] {
            self.run(place, &format!("set {function}\n{SITE}")).unwrap_or_else(|said| panic!("{function}: {said}"));
        }
    }

    fn answers(&self) -> String {
        self.run(Endpoint::Luci, &format!("set answers\n{SITE}")).unwrap()
    }

    fn await_checks(&self) {
        shows(&self.0, 1, "clustat --ready | grep -c 'and its client checks pass'", "2");
    }

    fn served(&self) -> String {
        self.await_checks();
        wait_for("good answers", SOON, || Some(self.answers()).filter(|it| !it.contains("error"))).unwrap()
    }

    fn move_to(&self, host: usize) -> String {
        self.move_some(&["web", "shop"], host);
        self.served()
    }

    fn move_some(&self, names: &[&str], host: usize) {
        for name in names {
            let line = format!("clusvcadm -r {name} -m node{host} || clusvcadm -e {name} -m node{host}");
            if self.0.service(1, name).and_then(|it| it.owner).is_none_or(|it| it.as_str() != lab::host_name(host)) {
                shows(&self.0, 1, &line, &format!("running on node{host}"));
            }
        }
        self.await_checks();
    }

    fn verdict(&self) -> String {
        // On a busy machine, the command says that it has no answer yet.
        let ask = || self.run(Endpoint::Host(1), "clustat --ready --try").unwrap_or_else(|said| said);
        let said = wait_for("a verdict", 5 * SOON, || Some(ask()).filter(|it| !it.contains("not finished"))).unwrap();
        println!("{said}");
        said
    }

    /// Waits until nothing is being copied or repaired.
    fn await_green(&self) -> Result<(), String> {
        let line = "until said=$(clustat --problems --try); do ((SECONDS < 120)) || { echo \"$said\"; exit 1; }; sleep 5; done";
        self.run(Endpoint::Host(1), line).map(drop)
    }

    /// Says how the harm was found or prevented.
    fn judge(&self, (service, words): (&str, &str), wanted: &str) -> Result<String, String> {
        let verdict = self.verdict();
        if verdict.lines().any(|line| line.contains(words) && !line.contains("Not checked")) {
            return Ok("found by the verdict".into());
        }
        if let Err(said) = self.ccs(&format!("--rehearse {service}")) {
            let is_remembered = self.verdict().contains(&format!("unable to take over {service}"));
            return if is_remembered { Ok(format!("found by the drill: {said}")) } else { Err(said) };
        }
        self.move_some(&[service], 2);
        let got = self.answers();
        self.move_to(1);
        if got == wanted { Ok("prevented".into()) } else { Err(format!("the standby answers {got}")) }
    }

    /// Whether it ends or stops, the next request of a client must get the same answers as before.
    fn maintain(&self, wanted: &str) -> Result<String, String> {
        self.await_checks();
        let said = self.ccs("--rollingmaintenance reboot nodes=node1").unwrap_or_else(|said| said);
        let got = self.answers();
        if got == wanted { Ok(format!("served after: {said}")) } else { Err(format!("{got} after: {said}")) }
    }

    fn repair(&self, name: &str) -> Result<String, String> {
        self.move_to(1);
        self.apply(&format!("repair_{name}"));
        // Only a start that works ends the problem of one that has failed.
        let said = self.verdict();
        if !said.lines().any(|line| ["Error: ", "Warning: ", "Planned: "].iter().any(|word| line.starts_with(word))) {
            return Ok("green".into());
        }
        for service in ["web", "shop"].into_iter().filter(|it| said.contains(&format!("{it}/node2/last-start-"))) {
            self.move_some(&[service], 2);
            self.move_to(1);
        }
        self.await_green().map(|()| "green".into())
    }
}

#[test]
#[ignore = "over ten minutes; `cargo xtask test --all` runs it"]
fn harmful_changes_are_prevented_or_found_and_harmless_ones_never_give_no() {
    let (site, mut wrong, chosen) = (Site::new(), Vec::new(), std::env::var("CASES").ok());
    for (name, service, words) in HARMFUL.into_iter().filter(|it| chosen.as_ref().is_none_or(|all| all.contains(it.0)))
    {
        let begun = std::time::Instant::now();
        let mut note = |result: Result<String, String>| {
            println!("CASE {name}, after {} s: {result:?}", begun.elapsed().as_secs());
            wrong.extend(result.err().map(|why| format!("{name}: {why}")));
        };
        site.apply(name);
        let wanted = site.served();
        note(site.judge((service, words), &wanted));
        if !INVISIBLE.contains(&name) {
            note(site.maintain(&wanted));
        }
        note(site.repair(name));
    }
    if chosen.is_none_or(|all| all.contains("harmless")) {
        wrong.extend(judge_harmless(&site));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn judge_harmless(site: &Site) -> Vec<String> {
    let mut wrong = Vec::new();
    for (round, is_green) in HARMLESS {
        round.split(' ').for_each(|name| site.apply(name));
        let (wanted, said) = (site.served(), site.verdict());
        wrong.extend((said.matches("Survives     : Yes").count() != 2).then(|| format!("{round}: {said}")));
        // A move also hands over the files that are not copied yet.
        assert_eq!(site.move_to(2), wanted, "{round}");
        site.move_to(1);
        if is_green {
            wrong.extend(site.await_green().err().map(|said| format!("{round}: {said}")));
        }
        println!("CASES {round}: {wrong:?}");
    }
    assert!(site.verdict().contains("it has served clients on node2"), "{wrong:?}");
    wrong
}

//! Two nodes with a closed firewall and a web server, and the steps that the stories of all profiles share.

#![expect(clippy::print_stdout, reason = "the commands and the pauses are part of the result")]

use std::time::{Duration, SystemTime};

use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::{
    Answer, BMC_PASSWORD, BMC_USER, Endpoint, HostProfile, Lab, LabOptions, bmc_address, host_name, longest_gap,
    wait_for,
};

use crate::advice::{cause, follow, no_problem, sh, shows};

pub(super) const NODES: [usize; 2] = [1, 2];
/// For a command that installs packages.
const LONG: Duration = Duration::from_mins(10);
const SOON: Duration = Duration::from_mins(3);
/// The longest pause for a planned move or a restart of the server. It is below a second on an idle machine.
const PLANNED_PAUSE: Duration = Duration::from_secs(10);
const FAILOVER_PAUSE: Duration = Duration::from_secs(40);
/// Only the synchronized file defines it. The page has the name of the node.
const PAGE: &str = "/shop";

/// What differs between the profiles.
pub(super) struct Distribution {
    pub(super) profile: HostProfile,
    /// From the guide to the installation.
    pub(super) install: &'static [&'static str],
    /// The program of the firewall, with which its commands begin.
    pub(super) firewall: &'static str,
    pub(super) web_unit: &'static str,
    /// A new file that the web server reads.
    pub(super) web_file: &'static str,
    pub(super) ricci_settings: &'static str,
    /// Succeeds if the package `$1` has the version of `publish-updates`.
    pub(super) is_updated: &'static str,
}

pub(super) struct Site {
    pub(super) cluster: Cluster,
    distribution: &'static Distribution,
}

impl Site {
    /// Installs the nodes, sets the cluster up, and protects the web server.
    pub(super) fn create(distribution: &'static Distribution) -> Self {
        let lab = Lab::create(LabOptions::hosts(2).like(distribution.profile).unwrap()).unwrap();
        let site = Self { cluster: Cluster { lab, options: ClusterOptions::web(2) }, distribution };
        site.install();
        site.set_up();
        site.protect_web_server();
        site.synchronize_edit();
        site
    }

    /// Returns the exit code and all output.
    fn try_run(&self, host: usize, script: &str) -> (i32, String) {
        let words = ["env", "HOME=/root", "DEBIAN_FRONTEND=noninteractive", "sh", "-ec", script];
        let done = self.cluster.lab.exec_within(LONG, Endpoint::Host(host), &words).unwrap();
        let output = done.stdout + &done.stderr;
        println!("node{host}# {script}\n{output}");
        (done.code, output)
    }

    pub(super) fn run(&self, host: usize, script: &str) -> String {
        let (code, output) = self.try_run(host, script);
        assert_eq!(code, 0, "{script}: {output}\n{}", self.cluster.log(host));
        output
    }

    /// Runs a script on both nodes at the same moment.
    pub(super) fn run_on_both(&self, script: &str) {
        std::thread::scope(|scope| {
            for host in NODES {
                scope.spawn(move || self.run(host, script));
            }
        });
    }

    fn install(&self) {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let guide = std::fs::read_to_string(root.join("docs/guides/install.md")).unwrap();
        for line in self.distribution.install {
            assert!(guide.contains(&format!("    {line}\n")), "the guide does not have: {line}");
            self.run_on_both(&format!("yes | {line}"));
        }
        self.run_on_both("echo ricci:westos | chpasswd; hostname >/var/www/html/index.html");
    }

    /// The command for this profile's firewall, from a message that has one for each firewall.
    fn firewall_command(&self, output: &str, host: usize) -> String {
        let (_, advice) = output.split_once(&format!("If node{host} is up, its firewall")).unwrap();
        advice.split('`').find(|part| part.starts_with(self.distribution.firewall)).unwrap().to_owned()
    }

    fn set_up(&self) {
        let setup = format!(
            "ccs -p westos --setup prod nodes=node1,node2 agent=fence_ipmilan ip={},{} cipher=3 username={BMC_USER} \
             password={BMC_PASSWORD}",
            bmc_address(1),
            bmc_address(2)
        );
        let (code, refusal) = self.try_run(1, &setup);
        assert_eq!(code, 1);
        self.run(2, &self.firewall_command(&refusal, 2));
        // The command reaches its own node, and the other node does not.
        let summary = self.run(1, &setup);
        self.run(1, &self.firewall_command(&summary, 1));
        assert!(!self.run(1, &setup).contains("firewall"));
    }

    fn protect_web_server(&self) {
        let template = format!("ccs --addfromtemplate web template=apache address={SERVICE_ADDRESS}/24 files=proposed");
        let (code, failure) = self.try_run(1, &template);
        assert_eq!(code, 1);
        let after = |text: &str| failure.split_once(text).unwrap().1.lines().next().unwrap();
        let owner = self.owner();
        let command = after(&format!("so run on node{owner}: "));
        assert!(command.starts_with(self.distribution.firewall), "{command}");
        assert_eq!(cause(&self.cluster, 3 - owner, "client-check-fails")["command"], command);
        self.run(owner, command);
        self.run(1, after("To continue, run: "));

        // The port is still closed on the other node.
        shows(&self.cluster, 1, "clustat --problems --try", &format!("port 80 of node{} are blocked", 3 - owner));
        shows(&self.cluster, 1, "clustat --diagnose", &format!("so run on node{}:", 3 - owner));
        follow(&self.cluster, 1, "failover");
        shows(&self.cluster, 1, "clustat --problems --try | grep -c 'are blocked'", "0");
    }

    fn synchronize_edit(&self) {
        let Distribution { web_file, web_unit, .. } = self.distribution;
        let owner = self.owner();
        self.run(
            owner,
            &format!("echo 'Alias {PAGE} /var/www/html/index.html' >{web_file}; systemctl reload {web_unit}"),
        );
        shows(&self.cluster, 3 - owner, &format!("cat {web_file}"), "Alias");
    }

    /// Runs the command that the diagnosis gives for the network manager of each node.
    pub(super) fn follow_network_advice(&self) {
        for _ in NODES {
            follow(&self.cluster, 1, "removes-addresses");
        }
    }

    pub(super) fn wait_healthy(&self) {
        self.cluster.formed().unwrap();
        // The status has a repaired network manager as a problem for up to two minutes.
        let is_healthy = || self.cluster.lab.sh_ok(Endpoint::Host(1), "clustat --problems | grep 'No problems'").ok();
        wait_for("no problems", SOON, is_healthy)
            .unwrap_or_else(|_| panic!("{:?}", self.try_run(1, "clustat --problems")));
        no_problem(&self.cluster);
    }

    pub(super) fn owner(&self) -> usize {
        self.cluster.formed().unwrap()
    }

    pub(super) fn is_updated(&self, host: usize, package: &str) -> bool {
        let words = ["sh", "-c", self.distribution.is_updated, "sh", package];
        self.cluster.lab.exec(Endpoint::Host(host), &words).unwrap().ok()
    }

    /// Changes when one of these units restarts on a node.
    pub(super) fn invocations(&self, units: &str) -> [String; 2] {
        NODES.map(|host| sh(&self.cluster, host, &format!("systemctl show --value --property InvocationID {units}")))
    }

    /// What a client gets during a step. No two nodes may have the address meanwhile.
    pub(super) fn client_during(&self, step: &str, work: impl FnOnce()) -> ClientView {
        let lab = &self.cluster.lab;
        let watch = lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
        let target = format!("{SERVICE_ADDRESS}:80").parse().unwrap();
        let client = lab.poll_http_one_by_one(target, PAGE, Duration::from_secs(3)).unwrap();
        client.wait_page(SystemTime::now(), SOON, |_| true).unwrap();
        work();
        client.wait_page(SystemTime::now(), SOON, |_| true).unwrap();
        let answers = client.finish();
        watch.finish().unwrap();
        let mut nodes = Vec::from_iter(answers.iter().filter_map(Answer::page));
        nodes.dedup();
        let view = ClientView {
            moves: nodes.len() - 1,
            failures: answers.iter().filter(|answer| !answer.ok()).count(),
            pause: longest_gap(&answers),
        };
        println!("== {step}: {view:?}");
        view
    }

    /// A planned step neither fences a node nor recovers the service.
    pub(super) fn assert_planned(&self, view: &ClientView, moves: usize) {
        let logs = NODES.map(|host| self.cluster.log(host)).join("\n");
        assert!(view.moves <= moves && view.pause < PLANNED_PAUSE, "{view:?}\n{logs}");
        assert!(self.cluster.fencings().unwrap().is_empty() && !logs.contains("failed its check"), "{logs}");
    }

    /// A rolling maintenance, which must install the updates of these packages.
    pub(super) fn update_all(&self, packages: &[&str]) {
        let settings = self.distribution.ricci_settings;
        self.run_on_both(&format!(
            "echo RICCI_PACKAGE_UPDATES=on >>{settings}; systemctl restart ricci; publish-updates"
        ));
        shows(&self.cluster, 1, "clustat --diagnose | grep -c ricci", "0");
        let view = self.client_during("update", || drop(self.run(1, "ccs --rollingmaintenance update")));
        self.assert_planned(&view, NODES.len());
        for host in NODES {
            for package in packages {
                assert!(self.is_updated(host, package), "{package} on node{host}");
            }
        }
    }

    /// Runs a script on both nodes that no client may notice.
    pub(super) fn assert_unnoticed(&self, script: &str) {
        let server = self.invocations(self.distribution.web_unit);
        let view = self.client_during(script, || {
            self.run_on_both(script);
            self.wait_healthy();
        });
        self.assert_planned(&view, 0);
        assert_eq!((view.failures, self.invocations(self.distribution.web_unit)), (0, server));
    }

    /// The owner returns by itself, with its addresses and its open ports.
    pub(super) fn reboot_owner(&self) {
        let lab = &self.cluster.lab;
        let owner = self.owner();
        let boot = lab.boot_id(owner).unwrap();
        let view = self.client_during("reboot", || {
            drop(lab.sh(Endpoint::Host(owner), "systemctl reboot"));
            wait_for("the boot", SOON, || lab.boot_id(owner).ok().filter(|it| *it != boot)).unwrap();
            self.wait_healthy();
        });
        self.assert_planned(&view, 1);
        assert_eq!(view.moves, 1);
    }

    pub(super) fn cut_power_of_owner(&self) {
        let owner = self.owner();
        let view = self.client_during("power cut", || {
            self.cluster.lab.power_off(owner).unwrap();
            self.cluster.wait_owner(3 - owner, "web", 3 - owner, SOON).unwrap();
        });
        assert!(view.moves == 1 && view.pause < FAILOVER_PAUSE, "{view:?}");
        assert!(self.cluster.log(3 - owner).contains(&format!("{} failed and was fenced", host_name(owner))));
        self.cluster.lab.restore(owner).unwrap();
        self.wait_healthy();
    }
}

#[derive(Debug)]
pub(super) struct ClientView {
    /// How often the page came from another node than before.
    moves: usize,
    failures: usize,
    /// The longest time between two pages.
    pause: Duration,
}

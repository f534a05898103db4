//! Hosts as `apt install` leaves them, on which a test types the commands of the manual.

use std::time::Duration;

use lab::cluster::SERVICE_ADDRESS;
use lab::{Endpoint, Lab, LabOptions, wait_for};

pub(crate) const LIMIT: Duration = Duration::from_secs(240);

pub(crate) struct FreshHosts {
    pub(crate) lab: Lab,
    /// The first hosts become nodes; the others serve them.
    pub(crate) nodes: usize,
}

impl FreshHosts {
    pub(crate) fn boot(nodes: usize, options: LabOptions) -> Self {
        let fresh = Self { lab: Lab::create(options).unwrap(), nodes };
        for host in 1..=nodes {
            fresh.sh(host, "echo ricci:westos | chpasswd && hostname > /var/www/html/index.html");
        }
        fresh
    }

    /// Whether the line succeeds, and all its output.
    pub(crate) fn run(&self, host: usize, line: &str) -> (bool, String) {
        let done = self.lab.exec_within(LIMIT, Endpoint::Host(host), &["env", "HOME=/root", "sh", "-c", line]);
        done.map_or_else(|error| (false, error.to_string()), |done| (done.ok(), done.stdout + &done.stderr))
    }

    pub(crate) fn logs(&self) -> String {
        let logs = (1..=self.nodes).filter_map(|host| self.lab.journal(Endpoint::Host(host), "rgmanager").ok());
        logs.chain(self.lab.events().ok()).collect::<Vec<_>>().join("\n")
    }

    pub(crate) fn sh(&self, host: usize, line: &str) -> String {
        let (is_ok, said) = self.run(host, line);
        assert!(is_ok, "{line}: {said}\n{}", self.logs());
        said
    }

    pub(crate) fn refuses(&self, host: usize, line: &str, words: &str) {
        let (is_ok, said) = self.run(host, line);
        assert!(!is_ok && said.contains(words), "{line} is to fail with {words:?}: {said}");
    }

    /// Waits until the output of a line has these words.
    pub(crate) fn shows(&self, host: usize, line: &str, words: &str) {
        let found = wait_for(words, LIMIT, || self.run(host, line).1.contains(words).then_some(()));
        assert!(found.is_ok(), "{line} lacks {words:?}: {}\n{}", self.run(host, line).1, self.logs());
    }

    /// The line that creates the cluster.
    pub(crate) fn setup(&self, options: &str) -> String {
        let nodes = Vec::from_iter((1..=self.nodes).map(lab::host_name)).join(",");
        format!("ccs -p westos --setup prod nodes={nodes} {options}")
    }

    /// Starts the service web on node1.
    pub(crate) fn add_web(&self) {
        self.sh(1, &format!("ccs -h node1 --addfromtemplate web template=nginx address={SERVICE_ADDRESS}/24"));
        self.wait_served(|host| host == 1);
    }

    /// The host that answers a client.
    pub(crate) fn served_by(&self) -> Option<usize> {
        let page =
            self.lab.sh_ok(Endpoint::Client, &format!("curl -sf --noproxy '*' -m 2 http://{SERVICE_ADDRESS}/")).ok()?;
        page.trim().strip_prefix("node")?.parse().ok()
    }

    pub(crate) fn wait_served(&self, is_wanted: impl Fn(usize) -> bool) -> usize {
        let found = wait_for("the page", LIMIT, || self.served_by().filter(|host| is_wanted(*host)));
        found.unwrap_or_else(|error| panic!("{error:#}\n{}", self.logs()))
    }

    /// Waits until all nodes are members with an armed watchdog.
    pub(crate) fn wait_armed(&self) {
        for host in 1..=self.nodes {
            self.shows(
                host,
                "echo armed=$(clustat -l | grep -c 'Watchdog of .*timeout')",
                &format!("armed={}", self.nodes),
            );
        }
    }
}

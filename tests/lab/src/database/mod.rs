//! A cluster with a replicated database, a writer that records its acknowledged commits, and the checks that none is
//! lost. For tests, chaos and benchmarks of every kind of server; `Dialect` has the differences.

mod dialect;
mod habits;
mod writer;

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, anyhow, ensure};
use model::rhel6_text::ServiceState;
use model::status::{CopyRole, DatabaseStatus, Protection};

pub use self::dialect::{DIALECTS, Dialect, MARIADB, POSTGRESQL, postgresql_login, postgresql_program};
pub use self::writer::Writer;
use crate::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use crate::{Endpoint, Lab, host_name, wait_for};

/// The name of the service and of its database.
pub const NAME: &str = "db";
/// The account for clients, and its database.
pub const USER: &str = "app";
pub const PASSWORD: &str = "canary-app-4Tz8";

/// Lines of each log in an error.
const LOG_LINES: usize = 60;

/// Runs statements from the client, at the service's address.
pub fn query(lab: &Lab, dialect: &Dialect, statements: &str) -> Result<String> {
    let mut words = ["sh", "-c", "printf '%s\\n' \"$0\" | \"$@\"", statements].map(str::to_owned).to_vec();
    words.extend((dialect.client)());
    let done = lab.exec(Endpoint::Client, &words)?;
    ensure!(done.ok(), "{statements}: {}{}", done.stdout, done.stderr);
    Ok(done.stdout)
}

/// The numbers in the output of `Dialect::list`.
pub fn numbers(output: &str) -> BTreeSet<u64> {
    output.lines().filter_map(|line| line.trim().parse().ok()).collect()
}

impl Dialect {
    /// The service with the database. `settings` are its children.
    pub fn service(&self, settings: &str) -> String {
        // Redis has no rules for networks.
        let clients = if self.kind == "redis" { "" } else { "clients=\"10.77.0.0/24\"" };
        format!(
            "    <service name=\"{NAME}\" recovery=\"relocate\">\n      <database name=\"{NAME}\" type=\"{}\" \
             {clients} password=\"secret:db.replication\" user=\"{USER}\" \
             user_password=\"secret:db.user\">{settings}</database>\n      \
             <ip address=\"{SERVICE_ADDRESS}/24\"/>\n    </service>\n",
            self.kind
        )
    }

    /// A cluster with a copy on every host.
    pub fn options(&self, hosts: usize) -> ClusterOptions {
        let secret = |name: &str, value: &str| (format!("/etc/cluster/secrets/{name}"), format!("{value}\n"), 0o600);
        let files = vec![secret("db.replication", "canary-re:pl'1c\\a"), secret("db.user", PASSWORD)];
        ClusterOptions { rm: self.service(""), files, token_ms: 3000, ..ClusterOptions::web(hosts) }
    }
}

/// A cluster with the database.
pub struct DatabaseCluster {
    pub cluster: Cluster,
    pub dialect: Dialect,
    /// The limit of every wait.
    pub limit: Duration,
}

impl DatabaseCluster {
    pub fn new(cluster: Cluster, dialect: Dialect) -> Self {
        Self { cluster, dialect, limit: Duration::from_secs(90) }
    }

    fn hosts(&self) -> Vec<usize> {
        (1..=self.cluster.options.hosts).collect()
    }

    /// The database as a host sees it.
    pub fn status(&self, host: usize) -> Option<DatabaseStatus> {
        self.cluster.service(host, NAME)?.database.map(|database| *database)
    }

    /// Waits until `host` reports the service as started and a status that `look` accepts.
    pub fn wait<T>(&self, host: usize, what: &str, look: impl Fn(&DatabaseStatus) -> Option<T>) -> Result<T> {
        self.explained(wait_for(what, self.limit, || {
            let service = self.cluster.service(host, NAME).filter(|service| service.state == ServiceState::Started)?;
            look(service.database.as_deref()?)
        }))
    }

    /// Waits until the copies on these hosts are in order, and any standby among them can take over. Returns the
    /// primary.
    pub fn wait_copies(&self, hosts: &[usize]) -> Result<usize> {
        self.wait(hosts[0], &format!("a primary and its standbys on {hosts:?}"), |status| {
            let copy = |host: usize| status.copies.iter().find(|copy| copy.node.0 == host_name(host));
            let primary = *hosts.iter().find(|host| copy(**host).is_some_and(|it| it.role == CopyRole::Primary))?;
            let is_ready = |host: &usize| {
                *host == primary || copy(*host).is_some_and(|it| it.role == CopyRole::Streaming && it.can_take_over)
            };
            let is_safe =
                hosts.len() == 1 || matches!(status.protection, Protection::TwoNodes | Protection::Asynchronous);
            (is_safe && hosts.iter().all(is_ready)).then_some(primary)
        })
    }

    /// `wait_copies` for all hosts.
    pub fn healthy(&self) -> Result<usize> {
        self.wait_copies(&self.hosts())
    }

    /// Restores a host whose fencing may still be under way, and may cut its power again during the boot.
    pub fn restore(&self, host: usize) -> Result<()> {
        self.explained(wait_for("the host to be on", self.limit, || self.cluster.lab.restore(host).ok().map(drop)))
    }

    pub fn writer(&self) -> Result<Writer> {
        self.explained(Writer::start(&self.cluster.lab, self.dialect, self.limit))
    }

    /// Runs a script on a host.
    pub fn sh(&self, host: usize, script: &str) -> Result<String> {
        self.explained(self.cluster.lab.sh_ok(Endpoint::Host(host), script))
    }

    /// Runs statements on the copy of a host, as its administrator.
    pub fn local(&self, host: usize, statements: &str) -> Result<String> {
        let script = format!("cd /; printf '%s\\n' \"$0\" | {}", self.dialect.local_client);
        let done = self.cluster.lab.exec(Endpoint::Host(host), &["sh", "-c", &script, statements])?;
        ensure!(done.ok(), "{statements} on node{host}: {}{}", done.stdout, done.stderr);
        Ok(done.stdout.trim().to_owned())
    }

    pub fn switch_over(&self, to: usize) -> Result<()> {
        self.sh(to, &format!("clusvcadm -r {NAME} -m {}", host_name(to))).map(drop)
    }

    /// Fails if the database at the service's address lacks one of these commits.
    pub fn check_kept(&self, acknowledged: &BTreeSet<u64>) -> Result<()> {
        let read =
            wait_for("the numbers", self.limit, || query(&self.cluster.lab, &self.dialect, self.dialect.list).ok());
        let stored = numbers(&self.explained(read)?);
        let lost: Vec<&u64> = acknowledged.difference(&stored).collect();
        self.explained(if lost.is_empty() { Ok(()) } else { Err(anyhow!("lost data: acknowledged commits {lost:?}")) })
    }

    /// Stops the writer. Fails unless all copies become equal and have all its commits, whose number is returned.
    pub fn verify(&self, writer: Writer) -> Result<usize> {
        let acknowledged = writer.finish()?;
        self.check_kept(&acknowledged)?;
        self.explained(wait_for("all copies to be equal", self.limit, || {
            let read = |host| self.local(host, self.dialect.list).ok().map(|output| numbers(&output));
            let copies: BTreeSet<BTreeSet<u64>> = self.hosts().into_iter().map(read).collect::<Option<_>>()?;
            (copies.len() == 1 && copies.iter().all(|copy| copy.is_superset(&acknowledged))).then_some(())
        }))?;
        Ok(acknowledged.len())
    }

    /// Adds the status and the logs of all hosts to an error.
    pub fn explained<T>(&self, result: Result<T>) -> Result<T> {
        result.with_context(|| {
            let tail = |log: String| {
                let lines: Vec<&str> = log.lines().filter(|line| !line.contains("pam_unix")).collect();
                lines[lines.len().saturating_sub(LOG_LINES)..].join("\n")
            };
            let of_host = |host: usize| {
                let server = self.cluster.lab.journal(Endpoint::Host(host), &format!("cluster-database-{NAME}"));
                let (status, log) =
                    (serde_json::to_string(&self.status(host)).unwrap_or_default(), self.cluster.log(host));
                format!("=== node{host}: {status}\n{}\n{}\n", tail(log), tail(server.unwrap_or_default()))
            };
            self.hosts().into_iter().map(of_host).collect::<String>()
        })
    }

    /// A switchover, a reload of rgmanager, a killed server, and a power cut with the return of the old primary. No
    /// command repairs anything, and no commit is lost. `say` gets the write gaps.
    pub fn story(&self, mut say: impl FnMut(&str)) -> Result<()> {
        let (lab, began) = (&self.cluster.lab, SystemTime::now());
        let first = self.healthy()?;
        let watch = lab.watch_address(SERVICE_ADDRESS.parse()?);
        let writer = self.writer()?;
        let mut tell = |what: &str, since: SystemTime| -> Result<()> {
            let gap = self.explained(writer.gap(since, self.limit))?;
            say(&format!("{:5.1} s  {what}: no commit for {:.2} s", began.elapsed()?.as_secs_f64(), gap.as_secs_f64()));
            Ok(())
        };

        let (second, since) = (self.cluster.others(first)[0], SystemTime::now());
        self.switch_over(second)?;
        tell("switchover", since)?;
        ensure!(self.healthy()? == second, "the switchover chose another node");

        let term = |host| self.status(host).map(|status| status.term);
        let (before, since) = (term(first), SystemTime::now());
        let daemon = "systemctl show --value -p MainPID rgmanager";
        let old = self.sh(second, &format!("{daemon}; systemctl reload rgmanager"))?;
        wait_for("a new rgmanager", self.limit, || self.sh(second, daemon).ok().filter(|new| *new != old).map(drop))?;
        self.wait_copies(&[second, first])?;
        tell("reload of rgmanager", since)?;
        self.explained(
            (self.healthy()? == second && term(first) == before).then_some(()).context("the primary changed"),
        )?;

        let since = SystemTime::now();
        self.sh(second, self.dialect.kill)?;
        tell("server killed", since)?;
        let third = self.healthy()?;
        self.explained(self.cluster.fencings()?.is_empty().then_some(()).context("a node was fenced"))?;

        tell("primary switched off", lab.power_off(third)?)?;
        self.wait_copies(&self.cluster.others(third))?;
        let since = lab.restore(third)?;
        self.healthy()?;
        tell("old primary is a standby again", since)?;

        let commits = self.verify(writer)?;
        say(&format!("{commits} acknowledged commits are on every copy"));
        watch.finish().map(drop)
    }
}

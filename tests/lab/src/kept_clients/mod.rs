//! Real clients that keep their connections, as applications do: connection pools, PgBouncer, HTTP with keep-alive, a
//! download and a websocket. For tests and benchmarks.
//!
//! They run on the lab's client with the defaults of their libraries. Unlike the lab's poller and writer, they never
//! give up on a silent connection, so they show which failures an application does not recover from.

mod drivers;
mod libraries;
mod pgbouncer;
mod servers;
mod tally;
mod waiting;

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use serde_json::json;
use tempfile::TempDir;

pub use self::drivers::{Client, Driver};
pub use self::pgbouncer::PgBouncer;
pub use self::servers::{APPLICATION_UNIT, SHOP_UNIT, install_pgbouncer};
use self::tally::Request;
pub use self::tally::{Recovery, Tally};
pub use self::waiting::{WAITING_PORT, WaitingConnections};
use crate::database::{Dialect, query};
use crate::{Endpoint, Lab, epoch_s, wait_for};

/// The clients start within seconds; the margin is for loaded machines.
const START_LIMIT: Duration = Duration::from_secs(90);

/// Creates the table that the clients of a database and the shop write to.
pub fn create_table(lab: &Lab, dialect: &Dialect) -> Result<()> {
    query(lab, dialect, "create table if not exists kept_requests (id serial primary key, n int);").map(drop)
}

/// The figures of each client.
#[derive(Debug, Clone)]
pub struct Report(pub BTreeMap<Driver, Tally>);

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(driver, tally)| writeln!(out, "{}: {tally}", driver.name()))
    }
}

/// Running clients; they stop when dropped.
pub struct KeptClients {
    drivers: Vec<Driver>,
    requests: Arc<Mutex<Vec<Request>>>,
    processes: Vec<Child>,
    /// Has their scripts and their log.
    folder: TempDir,
}

impl KeptClients {
    /// Returns when every worker has used its connection for more than 0.1 s.
    pub fn start(lab: &Lab, clients: &[Client]) -> Result<Self> {
        let drivers = clients.iter().map(|client| client.driver).collect();
        let mut kept = Self { drivers, requests: Arc::default(), processes: Vec::new(), folder: tempfile::tempdir()? };
        let (node, python): (Vec<_>, Vec<_>) = clients.iter().partition(|client| client.driver == Driver::NodePostgres);
        if !python.is_empty() {
            kept.spawn(lab, libraries::PYTHON, ("clients.py", include_str!("clients.py")), &python)?;
        }
        if !node.is_empty() {
            std::os::unix::fs::symlink(libraries::node()?, kept.folder.path().join("node_modules"))?;
            kept.spawn(lab, "node", ("clients.mjs", include_str!("clients.mjs")), &node)?;
        }
        for _ in 0..2 {
            kept.wait_working(SystemTime::now(), START_LIMIT)?;
        }
        Ok(kept)
    }

    fn spawn(&mut self, lab: &Lab, program: &str, (name, script): (&str, &str), clients: &[&Client]) -> Result<()> {
        let path = self.folder.path().join(name);
        fs::write(&path, script)?;
        let describe = |it: &&Client| json!({"driver": it.driver, "url": it.url, "workers": it.driver.workers()});
        let log = File::options().create(true).append(true).open(self.folder.path().join("log"))?;
        let mut command = lab.command(Endpoint::Client, program)?;
        command.arg(path).arg(serde_json::Value::from_iter(clients.iter().map(describe)).to_string());
        // Variables such as `http_proxy` and `PGSSLMODE` would change the defaults.
        command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.env("PYTHONPATH", libraries::python()?);
        let mut process = command.stdout(Stdio::piped()).stderr(log).spawn()?;
        let output = BufReader::new(process.stdout.take().context("the clients have no output")?);
        self.processes.push(process);
        let requests = Arc::clone(&self.requests);
        std::thread::spawn(move || {
            for request in output.lines().map_while(|line| serde_json::from_str(&line.ok()?).ok()) {
                lock(&requests).push(request);
            }
        });
        Ok(())
    }

    /// Waits until every worker has had a successful request from now on. Returns the figures since `start`.
    pub fn wait_working(&mut self, start: SystemTime, limit: Duration) -> Result<Report> {
        let report = self.observe(start, &Recovery::from_now(), limit)?;
        ensure!(report.0.values().all(|tally| tally.stuck == 0), "workers are still stuck after {limit:?}:\n{report}");
        Ok(report)
    }

    /// Waits until every worker has recovered, but at most for `limit`. Returns the figures since `start`.
    pub fn observe(&mut self, start: SystemTime, recovery: &Recovery, limit: Duration) -> Result<Report> {
        // The report shows the workers that have missed the limit.
        drop(wait_for("all workers", limit, || {
            let works = self.report(start, recovery).0.values().all(|tally| tally.stuck == 0);
            (works || self.has_crashed()).then_some(())
        }));
        if self.has_crashed() {
            bail!("the clients have exited: {}", fs::read_to_string(self.folder.path().join("log"))?);
        }
        Ok(self.report(start, recovery))
    }

    fn has_crashed(&mut self) -> bool {
        self.processes.iter_mut().any(|process| !matches!(process.try_wait(), Ok(None)))
    }

    fn report(&self, start: SystemTime, recovery: &Recovery) -> Report {
        let requests = lock(&self.requests);
        let period_s = (epoch_s(start), epoch_s(SystemTime::now()));
        let count = |&driver: &Driver| {
            let own = Vec::from_iter(requests.iter().filter(|request| request.driver == driver));
            (driver, Tally::count(&own, driver.workers(), period_s, recovery))
        };
        Report(self.drivers.iter().map(count).collect())
    }
}

impl Drop for KeptClients {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

fn lock(requests: &Mutex<Vec<Request>>) -> MutexGuard<'_, Vec<Request>> {
    requests.lock().unwrap_or_else(PoisonError::into_inner)
}

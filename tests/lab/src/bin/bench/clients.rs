//! Runs the clients that keep their connections during a fault or a move, and prints their figures.
//!
//! They are started again for each run, so that a worker that is stuck in one run takes part in the next.

use std::time::{Duration, Instant, SystemTime};

use anyhow::Result;
use clap::Args;
use lab::cluster::SERVICE_ADDRESS;
use lab::kept_clients::{
    APPLICATION_UNIT, Client, Driver, KeptClients, PgBouncer, Recovery, Tally, WaitingConnections,
};
use lab::{Lab, LabOptions, epoch_s};

use crate::phases::spread;

#[derive(Args)]
pub(crate) struct ClientOptions {
    /// Leave out the clients that keep their connections. They need processor time, and stuck ones prolong each run.
    #[arg(long)]
    without_kept_clients: bool,
    /// A worker is stuck if it does not work this many seconds after a new connection does.
    #[arg(long, default_value_t = 20, value_name = "SECONDS")]
    stuck_after: u64,
    /// Also keep this many silent connections to the floating IP address open. Only for web servers.
    #[arg(long, default_value_t = 0, value_name = "COUNT", conflicts_with = "without_kept_clients")]
    pub(crate) waiting: usize,
}

/// The name of each client, and its figures in one run.
pub(crate) type Figures = Vec<(&'static str, Tally)>;

impl ClientOptions {
    /// Adds the servers that the web clients need.
    pub(crate) fn web_hosts(&self, hosts: LabOptions) -> Result<LabOptions> {
        if self.without_kept_clients {
            return Ok(hosts);
        }
        let hosts = hosts.with_application()?.enable(APPLICATION_UNIT);
        Ok(if self.waiting > 0 { hosts.with_waiting_server() } else { hosts })
    }

    pub(crate) fn start_web(&self, lab: &Lab) -> Result<Observation> {
        self.start(lab, &Client::of_web(SERVICE_ADDRESS))
    }

    pub(crate) fn start(&self, lab: &Lab, clients: &[Client]) -> Result<Observation> {
        let clients = if self.without_kept_clients { &[] } else { clients };
        let has_pooler = clients.iter().any(|client| client.driver == Driver::PgBouncer);
        let open = || WaitingConnections::open(lab, SERVICE_ADDRESS.parse()?, self.waiting);
        Ok(Observation {
            _pooler: has_pooler.then(|| PgBouncer::start(lab)).transpose()?,
            waiting: (self.waiting > 0).then(open).transpose()?,
            clients: KeptClients::start(lab, clients)?,
            limit: Duration::from_secs(self.stuck_after),
        })
    }
}

/// The clients of one run.
pub(crate) struct Observation {
    clients: KeptClients,
    waiting: Option<WaitingConnections>,
    _pooler: Option<PgBouncer>,
    limit: Duration,
}

impl Observation {
    /// Call it when a new connection works again. `start` is the time just before the fault.
    pub(crate) fn after_failure(self, start: SystemTime) -> Result<Figures> {
        self.finish(start, &Recovery::from_now(), Duration::ZERO)
    }

    /// Waits until all workers have reached the new owner, because the old one may still cut their connections.
    pub(crate) fn after_move(self, start: SystemTime, owner: usize, drain: Duration) -> Result<Figures> {
        self.finish(start, &Recovery::from_now().on_host(owner), drain)
    }

    fn finish(mut self, start: SystemTime, recovery: &Recovery, drain: Duration) -> Result<Figures> {
        let (limit, begun) = (self.limit + drain, Instant::now());
        let report = self.clients.observe(start, recovery, limit)?;
        let mut figures = Vec::from_iter(report.0.into_iter().map(|(driver, tally)| (driver.name(), tally)));
        if let Some(waiting) = &self.waiting {
            // The tally has the connections that miss the limit.
            drop(waiting.wait_ended(limit.saturating_sub(begun.elapsed())));
            figures.push(("silent connections", waiting.tally(start)));
        }
        Ok(figures)
    }
}

/// The figures of all runs, in the order of their first run.
#[derive(Default)]
pub(crate) struct ClientTable {
    rows: Vec<ClientRow>,
}

#[derive(Default)]
struct ClientRow {
    /// The fault and the cluster manager.
    title: String,
    client: &'static str,
    runs: Vec<Tally>,
    /// Seconds from the first success of a new connection until all workers had one, in the runs without a stuck one.
    delays: Vec<f64>,
}

impl ClientTable {
    pub(crate) fn add(&mut self, title: &str, figures: Figures) {
        self.add_outage(title, figures, None);
    }

    /// `served`: when a new connection worked again.
    pub(crate) fn add_outage(&mut self, title: &str, figures: Figures, served: Option<SystemTime>) {
        for (client, tally) in figures {
            let known = self.rows.iter().position(|row| row.title == title && row.client == client);
            let row = match known {
                Some(index) => &mut self.rows[index],
                None => self.rows.push_mut(ClientRow { title: title.to_owned(), client, ..ClientRow::default() }),
            };
            row.delays.extend(tally.resumed.zip(served).map(|(resumed, served)| epoch_s(resumed) - epoch_s(served)));
            row.runs.push(tally);
        }
    }

    pub(crate) fn print(&self) {
        if self.rows.is_empty() {
            return;
        }
        println!("\nClients that keep their connections; sums of all runs. The longest wait is the time in which a");
        println!("worker had no successful request: about 0.2 s without a fault, and a lower bound if one is stuck.");
        println!("The delay is the time from the first success of a new connection until all workers had one.");
        println!("{:<26} {:>16} {:>16}   {:<26} delay", "", "failed requests", "stuck workers", "longest wait");
        for rows in self.rows.chunk_by(|row, next| row.title == next.title) {
            println!("{}", rows[0].title);
            for ClientRow { client, runs, delays, .. } in rows {
                let sum = |figure: fn(&Tally) -> usize| runs.iter().map(figure).sum::<usize>();
                let failed = format!("{} of {}", sum(|run| run.failed), sum(|run| run.requests));
                let stuck = format!("{} of {}", sum(|run| run.stuck), sum(|run| run.workers));
                let waits = spread(runs.iter().map(|run| run.longest_wait.as_secs_f64()).collect());
                println!("  {client:<24} {failed:>16} {stuck:>16}   {waits:<26} {}", spread(delays.clone()));
            }
        }
    }
}

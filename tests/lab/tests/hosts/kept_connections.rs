//! What clients that keep their connections notice of a failure, a switchover and a rolling reboot.

#![expect(clippy::print_stdout, reason = "the figures help to diagnose a failure")]

use std::time::{Duration, SystemTime};

use anyhow::{Result, anyhow, ensure};
use lab::cluster::{Cluster, SERVICE_ADDRESS};
use lab::database::{DatabaseCluster, Dialect, MARIADB, POSTGRESQL};
use lab::kept_clients::{
    APPLICATION_UNIT, Client, Driver, KeptClients, PgBouncer, SHOP_UNIT, WaitingConnections, create_table,
    install_pgbouncer,
};
use lab::{Endpoint, Lab, LabOptions, host_name, wait_for};

use crate::backups::{self, ccs};
use crate::support::SOON;

/// The environment variable `SWITCHOVERS` replaces this number.
const SWITCHOVERS: usize = 6;
const SHOP_ADDRESS: &str = "10.77.0.81";
const REBOOT_LIMIT: Duration = Duration::from_secs(400);

type Fault = fn(&Lab, usize) -> Result<SystemTime>;

/// Without a packet from the new primary's node, a worker that waits for a response would wait for hours.
fn every_worker_recovers(dialect: Dialect, clients: &[Client], fault: Fault, waiting: usize) -> Result<()> {
    let cluster = Cluster::boot_named(dialect.options(2), |hosts| LabOptions::hosts(hosts).with_waiting_server())?;
    let db = DatabaseCluster::new(cluster, dialect);
    let (lab, primary) = (&db.cluster.lab, db.healthy()?);
    create_table(lab, &dialect)?;
    let _pooler = clients.iter().any(|it| it.driver == Driver::PgBouncer).then(|| PgBouncer::start(lab)).transpose()?;
    let waiting = WaitingConnections::open(lab, SERVICE_ADDRESS.parse()?, waiting)?;
    let mut clients = KeptClients::start(lab, clients)?;
    ensure!(waiting.tally(SystemTime::now()).failed == 0, "connections have ended before the fault");

    let failure = fault(lab, primary)?;
    db.wait_copies(&db.cluster.others(primary))?;
    println!("{}", db.explained(clients.wait_working(failure, SOON))?);
    db.explained(waiting.wait_ended(SOON))
}

/// The cluster may miss a connection that is younger than 0.1 s, so this leaves out the client that has only those.
fn postgresql_pools() -> Vec<Client> {
    Client::of_postgresql(SERVICE_ADDRESS).into_iter().filter(|it| it.driver != Driver::PerRequest).collect()
}

#[test]
fn postgresql_pools_and_ten_thousand_waiting_connections_recover_after_a_power_cut() -> Result<()> {
    every_worker_recovers(POSTGRESQL, &postgresql_pools(), Lab::power_off, 10_000)
}

#[test]
fn postgresql_pools_recover_after_a_hang() -> Result<()> {
    every_worker_recovers(POSTGRESQL, &postgresql_pools(), Lab::hang, 10)
}

#[test]
fn mariadb_clients_recover_after_a_power_cut() -> Result<()> {
    every_worker_recovers(MARIADB, &Client::of_mariadb(SERVICE_ADDRESS), Lab::power_off, 10)
}

/// How many requests of a client may fail in one switchover.
fn failures_allowed(driver: Driver) -> usize {
    match driver {
        Driver::PerRequest | Driver::PrePing | Driver::PgBouncer => 0,
        _ => driver.workers(),
    }
}

#[test]
fn postgresql_switchovers_fail_at_most_one_request_per_kept_connection() -> Result<()> {
    let rounds = std::env::var("SWITCHOVERS").map_or(Ok(SWITCHOVERS), |rounds| rounds.parse())?;
    let db = backups::boot(2, |lab| lab)?;
    let lab = &db.cluster.lab;
    create_table(lab, &POSTGRESQL)?;
    let pooler = PgBouncer::start(lab)?;
    ccs(&db, 1, &format!("--addpooler db {}", PgBouncer::ccs_options(&Endpoint::Client.address().to_string())))?;
    let mut primary = db.healthy()?;
    let mut clients = KeptClients::start(lab, &Client::of_postgresql(SERVICE_ADDRESS))?;
    for round in 1..=rounds {
        let start = SystemTime::now();
        primary = 3 - primary;
        db.switch_over(primary)?;
        ensure!(db.healthy()? == primary, "switchover {round} did not move the primary");
        let report = db.explained(clients.wait_working(start, SOON))?;
        println!("switchover {round}:\n{report}");
        let is_hidden = report.0.iter().all(|(driver, tally)| tally.failed <= failures_allowed(*driver));
        let failed = || anyhow!("too many requests failed in switchover {round}:\n{report}{}", pooler.log());
        db.explained(is_hidden.then_some(()).ok_or_else(failed))?;
    }
    Ok(())
}

/// nginx, Django and a websocket server as the service `web`, with a PgBouncer on each node.
fn boot_shop() -> Result<DatabaseCluster> {
    let hosts = LabOptions::hosts(2).with_shop()?;
    let db = backups::boot(2, |_| hosts)?;
    create_table(&db.cluster.lab, &POSTGRESQL)?;
    for host in 1..=2 {
        install_pgbouncer(&db.cluster.lab, host)?;
        ccs(&db, 1, &format!("--addpooler db {}", PgBouncer::ccs_options(&host_name(host))))?;
    }
    let options = format!("address={SHOP_ADDRESS}/24 units={SHOP_UNIT},{APPLICATION_UNIT} overlap=always");
    ccs(&db, 1, &format!("--addfromtemplate web template=nginx {options}"))?;
    // The websocket stays on the old node for this time in every move.
    ccs(&db, 1, "--setservice web drain=5s")?;
    db.cluster.wait_ready(1, "web", db.limit)?;
    Ok(db)
}

#[test]
fn shop_with_poolers_fails_no_request_in_a_rolling_reboot() -> Result<()> {
    let db = boot_shop()?;
    let lab = &db.cluster.lab;
    let boots = [lab.boot_id(1)?, lab.boot_id(2)?];
    let mut clients = KeptClients::start(lab, &Client::of_shop(SHOP_ADDRESS))?;
    let start = SystemTime::now();

    // The reboot of node1 ends the command, and node2 finishes the task.
    let command = backups::command(1, "--rollingmaintenance reboot");
    let output = lab.exec_within(REBOOT_LIMIT, Endpoint::Host(1), &["sh", "-c", &command])?.stdout;
    println!("{output}");
    let is_done = |host: usize| {
        let tasks = || lab.sh_ok(Endpoint::Host(host), &backups::command(host, "--lstasks"));
        lab.boot_id(host).is_ok_and(|boot| boot != boots[host - 1]) && tasks().is_ok_and(|it| it.contains("No task"))
    };
    db.explained(wait_for("the end of the maintenance", db.limit, || (1..=2).all(is_done).then_some(())))?;
    db.healthy()?;
    db.cluster.wait_ready(1, "web", db.limit)?;

    let report = db.explained(clients.wait_working(start, SOON))?;
    println!("{report}");
    let journals =
        |host| [SHOP_UNIT, "pgbouncer"].map(|unit| lab.journal(Endpoint::Host(host), unit).unwrap_or_default());
    let failed = || anyhow!("orders failed:\n{report}{}", [journals(1), journals(2)].concat().concat());
    db.explained((report.0[&Driver::KeepAlive].failed == 0).then_some(()).ok_or_else(failed))?;
    ensure!(db.cluster.fencings()?.is_empty(), "a node was fenced");
    Ok(())
}

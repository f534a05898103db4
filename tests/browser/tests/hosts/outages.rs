//! Compares the outages that luci reports with those seen by a client that requests a page every 10 ms.

#![expect(clippy::print_stderr, reason = "the figures of each outage are worth reading")]

use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, ensure};
use browser::chromium::Script;
use browser::person::until;
use browser::stage::{CLUSTER, FAILOVER, PASSWORD, SERVICE, Stage, USER, host_of, tell};
use demo::console::Console;
use lab::cluster::{ClusterOptions, web_service};
use lab::{CableFault, Endpoint, LabOptions, Nic};
use serde_json::Value;

/// Tolerance between the durations on an idle machine.
const APART_S: f64 = 0.3;
/// Tolerance as a fraction of the outage when concurrent tests delay the end of a start.
const APART_SHARE: f64 = 0.25;
/// The client's last page before a fault and the first after it may lie this far from the outage.
const MARGIN: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy)]
enum Fault {
    Power,
    Cables,
    Hang,
    Program,
}

const FAULTS: [Fault; 4] = [Fault::Power, Fault::Program, Fault::Cables, Fault::Hang];

fn strike(stage: &Stage, fault: Fault, owner: usize) -> Result<()> {
    let lab = &stage.suite.lab;
    match fault {
        Fault::Power => lab.power_off(owner).map(drop),
        Fault::Cables => lab.cut(owner, &Nic::ALL, CableFault::Silent).map(drop),
        Fault::Hang => lab.hang(owner).map(drop),
        Fault::Program => lab.sh_ok(Endpoint::Host(owner), "pkill -9 apache2").map(drop),
    }
}

/// Start and end of the outage after a given time according to luci's API, in Unix milliseconds.
async fn by_api(console: &Console, since_ms: i64) -> Option<(i64, i64)> {
    let page = console.page(&format!("/api/v1/clusters/{CLUSTER}/availability?days=2")).await.ok()?;
    let body: Value = serde_json::from_str(&page.html).ok()?;
    let all = body["downtimes"].as_array()?.iter();
    let mut own = all.filter(|one| one["service"] == SERVICE && one["from_at"].as_i64() >= Some(since_ms));
    let last = own.next_back()?;
    Some((last["from_at"].as_i64()?, last["until_at"].as_i64()?))
}

async fn by_metrics(console: &Console) -> Option<f64> {
    let page = console.page("/metrics").await.ok()?;
    let line = page.html.lines().find(|line| {
        line.starts_with("ha_service_last_outage_seconds") && line.contains(&format!("service=\"{SERVICE}\""))
    })?;
    line.rsplit(' ').next()?.parse().ok()
}

fn ms(at: SystemTime) -> i64 {
    at.duration_since(SystemTime::UNIX_EPOCH).ok().and_then(|since| i64::try_from(since.as_millis()).ok()).unwrap_or(0)
}

fn seconds((from, until): (i64, i64)) -> f64 {
    (until - from) as f64 / 1000.0
}

async fn hold_against_a_client(rounds: usize, share: f64) -> Result<()> {
    tell(Stage::with_service(|_| ()), async |stage| {
        let console = stage.console()?;
        console.log_in(USER, PASSWORD).await?;
        let client = stage.poll_service()?;
        let mut wrong = Vec::new();
        for (round, fault) in FAULTS.into_iter().cycle().take(rounds).enumerate() {
            let row = stage.wait_matrix("web runs", |row| row.state == "started").await?;
            let owner = host_of(&row.owner)?;
            for host in 1..=3 {
                stage.wait_badge(host, "Cluster member").await?;
            }
            let struck = SystemTime::now();
            client.wait_page(struck, FAILOVER, |_| true)?;
            strike(stage, fault, owner)?;
            let since = ms(struck - MARGIN);
            let api = until("luci to know of the end of the outage", FAILOVER, async || by_api(&console, since).await);
            let api = seconds(api.await.with_context(|| format!("{fault:?}"))?);
            client.wait_page(SystemTime::now(), FAILOVER, |_| true)?;
            let (from, until) = client.outage_at(struck).context("the client has seen no outage")?;
            let seen = seconds((ms(from), ms(until)));
            let metrics = by_metrics(&console).await.context("no metric of the last outage")?;
            let line = format!("{round}: {fault:?}: client {seen:.3} s, API {api:.3} s, metrics {metrics:.3} s");
            eprintln!("{line}");
            if [api, metrics].iter().any(|told| (told - seen).abs() > APART_S.max(seen * share)) {
                wrong.push(line);
            }
            stage.suite.lab.mend(owner, &Nic::ALL)?;
        }
        ensure!(wrong.is_empty(), "{} of {rounds} are too far apart:\n{}", wrong.len(), wrong.join("\n"));
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn luci_reports_outage_duration() -> Result<()> {
    hold_against_a_client(FAULTS.len(), APART_SHARE).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "over ten minutes; `cargo xtask test --all` runs it"]
async fn luci_is_right_to_0_3_seconds_in_fifty_outages() -> Result<()> {
    hold_against_a_client(50, 0.0).await
}

/// Four nodes, of which the first three can run web, and a client check with the default times.
fn checked_service(options: &mut ClusterOptions) {
    let nodes: String = (1..=3).map(|host| format!("<failoverdomainnode name=\"node{host}\"/>")).collect();
    let domain = format!("<failoverdomain name=\"three\" restricted=\"1\">{nodes}</failoverdomain>");
    let service = web_service(" domain=\"three\"").replace("</service>", "<clientcheck type=\"http\"/></service>");
    options.rm = format!("<failoverdomains>{domain}</failoverdomains>\n{service}");
}

async fn api(console: &Console, path: &str) -> Option<Value> {
    serde_json::from_str(&console.page(&format!("/api/v1/clusters/{CLUSTER}{path}")).await.ok()?.html).ok()
}

/// The outages in the incidents and the unplanned downtimes, oldest first, once all are over.
async fn recorded(console: &Console) -> Option<[Vec<(i64, i64)>; 2]> {
    let (incidents, availability) = (api(console, "/incidents").await?, api(console, "/availability").await?);
    let outages = incidents.as_array()?.iter().rev().filter_map(|incident| incident["outages"].as_array()).flatten();
    let outages = outages.map(|one| one["from"].as_i64().zip(one["until"].as_i64()));
    let downtimes = availability["downtimes"].as_array()?.iter().filter(|one| one["kind"] == "unplanned");
    let downtimes = downtimes.map(|one| one["from_at"].as_i64().zip(one["until_at"].as_i64()));
    Some([outages.collect::<Option<_>>()?, downtimes.collect::<Option<_>>()?])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_outages_keep_their_durations_when_the_token_and_the_number_of_nodes_change() -> Result<()> {
    tell(Stage::with_service_on(LabOptions::hosts(4), Script::On, checked_service), async |stage| {
        let console = stage.console()?;
        console.log_in(USER, PASSWORD).await?;
        let client = stage.poll_service()?;
        let is_checked = async || {
            let state = api(&console, "").await?["status"]["services"][0]["checks"][0]["state"].clone();
            (state == "passed").then_some(())
        };
        let mut seen = Vec::new();
        for fault in FAULTS.into_iter().cycle().take(10) {
            let owner = host_of(&stage.wait_matrix("web runs", |row| row.state == "started").await?.owner)?;
            for host in 1..=4 {
                stage.wait_badge(host, "Cluster member").await?;
            }
            until("the client check to pass", FAILOVER, is_checked).await?;
            let struck = SystemTime::now();
            client.wait_page(struck, FAILOVER, |_| true)?;
            strike(stage, fault, owner)?;
            let is_over = async || recorded(&console).await.filter(|[outages, _]| outages.len() > seen.len());
            until("luci to know of the end of the outage", FAILOVER, is_over)
                .await
                .with_context(|| format!("{fault:?}"))?;
            client.wait_page(SystemTime::now(), FAILOVER, |_| true)?;
            let (from, until) = client.outage_at(struck).context("the client has seen no outage")?;
            seen.push((fault, seconds((ms(from), ms(until)))));
            stage.suite.lab.mend(owner, &Nic::ALL)?;
        }
        for host in 1..=4 {
            stage.wait_badge(host, "Cluster member").await?;
        }
        until("the client check to pass", FAILOVER, is_checked).await?;
        let agreeing = async || recorded(&console).await.filter(|[outages, downtimes]| outages == downtimes);
        let before = until("incidents and downtimes to agree", FAILOVER, agreeing).await?;

        let delete = format!("/clusters/{CLUSTER}/nodes/node4/delete");
        let task = console.submit(&delete, &delete, &[("type-name", "node4")]).await?;
        console.see_task_through(&task.path).await?;
        console.change_conf(CLUSTER, "a longer token", |text| text.replace("token=\"2000\"", "token=\"9000\"")).await?;
        let changed = "grep -q 'token: 9000' /etc/corosync/corosync.conf && ! grep node4 /etc/corosync/corosync.conf";
        until("the new token", FAILOVER, async || stage.suite.lab.sh_ok(Endpoint::Host(1), changed).ok()).await?;
        stage.suite.kill_luci()?;
        until("luci to follow the cluster again", FAILOVER, is_checked).await?;
        let after = recorded(&console).await.context("no outages")?;
        ensure!(
            after == before && after[0].len() == seen.len(),
            "before: {before:?}\nafter: {after:?}\nclient: {seen:?}"
        );

        let mut wrong = 0;
        for (&outage, (fault, client_s)) in after[0].iter().zip(&seen) {
            eprintln!("{fault:?}: client {client_s:.3} s, luci {:.3} s", seconds(outage));
            wrong += usize::from((seconds(outage) - client_s).abs() > APART_S);
        }
        ensure!(wrong == 0, "{wrong} are too far apart: {:#}", api(&console, "/incidents").await.unwrap_or_default());
        Ok(())
    })
    .await
}

//! A weak point is found and removed. Then drills of a node and of a service are compared with a client that requests a
//! page every 10 ms.

#![expect(clippy::print_stderr, reason = "the outages are worth reading")]

use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, Result, ensure};
use browser::person::until;
use browser::stage::{CLUSTER, FAILOVER, PASSWORD, Stage, USER, tell};
use lab::cluster::{ClusterOptions, web_service};
use lab::{Endpoint, host_name};
use serde_json::Value;

const DOMAIN: &str = r#"<failoverdomains><failoverdomain name="east" restricted="1">
<failoverdomainnode name="node1"/></failoverdomain></failoverdomains>"#;
const FINE: &str = "No single failure stops a service";
/// The client checks send a request every 100 ms, and a request can wait for a timeout.
const APART_S: f64 = 1.5;

fn on_one_node(options: &mut ClusterOptions) {
    let web = web_service(r#" domain="east""#).replace("</service>", r#"<clientcheck type="http"/></service>"#);
    options.rm = format!("{DOMAIN}{web}");
    options.two_links = true;
}

/// Gives each node a second fence method. The lab has only one device per host, so it gets a second name, and
/// its agent a name that is not that of a management board.
fn with_second_methods(conf: &str) -> String {
    let mut text = conf.to_owned();
    for line in conf.lines().filter(|line| line.contains("<fencedevice ")) {
        text = text.replace(
            line,
            &format!("{line}\n{}", line.replace("\"bmc-", "\"spare-").replace("fence_ipmilan", "fence_spare")),
        );
    }
    (1..=3).map(host_name).fold(text, |text, name| {
        let first = format!("<device name=\"bmc-{name}\"/></method>");
        text.replace(&first, &format!("{first}<method name=\"spare\"><device name=\"spare-{name}\"/></method>"))
    })
}

async fn remove_weak_points(stage: &Stage) -> Result<()> {
    let window = &stage.browser;
    window.wait_text("If node1 fails, web stays down").await?;
    window.pictures("weak-point-overview").await?;
    window.go("[data-test=open-survival]").await?;
    window.wait_text("If the plug of node1 is pulled").await?;
    window.pictures("weak-points").await?;
    let told = stage.suite.lab.sh_ok(Endpoint::Host(2), "clustat --survival; echo exit $?")?;
    ensure!(told.contains("Add a node to failover domain east") && told.contains("exit 1"), "{told}");

    for host in 1..=3 {
        stage.suite.lab.sh_ok(Endpoint::Host(host), "ln -s fence_ipmilan /usr/sbin/fence_spare")?;
    }
    let console = stage.console()?;
    console.log_in(USER, PASSWORD).await?;
    console.change_conf(CLUSTER, "second fence methods", with_second_methods).await?;
    window.go("[data-test=weak-point] [data-test=remedy]").await?;
    window.tick("#node-node2", true).await?;
    window.go("[data-test=submit-domain-draft]").await?;
    window.visit(&stage.cluster_url("/draft")).await?;
    let removed = window.read("[data-test=weak-points-removed]").await?;
    ensure!(removed.contains("If node1 fails, web stays down"), "{removed}");
    window.pictures("weak-point-draft").await?;
    window.go("[data-test=apply-draft]").await?;
    window.visit(&stage.cluster_url("")).await?;
    window.wait_text(FINE).await?;
    ensure!(stage.suite.lab.sh_ok(Endpoint::Host(3), "clustat --survival")?.starts_with(FINE));
    Ok(())
}

/// Untested fencing prevents a drill until it is accepted.
async fn open_drills(stage: &Stage) -> Result<()> {
    let window = &stage.browser;
    until("a cluster without problems", FAILOVER, async || {
        window.visit(&stage.cluster_url("/risks")).await.ok()?;
        while window.has("[data-test=accept-risk]").await {
            window.fill("#reason", "the drill tests it").await.ok()?;
            window.go("[data-test=accept-risk]").await.ok()?;
        }
        window.visit(&stage.cluster_url("/drills")).await.ok()?;
        window.has("[data-test=drill-node]").await.then_some(())
    })
    .await
}

/// Runs a drill, and compares its report with the client.
async fn drill(stage: &Stage, kind: &str, name: &str, effect: &str) -> Result<()> {
    let window = &stage.browser;
    let button = format!("[data-test=drill-{kind}]");
    open_drills(stage).await?;
    window.pictures("drills").await?;
    window.go(&button).await?;
    window.wait_text(&format!("Prediction: web {effect}.")).await?;
    window.pictures(&format!("drill-{kind}-prediction")).await?;
    window.fill("#type-name", name).await?;
    let (client, begun) = (stage.poll_service()?, SystemTime::now());
    client.wait_page(begun, FAILOVER, |page| page == "node1")?;
    window.go("[data-test=confirm]").await?;
    let ended = "[data-test=drill-result] .badge:not(.busy)";
    window.wait_within(ended, FAILOVER + Duration::from_secs(60)).await?;
    window.pictures(&format!("drill-{kind}-report")).await?;
    let row = window.read("[data-test=drilled-web]").await?;
    window.wait("[data-test=drill-incident]").await?;
    ensure!(window.read("[data-test=drill-result]").await?.contains("did what was predicted"), "{row}");
    ensure!(row.matches(effect).count() == 2 && row.contains("no answer for"), "{row}");
    client.wait_page(SystemTime::now(), FAILOVER, |page| page == "node1")?;

    let console = stage.console()?;
    console.log_in(USER, PASSWORD).await?;
    let report: Value = serde_json::from_str(&console.page(&format!("/api/v1{}", window.path().await?)).await?.html)?;
    let limit = |name: &str| report["services"][0]["clients"][name].as_f64().map(|ms| ms / 1000.0).context("no time");
    let (least, most) = (limit("least_ms")?, limit("most_ms")?);
    let answers = client.finish();
    let mut served: Vec<SystemTime> = answers.iter().filter(|answer| answer.ok()).map(|answer| answer.sent).collect();
    served.sort();
    // The first outage; the second one is the move back.
    let is_outage = |pair: &&[SystemTime]| {
        let failed = answers.iter().filter(|answer| !answer.ok() && (pair[0]..pair[1]).contains(&answer.sent));
        failed.count() >= 5
    };
    let outage = served.windows(2).find(is_outage).context("the client was not interrupted")?;
    let seen = outage[1].duration_since(outage[0])?.as_secs_f64();
    eprintln!("{kind} drill: client {seen:.2} s, report {least:.2} to {most:.2} s");
    ensure!((least - APART_S..=most + APART_S).contains(&seen), "client {seen} s: {report}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn weak_point_is_removed_and_drills_report_what_a_client_sees() -> Result<()> {
    tell(Stage::with_service(on_one_node), async |stage| {
        let (lab, begun) = (&stage.suite.lab, Instant::now());
        remove_weak_points(stage).await?;
        stage.browser.visit(&stage.cluster_url("/drills")).await?;
        stage.browser.wait("[data-test=drill-obstacle]").await?;
        let (watch, boot) = (stage.watch_address(), lab.boot_id(1)?);
        drill(stage, "service", "web", "restarts on node1").await?;
        ensure!(lab.boot_id(1)? == boot, "the drill of a service rebooted its node");
        drill(stage, "node", "node1", "moves to node2").await?;
        ensure!(lab.boot_id(1)? != boot, "node1 has not rebooted");
        let held: Vec<usize> = watch.finish()?.iter().map(|span| span.host).collect();
        ensure!(held.ends_with(&[1, 2, 1]), "the address was held by {held:?}");
        stage.browser.visit(&stage.cluster_url("")).await?;
        stage.browser.wait("[data-test=last-drill]").await?;
        stage.browser.wait_text(FINE).await?;
        eprintln!("{:.1?} after the cluster was set up", begun.elapsed());
        stage.browser.pictures("drill-overview").await
    })
    .await
}

//! Follows docs/guides/tour.md on the cluster of `cargo xtask demo`, and takes the pictures of the tour and the README.

use anyhow::{Result, ensure};
use browser::illustrations;
use browser::person::until;
use browser::stage::{FAILOVER, PASSWORD, Stage, USER, host_of, tell};
use demo::suite::Suite;
use lab::{BmcMode, Endpoint, host_name};

const HEALTHY: &str = "[data-test=cluster-head][data-kind=ok]";

async fn open(stage: &Stage, path: &str, css: &str) -> Result<()> {
    stage.browser.visit(&format!("{}/clusters/{}{path}", Suite::inner_url(), demo::cluster::CLUSTER)).await?;
    stage.browser.wait_within(css, FAILOVER).await.map(drop)
}

/// The hosts share the processors of one machine, which the start of the services has kept busy.
async fn wait_for_idle_processors(stage: &Stage) -> Result<()> {
    until("processors that are used less than half", FAILOVER, async || {
        open(stage, "/nodes", "[data-test=usage]").await.ok()?;
        for host in 1..=3 {
            let shown = stage.browser.text_at(&format!("[data-test=usage-node{host}] td")).await?;
            shown
                .trim_matches(|letter: char| !letter.is_ascii_digit())
                .parse()
                .ok()
                .filter(|share: &u32| *share < 50)?;
        }
        Some(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn demo_is_healthy_and_survives_a_maintenance_and_a_pulled_plug() -> Result<()> {
    tell(Stage::empty(3), async |stage| {
        let (window, lab) = (&stage.browser, &stage.suite.lab);
        let console = stage.console()?;
        console.set_up(stage.suite.setup_token(), USER, PASSWORD).await?;
        demo::cluster::create(&stage.suite, &console, |_| ()).await?;
        stage.log_in().await?;
        open(stage, "/survival", "[data-test=survived]").await?;
        ensure!(!window.has("[data-test=weak-point]").await, "{}", window.page_text().await);
        open(stage, "", HEALTHY).await?;
        if illustrations::are_wanted() {
            wait_for_idle_processors(stage).await?;
        }
        window.illustrate_both("overview", 720, async || open(stage, "", HEALTHY).await).await?;
        let answer = lab.sh_ok(Endpoint::Client, "curl -sf http://10.77.0.101:8080/health")?;
        ensure!(answer.starts_with("ok from node"), "{answer}");
        open(stage, "/services/service:web", "main").await?;
        window.illustrate("service", 720).await?;

        until("the form of a maintenance", FAILOVER, async || {
            open(stage, "/maintenance", "main").await.ok()?;
            window.has("[data-test=start-maintenance]").await.then_some(())
        })
        .await?;
        window.go_well("[data-test=start-maintenance]").await?;
        until("the turn of node2", FAILOVER, async || {
            window.text_at("[data-test=task-node-node2]").await?.contains("no services running").then_some(())
        })
        .await?;
        window.illustrate("maintenance", 600).await?;
        window.wait_within("[data-test=task-done]", FAILOVER).await?;

        open(stage, "", HEALTHY).await?;
        let owner = host_of(&stage.clustat_x(1)?.owner)?;
        lab.set_bmc(owner, BmcMode::Silent)?;
        let (client, cut) = (stage.poll_service()?, lab.power_off(owner)?);
        if illustrations::are_wanted() {
            window.wait_within("[data-test=cluster-head][data-kind=bad]", FAILOVER).await?;
            window.wait_text("Starts here").await?;
            window.illustrate("outage", 720).await?;
        }
        client.wait_page(cut, FAILOVER, |page| page.starts_with("node") && page != host_name(owner)).map(drop)
    })
    .await
}

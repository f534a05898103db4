//! Follows docs/tour.md on the cluster of `cargo xtask demo`, and takes the pictures of the tour and the README.

use anyhow::{Result, ensure};
use browser::demo;
use browser::person::until;
use browser::stage::{FAILOVER, PASSWORD, Stage, USER, host_of, tell};
use browser::suite::Suite;
use lab::{BmcMode, Place};

const HEALTHY: &str = "[data-test=cluster-head][data-kind=ok]";

async fn open(stage: &Stage, path: &str, css: &str) -> Result<()> {
    stage.browser.visit(&format!("{}/clusters/{}{path}", Suite::inner_url(), demo::CLUSTER)).await?;
    stage.browser.wait_within(css, FAILOVER).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn demo_is_healthy_and_survives_a_power_cut_and_a_maintenance() -> Result<()> {
    tell(Stage::empty(3), async |stage| {
        let (window, lab) = (&stage.browser, &stage.suite.lab);
        let console = stage.console()?;
        console.set_up(stage.suite.setup_token(), USER, PASSWORD).await?;
        demo::create(&stage.suite, &console, |_| ()).await?;
        stage.log_in().await?;
        window.illustrate_both("overview", 720, async || open(stage, "", HEALTHY).await).await?;
        let answer = lab.sh_ok(Place::Client, "curl -sf http://10.77.0.101:8080/health")?;
        ensure!(answer.starts_with("ok from node"), "{answer}");
        open(stage, "/services/service:web", "main").await?;
        window.illustrate("service", 720).await?;

        open(stage, "", HEALTHY).await?;
        let owner = host_of(&stage.clustat_x(1)?.owner)?;
        lab.set_bmc(owner, BmcMode::Silent)?;
        lab.power_off(owner)?;
        window.wait_within("[data-test=cluster-head][data-kind=bad]", FAILOVER).await?;
        window.wait_text("Confirm node").await?;
        window.illustrate("outage", 720).await?;
        lab.set_bmc(owner, BmcMode::Works)?;
        window.wait_within(HEALTHY, FAILOVER).await?;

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
        open(stage, "", HEALTHY).await
    })
    .await
}

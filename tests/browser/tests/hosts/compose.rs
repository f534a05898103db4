//! docs/guides/walkthrough-application.md as a test: a Compose project on one node becomes a service, in the browser.

use std::time::Duration;

use anyhow::{Result, ensure};
use browser::chromium::Script;
use browser::person::{test, until};
use browser::stage::{CLUSTER, PASSWORD, Stage, USER, tell};
use lab::LabOptions;
use lab::shop::{self, ADDRESS, DIRECTORY, Shop};

/// Docker is very slow on emulated hosts.
const LIMIT: Duration = Duration::from_mins(20);

fn two_nodes(hosts: LabOptions, token_ms: u64) -> impl Future<Output = Result<Stage>> {
    let is_emulated = hosts.kernel.is_some();
    Stage::with_service_on(hosts, Script::On, move |options| {
        if is_emulated {
            // Heartbeats take much of an emulated processor.
            options.fence_daemon += " fast_detection=\"0\"";
        }
        options.token_ms = token_ms;
        options.rm = "<service name=\"web\"/>\n".to_owned();
    })
}

/// Waits until the live page shows this text in an element.
async fn see(stage: &Stage, marker: &str, text: &str) -> Result<()> {
    let shows = async || stage.browser.text_at(&test(marker)).await?.contains(text).then_some(());
    until(&format!("{text:?} in {marker}"), LIMIT, shows).await
}

async fn finish_task(stage: &Stage, button: &str) -> Result<()> {
    stage.browser.go_slowly(&test(button), &["task-done", "task-failed"].map(test).join(", "), LIMIT).await?;
    ensure!(stage.browser.has(&test("task-done")).await, "{}", stage.browser.page_text().await);
    Ok(())
}

async fn review(stage: &Stage) -> Result<()> {
    stage.browser.go_slowly(&test("check-nodes"), "[data-test=database-review], [role=alert]", LIMIT).await?;
    ensure!(stage.browser.has(&test("accept-review")).await, "{}", stage.browser.page_text().await);
    Ok(())
}

async fn open(stage: &Stage) -> Result<()> {
    stage.browser.visit(&stage.cluster_url("/services/service:shop")).await
}

/// `size`: of the replicated folder; `None` if the hosts share the directory.
async fn adopt(stage: &Stage, shop: Shop<'_>, size: Option<&str>) -> Result<()> {
    let window = &stage.browser;
    shop.start_by_hand(1)?;
    window.visit(&stage.cluster_url("/add-service")).await?;
    window.go(&test("compose-application")).await?;
    window.fill("#a-name", "shop").await?;
    window.fill("#a-directory", DIRECTORY).await?;
    window.fill("#a-address", &format!("{ADDRESS}/24")).await?;
    match size {
        Some(size) => window.fill("#a-size", size).await?,
        None => window.choose("#a-data", "shared").await?,
    }
    review(stage).await?;
    window.pictures("application-form").await?;
    finish_task(stage, "accept-review").await?;
    see(stage, "task-done", "A client got an answer").await?;
    window.pictures("application-task").await?;
    open(stage).await?;
    see(stage, "container-worker", "running").await?;
    window.pictures("application").await
}

#[tokio::test(flavor = "multi_thread")]
async fn application_is_adopted_watched_and_updated() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let hosts = shop::on_shared_folder(LabOptions::hosts(2), directory.path())?;
    tell(two_nodes(hosts, 2000), async |stage| {
        let (window, shop) = (&stage.browser, Shop { lab: &stage.suite.lab, limit: Duration::from_secs(90) });
        adopt(stage, shop, None).await?;
        shop.sh(1, "docker pause shop-worker-1")?;
        see(stage, "container-worker", "paused").await?;
        shop.sh(1, "docker unpause shop-worker-1")?;
        see(stage, "container-worker", "running").await?;
        shop.sh(1, "docker exec shop-worker-1 sh -c 'echo postgres://app:CANARY@db password=CANARY >/proc/1/fd/1'")?;
        shop.shows(1, "docker logs shop-worker-1", "CANARY")?;
        window.go(&test("log-worker")).await?;
        let console = stage.console()?;
        console.log_in(USER, PASSWORD).await?;
        let route = format!("/api/v1/clusters/{CLUSTER}/services/shop/containers/shop-worker-1");
        for log in [window.read(&test("container-log")).await?, console.page(&route).await?.html] {
            ensure!(log.contains("password=") && !log.contains("CANARY"), "{log}");
        }
        ensure!(window.read(&test("container-log")).await?.contains("<b>ready</b>"), "the log is not shown as text");
        window.pictures("application-log").await?;

        shop.build(1, "docker", "second")?;
        open(stage).await?;
        window.go(&test("update-application")).await?;
        window.choose("#a-images", "local").await?;
        review(stage).await?;
        window.pictures("application-update").await?;
        finish_task(stage, "accept-review").await?;
        shop.wait_page("second")?;

        open(stage).await?;
        window.go(&test("remove-application")).await?;
        review(stage).await?;
        finish_task(stage, "accept-review").await?;
        shop.shows(1, "! clustat | grep shop && curl -s localhost:8080/cgi-bin/orders", "0\nend")
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "over ten minutes; `cargo xtask test --all` runs it"]
async fn on_kernels_no_order_is_lost_in_power_cuts_a_split_and_a_lost_disk() -> Result<()> {
    tell(two_nodes(shop::on_kernels(LabOptions::hosts(2))?, 10_000), async |stage| {
        let shop = Shop { lab: &stage.suite.lab, limit: LIMIT };
        shop.explained(adopt(stage, shop, Some("100M")).await)?;
        see(stage, "protection", "Every write is on two nodes").await?;
        stage.browser.illustrate("application", 620).await?;
        // An open page keeps the nodes busy.
        stage.browser.visit(&stage.cluster_url("/resources")).await?;
        #[expect(clippy::print_stdout, reason = "the times of the failovers")]
        shop.explained(shop.survive()).map(|events| println!("{events}"))?;
        open(stage).await?;
        see(stage, "folder-shop", "disk failed").await?;
        stage.browser.pictures("application-alone").await?;
        stage.browser.illustrate("application-alone", 620).await
    })
    .await
}

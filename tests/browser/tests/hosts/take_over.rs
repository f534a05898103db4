//! A running Pacemaker cluster is taken over and handed back in the console, while a client requests a page.

use std::time::SystemTime;

use anyhow::{Context, Result, ensure};
use browser::chromium::Script;
use browser::person::{test, until};
use browser::stage::{FAILOVER, PASSWORD, Stage, USER, tell};
use demo::suite::{RICCI_PASSWORD, Suite};
use lab::{Endpoint, LabOptions};
use serde_json::{Value, json};

/// Waits until the task needs the user, and expects this marker.
async fn reach(stage: &Stage, marker: &str) -> Result<()> {
    let window = &stage.browser;
    let any = ["confirm-fingerprints", "confirm-switch", "task-done", "task-failed"].map(test).join(", ");
    until(marker, FAILOVER, async || window.has(&any).await.then_some(())).await?;
    ensure!(window.has(&test(marker)).await, "{}", window.page_text().await);
    Ok(())
}

async fn fill_form(stage: &Stage) -> Result<()> {
    let window = &stage.browser;
    window.visit(&format!("{}/import-pacemaker", Suite::inner_url())).await?;
    window.fill("#host", "node1").await?;
    window.go(&test("connect")).await?;
    window.fill("#source-secret", RICCI_PASSWORD).await?;
    window.go(&test("read-files")).await?;
    for row in 0..3 {
        window.fill(&format!("#node-{row}-secret"), RICCI_PASSWORD).await?;
    }
    window.pictures("take-over-form").await
}

/// From the filled form to the last confirmation.
async fn begin(stage: &Stage) -> Result<()> {
    let window = &stage.browser;
    window.go(&test("submit-take-over")).await?;
    reach(stage, "confirm-fingerprints").await?;
    window.go(&test("confirm-pairing")).await?;
    reach(stage, "confirm-switch").await?;
    window.pictures("take-over-checked").await
}

/// Continues the task, and expects it to fail with this text.
async fn expect_refusal(stage: &Stage, button: &str, text: &str) -> Result<()> {
    stage.browser.go(&test(button)).await?;
    reach(stage, "task-failed").await?;
    let page = stage.browser.page_text().await;
    ensure!(page.contains(text), "{page}");
    Ok(())
}

async fn hand_back(stage: &Stage) -> Result<()> {
    stage.browser.go(&test("hand-back")).await?;
    reach(stage, "confirm-switch").await?;
    stage.browser.go(&test("continue-task")).await?;
    reach(stage, "task-done").await?;
    expect_pacemaker(stage)
}

fn expect_pacemaker(stage: &Stage) -> Result<()> {
    let is_back = "! pidof rgmanager && ! crm_attribute -n maintenance-mode -G -q | grep true && pidof pacemakerd";
    (1..=3).try_for_each(|host| stage.suite.lab.sh_ok(Endpoint::Host(host), is_back).map(drop))
}

/// Takes the cluster over and hands it back. The browser only watches the tasks.
async fn repeat_through_the_api(stage: &Stage) -> Result<()> {
    let (lab, console) = (&stage.suite.lab, stage.console()?);
    console.log_in(USER, PASSWORD).await?;
    let (token, script) = (console.create_token("script", "administrator").await?, stage.console()?);
    let run = async |path: &str, body: Value, pauses: &[&str]| {
        let task = format!("tasks/{}", script.post_api(&token, path, &body).await?["id"].as_str().context("no task")?);
        let page = format!("{}/{task}", Suite::inner_url());
        stage.browser.visit(&page).await?;
        for pause in pauses {
            reach(stage, pause).await?;
            script.post_api(&token, &format!("{task}/confirm"), &json!({})).await?;
            stage.browser.visit(&page).await?;
        }
        reach(stage, "task-done").await.map(|()| task)
    };
    let files = json!({
        "cib_xml": lab.sh_ok(Endpoint::Host(1), "crm_resource --wait && cibadmin --query")?,
        "corosync_conf": lab.sh_ok(Endpoint::Host(1), "cat /etc/corosync/corosync.conf")?,
    });
    let nodes = ["node1", "node2", "node3"].map(|name| json!({ "name": name, "password": RICCI_PASSWORD }));
    let body = json!({ "files": files, "nodes": nodes });
    let task = run("import-pacemaker/take-over", body, &["confirm-fingerprints", "confirm-switch"]).await?;
    lab.sh_ok(Endpoint::Host(3), "! pidof pacemakerd && pidof rgmanager")?;
    run(&format!("{task}/hand-back"), json!({}), &["confirm-switch"]).await?;
    expect_pacemaker(stage)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_take_over_is_undone_and_a_complete_one_is_handed_back() -> Result<()> {
    tell(Stage::empty_and(LabOptions::hosts(3).with_pacemaker()?, Script::On), async |stage| {
        let (lab, window) = (&stage.suite.lab, &stage.browser);
        lab::pacemaker::set_up(lab)?;
        stage.console()?.set_up(stage.suite.setup_token(), USER, PASSWORD).await?;
        stage.log_in().await?;
        let (watch, client) = (stage.watch_address(), stage.poll_service()?);
        client.wait_page(SystemTime::UNIX_EPOCH, FAILOVER, |page| page == "node2")?;
        let servers = || lab.sh_ok(Endpoint::Host(2), "cat /run/apache2/apache2.pid; pidof redis-server corosync").ok();
        let before = servers();

        fill_form(stage).await?;
        window.fill("#name", "other").await?;
        window.go(&test("submit-take-over")).await?;
        ensure!(window.page_text().await.contains("cannot rename the cluster"), "the name is ignored");

        fill_form(stage).await?;
        begin(stage).await?;
        lab.sh_ok(Endpoint::Host(1), "pcs resource create late ocf:heartbeat:Dummy --disabled")?;
        expect_refusal(stage, "continue-task", "differs from the preview").await?;
        ensure!(!window.has(&test("hand-back")).await, "a hand-back is offered, but nothing has changed");
        lab.sh_ok(Endpoint::Host(1), "test ! -e /etc/cluster/cluster.conf && pcs resource delete late")?;
        lab.sh_ok(
            Endpoint::Host(1),
            "crm_resource --wait && mkdir -p /etc/cluster && touch /etc/cluster/cluster.conf",
        )?;
        expect_refusal(stage, "retry", "already exists").await?;
        hand_back(stage).await?;
        lab.sh_ok(Endpoint::Host(1), "rm /etc/cluster/cluster.conf")?;

        lab.sh_ok(Endpoint::Host(3), "systemctl mask --runtime rgmanager")?;
        fill_form(stage).await?;
        begin(stage).await?;
        expect_refusal(stage, "continue-task", "masked").await?;
        window.pictures("take-over-failed").await?;
        lab.sh_ok(Endpoint::Host(3), "systemctl unmask --runtime rgmanager")?;
        hand_back(stage).await?;

        fill_form(stage).await?;
        begin(stage).await?;
        window.go(&test("continue-task")).await?;
        reach(stage, "task-done").await?;
        window.pictures("take-over-done").await?;
        let task = window.path().await?;
        window.go(&test("task-cluster")).await?;
        stage.wait_matrix("web on node2", |told| told.owner == "node2").await?;
        window.visit(&format!("{}/clusters/shop/services/service:role", Suite::inner_url())).await?;
        window.pictures("service-replicated").await?;
        window.visit(&format!("{}/clusters/shop/add-resource?kind=replicated", Suite::inner_url())).await?;
        window.pictures("resource-replicated").await?;
        lab.sh_ok(Endpoint::Host(3), "! pidof pacemakerd && fence_check")?;
        lab.sh_ok(Endpoint::Host(3), "grep -c 'password=\"secret:' /etc/cluster/cluster.conf | grep -qx 3")?;
        window.visit(&format!("{}{task}", Suite::inner_url())).await?;
        hand_back(stage).await?;
        repeat_through_the_api(stage).await?;

        client.wait_page(SystemTime::now(), FAILOVER, |page| page == "node2")?;
        ensure!(servers() == before, "a server was restarted");
        ensure!(watch.history().len() == 1, "the address has moved: {:?}", watch.history());
        ensure!(!lab.events()?.contains("bmc: set power"), "a host was fenced");
        Ok(())
    })
    .await
}

//! Everyday tasks with luci and real hosts: a second link from the start, a rename while a node is off, and the end of
//! a cluster by luci and by `ccs`.

use std::time::SystemTime;

use anyhow::{Result, ensure};
use browser::person::{SOON, until};
use browser::stage::{CLUSTER, FAILOVER, PASSWORD, Stage, USER, host_of, others, tell};
use demo::suite::RICCI_PASSWORD;
use lab::Endpoint;

/// Succeeds on a host that belongs to no cluster.
const IS_FREE: &str = "! systemctl is-active -q corosync && ! systemctl is-active -q rgmanager && \
    ! systemctl is-enabled -q rgmanager && ! test -e /etc/cluster/cluster.conf && ! test -e /etc/corosync/authkey && \
    ! pgrep apache2";

async fn create(stage: &Stage) -> Result<()> {
    let mut fields = vec![("name".to_owned(), CLUSTER.to_owned()), ("setup-token".to_owned(), "4000".to_owned())];
    for (row, host) in (1..=3).enumerate() {
        fields.push((format!("node-{row}-name"), format!("node{host}")));
        fields.push((format!("node-{row}-secret"), RICCI_PASSWORD.to_owned()));
        fields.push((format!("setup-address-{row}"), format!("node{host}-r1")));
    }
    let fields: Vec<(&str, &str)> = fields.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let console = stage.console()?;
    console.log_in(USER, PASSWORD).await?;
    console.see_task_through(&console.submit("/create-cluster", "/create-cluster", &fields).await?.path).await?;
    let both = "corosync-cfgtool -s | grep 'LINK ID 1' && corosync-cmapctl -g totem.token | grep '= 4000'";
    stage.suite.lab.sh_ok(Endpoint::Host(1), both).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_is_created_with_two_links_renames_a_service_and_is_destroyed() -> Result<()> {
    tell(Stage::empty(3), async |stage| {
        let (lab, browser, console) = (&stage.suite.lab, &stage.browser, stage.console()?);
        console.set_up(stage.suite.setup_token(), USER, PASSWORD).await?;
        create(stage).await?;
        stage.give_service(|options| options.two_links = true).await?;
        let owner = host_of(&stage.wait_matrix("the service runs", |row| row.state == "started").await?.owner)?;
        let (watch, client) = (stage.watch_address(), stage.poll_service()?);
        client.wait_page(SystemTime::now(), SOON, |_| true)?;
        let server = || lab.sh(Endpoint::Host(owner), "pgrep -o apache2").map(|done| done.stdout);
        let (before, [absent, _]) = (server()?, others(owner));

        lab.sh_ok(Endpoint::Host(absent), "systemctl stop rgmanager corosync")?;
        lab.power_off(absent)?;
        browser.visit(&stage.cluster_url("/services/service:web/rename")).await?;
        browser.fill("#name", "www").await?;
        browser.go_well("[data-test=submit]").await?;
        lab.power_on(absent)?;
        until("the node that was off to know the new name", FAILOVER, async || {
            lab.sh_ok(Endpoint::Host(absent), "clustat -s www | grep started").ok()
        })
        .await?;
        let events = format!("/api/v1/clusters/{CLUSTER}/events?about=service:service:www");
        until("the history under the new name", SOON, async || {
            let html = console.page(&events).await.ok()?.html;
            (html.contains("service-started") && html.contains("was renamed to")).then_some(())
        })
        .await?;
        ensure!(server()? == before && !before.is_empty(), "the server was restarted");
        ensure!(watch.history().len() == 1, "the address has moved: {:?}", watch.history());
        ensure!(client.finish().iter().all(|answer| answer.ok()), "a request of the client failed");

        browser.visit(&stage.cluster_url("/destroy")).await?;
        let command = browser.read("[data-test=command]").await?;
        browser.fill("#type-name", CLUSTER).await?;
        browser.go("[data-test=confirm]").await?;
        browser.wait_within("[data-test=task-done]", FAILOVER).await?;
        (1..=3).try_for_each(|host| lab.sh_ok(Endpoint::Host(host), IS_FREE).map(drop))?;
        ensure!(watch.holders().is_empty(), "a host still has the address");

        // The nodes can form a cluster again, and the command that luci showed has the same effect.
        create(stage).await?;
        let command = format!("{command} -p {RICCI_PASSWORD}");
        ensure!(lab.sh_ok(Endpoint::Host(2), &command.replace(CLUSTER, "other")).is_err());
        lab.sh_ok(Endpoint::Host(2), &command)?;
        (1..=3).try_for_each(|host| lab.sh_ok(Endpoint::Host(host), IS_FREE).map(drop))
    })
    .await
}

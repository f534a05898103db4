//! Follows in our console the web steps of an article on Red Hat Cluster Suite with two virtual machines and a web
//! server. docs/guides/walkthrough.md describes this test, which also takes its screenshots. IPMI replaces the article's
//! `fence_xvm`.

use anyhow::{Result, ensure};
use browser::person::{SOON, until};
use browser::stage::{ClustatService, FAILOVER, PASSWORD, Stage, USER, tell};
use demo::suite::RICCI_PASSWORD;
use lab::cluster::SERVICE_ADDRESS;
use lab::{BMC_PASSWORD, BMC_USER, Endpoint, bmc_address, host_name};

const CLUSTER: &str = "shop";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_steps_of_the_article_give_its_results() -> Result<()> {
    tell(Stage::empty(2), async |stage| {
        two_nodes_join_a_cluster(stage).await?;
        fence_devices_and_methods(stage).await?;
        each_node_fences_the_other(stage).await?;
        a_domain_prefers_the_first_node(stage).await?;
        an_address_and_apache_are_one_service(stage).await?;
        the_service_is_moved_by_command_and_the_page_changes(stage).await?;
        the_active_node_crashes(stage).await?;
        everything_is_green(stage).await
    })
    .await
}

async fn picture(stage: &Stage, name: &str) -> Result<()> {
    stage.browser.pictures(&format!("walkthrough-{name}")).await
}

/// "Nodes → create → add the two nodes"; then `clustat` on both shows them online.
async fn two_nodes_join_a_cluster(stage: &Stage) -> Result<()> {
    let window = &stage.browser;
    window.visit(&stage.suite.setup_link).await?;
    window.fill("#name", USER).await?;
    window.fill("#password", PASSWORD).await?;
    window.fill("#again", PASSWORD).await?;
    window.go_well("[data-test=setup]").await?;
    window.go("[data-test=create-cluster]").await?;
    window.fill("#name", CLUSTER).await?;
    window.tick("#same-secret", true).await?;
    for (row, host) in (1..=2).enumerate() {
        window.fill(&format!("#node-{row}-name"), &host_name(host)).await?;
    }
    window.fill("#node-0-secret", RICCI_PASSWORD).await?;
    picture(stage, "1-create").await?;
    window.go_well("[data-test=submit-create]").await?;
    window.wait("[data-test=confirm-pairing]").await?;
    picture(stage, "2-fingerprints").await?;
    window.go_well("[data-test=confirm-pairing]").await?;
    window.wait_within("[data-test=task-done]", FAILOVER).await?;
    window.go("[data-test=task-cluster]").await?;
    for host in 1..=2 {
        stage.wait_badge(host, "Cluster member").await?;
        let said = stage.clustat(host);
        ensure!(said.matches("Online").count() == 2, "clustat on node{host}:\n{said}");
    }
    window.go("[data-test=tab-configure]").await?;
    window.go("[data-test=configure-network]").await?;
    window.fill("#a-token", "2000").await?;
    window.go_well("[data-test=apply-totem]").await
}

/// "Fence Devices → add". One form gives each node its device, and checks them.
async fn fence_devices_and_methods(stage: &Stage) -> Result<()> {
    let window = &stage.browser;
    window.go("[data-test=tab-fence-devices]").await?;
    window.go("[data-test=set-up-fencing]").await?;
    window.fill("#a-username", BMC_USER).await?;
    window.fill("#a-password", BMC_PASSWORD).await?;
    for host in 1..=2 {
        window.fill(&format!("#address-{}", host_name(host)), &bmc_address(host).to_string()).await?;
    }
    window.click(".advanced > summary").await?;
    window.fill("#a-cipher", "3").await?;
    picture(stage, "3-fence-device").await?;
    window.go_well("[data-test=save-and-test]").await?;
    window.wait_within("[data-test=task-done]", FAILOVER).await?;
    window.go("[data-test=tab-nodes]").await?;
    window.go(&format!("[data-test=node-{}] [data-test=open]", host_name(2))).await?;
    window.wait("[data-test=method-power]").await?;
    picture(stage, "4-fence-method").await
}

/// "vm1 # fence_node server32 … success; the other machine then powers off and boots. The same on vm2." Each loses its
/// power once, and its return proves its fence method.
async fn each_node_fences_the_other(stage: &Stage) -> Result<()> {
    let window = &stage.browser;
    window.go("[data-test=tab-overview]").await?;
    for (by, victim) in [(1, 2), (2, 1)] {
        let booted = stage.suite.lab.boot_id(victim)?;
        let name = host_name(victim);
        let cuts =
            || -> Result<usize> { Ok(stage.suite.lab.events()?.matches(&format!("{name} bmc: set power 0")).count()) };
        let before = cuts()?;
        // The cluster may fence the node again for its absence, so its power can be off briefly.
        let said = until(&format!("node{by} to have power"), FAILOVER, async || {
            stage.suite.lab.sh(Endpoint::Host(by), &format!("fence_node {name}")).ok()
        })
        .await?;
        let text = format!("{}{}", said.stdout, said.stderr);
        ensure!(text.contains(&format!("fence {name} success")), "fence_node on node{by}: {text}");
        until(&format!("{name} to boot anew"), FAILOVER, async || {
            stage.suite.lab.boot_id(victim).ok().filter(|boot| *boot != booted)
        })
        .await?;
        // Query the victim itself: the other nodes' status may be stale.
        until(&format!("{name} to be back among the members"), FAILOVER, async || {
            let said = stage.suite.lab.sh(Endpoint::Host(victim), "clustat -x").ok()?.stdout;
            (said.contains("groupmember=\"1\"") && said.matches(" rgmanager=\"1\"").count() == 2).then_some(())
        })
        .await?;
        stage.wait_badge(victim, "Cluster member").await?;
        ensure!(cuts()? == before + 1, "{name} was fenced more than once:\n{}", stage.suite.lab.events()?);
    }
    until("both fence methods to be proven", SOON, async || {
        window.text_at("[data-test=unproven]").await.is_none().then_some(())
    })
    .await
}

/// Prioritized, restricted, no failback, as in the article.
async fn a_domain_prefers_the_first_node(stage: &Stage) -> Result<()> {
    let window = &stage.browser;
    window.go("[data-test=tab-failover-domains]").await?;
    window.go("[data-test=add-domain]").await?;
    window.fill("#name", "webfail").await?;
    for flag in ["#ordered", "#restricted", "#nofailback"] {
        window.tick(flag, true).await?;
    }
    for host in 1..=2 {
        window.tick(&format!("#node-{}", host_name(host)), true).await?;
        window.fill(&format!("#priority-{}", host_name(host)), &host.to_string()).await?;
    }
    window.go("[data-test=preview-domain]").await?;
    let said = window.read("[data-test=placement]").await?;
    ensure!(said.contains("node1 failed") && said.contains("stays"), "the preview says:\n{said}");
    picture(stage, "5-failover-domain").await?;
    window.go_well("[data-test=submit-domain]").await
}

/// "First the virtual address, … then apache"; "add a service group, put both in". The template does all three.
async fn an_address_and_apache_are_one_service(stage: &Stage) -> Result<()> {
    let window = &stage.browser;
    let fill_template = async || {
        window.go("[data-test=tab-services]").await?;
        window.go("[data-test=add-service]").await?;
        window.go("[data-test=template-apache]").await?;
        window.fill("#name", "web").await?;
        window.choose("#domain", "webfail").await?;
        window.fill("#a-ip-address", &format!("{SERVICE_ADDRESS}/24")).await
    };
    window.illustrate_both("walkthrough-template", 600, fill_template).await?;
    picture(stage, "6-template").await?;
    window.go("[data-test=submit-service]").await?;
    // The pages stay on the local disks.
    window.wait("[data-test=template-review]").await?;
    picture(stage, "7-review").await?;
    window.go_well("[data-test=accept-review]").await?;
    window.wait_within("[data-test=task-done]", FAILOVER).await?;
    window.go("[data-test=task-service]").await?;
    window.go("[data-test=tab-overview]").await?;
    stage.wait_matrix("web runs on node1", |row| row.state == "started" && row.owner == "node1").await?;
    picture(stage, "8-running").await?;
    // "Enter the virtual address in Firefox": each node's page shows its name.
    stage.poll_service()?.wait_page(std::time::UNIX_EPOCH, SOON, |page| page == "node1")?;
    window.go("[data-test=matrix] [data-test=cell-node1] a").await?;
    window.wait("[data-test=why-service]").await?;
    picture(stage, "9-why").await
}

/// "clusvcadm -r apache …: the host takes the service over; the page shows another content."
async fn the_service_is_moved_by_command_and_the_page_changes(stage: &Stage) -> Result<()> {
    let client = stage.poll_service()?;
    stage.suite.lab.sh_ok(Endpoint::Host(1), "clusvcadm -r web -m node2")?;
    client.wait_page(std::time::UNIX_EPOCH, FAILOVER, |page| page == "node2")?;
    agree(stage, "node2").await
}

/// "Let the kernel of the active machine crash: the other one takes over, and the service is not interrupted."
async fn the_active_node_crashes(stage: &Stage) -> Result<()> {
    let window = &stage.browser;
    window.go("[data-test=tab-checks]").await?;
    window.go("[data-test=ready-what-if]").await?;
    window.choose("#lost", "node2").await?;
    window.go("[data-test=ask-lost]").await?;
    let foreseen = window.read("[data-test=\"change-service:web\"]").await?;
    ensure!(foreseen.contains("started on node2") && foreseen.contains("on node1"), "foreseen: {foreseen}");
    picture(stage, "10-what-if").await?;
    window.go("[data-test=tab-overview]").await?;
    let client = stage.poll_service()?;
    let cut = stage.suite.lab.power_off(2)?;
    let answer = client.wait_page(cut, FAILOVER, |page| page == "node1")?;
    ensure!(answer.ok());
    stage.wait_matrix("web runs on node1", |row| row.state == "started" && row.owner == "node1").await?;
    picture(stage, "11-taken-over").await?;
    // Fencing reboots the node, as fence_xvm did. The node rejoins, and "no failback" keeps the service in place.
    if !stage.suite.lab.is_up(2) {
        stage.suite.lab.power_on(2)?;
    }
    stage.wait_badge(2, "Cluster member").await?;
    agree(stage, "node1").await?;
    window.go("[data-test=tab-events]").await?;
    picture(stage, "12-events").await
}

/// The cluster has no problem, and no step of its setup is left.
async fn everything_is_green(stage: &Stage) -> Result<()> {
    let window = &stage.browser;
    let overview = window.driver.current_url().await?.join(&format!("/clusters/{CLUSTER}"))?.to_string();
    until("the setup to be complete", SOON, async || {
        window.visit(&format!("{overview}/set-up")).await.ok()?;
        window.has("[data-test=guide-complete]").await.then_some(())
    })
    .await?;
    window.visit(&overview).await?;
    window.wait("[data-test=cluster-head][data-kind=ok]").await?;
    picture(stage, "13-green").await
}

/// `clustat` agrees on both nodes.
async fn agree(stage: &Stage, owner: &str) -> Result<()> {
    let wanted = ClustatService { state: "started".to_owned(), owner: owner.to_owned() };
    for host in 1..=2 {
        until(&format!("clustat on node{host} to say {wanted:?}"), FAILOVER, async || {
            stage.clustat_x(host).ok().filter(|told| *told == wanted)
        })
        .await?;
    }
    Ok(())
}

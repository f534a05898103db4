//! The console's machine becomes the witness of two running nodes, with the real corosync-qnetd: from luci and from
//! `ccs`, and back, while a client requests a page.

use std::time::SystemTime;

use anyhow::{Result, ensure};
use browser::chromium::Script;
use browser::person::{SOON, test};
use browser::stage::{CLUSTER, FAILOVER, Stage, tell};
use demo::suite::RICCI_PASSWORD;
use lab::{CommandOutput, Endpoint, LabOptions, wait_for};

const WITH_WITNESS: &str = "3 3 2 Quorate";
const WITNESS_DOWN: &str = "3 2 2 Quorate";
const TWO_NODE: &str = "2 2 1 2Node Quorate WaitForAll";

/// Waits until both nodes show these expected votes, votes, quorum and flags. corosync keeps the flag `Qdevice` after
/// the device is removed.
fn wait_votes(stage: &Stage, expected: &str) -> Result<()> {
    let script = "corosync-quorumtool -s | sed -En 's/^(Expected votes|Total votes|Quorum|Flags)://p' | \
        sed s/Qdevice// | xargs";
    for host in [1, 2] {
        let votes = || stage.suite.lab.sh_ok(Endpoint::Host(host), script).unwrap_or_default();
        let found = wait_for(expected, SOON, || (votes().trim() == expected).then_some(()));
        ensure!(found.is_ok(), "node{host} has {:?}, not {expected:?}", votes());
    }
    Ok(())
}

fn ccs(stage: &Stage, place: Endpoint, words: &str) -> Result<CommandOutput> {
    stage.suite.lab.sh(place, &format!("HOME=/root ccs -h node1 -p {RICCI_PASSWORD} {words}"))
}

/// Submits the form on the page, and waits for its task.
async fn submit(stage: &Stage, button: &str) -> Result<()> {
    let window = &stage.browser;
    window.go(button).await?;
    ensure!(window.path().await?.starts_with("/tasks/"), "refused: {}", window.page_text().await);
    window.wait(&["task-done", "task-failed"].map(test).join(", ")).await?;
    ensure!(window.has(&test("task-done")).await, "{}", window.page_text().await);
    Ok(())
}

async fn set_up_in_luci(stage: &Stage) -> Result<()> {
    let (lab, window) = (&stage.suite.lab, &stage.browser);
    lab.sh_ok(Endpoint::Luci, "cluster-witness setup")?;
    ensure!(!lab.sh(Endpoint::Luci, "runuser -u luci -- cat /etc/corosync/qnetd/nssdb/key4.db")?.ok());
    window.visit(&stage.cluster_url("/set-up")).await?;
    window.wait(&test("guide-devices")).await?.scroll_into_view().await?;
    window.click("[data-test=guide-devices] summary").await?;
    window.pictures("guide-fencing").await?;
    window.go("[data-test=choice-watchdog] a").await?;
    window.pictures("witness-form").await?;
    // Only node2 knows that this address is its own.
    window.fill("#host", "10.78.0.12").await?;
    window.go(&test("set-witness")).await?;
    let refusal = window.read(&test("error-host")).await?;
    ensure!(refusal.contains("is the node node2"), "{refusal}");
    window.visit(&stage.cluster_url("/witness")).await?;
    submit(stage, &test("set-witness")).await?;
    window.pictures("witness-done").await?;
    wait_votes(stage, WITH_WITNESS)?;
    lab.sh_ok(Endpoint::Host(2), "corosync-qdevice-tool -sv | grep 'TLS active.*Yes (client certificate sent)'")
        .map(drop)
}

async fn remove_in_luci(stage: &Stage) -> Result<()> {
    stage.browser.visit(&stage.cluster_url("/witness")).await?;
    stage.browser.go(&test("remove-witness")).await?;
    submit(stage, "form[action$='/witness/remove'] button").await?;
    wait_votes(stage, TWO_NODE)?;
    let is_gone = "test ! -e /etc/corosync/qdevice/net/nssdb && ! systemctl is-enabled corosync-qdevice && \
        systemctl is-active corosync-qdevice | grep -x inactive";
    wait_for(is_gone, SOON, || stage.suite.lab.sh_ok(Endpoint::Host(2), is_gone).ok()).map(drop)
}

/// The witness is reinstalled, so its old certificate is refused and a new one replaces it.
fn replace_with_ccs(stage: &Stage) -> Result<()> {
    let lab = &stage.suite.lab;
    let old = lab.sh_ok(Endpoint::Luci, &format!("cluster-witness certificate {CLUSTER}"))?;
    lab.put(2, "/root/old", old, 0o600)?;
    lab.sh_ok(Endpoint::Luci, "rm -r /etc/corosync/qnetd/nssdb && cluster-witness setup")?;
    wait_votes(stage, WITNESS_DOWN)?;
    let refused = ccs(stage, Endpoint::Host(2), "--setwitness luci certificate=/root/old")?;
    ensure!(!refused.ok() && refused.stderr.contains("the certificate was not created on luci"), "{}", refused.stderr);
    let done = ccs(stage, Endpoint::Luci, "--setwitness luci")?;
    ensure!(
        done.ok() && done.stdout.contains("node2 has the vote of the witness.\n"),
        "{}{}",
        done.stdout,
        done.stderr
    );
    wait_votes(stage, WITH_WITNESS)?;
    // As after a reinstallation of the node.
    lab.sh_ok(Endpoint::Host(2), "rm -r /etc/corosync/qdevice/net/nssdb")?;
    let synced = ccs(stage, Endpoint::Luci, "--sync")?;
    ensure!(synced.ok(), "{}", synced.stderr);
    lab.sh_ok(Endpoint::Host(2), "test -e /etc/corosync/qdevice/net/nssdb/key4.db")?;
    wait_votes(stage, WITH_WITNESS)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn witness_is_set_up_replaced_and_removed_while_a_client_is_served() -> Result<()> {
    tell(Stage::with_service_on(LabOptions::hosts(2), Script::On, |_| ()), async |stage| {
        let lab = &stage.suite.lab;
        let owner = stage.clustat_x(1)?.owner;
        let (watch, client) = (stage.watch_address(), stage.poll_service()?);
        client.wait_page(SystemTime::UNIX_EPOCH, FAILOVER, |page| page == owner)?;
        let daemons =
            || [1, 2].map(|host| lab.sh_ok(Endpoint::Host(host), "pidof corosync && pgrep -o -x rgmanager").ok());
        let before = daemons();
        wait_votes(stage, TWO_NODE)?;
        set_up_in_luci(stage).await?;
        replace_with_ccs(stage)?;
        remove_in_luci(stage).await?;
        client.wait_page(SystemTime::now(), FAILOVER, |page| page == owner)?;
        ensure!(daemons() == before, "the cluster software was restarted");
        ensure!(watch.history().len() == 1, "the address has moved: {:?}", watch.history());
        ensure!(!lab.events()?.contains("bmc: set power"), "a host was fenced");
        Ok(())
    })
    .await
}

//! docs/guides/walkthrough-storage.md as a test, on two hosts with their own kernels.

use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use browser::chromium::Script;
use browser::person::test;
use browser::stage::{CLUSTER, PASSWORD, Stage, USER, host_of, tell};
use demo::cluster::version;
use lab::network::iscsi;
use lab::{Endpoint, LabOptions, wait_for};

/// Emulated machines are several times slower.
const SLOW: Duration = Duration::from_secs(300);
const PAGE: &str = "from the shared disk";

#[tokio::test(flavor = "multi_thread")]
async fn storage_walkthrough_leads_from_iscsi_to_gfs2() -> Result<()> {
    let hosts = LabOptions::hosts(2).local_disks(100).with_kernels()?;
    tell(Stage::with_service_on(hosts, Script::On, |options| options.token_ms = 10_000), async |stage| {
        let _server = iscsi::serve(&stage.suite.lab, 900)?;
        log_in_to_target(stage).await?;
        let owner = create_volume(stage).await?;
        crash_and_grow(stage, owner).await?;
        change_to_gfs2(stage).await?;
        create_drbd(stage).await
    })
    .await
}

/// Opens the Storage page and waits for an element.
async fn open(stage: &Stage, element: &str) -> Result<()> {
    stage.browser.visit(&stage.cluster_url("/storage")).await?;
    stage.browser.wait_within(&test(element), SLOW).await.map(drop)
}

/// Submits a form and waits for its task.
async fn submit(stage: &Stage, button: &str) -> Result<()> {
    stage.browser.go(&test(button)).await?;
    if stage.browser.has(&test("accept-warnings")).await {
        stage.browser.pictures("storage-warnings").await?;
        stage.browser.go(&test("accept-warnings")).await?;
    }
    stage.browser.wait_within(&["task-done", "task-failed", "refused"].map(test).join(", "), SLOW).await?;
    ensure!(stage.browser.has(&test("task-done")).await, "{button} failed");
    Ok(())
}

fn wait_sh(stage: &Stage, host: usize, script: &str) -> Result<String> {
    wait_for(script, SLOW, || stage.suite.lab.sh_ok(Endpoint::Host(host), script).ok())
}

async fn log_in_to_target(stage: &Stage) -> Result<()> {
    let window = &stage.browser;
    open(stage, "find-targets").await?;
    window.fill("#portal", iscsi::PORTAL).await?;
    window.go(&test("find-targets")).await?;
    window.fill("#user-1", iscsi::USER).await?;
    window.fill("#password-1", iscsi::PASSWORD).await?;
    submit(stage, "log-in").await
}

/// Returns the node that has mounted the volume.
async fn create_volume(stage: &Stage) -> Result<usize> {
    let window = &stage.browser;
    open(stage, "use-disk").await?;
    window.go(&test("use-disk")).await?;
    window.fill("#group", "web").await?;
    window.fill("#size", "300M").await?;
    window.fill("#mountpoint", "/var/www/html").await?;
    window.pictures("storage-volume").await?;
    submit(stage, "create-volume").await?;
    let owner = wait_for("an owner", SLOW, || host_of(&stage.clustat_x(1).ok()?.owner).ok())?;
    wait_sh(stage, owner, &format!("findmnt -t ext4 /var/www/html && echo {PAGE} >/var/www/html/index.html && sync"))?;
    Ok(owner)
}

async fn crash_and_grow(stage: &Stage, owner: usize) -> Result<()> {
    let survivor = 3 - owner;
    let page = format!("curl -sf --max-time 5 http://10.77.0.100/ | grep '{PAGE}'");
    wait_sh(stage, owner, &page)?;
    stage.suite.lab.crash_kernel(owner)?;
    wait_sh(stage, survivor, &format!("findmnt -t ext4 /var/www/html && {page}"))?;
    wait_sh(stage, owner, "clustat -s web | grep started")?;

    let server = wait_sh(stage, survivor, "pgrep -o apache2")?;
    let poller = stage.poll_service()?;
    open(stage, "grow-volume").await?;
    stage.browser.fill("#add-web-data", "200M").await?;
    submit(stage, "grow-volume").await?;
    poller.wait_page(SystemTime::now(), SLOW, |page| page == PAGE)?;
    ensure!(wait_sh(stage, survivor, "pgrep -o apache2")? == server, "the web server was restarted");
    let size: u64 = wait_sh(stage, survivor, "df --output=size -m /var/www/html | tail -1")?.trim().parse()?;
    ensure!(size > 400, "the file system has {size} MB");
    Ok(())
}

async fn change_to_gfs2(stage: &Stage) -> Result<()> {
    let window = &stage.browser;
    wait_sh(stage, 1, "clusvcadm -d web")?;
    let console = stage.console()?;
    console.log_in(USER, PASSWORD).await?;
    let without_volume = |text: &str| {
        let lines = text.lines().filter(|line| !line.contains("<lvm ") && !line.contains("<fs "));
        let [old, new] = [0, 1].map(|more| format!("config_version=\"{}\"", version(text) + more));
        lines.collect::<Vec<_>>().join("\n").replace(&old, &new)
    };
    console.change_conf(CLUSTER, "remove the volume", without_volume).await?;

    open(stage, "use-disk").await?;
    let disk = window.read("[data-test=disks] tbody th").await?;
    window.go(&test("use-disk")).await?;
    window.fill("#group", "files").await?;
    window.fill("#mountpoint", "/var/www/html").await?;
    window.choose("#file-system", "gfs2").await?;
    window.choose("#service", "").await?;
    window.fill("#erase", disk.split_whitespace().next().unwrap_or_default()).await?;
    submit(stage, "create-volume").await?;
    for host in [1, 2] {
        wait_sh(stage, host, &format!("findmnt -t gfs2 /var/www/html && echo node{host} >>/var/www/html/index.html"))?;
    }
    ensure!(wait_sh(stage, 1, "cat /var/www/html/index.html")? == "node1\nnode2\n", "a write is missing");
    Ok(())
}

async fn create_drbd(stage: &Stage) -> Result<()> {
    let window = &stage.browser;
    open(stage, "locks").await?;
    window.go(&test("new-drbd")).await?;
    window.fill("#resource", "uploads").await?;
    window.choose("#disk-node1", "local1").await?;
    window.choose("#disk-node2", "local2").await?;
    window.fill("#mountpoint", "/srv/uploads").await?;
    window.pictures("storage-drbd").await?;
    submit(stage, "create-drbd").await?;
    open(stage, "drbd").await?;
    wait_sh(stage, 1, "clusvcadm -e web -m node1; findmnt /srv/uploads")?;
    // Without a reload.
    window.wait_text("primary").await?;
    window.pictures("storage-state").await
}

//! A replicated PostgreSQL on hosts as `apt install` leaves them. Everything is done in the browser; a real client on
//! another machine writes and reads.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use browser::chromium::Script;
use browser::person::{test, until};
use browser::stage::{Stage, tell};
use lab::cluster::SERVICE_ADDRESS;
use lab::{Endpoint, LabOptions, wait_for};

const ADDRESS: &str = "10.77.0.83";
const SOON: Duration = Duration::from_secs(90);
const UP_TO_DATE: &str = "up-to-date replica";

/// The client, with the login that the console has shown.
struct Client<'a> {
    stage: &'a Stage,
    command: String,
}

impl Client<'_> {
    /// Repeats the statement until it succeeds and prints `expected`.
    fn expect(&self, statement: &str, expected: &str) -> Result<()> {
        let run = || self.stage.suite.lab.sh(Endpoint::Luci, &format!("{} \"{statement}\"", self.command));
        let is_right = || run().ok().filter(|said| said.ok() && said.stdout.trim() == expected);
        wait_for(statement, SOON, is_right).map(drop).with_context(|| format!("{:?}", run()))
    }

    fn add_row(&self, row: u32) -> Result<()> {
        self.expect(&format!("insert into t values ({row}) on conflict do nothing"), "")
    }

    fn expect_rows(&self, rows: &str) -> Result<()> {
        self.expect("select string_agg(v::text, ' ' order by v) from t", rows)
    }
}

async fn open(stage: &Stage) -> Result<()> {
    stage.browser.visit(&stage.cluster_url("/services/service:db")).await
}

/// Waits until the live page shows this text in an element.
async fn see(stage: &Stage, marker: &str, text: &str) -> Result<()> {
    let shows = async || stage.browser.text_at(&test(marker)).await?.contains(text).then_some(());
    until(&format!("{text:?} in {marker}"), SOON, shows).await
}

async fn choose_for_copy(stage: &Stage, node: &str, action: &str) -> Result<()> {
    let copy = test(&format!("copy-{node}"));
    stage.browser.click(&format!("{copy} summary")).await?;
    stage.browser.go(&format!("{copy} {}", test(action))).await
}

/// From the installed packages to the first row.
async fn create(stage: &Stage) -> Result<Client<'_>> {
    let (window, lab) = (&stage.browser, &stage.suite.lab);
    // The lab has disabled what the package starts.
    for host in 1..=lab.hosts() {
        lab.sh_ok(Endpoint::Host(host), "systemctl enable --now --no-block postgresql 2>&1")?;
    }
    window.visit(&stage.cluster_url("/add-service")).await?;
    window.go(&test("database-postgresql")).await?;
    window.fill("#a-name", "db").await?;
    window.fill("#a-address", &format!("{ADDRESS}/24")).await?;
    window.go_well(&test("submit-database")).await?;
    window.pictures("database-form").await?;
    window.illustrate("database-form", 960).await?;
    window.go(&test("accept-review")).await?;
    window.wait_within(&["task-done", "task-failed"].map(test).join(", "), SOON).await?;
    let end = window.text_at(&test("task-done")).await.unwrap_or_default();
    ensure!(
        end.contains(&format!("A client got an answer from {ADDRESS}:5432 on node1")),
        "the task ended with {end:?}"
    );
    window.pictures("database-task").await?;
    window.go(&test("task-login")).await?;
    let (user, password) = (window.read("#login-user").await?, window.read("#login-password").await?);
    let command = format!("PGCONNECT_TIMEOUT=2 PGPASSWORD={password} timeout 10 psql -qAt -h {ADDRESS} -U {user} -c");
    let client = Client { stage, command };
    client.expect("create table if not exists t (v int primary key)", "")?;
    client.add_row(1)?;
    let stranger = lab.sh(Endpoint::Luci, &format!("psql -w -h {ADDRESS} -U {user} -c 'select 1' 2>&1"))?;
    ensure!(stranger.stdout.contains("no password supplied"), "a client without the password got {stranger:?}");
    open(stage).await?;
    see(stage, "protection", "Every commit is on two nodes").await?;
    window.pictures("database").await?;
    window.illustrate("database", 720).await?;
    Ok(client)
}

async fn switch_to(stage: &Stage, node: &str) -> Result<()> {
    see(stage, &format!("copy-{node}"), "can take over").await?;
    stage.browser.choose("#target", node).await?;
    stage.browser.go(&test("relocate")).await?;
    stage.browser.go(&test("confirm")).await?;
    see(stage, "owner", node).await
}

fn journals(stage: &Stage) -> String {
    let lab = &stage.suite.lab;
    let of = |host| lab.sh(Endpoint::Host(host), "journalctl -n 25 -u '*postgresql*' -u 'rgmanager-*'");
    (1..=lab.hosts()).filter_map(|host| Some(of(host).ok()?.stdout)).collect()
}

fn small_cluster(hosts: usize) -> impl Future<Output = Result<Stage>> {
    Stage::with_service_on(LabOptions::hosts(hosts), Script::On, |options| {
        options.rm = format!("<service name=\"web\"><ip address=\"{SERVICE_ADDRESS}/24\"/></service>\n");
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn one_form_leads_to_a_first_row_that_the_standby_has() -> Result<()> {
    tell(small_cluster(2), async |stage| {
        let story = async {
            let client = create(stage).await?;
            switch_to(stage, "node2").await?;
            client.add_row(2)?;
            client.expect_rows("1 2")
        };
        Box::pin(story).await.with_context(|| journals(stage))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn from_fresh_hosts_to_a_first_row_that_survives_a_power_cut() -> Result<()> {
    tell(Stage::empty(3), async |stage| {
        let story = async {
            crate::story::set_the_administrator(stage).await?;
            crate::story::create_the_cluster(stage).await?;
            crate::story::add_fencing(stage).await?;
            // The one-time link names luci by its host name, and the session is valid only for that name.
            stage.log_in().await?;
            let client = create(stage).await?;
            stage.suite.lab.power_off(1)?;
            client.add_row(2)?;
            client.expect_rows("1 2")?;
            see(stage, "copy-node1", UP_TO_DATE).await
        };
        Box::pin(story).await.with_context(|| journals(stage))
    })
    .await
}

async fn look_after(stage: &Stage) -> Result<()> {
    let (window, lab) = (&stage.browser, &stage.suite.lab);
    let client = create(stage).await?;
    choose_for_copy(stage, "node3", "remove-copy").await?;
    window.go_well(&test("confirm")).await?;
    client.add_row(2)?;
    let page = format!("{}{}", demo::suite::Suite::inner_url(), window.path().await?);
    window.click("#add-copy summary").await?;
    window.go(&test("add-copy-node3")).await?;
    until("node3 to report its earlier copy as other data", SOON, async || {
        window.fill("#replace", "node3").await.ok()?;
        window.go(&test("check-again")).await.ok()?;
        window.has(&test("accept-review")).await.then_some(())
    })
    .await?;
    window.go(&test("accept-review")).await?;
    window.wait_within(&test("task-done"), SOON).await?;
    window.visit(&page).await?;
    see(stage, "copy-node3", UP_TO_DATE).await?;
    lab.sh_ok(Endpoint::Host(3), "test -f /var/lib/postgresql/*/main.other/PG_VERSION")?;

    let folders =
        || Ok::<_, anyhow::Error>(lab.sh_ok(Endpoint::Host(2), "ls -d /var/lib/postgresql/*/main.*")?.lines().count());
    let before = folders()?;
    choose_for_copy(stage, "node2", "rebuild-copy").await?;
    window.go_well(&test("confirm")).await?;
    wait_for("node2 to keep its old folder", SOON, || (folders().ok()? > before).then_some(()))?;
    see(stage, "copy-node2", UP_TO_DATE).await?;

    // This setting needs a restart of every copy.
    window.go(&test("database-settings")).await?;
    window.fill("#a-settings", "max_connections = 123").await?;
    window.pictures("database-settings").await?;
    window.go_well(&test("submit-database")).await?;
    client.expect("show max_connections", "123")?;
    client.add_row(3)?;
    for host in 1..=3 {
        let shown = || lab.sh_ok(Endpoint::Host(host), "runuser -u postgres -- psql -Atc 'show max_connections'").ok();
        wait_for("the setting on every copy", SOON, || shown().filter(|value| value.trim() == "123"))?;
    }
    see(stage, "protection", "Every commit is on two nodes").await?;
    client.expect_rows("1 2 3")?;

    let primary = browser::stage::host_of(&window.read(&test("owner")).await?)?;
    window.visit(&stage.cluster_url("/services/service:db/delete")).await?;
    window.go_well(&test("confirm")).await?;
    let plain = "systemctl is-active -q postgresql@*-main.service && runuser -u postgres -- psql db_app -qAtc \
        'insert into t values (4) on conflict do nothing; select count(*) from t'";
    wait_for("a plain server with the data", SOON, || {
        lab.sh_ok(Endpoint::Host(primary), plain).ok().filter(|rows| rows.trim() == "4")
    })?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_are_removed_added_rebuilt_and_restarted_and_a_plain_server_remains() -> Result<()> {
    tell(small_cluster(3), async |stage| Box::pin(look_after(stage)).await.with_context(|| journals(stage))).await
}

//! From the first login to a service on three fenced nodes, with every click and field counted.

#![expect(clippy::print_stdout, reason = "the counts are worth reading")]

use std::time::UNIX_EPOCH;

use anyhow::{Result, ensure};
use browser::chromium::Chromium;
use browser::person::test;
use browser::stage::{FAILOVER, PASSWORD, Stage, USER, host_of, tell};
use demo::suite::RICCI_PASSWORD;
use lab::cluster::SERVICE_ADDRESS;
use lab::{BMC_PASSWORD, BMC_USER, Endpoint, bmc_address, host_name};

const CLICKS_MAX: u32 = 15;
const FIELDS_MAX: u32 = 14;

struct CountingUser<'a> {
    window: &'a Chromium,
    clicks: u32,
    fields: u32,
}

impl CountingUser<'_> {
    async fn go(&mut self, name: &str) -> Result<()> {
        self.window.wait_within(&test(name), FAILOVER).await?;
        self.clicks += 1;
        self.window.go(&test(name)).await
    }

    async fn fill(&mut self, fields: &[(&str, &str)]) -> Result<()> {
        for (css, text) in fields {
            self.fields += 1;
            self.window.fill(css, text).await?;
        }
        Ok(())
    }

    async fn tick(&mut self, css: &str) -> Result<()> {
        self.clicks += u32::from(!self.window.wait(css).await?.is_selected().await?);
        self.window.tick(css, true).await
    }

    async fn unfold(&mut self, css: &str) -> Result<()> {
        self.clicks += 1;
        self.window.click(css).await
    }
}

/// Hosts have no interface to their BMC; a script answers `ipmitool lan print` for it.
fn connect_board(stage: &Stage, host: usize) -> Result<()> {
    let script = format!(
        "#!/bin/sh\n[ \"$1\" = lan ] || exec /usr/bin/ipmitool.real \"$@\"\n\
         [ \"$3\" = 2 ] && echo 'IP Address              : {}'\n",
        bmc_address(host)
    );
    stage.suite.lab.put(host, "/root/ipmitool", script, 0o755)?;
    let install = "mv /usr/bin/ipmitool /usr/bin/ipmitool.real && cp /root/ipmitool /usr/bin && touch /dev/ipmi0";
    stage.suite.lab.sh_ok(Endpoint::Host(host), install).map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn protected_service_takes_at_most_15_clicks_and_14_fields() -> Result<()> {
    tell(Stage::empty(3), async |stage| {
        stage.remove_unused_agents()?;
        (1..=3).try_for_each(|host| connect_board(stage, host))?;
        let (window, lab) = (&stage.browser, &stage.suite.lab);
        let mut user = CountingUser { window, clicks: 0, fields: 0 };
        window.visit(&stage.suite.setup_link).await?;
        user.fill(&[("#name", USER), ("#password", PASSWORD), ("#again", PASSWORD)]).await?;
        user.go("setup").await?;

        user.go("create-cluster").await?;
        user.fill(&[("#name", "shop"), ("#node-0-name", "node1"), ("#node-0-secret", RICCI_PASSWORD)]).await?;
        user.fill(&[("#node-1-name", "node2"), ("#node-2-name", "node3")]).await?;
        user.tick("#same-secret").await?;
        user.go("submit-create").await?;
        user.go("confirm-pairing").await?;

        user.go("task-next").await?;
        user.fill(&[("#a-username", BMC_USER), ("#a-password", BMC_PASSWORD)]).await?;
        ensure!(window.wait("#watchdog").await?.is_selected().await?, "the watchdog is not proposed");
        window.pictures("fence-setup").await?;
        // The simulated boards do not list their cipher suites.
        user.unfold(".advanced > summary").await?;
        user.fill(&[("#a-cipher", "3")]).await?;
        user.go("save-and-test").await?;
        window.wait_within(&test("task-done"), FAILOVER).await?;
        window.pictures("fence-setup-done").await?;

        for step in ["tab-services", "add-service", "template-apache"] {
            user.go(step).await?;
        }
        user.fill(&[("#name", "web"), ("#a-ip-address", &format!("{SERVICE_ADDRESS}/24"))]).await?;
        user.go("submit-service").await?;
        user.go("accept-review").await?;
        window.wait_within(&test("task-done"), FAILOVER).await?;
        let CountingUser { clicks, fields, .. } = user;
        println!("{clicks} clicks, {fields} fields");
        ensure!(clicks <= CLICKS_MAX && fields <= FIELDS_MAX, "{clicks} clicks, {fields} fields");

        let (client, owner) = (stage.poll_service()?, host_of(&stage.clustat_x(1)?.owner)?);
        client.wait_page(UNIX_EPOCH, FAILOVER, |page| page == host_name(owner))?;
        let cut = lab.power_off(owner)?;
        client.wait_page(cut, FAILOVER, |page| page.starts_with("node") && page != host_name(owner))?;
        Ok(())
    })
    .await
}

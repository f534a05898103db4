//! The fixture of the browser tests: the suite and a browser on a lab, host queries, and failure diagnostics. Tests run
//! sequentially because each needs most of the machine.

use std::future::Future;
use std::net::{IpAddr, SocketAddrV4};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use lab::cluster::{ClusterOptions, SERVICE_ADDRESS, built_programs};
use lab::{
    BMC_PASSWORD, BMC_USER, BmcMode, Endpoint, HolderWatch, HttpPoller, Lab, LabOptions, bmc_address, host_name,
};
use tokio::sync::{Mutex, MutexGuard};

use crate::chromium::{Chromium, Script};
use crate::person::until;
use demo::cluster::version;
use demo::console::Console;
use demo::suite::{RICCI_PASSWORD, Suite};

/// Name of the administrator of luci.
pub const USER: &str = "admin";
/// Password of the administrator of luci.
pub const PASSWORD: &str = "admin-of-the-story";
/// Name of the cluster.
pub const CLUSTER: &str = "story";
/// The clustered service.
pub const SERVICE: &str = "service:web";
/// Timeout for recovery from a fault on a busy machine.
pub const FAILOVER: Duration = Duration::from_secs(120);

/// ricci runs every installed agent once for its metadata, which costs more processor time than most tests. Tests that
/// begin with [`Stage::empty`] keep all agents. An emulated host gets them back at each boot, hence the rule.
const REMOVE_UNUSED_AGENTS: &str = "{ grep -lE '^#!.*python' /usr/sbin/fence_* -I; ls -d /usr/lib/ocf/resource.d/heartbeat/*; } | \
    grep -vE '/(fence_ipmilan|IPaddr2|apache|Filesystem|LVM-activate|nfsserver|exportfs)$' | \
    sed 's/^/r /' >/etc/tmpfiles.d/agents.conf && cut -c3- /etc/tmpfiles.d/agents.conf | xargs rm";

static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());

/// A lab, luci and a browser.
pub struct Stage {
    pub browser: Chromium,
    pub suite: Suite,
    _alone: MutexGuard<'static, ()>,
}

/// A service's status from `clustat -x`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClustatService {
    pub state: String,
    pub owner: String,
}

impl Stage {
    /// Freshly installed hosts, an unconfigured luci and a browser window.
    pub async fn empty(hosts: usize) -> Result<Self> {
        Self::empty_and(LabOptions::hosts(hosts), Script::On).await
    }

    /// Like `empty`, on custom hosts.
    pub async fn empty_and(hosts: LabOptions, script: Script) -> Result<Self> {
        let alone = ONE_AT_A_TIME.lock().await;
        let suite = Suite::with_options(hosts, 0)?;
        let screenshots = screenshots()?;
        let browser = lab::before_the_test(Chromium::open(&suite.lab, (1280, 900), script, &screenshots).await)?;
        Ok(Self { browser, suite, _alone: alone })
    }

    /// A three-node cluster with fencing and the service `web`, created through luci's pages without the browser. The
    /// user is logged in and on the cluster's page.
    pub async fn with_service(change: impl FnOnce(&mut ClusterOptions)) -> Result<Self> {
        Self::with_service_and(Script::On, change).await
    }

    /// Like `with_service`, with JavaScript enabled or disabled.
    pub async fn with_service_and(script: Script, change: impl FnOnce(&mut ClusterOptions)) -> Result<Self> {
        Self::with_service_on(LabOptions::hosts(3), script, change).await
    }

    /// Like `with_service`, on custom hosts.
    pub async fn with_service_on(
        hosts: LabOptions,
        script: Script,
        change: impl FnOnce(&mut ClusterOptions),
    ) -> Result<Self> {
        let stage = Self::empty_and(hosts, script).await?;
        match stage.prepare(change).await {
            Ok(()) => Ok(stage),
            Err(error) => Err(error.context(stage.story_so_far().await)),
        }
    }

    /// Leaves the agents for IPMI, addresses, Apache, file systems and NFS.
    pub fn remove_unused_agents(&self) -> Result<()> {
        let lab = &self.suite.lab;
        (1..=lab.hosts()).try_for_each(|host| lab.sh_ok(Endpoint::Host(host), REMOVE_UNUSED_AGENTS).map(drop))
    }

    async fn prepare(&self, change: impl FnOnce(&mut ClusterOptions)) -> Result<()> {
        self.remove_unused_agents()?;
        let console = self.console()?;
        console.set_up(self.suite.setup_token(), USER, PASSWORD).await?;
        let nodes: Vec<String> = (1..=self.suite.lab.hosts()).map(host_name).collect();
        console.create_cluster(CLUSTER, &nodes, RICCI_PASSWORD).await?;
        self.give_service(change).await
    }

    /// Gives the cluster fencing and the service `web`, and opens its page.
    pub async fn give_service(&self, change: impl FnOnce(&mut ClusterOptions)) -> Result<()> {
        let mut wanted = ClusterOptions::web(self.suite.lab.hosts());
        change(&mut wanted);
        // Use the same spelling as luci's fence device form.
        let conf = |text: &str| {
            wanted
                .conf(version(text) + 1)
                .replace("name=\"lab\"", &format!("name=\"{CLUSTER}\""))
                .replace(" username=", " login=")
                .replace(" password=", " passwd=")
        };
        let console = self.console()?;
        console.log_in(USER, PASSWORD).await?;
        console.change_conf(CLUSTER, "fencing and a service", conf).await?;
        self.log_in().await?;
        self.browser.visit(&self.cluster_url("")).await?;
        self.wait_matrix_anew("the service runs", |row| row.state == "started").await?;
        Ok(())
    }

    /// A client of luci's pages that is independent of the browser.
    pub fn console(&self) -> Result<Console> {
        Console::open(&self.suite.url())
    }

    /// Logs in through the login form.
    pub async fn log_in(&self) -> Result<()> {
        let browser = &self.browser;
        browser.visit(&format!("{}/login", Suite::inner_url())).await?;
        browser.fill("#name", USER).await?;
        browser.fill("#password", PASSWORD).await?;
        browser.go("[data-test=login]").await
    }

    /// Fills in the form of a new fence device `bmcN` for the BMC of a host; does not submit it.
    pub async fn fill_fence_device(&self, host: usize) -> Result<()> {
        let window = &self.browser;
        window.go("[data-test=tab-fence-devices]").await?;
        window.go("[data-test=add-fence-device]").await?;
        window.go("[data-test=agent-fence_ipmilan]").await?;
        // The form has only the common fields until a node has reported the agent's parameters.
        until("the parameters of fence_ipmilan", Duration::from_secs(180), async || {
            if window.has("#a-ip").await {
                return Some(());
            }
            window.driver.refresh().await.ok().and(None)
        })
        .await?;
        window.fill("#name", &format!("bmc{host}")).await?;
        window.fill("#a-ip", &bmc_address(host).to_string()).await?;
        window.fill("#a-username", BMC_USER).await?;
        window.fill("#a-password", BMC_PASSWORD).await?;
        window.choose("#a-lanplus", "1").await?;
        window.click(".advanced > summary").await?;
        window.fill("#a-cipher", "3").await?;
        window.fill("#a-power_wait", "0").await
    }

    /// The URL of a cluster page, as seen from the browser.
    pub fn cluster_url(&self, path: &str) -> String {
        format!("{}/clusters/{CLUSTER}{path}", Suite::inner_url())
    }

    /// The service's row in the displayed matrix.
    pub async fn matrix(&self) -> Option<ClustatService> {
        let row = format!("[data-test=matrix] [data-test=\"service-{SERVICE}\"]");
        let element = self.browser.wait_within(&row, Duration::ZERO).await.ok()?;
        let owner = element.attr("data-owner").await.ok()??;
        let state = self.state_at(&format!("{row} [data-test=state] .badge")).await?;
        Some(ClustatService { state, owner })
    }

    /// Waits until the matrix shows a text.
    pub async fn wait_matrix(&self, what: &str, wanted: impl Fn(&ClustatService) -> bool) -> Result<ClustatService> {
        let what = format!("the matrix to say that {what}");
        until(&what, FAILOVER, async || self.matrix().await.filter(|row| wanted(row))).await
    }

    /// Like `wait_matrix`, but keeps reloading a page that has no live updates.
    pub async fn wait_matrix_anew(
        &self,
        what: &str,
        wanted: impl Fn(&ClustatService) -> bool,
    ) -> Result<ClustatService> {
        let what = format!("the matrix, loaded anew, to say that {what}");
        until(&what, FAILOVER, async || {
            let row = self.matrix().await.filter(|row| wanted(row));
            if row.is_none() {
                self.browser.driver.refresh().await.ok()?;
            }
            row
        })
        .await
    }

    /// A node's status in the matrix.
    pub async fn node_badge(&self, host: usize) -> Option<String> {
        let css = format!("[data-test=matrix] [data-test=\"node-{}\"] .badge", host_name(host));
        self.state_at(&css).await
    }

    /// The state of a badge, in the words of the commands.
    async fn state_at(&self, css: &str) -> Option<String> {
        self.browser.wait_within(css, Duration::ZERO).await.ok()?.attr("data-state").await.ok()?
    }

    /// Waits until the matrix shows this status for a node.
    pub async fn wait_badge(&self, host: usize, badge: &str) -> Result<()> {
        let what = format!("the matrix to say that {} is {badge:?}", host_name(host));
        until(&what, FAILOVER, async || (self.node_badge(host).await? == badge).then_some(())).await
    }

    /// Causes a fault and waits until the matrix shows that the host is being fenced. Its BMC does not respond until
    /// then, because fencing can end before the page is updated.
    pub async fn fail_visibly<T>(&self, host: usize, fault: impl FnOnce(&Lab) -> Result<T>) -> Result<T> {
        let lab = &self.suite.lab;
        lab.set_bmc(host, BmcMode::Silent)?;
        let result = fault(lab)?;
        self.wait_badge(host, "being fenced").await?;
        lab.set_bmc(host, BmcMode::Works)?;
        Ok(result)
    }

    /// `clustat -x` on a host.
    pub fn clustat_x(&self, host: usize) -> Result<ClustatService> {
        let said = self.suite.lab.sh_ok(Endpoint::Host(host), "clustat -x")?;
        let group = said.split("<group ").find(|part| part.contains(&format!("name=\"{SERVICE}\"")));
        let group = group.with_context(|| format!("clustat -x says nothing of {SERVICE}:\n{said}"))?;
        let value = |name: &str| {
            let (_, rest) = group.split_once(&format!(" {name}=\""))?;
            rest.split_once('"').map(|(value, _)| value.to_owned())
        };
        match (value("state_str"), value("owner")) {
            (Some(state), Some(owner)) => Ok(ClustatService { state, owner }),
            _ => bail!("clustat -x cannot be read:\n{said}"),
        }
    }

    /// `clustat` on a host, as text.
    pub fn clustat(&self, host: usize) -> String {
        self.suite.lab.sh(Endpoint::Host(host), "clustat").map_or_else(
            |error| format!("clustat could not be run: {error:#}"),
            |said| format!("{}{}", said.stdout, said.stderr),
        )
    }

    /// Monitors which host holds the service's address.
    pub fn watch_address(&self) -> HolderWatch {
        self.suite.lab.watch_address(service_address())
    }

    /// Starts a client that polls the service's page.
    pub fn poll_service(&self) -> Result<HttpPoller> {
        let IpAddr::V4(address) = service_address() else { bail!("the service has no IPv4 address") };
        self.suite.lab.poll_http(SocketAddrV4::new(address, 80), "/")
    }

    /// Diagnostics for a failed test.
    async fn story_so_far(&self) -> String {
        let mut text = format!("── page {}\n", self.browser.path().await.unwrap_or_default());
        text += &self.browser.page_text().await;
        text += &self.suite.logs();
        for host in 1..=self.suite.lab.hosts() {
            text += &format!("\n── clustat of node{host}\n{}", self.clustat(host));
        }
        text
    }
}

/// Runs a test on the fixture and prints diagnostics if it fails.
pub async fn tell<S: Future<Output = Result<Stage>>>(
    stage: S,
    story: impl AsyncFnOnce(&mut Stage) -> Result<()>,
) -> Result<()> {
    let mut stage = stage.await?;
    let end = story(&mut stage).await;
    if let Err(error) = end {
        let _ = stage.browser.picture("went-wrong").await;
        let told = stage.story_so_far().await;
        return Err(error.context(told));
    }
    let Stage { browser, suite, _alone } = stage;
    let too_wide = browser.too_wide();
    drop(browser);
    let Suite { lab, .. } = suite;
    lab.down()?;
    ensure!(too_wide.is_empty(), "pages that do not fit a phone: {too_wide:?}");
    Ok(())
}

/// The number of the host with this name.
pub fn host_of(name: &str) -> Result<usize> {
    (1..=3).find(|host| host_name(*host) == name).with_context(|| format!("there is no host {name:?}"))
}

/// The other two hosts.
pub fn others(host: usize) -> [usize; 2] {
    match host {
        1 => [2, 3],
        2 => [1, 3],
        _ => [1, 2],
    }
}

fn service_address() -> IpAddr {
    SERVICE_ADDRESS.parse().expect("the lab's service address is an address")
}

/// The screenshot directory, next to the build output.
pub fn screenshots() -> Result<PathBuf> {
    let programs = built_programs()?;
    Ok(programs.parent().context("the programs lie nowhere")?.join("screenshots"))
}

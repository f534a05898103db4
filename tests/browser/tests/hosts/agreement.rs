//! Twelve kinds of trouble: the headline, the list of clusters, `clustat`, the metrics and a notification agree with
//! each other and with a client, and are green again after the repair. A failure carries its cause everywhere.

#![expect(clippy::print_stderr, reason = "the time for each trouble is worth reading")]

use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, ensure};
use browser::person::{SOON, until};
use browser::stage::{CLUSTER, FAILOVER, Stage, host_of, others, tell};
use lab::{BMC_PASSWORD, BmcMode, Endpoint, host_name};

use crate::observers::{Observers, nginx, text};

/// From the fault until everybody knows of it.
const AGREEMENT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum InjectedFault {
    HangingServer,
    ClosedFirewall,
    ErrorAnswer,
    LostDisk,
    DuplicateUnit,
    FullStateDisk,
    WrongFencePassword,
    StoppedRicci,
    StoppedRgmanager,
    LostGateway,
    UnfencedOwner,
    DeadWitness,
}

/// The nodes of this test have no certificates.
const WITNESS: &str =
    "echo 'COROSYNC_QNETD_OPTIONS=\"-s on\"' >/etc/default/corosync-qnetd; systemctl start corosync-qnetd";

/// An empty file system on a loop device; detached when dropped.
struct Disk {
    device: String,
    _folder: tempfile::TempDir,
}

impl Disk {
    fn new() -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let script = "truncate -s 64M image && mkfs.ext4 -q image && losetup --find --show image";
        let made = Command::new("sh").args(["-c", script]).current_dir(folder.path()).output()?;
        ensure!(made.status.success(), "{made:?}");
        Ok(Self { device: String::from_utf8(made.stdout)?.trim().to_owned(), _folder: folder })
    }

    /// The command that shows it to a host as /dev/data.
    fn plug(&self) -> String {
        format!("mknod /dev/data b 7 {}", self.device.trim_start_matches("/dev/loop"))
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // A busy device is detached when its last user closes it.
        let _ = Command::new("losetup").args(["--detach", &self.device]).status();
    }
}

/// One trouble in a cluster.
struct Case<'a> {
    all: &'a Observers<'a>,
    trouble: InjectedFault,
    owner: usize,
    /// A node without services. A third one runs `clustat`.
    spare: usize,
    disk: Option<&'a Disk>,
}

impl Case<'_> {
    fn on(&self, host: usize, script: &str) -> Result<()> {
        self.all.stage.suite.lab.sh_ok(Endpoint::Host(host), script).map(drop)
    }

    fn everywhere(&self, script: &str) -> Result<()> {
        (1..=3).try_for_each(|host| self.on(host, script))
    }

    /// Drops these packets on a host.
    fn firewall(&self, host: usize, hook: &str, packets: &str) -> Result<()> {
        let chain = format!("add chain inet trouble wall {{ type filter hook {hook} priority 0; }}");
        self.on(host, &format!("nft 'add table inet trouble; {chain}; add rule inet trouble wall {packets} drop'"))
    }

    async fn insert(&self, before: &str, xml: &str) -> Result<()> {
        let change = |conf: &str| conf.replacen(before, &format!("{xml}{before}"), 1);
        self.all.console.change_conf(CLUSTER, "something that can fail", change).await
    }

    async fn set_fence_password(&self, password: &str) -> Result<()> {
        let (stage, name) = (self.all.stage, host_name(self.spare));
        stage.browser.visit(&stage.cluster_url(&format!("/fence-devices/bmc-{name}"))).await?;
        stage.browser.fill("#a-passwd", password).await?;
        stage.browser.go_well("[data-test=submit-fence-device]").await
    }

    /// Adds what is going to fail.
    async fn prepare(&self) -> Result<()> {
        let lab = &self.all.stage.suite.lab;
        let wait = async |what: &str, script: &str| {
            until(what, SOON, async || lab.sh_ok(Endpoint::Host(self.owner), script).ok()).await.map(drop)
        };
        match self.trouble {
            InjectedFault::LostDisk => {
                self.everywhere(&format!("mkdir -p /srv/data; {}", self.disk.context("a disk")?.plug()))?;
                let fs = "<fs name=\"data\" device=\"/dev/data\" mountpoint=\"/srv/data\" fstype=\"ext4\"/>";
                self.insert("<clientcheck", fs).await?;
                wait("the disk to be mounted", "mountpoint /srv/data").await
            }
            InjectedFault::LostGateway => {
                let target = format!("<target name=\"gateway\" address=\"{}\"/>", Endpoint::Client.address());
                self.insert("<service ", &format!("<connectivity lost_after=\"4\">{target}</connectivity>")).await?;
                wait("the target to be known", "grep gateway /etc/cluster/cluster.conf").await
            }
            InjectedFault::DeadWitness => {
                lab.sh_ok(Endpoint::Luci, WITNESS)?;
                self.insert("<clusternodes", &format!("<qdevice host=\"{}\"/>", Endpoint::Luci.address())).await?;
                // corosync counts the votes of a device only after a restart.
                self.everywhere(
                    "timeout 30 sh -c 'until grep -q device /etc/corosync/corosync.conf; do sleep 0.1; done'",
                )?;
                self.on(self.owner, "clusvcadm -d web")?;
                self.everywhere("systemctl stop corosync-qdevice")?;
                self.everywhere("systemctl stop rgmanager")?;
                self.everywhere("systemctl stop corosync-qdevice corosync")?;
                self.everywhere("systemctl start corosync")?;
                wait("corosync to have all nodes", "corosync-quorumtool -s | grep -E 'Nodes: +3'").await?;
                self.everywhere("systemctl start --no-block rgmanager")?;
                wait("the witness to vote", "corosync-quorumtool -s | grep -E 'Total votes: +4'").await?;
                wait("web to be enabled", "clusvcadm -e web").await
            }
            _ => Ok(()),
        }
    }

    async fn strike(&self) -> Result<()> {
        let (lab, owner, spare) = (&self.all.stage.suite.lab, self.owner, self.spare);
        match self.trouble {
            InjectedFault::HangingServer => self.on(owner, "systemctl kill --signal=STOP nginx"),
            InjectedFault::ClosedFirewall => self.firewall(owner, "input", "iifname != lo tcp dport 80"),
            InjectedFault::ErrorAnswer => self.on(owner, "chmod 0 /var/www/html/index.html"),
            InjectedFault::LostDisk => {
                self.everywhere("rm /dev/data").and_then(|()| self.on(owner, "umount /srv/data"))
            }
            InjectedFault::DuplicateUnit => self.on(spare, "systemctl start nginx"),
            InjectedFault::FullStateDisk => {
                let full =
                    "mount -t tmpfs -o size=4k full /var/lib/cluster; head -c 4096 /dev/zero > /var/lib/cluster/big";
                self.on(spare, full)
            }
            InjectedFault::WrongFencePassword => {
                self.set_fence_password("not the password").await?;
                check_now(self.all).await
            }
            InjectedFault::StoppedRicci => self.on(spare, "systemctl stop ricci"),
            InjectedFault::StoppedRgmanager => self.on(spare, "systemctl stop rgmanager"),
            InjectedFault::LostGateway => {
                self.firewall(spare, "output", &format!("ip daddr {}", Endpoint::Client.address()))
            }
            InjectedFault::UnfencedOwner => {
                lab.set_bmc(owner, BmcMode::Silent).and_then(|_| lab.power_off(owner)).map(drop)
            }
            InjectedFault::DeadWitness => lab.sh_ok(Endpoint::Luci, "systemctl stop corosync-qnetd").map(drop),
        }
    }

    /// Words of the problem, and whether clients are served.
    fn expected(&self) -> (String, bool) {
        let (owner, spare) = (host_name(self.owner), host_name(self.spare));
        match self.trouble {
            InjectedFault::HangingServer | InjectedFault::ClosedFirewall => ("web".into(), false),
            InjectedFault::ErrorAnswer => ("403".into(), false),
            InjectedFault::LostDisk => ("/dev/data".into(), false),
            InjectedFault::DuplicateUnit => ("nginx.service is running".into(), true),
            InjectedFault::FullStateDisk => ("No space left on device".into(), true),
            InjectedFault::WrongFencePassword => (format!("bmc-{spare}"), true),
            InjectedFault::StoppedRicci => (format!("ricci on {spare} is not responding"), true),
            InjectedFault::StoppedRgmanager => (format!("is not running on {spare}"), true),
            InjectedFault::LostGateway => (format!("{spare} cannot reach the connectivity target gateway"), true),
            InjectedFault::UnfencedOwner => (owner, false),
            InjectedFault::DeadWitness => ("has only 3 of 4 votes".into(), true),
        }
    }

    async fn repair(&self) -> Result<()> {
        let (lab, owner, spare) = (&self.all.stage.suite.lab, self.owner, self.spare);
        match self.trouble {
            // The cluster restarts it.
            InjectedFault::HangingServer => Ok(()),
            InjectedFault::ClosedFirewall => self.on(owner, "nft delete table inet trouble"),
            InjectedFault::ErrorAnswer => self.on(owner, "chmod 644 /var/www/html/index.html"),
            InjectedFault::LostDisk => {
                self.everywhere(&self.disk.context("a disk")?.plug())?;
                self.on(owner, "clusvcadm -d web; clusvcadm -e web")
            }
            InjectedFault::DuplicateUnit => self.on(spare, "systemctl stop nginx"),
            InjectedFault::FullStateDisk => self.on(spare, "umount /var/lib/cluster"),
            InjectedFault::WrongFencePassword => self.set_fence_password(BMC_PASSWORD).await,
            InjectedFault::StoppedRicci => self.on(spare, "systemctl start ricci"),
            InjectedFault::StoppedRgmanager => self.on(spare, "systemctl start rgmanager"),
            InjectedFault::LostGateway => self.on(spare, "nft delete table inet trouble"),
            InjectedFault::UnfencedOwner => lab.set_bmc(owner, BmcMode::Works).map(drop),
            InjectedFault::DeadWitness => lab.sh_ok(Endpoint::Luci, WITNESS).map(drop),
        }
    }
}

async fn check_now(all: &Observers<'_>) -> Result<()> {
    let page = format!("/clusters/{CLUSTER}/checks");
    all.console.submit(&page, &page, &[]).await?;
    until("the checks to end", FAILOVER, async || (all.api("/checks").await.ok()?["running"] == false).then_some(()))
        .await
}

async fn owner(stage: &Stage) -> Result<usize> {
    let started = async || stage.clustat_x(1).ok().filter(|told| told.state == "started");
    host_of(&until("web to run", FAILOVER, started).await?.owner)
}

/// Causes and repairs one trouble. The result says whether all agreed in time; an error ends the test.
async fn go_through(all: &Observers<'_>, trouble: InjectedFault, disk: Option<&Disk>) -> Result<Result<()>> {
    let owner = owner(all.stage).await?;
    let [third, spare] = others(owner);
    let case = Case { all, trouble, owner, spare, disk };
    case.prepare().await?;
    all.green(third, SOON).await.context("before the fault")?;
    let (earlier, struck) = (all.messages().len(), Instant::now());
    case.strike().await?;
    let (words, served) = case.expected();
    let left = || AGREEMENT.saturating_sub(struck.elapsed());
    let agreed = async {
        let summary = all.agree(third, Some(&words), served, left()).await?;
        let shown = struck.elapsed();
        let is_outage = |message: &str| [": web is down", ": web was down"].iter().any(|words| message.contains(words));
        let is_new = |message: &str| !message.contains("solved: ");
        let is_it = |message: &str| is_new(message) && (message.contains(&summary) || (!served && is_outage(message)));
        all.message(earlier, left(), is_it).await?;
        eprintln!("{trouble:?}: shown after {shown:.1?}, notified after {:.1?}: {summary}", struck.elapsed());
        anyhow::Ok(())
    };
    let agreed = agreed.await;
    case.repair().await?;
    all.green(third, FAILOVER).await.with_context(|| format!("after the repair; before it: {agreed:?}"))?;
    Ok(agreed)
}

async fn go_through_all(troubles: &[InjectedFault]) -> Result<()> {
    let disk = troubles.contains(&InjectedFault::LostDisk).then(Disk::new).transpose()?;
    tell(Stage::with_service(nginx), async |stage| {
        let all = Observers::new(stage).await?;
        // What the checks find in the lab itself, such as a small disk, is not a trouble of this test.
        check_now(&all).await?;
        let found = all.api("").await?["problems"].to_string();
        ensure!(!found.contains("check/fencing/"), "the fence devices must work: {found}");
        all.accept(&["check"]).await?;
        let mut wrong = Vec::new();
        for &trouble in troubles {
            let agreed =
                go_through(&all, trouble, disk.as_ref()).await.with_context(|| format!("{trouble:?}; {wrong:?}"));
            wrong.extend(agreed?.err().map(|error| format!("{trouble:?}: {error:#}")));
        }
        ensure!(wrong.is_empty(), "{}", wrong.join("\n\n"));
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_agree_on_six_troubles_of_a_service() -> Result<()> {
    use InjectedFault::{ClosedFirewall, DuplicateUnit, ErrorAnswer, FullStateDisk, HangingServer, LostDisk};
    go_through_all(&[HangingServer, ClosedFirewall, ErrorAnswer, DuplicateUnit, FullStateDisk, LostDisk]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_agree_on_six_troubles_of_the_cluster() -> Result<()> {
    use InjectedFault::{DeadWitness, LostGateway, StoppedRgmanager, StoppedRicci, UnfencedOwner, WrongFencePassword};
    go_through_all(&[WrongFencePassword, StoppedRicci, StoppedRgmanager, LostGateway, UnfencedOwner, DeadWitness]).await
}

const CAUSE: &str = "port 80 is in use by apache2";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn move_to_a_node_whose_port_is_taken_is_one_incident_with_its_cause_everywhere() -> Result<()> {
    tell(Stage::with_service(nginx), async |stage| {
        let (all, lab, window) = (Observers::new(stage).await?, &stage.suite.lab, &stage.browser);
        let first = owner(stage).await?;
        let [free, taken] = others(first);
        all.green(first, SOON).await?;
        let is_checked = async || {
            let body = all.api("").await.ok()?;
            (body["status"]["services"][0]["checks"][0]["state"] == "passed").then_some(())
        };
        until("the client check to pass", SOON, is_checked).await?;
        let client = stage.poll_service()?;
        let asked = SystemTime::now();
        client.wait_page(asked, SOON, |_| true)?;

        let target = host_name(taken);
        window.go(&format!("[data-test=relocate-on-{target}]")).await?;
        // The matrix no longer offers the move once a check has found this.
        lab.sh_ok(Endpoint::Host(taken), "systemctl start apache2")?;
        window.go("[data-test=confirm]").await?;
        let result = window.wait_within("#panel-flash.bad", FAILOVER).await?.text().await?;
        ensure!(result.contains(&format!("Failed to start on {target}")) && result.contains(CAUSE), "{result}");
        // Meanwhile apache2 answers at the service's address, but it is not the service.
        let to = client.wait_page(asked, SOON, |page| page == host_name(free))?.sent;
        let is_first = |answer: &lab::Answer| answer.page().is_some_and(|page| page == host_name(first));
        let from = client.finish().into_iter().filter(is_first).map(|answer| answer.sent).max().context("a page")?;
        let seen_s = to.duration_since(from)?.as_secs_f64();

        let message = all.message(0, SOON, |message| message.contains("web was down for")).await?;
        let told = [format!("failed to start on {target}: {CAUSE}"), format!("It now runs on {}", host_name(free))];
        ensure!(told.iter().all(|words| message.contains(words)) && !message.contains("No action"), "{message}");
        let measured = async || {
            let incidents = all.api("/incidents").await.ok()?;
            (incidents[0]["outages"][0]["by_clients"] == true && incidents[0]["until"].is_i64()).then_some(incidents)
        };
        let incidents = until("the times of the client check", SOON, measured).await?;
        let outage = &incidents[0]["outages"][0];
        let told_s = (outage["until"].as_f64().context("an end")? - outage["from"].as_f64().context("a start")?) / 1e3;
        eprintln!("client {seen_s:.3} s, luci {told_s:.3} s");
        // Other tests can delay the client and the check differently.
        ensure!(
            incidents[1].is_null() && (told_s - seen_s).abs() < 0.3_f64.max(seen_s / 4.0),
            "{seen_s}: {incidents:#}"
        );
        ensure!(text(&outage["failure"]).contains(CAUSE), "{incidents:#}");
        window.click("[data-test=closed-incident]").await?;
        let card = window.read("[data-test=outage-cause]").await?;
        ensure!(card.contains(CAUSE), "{card}");
        window.pictures("37-failed-move").await?;
        let events = all.console.page(&format!("/clusters/{CLUSTER}/events/file?format=json")).await?.html;
        ensure!(events.contains(&format!("returned 1 (generic error): {CAUSE}")), "{events}");

        let moved = lab.sh(Endpoint::Host(first), &format!("clusvcadm -r web -m {target}"))?;
        ensure!(moved.stderr.contains(&format!("on {target}: {CAUSE}")), "{moved:?}");

        lab.sh_ok(Endpoint::Host(taken), "systemctl stop apache2")?;
        // Only a start on that node ends the problem of the failed one.
        for node in [taken, free] {
            lab.sh_ok(Endpoint::Host(first), &format!("clusvcadm -r web -m {}", host_name(node)))?;
        }

        // The short form of the troubles: without the wait for a notification.
        let owner = owner(stage).await?;
        all.green(taken, SOON).await?;
        let case = Case { all: &all, trouble: InjectedFault::ClosedFirewall, owner, spare: taken, disk: None };
        case.strike().await?;
        all.agree(taken, Some("web"), false, AGREEMENT).await?;
        case.repair().await?;
        all.green(taken, SOON).await
    })
    .await
}

//! Two hosts that each run a luci. The third machine only receives the notifications.

#![expect(clippy::print_stderr, reason = "the messages are worth reading")]

use std::net::{SocketAddr, SocketAddrV4};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use browser::person::until;
use browser::stage::{FAILOVER, PASSWORD, USER};
use demo::console::Console;
use demo::suite::{LUCI_PORT, RICCI_PASSWORD};
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::{CableFault, Endpoint, Forward, Lab, LabOptions, Nic, host_name, longest_gap, wait_for};
use serde_json::{Value, json};

const WHOLE: Duration = Duration::from_secs(400);
/// A stop and a start of Apache on a busy machine.
const MOVE_MAX: Duration = Duration::from_secs(15);
/// Longer than a step waits for an obstacle, and than the mark of a task lasts with the delay of its message.
const NETWORK_LATE: Duration = Duration::from_secs(90);

/// Appends each message to the file with the name of its path.
const WEBHOOK: &str = r#"
cat > /run/webhook.py <<'END'
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
class Hook(BaseHTTPRequestHandler):
    def do_POST(self):
        with open("/run/messages-" + self.path.strip("/"), "ab") as file:
            file.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\n")
        self.send_response(204)
        self.end_headers()
HTTPServer((sys.argv[1], 9099), Hook).serve_forever()
END
systemctl stop luci
systemd-run --quiet --unit=webhook python3 /run/webhook.py"#;

/// The luci on one host.
struct NodeLuci {
    console: Console,
    _forward: Forward,
}

impl NodeLuci {
    /// Follows the manual. The channel `team` is the same in both lucis; the other one has the name of the host.
    async fn set_up(lab: &Lab, host: usize) -> Result<Self> {
        let place = Endpoint::Host(host);
        lab.sh_ok(place, "systemctl enable --now luci")?;
        let token = wait_for("luci's one-time link", FAILOVER, || {
            let journal = lab.journal(place, "luci").ok()?;
            Some(journal.split_once("/setup?token=")?.1.split(['"', '\n']).next()?.to_owned())
        })?;
        let forward = lab.forward(0, Endpoint::Client, SocketAddr::from((place.address(), LUCI_PORT)))?;
        let console = Console::open(&format!("https://{}", forward.local()))?;
        console.set_up(&token, USER, PASSWORD).await?;
        for (node, form) in [("node1", "/add-cluster"), ("node2", "/clusters/lab/nodes/node2/pair")] {
            let fields = [("node-0-host", node), ("node-0-port", "11111"), ("node-0-secret", RICCI_PASSWORD)];
            console.see_task_through(&console.submit(form, form, &fields).await?.path).await?;
        }
        for name in ["team", &host_name(host)] {
            let url = format!("http://{}:9099/{name}", Endpoint::Luci.address());
            let hook = [("kind", "webhook"), ("name", name), ("url", &url), ("severity", "warning")];
            console.submit("/add-notification", "/add-notification", &hook).await?;
        }
        Ok(Self { console, _forward: forward })
    }

    async fn api(&self, path: &str) -> Option<Value> {
        serde_json::from_str(&self.console.page(&format!("/api/v1/{path}")).await.ok()?.html).ok()
    }

    /// Waits until luci has dealt with a message of this title in both of its channels.
    async fn has_handled(&self, words: &str) -> Result<()> {
        until(&format!("luci to send or skip: {words}"), FAILOVER, async || {
            let messages = self.api("notification-messages").await?;
            let ended = messages.as_array()?.iter().filter(|it| has_title(it, words) && !it["sent_at"].is_null());
            (ended.count() >= 2).then_some(())
        })
        .await
    }
}

fn has_title(message: &Value, words: &str) -> bool {
    message["title"].as_str().is_some_and(|title| title.contains(words))
}

fn received(lab: &Lab, channel: &str) -> Vec<Value> {
    let lines = lab.sh_ok(Endpoint::Luci, &format!("cat /run/messages-{channel}")).unwrap_or_default();
    lines.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

fn boot_ids(lab: &Lab) -> Result<[String; 2]> {
    Ok([lab.boot_id(1)?, lab.boot_id(2)?])
}

fn wait_until_maintained(cluster: &Cluster, before: &[String; 2]) -> Result<()> {
    wait_for("both nodes to reboot and to return to service", WHOLE, || {
        let have_rebooted = boot_ids(&cluster.lab).ok()?.iter().zip(before).all(|(now, before)| now != before);
        let is_back = |node: &model::status::NodeStatus| node.online && !node.standby;
        (have_rebooted && cluster.status(1)?.nodes.iter().all(is_back)).then_some(())
    })
}

async fn failover_is_notified_once(cluster: &Cluster, lucis: &[NodeLuci; 2]) -> Result<()> {
    let lab = &cluster.lab;
    let client = lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse()?, 80), "/")?;
    let failed = cluster.formed()?;
    let survivor = 3 - failed;
    let at = lab.power_off(failed)?;
    client.wait_page(at, FAILOVER, |page| page == host_name(survivor))?;
    lucis[survivor - 1].has_handled("web was down").await?;
    if !lab.is_up(failed) {
        lab.power_on(failed)?;
    }
    lucis[failed - 1].has_handled("web was down").await?;
    cluster.formed()?;
    for channel in ["team", "node1", "node2"] {
        let messages = received(lab, channel);
        let failovers = Vec::from_iter(messages.iter().filter(|message| has_title(message, "web was down")));
        ensure!(failovers.len() == 1, "{channel}: {messages:#?}");
        let cause = format!("{} stopped responding", host_name(failed));
        ensure!(failovers[0]["text"].as_str().is_some_and(|text| text.contains(&cause)), "{channel}: {messages:#?}");
    }
    Ok(())
}

/// node1 reboots its own luci, and then has no network for a while.
async fn luci_reboots_its_own_node(cluster: &Cluster, luci: &NodeLuci) -> Result<()> {
    let lab = &cluster.lab;
    let before = boot_ids(lab)?;
    let token = luci.console.create_token("script", "administrator").await?;
    let task = until("a healthy cluster", FAILOVER, async || {
        luci.console.post_api(&token, "clusters/lab/maintenance", &json!({"reboot": true})).await.ok()
    })
    .await?;
    wait_for("node1 to leave", FAILOVER, || (!cluster.status(2)?.node(&"node1".into())?.online).then_some(()))?;
    let cut = lab.cut(1, &[Nic::Ring0], CableFault::Silent)?;
    let earlier = received(lab, "node2").len();
    tokio::time::sleep(NETWORK_LATE.saturating_sub(cut.elapsed()?)).await;
    ensure!(received(lab, "node2").len() == earlier, "the other luci has raised an alarm");
    lab.mend(1, &[Nic::Ring0])?;
    wait_until_maintained(cluster, &before)?;
    luci.console.see_task_through(&format!("/tasks/{}", task["id"].as_str().context("no task")?)).await
}

/// The task moves to node2 for the reboot of node1, and back for that of node2.
fn ccs_reboots_its_own_node(cluster: &Cluster) -> Result<()> {
    let lab = &cluster.lab;
    let before = boot_ids(lab)?;
    let command = "ccs --rollingmaintenance reboot nodes=node1,node2";
    wait_for("a healthy cluster", FAILOVER, || {
        lab.sh_ok(Endpoint::Host(1), &format!("HOME=/root {command} --dry-run")).ok()
    })?;
    lab.sh_ok(Endpoint::Host(1), &format!("systemd-run --setenv=HOME=/root sh -c '{command} >/root/said 2>&1'"))?;
    wait_until_maintained(cluster, &before)?;
    wait_for("the end of the task", FAILOVER, || {
        lab.sh_ok(Endpoint::Host(2), "HOME=/root ccs --lstasks | grep 'No task is unfinished'").ok()
    })?;
    let said = lab.get(1, "/root/said")?;
    ensure!(said.contains("node2 continues the task") && said.contains("node1: in standby"), "{said}");
    Ok(())
}

async fn story(cluster: &Cluster) -> Result<()> {
    let lab = &cluster.lab;
    cluster.formed()?;
    lab.sh_ok(Endpoint::Luci, &format!("{WEBHOOK} {}", Endpoint::Luci.address()))?;
    for host in 1..=2 {
        lab.sh_ok(Endpoint::Host(host), &format!("echo 'ricci:{RICCI_PASSWORD}' | chpasswd"))?;
    }
    let lucis = [NodeLuci::set_up(lab, 1).await?, NodeLuci::set_up(lab, 2).await?];
    failover_is_notified_once(cluster, &lucis).await?;

    let fencings = cluster.fencings()?.len();
    let watch = lab.watch_address(SERVICE_ADDRESS.parse()?);
    let client = lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse()?, 80), "/")?;
    let earlier = received(lab, "team").len();
    ccs_reboots_its_own_node(cluster)?;
    let is_about_failure = |message: &Value| message["kind"] == "begun" || !message["incident"].is_null();
    ensure!(!received(lab, "team")[earlier..].iter().any(is_about_failure), "planned work was notified");
    luci_reboots_its_own_node(cluster, &lucis[0]).await?;
    client.wait_page(SystemTime::now(), FAILOVER, |page| page.starts_with("node"))?;
    let gap = longest_gap(&client.finish());
    ensure!(gap < MOVE_MAX, "the client had no answer for {gap:?}");
    ensure!(cluster.fencings()?.len() == fencings, "a node was fenced during its maintenance");
    ensure!(watch.overlaps().is_empty(), "{:?}", watch.overlaps());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lucis_on_both_nodes_notify_a_failover_once_and_maintenance_outlives_its_node() -> Result<()> {
    let machines = |hosts| LabOptions::hosts(hosts).with_console().boot_delay(Duration::from_secs(5));
    let cluster = Cluster::boot_named(ClusterOptions::web(2), machines)?;
    let result = story(&cluster).await;
    for channel in ["team", "node1", "node2"] {
        for message in received(&cluster.lab, channel) {
            eprintln!("{channel}: {} {} {}", message["title"], message["text"], message["link"]);
        }
    }
    result.with_context(|| {
        let logs = "clustat; tail -n 30 /root/said /var/log/cluster/tasks.log; journalctl -u luci -n 40; true";
        [1, 2].map(|host| cluster.lab.sh_ok(Endpoint::Host(host), logs).unwrap_or_default()).join("\n")
    })
}

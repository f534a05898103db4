//! Usage, logs and support bundles of real hosts. A unit of the service writes the passwords of the test to its journal.

use anyhow::{Context as _, Result, ensure};
use browser::chromium::Script;
use browser::person::{SOON, until};
use browser::stage::{CLUSTER, PASSWORD, Stage, USER, host_of, tell};
use demo::suite::RICCI_PASSWORD;
use lab::{BMC_PASSWORD, Endpoint, Lab, LabOptions};
use serde_json::Value;

/// In the folder of secrets. `BMC_PASSWORD` is in cluster.conf.
const STORED: &str = "stored-7Hq2";
/// Unknown to the cluster.
const LABELLED: &str = "labelled-4Zt9";

/// As an argument, the file would count as settings, and the cluster would know its passwords.
const UNIT: &str =
    "[Service]\nSyslogIdentifier=talker\nStandardInput=file:/srv/lines.txt\nExecStart=/usr/bin/tail -n +1 -f\n";

/// The names and the contents of all files of an archive on a host, which must be free of passwords.
fn unpack(lab: &Lab, host: usize, archive: &str) -> Result<String> {
    let text = lab.sh_ok(Endpoint::Host(host), &format!("tar -tzf {archive} && tar -xzOf {archive}"))?;
    for password in [BMC_PASSWORD, STORED, LABELLED, RICCI_PASSWORD, PASSWORD] {
        let leak = text.lines().find(|line| line.contains(password));
        ensure!(leak.is_none(), "{archive} has a password: {leak:?}");
    }
    Ok(text)
}

fn expect_all(text: &str, wanted: &[&str]) -> Result<()> {
    let missing: Vec<_> = wanted.iter().filter(|wanted| !text.contains(**wanted)).collect();
    ensure!(missing.is_empty(), "{missing:?} is not in:\n{}", text.chars().take(6000).collect::<String>());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logs_show_a_real_unit_and_bundles_have_no_password() -> Result<()> {
    let hosts = LabOptions::hosts(3).file("/etc/systemd/system/talker.service", UNIT, 0o644);
    let hosts = hosts.file("/srv/lines.txt", format!("connects with {BMC_PASSWORD} today\n"), 0o644);
    let stage = Stage::with_service_on(hosts, Script::On, |options| {
        options.rm = options.rm.replace("    </service>\n", "      <systemd unit=\"talker\"/>\n    </service>\n");
    });
    tell(stage, async |stage| {
        let (lab, window) = (&stage.suite.lab, &stage.browser);
        let name = stage.wait_matrix("web runs", |row| row.state == "started").await?.owner;
        let owner = host_of(&name)?;
        let console = stage.console()?;
        console.log_in(USER, PASSWORD).await?;
        let api = async |path: &str| {
            let page = console.page(&format!("/api/v1/clusters/{CLUSTER}/{path}")).await.ok()?;
            serde_json::from_str::<Value>(&page.html).ok()
        };

        // A line that is written while the page is open appears on it.
        window.visit(&stage.cluster_url("/services/service:web")).await?;
        window.go("[data-test=open-logs]").await?;
        window.wait_text("connects with (secret) today").await?;
        lab.put(owner, "/etc/cluster/secrets/talker.1", format!("{STORED}\n"), 0o600)?;
        lab.sh_ok(Endpoint::Host(owner), &format!("echo 'later {STORED} password={LABELLED}' >> /srv/lines.txt"))?;
        window.wait_text("later (secret) password=(secret)").await?;
        window.pictures("logs").await?;
        let journal = lab.sh_ok(Endpoint::Host(owner), "journalctl -u talker")?;
        expect_all(&journal, &[BMC_PASSWORD, STORED, LABELLED])?;

        let log = api("logs?service=web&lines=2000").await.context("no log")?;
        let entries = log["entries"].as_array().context("no entries")?;
        let has = |node: &str, program: &str| entries.iter().any(|it| it["node"] == node && it["program"] == program);
        ensure!(has(&name, "talker") && has(&name, "systemd") && !has(&name, "ricci"), "{log}");
        ensure!(
            ["node1", "node2", "node3"].iter().all(|node| has(node, "corosync") && has(node, "rgmanager")),
            "{log}"
        );
        // journalctl ends exactly where the first page ends.
        let first = api("logs?service=web&node=node1&lines=3").await.context("no first page")?;
        let older = first["older"].as_str().context("no older lines")?;
        let second =
            api(&format!("logs?service=web&node=node1&lines=1&until={older}")).await.context("no second page")?;
        let at_us = second["entries"][0]["at_us"].as_u64().context("no line")?;
        ensure!(management::formats::period::time_text(at_us) == older, "{first}\n{second}");

        let usage = until("the latency of both links", SOON, async || {
            let usage = api("usage").await?["nodes"]["node1"].take();
            (usage["links"][0]["latency_us"].is_u64() && usage["links"][1]["latency_us"].is_u64()).then_some(usage)
        });
        let usage = usage.await?;
        let memory = lab.sh_ok(Endpoint::Host(1), "awk '/^MemTotal/ { print $2 }' /proc/meminfo")?;
        ensure!(usage["memory_bytes"] == memory.trim().parse::<u64>()? * 1024, "{usage}");
        let disk =
            lab.sh_ok(Endpoint::Host(1), &format!("df -B1 --output=size {} | tail -1", usage["disk"]["paths"][0]))?;
        ensure!(usage["disk"]["size_bytes"] == disk.trim().parse::<u64>()?, "{usage}");
        ensure!(usage["links"][0]["node_id"] == 2 && usage["load"]["receive_rate"].as_u64() > Some(0), "{usage}");
        window.visit(&stage.cluster_url("/nodes")).await?;
        ensure!(window.read("[data-test=links-node1]").await?.contains(" ms"));
        window.visit(&stage.cluster_url("/nodes/node1")).await?;
        ensure!(window.read("[data-test=graph-memory]").await?.contains("in total"));
        window.pictures("graphs").await?;

        let everything = [
            "nodes/node1/cluster.conf",
            "nodes/node2/status.json",
            "nodes/node3/events.log",
            "nodes/node3/corosync-runtime.txt",
            "/diagnosis.json",
            "agent=\"fence_ipmilan\"",
            "talker: later (secret) password=(secret)",
            "Missing\n  nothing",
        ];
        let form = format!("/clusters/{CLUSTER}/support-bundle");
        let csrf = console.page(&form).await?.hidden("csrf").context("no form")?;
        lab.put(1, "/root/luci.tar.gz", console.bytes(&form, &[("csrf", &csrf)]).await?, 0o600)?;
        expect_all(&unpack(lab, 1, "/root/luci.tar.gz")?, &everything)?;
        let saved = lab.sh_ok(Endpoint::Host(2), "cd /root && clustat --bundle --since 1h")?;
        expect_all(&unpack(lab, 2, &format!("/root/{}", saved.trim()))?, &everything)?;

        // Without the cluster, and without one ricci. The unit has logged more than a bundle holds.
        let flood =
            "head -c 4000000 /dev/urandom | base64 -w 4000 >> /srv/lines.txt; echo 'last word' >> /srv/lines.txt";
        lab.sh_ok(Endpoint::Host(owner), flood)?;
        let logged = async || lab.sh_ok(Endpoint::Host(owner), "journalctl -u talker -n 1 | grep 'last word'").ok();
        until("the last line in the journal", SOON, logged).await?;
        let (asker, silent) = (owner % 3 + 1, (owner + 1) % 3 + 1);
        for host in [asker, silent, owner] {
            lab.sh_ok(Endpoint::Host(host), "systemctl stop rgmanager corosync")?;
        }
        lab.sh_ok(Endpoint::Host(silent), "systemctl stop ricci")?;
        let ended = lab.sh(Endpoint::Host(asker), "cd /root && clustat --bundle down.tar.gz")?;
        ensure!(ended.code == 1 && ended.stderr.contains(&format!("node{silent}: cannot reach ricci")), "{ended:?}");
        let conf = format!("nodes/{name}/cluster.conf");
        let early = format!("{name} corosync: ");
        let wanted =
            [conf.as_str(), "talker: last word", "services and the kernel before", "\"code\": \"not-running\""];
        let text = unpack(lab, asker, "/root/down.tar.gz")?;
        let cut = text.find("talker: ").context("no line of the unit")?;
        ensure!(
            !text.contains("talker: connects") && text[..cut].contains(&early),
            "the oldest lines are not corosync's"
        );
        expect_all(&text, &wanted)
    })
    .await
}

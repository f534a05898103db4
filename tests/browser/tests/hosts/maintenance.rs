//! Rolling maintenance of three hosts, alone and beside other tasks, while a client requests a page every 10 ms.

#![expect(clippy::print_stderr, reason = "the outages are worth reading")]

use std::time::{Duration, Instant, SystemTime};

use anyhow::{Result, ensure};
use browser::person::until;
use browser::stage::{CLUSTER, FAILOVER, PASSWORD, Stage, USER, tell};
use demo::suite::RICCI_PASSWORD;
use lab::{Endpoint, host_name, longest_gap};

use crate::observers::{Observers, nginx};

/// A stop and a start of Apache on a busy machine. A boot or a fencing in between would take longer.
const MOVE_MAX: Duration = Duration::from_secs(15);
const WHOLE: Duration = Duration::from_secs(300);

/// Installs version 1 of a package and offers version 2 as the only repository. Like the package of ricci, version 2
/// restarts ricci and replaces the file of rgmanager. It cannot be configured while /etc/probe-fails exists.
const OFFER_UPDATE: &str = r#"
set -eu
mkdir -p /srv/repository /tmp/probe/DEBIAN
cd /srv/repository
for version in 1 2; do
    printf 'Package: probe\nVersion: %s\nArchitecture: all\nMaintainer: lab\nDescription: probe\n' $version \
        >/tmp/probe/DEBIAN/control
    dpkg-deb --build /tmp/probe probe_$version.deb
    cat >/tmp/probe/DEBIAN/postinst <<END
#!/bin/sh -e
systemctl restart ricci
test ! -e /etc/probe-fails
cp -p /usr/sbin/rgmanager /usr/sbin/rgmanager.new
mv /usr/sbin/rgmanager.new /usr/sbin/rgmanager
touch /etc/probe-configured
END
    chmod 755 /tmp/probe/DEBIAN/postinst
done
dpkg --install probe_1.deb
{
    dpkg-deb --field probe_2.deb
    echo "Filename: ./probe_2.deb"
    echo "Size: $(stat -c %s probe_2.deb)"
    echo "SHA256: $(sha256sum <probe_2.deb | cut -d' ' -f1)"
} >Packages
rm -f /etc/apt/sources.list.d/*
echo 'deb [trusted=yes] file:/srv/repository ./' >/etc/apt/sources.list
"#;
const ALLOW_UPDATES: &str = "echo RICCI_PACKAGE_UPDATES=on >>/etc/default/ricci && systemctl restart ricci";

/// Opens the form once the cluster is healthy, and submits it.
async fn start(stage: &Stage, update: bool, reboot: bool) -> Result<()> {
    let window = &stage.browser;
    until("the form of a maintenance", FAILOVER, async || {
        window.visit(&stage.cluster_url("/maintenance")).await.ok()?;
        window.has("[data-test=start-maintenance]").await.then_some(())
    })
    .await?;
    window.tick("#update", update).await?;
    window.tick("#reboot", reboot).await?;
    for host in 1..=3 {
        window.tick(&format!("[name=node][value={}]", host_name(host)), true).await?;
    }
    window.pictures("maintenance-form").await?;
    window.go("[data-test=start-maintenance]").await
}

/// Waits until the task has ended; returns whether it succeeded.
async fn succeeds(stage: &Stage) -> Result<bool> {
    let window = &stage.browser;
    ensure!(window.path().await?.starts_with("/tasks/"), "the maintenance was refused");
    window.wait_within("[data-test=task-done], [data-test=task-failed]", WHOLE).await?;
    Ok(window.has("[data-test=task-done]").await)
}

fn ensure_no_fencing(stage: &Stage) -> Result<()> {
    let events = stage.suite.lab.events()?;
    ensure!(!events.contains("bmc: set power"), "a host was fenced:\n{events}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_reboot_in_turn_without_fencing_while_a_client_is_served() -> Result<()> {
    tell(Stage::with_service(|_| ()), async |stage| {
        let lab = &stage.suite.lab;
        let owner = stage.clustat_x(1)?.owner;
        let boots = || (1..=3).map(|host| lab.boot_id(host)).collect::<Result<Vec<_>>>();
        let before = boots()?;
        let (watch, client) = (stage.watch_address(), stage.poll_service()?);
        client.wait_page(SystemTime::UNIX_EPOCH, FAILOVER, |page| page == owner)?;
        let begun = Instant::now();
        start(stage, false, true).await?;
        ensure!(succeeds(stage).await?, "the maintenance failed");
        stage.browser.pictures("maintenance-done").await?;
        client.wait_page(SystemTime::now(), FAILOVER, |page| page == owner)?;
        let answers = client.finish();
        let gap = longest_gap(&answers);
        eprintln!("{:.1?} for three nodes; {} requests; longest outage {gap:.2?}", begun.elapsed(), answers.len());
        ensure!(gap < MOVE_MAX, "the client had no answer for {gap:?}");
        ensure!(answers.iter().filter_map(|answer| answer.page()).any(|page| page != owner), "web never moved");
        ensure!(boots()?.iter().zip(&before).all(|(now, before)| now != before), "a host has not rebooted");
        ensure!(watch.overlaps().is_empty(), "{:?}", watch.overlaps());
        ensure_no_fencing(stage)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn apt_updates_each_node_although_the_update_restarts_ricci() -> Result<()> {
    tell(Stage::with_service(|_| ()), async |stage| {
        let (lab, window) = (&stage.suite.lab, &stage.browser);
        let on = |host: usize, script: &str| lab.sh_ok(Endpoint::Host(host), script).map(|said| said.trim().to_owned());
        let version = |host| on(host, "dpkg-query --show --showformat='${Version} ${db:Status-Status}' probe");
        for host in 1..=3 {
            on(host, OFFER_UPDATE)?;
        }
        start(stage, true, false).await?;
        let refusal = window.read("[data-test=form-error]").await?;
        ensure!(refusal.contains("package updates are not allowed on node1"), "{refusal}");
        for host in 1..=3 {
            on(host, ALLOW_UPDATES)?;
        }
        let daemon = |host| on(host, "systemctl show --value -p MainPID rgmanager");
        let daemons = [daemon(1)?, daemon(2)?, daemon(3)?];
        on(2, "touch /etc/probe-fails")?;
        until("every node to allow updates", FAILOVER, async || {
            window.visit(&stage.cluster_url("/maintenance")).await.ok()?;
            window.has("#update[checked]").await.then_some(())
        })
        .await?;
        let client = stage.poll_service()?;
        start(stage, true, false).await?;
        ensure!(!succeeds(stage).await?, "the failure on node2 was not noticed");
        window.pictures("maintenance-failed").await?;
        let told = window.read("[data-test=task-node-node2]").await?;
        ensure!(told.contains("apt-get exited with status 100") && told.contains("probe"), "{told}");
        ensure!((version(1)?, version(3)?) == ("2 installed".into(), "1 installed".into()));

        on(2, "rm /etc/probe-fails")?;
        window.go("[data-test=retry]").await?;
        window.wait("[data-test=stop-task]").await?;
        stage.suite.kill_luci()?;
        window.wait_within("[data-test=task-done]", WHOLE).await?;
        for host in 1..=3 {
            ensure!(version(host)? == "2 installed");
            ensure!(on(host, "stat -c %a /etc/probe-configured")? == "644", "the update had the umask of ricci");
            ensure!(daemon(host)? != daemons[host - 1], "node{host} still runs the replaced rgmanager");
        }
        let gap = longest_gap(&client.finish());
        ensure!(gap < MOVE_MAX, "the client had no answer for {gap:?}");
        ensure_no_fencing(stage)
    })
    .await
}

/// node3 runs `ccs` and stays up, so its corosync has seen every membership.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_of_luci_and_ccs_that_start_together_take_one_node_at_a_time() -> Result<()> {
    tell(Stage::with_service(|_| ()), async |stage| {
        let (lab, console) = (&stage.suite.lab, stage.console()?);
        let on_third = |script: &str| {
            let done = lab.exec_within(WHOLE, Endpoint::Host(3), &["sh", "-ec", script])?;
            ensure!(done.ok(), "{script}\n{}{}", done.stdout, done.stderr);
            Ok(done.stdout)
        };
        console.log_in(USER, PASSWORD).await?;
        on_third(&format!("ccs -h node3 -p {RICCI_PASSWORD} --runfencetest node1; ccs -h node3 --rehearse web"))?;
        lab.sh_ok(Endpoint::Host(2), "mv /usr/sbin/fence_ipmilan /root")?;
        let form = format!("/clusters/{CLUSTER}/nodes/node1/fence-test");
        let test = console.submit(&form, &form, &[("power", "1"), ("type-name", "node1")]).await?.path;
        ensure!(console.see_task_through(&test).await.is_err(), "the missing agent was not noticed");
        lab.sh_ok(Endpoint::Host(2), "mv /root/fence_ipmilan /usr/sbin")?;

        let alone = || on_third("journalctl -u corosync | grep -c ' Members.1.:' || true");
        let (watch, client, alone_before) = (stage.watch_address(), stage.poll_service()?, alone()?);
        client.wait_page(SystemTime::UNIX_EPOCH, FAILOVER, |page| page.starts_with("node"))?;
        let token = console.create_token("script", "administrator").await?;
        on_third(
            "start() { systemd-run --setenv=HOME=/root sh -c \"ccs -h node3 $2 >/root/$1 2>&1; echo exit \\$\\$? >>/root/$1\"; }
            start drill '-i --rundrill node=node1'; start test '--runfencetest node2 powercycle'",
        )?;
        let (path, wish) = (format!("clusters/{CLUSTER}/maintenance"), serde_json::json!({"reboot": true, "nodes": ["node2"]}));
        let maintenance = console.post_api(&token, &path, &wish).await?;
        console.submit(&test, &format!("{test}/retry"), &[]).await?;
        stage.browser.visit(&format!("{}{test}", demo::suite::Suite::inner_url())).await?;
        // It may be the first in line.
        stage.browser.wait_within("[data-test=task-in-line], [data-test=task-done]", WHOLE).await?;
        stage.browser.pictures("task-in-line").await?;

        let said = on_third("cd /root; until grep -q ^exit drill && grep -q ^exit test; do sleep 1; done; cat drill test")?;
        eprintln!("{said}");
        ensure!(said.matches("exit 0").count() == 2 && said.contains("Waiting for another task to finish"), "{said}");
        console.see_task_through(&format!("/tasks/{}", maintenance["id"].as_str().unwrap_or_default())).await?;
        console.see_task_through(&test).await?;
        client.wait_page(SystemTime::now(), FAILOVER, |page| page.starts_with("node"))?;
        let gap = longest_gap(&client.finish());
        eprintln!("longest outage {gap:.2?}");
        ensure!(gap < 2 * MOVE_MAX, "the client had no answer for {gap:?}");
        ensure!(alone()? == alone_before, "two nodes were down together");
        ensure!(on_third("journalctl -u corosync | grep -c ' Members.2.:'")?.trim().parse::<u32>()? >= 4);
        ensure!(watch.overlaps().is_empty(), "{:?}", watch.overlaps());
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn planned_work_notifies_nobody_and_a_task_of_ccs_continues_on_another_node() -> Result<()> {
    tell(Stage::with_service(nginx), async |stage| {
        let (all, lab, window) = (Observers::new(stage).await?, &stage.suite.lab, &stage.browser);
        let ccs = format!("ccs -h node3 -p {RICCI_PASSWORD}");
        let on = |host: usize, script: &str| {
            let done = lab.exec_within(WHOLE, Endpoint::Host(host), &["sh", "-ec", script])?;
            ensure!(done.ok(), "{script}\n{}{}", done.stdout, done.stderr);
            Ok(done.stdout.trim().to_owned())
        };
        let id_of =
            |state: &str| on(3, &format!("until {ccs} --lstasks | grep ' {state} '; do sleep 1; done | cut -c-12"));
        all.green(3, FAILOVER).await?;
        on(3, &format!("clusvcadm -r web; {ccs} --rollingmaintenance reboot nodes=node1"))?;
        start(stage, false, true).await?;
        ensure!(succeeds(stage).await?, "the maintenance failed");
        all.green(3, FAILOVER).await?;
        ensure!(all.messages().is_empty(), "{:#?}", all.messages());

        // The program hangs as soon as node1 is in standby, so the second task stays in line.
        let (boot, run) = (lab.boot_id(1)?, format!("systemd-run --setenv=HOME=/root --unit=task {ccs}"));
        on(2, &format!("{run} --rollingmaintenance reboot nodes=node1"))?;
        on(2, "until clustat | grep -i 'node1.*standby'; do sleep 0.1; done; systemctl kill --signal=STOP task")?;
        on(3, &format!("{run} --runfencetest node2 powercycle"))?;
        on(3, &format!("{ccs} --canceltask {}; while systemctl is-active task; do sleep 1; done", id_of("waiting")?))?;
        let id = id_of("interrupted")?;
        window.visit(&format!("{}/tasks/{id}", demo::suite::Suite::inner_url())).await?;
        window.wait_within("[data-test=task-failed]", FAILOVER).await?;
        window.pictures("task-of-ccs").await?;
        ensure!(!window.has("[data-test=retry]").await);
        on(3, &format!("{ccs} --retry {id}"))?;
        window.wait_within("[data-test=task-done]", FAILOVER).await?;
        let rebooted = lab.boot_id(1)?;
        on(2, "systemctl kill --signal=CONT task; until journalctl -u task | grep 'has taken over'; do sleep 1; done")?;
        all.green(3, FAILOVER).await?;
        ensure!(boot != rebooted && lab.boot_id(1)? == rebooted, "node1 must reboot once");
        ensure_no_fencing(stage)?;

        on(3, &format!("{ccs} --rundrill service=web"))?;
        window.visit(&stage.cluster_url("")).await?;
        window.go("[data-test=last-drill]").await?;
        window.wait_text("did what was predicted").await?;
        window.pictures("drill-of-ccs").await?;
        window.visit(&format!("{}/tasks", demo::suite::Suite::inner_url())).await?;
        window.wait_text("root with ccs on node3").await?;
        window.pictures("tasks-of-ccs").await
    })
    .await
}

//! Fencing that would cost a healthy node its power, or leave a failed one running: it is corrected or refused when it is
//! new, and a problem with one command where it exists.

use std::time::Duration;

use anyhow::{Result, ensure};
use lab::archives::install_line;
use lab::cluster::{Cluster, ClusterOptions, Fencing, SERVICE_ADDRESS};
use lab::{Endpoint, LabOptions, wait_for};

use crate::advice::{SOON, sh, shows};

const TOKEN: &str = "ccs --getconf | grep '<totem'; corosync-cmapctl -g runtime.config.totem.token";
/// The hosts are containers, which stand for physical machines.
const IN_GUEST: &str = "#!/bin/sh\ncase $* in *--container*) exit 1 ;; *--quiet*) ;; *) echo microsoft ;; esac\n";

fn refuses(cluster: &Cluster, host: usize, line: &str, words: &str) {
    let done = cluster.lab.sh(Endpoint::Host(host), line).unwrap();
    assert!(!done.ok() && done.stderr.contains(words), "{line}: {}{}\n{}", done.stdout, done.stderr, cluster.log(host));
}

/// Runs the command at the end of the advice for the problem with these words, which must end the problem.
fn mend(cluster: &Cluster, words: &str) {
    shows(cluster, 1, "clustat --problems", words);
    let problems = sh(cluster, 1, "clustat --problems || true");
    let command = problems.split_once(words).and_then(|(_, rest)| rest.split_once("ccs --")?.1.lines().next());
    sh(cluster, 1, &format!("ccs --{}", command.unwrap_or_else(|| panic!("no command: {problems}"))));
    shows(cluster, 1, &format!("clustat --problems | grep -q '{words}' || echo solved"), "solved");
}

fn without_fencing(hosts: usize, token_ms: u64) -> Result<Cluster> {
    let cluster = Cluster::boot(ClusterOptions { fencing: Fencing::Absent, token_ms, ..ClusterOptions::web(hosts) })?;
    cluster.formed()?;
    Ok(cluster)
}

#[test]
fn first_fence_method_raises_the_short_token_however_it_arrives() -> Result<()> {
    let mut cluster = without_fencing(2, 2000)?;
    // As an earlier release of luci or ccs sends it.
    cluster.options.fencing = Fencing::Device;
    cluster.put_next_conf(1)?;
    shows(&cluster, 2, TOKEN, "token=\"3000\"/>\nruntime.config.totem.token (u32) = 3000");

    let guest = "ccs --addfencedev host agent=fence_virsh ip=node2 && ccs --addmethod guest node1";
    shows(&cluster, 1, &format!("{guest} && ccs --addfenceinst host node1 guest plug=a"), "is set to 15000 ms");
    shows(&cluster, 2, TOKEN, "(u32) = 15000");
    sh(&cluster, 1, "ccs --getconf | sed s/15000/3000/ >/tmp/outdated && ccs --apply /tmp/outdated");
    shows(&cluster, 1, TOKEN, "token=\"15000\"");

    // As an upgraded cluster has it.
    sh(&cluster, 1, "ccs --settotem token=3000 && ccs --setservice web max_restarts=2");
    mend(&cluster, "A node that pauses for 3000 ms is fenced");
    shows(&cluster, 2, TOKEN, "(u32) = 15000");
    Ok(())
}

/// `netplan apply` runs `networkctl reconfigure`, which removes the node's own address and sets it again.
#[test]
fn reconfigured_ipv6_link_gets_nobody_fenced() -> Result<()> {
    let cluster = &Cluster::prepare(ClusterOptions { token_ms: 5000, ..ClusterOptions::web(2) }, LabOptions::hosts)?;
    let networkd = include_str!("networkd.sh").replace("DuplicateAddressDetection=none\n", "");
    for host in [1, 2] {
        cluster.lab.put(
            host,
            "/etc/systemd/system/rgmanager.service.d/later.conf",
            "[Unit]\nConditionPathExists=/run/go\n",
            0o644,
        )?;
        cluster.lab.power_on(host)?;
        // A longer search for duplicates makes up for the longer token timeout.
        let prepare = format!(
            "systemctl stop corosync; echo 0 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6; {networkd}
            until ip address show dev eth0 -tentative | grep -q fd77::; do sleep 0.1; done
            echo 8 >/proc/sys/net/ipv6/conf/eth0/dad_transmits
            hosts=$(grep -vE '10.77.0.1[12]' /etc/hosts); printf '%s\\nfd77::11 node1\\nfd77::12 node2\\n' \"$hosts\" >/etc/hosts"
        );
        sh(cluster, host, &prepare);
    }
    (1..=2).for_each(|host| drop(sh(cluster, host, "touch /run/go; systemctl start --no-block rgmanager")));
    cluster.formed()?;
    shows(cluster, 1, "corosync-cfgtool -s", "fd77::11");
    for host in [1, 2, 1] {
        sh(cluster, host, "networkctl reconfigure eth0");
        let fenced = wait_for("fencing", Duration::from_secs(8), || cluster.fencings().ok()?.pop());
        ensure!(fenced.is_err(), "{fenced:?}\n{}", cluster.log(3 - host));
        shows(cluster, host, "networkctl list eth0", "configured");
    }
    cluster.wait_members(1, &[1, 2], SOON)?;
    Ok(())
}

/// ufw empties its chains one by one while the policy is still DROP. A slow iptables stands for a busy node.
#[test]
fn reload_of_ufw_gets_nobody_fenced() -> Result<()> {
    let hosts = LabOptions::hosts(2).with_archives(&["ufw"])?;
    let cluster = &Cluster::boot_named(ClusterOptions { token_ms: 5000, ..ClusterOptions::web(2) }, |_| hosts)?;
    let run = |line: &str| -> Result<()> {
        let done = cluster.lab.exec_within(5 * SOON, Endpoint::Host(2), &["bash", "-ec", line])?;
        ensure!(done.ok(), "{line}: {}{}\n{}", done.stdout, done.stderr, cluster.log(1));
        Ok(())
    };
    run(&install_line(&["ufw"]))?;
    cluster.formed()?;
    run("sed -i /^IPT_SYSCTL/d /etc/default/ufw; ufw logging off; ufw allow 5404:5406/udp; ufw --force enable")?;
    // rgmanager notices the firewall within a few seconds.
    run("for _ in $(seq 15); do iptables -S INPUT | grep -q rgmanager || sleep 1; done")?;
    run("rm /usr/sbin/iptables")?;
    cluster.lab.put(2, "/usr/sbin/iptables", "#!/bin/sh\nsleep 0.25\nexec /usr/sbin/iptables-nft \"$@\"\n", 0o755)?;
    run("ufw reload")?;
    let fenced = wait_for("fencing", Duration::from_secs(8), || cluster.fencings().ok()?.pop());
    ensure!(fenced.is_err(), "{fenced:?}\n{}", cluster.log(1));
    Ok(())
}

#[test]
fn confirmation_is_refused_only_while_the_lost_node_itself_answers() -> Result<()> {
    let cluster = &without_fencing(2, 5000)?;
    let confirm = "fence_ack_manual -O node1";
    let filter = |rules: &str| {
        let chain = "chain in { type filter hook input priority 0; udp dport 5404-5406 drop;";
        sh(cluster, 1, &format!("nft 'flush ruleset; table inet test {{ {chain} {rules} }}; }}'"));
    };
    shows(cluster, 1, "systemctl start ricci; clusvcadm -r web -m node1", "running on node1");
    shows(cluster, 2, "clustat --ready --try", "Survives");
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse()?);
    filter("");
    shows(cluster, 2, "clustat", "fence_ack_manual node1");
    refuses(cluster, 2, confirm, "node1 is still running: it answers at 10.77.0.11");
    filter("icmp type echo-request drop;");
    refuses(cluster, 2, confirm, "it answers at 10.77.0.11");
    filter("ip daddr 10.77.0.11 drop;");
    refuses(cluster, 2, confirm, "it answers at 10.7");
    filter(&format!("ip daddr != {SERVICE_ADDRESS} drop;"));
    refuses(cluster, 2, confirm, &format!("it answers at {SERVICE_ADDRESS}. "));
    watch.finish()?;

    // Another machine takes over the addresses of the dead node, and a firewall rejects connections to a third.
    cluster.lab.power_off(1)?;
    let addresses =
        |verb| format!("for it in 10.77.0.11 {SERVICE_ADDRESS}; do ip address {verb} $it/24 dev eth0; done");
    cluster.lab.sh_ok(Endpoint::Client, &addresses("add"))?;
    let reject =
        "nft 'table inet test { chain out { type filter hook output priority 0; ip daddr 10.79.0.11 reject; }; }'";
    sh(cluster, 2, &format!("{reject} && ip neighbor flush all && ping -c 1 10.77.0.11 && {confirm}"));
    cluster.lab.sh_ok(Endpoint::Client, &addresses("del"))?;
    Ok(())
}

#[test]
fn unsafe_methods_are_refused_when_new_and_problems_where_they_exist() -> Result<()> {
    let options = ClusterOptions { fencing: Fencing::Watchdog, token_ms: 10_000, ..ClusterOptions::web(3) };
    let cluster = &Cluster::prepare(options, LabOptions::hosts)?;
    let more = "<fencedevice name='disks' agent='fence_scsi'/><fencedevice name='other' agent='fence_mpath'/>\
        <fencedevice name='host' agent='fence_virsh' ip='node2' missing_as_off='1'/></fencedevices>";
    let methods = "<fence><method name='a'><device name='disks'/></method><method name='b'><device name='host' plug='a'/></method>";
    let conf = cluster.options.conf(1).replace("</fencedevices>", more).replacen("<fence>", methods, 1);
    for host in 1..=3 {
        cluster.lab.put(host, "/etc/cluster/cluster.conf", &conf, 0o600)?;
        cluster.lab.put(host, "/usr/sbin/systemd-detect-virt", IN_GUEST, 0o755)?;
    }
    cluster.lab.power_on_all()?;
    cluster.formed()?;
    shows(cluster, 1, "echo armed=$(clustat -l | grep -c 'Watchdog of .*timeout')", "armed=3");
    shows(cluster, 1, "clusvcadm -r web -m node2", "running on node2");
    shows(cluster, 1, "clustat --ready", "No: Fencing is unsafe: node2 is a virtual machine");
    sh(cluster, 1, "ccs --setservice web max_restarts=2");
    let other = "sed \"s/<device name='disks'/<device name='other'/\" /etc/cluster/cluster.conf >/tmp/next";
    let push = "ccs -f /tmp/next --incversion && ccs -f /tmp/next --setconf";
    refuses(cluster, 1, &format!("{other} && {push}"), "node1 can keep the floating IP of web");

    mend(cluster, "with missing_as_off reports node1 as off");
    mend(cluster, "only cuts node1 off from its storage");
    mend(cluster, "node2 is a virtual machine");
    shows(cluster, 1, "clustat --ready", "node2 is only paused");
    refuses(cluster, 1, "ccs --setfencedev host missing_as_off=1", "remove the option missing_as_off");
    sh(cluster, 1, "ccs --rmwatchdog");
    refuses(cluster, 1, "ccs --addwatchdog", "ccs --addwatchdog softdog_in_vm=1");
    Ok(())
}

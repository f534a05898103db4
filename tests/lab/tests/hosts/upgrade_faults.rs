//! A cluster that the previous release let become unsafe is upgraded. Its services keep running, it can still be
//! changed, and each fault is a problem with one command.

use anyhow::{Context, Result, ensure};
use lab::cluster::{built_programs, released_daemon};
use lab::shop::Shop;
use lab::{Endpoint, Lab, LabOptions};

use crate::advice::SOON;
use crate::installation::{RUNS_INSTALLED, remove_product};

const HOSTS: [usize; 2] = [1, 2];
const ADDRESSES: [&str; 2] = ["10.77.0.81", "10.77.0.82"];
const PROCESSES: &str = "pgrep -a 'nginx|redis-server|sleep' | grep -E 'master|redis|7001' || true";

const UNITS: &str = r#"cd /etc/systemd/system
printf '[Unit]\nWants=worker.service\n' >batch.target
printf '[Service]\nExecStart=/bin/sleep 7001\n' >worker.service
systemctl daemon-reload"#;

/// A unit without a start guard, a target that leaves a unit behind, and a Redis whose data does not move.
const UNSAFE_SERVICES: &str = "ccs --addservice web autostart=0
ccs --addsubservice web ip address=10.77.0.81/24
ccs --addsubservice web systemd name=web unit=nginx.service
ccs --setservice web guard_starts=0
ccs --addservice batch autostart=0
ccs --addsubservice batch systemd name=batch unit=batch.target
ccs --getconf | sed 's/ guard_starts=\"0\"//' >/root/by-hand.conf
ccs -f /root/by-hand.conf --incversion
ccs -h node1 -f /root/by-hand.conf --setconf
ccs --addfromtemplate cache template=redis address=10.77.0.82/24
clusvcadm -e web -m node1
clusvcadm -e batch -m node1";

#[test]
fn faults_of_release_62508c84_become_problems_with_one_command() -> Result<()> {
    let old = released_daemon("62508c84")?.with_file_name("ricci.deb");
    let options = LabOptions::hosts(2).bind(old, "/opt/ricci.deb").bind(built_programs()?.join("debian"), "/opt/new");
    let lab = Lab::create(options)?;
    story(Shop { lab: &lab, limit: 2 * SOON }).with_context(|| lab.evidence())
}

fn story(hosts: Shop<'_>) -> Result<()> {
    create_with_the_release(hosts)?;
    let watches = [hosts.lab.watch_address(ADDRESSES[0].parse()?), hosts.lab.watch_address(ADDRESSES[1].parse()?)];
    let processes = || anyhow::Ok(hosts.sh(1, PROCESSES)? + "node2:\n" + &hosts.sh(2, PROCESSES)?);
    let before = processes()?;
    ensure!(before.lines().count() == 4, "{before}");

    for host in HOSTS {
        hosts.sh(host, "dpkg -i $(ls -t /opt/new/ricci_*.deb | head -n 1) </dev/null")?;
        hosts.sh(host, &format!("! {RUNS_INSTALLED} && systemctl reload rgmanager"))?;
        hosts.shows(host, &format!("{RUNS_INSTALLED} && clustat | grep ' node{host} .*Online'"), "rgmanager")?;
    }
    let [guard, stop_together, replicate] =
        ["--setservice web guard_starts=1", "--addsubservice batch systemd", "--addfolder cache"]
            .map(|words| advised_command(hosts, words));
    ensure!(replicate?.contains("mountpoint=/var/lib/redis"));

    hosts.sh(2, "ccs --addservice later autostart=0; ccs --addsubservice later ip address=10.77.0.83/24")?;
    hosts.sh(2, "ccs --setservice cache recovery=restart; clusvcadm -e later")?;
    ensure!(hosts.lab.reaches(Endpoint::Client, "10.77.0.83".parse()?, SOON)?);

    hosts.sh(1, &guard?)?;
    hosts.shows(2, "systemctl cat nginx", "Condition")?;
    hosts.sh(2, "systemctl start nginx")?;
    let after = processes()?;
    ensure!(after == before, "before the upgrade:\n{before}after it:\n{after}");

    hosts.sh(1, &stop_together?)?;
    hosts.shows(1, "clusvcadm -r batch -m node2", "Success")?;
    hosts.sh(1, "! systemctl is-active worker")?;
    hosts.sh(2, "systemctl is-active worker")?;
    watches.into_iter().try_for_each(|watch| watch.finish().map(drop))
}

fn create_with_the_release(hosts: Shop<'_>) -> Result<()> {
    for host in HOSTS {
        remove_product(hosts.lab, host);
        hosts.sh(host, &format!("dpkg -i /opt/ricci.deb; echo ricci:westos | chpasswd; {UNITS}"))?;
        hosts.shows(host, "ss -Hltn", ":11111")?;
    }
    hosts.sh(1, "ccs -p westos --setup prod nodes=node1,node2")?;
    // A busy machine must not look like a failed node.
    hosts.sh(1, "ccs --settotem token=10000")?;
    hosts.sh(1, UNSAFE_SERVICES).map(drop)
}

/// Waits until `clustat --problems` offers a command with these words, and returns it.
fn advised_command(hosts: Shop<'_>, words: &str) -> Result<String> {
    let script = format!("clustat --problems | grep -m 1 -o 'ccs {words}.*'");
    hosts.shows(1, &script, words).with_context(|| format!("{:?}", hosts.sh(1, "clustat --problems || true")))?;
    hosts.sh(1, &script)
}

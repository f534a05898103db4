//! Power cuts under a replicated PostgreSQL, on hosts that really lose what they have not synced.

use std::time::SystemTime;

use anyhow::{Result, ensure};
use lab::cluster::{Cluster, ClusterOptions};
use lab::database::{DatabaseCluster, POSTGRESQL, numbers};
use lab::{LabOptions, wait_for};

use crate::{SOON, pair};

/// `POWER_CUTS` in the environment asks for another number.
const CUTS: usize = 2;

/// Two hosts with the data on ext4, each on a disk of its own.
fn boot() -> Result<DatabaseCluster> {
    let ClusterOptions { rm, files, .. } = POSTGRESQL.options(2);
    let rm = rm.replace("<database ", "<database directory=\"/srv/db/data\" ");
    let mut options = ClusterOptions { files, ..pair(&rm) };
    // The test switches the hosts on.
    options.fence_extra = vec![" action=\"off\"".to_owned(); 2];
    let cluster =
        Cluster::prepare(options, |hosts| LabOptions::hosts(hosts).local_disks(1500).with_kernels().unwrap())?;
    for host in [1, 2] {
        let mount = "/srv/db ext4 x-systemd.makefs,x-systemd.device-timeout=300 0 0";
        cluster.lab.put(host, "/etc/fstab", format!("/dev/disk/by-id/virtio-local{host} {mount}\n"), 0o644)?;
    }
    cluster.lab.power_on_all()?;
    Ok(DatabaseCluster { cluster, dialect: POSTGRESQL, limit: SOON * 2 })
}

#[test]
fn power_cuts_lose_no_commit_but_a_single_copy_without_fsync_does() -> Result<()> {
    let db = boot()?;
    let mut primary = db.healthy()?;
    db.sh(primary, "mountpoint /srv/db")?;
    let writer = db.writer()?;
    let cuts = std::env::var("POWER_CUTS").ok().and_then(|cuts| cuts.parse().ok()).unwrap_or(CUTS);
    for cut in 1..=cuts {
        let (lab, before) = (&db.cluster.lab, writer.acknowledged().len());
        wait_for("100 commits", SOON, || (writer.acknowledged().len() > before + 100).then_some(()))?;
        // Only a cut of both hosts depends on the disks: otherwise the standby has the commits in its memory, too.
        let is_total = cut % 2 == 1;
        lab.power_off(primary)?;
        if is_total {
            lab.power_off(3 - primary)?;
            lab.power_on_all()?;
        } else {
            db.wait_copies(&[3 - primary])?;
            lab.power_on(primary)?;
        }
        primary = db.healthy()?;
        writer.wait_commit(SystemTime::now(), SOON)?;
        db.check_kept(&writer.acknowledged())?;
        println!(
            "cut {cut} ({}): {} commits kept",
            if is_total { "both" } else { "primary" },
            writer.acknowledged().len()
        );
    }
    db.verify(writer)?;

    // The control: without it, this test could pass on hosts that lose nothing.
    let standby = 3 - primary;
    db.sh(primary, "echo 0 > /proc/sys/vm/dirty_writeback_centisecs")?;
    db.sh(standby, "systemctl stop rgmanager")?;
    db.local(primary, "checkpoint; alter system set fsync = off; select pg_reload_conf();")?;
    wait_for("fsync to be off", SOON, || db.local(primary, "show fsync;").ok().filter(|value| value == "off"))?;
    let writer = db.writer()?;
    wait_for("100 commits", SOON, || (writer.acknowledged().len() > 100).then_some(()))?;
    db.cluster.lab.power_off(primary)?;
    let acknowledged = writer.finish()?;
    db.cluster.lab.power_on(primary)?;
    db.sh(standby, "systemctl start rgmanager")?;
    let primary =
        db.wait(standby, "a primary", |status| status.primary.as_ref()?.0.strip_prefix("node")?.parse().ok())?;
    let lost = acknowledged.difference(&numbers(&db.local(primary, POSTGRESQL.list)?)).count();
    println!("control with fsync=off: {lost} of {} commits lost", acknowledged.len());
    ensure!(lost > 0, "these hosts keep writes that were never synced");
    Ok(())
}

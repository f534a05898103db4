//! A new cluster starts from a cluster.conf with a database, while one of its nodes has no power.

use anyhow::{Result, ensure};
use lab::LabOptions;
use lab::cluster::{Cluster, ClusterOptions};
use lab::database::{DatabaseCluster, MARIADB, query};

use crate::advice::{SOON, shows};

#[test]
fn advised_command_starts_the_database_and_the_absent_node_gets_its_copy_later() -> Result<()> {
    let cluster = Cluster::prepare(ClusterOptions { token_ms: 10_000, ..MARIADB.options(3) }, LabOptions::hosts)?;
    let db = DatabaseCluster::new(cluster, MARIADB);
    let cluster = &db.cluster;
    cluster.lab.power_on(1)?;
    cluster.lab.power_on(2)?;
    cluster.lab.pull_plug(3)?;
    cluster.wait_members(1, &[1, 2], SOON)?;
    shows(
        cluster,
        1,
        "echo absolutely | fence_ack_manual node3; clustat --why db",
        "is waiting for node3 before it starts for the first time",
    );

    let command = "clusvcadm --accept-loss db";
    for status in ["clustat", "clustat --problems", "clustat --diagnose"] {
        shows(cluster, 1, &format!("{status} | tr -s ' \\n' ' '"), command);
    }
    ensure!(query(&cluster.lab, &MARIADB, MARIADB.create).is_err(), "the database has not waited");
    db.sh(1, &format!("echo db | {command}"))?;
    db.wait_copies(&[1, 2])?;
    let writer = db.writer()?;

    cluster.lab.restore(3)?;
    cluster.lab.power_on(3)?;
    db.healthy()?;
    db.verify(writer).map(drop)
}

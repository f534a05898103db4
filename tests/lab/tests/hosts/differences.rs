//! "Yes" names what differs on a standby and what was not compared, and a database that refuses writes is not served.

use anyhow::{Result, ensure};
use lab::cluster::{Cluster, ClusterOptions};
use lab::database::{Dialect, MARIADB, POSTGRESQL};

use crate::advice::{sh, shows};
use crate::connections::boot;
use crate::redis::REDIS;
use crate::trials::cluster_with;

const TRY: &str = "clustat --problems --try";
const READY: &str = "clustat --ready --try";

/// As most how-tos install an application. Its user can write to its folder.
const SHOP: &str = r"set -e; useradd -r shop; mkdir -p /opt/shop/lib; cd /opt/shop
    echo 'import time; time.sleep(86400)' >server.py; printf '\0release1' >lib/shop.jar; hostname >orders.csv
    chown -R shop .
    printf '%s\n' [Service] User=shop WorkingDirectory=/opt/shop 'ExecStart=/usr/bin/python3 server.py' \
        >/etc/systemd/system/shop.service
    systemctl daemon-reload";

fn wait_no_problems(cluster: &Cluster) {
    shows(cluster, 1, TRY, "No problems");
}

#[test]
fn release_on_the_owner_alone_is_a_problem_or_is_listed_as_not_checked() {
    let cluster = &cluster_with(ClusterOptions::web(2), SHOP, &[("shop", "<systemd name='shop' unit='shop'/>")]);
    wait_no_problems(cluster);
    for (file, change) in [("server.py", "sed -i s/86400/86401/"), ("lib/shop.jar", "truncate -s 40M")] {
        let line = format!("{change} /opt/shop/{file}");
        sh(cluster, 1, &line);
        shows(
            cluster,
            1,
            TRY,
            &format!("The program files of shop on node2 differ from those on node1: /opt/shop/{file}"),
        );
        shows(cluster, 1, READY, "a configuration difference on node2 causes a failure");
        sh(cluster, 2, &line);
        wait_no_problems(cluster);
    }
    shows(cluster, 1, READY, "the files in /opt/shop that are not programs");
    let ready = sh(cluster, 1, "clustat --ready; clustat --ready -o json; true");
    assert!(!ready.contains("missing library"), "{ready}");

    sh(cluster, 1, "truncate -s 2G /opt/shop/lib/shop.jar");
    shows(cluster, 1, READY, "the programs in /opt/shop, because /opt/shop has more than");
    sh(cluster, 1, "systemctl stop ricci");
    shows(cluster, 1, READY, "the files of shop, because ricci on node1 is not responding");
}

/// The name of each application, and the lines of its unit. No command has the full path of a file in its folder.
const INDIRECT: [(&str, &str); 5] = [
    ("wrapped", "ExecStart=/usr/local/bin/start-wrapped"),
    ("shell", "ExecStart=/bin/sh -c 'cd /opt/shell && exec python3 server.py'"),
    ("variable", "Environment=PYTHONPATH=/opt/variable\nExecStart=/usr/bin/python3 -m server"),
    ("file", "EnvironmentFile=/etc/default/file\nExecStart=/usr/bin/python3 ${BASE}/${NAME}/server.py"),
    ("outside", "ExecStart=/bin/sh -c 'cd /outside && exec python3 server.py'"),
];

#[test]
fn release_is_found_behind_wrappers_shells_and_variables() {
    let mut setup = r"set -e; mkdir /opt/wrapped /opt/shell /opt/variable /opt/file /outside
        for folder in /opt/wrapped /opt/shell /opt/variable /opt/file /outside; do
            echo 'import time; time.sleep(86400)' >$folder/server.py
        done
        printf '%s\n' BASE=/opt NAME=file >/etc/default/file
        printf '%s\n' '#!/bin/sh' 'cd /opt/${0##*-}' 'python3 server.py' >/usr/local/bin/start-wrapped
        chmod +x /usr/local/bin/start-wrapped"
        .to_owned();
    for (name, lines) in INDIRECT {
        setup += &format!("\ncat >/etc/systemd/system/{name}.service <<'END'\n[Service]\n{lines}\nEND");
    }
    setup += "\nsystemctl daemon-reload";
    let trees = INDIRECT.map(|(name, _)| (name, format!("<systemd name='{name}' unit='{name}'/>")));
    let services = Vec::from_iter(trees.iter().map(|(name, tree)| (*name, tree.as_str())));
    let cluster = &cluster_with(ClusterOptions::web(2), &setup, &services);
    wait_no_problems(cluster);
    sh(cluster, 1, "sed -i s/86400/86401/ /opt/*/server.py");
    for name in ["wrapped", "shell", "variable", "file"] {
        shows(
            cluster,
            1,
            TRY,
            &format!("program files of {name} on node2 differ from those on node1: /opt/{name}/server.py"),
        );
    }
    shows(cluster, 1, READY, "the programs in /outside, because");
}

#[test]
fn mariadb_option_files_that_differ_are_a_problem_until_the_servers_agree() -> Result<()> {
    const OWN: &str = r"printf '[mysqld]\nsql_mode=ANSI\nmax_allowed_packet=64M\nreport_host=%s\n' $(hostname) \
        >/etc/mysql/mariadb.conf.d/60-own.cnf";
    let db = boot(MARIADB, &[], "")?;
    let (cluster, primary) = (&db.cluster, db.healthy()?);
    let restart = || db.sh(1, "ccs --restartdatabase db");
    sh(cluster, primary, OWN);
    restart()?;
    shows(cluster, 1, TRY, "have different values for max_allowed_packet, sql_mode;");
    shows(cluster, 1, READY, &format!("a configuration difference on node{} causes a failure", 3 - primary));
    sh(cluster, 3 - primary, OWN);
    shows(cluster, 1, TRY, "run: ccs --restartdatabase db");
    restart()?;
    wait_no_problems(cluster);
    Ok(())
}

/// Each case has the command on the primary that stops the writes, a part of the cause, and the repair.
fn refused_writes(dialect: Dialect, cases: &[[&str; 3]]) -> Result<()> {
    let db = boot(dialect, &[], "")?;
    let (cluster, primary) = (&db.cluster, db.healthy()?);
    for [damage, cause, repair] in cases {
        sh(cluster, primary, damage);
        shows(cluster, 1, "clustat --ready", &format!("No: it refuses writes: {cause}"));
        shows(cluster, 1, "clustat --problems", &format!("db refuses writes on node{primary}"));
        sh(cluster, primary, repair);
        shows(cluster, 1, "clustat --ready", "Yes: it runs on");
    }
    ensure!(db.healthy()? == primary, "the primary has moved");
    Ok(())
}

#[test]
fn mariadb_that_refuses_writes_is_not_served() -> Result<()> {
    let set = |variable: &str, value: u8| format!("mariadb -e 'set global {variable} = {value}'");
    refused_writes(
        MARIADB,
        &[
            [&set("read_only", 1), "read_only is on", &set("read_only", 0)],
            [&set("tx_read_only", 1), "t", &set("tx_read_only", 0)],
        ],
    )
}

#[test]
fn postgresql_that_refuses_writes_is_not_served() -> Result<()> {
    const SETTING: &str = "default_transaction_read_only";
    let alter = |change: &str| format!("cd /; runuser -u postgres -- psql -c 'alter database app {change}'");
    let set = |value: &str| format!("ccs --setparameter db {SETTING}={value}");
    refused_writes(
        POSTGRESQL,
        &[[&alter(&format!("set {SETTING} = true")), SETTING, &alter("reset all")], [&set("on"), SETTING, &set("off")]],
    )
}

#[test]
fn redis_that_refuses_writes_is_not_served() -> Result<()> {
    let set = |setting: &str| format!("ccs --setparameter db {setting}");
    refused_writes(
        REDIS,
        &[
            [&set("maxmemory=1"), "the server has reached maxmemory", &set("maxmemory=0")],
            [&set("min-replicas-to-write=2"), "it has fewer replicas", &set("min-replicas-to-write=0")],
        ],
    )
}

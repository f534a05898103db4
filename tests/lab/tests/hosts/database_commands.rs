//! The commands for a replicated database, on hosts whose servers already have data. A client on another host reads.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use lab::cluster::{Cluster, ClusterOptions};
use lab::{Endpoint, wait_for};

const SOON: Duration = Duration::from_secs(60);
const CCS: &str = "HOME=/root ccs -h node1 -p westos";
const ADD: &str = "--adddatabase db type=postgresql address=10.77.0.83/24 read_address=10.77.0.84/24";

/// Waits until a command succeeds and prints all of these texts.
fn see(cluster: &Cluster, place: Endpoint, command: &str, texts: &[&str]) -> Result<()> {
    let run = || cluster.lab.sh(place, command);
    let shows = || run().ok().filter(|said| said.ok() && texts.iter().all(|text| said.stdout.contains(text)));
    wait_for(command, SOON, shows).map(drop).with_context(|| format!("expected {texts:?}, got {:?}", run()))
}

fn story(cluster: &Cluster) -> Result<()> {
    let (lab, first) = (&cluster.lab, Endpoint::Host(1));
    cluster.formed()?;
    for host in 1..=3 {
        lab.sh_ok(
            Endpoint::Host(host),
            "echo ricci:westos | chpasswd && systemctl enable --now --no-block postgresql 2>&1",
        )?;
    }
    for (host, value) in [(2, "kept"), (3, "other")] {
        let create = format!("create table t as select '{value}'::text v; grant all on t to public");
        see(cluster, Endpoint::Host(host), &format!("runuser -u postgres -- psql template1 -c \"{create}\""), &[])?;
    }
    for (options, refusal) in [("", "Several nodes have data: node2"), ("source=node2", "replace=node3")] {
        let said = lab.sh(first, &format!("{CCS} {ADD} {options}"))?;
        ensure!(said.code == 1 && said.stderr.contains(refusal), "{said:?}");
    }
    lab.sh_ok(Endpoint::Host(3), "runuser -u postgres -- psql template1 -c 'select v from t'")?;
    let said = lab.sh_ok(first, &format!("{CCS} {ADD} source=node2 replace=node3"))?;
    ensure!(
        said.ends_with("A client got an answer from 10.77.0.83:5432 on node2; every commit is on two nodes.\n"),
        "{said}"
    );
    lab.sh_ok(Endpoint::Host(3), "test -f /var/lib/postgresql/*/main.other/PG_VERSION")?;

    let password = lab.sh_ok(first, "cat /etc/cluster/secrets/db.password.*")?;
    let client = |last: u8, statement: &str, text: &str| {
        let psql = format!("PGCONNECT_TIMEOUT=2 PGPASSWORD={} psql -At -h 10.77.0.{last} -U db_app", password.trim());
        see(cluster, Endpoint::Client, &format!("{psql} -c \"{statement}\""), &[text])
    };
    let clustat = |texts: &[&str]| see(cluster, first, "clustat", texts);
    client(84, "select v, pg_is_in_recovery() from t", "kept|t")?;
    clustat(&["Database db (PostgreSQL): every commit is on two nodes", "node3        : up-to-date replica"])?;

    // A commit that only node2 has, and node2 leaves.
    lab.sh_ok(first, "clusvcadm --standby node1 && clusvcadm --standby node3")?;
    clustat(&["new commits are only on node2", "node1        : stopped", "node3        : stopped"])?;
    client(83, "insert into t values ('lost')", "INSERT")?;
    lab.sh_ok(Endpoint::Host(2), "systemctl stop rgmanager")?;
    lab.sh_ok(first, "clusvcadm --unstandby node1 && clusvcadm --unstandby node3")?;
    clustat(&[
        "no primary, because the latest committed transactions may exist only on node2",
        "clusvcadm --accept-loss db",
    ])?;
    see(cluster, first, "clustat --problems; test $? = 2", &["Bring node2 back"])?;
    see(cluster, first, "clusvcadm --accept-loss db", &["Success"])?;
    client(83, "select '[' || string_agg(v, ' ') || ']' from t", "[kept]")?;
    lab.sh_ok(Endpoint::Host(2), "systemctl start rgmanager")?;
    clustat(&["node2        : other data"])?;
    lab.sh_ok(first, "clusvcadm --discard db -m node2")?;
    clustat(&["node2        : up-to-date replica"])?;

    lab.sh_ok(first, &format!("{CCS} --setparameter db work_mem=7MB no_such_setting=1"))?;
    client(84, "show work_mem", "7MB")?;
    see(cluster, first, "clustat --problems; test $? = 1", &["no_such_setting is ignored"])?;
    lab.sh_ok(first, &format!("{CCS} --setparameter db no_such_setting= && {CCS} --rmcopy db node2"))?;
    see(cluster, first, &format!("{CCS} --addcopy db node2 replace=node2"), &["node2: up-to-date replica"])?;
    lab.sh_ok(first, &format!("{CCS} --rmdatabase db"))?;
    see(cluster, first, "! clustat | grep -E 'service:db|Database'", &[])
}

#[test]
fn existing_data_is_taken_over_and_nothing_is_lost_without_a_command() -> Result<()> {
    let cluster = Cluster::boot(ClusterOptions::web(3))?;
    story(&cluster).with_context(|| format!("{}\n{}", cluster.clustat(1), cluster.log(1)))
}

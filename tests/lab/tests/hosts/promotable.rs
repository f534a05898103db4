//! The distribution's promotable agents, unchanged, under `<replicated>` and with a client that writes all the time.

#![expect(clippy::print_stderr, reason = "the write gaps are part of the result")]

use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::database::{DatabaseCluster, Dialect, MARIADB, PASSWORD, POSTGRESQL};
use lab::{Endpoint, wait_for};

use crate::redis::REDIS;

/// A cluster whose service `db` waits to be enabled.
fn boot(hosts: usize, dialect: Dialect, rm: String) -> Result<DatabaseCluster> {
    let cluster = Cluster::boot(ClusterOptions { rm, token_ms: 3000, ..ClusterOptions::web(hosts) })?;
    let db = DatabaseCluster { cluster, dialect, limit: Duration::from_secs(150) };
    db.cluster.wait_members(1, &Vec::from_iter(1..=hosts), db.limit)?;
    Ok(db)
}

fn with_one_primary(attributes: &str) -> String {
    format!(
        "<service name='db' autostart='0'><ip address='{SERVICE_ADDRESS}/24'><replicated name='db' {attributes}>\
         <action name='monitor' interval='2' timeout='60'/></replicated></ip></service>"
    )
}

fn wait(db: &DatabaseCluster, host: usize, script: &str) -> Result<()> {
    db.explained(wait_for(script, db.limit, || db.cluster.lab.sh_ok(Endpoint::Host(host), script).ok().map(drop)))
}

/// Waits until the agent allows the promotion of the host's standby.
fn wait_score(db: &DatabaseCluster, host: usize) -> Result<()> {
    wait(db, host, &format!("clustat --why db | grep -q 'rates node{host} .* promotion score of'"))
}

/// Moves the service, and cuts the power of its new node. `rejoin` makes a host a standby that can take over.
fn switch_over_and_cut_power(
    db: &DatabaseCluster,
    service: &str,
    rejoin: impl Fn(usize, usize) -> Result<()>,
) -> Result<()> {
    let (lab, writer) = (&db.cluster.lab, db.writer()?);
    let watch = lab.watch_address(SERVICE_ADDRESS.parse()?);
    let first = db.cluster.owner(1, service).context("no owner")?;
    let second = db.cluster.others(first)[0];
    rejoin(second, first)?;
    let since = SystemTime::now();
    db.sh(first, &format!("clusvcadm -r {service} -m node{second}"))?;
    rejoin(first, second)?;
    eprintln!("switchover: no commit for {:.2?}", db.explained(writer.gap(since, db.limit))?);
    ensure!(db.cluster.fencings()?.is_empty(), "a node was fenced");

    let since = lab.power_off(second)?;
    eprintln!("power cut: no commit for {:.2?}", db.explained(writer.gap(since, db.limit))?);
    lab.restore(second)?;
    db.cluster.wait_members(first, &Vec::from_iter(1..=lab.hosts()), db.limit)?;
    rejoin(second, db.cluster.owner(first, service).context("no owner")?)?;
    eprintln!("{} acknowledged commits are on every copy", db.verify(writer)?);
    watch.finish().map(drop)
}

#[test]
fn redis_agent_switches_over_and_survives_a_power_cut() -> Result<()> {
    let client = "redis-cli --no-auth-warning -a \"$(sed -n 's/^requirepass //p' /etc/redis/redis.conf)\"";
    let rm = with_one_primary("agent='ocf:heartbeat:redis' config='/etc/redis/redis.conf'");
    let db = boot(3, Dialect { local_client: client, ..REDIS }, rm)?;
    for host in 1..=3 {
        let settings =
            format!("bind 0.0.0.0\nrequirepass {PASSWORD}\nmasterauth {PASSWORD}\nrepl-diskless-sync-delay 0");
        db.sh(host, &format!("echo '{settings}' >>/etc/redis/redis.conf"))?;
    }
    db.sh(1, "clusvcadm -e db")?;
    switch_over_and_cut_power(&db, "db", |host, primary| {
        let info = format!("{client} info replication | tr -d '\\r\\n'");
        wait(&db, host, &format!("{info} | grep -q 'master_host:node{primary}.*master_link_status:up'"))?;
        wait_score(&db, host)
    })?;
    // Hooks outside of an agent find the tools in their usual place.
    let roles = db.sh(1, "crm_resource --locate -r db")?;
    ensure!((roles.lines().count(), roles.matches("Master").count()) == (3, 1), "{roles}");
    db.sh(1, "clusvcadm -d db")?;
    (1..=3).try_for_each(|host| wait(&db, host, "! pidof redis-server"))
}

#[test]
fn pgsql_agent_switches_over_and_survives_a_power_cut() -> Result<()> {
    const DATA: &str = "/var/lib/postgresql/ha";
    let rm = with_one_primary(&format!(
        "agent='ocf:heartbeat:pgsql' pgctl='/usr/local/bin/pg_ctl' pgdata='{DATA}' tmpdir='/var/lib/postgresql/tmp' \
         socketdir='/var/run/postgresql' rep_mode='sync' node_list='node1 node2' master_ip='{SERVICE_ADDRESS}' \
         primary_conninfo_opt='connect_timeout=2' restore_command='false' logfile='/var/log/postgresql/ha.log'"
    ));
    let db = boot(2, POSTGRESQL, rm)?;
    let as_postgres = |host, script: &str| db.sh(host, &format!("cd /; su postgres -c \"set -e; {script}\""));
    for host in [1, 2] {
        db.sh(host, "ln -s /usr/lib/postgresql/*/bin/pg_ctl /usr/local/bin")?;
        // The agent must use the name of the node, which is not the host name.
        db.sh(host, &format!("hostname node{host}.example.com"))?;
    }
    let copy = |host, from| as_postgres(host, &format!("rm -rf {DATA}; pg_basebackup -c fast -h node{from} -D {DATA}"));
    as_postgres(
        1,
        &format!(
            "pg_ctl initdb -D {DATA} -o --no-sync; cd {DATA}
             echo \\\"listen_addresses = '*'\nwal_retrieve_retry_interval = 500\nwal_keep_size = 64\\\" >>postgresql.conf
             echo 'host all all samenet trust\nhost replication all samenet trust' >>pg_hba.conf
             pg_ctl start -D . -l /dev/null; createuser app; createdb -O app app"
        ),
    )?;
    copy(2, 1)?;
    as_postgres(1, &format!("pg_ctl stop -D {DATA}"))?;
    db.sh(1, "clusvcadm -e db")?;
    // The agent refuses to start a former primary until its data was replaced and its lock file deleted.
    switch_over_and_cut_power(&db, "db", |host, primary| {
        if db.sh(host, "test -e /var/lib/postgresql/tmp/PGSQL.lock").is_ok() {
            wait(&db, host, "! pidof postgres")?;
            copy(host, primary)?;
            db.sh(host, "rm /var/lib/postgresql/tmp/PGSQL.lock")?;
        }
        wait(&db, host, "crm_attribute -l forever -n db-data-status -G -q | grep -qx 'STREAMING|SYNC'")?;
        wait_score(&db, host)
    })
}

#[test]
fn galera_agent_promotes_every_copy_and_survives_a_power_cut() -> Result<()> {
    let rm = format!(
        "<service name='db' copies='all' autostart='0'><replicated name='db' agent='ocf:heartbeat:galera' \
         primaries='all' wsrep_cluster_address='gcomm://node1,node2,node3'/></service>\
         <service name='address' needs='db'><ip address='{SERVICE_ADDRESS}/24'/></service>"
    );
    let db = boot(3, MARIADB, rm)?;
    for host in 1..=3 {
        let settings = format!(
            "[mysqld]\nbind-address=0.0.0.0\nwsrep_on=ON\nwsrep_provider=/usr/lib/galera/libgalera_smm.so\n\
             binlog_format=row\nwsrep_node_address=node{host}\nwsrep_provider_options=gcache.size=8M\n\
             innodb_log_file_size=8M\nwsrep_cluster_address=gcomm://node1,node2,node3\n"
        );
        db.sh(host, "install -d -o mysql /var/log/mysql")?;
        db.sh(host, &format!("echo '{settings}' >/etc/mysql/mariadb.conf.d/99-galera.cnf"))?;
    }
    db.sh(1, "clusvcadm -e db >/dev/null 2>&1 &")?;
    let rejoin = |host, _| {
        let status = "mariadb -BNe \"show status where variable_name in ('wsrep_cluster_size', 'wsrep_ready')\"";
        wait(&db, host, &format!("{status} | cut -f2 | xargs | grep -qx '3 ON'"))?;
        let is_running = || db.cluster.service(host, "db").filter(|service| service.running_on().len() == 3).map(drop);
        db.explained(wait_for("three copies", db.limit, is_running))
    };
    rejoin(1, 1)?;
    db.sh(1, &format!("mariadb -e \"create database app; grant all on app.* to app identified by '{PASSWORD}'\""))?;
    switch_over_and_cut_power(&db, "address", rejoin)
}

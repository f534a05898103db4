//! Connections of clients: they end with their address, do not stop a standby, and leave room for replication.

use anyhow::{Result, ensure};
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::database::{
    DatabaseCluster, Dialect, MARIADB, PASSWORD, POSTGRESQL, postgresql_login, postgresql_program, query,
};
use lab::{BackgroundCommand, Endpoint, wait_for};
use model::status::CopyRole;

use crate::advice::{SOON, sh, shows};
use crate::redis::REDIS;
use crate::trials::cluster_with;

const READ_ADDRESS: &str = "10.77.0.84";
const ADDRESS_V6: &str = "fd77::80";
const ENABLE_IPV6: &str = "echo 0 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6";

/// A server outside of the service, which never answers or closes a connection.
const SERVER: &str = "import socket
server = socket.create_server(('', 7000), family=socket.AF_INET6, dualstack_ipv6=True)
held = []
while True: held.append(server.accept())";

/// Waits for an answer, and prints how that has ended.
const WAITING_CLIENT: &str = "import socket, sys
try: socket.create_connection((sys.argv[1], 7000)).recv(1)
except OSError as error: print(type(error).__name__)";

/// Keeps 20 clients busy with a statement, and replaces those that end.
const POOL: &str = "import subprocess, sys, time
pool = []
while True:
    pool = [client for client in pool if client.poll() is None]
    while len(pool) < 20:
        pool.append(subprocess.Popen(['setpriv', '--pdeathsig', 'KILL'] + sys.argv[2:], stdin=subprocess.PIPE))
        pool[-1].stdin.write(sys.argv[1].encode() + b'\\n')
        pool[-1].stdin.close()
    time.sleep(0.3)";

/// A program in the background, with its output.
struct Client {
    _command: BackgroundCommand,
    log: std::path::PathBuf,
}

impl Client {
    fn start(cluster: &Cluster, place: Endpoint, name: &str, words: &[&str]) -> Result<Self> {
        let log = cluster.lab.folder().join(name);
        Ok(Self { _command: cluster.lab.spawn(place, words, &log)?, log })
    }

    fn wait_output(&self, text: &str) -> Result<()> {
        let output = || std::fs::read_to_string(&self.log).unwrap_or_default();
        let found = wait_for(text, SOON, || output().contains(text).then_some(()));
        found.map_err(|error| error.context(output()))
    }
}

fn wait_connections(cluster: &Cluster, host: usize, address: &str, count: usize) {
    let line = format!("echo =$(ss -Htn state established 'src [{address}]:7000' | wc -l)=");
    shows(cluster, host, &line, &format!("={count}="));
}

#[test]
fn address_takes_its_connections_with_it() -> Result<()> {
    let addresses = format!("<ip address='{SERVICE_ADDRESS}/24'/><ip address='{ADDRESS_V6}/64'/>");
    let setup = format!(
        "{ENABLE_IPV6}; ip address add fd77::1$(hostname | tr -d a-z)/64 dev eth0 nodad; systemd-run python3 -c \"{SERVER}\""
    );
    let cluster = &cluster_with(ClusterOptions::web(2), &setup, &[("front", &addresses)]);
    cluster.lab.sh_ok(Endpoint::Client, &format!("{ENABLE_IPV6}; ip address add fd77::200/64 dev eth0 nodad"))?;
    let connect = |place, name: &str, host, address| {
        let client = Client::start(cluster, place, name, &["python3", "-uc", WAITING_CLIENT, address]);
        wait_connections(cluster, host, address, 1);
        client
    };

    let _to_node = connect(Endpoint::Client, "node", 1, "10.77.0.11")?;
    let clients =
        [connect(Endpoint::Client, "v4", 1, SERVICE_ADDRESS)?, connect(Endpoint::Client, "v6", 1, ADDRESS_V6)?];
    sh(cluster, 1, "clusvcadm -r front -m node2");
    for (client, address) in clients.iter().zip([SERVICE_ADDRESS, ADDRESS_V6]) {
        wait_connections(cluster, 1, address, 0);
        client.wait_output("ConnectionResetError")?;
    }
    wait_connections(cluster, 1, "10.77.0.11", 1);

    // Somebody else has removed it, until the cluster no longer puts it back.
    let _cut_off = connect(Endpoint::Client, "cut-off", 2, SERVICE_ADDRESS)?;
    sh(
        cluster,
        2,
        &format!("clusvcadm -Z front; while ip address del {SERVICE_ADDRESS}/24 dev eth0; do sleep 0.3; done"),
    );
    sh(cluster, 2, "clusvcadm -U front; clusvcadm -d front");
    wait_connections(cluster, 2, SERVICE_ADDRESS, 0);

    // The cluster removes it from a node that does not own it.
    sh(cluster, 2, "clusvcadm -e front -m node1 && clusvcadm -Z front");
    sh(cluster, 2, &format!("ip address add {SERVICE_ADDRESS}/24 dev eth0"));
    let _local = connect(Endpoint::Host(2), "local", 2, SERVICE_ADDRESS)?;
    sh(cluster, 2, "clusvcadm -U front");
    wait_connections(cluster, 2, SERVICE_ADDRESS, 0);
    Ok(())
}

/// `more`: further services.
pub(crate) fn boot(dialect: Dialect, settings: &[(&str, &str)], more: &str) -> Result<DatabaseCluster> {
    let setting = |(name, value): &(&str, &str)| format!("<setting name='{name}' value='{value}'/>");
    let rm = dialect.service(&String::from_iter(settings.iter().map(setting))) + more;
    Ok(DatabaseCluster::new(Cluster::boot(ClusterOptions { rm, token_ms: 10_000, ..dialect.options(2) })?, dialect))
}

fn wait_answer(db: &DatabaseCluster, host: usize, statement: &str, expected: &str) -> Result<()> {
    let is_expected = || db.local(host, statement).is_ok_and(|answer| answer == expected).then_some(());
    db.explained(wait_for(&format!("{expected} from `{statement}` on node{host}"), db.limit, is_expected))
}

#[test]
fn postgresql_dump_from_a_standby_finishes_and_never_stops_its_replay() -> Result<()> {
    const STALLED: &str = "select count(*) from pg_stat_activity where wait_event = 'ClientWrite';";
    let reader = format!("<service name='db-read' needs='db'><ip address='{READ_ADDRESS}/24'/></service>");
    let db = &boot(POSTGRESQL, &[("max_standby_streaming_delay", "2s")], &reader)?;
    let primary = db.healthy()?;
    let standby = 3 - primary;
    let run = |statements: &str| query(&db.cluster.lab, &POSTGRESQL, statements);
    let replay = |statements: &str, number: u64| {
        run(&format!("{statements} {}", (POSTGRESQL.insert)(number)))?;
        wait_answer(db, standby, "select max(n) from numbers;", &number.to_string())
    };
    // Its client reads nothing until the file NAME.go exists.
    let dump = |name: &str, address: &str| {
        let script = "\"$0\" \"$1\" | { until [ -e \"$2\" ] || [ ! -d \"${2%/*}\" ]; do sleep 0.2; done; tail; }";
        let gate = db.cluster.lab.folder().join(format!("{name}.go"));
        let words = [postgresql_program("pg_dump"), postgresql_login(address, 5432), gate.display().to_string()];
        let words = ["sh", "-c", script, &words[0], &words[1], &words[2]];
        let client = Client::start(&db.cluster, Endpoint::Client, name, &words)?;
        wait_answer(db, standby, STALLED, "1").map(|()| (client, gate))
    };
    run(POSTGRESQL.create)?;
    replay("create table busy as select n, repeat(md5(n::text), 8) v from generate_series(1, 100000) n;", 1)?;
    db.cluster.wait_owner(primary, "db-read", standby, db.limit)?;

    let (first, gate) = dump("first", READ_ADDRESS)?;
    replay("update busy set v = '' where n > 90000; vacuum busy;", 2)?;
    std::fs::write(gate, "")?;
    first.wait_output("dump complete")?;

    let _second = dump("second", READ_ADDRESS)?;
    db.sh(primary, "clusvcadm -d db-read")?;
    wait_answer(db, standby, STALLED, "0")?;

    // No address of the cluster leads to this one, and no feedback prevents a conflict with a lock.
    let _third = dump("third", &format!("10.77.0.1{standby}"))?;
    replay("alter table busy add column w int;", 3)?;

    let slots = "select count(xmin), count(restart_lsn) from pg_replication_slots;";
    wait_answer(db, primary, slots, "1|1")?;
    db.sh(primary, &format!("clusvcadm --standby node{standby}"))?;
    wait_answer(db, primary, slots, "0|1")
}

/// `limit`: the setting for the number of connections. `statement` does not end; `refusal` is the error of a full server.
fn replication_with_a_full_pool(dialect: Dialect, limit: &str, statement: &str, refusal: &str) -> Result<()> {
    let db = boot(dialect, &[(limit, "15")], "")?;
    let primary = db.healthy()?;
    let standby = 3 - primary;
    let client = (dialect.client)();
    let words = Vec::from_iter(["python3", "-c", POOL, statement].into_iter().chain(client.iter().map(String::as_str)));
    let pool = Client::start(&db.cluster, Endpoint::Client, "pool", &words)?;
    let wait_full = || {
        std::fs::write(&pool.log, "")?;
        pool.wait_output(refusal)
    };
    wait_full()?;
    db.sh(primary, &format!("clusvcadm --standby node{standby}"))?;
    db.wait(primary, "the standby to stop", |status| {
        let copy = &status.copies[standby - 1];
        (copy.role == CopyRole::Stopped && copy.lag_us.is_none()).then_some(())
    })?;
    // The pool takes the connections of the standby.
    wait_full()?;
    db.sh(primary, &format!("clusvcadm --unstandby node{standby}"))?;
    ensure!(db.healthy()? == primary, "a full pool has moved the primary");
    db.switch_over(standby)?;
    ensure!(db.healthy()? == standby);
    drop(pool);
    shows(&db.cluster, 1, "clustat --problems", "No problems");
    Ok(())
}

#[test]
fn mariadb_replicates_with_a_full_pool() -> Result<()> {
    replication_with_a_full_pool(MARIADB, "max_connections", "do sleep(1000);", "Too many connections")
}

#[test]
fn postgresql_replicates_with_a_full_pool() -> Result<()> {
    replication_with_a_full_pool(POSTGRESQL, "max_connections", "select pg_sleep(1000);", "connection slots")
}

#[test]
fn redis_replicates_with_a_full_pool() -> Result<()> {
    replication_with_a_full_pool(REDIS, "maxclients", "BLPOP nothing 0", "max number of clients")
}

#[test]
fn mariadb_gives_a_new_password_to_all_accounts_of_the_user() -> Result<()> {
    let db = boot(MARIADB, &[], "")?;
    let primary = db.healthy()?;
    let accounts =
        format!("create user app@'192.0.2.1' identified by '{PASSWORD}', app@'192.0.2.2' identified by 'own';");
    db.local(primary, &accounts)?;
    query(&db.cluster.lab, &MARIADB, "set password = password('chosen-4711');")?;
    db.sh(primary, "echo chosen-4711 | ccs --setpassword db")?;
    let others = "select host from mysql.user where user = 'app' and password <> password('chosen-4711');";
    for host in [1, 2] {
        wait_answer(&db, host, others, "192.0.2.2")?;
    }
    db.switch_over(3 - primary)?;
    let log_in = |password: &str| {
        let line = format!("mariadb --no-defaults -h 10.79.0.1{} -u app -p{password} -e 'do 1'", 3 - primary);
        db.cluster.lab.sh(Endpoint::Host(primary), &line)
    };
    ensure!(log_in("chosen-4711")?.ok(), "the new password fails on the second network");
    ensure!(log_in(PASSWORD)?.stderr.contains("Access denied"), "the former password works on the second network");
    Ok(())
}

//! Servers from the distribution's packages, one service tree each: started, checked, killed, moved by a power cut. The
//! databases are on file systems that all hosts reach (loop devices, as a shared disk is), and a client keeps writing
//! until the power is cut: no row that was committed may be missing afterwards.

#![expect(clippy::print_stdout, reason = "the test prints its counts")]

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use lab::cluster::{Cluster, ClusterOptions, web_service};
use lab::{Endpoint, wait_for};
use model::rhel6_text::ServiceState;

const SOON: Duration = Duration::from_secs(90);
const MARIA: &str = "10.77.0.111";
const POSTGRES: &str = "10.77.0.112";
const NGINX: &str = "10.77.0.113";
const CACHE: &str = "10.77.0.114";
const SAMBA: &str = "10.77.0.115";
/// The database clients run on the host that no service prefers.
const CLIENT: Endpoint = Endpoint::Host(3);
const SERVICES: [&str; 7] = ["web", "samba", "maria", "postgres", "redis", "cache", "nginx"];

/// An empty file system on a loop device; detached when dropped.
struct Disk {
    device: String,
    _image: tempfile::TempDir,
}

impl Disk {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let image = folder.path().join("image");
        run(Command::new("truncate").args(["-s", "512M"]).arg(&image));
        run(Command::new("mkfs.ext4").arg("-q").arg(&image));
        let device = run(Command::new("losetup").args(["--find", "--show"]).arg(&image));
        Self { device: device.trim().to_owned(), _image: folder }
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // A busy device is detached when its last user closes it.
        let _ = Command::new("losetup").args(["--detach", &self.device]).status();
    }
}

fn run(command: &mut Command) -> String {
    let done = command.output().unwrap();
    let said = String::from_utf8_lossy(&done.stdout).into_owned();
    assert!(done.status.success(), "{command:?}: {said}{}", String::from_utf8_lossy(&done.stderr));
    said
}

/// Creates both databases on the shared disks, with the programs and users of the hosts.
const MAKE_DATABASES: &str = r#"
set -eu
mount "$1" /srv/maria
install -d -o mysql -g mysql /srv/maria/data
mariadb-install-db --user=mysql --auth-root-authentication-method=socket --datadir=/srv/maria/data
umount /srv/maria
mount "$2" /srv/postgres
install -d -o postgres -g postgres /srv/postgres/data
su postgres -s /bin/sh -c "/usr/lib/postgresql/*/bin/initdb -A trust -D /srv/postgres/data"
echo "host all all 10.77.0.0/24 trust" >>/srv/postgres/data/pg_hba.conf
printf "listen_addresses = '*'\nunix_socket_directories = '/run/pg'\n" >>/srv/postgres/data/postgresql.conf
umount /srv/postgres
"#;

fn options(maria: &Disk, postgres: &Disk) -> ClusterOptions {
    let mut options = ClusterOptions::web(3);
    let version = if lab::image_has("/usr/lib/postgresql/17") { 17 } else { 15 };
    let bin = format!("/usr/lib/postgresql/{version}/bin");
    options.rm = format!(
        "<failoverdomains><failoverdomain name=\"d\" ordered=\"1\" nofailback=\"1\">\
         <failoverdomainnode name=\"node1\" priority=\"1\"/><failoverdomainnode name=\"node2\" priority=\"2\"/>\
         </failoverdomain></failoverdomains>\n{}\
         <service name=\"maria\" autostart=\"0\" domain=\"d\"><fs name=\"maria\" device=\"{}\" mountpoint=\"/srv/maria\" fstype=\"ext4\">\
         <ip address=\"{MARIA}/24\"><mysql name=\"maria\" binary=\"/usr/sbin/mariadbd\" config_file=\"/etc/lab-maria.cnf\" \
         datadir=\"/srv/maria/data\" user=\"mysql\" group=\"mysql\" pid=\"/run/lab-maria/mysqld.pid\" \
         socket=\"/run/lab-maria/mysqld.sock\" log=\"/srv/maria/error.log\" listen_address=\"{MARIA}\"/></ip></fs></service>\n\
         <service name=\"postgres\" autostart=\"0\" domain=\"d\"><fs name=\"postgres\" device=\"{}\" mountpoint=\"/srv/postgres\" fstype=\"ext4\">\
         <ip address=\"{POSTGRES}/24\"><postgres-8 name=\"pg\" postmaster_options=\"-D /srv/postgres/data\" \
         config_file=\"/srv/postgres/data/postgresql.conf\" pgctl=\"{bin}/pg_ctl\" psql=\"{bin}/psql\" socketdir=\"/run/pg\" \
         logfile=\"/var/log/lab-postgres.log\"/></ip></fs></service>\n\
         <service name=\"redis\" domain=\"d\"><script name=\"redis\" file=\"/etc/init.d/redis-server\"/></service>\n\
         <service name=\"samba\" domain=\"d\"><ip address=\"{SAMBA}/24\"/>\
         <systemd name=\"samba\" unit=\"smbd.service\"/></service>\n\
         <service name=\"cache\" domain=\"d\"><ip address=\"{CACHE}/24\"><ocf name=\"cache\" type=\"anything\" \
         binfile=\"/usr/bin/redis-server\" pidfile=\"/run/lab-cache.pid\" logfile=\"/var/log/lab-cache.log\" \
         cmdline_options=\"--port 6400 --bind {CACHE} --protected-mode no --save ''\"/></ip></service>\n\
         <service name=\"nginx\" domain=\"d\"><ip address=\"{NGINX}/24\"><ocf name=\"nginx\" type=\"nginx\" \
         httpd=\"/usr/sbin/nginx\" configfile=\"/etc/lab-nginx.conf\" port=\"8080\"/></ip></service>\n",
        web_service(" domain=\"d\""),
        maria.device,
        postgres.device,
    );
    // The agent parses only lines that begin with a known keyword.
    let nginx = "pid /run/nginx.pid;\nerror_log /var/log/nginx/error.log;\nevents {}\nhttp {\n access_log off;\n server {\n  listen 8080;\n  location / { return 200 \"nginx\\n\"; }\n }\n}\n";
    options.files = vec![
        ("/etc/lab-maria.cnf".into(), "[mysqld]\nskip-name-resolve\ninnodb_flush_log_at_trx_commit=1\n".into(), 0o644),
        ("/etc/lab-nginx.conf".into(), nginx.into(), 0o644),
        ("/srv/maria/empty".into(), String::new(), 0o644),
        ("/srv/postgres/empty".into(), String::new(), 0o644),
    ];
    options
}

fn all_on(cluster: &Cluster, seen_by: usize, owner: usize) {
    for service in SERVICES {
        cluster.wait_owner(seen_by, service, owner, SOON).unwrap();
    }
}

/// The client command for a remote query; the caller appends the statement.
fn client(database: &str) -> String {
    match database {
        "maria" => format!("mariadb --skip-ssl --connect-timeout=3 -h {MARIA} -u lab -BN lab -e"),
        _ => format!("PGCONNECT_TIMEOUT=3 psql -h {POSTGRES} -U postgres -qAt -d postgres -c"),
    }
}

fn ask(cluster: &Cluster, database: &str, statement: &str) -> Option<String> {
    let said = cluster.lab.sh(CLIENT, &format!("{} \"{statement}\"", client(database))).ok()?;
    said.ok().then_some(said.stdout.trim().to_owned())
}

fn prepare(cluster: &Cluster) {
    let grant = "create database lab; create user lab@'%'; grant all on lab.* to lab@'%'";
    let root = format!("mariadb -S /run/lab-maria/mysqld.sock -u root -e \"{grant}\"");
    cluster.lab.sh_ok(Endpoint::Host(1), &root).unwrap();
    for database in ["maria", "postgres"] {
        ask(cluster, database, "create table t (n int primary key)").unwrap();
    }
}

/// Writes rows one by one, each committed before the next, until the database is gone. Returns the committed rows.
fn write_until_gone(cluster: &Cluster, database: &str) -> Vec<u32> {
    let write = format!(
        "n=1; while {} \"insert into t values ($n)\" 2>/dev/null; do echo $n; n=$((n+1)); done; true",
        client(database)
    );
    let said = cluster.lab.sh_ok(CLIENT, &write).unwrap();
    said.lines().filter_map(|line| line.parse().ok()).collect()
}

#[test]
fn packaged_servers_are_started_checked_killed_and_moved_and_no_committed_row_is_lost() {
    let (maria, postgres) = (Disk::new(), Disk::new());
    let cluster = Arc::new(Cluster::boot(options(&maria, &postgres)).unwrap());
    cluster.formed().unwrap();
    // By default a host sees none of the machine's block devices.
    for (host, disk) in (1..=3).flat_map(|host| [(host, &maria), (host, &postgres)]) {
        let number = disk.device.trim_start_matches("/dev/loop");
        cluster.lab.sh_ok(Endpoint::Host(host), &format!("mknod {} b 7 {number}", disk.device)).unwrap();
    }
    let words = ["sh", "-c", MAKE_DATABASES, "sh", &maria.device, &postgres.device];
    let made = cluster.lab.exec(Endpoint::Host(1), &words).unwrap();
    assert!(made.ok(), "{made:?}");
    for service in ["maria", "postgres"] {
        cluster.lab.sh_ok(Endpoint::Host(1), &format!("clusvcadm -e {service} -m node1")).unwrap();
    }
    for service in SERVICES {
        // The domain prefers node1. Services start elsewhere only if node1 was absent when the cluster formed.
        if !cluster.log(1).contains("formed by node1") {
            cluster.wait_state(1, service, ServiceState::Started, SOON).unwrap();
            cluster.lab.sh_ok(Endpoint::Host(1), &format!("clusvcadm -r {service} -m node1")).unwrap();
        }
        cluster.wait_owner(1, service, 1, SOON).unwrap();
    }
    // The kernel reports the kill, so the service recovers before the next periodic check.
    for (service, processes) in [
        ("maria", "pidof mariadbd"),
        ("postgres", "pidof postgres"),
        ("redis", "cat /run/redis/redis-server.pid"),
        ("cache", "cat /run/lab-cache.pid"),
        ("nginx", "pidof nginx"),
        ("web", "pidof apache2"),
    ] {
        let before = cluster.service(1, service).unwrap().last_transition;
        // Stop all processes before killing any: otherwise a master would replace a dead worker, and the new worker
        // would outlive it and hold the port. A helper may have exited already, but at least one process must exist.
        let kill = format!(
            "all=$({processes}); for one in $all; do kill -STOP $one; done\n\
             killed=; for one in $all; do kill -9 $one && killed=1; done; [ $killed ]"
        );
        cluster.lab.sh_ok(Endpoint::Host(1), &kill).unwrap();
        let back = wait_for("the killed server to be back", SOON, || {
            let now = cluster.service(1, service)?;
            // Debian's init scripts hand over to systemd, whose unit restarts redis by itself.
            let restarted = match service {
                "redis" => cluster.lab.sh(Endpoint::Host(1), "redis-cli ping").ok()?.stdout == "PONG\n",
                _ => now.last_transition > before,
            };
            (now.state == ServiceState::Started && restarted).then_some(())
        });
        back.unwrap_or_else(|error| panic!("{service}: {error:#}\n{}", cluster.log(1)));
    }
    all_on(&cluster, 1, 1);
    prepare(&cluster);
    let writers: Vec<_> = ["maria", "postgres"]
        .map(|database| {
            let cluster = Arc::clone(&cluster);
            (database, std::thread::spawn(move || write_until_gone(&cluster, database)))
        })
        .into_iter()
        .collect();
    wait_for("rows in both databases", SOON, || {
        let rows = |database| ask(&cluster, database, "select count(*) from t")?.parse::<u32>().ok();
        (rows("maria")? > 20 && rows("postgres")? > 20).then_some(())
    })
    .unwrap();
    cluster.lab.power_off(1).unwrap();
    let committed: Vec<_> = writers.into_iter().map(|(name, writer)| (name, writer.join().unwrap())).collect();
    all_on(&cluster, 2, 2);
    for (database, rows) in committed {
        let there = ask(&cluster, database, "select n from t order by n").unwrap();
        let there: Vec<u32> = there.lines().filter_map(|line| line.parse().ok()).collect();
        println!("{database}: {} rows committed before the cut, {} there after it", rows.len(), there.len());
        let missing: Vec<_> = rows.iter().filter(|row| !there.contains(row)).collect();
        assert!(rows.len() > 20 && missing.is_empty(), "{database} lost {missing:?}");
    }
    let page = cluster.lab.sh_ok(Endpoint::Client, &format!("curl -sf http://{NGINX}:8080/")).unwrap();
    assert_eq!(page, "nginx\n");
    assert!(cluster.lab.sh_ok(CLIENT, &format!("smbclient -N -L {SAMBA}")).unwrap().contains("IPC$"));
    let ping = |place, words: &str| cluster.lab.sh_ok(place, &format!("redis-cli {words} ping")).unwrap();
    assert_eq!(ping(Endpoint::Host(2), "").trim(), "PONG");
    assert_eq!(ping(CLIENT, &format!("-h {CACHE} -p 6400")).trim(), "PONG");
}

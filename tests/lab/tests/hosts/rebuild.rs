//! `ccs --backupcluster` and `--rebuildcluster`: a cluster loses all nodes, and comes back on fresh hosts.

#![expect(clippy::print_stdout, reason = "the guide quotes the output")]

use std::time::Duration;

use lab::cluster::SERVICE_ADDRESS;
use lab::{BMC_PASSWORD, BMC_USER, Endpoint, LabOptions, bmc_address, wait_for};

use crate::backups::{DATA, FOLDER};
use crate::fresh::{FreshHosts, LIMIT};

/// It outlives the nodes: the witness, and the client of the database.
const OUTSIDER: usize = 3;
const SPARES: [usize; 2] = [4, 5];
const DATABASE_ADDRESS: &str = "10.77.0.83";
const ARCHIVE: &str = "/srv/backup/prod.tar.gz";
const REPOSITORY: &str = "/srv/backup/db";
const REBUILD: &str = "ccs -p westos --rebuildcluster /srv/backup/prod.tar.gz";
const REBUILD_LIMIT: Duration = Duration::from_secs(600);
const OTHER_PASSWORD: &str = "db_app had another password in the restored data";
/// What must be equal on a node before and after.
const FILES: &str = "cd /; find etc/nginx var/www/html etc/cluster/secrets etc/corosync/authkey \
    \\( -type f -exec sha256sum {} \\; -o -true \\) -printf '%p %y %m %u:%g %l\\n' | sort";

struct Story {
    hosts: FreshHosts,
    /// Of the database, as its clients have it.
    password: String,
}

/// Runs a command of the guide, and returns its output.
fn run(hosts: &FreshHosts, line: &str, code: i32, expected: &[&str]) -> String {
    let script = format!("HOME=/root {line} 2>&1");
    let done = hosts.lab.exec_within(REBUILD_LIMIT, Endpoint::Host(1), &["sh", "-c", &script]).unwrap();
    println!("# {line}\n{}", done.stdout);
    let is_expected = done.code == code && expected.iter().all(|text| done.stdout.contains(text));
    assert!(is_expected, "{line} is to end with {code} and {expected:?}: {}\n{}", done.stdout, hosts.logs());
    done.stdout
}

fn page(hosts: &FreshHosts, path: &str) -> Option<String> {
    let line = format!("curl -sf --noproxy '*' -m 5 http://{SERVICE_ADDRESS}{path}");
    hosts.lab.sh_ok(Endpoint::Client, &line).ok().map(|page| page.trim().to_owned())
}

/// The web server has a setting, a page, a private file and a link of its own. `index.html` names its node.
fn add_site(hosts: &FreshHosts) {
    hosts.add_web();
    hosts.sh(
        1,
        "set -e; cd /var/www/html; echo open > shop.html; ln -s shop.html link.html; rm -f index.nginx-debian.html; \
         install -m 640 -g www-data /dev/null /etc/nginx/site.key; head -c 99 /dev/urandom > /etc/nginx/site.key; \
         sed -i 's|^\\s*server_name _;|& location /hello { return 200 hello; }|' /etc/nginx/sites-available/default; \
         systemctl reload nginx",
    );
    hosts.sh(1, "ccs --syncfiles web paths=proposed,/var/www/html from=node1");
}

impl Story {
    fn create(hosts: FreshHosts) -> Self {
        let boards = format!("ip={},{} cipher=3 username={BMC_USER}", bmc_address(1), bmc_address(2));
        hosts.sh(OUTSIDER, "cluster-witness setup");
        hosts
            .sh(OUTSIDER, &hosts.setup(&format!("agent=fence_ipmilan {boards} password={BMC_PASSWORD} witness=node3")));
        add_site(&hosts);
        hosts.sh(1, "ccs --addservice old && ccs --addsubservice old ip address=10.77.0.90/24 && clusvcadm -d old");
        hosts.sh(1, &format!("ccs --adddatabase db type=postgresql address={DATABASE_ADDRESS}/24"));
        hosts.sh(1, &format!("chmod 755 {FOLDER}; install -d -o postgres {REPOSITORY}"));
        hosts.sh(1, &format!("ccs --setbackup db repository={REPOSITORY} encrypt=yes passphrase=canary-77 test=off"));
        let password = hosts.sh(1, "cat /etc/cluster/secrets/db.password.*").trim().to_owned();
        Self { hosts, password }
    }

    fn query(&self, statement: &str) -> String {
        let login = format!("postgresql://db_app:{}@{DATABASE_ADDRESS}/db_app?connect_timeout=5", self.password);
        format!("psql -XAtqw --set=ON_ERROR_STOP=1 '{login}' -c '{statement}'")
    }

    /// Adds rows up to this number, and waits until the repository has them.
    fn archive_rows(&self, last: u32) {
        let insert = format!(
            "create table if not exists numbers (n int primary key); \
             insert into numbers select generate_series(1, {last}) on conflict do nothing; select 4711"
        );
        self.hosts.shows(OUTSIDER, &self.query(&insert), "4711\n");
        let switch = "cd /; runuser -u postgres -- psql -XAtq -c 'select pg_walfile_name(pg_switch_wal())'";
        let file = [1, 2].into_iter().map(|host| self.hosts.run(host, switch)).find(|(is_ok, _)| *is_ok).unwrap().1;
        self.hosts.shows(OUTSIDER, &format!("find {REPOSITORY}/archive -name '*.zst'"), file.trim());
    }

    fn system_identifier(&self) -> String {
        self.hosts.sh(1, &format!("od -An -N8 -tu8 {DATA}/global/pg_control"))
    }

    /// A rebuild on two other machines finds the living cluster by its addresses, or else by its repository.
    fn expect_no_second_cluster(&self) {
        let hosts = &self.hosts;
        for host in SPARES {
            hosts.sh(host, "echo ricci:westos | chpasswd");
        }
        hosts.sh(1, "sed 's/node1/node4/g; s/node2/node5/g' /etc/cluster/cluster.conf > /root/spares.conf");
        let rebuild = format!("{REBUILD} -f /root/spares.conf");
        run(hosts, &rebuild, 1, &["nothing was changed", "10.77.0.83 of db answers a ping"]);
        hosts.sh(
            1,
            &format!("sed -i 's/{DATABASE_ADDRESS}/10.77.0.93/; s/{SERVICE_ADDRESS}/10.77.0.94/' /root/spares.conf"),
        );
        run(hosts, &rebuild, 1, &["the cluster was not started: another cluster still writes to"]);
        for host in SPARES {
            hosts.sh(host, "! systemctl is-active rgmanager");
            hosts.lab.power_off(host).unwrap();
        }
    }

    /// Both nodes fail at once. They return as `apt install` leaves them: nginx runs.
    fn lose_all_nodes(&self) {
        let lab = &self.hosts.lab;
        for host in [1, 2] {
            lab.pull_plug(host).unwrap();
        }
        for host in [1, 2] {
            lab.wipe(host).unwrap();
            lab.restore(host).unwrap();
            self.hosts.shows(host, "systemctl is-active --quiet ricci && echo ready", "ready");
            self.hosts.sh(host, "echo ricci:westos | chpasswd && systemctl enable --quiet --now nginx");
            self.hosts.sh(host, "test ! -e /etc/cluster/cluster.conf && test ! -e /var/www/html/shop.html");
        }
    }

    fn expect_everything_back(&self, files: &[String; 2], rows: u32) {
        let hosts = &self.hosts;
        assert_eq!(page(hosts, "/link.html").as_deref(), Some("open"));
        assert_eq!(page(hosts, "/hello").as_deref(), Some("hello"));
        let found = hosts.sh(OUTSIDER, &self.query("select count(*), max(n) from numbers"));
        assert_eq!(found.trim(), format!("{rows}|{rows}"));
        assert_eq!(&[1, 2].map(|host| hosts.sh(host, FILES)), files);
        let owner = hosts.served_by().unwrap();
        hosts.sh(3 - owner, "! systemctl is-active nginx && ! systemctl is-enabled nginx");
        hosts.sh(1, "clustat -s old | grep -w disabled");
        hosts.shows(1, "corosync-quorumtool -s", "Total votes:      3");
    }
}

#[test]
fn two_commands_bring_back_the_page_and_every_archived_row() {
    let folder = tempfile::tempdir().unwrap();
    let mut story = Story::create(FreshHosts::boot(2, LabOptions::hosts(5).share(folder.path(), FOLDER)));
    let hosts = &story.hosts;
    story.archive_rows(100);
    let backup = format!("ccs --backupcluster {ARCHIVE}");
    run(hosts, &backup, 0, &["the certificate of the witness", "files of web", "db: commits that are not archived"]);
    assert_eq!(hosts.sh(1, &format!("stat -c '%a %U' {ARCHIVE}")).trim(), "600 root");
    run(hosts, REBUILD, 1, &["nothing was changed", "the cluster prod is running on node1"]);
    story.expect_no_second_cluster();
    story.archive_rows(200);
    let files = [1, 2].map(|host| hosts.sh(host, FILES));
    let former = story.system_identifier();

    story.lose_all_nodes();
    assert_eq!(story.system_identifier(), former, "hosts from one image have the same identifier");
    let said =
        run(hosts, REBUILD, 0, &["The cluster prod is running on node1,node2", "- db: started", "- old: disabled"]);
    assert!(!said.contains(OTHER_PASSWORD), "{said}");
    story.expect_everything_back(&files, 200);
    run(hosts, REBUILD, 1, &["the cluster prod is running on node1"]);
    let alter = "cd /; runuser -u postgres -- psql -c \"alter role db_app password 'newer'\"";
    assert!([1, 2].into_iter().any(|host| hosts.run(host, alter).0));
    let archived = std::mem::replace(&mut story.password, "newer".into());
    story.archive_rows(300);
    story.password = archived;

    // The same archive again, with another identifier, without the repository at first, and killed before and
    // after the restored data has replaced the empty one.
    story.lose_all_nodes();
    for host in [1, 2] {
        hosts.sh(host, "version=$(ls /etc/postgresql); pg_dropcluster $version main && pg_createcluster $version main");
    }
    assert_ne!(story.system_identifier(), former);
    hosts.sh(OUTSIDER, &format!("mv {REPOSITORY} {REPOSITORY}.away"));
    run(hosts, REBUILD, 1, &["- web: started", "db is not restored", "repeat this command"]);
    assert_eq!(page(hosts, "/hello").as_deref(), Some("hello"));
    assert!(!hosts.run(OUTSIDER, &story.query("select 1")).0, "an empty database serves");
    println!("{}", hosts.run(1, "clustat --problems; clustat --why db").1);
    hosts.shows(1, "clustat --problems", "repeat `ccs --rebuildcluster`");
    hosts.sh(OUTSIDER, &format!("mv -T {REPOSITORY}.away {REPOSITORY}"));
    for moment in [format!("[ -e {DATA}.restored ]"), "grep -q 'saved on all members' /root/said".to_owned()] {
        hosts.sh(
            1,
            &format!("{REBUILD} > /root/said 2>&1 & until {moment} || ! kill -0 $!; do sleep 0.1; done; kill -9 $!"),
        );
    }
    let said = hosts.sh(1, "cat /root/said");
    assert!(said.contains(OTHER_PASSWORD), "{said}");
    run(hosts, REBUILD, 0, &["Continuing the restore of db", "- db: started"]);
    story.expect_everything_back(&files, 300);

    // Only the password from the archive lets the survivor fence the owner.
    let owner = hosts.served_by().unwrap();
    let boot = hosts.lab.boot_id(owner).unwrap();
    hosts.sh(3 - owner, &format!("fence_node node{owner}"));
    wait_for("the reboot", LIMIT, || hosts.lab.boot_id(owner).ok().filter(|new| *new != boot)).unwrap();
    // A host boots before the fence agent has ended, so it may get its service again.
    hosts.wait_served(|_| true);
    hosts.shows(OUTSIDER, &story.query("select count(*) from numbers"), "300\n");
}

#[test]
fn rebuild_refuses_bad_archives_and_nodes_that_are_not_fresh() {
    let hosts = &FreshHosts::boot(2, LabOptions::hosts(2));
    hosts.sh(1, &hosts.setup(""));
    add_site(hosts);
    run(hosts, "ccs --backupcluster /etc/hostname", 1, &["is not an archive of prod"]);
    run(hosts, "ccs --backupcluster /root", 0, &["Saved prod in /root/prod-"]);
    hosts.sh(1, "cd /root; mv prod-*.tar.gz prod.tar.gz; chmod 644 prod.tar.gz; ccs --backupcluster prod.tar.gz");
    assert_eq!(hosts.sh(1, "stat -c %a /root/prod.tar.gz").trim(), "600");
    let rebuild = "ccs -p westos --rebuildcluster /root/prod.tar.gz";
    hosts.sh(1, "head -c 2000 /root/prod.tar.gz > /root/half; tar -C /etc -czf /root/other nginx");
    run(hosts, "ccs --rebuildcluster /root/half", 1, &["/root/half is truncated"]);
    run(hosts, "ccs --rebuildcluster /root/other", 1, &["/root/other is not an archive of ccs --backupcluster"]);

    hosts.sh(1, "ccs --stopall");
    run(hosts, "ccs --backupcluster /root/prod.tar.gz", 1, &["no archive was written", "not running with quorum"]);
    run(hosts, rebuild, 1, &["nothing was changed", "node2 still belongs to the cluster prod"]);
    hosts.sh(1, "ccs -p westos -h node1 --destroycluster prod && echo newer > /var/www/html/shop.html");
    hosts.sh(2, &format!("ip address add {SERVICE_ADDRESS}/24 dev eth0"));
    run(hosts, rebuild, 1, &["nothing was changed", "of web answers a ping"]);
    hosts.sh(2, &format!("ip address del {SERVICE_ADDRESS}/24 dev eth0"));

    hosts.sh(1, "cd /root; tar -xzf prod.tar.gz cluster.conf; sed 's/nginx.service/absent.service/' cluster.conf > a");
    run(hosts, &format!("{rebuild} -f /root/a"), 1, &["absent.service is not installed on node2"]);
    run(
        hosts,
        &format!("{rebuild} --dry-run"),
        0,
        &["- install the files of web on node1,node2", "Nothing was changed"],
    );
    hosts.sh(1, "test ! -e /etc/cluster/cluster.conf && grep newer /var/www/html/shop.html");
    hosts.sh(1, "sed -i 's|</rm>|<service name=\"added\"/>&|' /root/cluster.conf");
    run(hosts, &format!("{rebuild} -f /root/cluster.conf"), 0, &["- web: started", "- added: "]);
    assert_eq!(page(hosts, "/shop.html").as_deref(), Some("open"));
    hosts.sh(1, "grep -rx newer /var/lib/cluster/files");
}

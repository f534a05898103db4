//! An edit on the owner of each server: it is reported without a declaration, and served after a power cut with the
//! proposed one. A typo that its own test finds stays on the owner. `SERVERS` selects rows.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use lab::cluster::Cluster;
use lab::wait_for;

use super::table::{Row, SERVERS};
use super::{Batch, SERVED_LIMIT, Server, both, install, sh, with_versions};

/// The row, its file, a script of sed, and the line with which a client sees the edit.
const EDITS: [[&str; 4]; 20] = [
    ["haproxy", "/etc/haproxy/haproxy.cfg", "$a bind :8082", "get http://$a:8082/"],
    ["apache2", "/etc/apache2/apache2.conf", "$a Listen 8090", "ask 8090 'GET / HTTP/1.0\\r\\n\\r\\n' | grep HTTP"],
    ["php", "/etc/php/{php}/fpm/pool.d/www.conf", "$a env[DB] = edited", "get http://$a:8088/b.php | grep edited"],
    ["memcached", "/etc/memcached.conf", "$a -m 77", r"ask 11211 'stats settings\r\n' | grep $((77 << 20))"],
    [
        "postgresql",
        "/etc/postgresql/{pg}/main/pg_hba.conf",
        "1i host all postgres 10.77.0.200/32 trust",
        "psql -w -h $a -U postgres -c 'select 1'",
    ],
    ["postfix", "/etc/postfix/main.cf", "/^smtpd_banner/s/$/ edited/", "ask 25 '' | grep edited"],
    ["isc-dhcp-server", "/etc/dhcp/dhcpd.conf", "1i option routers 10.77.0.77;", "{client} | grep 03040a4d004d"],
    [
        "slapd",
        "/etc/default/slapd",
        "/^SLAPD_SERVICES/s,ldapi,ldap://:3890/ &,",
        "get ldap://$a:3890/'?namingContexts?base' | grep dc=",
    ],
    ["nightly", "/etc/systemd/system/job.service", "$a ExecStartPre=/bin/cp /etc/hostname /run/edited", ":"],
    ["rsyslog", "/etc/rsyslog.conf", r#"$a input(type="imtcp" port="5140")"#, "logger -T -n $a -P 5140 $word"],
    ["tftpd-hpa", "/etc/default/tftpd-hpa", "s,/srv/tftp,/srv/other,", "get tftp://$a/f | grep edited"],
    ["squid", "/etc/squid/squid.conf", "$a http_port 3129", "ask 3129 'GET / HTTP/1.0\\r\\n\\r\\n' | grep HTTP"],
    [
        "bind9",
        "/etc/bind/named.conf",
        r#"$a zone "shop.test" { type primary; file "/etc/bind/own"; };"#,
        "udp 53 0001000000010000000000000473686f7004746573740000010001 0 | grep 7f000001",
    ],
    ["samba", "/etc/samba/smb.conf", r"/^\[global/a smb ports = 445 4450", ": </dev/tcp/$a/4450"],
    ["mosquitto", "/etc/mosquitto/conf.d/a.conf", "$a listener 1884", "get -d 1 mqtt://$a:1884/t"],
    ["vsftpd", "/etc/vsftpd.conf", "$a ftpd_banner=edited", "ask 21 '' | grep edited"],
    [
        "tomcat10",
        "/etc/tomcat10/server.xml",
        r#"s/<Connector port="8080"/& server="edited"/"#,
        "get -I http://$a:8080/ | grep edited",
    ],
    ["dovecot", "/etc/dovecot/dovecot.conf", "$a login_greeting = edited", "ask 143 '' | grep edited"],
    ["lighttpd", "/etc/lighttpd/lighttpd.conf", r#"$a server.tag = "edited""#, "get -I http://$a:8070/ | grep edited"],
    ["unbound", "/etc/unbound/unbound.conf", "$a interface: 0.0.0.0@5301", "resolve_localhost 5301"],
];
/// These have no test of their own.
const UNTESTED: [&str; 6] = ["memcached", "nightly", "tftpd-hpa", "mosquitto", "vsftpd", "tomcat10"];
/// The typo is in the edited file, except for these.
const MISTYPED: [[&str; 2]; 3] = [
    ["postgresql", "/etc/postgresql/{pg}/main/postgresql.conf"],
    ["slapd", "/etc/ldap/slapd.d/cn=config.ldif"],
    ["bind9", "/etc/bind/own"],
];
/// All servers start at once.
const PATIENT: &str = "<action name='start' timeout='300'/><action name='status' interval='120' timeout='120'/>";
const TYPO: &str = "[canary7Hq a b";
/// Content that the edits refer to.
const CONTENT: &str = r#"mkdir /srv/other; echo edited >/srv/other/f; echo '<?php echo getenv("DB");' >/var/www/b.php
    echo "listen_addresses = '*'" >/etc/postgresql/{pg}/main/conf.d/a.conf"#;

impl Server<'_> {
    fn edit(&self) -> [&'static str; 4] {
        EDITS.into_iter().find(|[name, ..]| *name == self.row.name).unwrap()
    }

    fn file(&self) -> String {
        with_versions(self.edit()[1])
    }

    fn make_edit(&self) -> Result<()> {
        let [name, file, script, _] = self.edit();
        sh(self.cluster, 1, &format!("cp {file} /root/{name}; sed -i '{script}' {file}; ! cmp {file} /root/{name}"))
            .map(drop)
    }

    fn declare(&self) -> Result<()> {
        let [name, file, ..] = self.edit();
        // The package writes the name of each node into this file.
        let also = if name == "postfix" { format!("also={file}") } else { String::new() };
        let said = sh(self.cluster, 1, &format!("ccs -h node1 -p westos --syncfiles {name} {also}"))?;
        println!("{said}");
        Ok(())
    }

    fn arrives(&self) -> Result<()> {
        let sum = sh(self.cluster, 1, &format!("sha256sum {}", self.file()))?;
        let is_complete = format!("test ! -e /var/lib/cluster/files/service:{}/change.json", self.row.name);
        eventually(|| sh(self.cluster, 2, &format!("echo '{}' | sha256sum -c && {is_complete}", sum.trim())).map(drop))
    }

    fn has_test(&self) -> bool {
        !UNTESTED.contains(&self.row.name)
    }

    fn mistyped_file(&self) -> String {
        let other = MISTYPED.iter().find(|[name, _]| *name == self.row.name);
        other.map_or_else(|| self.file(), |[_, file]| with_versions(file))
    }

    fn mistype(&self) -> Result<()> {
        sh(self.cluster, 1, &format!("echo '{TYPO}' >>{}", self.mistyped_file())).map(drop)
    }

    fn is_reported(&self, pattern: &str) -> Result<()> {
        eventually(|| {
            let said = sh(self.cluster, 2, &format!("clustat --problems | grep '{pattern}'"))?;
            print!("{said}");
            ensure!(!said.contains("canary"), "a setting is quoted");
            Ok(())
        })
    }

    fn holds_typo_back(&self) -> Result<()> {
        if self.has_test() {
            self.is_reported(&format!(
                "The changes to {} .* are not copied to the failover nodes .* rejects",
                self.mistyped_file()
            ))?;
        }
        sh(self.cluster, 2, &format!("! grep canary {}", self.mistyped_file())).map(drop)
    }

    fn serves_edit(&self) -> Result<()> {
        let client = self.edit()[3].replace("{client}", self.row.client).leak();
        let effect = if self.row.name == "nightly" { "grep node2 /run/edited" } else { self.row.effect };
        Server { row: &Row { client, effect, ..*self.row }, address: [10, 77, 0, 12].into(), ..*self }.served_by(2)
    }
}

/// All services begin on node1. One version of cluster.conf is much quicker than a template for each. Clients use
/// the addresses of the nodes, because the checks of twenty more would keep a processor busy.
fn with_services(rows: &[&Row]) -> Result<Cluster> {
    let mut cluster = install(rows)?;
    cluster.wait_members(1, &[1, 2], SERVED_LIMIT)?;
    let units: Vec<&str> = rows.iter().map(|row| row.units).collect();
    // rsyslog needs its alias, which `systemctl disable` would delete.
    let disable =
        format!("for it in {}; do rm -f /etc/systemd/system/*.wants/$it.* /etc/rc?.d/S??$it; done", units.join(" "));
    both(&cluster, &format!("{CONTENT}; {disable}; systemctl daemon-reload"))?;
    cluster.options.rm = "<failoverdomains><failoverdomain name='d' ordered='1' nofailback='1'>\
        <failoverdomainnode name='node1' priority='1'/><failoverdomainnode name='node2' priority='2'/>\
        </failoverdomain></failoverdomains>"
        .to_owned();
    for Row { name, units, .. } in rows {
        let suffix = if units.ends_with(".timer") { "" } else { ".service" };
        let units = units
            .split(' ')
            .filter(|unit| *unit != "nmbd")
            .map(|unit| format!("<systemd unit='{unit}{suffix}'>{PATIENT}</systemd>"));
        let resources = with_versions(&units.collect::<String>());
        cluster.options.rm += &format!("<service name='{name}' domain='d' guard_starts='1'>{resources}</service>");
    }
    cluster.put_conf(1, 2).map(|()| cluster)
}

fn eventually(test: impl Fn() -> Result<()>) -> Result<()> {
    let pause = |_| std::thread::sleep(Duration::from_secs(5));
    wait_for("the result", SERVED_LIMIT, || test().map_err(pause).ok()).or_else(|_| test())
}

#[test]
fn edit_on_the_owner_is_reported_or_follows_the_service() -> Result<()> {
    let selected = std::env::var("SERVERS").unwrap_or_else(|_| EDITS.map(|[name, ..]| name).join(","));
    let has_edit = |row: &&Row| {
        EDITS.iter().any(|[name, ..]| *name == row.name) && selected.split(',').any(|name| name == row.name)
    };
    // Apache has its port.
    let (setup, client) = ("sed -i '/^server.port/s/80/8070/' /etc/lighttpd/lighttpd.conf", "get http://$a:8070/");
    let beside = |row: &Row| if row.name == "lighttpd" { Row { setup, client, ..*row } } else { Row { ..*row } };
    let rows = Vec::from_iter(SERVERS.iter().filter(has_edit).map(beside));
    let rows = Vec::from_iter(&rows);
    ensure!(!rows.is_empty(), "SERVERS names no row with an edit");
    let (begun, cluster) = (Instant::now(), &with_services(&rows)?);
    let servers = rows.iter().map(|row| Server { cluster, row, address: [10, 77, 0, 11].into() });
    let mut batch = Batch { servers: servers.collect(), faults: Vec::new(), begun };
    let problems = || {
        // Each --try begins all checks again.
        let green = sh(cluster, 1, "clustat --problems --try").map(drop);
        let green = green.or_else(|_| eventually(|| sh(cluster, 1, "clustat --problems").map(drop)));
        green.err().map(|it| format!("{it:#}")).inspect(|fault| println!("WRONG {fault}"))
    };
    batch.step("start", 1, |it| it.served_by(1));
    batch.faults.extend(problems());

    batch.step("edit", 1, |it| it.make_edit());
    batch.step("reported", 1, |it| it.is_reported(&format!("The settings of .* differ from those on .*{}", it.file())));
    batch.step("undo", 1, |it| sh(cluster, 1, &format!("cat /root/{} >{}", it.row.name, it.file())).map(drop));
    batch.step("declare", 1, |it| it.declare());
    batch.step("edit again", 1, |it| it.make_edit());
    batch.step("arrival", 1, |it| it.arrives());
    batch.faults.extend(problems());

    batch.step("typo", 1, |it| if it.has_test() { it.mistype() } else { Ok(()) });
    batch.step("held back", 1, |it| it.holds_typo_back());
    let files: Vec<String> = batch.servers.iter().map(Server::file).collect();
    sh(cluster, 1, &format!("sed -i '$a too-late' {}", files.join(" ")))?;
    cluster.lab.power_off(1)?;
    batch.step("power cut", 1, |it| it.serves_edit());
    cluster.wait_members(2, &[1, 2], SERVED_LIMIT)?;
    batch.step("late edit", 1, |it| {
        it.is_reported(&format!("on node1 contain changes .*{}", it.file()))?;
        sh(cluster, 1, &format!("grep too-late {}", it.file())).map(drop)
    });
    ensure!(batch.faults.is_empty(), "{}", batch.faults.join("\n"));
    Ok(())
}

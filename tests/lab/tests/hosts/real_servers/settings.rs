//! An edit on the owner of each server: it is reported without a declaration, and served after a power cut with the
//! proposed one. `SERVERS` selects rows.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use lab::cluster::Cluster;
use lab::wait_for;

use super::table::{Row, SERVERS};
use super::{Batch, SERVED_LIMIT, Server, both, install, sh, with_versions};

/// The row, its file, a script of sed, and the line with which a client sees the edit.
const EDITS: [[&str; 4]; 17] = [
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
];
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
        println!(
            "{}",
            sh(
                self.cluster,
                1,
                &format!("cat /root/{name} >{file}; ccs -h node1 -p westos --syncfiles {name} {also}")
            )?
        );
        Ok(())
    }

    fn serves_edit(&self) -> Result<()> {
        let client = self.edit()[3].replace("{client}", self.row.client).leak();
        let effect = if self.row.name == "nightly" { "grep node2 /run/edited" } else { self.row.effect };
        Server { row: &Row { client, effect, ..*self.row }, ..*self }.served_by(2)
    }
}

/// All services begin on node1. One version of cluster.conf is much quicker than a template for each.
fn with_services(rows: &[&Row]) -> Result<Cluster> {
    let mut cluster = install(rows)?;
    let units: Vec<&str> = rows.iter().map(|row| row.units).collect();
    both(&cluster, &format!("{CONTENT}; systemctl disable --now {}", units.join(" ")))?;
    cluster.options.rm = "<failoverdomains><failoverdomain name='d' ordered='1' nofailback='1'>\
        <failoverdomainnode name='node1' priority='1'/><failoverdomainnode name='node2' priority='2'/>\
        </failoverdomain></failoverdomains>"
        .to_owned();
    for (Row { name, units, .. }, last) in rows.iter().zip(101..) {
        let suffix = if units.ends_with(".timer") { "" } else { ".service" };
        let units =
            units.split(' ').filter(|unit| *unit != "nmbd").map(|unit| format!("<systemd unit='{unit}{suffix}'/>"));
        let resources = with_versions(&units.collect::<String>());
        cluster.options.rm += &format!(
            "<service name='{name}' domain='d' guard_starts='1'><ip address='10.77.0.{last}/24'/>{resources}</service>"
        );
    }
    cluster.put_conf(1, 2).map(|()| cluster)
}

fn eventually(test: impl Fn() -> Result<()>) -> Result<()> {
    let pause = |_| std::thread::sleep(Duration::from_secs(3));
    wait_for("the result", SERVED_LIMIT, || test().map_err(pause).ok()).or_else(|_| test())
}

#[test]
fn edit_on_the_owner_is_reported_or_follows_the_service() -> Result<()> {
    let selected = std::env::var("SERVERS").unwrap_or_else(|_| EDITS.map(|[name, ..]| name).join(","));
    let has_edit = |row: &&Row| {
        EDITS.iter().any(|[name, ..]| *name == row.name) && selected.split(',').any(|name| name == row.name)
    };
    let rows: Vec<&Row> = SERVERS.iter().filter(has_edit).collect();
    ensure!(!rows.is_empty(), "SERVERS names no row with an edit");
    let (begun, cluster) = (Instant::now(), &with_services(&rows)?);
    let servers = rows.iter().zip(101..).map(|(row, last)| Server { cluster, row, address: [10, 77, 0, last].into() });
    let mut batch = Batch { servers: servers.collect(), faults: Vec::new(), begun };
    let problems =
        || eventually(|| sh(cluster, 1, "clustat --problems --try").map(drop)).err().map(|it| format!("{it:#}"));
    let is_reported = |it: &Server<'_>| {
        eventually(|| sh(cluster, 2, &format!("clustat --problems | grep -F {}", it.file())).map(drop))
    };
    batch.step("start", 1, |it| it.served_by(1));
    batch.faults.extend(problems());

    batch.step("edit", 1, |it| it.make_edit());
    sh(cluster, 1, "! clustat --problems --try")?;
    batch.step("reported", 1, is_reported);
    batch.step("declare", 1, |it| it.declare());
    batch.faults.extend(problems());
    batch.step("edit again", 1, |it| it.make_edit());
    batch.step("arrival", 1, |it| {
        let sum = sh(cluster, 1, &format!("sha256sum {}", it.file()))?;
        let is_complete = format!("test ! -e /var/lib/cluster/files/service:{}/change.json", it.row.name);
        eventually(|| sh(cluster, 2, &format!("echo '{}' | sha256sum -c && {is_complete}", sum.trim())).map(drop))
    });

    let files: Vec<String> = batch.servers.iter().map(Server::file).collect();
    sh(cluster, 1, &format!("sed -i '$a too-late' {}", files.join(" ")))?;
    cluster.lab.power_off(1)?;
    batch.step("power cut", 1, |it| it.serves_edit());
    cluster.wait_members(2, &[1, 2], SERVED_LIMIT)?;
    batch.step("late edit", 1, |it| {
        is_reported(it).and(sh(cluster, 1, &format!("grep too-late {}", it.file())).map(drop))
    });
    ensure!(batch.faults.is_empty(), "{}", batch.faults.join("\n"));
    Ok(())
}

//! The tests that servers have of their own settings: behind the units of Enterprise Linux and Ubuntu, which run
//! Debian's programs here, and on a node whose systemd cannot run them.

use lab::LabOptions;
use lab::archives::install_line;
use lab::cluster::{Cluster, ClusterOptions};

use crate::advice::{SOON, sh, shows};
use crate::trials::cluster_with;

const PACKAGES: [&str; 2] = ["isc-dhcp-server", "slapd"];
/// The service, the settings of its unit, the name of its server, and the file that gets a typo.
const UNITS: [[&str; 4]; 4] = [
    [
        "el-pgsql",
        "User=postgres\nEnvironment=PGDATA=/var/lib/pgsql/data\nExecStart=/usr/bin/postmaster -D ${PGDATA}",
        "postmaster",
        "/var/lib/pgsql/data/postgresql.conf",
    ],
    [
        "el-dhcpd",
        "ExecStart=/usr/sbin/dhcpd -f -cf /etc/dhcp/el.conf -user daemon -group daemon --no-pid $DHCPDARGS",
        "dhcpd",
        "/etc/dhcp/el.conf",
    ],
    [
        "el-slapd",
        "Type=forking\nExecStart=/usr/sbin/slapd -u openldap -h \"ldap:/// ldapi:///\"",
        "slapd",
        "/etc/ldap/slapd.d/cn=config.ldif",
    ],
    [
        "ubuntu-dhcpd",
        "ExecStart=/bin/sh -ec 'CONFIG_FILE=/etc/dhcp/dhcpd.conf; \
         if [ -f /etc/ltsp/dhcpd.conf ]; then CONFIG_FILE=/etc/ltsp/dhcpd.conf; fi; \
         exec dhcpd -user daemon -group daemon -f -4 -pf /run/dhcpd.pid -cf $CONFIG_FILE $INTERFACESv4'",
        "dhcpd",
        "/etc/dhcp/dhcpd.conf",
    ],
];
const SETUP: &str = r#"set -e; bin=$(echo /usr/lib/postgresql/*/bin); ln -s $bin/postgres /usr/bin/postmaster
    install -do postgres /var/lib/pgsql; cd /; runuser -u postgres -- $bin/initdb --no-sync /var/lib/pgsql/data
    echo 'subnet 10.77.0.0 netmask 255.255.255.0 {}' | tee /etc/dhcp/el.conf >/etc/dhcp/dhcpd.conf
    touch /var/lib/dhcp/dhcpd.leases; rm /etc/default/slapd; install -do openldap /run/slapd"#;

#[test]
fn typo_is_found_behind_the_units_of_other_distributions() {
    let options = ClusterOptions { rm: String::new(), token_ms: 10_000, ..ClusterOptions::web(2) };
    let mut cluster =
        Cluster::boot_named(options, |hosts| LabOptions::hosts(hosts).with_archives(&PACKAGES).unwrap()).unwrap();
    for host in [1, 2] {
        sh(&cluster, host, &install_line(&PACKAGES));
        sh(&cluster, host, SETUP);
        for [name, settings, ..] in UNITS {
            sh(&cluster, host, &format!("cat >/etc/systemd/system/{name}.service <<'END'\n[Service]\n{settings}\nEND"));
        }
        sh(&cluster, host, "systemctl daemon-reload");
    }
    cluster.wait_members(1, &[1, 2], SOON).unwrap();
    let service = |[name, ..]: [&str; 4]| {
        format!("<service name='{name}' autostart='0'><systemd unit='{name}.service'/></service>")
    };
    cluster.options.rm.extend(UNITS.map(service));
    cluster.put_conf(1, 2).unwrap();
    for [name, _, server, file] in UNITS {
        shows(&cluster, 1, &format!("clusvcadm -e {name} -m node1"), "is now running on node1");
        let checks = "clustat --ready --try -o json";
        shows(&cluster, 1, checks, &format!("{server} accepts its configuration"));
        assert!(!sh(&cluster, 1, &format!("{checks} || true")).contains("rejects"), "{name}");
        sh(&cluster, 2, &format!("cp {file} /root/before; echo '[typo a b' >>{file}"));
        shows(&cluster, 1, checks, &format!("{server} rejects its configuration"));
        sh(&cluster, 2, &format!("cat /root/before >{file}; clusvcadm -d {name}"));
    }
}

#[test]
fn edit_waits_with_the_reason_while_systemd_cannot_run_its_test() {
    let site = "/etc/nginx/conf.d/site.conf";
    let nginx = [("web", "<systemd name='server' unit='nginx.service'/>")];
    let cluster = &cluster_with(ClusterOptions::web(2), "echo ricci:westos | chpasswd", &nginx);
    sh(cluster, 1, "HOME=/root ccs -h node1 -p westos --syncfiles web");
    // Transient units fail before their program starts, as when SELinux denies systemd the file for their output.
    let drop_in = "/etc/systemd/system/run-.service.d";
    sh(cluster, 1, &format!("mkdir {drop_in}; printf '[Service]\\nRootDirectory=/missing\\n' >{drop_in}/a.conf"));
    sh(cluster, 1, &format!("systemctl daemon-reload; echo 'lisen 82;' >{site}"));
    let problems = "clustat --problems --try";
    shows(cluster, 1, problems, "did not check nginx.service, because systemd could not run its test (Job for");
    sh(cluster, 2, &format!("test ! -e {site}"));
    sh(cluster, 1, &format!("rm -r {drop_in}; systemctl daemon-reload; echo 'server {{ listen 82; }}' >{site}"));
    shows(cluster, 2, &format!("cat {site}"), "listen 82");
}

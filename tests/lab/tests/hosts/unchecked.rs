//! Nothing passes unchecked: each fault is in the first answer of `clustat --ready --try`, or "Yes" names the gap.

use lab::Endpoint;
use lab::cluster::{Cluster, ClusterOptions, RELOAD};

use crate::advice::{SOON, sh, shows};
use crate::trials::cluster_with;

/// `own` is an nginx with a user, variables, a mount, a managed directory and a dependency. `app` needs a library that
/// only its environment locates.
const SETUP: &str = r#"set -e; umask 022; cd /etc/systemd/system; mkdir -p /opt/own /srv/own /opt/lib
    printf 'frontend f\n bind :82\n' >>/etc/haproxy/haproxy.cfg
    for key in a b; do
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a -keyout /opt/$key.key -out /opt/$key.crt
    done; cp /opt/a.key /opt/site.key; a2enmod ssl
    printf '%s\n' '<VirtualHost *:443>' 'SSLEngine on' 'SSLCertificateFile /opt/a.crt' 'SSLCertificateKeyFile /opt/site.key' \
        '</VirtualHost>' >/etc/apache2/sites-enabled/tls.conf
    echo 'OPTIONS=-e stderr -c /opt/own/nginx.conf' >/etc/default/own
    echo 'daemon off; pid /run/own/pid; error_log stderr; events {}' >/srv/own/nginx.conf
    printf '%s\n' [Service] 'ExecStart=/bin/touch /run/helped' >helper.service
    printf '%s\n' [Unit] Wants=helper.service [Service] User=www-data EnvironmentFile=/etc/default/own \
        BindReadOnlyPaths=/srv/own:/opt/own RuntimeDirectory=own 'ExecStart=/usr/sbin/nginx $OPTIONS' >own.service
    sed s/libc.so.6/libq.so.6/ /bin/sleep >/opt/app; ln -s /lib/*/libc.so.6 /opt/lib/libq.so.6
    printf '#!/bin/sh\n' >/opt/prepare; chmod 755 /opt/app /opt/prepare
    printf '%s\n' [Service] Environment=LD_LIBRARY_PATH=/opt/lib ExecStartPre=/opt/prepare 'ExecStart=/opt/app 1d' >app.service
    systemctl daemon-reload"#;

/// As pgsql, it checks its node only at level 10.
const AGENT: &str = r#"#!/bin/sh
case $1 in
meta-data) echo '<resource-agent name="deep"><version>1.1</version><parameters/><actions>'
    printf '<action name="%s" timeout="20"/>' start stop monitor validate-all; echo '</actions></resource-agent>';;
start) touch /run/deep;;
stop) rm -f /run/deep /opt/hang;;
monitor) [ -e /run/deep ] || exit 7;;
validate-all) [ ! -e /opt/hang ] || exec sleep 777
    [ "$OCF_CHECK_LEVEL" != 10 ] || [ ! -e /opt/lacks ] || { echo ocf-exit-reason:no server; exit 5; };;
esac"#;

/// `says SERVICE PATTERN` reads the answer of the last `try`.
const TOOLS: &str = r#"try() { clustat --ready --try >/run/said 2>&1; code=$?; cat /run/said; return $code; }
    says() { sed -n "/^service:$1\$/,/^\$/p" /run/said | grep -qE "$2"; }"#;

/// Its name, the damaged hosts, the damage, what must succeed on node1, and the repair.
type Case = (&'static str, &'static [usize], &'static str, &'static str, &'static str);

const TYPO: &str = "echo Lisen 81 >/etc/apache2/conf-enabled/a.conf";
const NO_TYPO: &str = "rm /etc/apache2/conf-enabled/a.conf";

const OF_SERVERS: [Case; 17] = [
    (
        "gaps",
        &[],
        "",
        "try && says app 'Not checked .* configuration of app.service' && says proxy 'haproxy accepts' && says own 'nginx accepts' && says proxy 'Yes, unless the plug of node1 is pulled' && says proxy 'node2 has no record'",
        "",
    ),
    (
        "haproxy",
        &[2],
        "echo ' bnid Zq7planted' >>/etc/haproxy/haproxy.cfg",
        "! try && says proxy 'No: .*haproxy.cfg:[0-9]' && ! grep Zq7 /run/said",
        "sed -i /bnid/d /etc/haproxy/haproxy.cfg",
    ),
    ("script", &[2], TYPO, "! try && says site 'No: .*conf-enabled/a.conf'", NO_TYPO),
    ("typo everywhere", &[1, 2], TYPO, "! try && says site 'No: .*conf-enabled/a.conf'", NO_TYPO),
    (
        "user, variables and mounts",
        &[2],
        "chmod 600 /srv/own/nginx.conf",
        "! try && says own 'No: .*/opt/own/nginx.conf.*denied'",
        "chmod 644 /srv/own/nginx.conf",
    ),
    (
        "library everywhere",
        &[1, 2],
        "mv /opt/lib /opt/old",
        "! try && says app 'No: .*missing library libq'",
        "mv /opt/old /opt/lib",
    ),
    (
        "syntax everywhere",
        &[1, 2],
        "echo fi >>/opt/prepare",
        "! try && says app 'No: .*syntax error'",
        "sed -i /fi/d /opt/prepare",
    ),
    (
        "interpreter everywhere",
        &[1, 2],
        "echo '#!/usr/bin/env gone' >/opt/prepare",
        "reload && until clustat --ready | grep -q 'Survives *: Yes'; do sleep 1; done; ! try && says app 'No: .*gone does not exist'",
        "echo '#!/bin/sh' >/opt/prepare",
    ),
    (
        "only the owner can test",
        &[1, 2],
        "echo 'include /srv/node1;' >>/srv/own/nginx.conf; echo 'lisen;' >/srv/$(hostname)",
        "! try && says own 'No: a check on node1' && clustat --survival | grep 'If node1 fails, own stays down'",
        "sed -i /include/d /srv/own/nginx.conf",
    ),
    (
        "address without root",
        &[1],
        "echo 'http { server { listen 10.77.0.88:8086; } }' >>/srv/own/nginx.conf",
        "! try && grep -q 'listen 10.77.0.88' /run/said && clustat --survival | grep -i 'unless the fault on node1'",
        "sed -i /listen/d /srv/own/nginx.conf",
    ),
    (
        "wrong key",
        &[2],
        "cp /opt/b.key /opt/site.key",
        "! try && says site 'No: .*/opt/site.key does not match'",
        "cp /opt/a.key /opt/site.key",
    ),
    (
        "folder of a socket",
        &[2],
        "mv /run/haproxy /run/old",
        "! try && says proxy 'No: .*/run/haproxy does not exist'",
        "mv /run/old /run/haproxy",
    ),
    (
        "address of the owner",
        &[1, 2],
        "echo ' bind 10.77.0.11:83' >>/etc/haproxy/haproxy.cfg",
        "! try && says proxy 'No: .*listen 10.77.0.11'",
        "sed -i /:83/d /etc/haproxy/haproxy.cfg",
    ),
    (
        "difference",
        &[2],
        "rm /etc/apache2/conf-enabled/charset.conf",
        "! try && says site 'Survives *: Yes' && grep -q charset.conf /run/said",
        "",
    ),
    ("acceptance", &[], "", "clusvcadm --accept-risk failover/service:site/node2 --reason unused", ""),
    (
        "second risk",
        &[2],
        "systemctl mask apache2",
        "! try && grep -q 'Warning: node2 cannot take over site' /run/said && clusvcadm -r site 2>&1 | grep 'was \
         left running where it is'",
        "systemctl unmask apache2",
    ),
    (
        "last run",
        &[],
        "",
        "clusvcadm -r proxy -m node2 && clusvcadm -r proxy -m node1 && { try; says proxy 'has run on node2'; }",
        "",
    ),
];

const OF_AGENTS: [Case; 5] = [
    ("apache", &[2], TYPO, "! try && says site 'No: .*conf-enabled/a.conf'", NO_TYPO),
    ("level 10", &[2], "touch /opt/lacks", "! try && says deep 'No: .*no server'", "rm /opt/lacks"),
    (
        "canceled",
        &[1],
        "touch /opt/hang",
        "(until pgrep -fx 'sleep 777'; do sleep 0.2; done; clusvcadm -R deep) & try; wait; ! grep 'not finished' /run/said",
        "",
    ),
    (
        "fence password",
        &[2],
        "cd /etc/cluster/secrets; cp -p bmc /root; printf old >bmc",
        "! try && says site 'No: bmc-node1 does not answer'",
        "cp -p /root/bmc /etc/cluster/secrets; fence_node -S node1",
    ),
    ("slow owner", &[1], "touch /opt/hang", "try; says deep 'Not checked .* that the service uses on the node'", ""),
];

fn judge(cluster: &Cluster, cases: &[Case]) {
    shows(cluster, 1, "clustat --problems --try", "No problems.");
    let mut wrong = Vec::new();
    for (name, hosts, damage, expected, repair) in cases {
        hosts.iter().for_each(|host| drop(sh(cluster, *host, damage)));
        let line = format!("{TOOLS}\nreload() {RELOAD}\n{expected}");
        let done = cluster.lab.exec_within(2 * SOON, Endpoint::Host(1), &["sh", "-c", &line]).unwrap();
        wrong.extend((!done.ok()).then(|| format!("WRONG {name}\n{}{}", done.stdout, done.stderr)));
        hosts.iter().for_each(|host| drop(sh(cluster, *host, repair)));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn servers_are_tested_as_their_units_run_them() {
    let services = [
        ("proxy", "<systemd name='proxy' unit='haproxy.service'/>"),
        ("site", "<script name='site' file='/etc/init.d/apache2'/>"),
        ("own", "<systemd name='own' unit='own.service'/>"),
        ("app", "<systemd name='app' unit='app.service'/>"),
    ];
    let cluster = &cluster_with(ClusterOptions::web(2), SETUP, &services);
    // The checks do not need the bus daemon.
    sh(cluster, 2, "systemctl mask --runtime --now dbus.socket dbus.service");
    judge(cluster, &OF_SERVERS);
    sh(cluster, 1, "test -s /run/own/pid");
    sh(cluster, 2, "test ! -e /run/helped && test ! -e /run/own");
    shows(cluster, 2, "cat /var/lib/cluster/served.json", "proxy");
    sh(cluster, 2, "systemctl restart rgmanager");
    shows(cluster, 2, "clustat --ready", "it has run on node2");
}

#[test]
fn agents_and_fence_devices_are_checked_to_the_end() {
    let mut options = ClusterOptions::web(2);
    let password = std::mem::replace(&mut options.fence_password, "secret:bmc".to_owned());
    options.files.push(("/etc/cluster/secrets/bmc".into(), password, 0o600));
    options.files.push(("/usr/lib/ocf/resource.d/heartbeat/deep".into(), AGENT.into(), 0o755));
    let services = [("site", "<apache name='site'/>"), ("deep", "<ocf name='deep' provider='heartbeat' type='deep'/>")];
    judge(&cluster_with(options, "echo Listen 80 >/etc/apache2/ports.conf", &services), &OF_AGENTS);
}

#[test]
fn address_that_the_owner_lacks_fails_the_test_of_nginx() {
    let setup = "echo 'server { listen 127.0.0.1:86; } # listen 10.77.0.87;' >/etc/nginx/conf.d/right.conf";
    let cluster = cluster_with(ClusterOptions::web(2), setup, &[("web", "<systemd name='web' unit='nginx.service'/>")]);
    let typo = "echo 'server { listen 10.77.0.88:86; }' >/etc/nginx/conf.d/wrong.conf";
    judge(&cluster, &[("typo", &[1], typo, "! try && grep -q 'rejects.*listen 10.77.0.88' /run/said", "")]);
}

//! The verdict before a failure, compared with what the hosts do after it.

use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::database::{DatabaseCluster, POSTGRESQL};
use lab::{BmcMode, Endpoint, wait_for};
use model::ids::Time;
use model::rhel6_text::ServiceState;
use model::status::ServiceStatus;
use serde_json::Value;

use crate::advice::{SOON, no_problem, sh, shows};

/// Installs the unit `$n`, which fails to start unless it has everything.
const INSTALL: &str = r#"mkdir /opt/$n /srv/$n; echo A=1 >/etc/default/$n; echo a >/etc/$n.key; touch /etc/$n.on
    i=$((i + 1)); echo "$n:x:$((2000 + i)):100::/:/bin/false" >>/etc/passwd; echo "g$n:x:$((2000 + i)):" >>/etc/group
    echo "key=/etc/$n.key log=/var/log/$n/a.log" >/etc/$n.conf; install -d -o $n /var/log/$n
    echo host=db-$n >>/etc/$n.conf; echo 10.77.0.200 db-$n >>/etc/hosts
    printf '#!/bin/sh\n. "$1" && getent hosts "$host" && grep a "$key" >>"$log"\n' >/opt/$n/run; chmod 755 /opt/$n/run
    printf '%s\n' [Unit] AssertPathExists=/etc/$n.on [Service] Type=oneshot RemainAfterExit=1 User=$n Group=g$n \
        EnvironmentFile=/etc/default/$n WorkingDirectory=/srv/$n "ExecStart=/opt/$n/run /etc/$n.conf" >$u"#;

/// A service, what happens to its standby, and words of the finding. Without words, the change is harmless.
const CHANGES: [(&str, &str, &str); 39] = [
    ("masked", "ln -s /dev/null /etc/systemd/system/$n.service", "(masked)"),
    ("nounit", "rm $u", "(not-found)"),
    ("badunit", "sed -i s/Type=oneshot/ExecStart=true/ $u", "(bad-setting)"),
    ("requires", "sed -i '1a Requires=gone.service' $u", "cannot load gone.service"),
    ("asserts", "rm /etc/$n.on", "is not met"),
    ("nouser", "sed -i /^$n:/d /etc/passwd", "nouser does not exist"),
    ("nogrp", "sed -i /^g$n:/d /etc/group", "gnogrp does not exist"),
    ("noenv", "rm /etc/default/$n", "/etc/default/noenv does not exist"),
    ("nofolder", "rmdir /srv/$n", "/srv/nofolder does not exist"),
    ("noprogram", "rm /opt/$n/run", "run does not exist"),
    ("mode", "chmod 644 /opt/$n/run", "is not executable"),
    ("python2", "sed -i 1s,/bin/sh,/usr/bin/python2, /opt/$n/run", "/usr/bin/python2 does not exist"),
    ("crlf", "sed -i 's/$/\\r/' /opt/$n/run", "Windows line endings"),
    ("syntax", "sed -i '1a fi' /opt/$n/run", "syntax error"),
    ("library", "sed s/libc.so.6/libq.so.6/ /bin/cat >/opt/$n/run", "libq.so.6"),
    ("noconf", "rm /etc/$n.conf", "/etc/noconf.conf does not exist"),
    ("private", "chmod 600 /etc/$n.conf", "cannot read /etc/private.conf"),
    ("groups", "echo SupplementaryGroups=users gone >>$u", "gone does not exist"),
    ("sandbox", "echo ReadWritePaths=/srv/gone >>$u", "/srv/gone does not exist"),
    ("output", "echo StandardOutput=append:/srv/gone/log >>$u", "/srv/gone does not exist"),
    ("credential", "echo LoadCredential=key:/etc/gone >>$u", "/etc/gone does not exist"),
    ("post", "echo ExecStartPost=/opt/gone >>$u", "/opt/gone does not exist"),
    ("bare", "sed -i s,/opt/$n/run,gone, $u", "gone does not exist"),
    ("script", "sed -i 's,/opt/script/run,/bin/sh /srv/gone,' $u", "/srv/gone does not exist"),
    ("empty", ": >/opt/$n/run", "is an empty file"),
    ("onlyroot", "chmod 744 /opt/$n/run", "is not executable"),
    ("requisite", "sed -i '1a Requisite=ssh.service\\nAfter=ssh.service' $u", "ssh.service, which is not active"),
    ("nokey", "rm /etc/$n.key", "/etc/nokey.key does not exist"),
    ("rootkey", "chmod 600 /etc/$n.key", "cannot read /etc/rootkey.key"),
    ("emptykey", ": >/etc/$n.key", "/etc/emptykey.key is empty"),
    ("rootlog", "chown root /var/log/$n", "cannot write to /var/log/rootlog"),
    ("module", "printf '#!/usr/bin/env python3\\nimport os, gone.part' >/opt/$n/run", "missing library gone"),
    ("backend", r#"echo "$(grep -v db-$n /etc/hosts)" >/etc/hosts"#, "db-backend does not resolve"),
    ("full", "mount -t tmpfs -o size=4k x /var/log/$n; echo >/var/log/$n/old", "/var/log/full is full"),
    ("own", "sed -i 's/a.log$/b.log # node-specific/' /etc/$n.conf", ""),
    ("created", "printf 'StateDirectory=new\\nReadWritePaths=/var/lib/new -/gone\\n' >>$u", ""),
    ("optional", "printf 'EnvironmentFile=-/etc/none\\nExecStartPre=-/opt/none\\n' >>$u", ""),
    ("wants", "sed -i '1a Wants=gone.service' $u", ""),
    ("comment", "echo '# b=1' >>/etc/$n.conf", ""),
];

fn for_each_unit(cluster: &Cluster, host: usize, line: impl Fn(&str) -> &str) {
    let lines =
        CHANGES.map(|(name, change, _)| format!("n={name}; u=/usr/lib/systemd/system/$n.service; {}", line(change)));
    sh(cluster, host, &format!("set -e; umask 022; i=0\n{}\nsystemctl daemon-reload", lines.join("\n")));
}

/// Faults that are found, block no recovery, and go away with their repair.
fn troubles_of_web(cluster: &Cluster) {
    let wall = "nft 'add table inet t; add chain inet t c { type filter hook input priority 0; }; \
                add rule inet t c tcp dport 80 drop'";
    // The standby needs neither of these.
    sh(cluster, 1, "echo old >/var/www/html/index.html.bak; chmod +x /etc/nginx/nginx.conf");
    for (damage, words, repair) in [
        ("systemctl start apache2", "port 80 is in use by apache2", "systemctl stop apache2"),
        (wall, "port 80 of node2 are blocked", "nft delete table inet t"),
        (&wall.replace("drop", "reject"), "port 80 of node2 are blocked", "nft delete table inet t"),
        ("mv /etc/nginx/sites-enabled/default /", "default does not exist", "mv /default /etc/nginx/sites-enabled"),
        ("mv /var/www/html /var/www/old", "/var/www/html does not exist", "mv /var/www/old /var/www/html"),
        ("chmod 700 /var/www/html", "cannot read /var/www/html", "chmod 755 /var/www/html"),
        ("mount -t tmpfs -o ro full /var/log", "nginx rejects its configuration", "umount /var/log"),
        ("chmod -x /usr/lib/ocf/*/*/IPaddr2", "IPaddr2 is not executable", "chmod +x /usr/lib/ocf/*/*/IPaddr2"),
        ("clusvcadm --standby node2", "clusvcadm --unstandby node2", "clusvcadm --unstandby node2"),
        ("clusvcadm -Z web", "If node1 fails, web stays down", "clusvcadm -U web"),
    ] {
        sh(cluster, 2, damage);
        shows(cluster, 1, "clustat --problems --try", words);
        let told = "clustat --survival | grep -e 'If node1 fails, web' -e 'difference on node2 causes a failure'";
        sh(cluster, 1, &format!("! clustat --diagnose && {told}"));
        sh(cluster, 2, repair);
        shows(cluster, 1, "clustat --problems --try", "No problems.");
    }

    // No trial sees this, but a real start does.
    let folder = "/run/systemd/system/nginx.service.d";
    sh(cluster, 2, &format!("mkdir -p {folder}; printf '[Service]\\nExecStartPre=/bin/false' >{folder}/new.conf"));
    sh(cluster, 2, "systemctl daemon-reload; clusvcadm -r web -m node2 || true");
    shows(cluster, 1, "clustat --problems", "the last start of systemd:nginx there failed");
    sh(cluster, 2, &format!("rm {folder}/new.conf; systemctl daemon-reload"));
    sh(cluster, 1, "clustat --problems | grep -o 'clusvcadm -r .*' | sh -e && clusvcadm -r web -m node1");
    no_problem(cluster);

    sh(cluster, 2, "systemctl enable nginx");
    shows(cluster, 1, "clustat --problems --try", "node2 starts nginx.service at boot");
    // A socket that is bound changes its folder.
    sh(
        cluster,
        2,
        "mkdir /srv/bound; echo 'server { listen unix:/srv/bound/a; } # node-specific' >/etc/nginx/conf.d/typo.conf",
    );
    sh(cluster, 2, "touch -d @1 /srv/bound; systemctl disable nginx");
    shows(cluster, 1, "clustat --problems --try", "No problems.");
    assert_eq!(sh(cluster, 2, "stat -c %Y /srv/bound").trim(), "1");
    let server = sh(cluster, 1, "cat /run/nginx.pid");
    sh(cluster, 2, "echo 'lisen 80; # node-specific' >/etc/nginx/conf.d/typo.conf");
    shows(cluster, 1, "clustat --problems", "node2 cannot take over web");
    for request in ["-r web", "-r web -m node2", "--standby node1"] {
        let said = sh(cluster, 1, &format!("! clusvcadm {request} 2>&1"));
        assert!(said.contains("web was left running") && said.contains("unknown directive"), "{said}");
    }
    assert_eq!(sh(cluster, 1, "cat /run/nginx.pid"), server);
    sh(cluster, 1, "clusvcadm --accept-risk failover/service:web/node2 --reason \"it's Anna's test\"");
    no_problem(cluster);
    sh(cluster, 2, "clustat --ready | grep Anna && clusvcadm --reopen-risk failover/service:web/node2");
    shows(cluster, 1, "clustat --problems", "node2 cannot take over web");
    // Only the owner has this address.
    sh(
        cluster,
        2,
        &format!("echo 'server {{ listen {SERVICE_ADDRESS}:81; }} # node-specific' >/etc/nginx/conf.d/typo.conf"),
    );
    no_problem(cluster);
}

/// On a busy machine, the checks of 40 services outlast `--try`. It must say so, and they must continue.
fn new_verdict(cluster: &Cluster) -> String {
    let begun = Time(sh(cluster, 2, "date +%s%3N").trim().parse().unwrap());
    let asked =
        cluster.lab.exec_within(3 * SOON, Endpoint::Host(1), &["clustat", "--ready", "--try", "-o", "json"]).unwrap();
    if asked.stderr.is_empty() {
        return asked.stdout;
    }
    assert!(asked.stderr.contains("some checks have not finished"), "{asked:?}");
    let tried = |service: &ServiceStatus| service.evidence.as_ref()?.standbys.first()?.at;
    let has_all = || cluster.status(1)?.services.iter().all(|service| tried(service) >= Some(begun)).then_some(());
    wait_for("the remaining checks", 3 * SOON, has_all).unwrap();
    sh(cluster, 1, "! clustat --ready -o json")
}

#[test]
fn verdict_before_a_power_cut_is_what_happens_after_it() {
    let rm = format!(
        "<failoverdomains><failoverdomain name='d' ordered='1' nofailback='1'>\
         <failoverdomainnode name='node1' priority='1'/><failoverdomainnode name='node2' priority='2'/>\
         </failoverdomain></failoverdomains><service name='web'><ip address='{SERVICE_ADDRESS}/24'/>\
         <systemd name='nginx' unit='nginx.service'/><clientcheck type='http'/></service>"
    );
    let mut cluster = Cluster::boot(ClusterOptions { rm, token_ms: 10_000, ..ClusterOptions::web(2) }).unwrap();
    if cluster.formed().unwrap() == 2 {
        sh(&cluster, 1, "clusvcadm -r web");
    }
    shows(
        &cluster,
        1,
        "clustat --ready",
        ": the checks on node2 passed; nginx accepts its configuration; bmc-node1 answered node2",
    );
    troubles_of_web(&cluster);

    (1..=2).for_each(|host| for_each_unit(&cluster, host, |_| INSTALL));
    let service =
        |name| format!("<service name='{name}' domain='d'><systemd name='{name}' unit='{name}.service'/></service>");
    cluster.options.rm.extend(CHANGES.map(|(name, ..)| service(name)));
    cluster.put_conf(1, 2).unwrap();
    for count in (10..CHANGES.len()).step_by(10).chain([CHANGES.len() + 1]) {
        shows(&cluster, 1, "clustat --ready | grep ': the checks on node2' | nl", &format!(" {count}\t"));
    }
    no_problem(&cluster);
    for_each_unit(&cluster, 2, |change| change);
    let told: Value = serde_json::from_str(&new_verdict(&cluster)).unwrap();

    // The node stays off, so that no service returns to it.
    cluster.lab.set_bmc(1, BmcMode::Silent).unwrap();
    cluster.lab.power_off(1).unwrap();
    shows(&cluster, 2, "fence_ack_manual -O node1 && echo confirmed-off", "confirmed-off");
    shows(&cluster, 2, &format!("curl -s --max-time 2 {SERVICE_ADDRESS}"), "node2");
    for (name, _, words) in CHANGES {
        let tried = || cluster.service(2, name).filter(|it| it.state == ServiceState::Started || it.failure.is_some());
        wait_for(name, SOON, tried).unwrap();
        let runs = cluster.lab.sh(Endpoint::Host(2), &format!("systemctl is-active {name}")).unwrap().ok();
        let row = told["services"].as_array().unwrap().iter().find(|it| it["service"] == format!("service:{name}"));
        let answer = &row.unwrap()["survives"];
        let is_plain_yes = answer["verdict"] == "yes" && !answer["unless"].to_string().contains("difference");
        assert_eq!((is_plain_yes, words.is_empty()), (runs, runs), "{name}: {answer}");
        assert!(answer["checks"].to_string().contains(words), "{name}: {answer}");
    }
}

#[test]
fn tasks_of_ccs_are_known_to_the_cluster_and_a_drill_returns_the_primary() {
    let mut options = ClusterOptions { token_ms: 10_000, ..POSTGRESQL.options(2) };
    options.rm += &ClusterOptions::web(2).rm.replace(SERVICE_ADDRESS, "10.77.0.99");
    let mut db = DatabaseCluster::new(Cluster::boot(options).unwrap(), POSTGRESQL);
    db.limit = 3 * SOON;
    let primary = db.healthy().unwrap();
    let (cluster, other) = (&db.cluster, 3 - primary);
    (1..=2).for_each(|host| drop(sh(cluster, host, "echo ricci:westos | chpasswd; sync")));
    let ccs = format!("HOME=/root ccs -h node{other} -p westos");
    shows(cluster, other, "clustat --ready | grep -c ': the checks on'", "2");
    no_problem(cluster);
    let refusal = sh(cluster, other, &format!("! {ccs} --runfencetest node1,node2 powercycle 2>&1"));
    assert!(refusal.contains(&format!("this command runs on node{other}")), "{refusal}");

    let drill = format!("{ccs} -i --rundrill node=node{primary}");
    let done = cluster.lab.exec_within(6 * SOON, Endpoint::Host(other), &["sh", "-c", &drill]).unwrap();
    assert!(done.ok() && done.stdout.contains("A client that was connected to db worked again"), "{done:?}");
    assert_eq!(db.healthy().unwrap(), primary);
    no_problem(cluster);

    // The program dies while the node is being drained.
    sh(cluster, other, &format!("systemd-run --unit task sh -c '{ccs} --runfencetest node{primary} powercycle'"));
    wait_for("the standby", 2 * SOON, || cluster.status(other)?.nodes[primary - 1].standby.then_some(())).unwrap();
    sh(cluster, other, "systemctl kill --signal=KILL task");
    shows(cluster, other, &format!("{ccs} --lstasks"), "interrupted  Testing the fencing");
    shows(cluster, other, "clustat --problems", &format!("An interrupted task has left node{primary} in standby"));
    sh(cluster, other, "clustat --problems | grep -o 'clusvcadm --unstandby .*' | head -n 1 | sh -e");
    db.healthy().unwrap();
    no_problem(cluster);
    sh(cluster, other, &format!("{ccs} --canceltask $({ccs} --lstasks | cut -c-12)"));
    shows(cluster, other, &format!("{ccs} --lstasks"), "No task");

    db.cluster.options.fence_password = "wrong".to_owned();
    db.cluster.put_next_conf(1).unwrap();
    shows(&db.cluster, 1, "clustat --problems", "bmc-node1 does not answer node2, or rejects the login");
    shows(&db.cluster, other, &format!("{ccs} --runfencetest node{primary}"), "the password first");
    db.cluster.options.fencing = lab::cluster::Fencing::Absent;
    db.cluster.put_next_conf(1).unwrap();
    for command in ["clustat --problems", "clustat --diagnose"] {
        shows(&db.cluster, 1, command, "No fence method for node1, node2");
    }
}

#[test]
fn hazards_are_in_the_problems_and_in_the_diagnosis() {
    let cluster = &Cluster::boot(ClusterOptions { token_ms: 10_000, ..ClusterOptions::web(2) }).unwrap();
    cluster.formed().unwrap();
    no_problem(cluster);
    shows(cluster, 1, "clustat --problems", "Note: Fencing is untested on node1, node2");
    sh(cluster, 1, "clusvcadm --accept-risk 'fencing-untested/node1, node2' --reason lab");
    shows(cluster, 2, "clustat --ready", "Accepted: Fencing is untested");
    let chain = "add table inet t; add chain inet t c { type filter hook input priority 0; }";
    let (wall, open) =
        (|packets| format!("nft '{chain}; add rule inet t c {packets} drop'"), "nft delete table inet t");
    for (damage, words, repair) in [
        ("systemctl disable rgmanager".to_owned(), "node2 does not rejoin", "systemctl enable rgmanager"),
        (wall("udp dport 5404"), "Allow UDP port 5404 from node1 to node2", open),
        (wall("iifname eth0 meta length > 1480"), "Large packets get lost between", open),
    ] {
        sh(cluster, 2, &damage);
        shows(cluster, 1, "clustat --problems --try", words);
        shows(cluster, 1, "clustat --diagnose", words);
        sh(cluster, 2, repair);
        no_problem(cluster);
    }
}

//! Trials and failed starts publish no setting and change no file. Planned work that fails ends with clients served.

use lab::Endpoint;
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};

use crate::advice::{SOON, no_problem, sh, shows};

const PASSWORD: &str = "Zq7planted";
const NGINX: &str = "<systemd name='server' unit='nginx.service'/>";

/// Two nodes. The services have these names and resources, and start on node1.
fn cluster(services: &[(&str, &str)]) -> Cluster {
    cluster_with(ClusterOptions::web(2), "", services)
}

/// `setup` runs on both nodes first.
pub(crate) fn cluster_with(options: ClusterOptions, setup: &str, services: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::boot(ClusterOptions { rm: String::new(), token_ms: 10_000, ..options }).unwrap();
    (1..=2).for_each(|host| cluster.wait_members(host, &[1, 2], 2 * SOON).unwrap());
    (1..=2).for_each(|host| drop(sh(&cluster, host, &format!("echo Listen 81 >/etc/apache2/ports.conf\n{setup}"))));
    let service = |(name, tree): &(&str, &str)| format!("<service name='{name}' autostart='0'>{tree}</service>");
    cluster.options.rm.extend(services.iter().map(service));
    cluster.put_conf(1, 2).unwrap();
    for (name, _) in services {
        shows(&cluster, 1, &format!("clusvcadm -e {name} -m node1"), "is now running on node1");
    }
    cluster
}

/// Fails unless the text has the place instead of the password, and a command that shows the password on node2.
fn assert_withheld(cluster: &Cluster, said: &str, place: &str) {
    assert!(said.contains(place) && !said.contains(PASSWORD), "{said}");
    let command = said.split("run on that node: ").nth(1).and_then(|rest| rest.split([')', ';', '\n']).next());
    shows(cluster, 2, command.unwrap_or_else(|| panic!("{said}")).split(". ").next().unwrap(), PASSWORD);
}

#[test]
fn passwords_in_broken_settings_stay_on_their_node() {
    let cluster = &cluster(&[
        ("web", NGINX),
        ("site", "<systemd name='apache' unit='apache2.service'/>"),
        ("cache", "<systemd name='redis' unit='redis-server.service'/>"),
    ]);
    let proxy = "server { location / { proxy_pass http://shop:SECRET@10.77.0.80; } }";
    for (service, file, line, place) in [
        ("web", "nginx/conf.d/a.conf", proxy, "invalid port in upstream (hidden) in /etc/nginx/conf.d/a.conf:1"),
        ("web", "nginx/conf.d/a.conf", "ssl_password_file SECRET;", "in /etc/nginx/conf.d/a.conf:1"),
        ("site", "apache2/conf-enabled/a.conf", "Options SECRET", "line 1 of /etc/apache2/conf-enabled/a.conf"),
        ("cache", "redis/redis.conf", "requirepass two SECRET", "at line 1 >>> (hidden) wrong number of arguments"),
    ] {
        sh(cluster, 2, &format!("echo '{}' >/etc/{file}", line.replace("SECRET", PASSWORD)));
        // Redis has no test of its settings.
        if service != "cache" {
            let verdict = format!("clustat --ready --try | grep 'rejects its configuration.*{file}'");
            shows(cluster, 1, &verdict, "rejects its configuration");
            assert_withheld(cluster, &sh(cluster, 1, &verdict), place);
        }
        let start = format!("clusvcadm -d {service}; clusvcadm -e {service} -m node2 2>&1");
        assert_withheld(cluster, &sh(cluster, 1, &start), place);
    }
    sh(cluster, 1, "mkdir /root/b; cd /root/b; clustat --bundle && tar xf *.tar.gz && grep -r 'Illegal option' .");
    for host in 1..=2 {
        let files = "/root /var/log/cluster /var/lib/cluster";
        let texts = "clustat -o json; clustat --problems; journalctl -u rgmanager";
        assert_eq!(sh(cluster, host, &format!("({texts}) | grep -rs {PASSWORD} - {files} || true")), "");
    }
    sh(cluster, 2, "! runuser -u nobody ls /run/cluster/output");
}

#[test]
fn password_of_usual_words_in_an_unknown_message_stays_on_its_node() {
    let setup = r#"echo 'DB_PASS=misspelled-parenthesis' >/etc/default/app
        printf '%s\n' [Service] Type=oneshot RemainAfterExit=1 EnvironmentFile=/etc/default/app \
            'ExecStart=/bin/sh -c "[ %H = node1 ] || { echo login failed as anna/$DB_PASS today; sleep 1; false; }"' \
            >/etc/systemd/system/app.service"#;
    let cluster = &cluster_with(ClusterOptions::web(2), setup, &[("app", "<systemd name='app' unit='app.service'/>")]);
    let said = sh(cluster, 1, "clusvcadm -r app -m node2 2>&1 || true");
    assert!(said.contains("login failed as (hidden) today"), "{said}");
    sh(cluster, 2, "grep -r parenthesis /run/cluster/output");
    sh(cluster, 1, "mkdir /root/b; cd /root/b; clustat --bundle && tar xf *.tar.gz && grep -r 'login failed' .");
    assert_eq!(sh(cluster, 1, "grep -rs parenthesis /root/b /var/log/cluster || true"), "");

    // The search for passwords hangs, as on a failed disk.
    sh(cluster, 2, "printf '#!/bin/sh\\nsleep 99' >/usr/sbin/find; chmod +x /usr/sbin/find");
    let said = sh(cluster, 1, "clusvcadm -r app -m node2 2>&1 || true");
    assert!(said.contains("login failed as (hidden) today"), "{said}");
}

#[test]
fn start_that_systemd_refuses_quotes_no_earlier_start() {
    let setup = r#"printf '%s\n' [Unit] AssertPathExists=!/run/off [Service] Type=oneshot RemainAfterExit=1 \
        'ExecStart=/bin/sh -c "echo error of yesterday; sleep 1"' >/usr/lib/systemd/system/app.service
        systemctl start app; systemctl stop app"#;
    let cluster = &cluster_with(ClusterOptions::web(2), setup, &[("app", "<systemd name='app' unit='app.service'/>")]);
    for (damage, cause) in [("systemctl mask app", "is masked"), ("systemctl unmask app; touch /run/off", "Assertion")]
    {
        sh(cluster, 2, damage);
        let said = sh(cluster, 1, "clusvcadm -d app; clusvcadm -e app -m node2 2>&1");
        assert!(said.contains(cause) && !said.contains("yesterday"), "{said}");
    }
}

#[test]
fn failed_start_quotes_the_server_although_journald_lags() {
    let setup = r#"printf '%s\n' [Service] Type=oneshot RemainAfterExit=1 \
        'ExecStart=/bin/sh -c "[ %H = node1 ] || { echo cannot open the spool; touch /run/failed; false; }"' \
        >/etc/systemd/system/app.service"#;
    let cluster = &cluster_with(ClusterOptions::web(2), setup, &[("app", "<systemd name='app' unit='app.service'/>")]);
    let lag = "until test -e /run/failed; do sleep 0.1; done; sleep 1; systemctl kill -s CONT systemd-journald";
    sh(cluster, 2, &format!("systemd-run sh -c '{lag}' && systemctl kill -s STOP systemd-journald"));
    let said = sh(cluster, 1, "clusvcadm -r app -m node2 2>&1 || true");
    assert!(said.contains("cannot open the spool"), "{said}");
}

#[test]
fn standby_keeps_its_problem_through_a_move() {
    let cluster = &cluster(&[("web", NGINX)]);
    sh(cluster, 2, "chmod 700 /var/www/html");
    shows(cluster, 1, "clustat --problems --try", "cannot read /var/www/html");
    sh(cluster, 1, "clusvcadm -r web -m node2 && { clustat --problems --try; clusvcadm -r web -m node1; }");
    assert_lasts(cluster, "cannot read /var/www/html");
    sh(cluster, 2, "chmod 755 /var/www/html");
    shows(cluster, 1, "clustat --problems --try", "No problems.");
}

/// Each answer has this problem, from now until all checks have been repeated.
fn assert_lasts(cluster: &Cluster, problem: &str) {
    let ask = "clustat --problems | tr '\\n' ' '; echo";
    let line = format!(
        "{ask}; (clustat --problems --try >/dev/null; touch /run/tried) & until rm /run/tried; do {ask}; sleep 0.3; done; {ask}"
    );
    let said = cluster.lab.exec_within(2 * SOON, Endpoint::Host(1), &["sh", "-c", &line]).unwrap().stdout;
    assert!(!said.is_empty() && said.lines().all(|answer| answer.contains(problem)), "{said}");
}

#[test]
fn trials_change_no_file() {
    let agent = "<ocf name='agent' provider='heartbeat' type='nginx' configfile='/etc/nginx/nginx.conf' \
                 status10url='http://localhost/'/>";
    for server in [NGINX, agent] {
        let cluster = &cluster(&[("web", server), ("site", "<systemd name='apache' unit='apache2.service'/>")]);
        sh(cluster, 2, "rm -rf /var/log/nginx/* /var/lib/nginx/* /run/nginx.pid /run/apache2");
        sh(cluster, 2, "mkdir '/srv/a 1' /srv/root; mount -t tmpfs x '/srv/a 1'");
        let files = "find /srv /var/log/nginx /var/lib/nginx /run/nginx* /run/apache* -printf '%p %u %C@\\n' || true";
        let before = sh(cluster, 2, files);
        for (setting, verdict) in [
            ("access_log /var/log/nginx/new.log;", "No problems."),
            ("access_log /var/log/gone/new.log;", "\"/var/log/gone/new.log\" failed (2: No such file"),
            ("access_log \"/srv/a 1/new.log\";", "No problems."),
            ("lisen 80;", "unknown directive"),
            ("proxy_cache_path /srv/cache keys_zone=c:1m;", "No problems."),
            ("proxy_temp_path /srv/root;", "No problems."),
        ] {
            sh(cluster, 2, &format!("echo '{setting} # node-specific' >/etc/nginx/conf.d/a.conf"));
            shows(cluster, 1, "clustat --problems --try", verdict);
            assert_eq!(sh(cluster, 2, files), before, "{setting}");
        }
    }
}

#[test]
fn maintenance_that_fails_on_the_standby_brings_the_service_back() {
    let cluster =
        &cluster(&[("web", &format!("<ip address='{SERVICE_ADDRESS}/24'/>{NGINX}<clientcheck type='http'/>"))]);
    (1..=2).for_each(|host| drop(sh(cluster, host, "echo ricci:westos | chpasswd; touch /run/not-rebooted")));
    let maintain = "HOME=/root ccs -h node2 -p westos --rollingmaintenance reboot nodes=node1 2>&1";
    let warning = "Warning: node2 ";
    for (damage, found, cause) in [
        ("echo Listen 80 >/etc/apache2/ports.conf; systemctl start apache2", "port 80 is in use", "web did not start"),
        ("systemctl stop apache2; chmod 700 /var/www/html", "cannot read", "web fails a client check on node2"),
    ] {
        sh(cluster, 2, damage);
        shows(cluster, 2, "clustat --problems --try", found);
        shows(cluster, 2, &format!("{maintain} --dry-run"), warning);
        let done = cluster.lab.exec_within(2 * SOON, Endpoint::Host(2), &["sh", "-c", maintain]).unwrap();
        let has_all = [warning, cause, "serve clients again"].iter().all(|words| done.stdout.contains(words));
        assert!(!done.ok() && has_all, "{done:?}");
        assert!(sh(cluster, 2, &format!("curl -sf --max-time 9 {SERVICE_ADDRESS}")).contains("node1"));
        sh(cluster, 1, "test -e /run/not-rebooted");
        sh(cluster, 2, "export HOME=/root; ccs -h node2 --canceltask $(ccs -h node2 --lstasks | head -n1 | cut -c-12)");
    }
    shows(cluster, 1, "clusvcadm -r web --plan", warning);
    assert!(sh(cluster, 1, "clusvcadm --standby node1 2>&1 >/dev/null").starts_with(warning));
    sh(cluster, 2, "chmod 755 /var/www/html; clusvcadm --unstandby node1");
    no_problem(cluster);
}

#[test]
fn server_that_crashes_after_its_start_fails_its_drill_and_its_next_answer() {
    let setup = r#"echo ricci:westos | chpasswd
        printf '%s\n' [Service] 'ExecStart=/bin/sh -c "[ %H = node1 ] && exec sleep 1d; sleep 3; exit 3"' \
            >/etc/systemd/system/app.service"#;
    let cluster = &cluster_with(ClusterOptions::web(2), setup, &[("app", "<systemd name='app' unit='app.service'/>")]);
    let drill = ["sh", "-c", "HOME=/root ccs -h node2 -p westos --rehearse app"];
    let done = cluster.lab.exec_within(2 * SOON, Endpoint::Host(2), &drill).unwrap();
    assert!(!done.ok() && done.stderr.contains("app stopped serving clients on node2"), "{done:?}");
    assert_lasts(cluster, "failed right after its last start there");
    shows(cluster, 1, "systemctl is-active app && clustat --ready", "No: a check on node2 failed");
    sh(cluster, 2, "systemctl restart rgmanager");
    (1..=2).for_each(|host| shows(cluster, host, "clustat --ready --try", "No: a check on node2 failed"));
    let repair = "sed -i s/%H/node1/ /etc/systemd/system/app.service; systemctl daemon-reload";
    (1..=2).for_each(|host| drop(sh(cluster, host, repair)));
    sh(cluster, 1, "clusvcadm -r app -m node2 && clusvcadm -r app -m node1");
    shows(cluster, 1, "clustat --ready --try", "Survives     : Yes");
}

//! The files that follow a service, with Debian's nginx and certbot. A client judges which settings are served.

#![expect(clippy::print_stdout, reason = "the tests print figures")]

use std::time::{Duration, Instant};

use lab::archives::install_line;
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::{Endpoint, LabOptions, wait_for};

use crate::advice::{SOON, shows};

pub(crate) const SITE: &str = "/etc/nginx/conf.d/site.conf";
const PROBLEMS: &str = "clustat --problems --try";

pub(crate) fn sh(cluster: &Cluster, host: usize, line: &str) -> String {
    let done =
        cluster.lab.exec_within(5 * SOON, Endpoint::Host(host), &["env", "HOME=/root", "sh", "-ec", line]).unwrap();
    assert!(done.ok(), "{line} on node{host}: {}{}\n{}", done.stdout, done.stderr, cluster.log(host));
    done.stdout + &done.stderr
}

pub(crate) fn boot(packages: &[&str]) -> Cluster {
    let options = ClusterOptions { rm: String::new(), token_ms: 10_000, ..ClusterOptions::web(2) };
    let cluster =
        Cluster::boot_named(options, |hosts| LabOptions::hosts(hosts).with_archives(packages).unwrap()).unwrap();
    for host in [1, 2] {
        sh(&cluster, host, "echo ricci:westos | chpasswd");
        if !packages.is_empty() {
            sh(&cluster, host, &install_line(packages));
        }
    }
    cluster.wait_members(1, &[1, 2], SOON).unwrap();
    cluster
}

pub(crate) fn add_web(options: &str) -> String {
    format!("ccs -h node1 -p westos --addfromtemplate web template=nginx address={SERVICE_ADDRESS}/24 {options}")
}

pub(crate) fn site(word: &str) -> String {
    format!("echo 'server {{ listen 81; return 200 {word}; }}' >{SITE}")
}

fn client_gets(cluster: &Cluster, owner: usize, line: &str, text: &str) {
    cluster.wait_owner(owner, "web", owner, SOON).unwrap();
    let gets = || {
        std::thread::sleep(Duration::from_millis(300));
        cluster.lab.sh(Endpoint::Client, line).ok().filter(|done| done.stdout == text)
    };
    wait_for(text, SOON, gets).unwrap();
}

fn serves(cluster: &Cluster, owner: usize, word: &str) {
    client_gets(cluster, owner, &format!("curl -s -m 2 --noproxy '*' {SERVICE_ADDRESS}:81"), word);
}

/// Waits, without asking the cluster, until node2 has tested files for which a line prints this text.
fn arrives(cluster: &Cluster, line: &str, text: &str) {
    let begun = Instant::now();
    shows(
        cluster,
        2,
        &format!("said=$({line}) && test ! -e /var/lib/cluster/files/*/change.json && echo \"$said\""),
        text,
    );
    println!("arrived after {} s", begun.elapsed().as_secs());
}

/// The node is fenced, and so comes back.
fn cut_power(cluster: &Cluster, host: usize) {
    cluster.lab.power_off(host).unwrap();
    cluster.wait_owner(3 - host, "web", 3 - host, SOON).unwrap();
    cluster.wait_members(3 - host, &[1, 2], SOON).unwrap();
}

fn follow_advice(cluster: &Cluster, problem: &str) {
    shows(cluster, 1, PROBLEMS, problem);
    println!(
        "{}",
        sh(cluster, 1, "clustat --problems || :; clustat --problems | grep -o 'ccs -h .*' | head -n1 | sh -e")
    );
    shows(cluster, 1, PROBLEMS, "No problems.");
}

fn declaration(cluster: &Cluster) {
    sh(cluster, 1, &format!("{}; useradd -u 2001 shop", site("first")));
    sh(cluster, 2, &format!("{}; useradd -u 2002 shop", site("stale")));
    let refusal = sh(cluster, 1, &format!("! {}", add_web("files=proposed")));
    assert!(refusal.contains(SITE) && refusal.contains("files_from="), "{refusal}");
    println!("{}", sh(cluster, 1, &add_web("files=proposed files_from=node1")));
    serves(cluster, 1, "first");
    sh(cluster, 2, &format!("grep first {SITE}"));
    sh(cluster, 1, "mkdir /opt/large; truncate -s 1T /opt/large/a");
    for (paths, words) in [("/etc", "specific to each node"), ("/opt/large", "replicated folder")] {
        assert!(sh(cluster, 1, &format!("! ccs -h node1 --syncfiles web paths={paths}")).contains(words), "{paths}");
    }
}

fn edits_on_the_owner(cluster: &Cluster) {
    let unit = "printf '[Service]\\nLimitNOFILE=7777\\n' >/etc/systemd/system/nginx.service.d/own.conf";
    sh(
        cluster,
        1,
        &format!("{}; {unit}; echo canary-7Hq | install -o shop -m 400 /dev/stdin /etc/nginx/key", site("second")),
    );
    arrives(cluster, &format!("cat {SITE}"), "second");
    assert_eq!(sh(cluster, 2, "stat -c %U:%a /etc/nginx/key; systemctl show -P LimitNOFILE nginx"), "shop:400\n7777\n");

    // Only the owner has the file that this one includes.
    sh(
        cluster,
        1,
        &format!("touch /opt/a.conf; {}; echo 'include /opt/a.conf;' >/etc/nginx/conf.d/z.conf", site("third")),
    );
    shows(cluster, 1, PROBLEMS, "node2 has not received the latest changes");
    arrives(cluster, &format!("test ! -e /etc/nginx/conf.d/z.conf && cat {SITE}"), "second");
    sh(cluster, 1, "rm /etc/nginx/conf.d/z.conf /etc/default/nginx");
    shows(cluster, 1, PROBLEMS, "The command removes /etc/default/nginx from the failover nodes.");
    follow_advice(cluster, "/etc/default/nginx is missing or empty");

    sh(cluster, 1, &format!("{}; clusvcadm -r web -m node2", site("moved")));
    serves(cluster, 2, "moved");
    sh(cluster, 2, &format!("echo 'lisen 82;' >>{SITE}"));
    shows(cluster, 1, PROBLEMS, "are not copied to the failover nodes of web");
    assert!(!sh(cluster, 1, &format!("{PROBLEMS} || true")).contains("accept="));
    cut_power(cluster, 2);
    serves(cluster, 1, "moved");
}

fn edits_elsewhere(cluster: &Cluster) {
    shows(cluster, 1, PROBLEMS, "The files of web on node2 contain changes that are missing on node1");
    sh(cluster, 2, &format!("grep lisen {SITE}"));
    assert!(sh(cluster, 1, "! ccs -h node1 --syncfiles web").contains("from=NODE"));
    sh(cluster, 2, &site("standby"));
    shows(cluster, 1, &format!("{PROBLEMS} | grep -c 'rejects its configuration'"), "0");
    // A move decides nothing.
    sh(cluster, 1, "clusvcadm -r web -m node2");
    shows(cluster, 1, PROBLEMS, "while the service was not running on this node");
    sh(cluster, 1, &format!("grep moved {SITE}"));
    follow_advice(cluster, "while the service was not running on this node");

    // The new owner lacks a file that names a node.
    sh(cluster, 2, "echo 'allow 10.77.0.12;' >/etc/nginx/conf.d/own.conf; clusvcadm -r web -m node1");
    serves(cluster, 1, "standby");
    follow_advice(cluster, "a node name or address. Their settings differ between node1 and node2");
    sh(cluster, 1, "grep allow /etc/nginx/conf.d/own.conf");

    [2, 1].into_iter().for_each(|host| drop(sh(cluster, host, &site("ansible"))));
    shows(cluster, 1, PROBLEMS, "No problems.");

    // node2 misses a version, and becomes the owner.
    sh(cluster, 2, "systemctl stop ricci");
    sh(cluster, 1, &site("missed"));
    shows(cluster, 1, PROBLEMS, "ricci on node2 is not responding");
    cut_power(cluster, 1);
    serves(cluster, 2, "ansible");
    sh(cluster, 2, "systemctl start ricci");
    follow_advice(cluster, "web runs on node2, where these files are older than on node1");
    sh(cluster, 2, "systemctl reload nginx");
    serves(cluster, 2, "missed");

    println!(
        "{}",
        sh(
            cluster,
            1,
            "ccs -h node1 --lsfiles web; ccs -h node1 --syncfiles web version=$(ccs -h node1 --lsfiles web | grep -o '^0-[0-9a-f]*')"
        )
    );
    sh(cluster, 1, "clusvcadm -r web -m node1");
    serves(cluster, 1, "stale");
}

/// ricci hangs between its writes and the end of their test, and the owner fails.
fn start_on_an_unfinished_copy(cluster: &Cluster) {
    let hang = format!("until grep -q unfinished {SITE}; do sleep 0.01; done; systemctl kill -s STOP ricci");
    sh(cluster, 1, &format!("{}; cd /etc/nginx; seq -f z%g 1000 | xargs touch", site("unfinished")));
    sh(cluster, 2, &format!("{hang}; test -e /var/lib/cluster/files/*/change.json"));
    cut_power(cluster, 1);
    serves(cluster, 2, "stale");
    sh(cluster, 2, "systemctl kill -s CONT ricci");
    shows(cluster, 1, PROBLEMS, "web runs on node2, where these files are older");
    sh(cluster, 2, &format!("grep stale {SITE}; ! ls -a /etc/nginx | grep -e ^z -e staged"));
}

#[test]
fn review_of_a_version_names_its_files_and_no_standby_takes_half_of_one() {
    let cluster = &boot(&[]);
    sh(cluster, 1, &site("first"));
    sh(cluster, 2, &site("stale"));
    sh(cluster, 1, &add_web("files=proposed files_from=node1"));
    let restore = "ccs -h node1 --syncfiles web version=$(ccs -h node1 --lsfiles web | grep -o '^0-[0-9a-f]*')";
    let told = sh(cluster, 1, restore);
    assert!(told.contains(&format!("Undo the changes made to {SITE}")), "{told}");
    sh(cluster, 1, "systemctl reload nginx");
    serves(cluster, 1, "stale");

    let renamed = "echo 'server { listen 81; allow 10.77.0.11; return 200 new; }' >/etc/nginx/conf.d/new.conf";
    let told = sh(cluster, 1, &format!("rm {SITE}; {renamed}; clusvcadm -r web -m node2"));
    assert!(told.contains("Warning: ") && told.contains("/etc/nginx/conf.d/new.conf"), "{told}");
    serves(cluster, 2, "stale");
}

#[test]
fn late_node_catches_up_and_all_standbys_wait_for_a_file_that_names_one() {
    let options = ClusterOptions { rm: String::new(), token_ms: 10_000, ..ClusterOptions::web(3) };
    let cluster = &Cluster::boot(options).unwrap();
    cluster.wait_members(1, &[1, 2, 3], SOON).unwrap();
    (1..=3).for_each(|host| drop(sh(cluster, host, "echo ricci:westos | chpasswd")));
    sh(cluster, 1, &add_web(""));
    sh(cluster, 3, "systemctl stop rgmanager corosync");
    sh(cluster, 1, &format!("{}; ccs -h node1 --syncfiles web from=node1", site("first")));
    sh(cluster, 3, "systemctl start rgmanager");
    shows(cluster, 3, &format!("cat {SITE}"), "first");

    let (own, new) = ("/etc/nginx/conf.d/own.conf", "/etc/nginx/conf.d/new.conf");
    sh(cluster, 2, &format!("echo 'allow 10.77.0.12;' >{own}"));
    shows(cluster, 1, PROBLEMS, &format!("node1 does not have {own}"));
    sh(cluster, 2, &format!("! clustat --problems | grep also= && rm {own}"));

    sh(cluster, 1, &format!("echo 'server {{ listen 81; allow 10.77.0.12; return 200 new; }}' >{new}"));
    shows(cluster, 1, PROBLEMS, "a node name or address. Their settings differ between node3 and node1");
    sh(cluster, 1, &format!("rm {SITE}; clusvcadm -r web -m node3; systemctl stop rgmanager corosync"));
    serves(cluster, 3, "first");
    shows(cluster, 3, PROBLEMS, "version=");
    println!("{}", sh(cluster, 3, "$(clustat --problems | grep -o 'ccs -h .*version=.*') -p westos"));
    sh(cluster, 3, "clusvcadm -r web -m node2");
    serves(cluster, 2, "new");
    sh(cluster, 1, "systemctl start rgmanager");
    shows(cluster, 2, PROBLEMS, "No problems.");
}

#[test]
fn edits_follow_the_service_and_none_is_lost() {
    let cluster = &boot(&[]);
    declaration(cluster);
    edits_on_the_owner(cluster);
    edits_elsewhere(cluster);
    let secrets = "(echo canary-7Hq; ls /var/lib/cluster/files/*/contents) >/tmp/secrets";
    for host in [1, 2] {
        sh(
            cluster,
            host,
            &format!("{secrets}; ! (journalctl; clustat -o json; cat /var/lib/ricci/tasks/*) | grep -Ff /tmp/secrets"),
        );
    }
    start_on_an_unfinished_copy(cluster);
}

/// A server without root: it needs a capability for its port, and an ACL for its page.
const SHOP: &str = r"useradd -u 200$(hostname | tr -d a-z) shop; mkdir -p /opt/shop/www; cp /bin/busybox /opt/shop/busybox
    printf '[Service]\nUser=shop\nExecStart=/opt/shop/busybox httpd -f -p 81 -h /opt/shop/www\n' >/etc/systemd/system/shop.service
    systemctl daemon-reload";

#[test]
fn server_that_needs_a_capability_and_an_acl_starts_on_the_other_node() {
    let mut cluster = boot(&["acl", "busybox", "libcap2-bin"]);
    [1, 2].into_iter().for_each(|host| drop(sh(&cluster, host, SHOP)));
    sh(&cluster, 2, "timeout 5 runuser -u shop -- /opt/shop/busybox httpd -fp 81 2>&1 | grep denied");
    let setcap = "setcap cap_net_bind_service=ep /opt/shop/busybox";
    sh(&cluster, 1, &format!("{setcap}; cd /opt/shop/www; printf first >index.html"));
    cluster.options.rm = format!(
        "<service name='web' autostart='0'><ip address='{SERVICE_ADDRESS}/24'/><systemd unit='shop.service'/></service>"
    );
    cluster.put_conf(1, 2).unwrap();
    let cluster = &cluster;
    shows(cluster, 1, "clusvcadm -e web -m node1", "is now running on node1");
    sh(cluster, 1, "ccs -h node1 -p westos --syncfiles web paths=/opt/shop from=node1");

    // A new release, and a page that only the ACL of its folder opens to the server.
    sh(
        cluster,
        1,
        &format!(
            "cd /opt/shop; cp busybox new; echo 2 >>new; mv new busybox; {setcap}
            setfacl -dm u:shop:r,g::-,o::- www; rm www/index.html; printf second >www/index.html"
        ),
    );
    arrives(cluster, "cat /opt/shop/www/index.html", "second");
    sh(cluster, 2, "! runuser -u nobody -g root cat /opt/shop/www/index.html");
    cut_power(cluster, 1);
    serves(cluster, 2, "second");

    // Only attributes change, and the former owner has them after a move.
    sh(cluster, 2, "cd /opt/shop; setcap cap_net_bind_service,cap_net_raw=ep busybox; setfacl -dm u:daemon:r www");
    shows(cluster, 1, "getcap /opt/shop/busybox", "cap_net_raw");
    let listing = "cd /opt/shop; getcap busybox; getfacl www www/index.html";
    shows(cluster, 1, listing, &sh(cluster, 2, listing));
    sh(cluster, 2, "clusvcadm -r web -m node1");
    serves(cluster, 1, "second");

    sh(cluster, 1, "useradd auditor; setfacl -m u:auditor:r /opt/shop/www/index.html");
    shows(cluster, 1, PROBLEMS, "the user or group auditor does not exist");
    sh(cluster, 2, "useradd auditor");
    shows(cluster, 1, PROBLEMS, "No problems.");
}

#[test]
fn corosync_key_alone_gives_no_files_and_members_get_them_from_any_address() {
    let options = ClusterOptions { rm: String::new(), token_ms: 10_000, ..ClusterOptions::web(3) };
    let cluster = &Cluster::boot(options).unwrap();
    cluster.wait_members(1, &[1, 2, 3], SOON).unwrap();
    sh(cluster, 3, "ccs --stop");
    cluster.wait_members(1, &[1, 2], SOON).unwrap();
    // Without its ricci, the node keeps the key.
    sh(cluster, 3, "systemctl stop ricci");
    sh(cluster, 1, "ccs --rmnode node3");
    shows(cluster, 1, "grep -q 'clusternode name=.node3' /etc/cluster/cluster.conf || echo deleted", "deleted");
    (1..=2).for_each(|host| drop(sh(cluster, host, "echo ricci:westos | chpasswd")));
    sh(cluster, 1, &format!("{}; {}", site("first"), add_web("files=proposed files_from=node1")));

    // A user of a member has a copy of the key, and so has the deleted node.
    for host in [2, 3] {
        cluster.lab.put(host, "/opt/key_holder.py", include_str!("key_holder.py"), 0o644).unwrap();
        sh(cluster, host, "install -m 644 /etc/corosync/authkey /opt/key");
        let given = sh(cluster, host, "runuser -u nobody -- python3 /opt/key_holder.py /opt/key node1 node2");
        assert_eq!(given, "[]\n", "node{host}");
    }
    assert!(sh(cluster, 3, "! clustat --bundle /root").contains("this node is not in its cluster.conf"));
    shows(cluster, 3, "clustat --diagnose", "node3 is not a node in the cluster.conf of node");

    // node2 calls from an address that cluster.conf does not have.
    let link = "$(ip -o route get 10.77.0.11 | sed 's/.* dev \\([^ ]*\\).*/\\1/')";
    sh(
        cluster,
        2,
        &format!("ip address add 10.77.0.222/24 dev {link}; ip route add 10.77.0.11 dev {link} src 10.77.0.222"),
    );
    sh(cluster, 2, "systemctl restart ricci");
    sh(cluster, 1, &format!("{}; clusvcadm -r web -m node2", site("moved")));
    serves(cluster, 2, "moved");
    sh(cluster, 2, "clustat --bundle /root/first.tar.gz");

    sh(cluster, 1, "systemctl stop ricci; clustat --bundle /root/second.tar.gz");
}

fn refused_move(cluster: &Cluster) {
    let edit = "touch /opt/a.conf; echo 'include /opt/a.conf;' >/etc/nginx/conf.d/z.conf";
    let said = sh(cluster, 1, &format!("{edit}; {}; clusvcadm -r web -m node2", site("refused")));
    assert!(said.contains("Success") && said.contains("Warning: ") && said.contains("z.conf"), "{said}");
    serves(cluster, 2, "first");
    shows(cluster, 1, PROBLEMS, "these files are older");
    let said = sh(cluster, 1, &format!("! {PROBLEMS}"));
    assert_eq!(said.matches("these files are older").count(), 1, "{said}");
}

/// The task fails, because node2 lacks a file.
fn late_retry(cluster: &Cluster) {
    let said = sh(cluster, 1, "! ccs -h node1 --syncfiles web from=node1");
    let retry =
        said.split_once("--retry").and_then(|(_, rest)| rest.lines().next()).unwrap_or_else(|| panic!("{said}"));
    sh(cluster, 2, &format!("touch /opt/a.conf; {}", site("newer")));
    let said = sh(cluster, 1, &format!("! ccs -h node1 --retry{retry}"));
    assert!(said.contains("edited after the preview"), "{said}");
    sh(cluster, 1, "ccs -h node1 --syncfiles web from=node2; clusvcadm -r web -m node1");
    serves(cluster, 1, "newer");
}

fn restless_file(cluster: &Cluster) {
    sh(
        cluster,
        1,
        "systemd-run -u restless perl -e 'while (sleep 1) { open F, q(>/etc/nginx/status); print F time; close F }'",
    );
    sh(cluster, 1, &site("beside"));
    arrives(cluster, &format!("cat {SITE}"), "beside");
    follow_advice(cluster, "failover nodes, because they change constantly on node1: /etc/nginx/status");
}

fn edit_behind_a_link(cluster: &Cluster) {
    for host in [2, 1] {
        sh(cluster, host, &format!("mv {SITE} /opt/site.conf; ln -s /opt/site.conf {SITE}"));
    }
    sh(cluster, 1, &site("linked"));
    follow_advice(cluster, "The settings of web on node2 differ from those on node1: /opt/site.conf");
    assert!(!sh(cluster, 1, "clusvcadm -r web -m node2").contains("Warning"));
    serves(cluster, 2, "linked");
}

#[test]
fn edits_that_cannot_be_copied_are_reported() {
    let cluster = &boot(&[]);
    sh(cluster, 1, &format!("{}; {}", site("first"), add_web("files=proposed files_from=node1")));
    serves(cluster, 1, "first");
    shows(cluster, 1, PROBLEMS, "No problems.");
    refused_move(cluster);
    late_retry(cluster);
    restless_file(cluster);
    edit_behind_a_link(cluster);
}

/// The certificate authority runs on node2, whose power is not cut.
const PEBBLE: &str = r#"cd /root; echo "$address www.example.org" >>/etc/hosts
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout ca.key -out ca.pem
    echo '{"pebble": {"listenAddress": "10.77.0.12:14000", "certificate": "/root/ca.pem", "privateKey": "/root/ca.key",
        "httpPort": 80, "tlsPort": 443}}' >pebble.json
    systemd-run -u ca -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 -E PEBBLE_AUTHZREUSE=0 pebble -config /root/pebble.json"#;
/// Every run of the timer's job renews the certificate.
const FIRST_CERTIFICATE: &str = r#"printf '%s\n' '' 'server = https://ca.test:14000/dir' 'no-verify-ssl = true' \
        'force-renewal = true' >>/etc/letsencrypt/cli.ini
    certbot certonly -n --agree-tos --register-unsafely-without-email --webroot -w /var/www/html -d www.example.org \
        --deploy-hook 'systemctl reload nginx'
    live=/etc/letsencrypt/live/www.example.org
    echo "server { listen 443 ssl; ssl_certificate $live/fullchain.pem; ssl_certificate_key $live/privkey.pem;
        return 200; }" >/etc/nginx/conf.d/tls.conf; systemctl reload nginx"#;
/// A certificate of 90 days, of which 5 are left.
const OLD_CERTIFICATE: &str = r#"cd /tmp; live=/etc/letsencrypt/live/www.example.org; touch index
    printf '%s\n' '[own]' database=index serial=serial policy=any default_md=sha256 '[any]' commonName=supplied >ca.cnf
    openssl req -new -key $live/privkey.pem -subj /CN=old -out old.csr
    openssl ca -batch -notext -config ca.cnf -name own -selfsign -create_serial -keyfile $live/privkey.pem -outdir . -in old.csr \
        -startdate $(date -ud -85days +%Y%m%d%H%M%SZ) -days 5 -out $live/fullchain.pem; systemctl reload nginx"#;

#[test]
fn certbot_renews_on_each_owner_and_clients_get_the_newest_certificate() {
    let cluster = &boot(&["certbot", "pebble"]);
    for host in [1, 2] {
        sh(cluster, host, "echo 10.77.0.12 ca.test >>/etc/hosts");
    }
    sh(cluster, 2, &format!("address={SERVICE_ADDRESS}; {PEBBLE}"));
    println!("{}", sh(cluster, 1, &add_web("units=certbot.timer files=proposed")));
    sh(cluster, 1, FIRST_CERTIFICATE);
    let serial = "openssl x509 -noout -serial -in /etc/letsencrypt/live/www.example.org/cert.pem";
    let client =
        &format!("timeout 5 openssl s_client -connect {SERVICE_ADDRESS}:443 </dev/null | openssl x509 -noout -serial");
    let renew = |host| {
        let before = sh(cluster, host, serial);
        sh(cluster, host, "systemctl is-active certbot.timer; systemctl start certbot.service");
        let after = sh(cluster, host, serial);
        assert_ne!(before, after);
        client_gets(cluster, host, client, &after);
        after
    };
    let second = renew(1);
    sh(cluster, 2, "systemctl start certbot.timer; ! systemctl is-active certbot.timer");
    arrives(cluster, serial, &second);
    cut_power(cluster, 1);
    client_gets(cluster, 2, client, &second);
    shows(cluster, 1, PROBLEMS, "No problems.");
    let third = renew(2);
    crate::unit_forms::reboot(cluster, 2);
    client_gets(cluster, 1, client, &third);

    let server = sh(cluster, 1, "cat /run/nginx.pid");
    // The authority has ended with the reboot.
    sh(cluster, 1, "ccs --addsubservice web clientcheck type=https; ! systemctl start certbot.service");
    sh(cluster, 1, OLD_CERTIFICATE);
    shows(cluster, 2, "clustat --problems", "The job certbot.service of web has failed on node1");
    shows(cluster, 2, "clustat --problems", "The certificate of web is valid only until");
    assert_eq!(sh(cluster, 1, "cat /run/nginx.pid"), server);
}

#[test]
#[ignore = "a benchmark; `cargo xtask test --all` runs it"]
fn five_thousand_unchanged_files_cost_little() {
    const PERIOD: Duration = Duration::from_secs(120);
    let cluster = &boot(&[]);
    sh(cluster, 1, "mkdir /opt/many; cd /opt/many; seq 2000000 | split -a 4 -l 400");
    sh(cluster, 1, &add_web("files=/opt/many files_from=node1"));
    assert_eq!(sh(cluster, 2, "ls /opt/many | wc -l"), "5000\n");
    shows(cluster, 1, PROBLEMS, "No problems.");
    std::thread::sleep(PERIOD / 4);
    // In hundredths of a second. ricci has no other work here.
    let ticks = |host| {
        sh(cluster, host, "awk '{print $14 + $15 + $16 + $17}' /proc/$(pgrep -o -x ricci)/stat")
            .trim()
            .parse::<f64>()
            .unwrap()
    };
    let before = [1, 2].map(ticks);
    std::thread::sleep(PERIOD);
    let percent = [1, 2].map(|host| (ticks(host) - before[host - 1]) / PERIOD.as_secs_f64());
    println!("owner and standby use {percent:.2?} % of a processor");
    assert!(percent.iter().all(|share| *share < 0.5));
}

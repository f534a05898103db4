//! nginx with an application behind it, as a template makes the service. A client judges moves and deployments.

use std::net::SocketAddrV4;
use std::time::{Duration, SystemTime};

use lab::cluster::{Cluster, SERVICE_ADDRESS};
use lab::{Endpoint, Outcome, wait_for};

use crate::advice::{SOON, shows};
use crate::service_files::{add_web, boot, sh};

const ADDRESS_V6: &str = "fd77::80";
const ENABLE_IPV6: &str = "echo 0 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6";

/// It reads its release at its start, opens its port 2 s later, and cannot reload.
const INSTALL: &str = r#"mkdir /srv/app; echo v1 >/srv/app/release
cat >/srv/app/app.py <<END
import http.server, socket, time
page = (open('/srv/app/release').read().strip() + '-' + socket.gethostname()).encode()
class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(page)
time.sleep(2)
http.server.ThreadingHTTPServer(('127.0.0.1', 8000), Page).serve_forever()
END
printf '[Service]\nExecStart=/usr/bin/python3 /srv/app/app.py\nStandardError=null\n' >/etc/systemd/system/app.service
echo 'server { listen 80; location / { proxy_pass http://127.0.0.1:8000; } }' >/etc/nginx/sites-available/default
systemctl daemon-reload"#;

fn with_application(options: &str) -> Cluster {
    let cluster = boot(&[]);
    sh(&cluster, 2, INSTALL);
    sh(&cluster, 1, &format!("{INSTALL}; systemctl start app nginx"));
    shows(&cluster, 1, "curl -s localhost", "v1-node1");
    sh(&cluster, 1, &add_web(&format!("units=app {options}")));
    cluster
}

fn page(cluster: &Cluster, address: &str) -> Option<String> {
    let line = format!("curl -gsf -m 3 --noproxy '*' http://{address}/");
    cluster.lab.sh_ok(Endpoint::Client, &line).ok().map(|page| page.trim().to_owned())
}

/// Moves the service under load, and returns the requests that failed.
fn failures_in_move(cluster: &Cluster, to: usize) -> Vec<Outcome> {
    let target = SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80);
    let client = cluster.lab.poll_http_one_by_one(target, "/", Duration::from_secs(5)).unwrap();
    client.wait_page(SystemTime::UNIX_EPOCH, SOON, |_| true).unwrap();
    sh(cluster, 1, &format!("clusvcadm -r web -m node{to}"));
    client.wait_page(SystemTime::now(), SOON, |page| page.ends_with(&format!("node{to}"))).unwrap();
    client.finish().into_iter().filter(|answer| !answer.ok()).map(|answer| answer.outcome).collect()
}

#[test]
fn clients_never_reach_nginx_without_its_back_end() {
    let cluster = with_application("");
    assert!(!failures_in_move(&cluster, 2).contains(&Outcome::Status(502)), "{}", cluster.log(2));

    sh(&cluster, 1, "ccs --setservice web overlap=move");
    assert_eq!(failures_in_move(&cluster, 1), [], "{}", cluster.log(1));
    shows(&cluster, 2, "systemctl is-active app", "inactive");
    // The start guard stays in force.
    sh(&cluster, 2, "systemctl start nginx; ! systemctl is-active nginx");
}

#[test]
fn release_is_served_after_a_move_and_after_a_failover() {
    let cluster = with_application("overlap=move files=proposed,/srv/app files_from=node1");
    // The files arrive only after the servers have started on node2.
    sh(&cluster, 1, "echo v2 >/srv/app/release");
    assert_eq!(failures_in_move(&cluster, 2), [], "{}", cluster.log(2));
    assert_eq!(page(&cluster, SERVICE_ADDRESS).as_deref(), Some("v2-node2"));

    sh(&cluster, 1, "ccs --setservice web overlap=always");
    cluster.wait_ready(1, "web", SOON).unwrap();
    shows(&cluster, 1, "curl -s localhost", "v2-node1");
    sh(&cluster, 2, "echo v3 >/srv/app/release; systemctl restart app");
    shows(&cluster, 1, "curl -s localhost", "v3-node1");
    cluster.lab.power_off(2).unwrap();
    cluster.wait_owner(1, "web", 1, SOON).unwrap();
    assert_eq!(wait_for("a page", SOON, || page(&cluster, SERVICE_ADDRESS)).unwrap(), "v3-node1");
}

#[test]
fn nginx_overlaps_by_default_although_it_binds_its_floating_addresses() {
    let cluster = boot(&[]);
    let site = format!("server {{ listen {SERVICE_ADDRESS}:80; listen [{ADDRESS_V6}]:80; root /var/www/html; }}");
    for host in [1, 2] {
        sh(&cluster, host, &format!("{ENABLE_IPV6}; ip address add fd77::1{host}/64 dev eth0 nodad"));
    }
    cluster.lab.sh_ok(Endpoint::Client, &format!("{ENABLE_IPV6}; ip address add fd77::200/64 dev eth0 nodad")).unwrap();
    sh(&cluster, 1, &format!("{}; ccs --addsubservice web ip address={ADDRESS_V6}/64", add_web("")));
    for host in [1, 2] {
        sh(&cluster, host, &format!("echo '{site}' >/etc/nginx/sites-available/default"));
    }
    let owner = cluster.owner(1, "web").unwrap();
    for to in [3 - owner, owner] {
        assert_eq!(failures_in_move(&cluster, to), [], "{}", cluster.log(to));
        let served = wait_for("the page over IPv6", SOON, || page(&cluster, &format!("[{ADDRESS_V6}]"))).unwrap();
        assert_eq!(served, format!("node{to}"));
    }
    sh(&cluster, 1, "ccs --setservice web overlap=always");
    cluster.wait_ready(1, "web", SOON).unwrap();
    shows(&cluster, 1, "clustat --ready --try | grep Survives", "Yes");
}

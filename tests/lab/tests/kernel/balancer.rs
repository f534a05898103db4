//! A load balancer (LVS): two nodes in front of two web servers.

use std::time::Instant;

use lab::cluster::{Cluster, ClusterOptions};
use lab::{BackgroundCommand, Endpoint, Lab, LabOptions, wait_for};

use crate::{SOON, TOKEN_MS};

const SERVICE: &str = "http://10.77.0.100";
/// The web servers have a place of their own, in the network of the clients. Their answers go through the load
/// balancer.
const SERVERS: Endpoint = Endpoint::Luci;
const ADDRESSES: [&str; 2] = ["10.77.0.201", "10.77.0.202"];
const DOWNLOAD_BYTES: usize = 12_000_000;

/// `/` names the server. `/download` takes about two minutes.
const WEB_SERVER: &str = r#"
import http.server, sys, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        if self.path != "/download":
            self.wfile.write(sys.argv[1].encode())
            return
        for _ in range(1200):
            self.wfile.write(b"x" * 10000)
            time.sleep(0.1)
http.server.ThreadingHTTPServer((sys.argv[1], 80), Handler).serve_forever()
"#;

const CONFIG: &str = "checktimeout = 20
checkinterval = 2
quiescent = yes
virtual = 10.77.0.100:80
    real = 10.77.0.201:80 masq
    real = 10.77.0.202:80 masq
    fallback = 127.0.0.1:80
    service = http
    request = \"/\"
    receive = \"10.77\"
    scheduler = rr
";

fn service() -> String {
    let config = CONFIG.replace('"', "&quot;").replace('\n', "&#10;");
    format!(
        "    <service name=\"web\">\n      <lvs name=\"www\" __enforce_timeouts=\"0\" page=\"Closed\" config=\"{config}\">\n        \
         <ip address=\"10.77.0.100/24\" __enforce_timeouts=\"0\"/>\n        <ip address=\"10.77.0.101/24\" \
         __enforce_timeouts=\"0\"/>\n      </lvs>\n    </service>\n"
    )
}

fn start_server(lab: &Lab, address: &str) -> BackgroundCommand {
    let log = lab.folder().join(format!("{address}.log"));
    lab.spawn(SERVERS, &["python3", "-c", WEB_SERVER, address], &log).unwrap()
}

/// What clients get from several requests, without repetitions. A request without an answer counts as well.
fn pages(lab: &Lab) -> Vec<String> {
    let script =
        format!("for _ in 1 2 3 4; do curl -s --max-time 5 {SERVICE}/ || echo no answer; echo; done | sort -u");
    let told = lab.sh(Endpoint::Client, &script).unwrap().stdout;
    told.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

fn wait_pages(lab: &Lab, what: &str, wanted: impl Fn(&[String]) -> bool) {
    let begun = Instant::now();
    let mut last = Vec::new();
    let done = wait_for(what, SOON, || {
        last = pages(lab);
        wanted(&last).then_some(())
    });
    done.unwrap_or_else(|error| panic!("{error:#}: {last:?}"));
    lab.note(&format!("{what}: after {:?}", begun.elapsed())).unwrap();
}

#[test]
fn load_balancer_survives_its_servers_and_its_node_and_an_open_download_continues() {
    let rm = service();
    let options = ClusterOptions { token_ms: TOKEN_MS, rm, ..ClusterOptions::web(2) };
    let with_kernels = |hosts| LabOptions::hosts(hosts).with_kernels().unwrap();
    let cluster = Cluster::boot_named(options, with_kernels).unwrap();
    let lab = &cluster.lab;
    for node in 1..=2 {
        lab.sh_ok(
            Endpoint::Host(node),
            "sysctl -w net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 \
            net.ipv4.conf.eth0.send_redirects=0",
        )
        .unwrap();
    }
    lab.sh_ok(SERVERS, "ip address add 10.77.0.202/24 dev eth0; ip route add 10.77.0.200 via 10.77.0.101").unwrap();
    let mut servers = ADDRESSES.map(|address| Some(start_server(lab, address)));
    let owner = wait_for("an owner", SOON, || cluster.owner(1, "web")).unwrap();
    let other = 3 - owner;
    let told = || {
        let state =
            "ipvsadm -L -n; ipvsadm -L --daemon; ipvsadm -L -n -c; ip -br address; tail -30 /var/log/ldirectord.log";
        [1, 2].map(|node| {
            format!(
                "{}\n{}",
                lab.sh(Endpoint::Host(node), state).map_or(String::new(), |it| it.stdout),
                cluster.log(node)
            )
        })
    };
    let both = |pages: &[String]| pages == ADDRESSES;
    wait_pages(lab, "both servers", both);

    servers[0] = None;
    wait_pages(lab, "the second server alone", |pages| pages == [ADDRESSES[1]]);
    servers[1] = None;
    wait_pages(lab, "the fallback page", |pages| pages.len() == 1 && pages[0].contains("Closed"));
    servers = ADDRESSES.map(|address| Some(start_server(lab, address)));
    wait_pages(lab, "both servers again", both);

    let synchronized = "ipvsadm -L --daemon | grep -c 'sync daemon'";
    for node in 1..=2 {
        let ready = || lab.sh(Endpoint::Host(node), synchronized).ok().filter(|done| done.stdout == "2\n").map(drop);
        wait_for("the connections to be synchronized", SOON, ready).unwrap();
    }
    let file = lab.folder().join("download");
    let words = ["curl", "-sS", "-o", file.to_str().unwrap(), &format!("{SERVICE}/download")];
    let _download = lab.spawn(Endpoint::Client, &words, &lab.folder().join("download.log")).unwrap();
    let size = || std::fs::metadata(&file).map_or(0, |file| usize::try_from(file.len()).unwrap());
    wait_for("the download", SOON, || (size() > 500_000).then_some(())).unwrap();
    let known = || lab.sh(Endpoint::Host(other), "ipvsadm -L -n -c | grep -q ESTABLISHED").ok()?.ok().then_some(());
    wait_for("the other node to know the connection", SOON, known)
        .unwrap_or_else(|error| panic!("{error:#}: {:#?}", told()));

    let before = size();
    let off = Instant::now();
    lab.power_off(owner).unwrap();
    let resumed = wait_for("the download to continue", SOON, || (size() > before + 500_000).then_some(()));
    resumed.unwrap_or_else(|error| panic!("{error:#}: {} of {before} bytes {:#?}", size(), told()));
    lab.note(&format!("the download continues: after {:?}", off.elapsed())).unwrap();
    wait_pages(lab, "both servers through the other node", both);
    wait_for("the whole download", SOON, || (size() == DOWNLOAD_BYTES).then_some(())).unwrap();
    let log = std::fs::read_to_string(lab.folder().join("download.log")).unwrap();
    assert_eq!(log, "", "curl reports an error");
    drop(servers);
}

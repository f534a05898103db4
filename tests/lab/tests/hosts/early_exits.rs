//! A server that exits a moment after each start, because its settings have a typo on both nodes.

use std::net::SocketAddrV4;
use std::time::SystemTime;

use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::wait_for;

use crate::advice::{SOON, sh, shows};

pub(crate) const SERVER: &str = r#"import http.server, json, time
open("/var/log/shop-starts", "a").write(f"{time.time()}\n")
text = json.load(open("/etc/shop/main.json"))["text"]
class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())
    def log_message(self, *words):
        pass
http.server.HTTPServer(("", 8080), Page).serve_forever()
"#;

/// When the server has started on either node, in seconds.
fn starts(cluster: &Cluster) -> Vec<f64> {
    let lines = [1, 2].map(|host| cluster.lab.get(host, "/var/log/shop-starts").unwrap_or_default()).concat();
    let mut starts: Vec<f64> = lines.lines().map(|line| line.parse().unwrap()).collect();
    starts.sort_by(f64::total_cmp);
    starts
}

#[test]
fn server_that_exits_after_each_start_is_paused_and_corrected_settings_bring_it_back() {
    let files = [
        ("/opt/shop/server.py", SERVER),
        ("/etc/shop/main.json", r#"{"text": "hello"}"#),
        ("/etc/systemd/system/shop.service", "[Service]\nExecStart=/usr/bin/python3 /opt/shop/server.py\n"),
    ];
    let cluster = Cluster::boot(ClusterOptions {
        rm: format!(
            "<service name='shop'><ip address='{SERVICE_ADDRESS}/24'/><systemd name='shop' unit='shop.service'/></service>"
        ),
        files: files.map(|(path, text)| (path.to_owned(), text.to_owned(), 0o644)).into(),
        token_ms: 10_000,
        ..ClusterOptions::web(2)
    })
    .unwrap();
    cluster.wait_members(1, &[1, 2], SOON).unwrap();
    cluster.wait_owner(1, "shop", 1, SOON).unwrap();
    let client = cluster.lab.poll_http(SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 8080), "/").unwrap();
    client.wait_page(SystemTime::now(), SOON, |page| page == "hello").unwrap();
    // The first version has the typo, so the cluster cannot go back to an earlier one.
    sh(&cluster, 1, r#"echo '{"text": "typo",}' >/etc/shop/main.json"#);
    sh(&cluster, 1, "ccs --syncfiles shop paths=/etc/shop from=node1");
    shows(&cluster, 2, "clustat --problems --try; cat /etc/shop/main.json", "typo");
    sh(&cluster, 1, "systemctl kill -s KILL shop");
    shows(&cluster, 2, "clustat --problems", "shop keeps failing right after it starts");
    shows(&cluster, 2, "clustat --problems", "JSONDecodeError");
    let has_paused = |starts: &Vec<f64>| starts.windows(2).any(|pair| pair[1] - pair[0] >= 20.0);
    let so_far = wait_for("the second pause", SOON * 2, || Some(starts(&cluster)).filter(has_paused)).unwrap();
    // One start that served, six early failures after its restart, and a round on both nodes around each pause.
    assert!(so_far.len() <= 12, "{so_far:?}");

    // A node takes no files while it starts the service.
    shows(&cluster, 1, "journalctl -u rgmanager -g 'Next attempt'", "in 40 s");
    sh(&cluster, 1, r#"echo '{"text": "hello"}' >/etc/shop/main.json; ccs --syncfiles shop from=node1"#);
    sh(&cluster, 1, "clusvcadm -e shop || clustat -s shop | grep -w started");
    client.wait_page(SystemTime::now(), SOON, |page| page == "hello").unwrap();
    shows(&cluster, 2, "clustat --problems | grep -q 'keeps failing' || echo gone", "gone");
}

//! Nodes in routed subnets behind the HAProxy of the manual. The fourth host is the router and the balancer.

use std::time::SystemTime;

use lab::cluster::SERVICE_ADDRESS;
use lab::database::{PASSWORD, POSTGRESQL, USER, Writer, numbers, query};
use lab::{BMC_PASSWORD, BMC_USER, LabOptions, bmc_address, wait_for};

use crate::fresh::{FreshHosts, LIMIT};

const ROUTER: usize = 4;

/// Moves eth0 of nodeN to 10.80.N.0/24 at each boot.
const SUBNET: &str = "[Unit]\nBefore=corosync.service ricci.service\n[Service]\nType=oneshot\nRemainAfterExit=yes\n\
    ExecStart=sh -ec 'n=$(hostname | tr -dc 0-9); ip -4 addr flush eth0; ip addr add 10.80.$$n.2/24 dev eth0; \
    ip route add 10.80.0.0/16 via 10.80.$$n.1'\n[Install]\nWantedBy=multi-user.target\n";

/// Prints the nodes that answer 200, after each change. A node counts if it answers before and after the others.
const WATCHER: &str = "
import http.client, time
def answers(node):
    try:
        connection = http.client.HTTPConnection(f'10.78.0.1{node}', 8008, timeout=1)
        connection.request('GET', '/')
        return connection.getresponse().status == 200
    except (OSError, http.client.HTTPException):
        return False
last = None
while True:
    now = [node for node in [node for node in (1, 2, 3) if answers(node)] if answers(node)]
    if now != last:
        print(now, flush=True)
    last = now
    time.sleep(0.1)
";

fn routed_cluster() -> FreshHosts {
    let options = LabOptions::hosts(ROUTER).file("/etc/systemd/system/subnet.service", SUBNET, 0o644);
    let fresh = FreshHosts::boot(3, options.file("/srv/watcher.py", WATCHER, 0o644));
    fresh.sh(ROUTER, &format!("systemctl stop corosync ricci; ip addr add {SERVICE_ADDRESS}/24 dev eth0"));
    fresh.sh(
        ROUTER,
        "sysctl net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0",
    );
    for host in 1..=ROUTER {
        fresh.sh(host, r"sed -i -E 's/^10.77.0.1([123])\b/10.80.\1.2/' /etc/hosts");
    }
    for host in 1..=3 {
        fresh.sh(ROUTER, &format!("ip addr add 10.80.{host}.1/24 dev eth0"));
        fresh.sh(host, "systemctl enable --now subnet");
    }
    let boards = [1, 2, 3].map(|host| bmc_address(host).to_string()).join(",");
    let fencing = format!("agent=fence_ipmilan ip={boards} cipher=3 username={BMC_USER} password={BMC_PASSWORD}");
    fresh.sh(1, &(fresh.setup(&fencing) + " && ccs --settotem token=5000"));
    fresh
}

/// The node that answers the probe, once all copies are up to date and the client checks pass.
fn healthy_primary(fresh: &FreshHosts) -> usize {
    let answering = || fresh.sh(ROUTER, "tail -n 1 /srv/answers").trim().trim_matches(['[', ']']).parse().ok();
    for host in 1..=3 {
        fresh.shows(host, "clustat --problems", "No problems");
    }
    wait_for("the probe port", LIMIT, answering).unwrap()
}

#[test]
fn postgresql_behind_haproxy_loses_no_commit_in_five_failovers() {
    let fresh = routed_cluster();
    let add = "ccs -h node1 --adddatabase db type=postgresql";
    fresh.refuses(1, &format!("{add} probe_port=8008"), "load balancer's network");
    fresh.refuses(1, &format!("{add} probe_port=5432 clients=10.80.0.0/16"), "already in use");
    fresh.sh(1, &format!("{add} probe_port=8008 clients=10.80.0.0/16"));
    let manual = include_str!("../../../../docs/guides/probe-port.md");
    let balancer = manual.split("```").find_map(|block| block.strip_prefix("none\n")).unwrap();
    fresh.lab.put(ROUTER, "/srv/haproxy.cfg", balancer, 0o644).unwrap();
    fresh.sh(
        ROUTER,
        "systemctl stop postgresql 'postgresql@*'; systemd-run -u balancer haproxy -n 100 -f /srv/haproxy.cfg",
    );
    fresh.sh(ROUTER, "touch /srv/answers; systemd-run -p StandardOutput=append:/srv/answers python3 /srv/watcher.py");
    let first = healthy_primary(&fresh);
    let account = format!("-c \"create user {USER} password '{PASSWORD}'\" -c 'create database {USER} owner {USER}'");
    fresh.sh(first, &format!("runuser -u postgres -- psql {account}"));
    let writer = Writer::start(&fresh.lab, POSTGRESQL, LIMIT).unwrap();

    let role =
        format!("psql -Atc 'select pg_is_in_recovery()' '{}'", lab::database::postgresql_login(SERVICE_ADDRESS, 5432));
    let burst = format!(
        "systemctl restart balancer; until ss -Hltn | grep -q :5432; do :; done; for n in 1 2 3 4; do {role} & done; wait"
    );
    assert_eq!(fresh.sh(ROUTER, &burst), "f\n".repeat(4), "clients have reached standbys");

    let server = || fresh.sh(first, "ss -Hltnp sport = 8008 | grep -o 'users:.*'");
    let (before, daemon) = (server(), fresh.sh(first, "pgrep -o -x rgmanager"));
    fresh.sh(first, "systemctl reload rgmanager");
    fresh.shows(first, &format!("pgrep -o -x rgmanager | grep -vw {} && echo replaced", daemon.trim()), "replaced");
    assert_eq!((healthy_primary(&fresh), server()), (first, before));

    for round in 0..5 {
        let primary = healthy_primary(&fresh);
        match round {
            0 | 4 => drop(fresh.lab.power_off(primary).unwrap()),
            1 => drop(fresh.lab.hang(primary).unwrap()),
            2 => drop(fresh.sh(primary, "pkill -KILL corosync")),
            _ => {
                // While it cannot be fenced, only the loss of quorum closes its port.
                fresh.lab.set_bmc(primary, lab::BmcMode::Silent).unwrap();
                fresh.sh(primary, "ip route del 10.80.0.0/16");
                fresh.shows(primary, "ss -Hltn sport = 8008 | grep -q . || echo closed", "closed");
                fresh.lab.set_bmc(primary, lab::BmcMode::Works).unwrap();
            }
        }
        fresh.shows(
            ROUTER,
            &format!("tail -n 1 /srv/answers | grep -v {primary} | grep -q '[123]' && echo moved"),
            "moved",
        );
        writer.wait_commit(SystemTime::now(), LIMIT).unwrap_or_else(|error| panic!("{error:#}\n{}", fresh.logs()));
    }
    let acknowledged = writer.finish().unwrap();
    let stored = wait_for("the rows", LIMIT, || query(&fresh.lab, &POSTGRESQL, POSTGRESQL.list).ok()).unwrap();
    assert!(acknowledged.is_subset(&numbers(&stored)), "{}", fresh.logs());
    let answers = fresh.sh(ROUTER, "cat /srv/answers");
    assert!(!answers.contains(','), "{answers}");
}

#[test]
fn template_without_an_address_is_served_where_its_probe_answers() {
    let fresh = FreshHosts::boot(2, LabOptions::hosts(2).without_bmcs());
    fresh.sh(1, &fresh.setup(""));
    let add = "ccs -h node1 --addfromtemplate";
    fresh.refuses(1, &format!("{add} web template=nginx probe_port=80"), "already in use");
    fresh.sh(1, &format!("{add} web template=nginx probe_port=8009"));
    fresh.refuses(1, &format!("{add} cache template=redis local=/var/lib/redis probe_port=8009"), "8009");
    // It would keep nginx from starting on that node.
    let taken = "The probe port 80 is already in use";
    fresh.refuses(1, &format!("{add} cache template=redis local=/var/lib/redis probe_port=80"), taken);
    fresh.refuses(1, "ccs -h node1 --adddatabase cache type=redis probe_port=80", taken);
    assert!(fresh.sh(1, &format!("{add} cache template=redis local=/var/lib/redis probe_port=8010")).contains(":6379"));
    let codes = "curl -s --noproxy '*' -w '%{http_code} ' -o /dev/null node1:8009 -o /dev/null node2:8009";
    assert_eq!(fresh.run(1, codes).1, "200 000 ");
    fresh.sh(1, "clusvcadm -r web -m node2");
    assert_eq!(fresh.run(1, codes).1, "000 200 ");
    fresh.shows(1, "clustat -o json", "10.77.0.12:80");
}

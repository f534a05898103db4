//! A web server that can run on several hosts at once: clients must not notice a planned move, and after a power cut
//! only the address starts.

#![expect(clippy::print_stdout, reason = "the measured gaps are printed")]

use std::net::SocketAddrV4;
use std::time::{Duration, SystemTime};

use lab::cluster::{Cluster, ClusterOptions, Fencing, SERVICE_ADDRESS};
use lab::{Answer, Endpoint, HttpPoller, epoch_s, longest_gap, longest_wait};
use model::rhel6_text::ServiceState;

use crate::advice::{sh, shows};

const FORMING: Duration = Duration::from_secs(120);
/// A browser-like timeout: a SYN that is lost while the address moves is retransmitted after a second.
const PATIENCE: Duration = Duration::from_secs(5);
const MOVES: usize = 6;
/// TCP retransmits a lost SYN after this time.
const REPEATED: Duration = Duration::from_secs(1);
/// A page that takes 0.1 s, with a pause in the middle of its response.
const SLOW: [(&str, &str, u32); 2] = [
    (
        "/etc/apache2/conf-enabled/slow.conf",
        "Include mods-available/cgid.load\nInclude mods-available/cgid.conf\nScriptAlias /slow /usr/local/lib/slow\n\
         <Location /slow>\nRequire all granted\n</Location>\n",
        0o644,
    ),
    (
        "/usr/local/lib/slow",
        "#!/bin/sh\nsleep 0.05\nprintf 'Content-Type: text/plain\\n\\n'\ncat /var/www/html/index.html\n\
         sleep 0.05\necho end\n",
        0o755,
    ),
];

#[test]
fn a_marked_web_server_answers_every_request_while_its_service_moves() {
    let mut options = ClusterOptions::web(3).with_overlap("move");
    options.files = SLOW.map(|(path, content, mode)| (path.to_owned(), content.to_owned(), mode)).to_vec();
    let cluster = Cluster::boot(options).unwrap();
    cluster.wait_members(1, &[1, 2, 3], FORMING).unwrap();
    cluster.wait_state(1, "web", ServiceState::Started, FORMING).unwrap();
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    let target = SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80);
    for _ in 0..MOVES {
        let owner = cluster.owner(1, "web").expect("a started service has an owner");
        let next = owner % 3 + 1;
        let every_10_ms = cluster.lab.poll_http_patiently(target, "/", PATIENCE).unwrap();
        let one_by_one = cluster.lab.poll_http_one_by_one(target, "/", PATIENCE).unwrap();
        let slow = cluster.lab.poll_http_one_by_one(target, "/slow", PATIENCE).unwrap();
        for client in [&every_10_ms, &one_by_one, &slow] {
            client.wait_page(SystemTime::UNIX_EPOCH, FORMING, |page| page == format!("node{owner}")).unwrap();
        }
        cluster.lab.sh_ok(Endpoint::Host(1), &format!("clusvcadm -r web -m node{next}")).unwrap();
        for client in [&every_10_ms, &one_by_one, &slow] {
            client.wait_page(SystemTime::now(), FORMING, |page| page == format!("node{next}")).unwrap();
        }
        let [every_10_ms, one_by_one, slow] = [every_10_ms, one_by_one, slow].map(HttpPoller::finish);
        let all = [&every_10_ms[..], &one_by_one, &slow].concat();
        let failed: Vec<&Answer> = all.iter().filter(|answer| !answer.ok()).collect();
        println!(
            "node{owner} to node{next}: {} requests, {} failed; no answer for {:.3} s; longest request {:.3} s, of a client \
             that sends one by one {:.3} s, of a page that takes 0.1 s {:.3} s",
            all.len(),
            failed.len(),
            longest_gap(&every_10_ms).as_secs_f64(),
            longest_wait(&every_10_ms).as_secs_f64(),
            longest_wait(&one_by_one).as_secs_f64(),
            longest_wait(&slow).as_secs_f64(),
        );
        assert!(failed.is_empty(), "{failed:?}\n{}", cluster.log(next));
        assert!(longest_wait(&all) < REPEATED, "a request for a connection was lost\n{}", cluster.log(owner));
    }
    assert!(watch.overlaps().is_empty(), "{:?}", watch.overlaps());
}

const CUTS: usize = 3;
const FAILOVER: Duration = Duration::from_secs(60);
const DAY_S: f64 = 86_400.0;

/// Seconds of the day in a line `Mon DD HH:MM:SS.mmm ...` of the log.
fn second_of_day(line: &str) -> Option<f64> {
    let mut parts = line.split_whitespace().nth(2)?.split(':').map(str::parse::<f64>);
    let (hours, minutes, seconds) = (parts.next()?.ok()?, parts.next()?.ok()?, parts.next()?.ok()?);
    Some((hours * 60.0 + minutes) * 60.0 + seconds)
}

/// Seconds from `moment` to the last line with this text.
fn seconds_until(cluster: &Cluster, host: usize, moment: SystemTime, text: &str) -> f64 {
    let zone = cluster.lab.sh_ok(Endpoint::Host(host), "date -d '1970-01-01 00:00' +%s").expect("a host has a clock");
    let local = epoch_s(moment) - zone.trim().parse::<f64>().expect("seconds");
    let log = cluster.log(host);
    let line = log.lines().rev().find(|line| line.contains(text)).unwrap_or_else(|| panic!("no {text:?} in:\n{log}"));
    let at = second_of_day(line).unwrap_or_else(|| panic!("no time in {line:?}"));
    (at - local).rem_euclid(DAY_S)
}

#[test]
fn after_a_power_cut_only_the_address_of_an_always_ready_web_server_starts() {
    let cluster = Cluster::boot(ClusterOptions::web(3).with_overlap("always")).unwrap();
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    let target = SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80);
    let poller = cluster.lab.poll_http(target, "/").unwrap();
    for _ in 0..CUTS {
        cluster.wait_members(1, &[1, 2, 3], FORMING).unwrap();
        cluster.wait_ready(1, "web", FORMING).unwrap();
        let owner = cluster.owner(1, "web").expect("a started service has an owner");
        poller.wait_page(SystemTime::now(), FORMING, |page| page == format!("node{owner}")).unwrap();
        let cut = cluster.lab.power_off(owner).unwrap();
        let answer = poller.wait_page(cut, FAILOVER, |page| page != format!("node{owner}")).unwrap();
        let survivor = cluster.others(owner)[0];
        cluster.wait_state(survivor, "web", ServiceState::Started, FAILOVER).unwrap();
        let until = |text: &str| seconds_until(&cluster, survivor, cut, text);
        let lost = until(&format!("node{owner} stopped responding"));
        let fenced = until(&format!("node{owner} was fenced"));
        let answered = epoch_s(answer.ended) - epoch_s(cut);
        println!(
            "node{owner} to {}: detected after {lost:.3} s, fenced {:.3} s later, answered {:.3} s later",
            answer.page().unwrap_or_default(),
            fenced - lost,
            answered - fenced
        );
        cluster.lab.restore(owner).unwrap();
        cluster.lab.power_on(owner).ok();
    }
    assert!(watch.overlaps().is_empty(), "{:?}", watch.overlaps());
}

#[test]
fn one_nginx_serves_two_addresses_that_move_and_fail_over_separately() {
    const SECOND: &str = "10.77.0.81";
    let options = ClusterOptions { rm: String::new(), fencing: Fencing::Absent, ..ClusterOptions::web(2) };
    let cluster = Cluster::boot(ClusterOptions { token_ms: 3000, ..options }).unwrap();
    cluster.wait_members(1, &[1, 2], FORMING).unwrap();
    let add = |name: &str, address: &str| {
        format!("ccs --addfromtemplate {name} template=nginx address={address}/24 require_fencing=0")
    };
    let serves = |address: &str, host: usize| {
        let client = cluster.lab.poll_http(SocketAddrV4::new(address.parse().unwrap(), 80), "/").unwrap();
        client.wait_page(SystemTime::now(), FORMING, |page| page == format!("node{host}")).unwrap();
    };
    sh(&cluster, 1, &format!("{} overlap=move", add("web", SERVICE_ADDRESS)));
    shows(&cluster, 1, &add("web2", SECOND), "ccs --setservice web overlap=always");
    sh(&cluster, 1, "ccs --setservice web overlap=always");
    shows(&cluster, 2, "systemctl is-active nginx && echo running", "running");
    let servers = || [1, 2].map(|host| sh(&cluster, host, "cat /run/nginx.pid"));
    let before = servers();

    sh(&cluster, 1, &add("web2", SECOND));
    serves(SERVICE_ADDRESS, 1);
    serves(SECOND, 2);
    shows(&cluster, 1, "clustat --problems", "No problems.");
    sh(
        &cluster,
        1,
        "clusvcadm -r web2 -m node1 && clusvcadm -r web -m node2 && clusvcadm -d web2 && clusvcadm -e web2",
    );
    serves(SERVICE_ADDRESS, 2);
    serves(SECOND, 1);
    assert_eq!(servers(), before);

    cluster.lab.power_off(1).unwrap();
    serves(SECOND, 2);
    sh(&cluster, 2, "systemctl kill -s KILL nginx");
    serves(SERVICE_ADDRESS, 2);
    serves(SECOND, 2);
}

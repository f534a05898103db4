//! Measures what clients notice of a planned move of an address and a web server.

use std::net::SocketAddrV4;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::{Answer, Endpoint, HttpPoller, Lab, LabOptions, host_name, longest_gap, longest_wait};

use crate::clients::{ClientTable, Figures};
use crate::pacemaker::{self, Layout};
use crate::peers::Peer;
use crate::phases::{Contender, spread};
use crate::{Comparison, load};

const HOSTS: usize = 3;
const LIMIT: Duration = Duration::from_secs(60);
/// Request timeout. It is long enough for TCP to retransmit a lost SYN.
const PATIENCE: Duration = Duration::from_secs(5);
/// The default time for which rgmanager lets connections finish on the old node.
const DRAIN: Duration = Duration::from_secs(30);

/// All moves with one configuration.
#[derive(Default)]
struct Moves {
    name: &'static str,
    requests: usize,
    failed: usize,
    /// Seconds without a page, per move.
    gaps: Vec<f64>,
    /// Seconds of the slowest request, per move.
    waits: Vec<f64>,
    kept_clients: Vec<Figures>,
}

pub(crate) fn measure(wanted: &Comparison) -> Result<()> {
    println!("Address + apache move between 3 hosts; one request per 10 ms, and a client that sends one by one.");
    println!("Seconds, min / median / max. {}", load());
    let mut all = Vec::new();
    for peer in wanted.peers.among(&[Peer::Ours, Peer::Pacemaker, Peer::PacemakerPortblock])? {
        match peer {
            Peer::Ours => {
                all.push(ours(
                    "rgmanager, __overlap=\"move\"",
                    ClusterOptions::web(HOSTS).with_overlap("move"),
                    wanted,
                )?);
                all.push(ours("rgmanager, unmarked", ClusterOptions::web(HOSTS), wanted)?);
            }
            Peer::Pacemaker => {
                all.push(theirs("Pacemaker, group", Layout::Group, wanted)?);
                all.push(theirs("Pacemaker, clone", Layout::Clone, wanted)?);
            }
            _ => all.push(theirs("Pacemaker, with portblock", Layout::Portblock, wanted)?),
        }
    }
    print(all);
    println!("{}", load());
    Ok(())
}

fn ours(name: &'static str, options: ClusterOptions, wanted: &Comparison) -> Result<Moves> {
    let hosts = wanted.clients.web_hosts(LabOptions::hosts(HOSTS))?;
    let cluster = Cluster::boot_named(options, |_| hosts)?;
    let owner = cluster.formed()?;
    let relocate =
        |to| cluster.lab.sh_ok(Endpoint::Host(1), &format!("clusvcadm -r web -m {}", host_name(to))).map(drop);
    observe(name, &cluster.lab, owner, wanted, relocate)
}

/// portblock saves the connections when it stops, so a move need not wait for its check.
fn theirs(name: &'static str, layout: Layout, wanted: &Comparison) -> Result<Moves> {
    let cluster = pacemaker::boot_web(wanted.clients.web_hosts(LabOptions::hosts(HOSTS))?, None, layout, &[])?;
    observe(name, cluster.lab(), cluster.settle()?, wanted, |to| cluster.relocate(to))
}

fn target() -> Result<SocketAddrV4> {
    Ok(SocketAddrV4::new(SERVICE_ADDRESS.parse()?, 80))
}

/// Moves the service from host to host while clients send requests.
fn observe(
    name: &'static str,
    lab: &Lab,
    mut owner: usize,
    wanted: &Comparison,
    relocate: impl Fn(usize) -> Result<()>,
) -> Result<Moves> {
    let mut moves = Moves { name, ..Moves::default() };
    for number in 1..=wanted.runs {
        let observation = wanted.clients.start_web(lab).with_context(|| format!("{name}: move {number}"))?;
        let clients =
            [lab.poll_http_patiently(target()?, "/", PATIENCE)?, lab.poll_http_one_by_one(target()?, "/", PATIENCE)?];
        let served_by = |host: usize| {
            let (now, host) = (SystemTime::now(), host_name(host));
            clients.iter().try_for_each(|client| client.wait_page(now, LIMIT, |page| page == host).map(drop))
        };
        let (next, start) = (owner % HOSTS + 1, SystemTime::now());
        served_by(owner)
            .and_then(|()| relocate(next))
            .and_then(|()| served_by(next))
            .with_context(|| format!("{name}: move {number}"))?;
        owner = next;
        let answers: Vec<Answer> = clients.map(HttpPoller::finish).concat();
        moves.requests += answers.len();
        moves.failed += answers.iter().filter(|answer| !answer.ok()).count();
        moves.gaps.push(longest_gap(&answers).as_secs_f64());
        moves.waits.push(longest_wait(&answers).as_secs_f64());
        moves.kept_clients.push(observation.after_move(start, owner, DRAIN)?);
    }
    Ok(moves)
}

fn print(all: Vec<Moves>) {
    let mut clients = ClientTable::default();
    println!("{:<30} {:>5} {:>15}   {:<24} slowest request", "", "moves", "failed requests", "no page for");
    for Moves { name, requests, failed, gaps, waits, kept_clients } in all {
        let failed = format!("{failed} of {requests}");
        println!("{name:<30} {:>5} {failed:>15}   {:<24} {}", gaps.len(), spread(gaps.clone()), spread(waits));
        kept_clients.into_iter().for_each(|figures| clients.add(name, figures));
    }
    clients.print();
}

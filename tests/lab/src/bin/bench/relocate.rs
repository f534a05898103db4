//! Measures what clients notice of a planned move of an address and a web server.

use std::net::SocketAddrV4;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use lab::cluster::{Cluster, ClusterOptions, SERVICE_ADDRESS};
use lab::{Answer, Endpoint, HttpPoller, Lab, host_name, longest_gap, longest_wait};

use crate::pacemaker::{self, Layout};
use crate::phases::spread;

const HOSTS: usize = 3;
const LIMIT: Duration = Duration::from_secs(60);
/// Request timeout. It is long enough for TCP to retransmit a lost SYN.
const PATIENCE: Duration = Duration::from_secs(5);

/// All moves with one configuration.
#[derive(Default)]
pub(crate) struct Moves {
    name: &'static str,
    requests: usize,
    failed: usize,
    /// Seconds without a page, per move.
    gaps: Vec<f64>,
    /// Seconds of the slowest request, per move.
    waits: Vec<f64>,
}

/// The first result is that of the marked web server.
pub(crate) fn measure(runs: usize, with_pacemaker: bool) -> Result<Vec<Moves>> {
    let mut all = vec![
        ours("rgmanager, __overlap=\"move\"", ClusterOptions::web(HOSTS).with_overlap("move"), runs)?,
        ours("rgmanager, unmarked", ClusterOptions::web(HOSTS), runs)?,
    ];
    if with_pacemaker {
        all.push(theirs("Pacemaker, group", Layout::Group, runs)?);
        all.push(theirs("Pacemaker, clone", Layout::Clone, runs)?);
    }
    Ok(all)
}

fn ours(name: &'static str, options: ClusterOptions, runs: usize) -> Result<Moves> {
    let cluster = Cluster::boot(options)?;
    let owner = cluster.formed()?;
    let relocate =
        |to| cluster.lab.sh_ok(Endpoint::Host(1), &format!("clusvcadm -r web -m {}", host_name(to))).map(drop);
    observe(name, &cluster.lab, owner, runs, relocate)
}

fn theirs(name: &'static str, layout: Layout, runs: usize) -> Result<Moves> {
    let lab = pacemaker::boot_web(HOSTS, None, layout, &[])?;
    let owner = pacemaker::settled(&lab, HOSTS, 1, &lab.poll_http(target()?, "/")?)?;
    observe(name, &lab, owner, runs, |to| pacemaker::relocate(&lab, layout, to))
}

fn target() -> Result<SocketAddrV4> {
    Ok(SocketAddrV4::new(SERVICE_ADDRESS.parse()?, 80))
}

/// Moves the service from host to host while two clients send requests.
fn observe(
    name: &'static str,
    lab: &Lab,
    mut owner: usize,
    runs: usize,
    relocate: impl Fn(usize) -> Result<()>,
) -> Result<Moves> {
    let mut moves = Moves { name, ..Moves::default() };
    for number in 1..=runs {
        let clients =
            [lab.poll_http_patiently(target()?, "/", PATIENCE)?, lab.poll_http_one_by_one(target()?, "/", PATIENCE)?];
        let served_by = |host: usize| {
            let (now, host) = (SystemTime::now(), host_name(host));
            clients.iter().try_for_each(|client| client.wait_page(now, LIMIT, |page| page == host).map(drop))
        };
        let next = owner % HOSTS + 1;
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
    }
    Ok(moves)
}

#[expect(clippy::print_stdout, reason = "prints the results")]
pub(crate) fn print(all: &[Moves]) {
    println!("{:<30} {:>5} {:>15}   {:<24} slowest request", "", "moves", "failed requests", "no page for");
    for Moves { name, requests, failed, gaps, waits } in all {
        let failed = format!("{failed} of {requests}");
        println!("{name:<30} {:>5} {failed:>15}   {:<24} {}", gaps.len(), spread(gaps.clone()), spread(waits.clone()));
    }
}

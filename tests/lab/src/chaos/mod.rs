//! Repeatedly injects random faults on lab hosts while monitoring their addresses, mounts and processes.
//!
//! A round injects one to three faults, repairs everything, and waits until every service runs again. It fails when two
//! hosts ever held the same resource, when a healthy host is fenced, or when a service does not recover in time without
//! a command. Used by `cargo xtask chaos` and a short test.

pub mod database;
mod fault;
pub mod operations;
mod surroundings;
pub mod without_fencing;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail};

use self::fault::Damage;
use self::surroundings::Infrastructure;
use crate::cluster::{Cluster, ClusterOptions, Fencing, SERVICE_ADDRESS, web_service};
use crate::{ExclusiveResource, HolderWatch, LabOptions, host_name, wait_for};

const HOSTS: usize = 3;
const FORMING: Duration = Duration::from_secs(120);
/// All services must recover within this time after the last repair.
const RECOVERED: Duration = Duration::from_secs(60);
/// A fault that ends after the token has timed out still costs the node its membership, and its fencing takes until then.
const FENCED_AFTER_REPAIR: Duration = Duration::from_secs(10);
/// A fault of an earlier round can delay it by a minute.
const WATCHED: Duration = Duration::from_secs(3);
/// A host that has failed with its BMC is not repaired before the others have waited for its watchdog, or this long.
const WATCHDOG_WAIT: Duration = Duration::from_secs(25);
/// Faults of a round are at most this far apart, and the repair comes at most this long after them.
const PAUSE_MS: u64 = 6000;

const DATA_ADDRESS: &str = "10.77.0.101";
const DATA: &str = "/srv/data";
const SOURCE: &str = "/srv/source";

/// A deterministic random number generator.
struct SeededRng {
    seed: u64,
    drawn: u64,
}

impl SeededRng {
    fn below(&mut self, bound: usize) -> usize {
        self.drawn += 1;
        let mut hasher = DefaultHasher::new();
        (self.seed, self.drawn).hash(&mut hasher);
        (hasher.finish() % bound as u64) as usize
    }

    fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.below(from.len())]
    }

    fn host(&mut self) -> usize {
        1 + self.below(HOSTS)
    }

    fn pause(&mut self) {
        std::thread::sleep(Duration::from_millis(self.below(PAUSE_MS as usize) as u64));
    }
}

/// The results of a run.
#[derive(Debug, Default)]
pub struct Report {
    /// Faults by kind.
    pub faults: BTreeMap<&'static str, u32>,
    pub rounds: u32,
    /// Failures for which corosync skipped its timeouts.
    pub forced_gathers: usize,
    /// From the last repair until everything ran again, in seconds.
    pub recoveries: Vec<f64>,
}

impl Report {
    /// Total number of faults.
    pub fn total(&self) -> u32 {
        self.faults.values().sum()
    }
}

/// The services, and what the owner of each holds.
fn services() -> (String, Vec<(&'static str, ExclusiveResource)>) {
    let rm = format!(
        "{}    <service name=\"data\"><ip address=\"{DATA_ADDRESS}/24\"/>\
         <bind-mount name=\"data\" source=\"{SOURCE}\" mountpoint=\"{DATA}\"/></service>\n    \
         <service name=\"queue\"><systemd name=\"queue\" unit=\"redis-server\"/></service>\n",
        web_service("")
    );
    let held = vec![
        ("web", ExclusiveResource::Address(SERVICE_ADDRESS.parse().expect("an address"))),
        ("web", ExclusiveResource::Process("apache2".into())),
        ("data", ExclusiveResource::Address(DATA_ADDRESS.parse().expect("an address"))),
        ("data", ExclusiveResource::Mount(DATA.into())),
        ("queue", ExclusiveResource::Process("redis-server".into())),
    ];
    (rm, held)
}

/// Injects faults for the given time. `say` receives one line per round.
pub fn run(seed: u64, time: Duration, fencing: Fencing, mut say: impl FnMut(&str)) -> Result<Report> {
    let began = Instant::now();
    let (rm, held) = services();
    let files = vec![(format!("{SOURCE}/file"), String::new(), 0o644), (format!("{DATA}/empty"), String::new(), 0o644)];
    let options = ClusterOptions { fencing, two_links: true, rm, files, ..ClusterOptions::web(HOSTS) };
    let cluster = Cluster::prepare(options, LabOptions::hosts)?;
    let dns = cluster.lab.serve_dns()?;
    (1..=HOSTS).try_for_each(|host| cluster.lab.use_dns(host))?;
    cluster.lab.power_on_all()?;
    let watches: Vec<_> = held.into_iter().map(|(service, held)| (service, cluster.lab.watch(held))).collect();
    running(&cluster, &watches, FORMING)?;
    let mut surroundings = Infrastructure::new(&cluster.lab, dns)?;
    let mut chance = SeededRng { seed, drawn: 0 };
    let mut report = Report::default();
    let mut suspect_until: BTreeMap<usize, SystemTime> = BTreeMap::new();
    while began.elapsed() < time {
        report.rounds += 1;
        // Otherwise most faults would come before fast failure detection is ready.
        (1..=HOSTS).try_for_each(|host| cluster.wait_watched(host, WATCHED)).ok();
        let (fenced_before, resets_before) = (cluster.fencings()?.len(), cluster.resets()?.len());
        let (story, faulty) = round(&cluster, &mut surroundings, &mut chance, &mut report)?;
        let repaired = Instant::now();
        suspect_until.extend(faulty.iter().map(|host| (*host, SystemTime::now() + FENCED_AFTER_REPAIR)));
        let recovered = running(&cluster, &watches, RECOVERED);
        let took = repaired.elapsed().as_secs_f64();
        report.recoveries.push(took);
        say(&format!("{:>4}  {story}; running {took:.1} s after the repair", report.rounds));
        let twice = watches.iter().filter(|(_, watch)| !watch.overlaps().is_empty());
        let mut wrong: Vec<_> =
            twice.map(|(_, watch)| format!("{}: {:?}", watch.holding(), watch.overlaps())).collect();
        let fenced =
            cluster.fencings()?.split_off(fenced_before).into_iter().chain(cluster.resets()?.split_off(resets_before));
        let had_fault = |line: &str| {
            suspect_until.iter().any(|(host, until)| {
                line.contains(&host_name(*host))
                    && (faulty.contains(host) || time_of(line).is_some_and(|at| at < *until))
            })
        };
        let healthy = fenced.filter(|line| !had_fault(line));
        wrong.extend(healthy.map(|line| format!("a healthy node was fenced: {line}")));
        if !wrong.is_empty() || recovered.is_err() {
            let logs: String = (1..=HOSTS).map(|host| format!("{}:\n{}", host_name(host), cluster.log(host))).collect();
            let what = if wrong.is_empty() { "not everything runs again".into() } else { wrong.join("\n") };
            bail!(
                "seed {seed}, round {}: {story}: {what}\n{recovered:?}\n{}\n{logs}",
                report.rounds,
                cluster.lab.events()?
            );
        }
    }
    report.forced_gathers = cluster.forced_gathers();
    say(&format!("corosync skipped its timeouts {} times", report.forced_gathers));
    Ok(report)
}

/// The time at the start of a line of the lab's events.
fn time_of(line: &str) -> Option<SystemTime> {
    Some(UNIX_EPOCH + Duration::try_from_secs_f64(line.split(' ').next()?.parse().ok()?).ok()?)
}

/// One to three faults, then everything is repaired. Returns what happened, and the hosts that had a fault.
fn round(
    cluster: &Cluster,
    surroundings: &mut Infrastructure<'_>,
    chance: &mut SeededRng,
    report: &mut Report,
) -> Result<(String, Vec<usize>)> {
    let mut story = Vec::new();
    let mut damage = Damage::default();
    for _ in 0..=chance.below(3) {
        // Injection can fail on a host that is being fenced.
        if let Ok(struck) = fault::strike(cluster, surroundings, chance, &mut damage) {
            *report.faults.entry(struck.kind).or_default() += 1;
            story.push(struck.told);
        }
        chance.pause();
    }
    if let Some(host) = damage.without_bmc {
        let witness = (1..=HOSTS).find(|other| !damage.faulty.contains(other));
        // With further faults, the others may have no quorum.
        let _ = wait_for("the watchdog to fence", WATCHDOG_WAIT, || {
            let node = cluster.status(witness?)?.nodes.into_iter().nth(host - 1)?;
            (node.member == model::status::Membership::Absent).then_some(())
        });
    }
    // A node that loses quorum is reset by its watchdog.
    if cluster.options.fencing != Fencing::Device && damage.faulty.iter().any(|host| *host != damage.faulty[0]) {
        damage.faulty = (1..=HOSTS).collect();
    }
    // A host that is being fenced at this moment is restored a little later.
    wait_for("the repair", FORMING, || {
        cluster.lab.heal().ok()?;
        (1..=HOSTS).try_for_each(|host| cluster.lab.restore(host).map(drop)).ok()?;
        surroundings.repair().ok()
    })?;
    Ok((story.join(", "), damage.faulty))
}

/// Waits until all hosts are members, every service is started, and only its owner holds its resources.
fn running(cluster: &Cluster, watches: &[(&str, HolderWatch)], limit: Duration) -> Result<()> {
    let hosts = cluster.options.hosts;
    let all = wait_for("everything to run", limit, || {
        let owners: Vec<_> = watches.iter().map(|(service, watch)| (*service, watch.holders())).collect();
        if owners.iter().any(|(_, holders)| holders.len() != 1) {
            return None;
        }
        let agreed = (1..=hosts).all(|host| {
            cluster.status(host).is_some_and(|status| {
                status.nodes.iter().all(|node| node.member == model::status::Membership::Member)
                    && owners.iter().all(|(name, holders)| {
                        let service = status.service(&model::ids::ServiceName::parse(name));
                        service.is_some_and(|service| {
                            service.state == model::rhel6_text::ServiceState::Started
                                && service.owner.as_ref().is_some_and(|owner| owner.0 == host_name(holders[0]))
                        })
                    })
            })
        });
        agreed.then_some(())
    });
    all.with_context(|| {
        let held: Vec<_> =
            watches.iter().map(|(_, watch)| format!("{}: {:?}", watch.holding(), watch.holders())).collect();
        format!("{}\n{}", held.join("\n"), (1..=hosts).map(|host| cluster.clustat(host)).collect::<String>())
    })
}

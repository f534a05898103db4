//! Carries out the engine's probes: asks who has the addresses of a service, and whether neighbors answer this node.
//! One address stands for all others of its link and family, so a probe costs the same for any number of them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use engine::addresses::{HardwareAddress, NeighborAnswer, ProbeRequest, ProbeResult};
use futures_util::future::{join_all, try_join_all};
use machine::links::LinkTable;
use machine::netlink::{self, Link, Neighbor};
use model::conf::services::without_fencing::FloatingAddress;
use tokio::sync::broadcast::{Receiver, error::RecvError};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::packets::Sighting;
use super::station::{LinkedAddress, Station, is_own};

/// A machine is silent if it answers none of these requests.
const REQUESTS: u32 = 3;
const REQUEST_PAUSE: Duration = Duration::from_millis(50);
/// The wait after the last request. A kernel answers within a millisecond, but Wi-Fi holds broadcasts until a beacon.
const LAST_WAIT: Duration = Duration::from_millis(60);
/// An answer that is too late for its probe still teaches the delay of its link, up to this time.
const DELAY_MAX: Duration = Duration::from_millis(600);
const DELAYS_KEPT: usize = 8;
/// This many of the longest delays do not count, because a repair looks like a slow answer.
const DELAYS_IGNORED: usize = 2;
/// The neighbors are asked if a holder has not answered by then.
const HOLDER_WAIT: Duration = Duration::from_millis(20);
const ECHO_WAIT: Duration = Duration::from_millis(200);
/// The probes of several services share the answer of the neighbors for this long.
const ANSWER_LIFE: Duration = Duration::from_millis(400);
const TABLE_LIFE: Duration = Duration::from_millis(500);
/// For each link.
const NEIGHBORS_MAX: usize = 3;
/// A neighbor that has been quiet for longer is replaced by a more recent one.
const NEIGHBOR_LIFE: Duration = Duration::from_secs(600);
const SENDERS_MAX: usize = 64;

/// What the probes have learned about a link.
#[derive(Debug, Default)]
struct LinkMemory {
    delays: Mutex<VecDeque<Duration>>,
    /// Locked while the neighbors are asked.
    neighbors: tokio::sync::Mutex<NeighborMemory>,
}

#[derive(Debug, Default)]
struct NeighborMemory {
    /// It has answered last time, and is asked alone at first.
    favorite: Option<IpAddr>,
    /// With its time, and the number of answers that were required.
    last: Option<(Instant, u32, NeighborAnswer)>,
    /// Silent results in a row. Each one gives further candidates their turn.
    silences: usize,
}

impl LinkMemory {
    fn note_delay(&self, delay: Duration) {
        let mut delays = self.delays.lock().unwrap_or_else(PoisonError::into_inner);
        delays.push_front(delay);
        delays.truncate(DELAYS_KEPT);
    }

    fn last_wait(&self) -> Duration {
        let mut delays = Vec::from(self.delays.lock().unwrap_or_else(PoisonError::into_inner).clone());
        delays.sort();
        delays.iter().rev().nth(DELAYS_IGNORED).map_or(LAST_WAIT, |delay| LAST_WAIT.max(2 * *delay))
    }
}

/// The requests for one address, and their answers.
#[derive(Debug, Clone, Default)]
struct Exchange {
    requests: u32,
    answers: u32,
    senders: BTreeSet<HardwareAddress>,
}

type Exchanges = BTreeMap<IpAddr, Exchange>;

/// A series of requests on one link.
struct Inquiry<'a> {
    station: &'a Station,
    memory: &'a Arc<LinkMemory>,
    on: &'a LinkedAddress,
    /// The answers of other machines do not count.
    counts: &'a (dyn Fn(HardwareAddress) -> bool + Sync),
    is_done: &'a (dyn Fn(&Exchanges) -> bool + Sync),
}

impl Inquiry<'_> {
    /// Asks for `first`, and also for `others` if a request stays unanswered.
    async fn run(&self, first: &[IpAddr], others: &[IpAddr]) -> io::Result<Exchanges> {
        let mut sightings = self.station.subscribe();
        let mut exchanges = Exchanges::new();
        let mut begun = None;
        for round in 1..=REQUESTS {
            let has_missed = exchanges.values().any(|it| it.answers < it.requests);
            for &address in first.iter().chain(others.iter().filter(|_| has_missed)) {
                self.station.request(&self.on.beside(address)).await?;
                begun.get_or_insert_with(Instant::now);
                exchanges.entry(address).or_default().requests += 1;
            }
            let end = Instant::now() + if round < REQUESTS { REQUEST_PAUSE } else { self.memory.last_wait() };
            while let Some(sighting) = next_before(end, &mut sightings, self.station).await {
                let is_first = exchanges.values().all(|it| it.answers == 0);
                let asked = exchanges.get_mut(&sighting.address);
                let Some(exchange) = asked.filter(|_| sighting.is_answer && (self.counts)(sighting.hardware)) else {
                    continue;
                };
                exchange.answers = exchange.answers.saturating_add(1);
                exchange.senders.extend((exchange.senders.len() < SENDERS_MAX).then_some(sighting.hardware));
                begun.filter(|_| is_first).into_iter().for_each(|begun| self.memory.note_delay(begun.elapsed()));
                if (self.is_done)(&exchanges) {
                    return Ok(exchanges);
                }
            }
        }
        if let Some(begun) = begun.filter(|_| exchanges.values().all(|it| it.answers == 0)) {
            tokio::spawn(learn_delay(Arc::clone(self.memory), sightings, exchanges.clone(), begun));
        }
        Ok(exchanges)
    }
}

/// After the end, it still returns what has arrived, unless packets keep arriving.
async fn next_before(end: Instant, sightings: &mut Receiver<Sighting>, station: &Station) -> Option<Sighting> {
    loop {
        match timeout_at(end, sightings.recv()).await {
            Ok(Ok(sighting)) => return Some(sighting),
            Ok(Err(RecvError::Lagged(_))) if Instant::now() < end => {}
            Ok(Err(_)) => return None,
            Err(_) => {
                station.read_waiting();
                return sightings.try_recv().ok();
            }
        }
    }
}

async fn learn_delay(memory: Arc<LinkMemory>, mut sightings: Receiver<Sighting>, asked: Exchanges, begun: Instant) {
    while let Ok(Ok(sighting)) = timeout_at(begun + DELAY_MAX, sightings.recv()).await {
        if sighting.is_answer && asked.contains_key(&sighting.address) {
            return memory.note_delay(begun.elapsed());
        }
    }
}

#[derive(Debug)]
pub(crate) struct Prober {
    station: Arc<Station>,
    links: Mutex<BTreeMap<u32, Arc<LinkMemory>>>,
    /// The kernel's table, which can be long, and when it was read.
    neighbors: Mutex<Option<(Instant, Arc<[Neighbor]>)>>,
}

/// One probe.
struct Probe<'a> {
    prober: &'a Prober,
    request: &'a ProbeRequest,
    table: LinkTable,
    neighbors: Arc<[Neighbor]>,
    linked: Vec<LinkedAddress>,
}

impl Prober {
    pub(crate) fn new(station: Arc<Station>) -> Self {
        Self { station, links: Mutex::default(), neighbors: Mutex::default() }
    }

    pub(crate) async fn run(&self, addresses: &[FloatingAddress], request: &ProbeRequest) -> ProbeResult {
        let table = LinkTable::read().unwrap_or_default();
        let linked = Vec::from_iter(addresses.iter().filter_map(|it| LinkedAddress::locate(it, &table)));
        let probe = Probe { prober: self, request, neighbors: self.kernel_neighbors(), table, linked };
        let mut result = ProbeResult {
            hardware: probe.own_hardware(),
            has_carrier: probe.linked.len() == addresses.len() && probe.linked.iter().all(|it| it.link.works()),
            answers: vec![BTreeSet::new(); addresses.len()],
            neighbors: probe.links().flat_map(|on| probe.known_neighbors(&on.link)).collect(),
            ..ProbeResult::default()
        };
        if result.has_carrier {
            let asked = probe.ask(&mut result).await;
            let asked = asked.inspect_err(|error| tracing::debug!("cannot probe the addresses of a service: {error}"));
            // Silence proves nothing if the requests could not leave this node.
            result.has_carrier = asked.is_ok() && (result.neighbor_answers.is_empty() || links_of(addresses).1);
        }
        result
    }

    fn memory_of(&self, link: &Link) -> Arc<LinkMemory> {
        Arc::clone(self.links.lock().unwrap_or_else(PoisonError::into_inner).entry(link.index).or_default())
    }

    fn kernel_neighbors(&self) -> Arc<[Neighbor]> {
        let mut known = self.neighbors.lock().unwrap_or_else(PoisonError::into_inner);
        known.take_if(|(read_at, _)| read_at.elapsed() >= TABLE_LIFE);
        Arc::clone(&known.get_or_insert_with(|| (Instant::now(), netlink::neighbors().unwrap_or_default().into())).1)
    }
}

/// The indexes of the working links of these addresses, and whether each address has one.
pub(crate) fn links_of(addresses: &[FloatingAddress]) -> (BTreeSet<u32>, bool) {
    let table = LinkTable::read().unwrap_or_default();
    let links = addresses.iter().filter_map(|it| LinkedAddress::locate(it, &table)).map(|it| it.link);
    let working = Vec::from_iter(links.filter(Link::works).map(|link| link.index));
    (working.iter().copied().collect(), working.len() == addresses.len())
}

fn family_and_link(linked: &LinkedAddress) -> (bool, u32) {
    (linked.address.is_ipv4(), linked.link.index)
}

impl Probe<'_> {
    /// The first address of each link.
    fn links(&self) -> impl Iterator<Item = &LinkedAddress> {
        let mut seen = BTreeSet::new();
        self.linked.iter().filter(move |it| seen.insert(it.link.index))
    }

    /// A bond that balances its load answers with the addresses of its ports.
    fn own_hardware(&self) -> BTreeSet<HardwareAddress> {
        let is_used = |bond: &Link| {
            let is_on_bond = |it: &LinkedAddress| it.link.index == bond.index || it.link.parent == Some(bond.index);
            bond.driver == "bond" && self.linked.iter().any(is_on_bond)
        };
        let all = &self.table.links;
        let bonds: Vec<u32> = all.iter().filter(|link| is_used(link)).map(|link| link.index).collect();
        let ports = all.iter().filter(|link| link.master.is_some_and(|master| bonds.contains(&master)));
        ports.filter_map(|link| link.hardware).map(HardwareAddress).chain(self.linked.iter().map(|it| it.own)).collect()
    }

    async fn ask(&self, result: &mut ProbeResult) -> io::Result<()> {
        let Some(holders) = &self.request.holders else {
            if self.request.asks_neighbors {
                result.neighbor_answers = self.ask_neighbors(1).await;
            }
            return Ok(());
        };
        let mut seen = BTreeSet::new();
        let asked = Vec::from_iter(self.linked.iter().filter(|it| seen.insert(family_and_link(it))));
        for _ in asked.iter().filter(|_| self.request.is_routine) {
            self.prober.station.routine_turn().await;
        }
        let is_found =
            |senders: &BTreeSet<_>| !senders.is_empty() && (holders.is_empty() || !senders.is_disjoint(holders));
        let mut of_holders = Box::pin(try_join_all(asked.iter().map(|on| self.ask_holder(on, &is_found))));
        let mut of_neighbors = Box::pin(async {
            if self.request.asks_neighbors {
                return self.ask_neighbors(1).await;
            }
            sleep(HOLDER_WAIT).await;
            // A link that loses frames rarely passes all of them.
            self.ask_neighbors(REQUESTS).await
        });
        let mut neighbor_answers = None;
        let senders = loop {
            tokio::select! {
                senders = &mut of_holders => break senders?,
                answers = &mut of_neighbors, if neighbor_answers.is_none() => neighbor_answers = Some(answers),
            }
        };
        let has_found = senders.iter().all(is_found);
        result.neighbor_answers = match neighbor_answers {
            None if self.request.asks_neighbors || !has_found => of_neighbors.await,
            answers => answers.unwrap_or_default(),
        };
        let senders = BTreeMap::from_iter(asked.iter().map(|it| family_and_link(it)).zip(senders));
        result.answers = self.linked.iter().filter_map(|it| senders.get(&family_and_link(it)).cloned()).collect();
        if let Some(first) = asked.first().filter(|_| has_found && self.request.asks_echo) {
            let wait = ECHO_WAIT + self.prober.memory_of(&first.link).last_wait();
            result.echo = Some(matches!(timeout(wait, machine::ping::ping(first.address, 0)).await, Ok(Ok(()))));
        }
        Ok(())
    }

    async fn ask_holder(
        &self,
        on: &LinkedAddress,
        is_found: &(impl Fn(&BTreeSet<HardwareAddress>) -> bool + Sync),
    ) -> io::Result<BTreeSet<HardwareAddress>> {
        let inquiry = Inquiry {
            station: &self.prober.station,
            memory: &self.prober.memory_of(&on.link),
            on,
            counts: &|hardware| !is_own(hardware, &self.table),
            is_done: &|exchanges| exchanges.values().any(|it| is_found(&it.senders)),
        };
        Ok(inquiry.run(&[on.address], &[]).await?.into_values().flat_map(|it| it.senders).collect())
    }

    /// For each address in order. `required`: how many answers make a complete one.
    async fn ask_neighbors(&self, required: u32) -> Vec<NeighborAnswer> {
        let links = Vec::from_iter(self.links());
        let answers = join_all(links.iter().map(|on| self.ask_neighbors_on(on, required))).await;
        let answers = BTreeMap::from_iter(links.iter().map(|on| on.link.index).zip(answers));
        self.linked.iter().filter_map(|it| answers.get(&it.link.index).copied()).collect()
    }

    async fn ask_neighbors_on(&self, on: &LinkedAddress, required: u32) -> NeighborAnswer {
        let begun = Instant::now();
        let memory = self.prober.memory_of(&on.link);
        let mut known = memory.neighbors.lock().await;
        let life = if required == 1 { ANSWER_LIFE } else { Duration::ZERO };
        if let Some((_, _, answer)) = known.last.filter(|(at, its, _)| *at + life >= begun && *its >= required) {
            return answer;
        }
        let mut others = self.candidates(&on.link);
        let favorite = known.favorite.filter(|favorite| others.contains(favorite));
        others.retain(|address| Some(*address) != favorite);
        let skipped = (known.silences * NEIGHBORS_MAX).checked_rem(others.len()).unwrap_or_default();
        others.rotate_left(skipped);
        others.truncate(NEIGHBORS_MAX);
        let first = favorite.map_or_else(|| std::mem::take(&mut others), |favorite| vec![favorite]);
        if first.is_empty() {
            return NeighborAnswer::NoneKnown;
        }
        let inquiry = Inquiry {
            station: &self.prober.station,
            memory: &memory,
            on,
            counts: &|hardware| !is_own(hardware, &self.table) && !self.request.nodes.contains(&hardware),
            is_done: &|exchanges| judge(exchanges, required) == NeighborAnswer::Complete,
        };
        let exchanges = inquiry.run(&first, &others).await.unwrap_or_default();
        let best = exchanges.iter().filter(|(_, it)| it.answers > 0).max_by_key(|(_, it)| it.answers);
        // A node that is cut off keeps its favorite, which tells soonest that the link is back.
        known.favorite = best.map(|(address, _)| *address).or(favorite);
        let answer = judge(&exchanges, required);
        known.silences = if answer == NeighborAnswer::Silent { known.silences + 1 } else { 0 };
        known.last = Some((Instant::now(), required, answer));
        answer
    }

    /// The addresses on the link that may be those of neighbors.
    fn candidates(&self, link: &Link) -> Vec<IpAddr> {
        let is_on_link = |address: &IpAddr| {
            self.table.addresses.iter().any(|own| own.index == link.index && own.is_in_subnet(*address))
        };
        let is_of_node = |address: &IpAddr| {
            self.table.addresses.iter().any(|own| own.address == *address)
                || self.linked.iter().any(|it| it.address == *address)
                || self.neighbors.iter().any(|it| it.address == *address && self.is_node(it))
        };
        let requested = self.request.neighbors.iter().copied().filter(|it| is_on_link(it) && !is_of_node(it));
        let mut seen = BTreeSet::new();
        requested.chain(self.known_neighbors(link).map(|(address, _)| address)).filter(|it| seen.insert(*it)).collect()
    }

    fn is_node(&self, neighbor: &Neighbor) -> bool {
        self.request.nodes.contains(&HardwareAddress(neighbor.hardware))
    }

    /// The best ones of the kernel's table. The choice changes rarely, because the members share it.
    fn known_neighbors(&self, link: &Link) -> impl Iterator<Item = (IpAddr, HardwareAddress)> {
        let is_floating = |neighbor: &Neighbor| self.linked.iter().any(|it| it.address == neighbor.address);
        let on_link = self.neighbors.iter().filter(|it| it.index == link.index);
        let mut known = Vec::from_iter(on_link.filter(|it| !self.is_node(it) && !is_floating(it)));
        known.sort_by_key(|it| {
            let stays = self.request.neighbors.contains(&it.address) && it.age < NEIGHBOR_LIFE;
            (
                !stays,
                (!stays && it.age >= NEIGHBOR_LIFE).then_some(it.age.as_secs() / NEIGHBOR_LIFE.as_secs()),
                it.address,
            )
        });
        known.into_iter().take(NEIGHBORS_MAX).map(|it| (it.address, HardwareAddress(it.hardware)))
    }
}

/// A neighbor that never answers may be off. One that answers only some requests shows a loss.
fn judge(exchanges: &Exchanges, required: u32) -> NeighborAnswer {
    let answering = || exchanges.values().filter(|it| it.answers > 0);
    match answering().map(|it| it.answers).sum::<u32>() {
        0 => NeighborAnswer::Silent,
        answers if answers >= required && answering().all(|it| it.answers >= it.requests) => NeighborAnswer::Complete,
        _ => NeighborAnswer::Lossy,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbor_that_is_off_is_no_loss() {
        let judged = |counts: &[(u32, u32)]| {
            let exchange = |&(answers, requests)| Exchange { requests, answers, senders: BTreeSet::new() };
            judge(&(1..).map(|last| IpAddr::from([10, 0, 0, last])).zip(counts.iter().map(exchange)).collect(), 3)
        };
        assert_eq!(judged(&[(0, 3), (0, 3)]), NeighborAnswer::Silent);
        assert_eq!(judged(&[(0, 3), (3, 3)]), NeighborAnswer::Complete);
        assert_eq!(judged(&[(2, 3), (2, 2)]), NeighborAnswer::Lossy);
        assert_eq!(judged(&[(1, 1)]), NeighborAnswer::Lossy);
    }

    #[test]
    fn slow_link_gets_more_time_but_two_late_answers_change_nothing() {
        let memory = LinkMemory::default();
        [1, 500, 1, 500].into_iter().for_each(|ms| memory.note_delay(Duration::from_millis(ms)));
        assert_eq!(memory.last_wait(), LAST_WAIT);
        memory.note_delay(Duration::from_millis(250));
        assert_eq!(memory.last_wait(), Duration::from_millis(500));
    }
}

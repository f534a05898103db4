//! Looks after the floating addresses of this node, of services with and without fencing. It repeats their
//! announcements, because a switch port may not forward yet, and finds strangers that answer for them. It sends nothing
//! for an address that this node does not have at that moment.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use engine::addresses::{GuardOrder, HardwareAddress};
use machine::clock::Clock;
use machine::links::LinkTable;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::status::{Alarm, AlarmKind};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use super::packets::Sighting;
use super::rate::RateLimit;
use super::station::{LinkedAddress, Station, is_own};

/// The former holder may announce the address for a moment longer.
const BURST_MS: [u64; 3] = [200, 400, 600];
/// A port with spanning tree has a carrier for 30 s before it forwards. Two holders settle within the first second.
const REPEATS_S: [u64; 5] = [1, 5, 15, 35, 60];
/// How often an address is defended in a period. A stranger may answer each defense, so these are few.
const AGAINST_STRANGERS: (usize, Duration) = (8, Duration::from_secs(16));
/// A rival that hears the defenses gives the address up, so there is no fight.
const AGAINST_RIVALS: (usize, Duration) = (12, Duration::from_secs(1));
/// For each address of this node.
const CHECK_PAUSE: Duration = Duration::from_millis(500);
const CHECK_PAUSE_MIN: Duration = Duration::from_secs(20);
const SUSPECT_PAUSE: Duration = Duration::from_secs(1);
/// The announcements of a former owner do not last for this many checks.
const ANSWERS_OF_STRANGER: u32 = 2;
const MISSES_OF_STRANGER: u32 = 3;
const PROXIES_MAX: usize = 16;

/// What the driver wants.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct GuardInput {
    pub(crate) node: Option<NodeName>,
    /// The addresses of the services that have started on this node.
    pub(crate) served: BTreeMap<IpAddr, (ServiceName, GuardOrder)>,
}

#[derive(Debug)]
pub(crate) enum GuardEvent {
    Announce(Vec<IpAddr>),
    LinksChanged,
    /// A connectivity target answers again.
    TargetReturned,
}

/// A machine that has used an address of this node.
#[derive(Debug)]
struct Suspect {
    hardware: HardwareAddress,
    /// The node's own address, for which only a proxy answers.
    control: Option<IpAddr>,
    has_answered: bool,
    answers: u32,
    misses: u32,
}

#[derive(Debug)]
struct GuardedAddress {
    service: ServiceName,
    order: GuardOrder,
    has_carrier: bool,
    check_at: Instant,
    suspect: Option<Suspect>,
    against_strangers: RateLimit,
    against_rivals: RateLimit,
}

/// In the order in which they pass a limit of the rate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Announcement {
    First,
    AgainstRival,
    AgainstStranger,
    Burst,
    /// Needs a service that has started, and that is not quiet.
    Repeat,
}

pub(crate) struct Guard {
    station: Arc<Station>,
    clock: Clock,
    node: Option<NodeName>,
    addresses: BTreeMap<IpAddr, GuardedAddress>,
    announcements: BTreeSet<(Instant, IpAddr, Announcement)>,
    /// Routers that answer for every address.
    proxies: BTreeSet<HardwareAddress>,
}

impl Guard {
    pub(crate) fn new(station: Arc<Station>, clock: Clock) -> Self {
        let addresses = BTreeMap::new();
        Self { station, clock, node: None, addresses, announcements: BTreeSet::new(), proxies: BTreeSet::new() }
    }

    /// Runs until the task is dropped. `report` gets all current alarms whenever they change.
    pub(crate) async fn run<Sent: Future>(
        mut self,
        mut input: watch::Receiver<GuardInput>,
        mut events: mpsc::Receiver<GuardEvent>,
        report: impl Fn(Vec<Alarm>) -> Sent,
    ) {
        let mut sightings = self.station.subscribe();
        let mut reported = Vec::new();
        input.mark_changed();
        loop {
            let checks = self.addresses.values().map(|it| it.check_at);
            let due = checks.chain(self.announcements.first().map(|it| it.0)).min();
            tokio::select! {
                Ok(()) = input.changed() => self.follow(input.borrow_and_update().clone()),
                Some(event) = events.recv() => self.take_event(event),
                sighting = sightings.recv() => sighting.into_iter().for_each(|it| self.take_sighting(it)),
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => self.send_next().await,
            }
            // Under a limit of the rate, a first announcement must not wait in the channel behind repeated ones.
            while let Ok(event) = events.try_recv() {
                self.take_event(event);
            }
            let strangers = self.strangers();
            if strangers != reported {
                report(strangers.iter().filter_map(|it| self.alarm(*it)).collect()).await;
                reported = strangers;
            }
        }
    }

    fn follow(&mut self, GuardInput { node, served }: GuardInput) {
        self.node = node;
        self.addresses.retain(|address, _| served.contains_key(address));
        let now = Instant::now();
        for (index, (address, (service, order))) in (0..).zip(served) {
            let was_quiet = self.addresses.get(&address).map(|it| it.order.is_quiet);
            if was_quiet.is_none() && address.is_ipv6() {
                // The agent's announcements lack the flag of a router.
                self.plan_burst(address);
            }
            if was_quiet.is_none_or(|was_quiet| was_quiet && !order.is_quiet) {
                self.plan_repeats(address);
            }
            let guarded = self.addresses.entry(address).or_insert_with(|| GuardedAddress {
                service: service.clone(),
                order: GuardOrder::default(),
                has_carrier: true,
                check_at: now + SUSPECT_PAUSE * (3 + index % 20),
                suspect: None,
                against_strangers: RateLimit::new(AGAINST_STRANGERS.0, AGAINST_STRANGERS.1),
                against_rivals: RateLimit::new(AGAINST_RIVALS.0, AGAINST_RIVALS.1),
            });
            guarded.suspect.take_if(|it| order.ignores_strangers || order.nodes.contains(&it.hardware));
            guarded.service = service;
            guarded.order = order;
        }
    }

    fn take_event(&mut self, event: GuardEvent) {
        let returned: Vec<IpAddr> = match event {
            GuardEvent::Announce(addresses) => {
                addresses.iter().for_each(|address| self.plan_burst(*address));
                addresses
            }
            GuardEvent::TargetReturned => self.addresses.keys().copied().collect(),
            GuardEvent::LinksChanged if self.addresses.is_empty() => return,
            GuardEvent::LinksChanged => {
                let table = LinkTable::read().unwrap_or_default();
                let has_returned = |(address, guarded): (&IpAddr, &mut GuardedAddress)| {
                    let works = held(*address, &table).is_some_and(|it| it.link.works());
                    (!std::mem::replace(&mut guarded.has_carrier, works) && works).then_some(*address)
                };
                self.addresses.iter_mut().filter_map(has_returned).collect()
            }
        };
        returned.into_iter().for_each(|address| self.plan_repeats(address));
    }

    fn plan_burst(&mut self, address: IpAddr) {
        self.plan(address, Announcement::First, &[Duration::ZERO]);
        self.plan(address, Announcement::Burst, &BURST_MS.map(Duration::from_millis));
    }

    fn plan_repeats(&mut self, address: IpAddr) {
        self.plan(address, Announcement::Repeat, &REPEATS_S.map(Duration::from_secs));
    }

    fn plan(&mut self, address: IpAddr, kind: Announcement, delays: &[Duration]) {
        let now = Instant::now();
        self.announcements.retain(|(_, of, its)| (*of, *its) != (address, kind));
        self.announcements.extend(delays.iter().map(|delay| (now + *delay, address, kind)));
    }

    fn take_sighting(&mut self, Sighting { address, hardware, is_answer }: Sighting) {
        let is_exposed = |it: &mut Suspect| is_answer && it.hardware == hardware && it.control == Some(address);
        if self.addresses.values_mut().filter_map(|it| it.suspect.take_if(is_exposed)).count() > 0 {
            self.proxies.extend((self.proxies.len() < PROXIES_MAX).then_some(hardware));
        }
        let Some(guarded) = self.addresses.get_mut(&address).filter(|_| !self.proxies.contains(&hardware)) else {
            return;
        };
        let order = &guarded.order;
        let is_stranger = !order.ignores_strangers && !order.nodes.contains(&hardware);
        let is_known = guarded.suspect.as_ref().is_some_and(|it| it.hardware == hardware);
        if !(is_stranger || order.has_rival) || (!is_known && LinkTable::read().is_ok_and(|it| is_own(hardware, &it))) {
            return;
        }
        let now = Instant::now();
        let kind = if is_stranger { Announcement::AgainstStranger } else { Announcement::AgainstRival };
        // A defense beyond the limit is postponed, so that this node has the last word.
        if !self.announcements.iter().any(|(_, of, its)| (*of, *its) == (address, kind)) {
            let limit = if is_stranger { &mut guarded.against_strangers } else { &mut guarded.against_rivals };
            self.announcements.insert((limit.reserve(now), address, kind));
        }
        match &mut guarded.suspect {
            Some(suspect) => suspect.has_answered |= is_answer && is_known,
            None if is_stranger => {
                guarded.suspect = Some(Suspect { hardware, control: None, has_answered: false, answers: 0, misses: 0 });
                guarded.check_at = now;
            }
            None => {}
        }
        if !is_stranger {
            self.plan_repeats(address);
        }
    }

    /// Sends the announcement or the check that is due first.
    async fn send_next(&mut self) {
        let now = Instant::now();
        let due = self.announcements.iter().take_while(|(at, ..)| *at <= now).min_by_key(|(.., kind)| *kind);
        let sent = if let Some(next @ (_, address, kind)) = due.copied() {
            self.announcements.remove(&next);
            if kind == Announcement::Repeat && self.addresses.get(&address).is_none_or(|it| it.order.is_quiet) {
                return;
            }
            self.station.turn().await;
            let linked = held(address, &LinkTable::read().unwrap_or_default());
            linked.map_or(Ok(()), |linked| self.station.announce(&linked))
        } else if let Some((&address, _)) = self.addresses.iter().find(|(_, it)| it.check_at <= now) {
            self.check(address).await
        } else {
            Ok(())
        };
        if let Err(error) = sent {
            tracing::debug!("cannot announce or check a floating address: {error}");
        }
    }

    /// Asks who else has the address. A stranger that only answers its own clients would never be heard otherwise.
    async fn check(&mut self, address: IpAddr) -> std::io::Result<()> {
        let table = LinkTable::read().unwrap_or_default();
        let linked = held(address, &table);
        let is_control = |own: &IpAddr| own.is_ipv4() == address.is_ipv4() && !self.addresses.contains_key(own);
        let on_link = table.addresses.iter().filter(|own| linked.as_ref().is_some_and(|it| it.link.index == own.index));
        let control = on_link.map(|own| own.address).find(is_control);
        let count = u32::try_from(self.addresses.len()).unwrap_or(u32::MAX);
        let pause = CHECK_PAUSE_MIN.max(CHECK_PAUSE.saturating_mul(count));
        let Some(guarded) = self.addresses.get_mut(&address) else { return Ok(()) };
        guarded.suspect.take_if(|suspect| suspect.ends_check(control));
        guarded.check_at = Instant::now() + if guarded.suspect.is_some() { SUSPECT_PAUSE } else { pause };
        let Some(linked) = linked.filter(|it| it.link.works() && !guarded.order.ignores_strangers) else {
            return Ok(());
        };
        for asked in [Some(address), control.filter(|_| guarded.suspect.is_some())].into_iter().flatten() {
            self.station.routine_turn().await;
            self.station.request(&linked.beside(asked)).await?;
        }
        Ok(())
    }

    fn strangers(&self) -> Vec<(IpAddr, HardwareAddress)> {
        let suspects = self.addresses.iter().filter_map(|(address, it)| Some((*address, it.suspect.as_ref()?)));
        suspects
            .filter(|(_, it)| it.answers >= ANSWERS_OF_STRANGER)
            .map(|(address, it)| (address, it.hardware))
            .collect()
    }

    fn alarm(&self, (address, hardware): (IpAddr, HardwareAddress)) -> Option<Alarm> {
        let service = &self.addresses.get(&address)?.service;
        let mac = hardware.0.map(|byte| format!("{byte:02x}")).join(":");
        let cause = sentence!(
            "Another machine, with the MAC address {mac}, also answers for the address {address} of {name}, which \
             runs on {node}",
            mac,
            address = address.to_string(),
            name = service.bare(),
            node = self.node.as_ref()?
        );
        let remedy = sentence!(
            "Find that machine by its MAC address, and remove the address from it. If it uses DHCP, exclude the \
             address from the pool"
        );
        Some(Alarm {
            service: Some(service.clone()),
            ..Alarm::new(AlarmKind::Stranger, cause, remedy, self.clock.now())
        })
    }
}

impl Suspect {
    /// Counts the answer to the last check. Returns whether the machine is gone.
    fn ends_check(&mut self, control: Option<IpAddr>) -> bool {
        self.control = control;
        if std::mem::take(&mut self.has_answered) {
            self.answers = self.answers.saturating_add(1);
            self.misses = 0;
        } else {
            self.misses += 1;
        }
        self.misses >= MISSES_OF_STRANGER
    }
}

/// The Ethernet link on which this node has the address.
fn held(address: IpAddr, table: &LinkTable) -> Option<LinkedAddress> {
    let link =
        table.with(|own| own.address == address).into_iter().find(|it| it.is_ethernet() && it.has_neighbours())?;
    Some(LinkedAddress { address, own: HardwareAddress(link.hardware?), link })
}

//! Puts back a floating IP address that another program, usually a network manager, has removed. It returns to its link
//! exactly as the kernel had it, whichever agent has set it. The driver decides whether the node may have it.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use machine::netlink::{self, Link, OwnAddress, SavedAddress};
use model::sentence;
use model::sentence::Sentence;

use super::stop_marks;

/// One `netplan apply` can remove an address several times.
const REPEATS_MAX: usize = 10;
const REPEATS_WITHIN: Duration = Duration::from_secs(60);
/// How long a recovery waits while a network manager sets the node's own address again.
const OWN_ADDRESS_WAIT: Duration = Duration::from_secs(5);

/// Since when an address is missing, and why it was not put back.
#[derive(Debug, Clone)]
pub(crate) struct Absence {
    pub(crate) since: Instant,
    /// `None` while the address waits for the node's own address.
    pub(crate) failure: Option<Sentence>,
}

/// An address that has started on this node.
#[derive(Debug)]
pub(crate) struct WatchedAddress {
    saved: SavedAddress,
    /// A network manager can create a link again, with another index.
    pub(crate) link: String,
    /// The other addresses of that link.
    beside: Vec<IpAddr>,
    /// Other links that have the same address, such as `lo` on a real server.
    elsewhere: Vec<u32>,
    /// When it was put back, the latest time last.
    restored: VecDeque<Instant>,
    has_given_up: bool,
    pub(crate) absence: Option<Absence>,
}

impl WatchedAddress {
    /// `None`: the node does not have the address. `earlier` passes its count on, so that a recovery starts no new fight.
    pub(crate) fn read(address: IpAddr, earlier: Option<Self>) -> io::Result<Option<Self>> {
        stop_marks::prepare()?;
        let all = netlink::saved_addresses()?;
        let links = netlink::links()?;
        let places = all.iter().filter(|it| it.own.address == address);
        let linked = places.clone().filter_map(|it| Some((it, links.iter().find(|link| link.index == it.own.index)?)));
        let Some((saved, link)) = linked.max_by_key(|(_, link)| link.has_neighbours()) else { return Ok(None) };
        Ok(Some(Self {
            saved: saved.clone(),
            link: link.name.clone(),
            beside: all.iter().filter(|it| it.own.index == link.index).map(|it| it.own.address).collect(),
            elsewhere: places.map(|it| it.own.index).filter(|index| *index != link.index).collect(),
            restored: earlier.map(|it| it.restored).unwrap_or_default(),
            has_given_up: false,
            absence: None,
        }))
    }

    pub(crate) fn is_stopped(&self) -> bool {
        stop_marks::is_marked(self.saved.own.address)
    }

    /// Also ends its absence if it is there.
    pub(crate) fn find_in(&mut self, present: &[OwnAddress]) -> bool {
        let is_it = |own: &OwnAddress| own.address == self.saved.own.address && !self.elsewhere.contains(&own.index);
        let is_present = present.iter().any(is_it);
        if is_present {
            self.absence = None;
            self.has_given_up = false;
        }
        is_present
    }

    pub(crate) fn was_restored_after(&self, time: Instant) -> bool {
        self.restored.back().is_some_and(|at| *at >= time)
    }

    /// The end of its wait for the node's own address.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.absence.as_ref().filter(|it| it.failure.is_none()).map(|it| it.since + OWN_ADDRESS_WAIT)
    }

    /// Puts the missing address back, and returns its link. Otherwise `absence` has the reason.
    pub(crate) fn restore(&mut self, present: &[OwnAddress], floating: &BTreeSet<IpAddr>) -> Option<Link> {
        let now = Instant::now();
        self.restored.retain(|at| now.duration_since(*at) < REPEATS_WITHIN);
        self.has_given_up |= self.restored.len() >= REPEATS_MAX;
        let found = netlink::links().unwrap_or_default().into_iter().find(|it| it.name == self.link && it.is_up());
        let link = &self.link;
        let failure = match found {
            _ if self.has_given_up => Some(sentence!(
                "another program has removed the IP address more than {count} times in a minute",
                count = REPEATS_MAX
            )),
            None => Some(sentence!("the interface {link} is down", link)),
            Some(found) if !self.has_own_address(&found, present, floating) => {
                let is_late = !found.works() || (self.absence.is_some() && self.due() <= Some(now));
                is_late.then(|| sentence!("the node's own IP address is also missing from the interface {link}", link))
            }
            Some(found) => match self.saved.restore(found.index) {
                Ok(()) => {
                    self.restored.push_back(now);
                    self.absence = None;
                    return Some(found);
                }
                Err(error) => Some(sentence!("the kernel rejects the IP address: {error}", error = error.to_string())),
            },
        };
        self.note_absence(failure);
        None
    }

    /// When a network manager sets the node's own IPv4 address again, the floating one takes its place as the primary
    /// address, and becomes the source of the node's connections. Setting it anew puts it last. Returns whether it did.
    pub(crate) fn demote(&mut self, present: &[OwnAddress], floating: &BTreeSet<IpAddr>) -> io::Result<bool> {
        let Some(current) = present.iter().find(|it| it.address == self.saved.own.address) else { return Ok(false) };
        let own = Vec::from_iter(present.iter().filter(|it| !floating.contains(&it.address)).cloned());
        let now = Instant::now();
        self.restored.retain(|at| now.duration_since(*at) < REPEATS_WITHIN);
        let is_promoted = self.saved.own.is_secondary && current.has_secondaries(&own);
        // The other half of the repeats is left for removals.
        if !is_promoted || self.restored.len() >= REPEATS_MAX / 2 || !promotes_secondaries(&self.link) {
            return Ok(false);
        }
        netlink::remove(current)?;
        self.restored.push_back(now);
        self.saved.restore(current.index).map(|()| true)
    }

    pub(crate) fn note_absence(&mut self, failure: Option<Sentence>) {
        let since = self.absence.as_ref().map_or_else(Instant::now, |it| it.since);
        self.absence = Some(Absence { since, failure });
    }

    /// The floating address must not be the first one on a link that is being configured. It would become the primary
    /// address of its subnet, and NetworkManager would treat the link as configured by somebody else.
    fn has_own_address(&self, link: &Link, present: &[OwnAddress], floating: &BTreeSet<IpAddr>) -> bool {
        let is_link_local = |address: &IpAddr| matches!(address, IpAddr::V6(it) if it.is_unicast_link_local());
        let is_own = |address: &IpAddr| !floating.contains(address) && !is_link_local(address);
        let is_near = |address: &IpAddr| self.saved.own.is_in_subnet(*address);
        let before = Vec::from_iter(self.beside.iter().copied().filter(is_own));
        let needs_subnet = before.iter().any(is_near);
        let mut current = present.iter().filter(|it| it.index == link.index).map(|it| it.address).filter(is_own);
        before.is_empty() || current.any(|address| !needs_subnet || is_near(&address))
    }
}

/// Otherwise the kernel removes the secondary addresses together with the primary one.
fn promotes_secondaries(link: &str) -> bool {
    let setting = |name: &str| std::fs::read_to_string(format!("/proc/sys/net/ipv4/conf/{name}/promote_secondaries"));
    ["all", link].into_iter().any(|name| setting(name).is_ok_and(|value| value.trim() == "1"))
}

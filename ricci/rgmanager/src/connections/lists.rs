//! The lists of connections that a member keeps, and the reports with which the members keep them equal. No I/O.
//!
//! A member reports its *live* connections, and also the *stale* ones that it knows of: those of an address that it has
//! given up, and those of a member that has left. The owner that serves the address wakes all but its own live ones.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use model::ids::NodeId;
use serde::{Deserialize, Serialize};

/// Further connections of an address are not woken.
const CONNECTIONS_MAX: usize = 65_536;
/// Far more than the addresses of any cluster. Any process of root can send to the group.
const LISTS_MAX: usize = 16_384;

/// One connection of an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Client {
    /// The port at the floating address.
    pub(super) port: u16,
    pub(super) peer: SocketAddr,
}

pub(super) type Clients = BTreeSet<Client>;

/// For each port and client machine, the ports of that machine. A pool's connection then takes six bytes.
type Grouped = Vec<(u16, IpAddr, Vec<u16>)>;

fn group(sorted: impl IntoIterator<Item = Client>) -> Grouped {
    let mut groups = Grouped::new();
    for Client { port, peer } in sorted {
        match groups.last_mut().filter(|(known, machine, _)| (*known, *machine) == (port, peer.ip())) {
            Some((.., ports)) => ports.push(peer.port()),
            None => groups.push((port, peer.ip(), vec![peer.port()])),
        }
    }
    groups
}

fn ungroup(groups: Grouped) -> impl Iterator<Item = Client> {
    groups.into_iter().flat_map(|(port, ip, all)| all.into_iter().map(move |it| Client { port, peer: (ip, it).into() }))
}

/// A message of the group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Report {
    /// The sender's list for the address begins anew. `hardware`: that of the link on which it has the address.
    Begun {
        address: IpAddr,
        hardware: Option<[u8; 6]>,
    },
    Changed {
        address: IpAddr,
        opened: Grouped,
        closed: Grouped,
    },
    /// The sender serves the address, and has woken the clients in the lists of all other members.
    Woken {
        address: IpAddr,
    },
}

#[derive(Debug, Default)]
struct OwnList {
    live: Clients,
    stale: Clients,
    /// As the other members have it; `None`: they have nothing of it.
    reported: Option<Clients>,
    /// May differ from `reported`.
    touched: Clients,
    hardware: Option<[u8; 6]>,
}

impl OwnList {
    fn add_stale(&mut self, clients: Clients) {
        for client in clients.into_iter().take(CONNECTIONS_MAX.saturating_sub(self.stale.len())) {
            self.stale.insert(client);
            self.touched.insert(client);
        }
    }

    fn take_stale(&mut self) -> Clients {
        self.touched.extend(&self.stale);
        std::mem::take(&mut self.stale)
    }

    fn report_anew(&mut self) {
        self.reported = None;
        self.touched = &self.live | &self.stale;
    }
}

#[derive(Debug, Default)]
pub(super) struct Lists {
    own: BTreeMap<IpAddr, OwnList>,
    others: BTreeMap<(IpAddr, NodeId), Clients>,
}

// This node's own connections.
impl Lists {
    pub(super) fn note_link(&mut self, address: IpAddr, hardware: Option<[u8; 6]>) {
        let list = self.own.entry(address).or_default();
        if std::mem::replace(&mut list.hardware, hardware) != hardware {
            list.report_anew();
        }
    }

    pub(super) fn note(&mut self, address: IpAddr, client: Client, is_open: bool) {
        let list = self.own.entry(address).or_default();
        let has_changed = match is_open {
            true => list.live.len() < CONNECTIONS_MAX && list.live.insert(client),
            false => list.live.remove(&client),
        };
        if has_changed {
            list.touched.insert(client);
        }
    }

    pub(super) fn replace_live(&mut self, address: IpAddr, clients: Clients) {
        let list = self.own.entry(address).or_default();
        let clients = clients.into_iter().take(CONNECTIONS_MAX).collect();
        list.touched.extend(list.live.symmetric_difference(&clients));
        list.live = clients;
    }

    pub(super) fn has_live(&self, address: IpAddr) -> bool {
        self.own.get(&address).is_some_and(|list| !list.live.is_empty())
    }

    /// This node no longer has the address.
    pub(super) fn give_up(&mut self, address: IpAddr) {
        let list = self.own.entry(address).or_default();
        let live = std::mem::take(&mut list.live);
        list.touched.extend(&live);
        list.add_stale(live);
    }

    /// A member has joined, and knows nothing.
    pub(super) fn report_anew(&mut self) {
        self.own.values_mut().for_each(OwnList::report_anew);
    }

    pub(super) fn has_news(&self) -> bool {
        self.own.values().any(|list| list.reported.is_none() || !list.touched.is_empty())
    }

    /// The next reports, with at most `budget` connections in all. The addresses share it.
    pub(super) fn take_news(&mut self, budget: usize) -> Vec<Report> {
        let share = budget.div_ceil(self.own.values().filter(|list| !list.touched.is_empty()).count().max(1));
        let mut reports = Vec::new();
        for (&address, list) in &mut self.own {
            if list.reported.is_none() {
                reports.push(Report::Begun { address, hardware: list.hardware });
            }
            let reported = list.reported.get_or_insert_default();
            let mut opened = Vec::new();
            let mut closed = Vec::new();
            while opened.len() + closed.len() < share
                && let Some(client) = list.touched.pop_first()
            {
                if list.live.contains(&client) || list.stale.contains(&client) {
                    opened.extend(reported.insert(client).then_some(client));
                } else {
                    closed.extend(reported.take(&client));
                }
            }
            if !opened.is_empty() || !closed.is_empty() {
                reports.push(Report::Changed { address, opened: group(opened), closed: group(closed) });
            }
        }
        reports
    }
}

// The connections of other members.
impl Lists {
    pub(super) fn take_report(&mut self, from: NodeId, report: Report) {
        match report {
            Report::Begun { address, .. } if self.others.len() < LISTS_MAX => {
                self.others.insert((address, from), Clients::new());
            }
            Report::Begun { .. } => {}
            Report::Changed { address, opened, closed } => {
                let Some(list) = self.others.get_mut(&(address, from)) else { return };
                for client in ungroup(closed) {
                    list.remove(&client);
                }
                list.extend(ungroup(opened).take((2 * CONNECTIONS_MAX).saturating_sub(list.len())));
            }
            Report::Woken { address } => self.own.get_mut(&address).map(OwnList::take_stale).map_or((), drop),
        }
    }

    /// Takes over the lists of members that have left. The next owner may not have joined yet.
    pub(super) fn adopt(&mut self, has_left: impl Fn(NodeId) -> bool) {
        for ((address, _), clients) in self.others.extract_if(.., |(_, node), _| has_left(*node)) {
            if !clients.is_empty() {
                self.own.entry(address).or_default().add_stale(clients);
            }
        }
    }

    /// For the owner that serves the address: the connections that no longer exist anywhere. Each is returned once.
    pub(super) fn take_dead(&mut self, address: IpAddr) -> Clients {
        let own = self.own.entry(address).or_default();
        let mut dead = own.take_stale();
        for (_, clients) in self.others.range_mut((address, NodeId(0))..=(address, NodeId(u32::MAX))) {
            dead.append(clients);
        }
        dead.retain(|client| !own.live.contains(client));
        dead
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDRESS: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 80));

    fn client(number: u16) -> Client {
        Client { port: 5432, peer: ([10, 0, 1, u8::try_from(number % 3).unwrap()], number).into() }
    }

    /// Delivers everything that a member has to report.
    fn deliver(from: (u32, &mut Lists), to: &mut [&mut Lists]) {
        while from.1.has_news() {
            for report in from.1.take_news(100) {
                let report: Report = serde_json::from_slice(&serde_json::to_vec(&report).unwrap()).unwrap();
                to.iter_mut().for_each(|other| other.take_report(NodeId(from.0), report.clone()));
            }
        }
    }

    #[test]
    fn next_owner_wakes_the_connections_that_were_open_but_not_its_own() {
        let (mut owner, mut next) = (Lists::default(), Lists::default());
        (0..1000).for_each(|number| owner.note(ADDRESS, client(number), true));
        deliver((1, &mut owner), &mut [&mut next]);
        (0..400).for_each(|number| owner.note(ADDRESS, client(number), false));
        deliver((1, &mut owner), &mut [&mut next]);
        next.adopt(|node| node == NodeId(1));
        next.note(ADDRESS, client(999), true);
        assert_eq!(next.take_dead(ADDRESS), (400..999).map(client).collect());
        assert_eq!(next.take_dead(ADDRESS), Clients::new());
    }

    #[test]
    fn short_connection_is_not_reported() {
        let mut owner = Lists::default();
        owner.note_link(ADDRESS, None);
        owner.take_news(100);
        owner.note(ADDRESS, client(1), true);
        owner.note(ADDRESS, client(1), false);
        assert_eq!(owner.take_news(100), []);
    }

    #[test]
    fn owner_that_returns_from_a_reboot_learns_its_former_connections() {
        let (mut owner, mut other, mut rebooted) = (Lists::default(), Lists::default(), Lists::default());
        owner.note(ADDRESS, client(7), true);
        deliver((1, &mut owner), &mut [&mut other]);
        other.adopt(|_| true);
        other.report_anew();
        deliver((2, &mut other), &mut [&mut rebooted]);
        assert_eq!(rebooted.take_dead(ADDRESS), [client(7)].into());
        other.take_report(NodeId(1), Report::Woken { address: ADDRESS });
        assert_eq!(other.take_dead(ADDRESS), Clients::new());
    }

    #[test]
    fn list_and_reports_are_capped() {
        let mut owner = Lists::default();
        for port in 0..2 {
            (0..=u16::MAX).for_each(|number| owner.note(ADDRESS, Client { port, ..client(number) }, true));
        }
        assert_eq!(owner.own[&ADDRESS].live.len(), CONNECTIONS_MAX);
        let Some(Report::Changed { opened, .. }) = owner.take_news(100).pop() else { panic!("a report of changes") };
        assert_eq!(ungroup(opened).count(), 100);
    }
}

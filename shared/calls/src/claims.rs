//! What procedures may take away from a cluster, and the leases with which each ricci keeps them apart. A lease lives
//! only in memory and ends unless its holder renews it. Only procedures ask for one: no other call is refused for it.

use model::ids::{NodeName, Time};
use model::sentence::Text;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A lease that is not renewed ends after this time.
pub const LEASE_MS: u64 = 30_000;
/// The maximum number of procedures that run or wait.
const LEASES_MAX: usize = 100;

/// What a procedure may take away.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum Claim {
    Nothing,
    /// Disks, addresses and names that are free in the configuration.
    Configuration,
    Node(NodeName),
    /// Anything: its votes, its manager, or a service on every node.
    Cluster,
}

/// The claim of one procedure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Lease {
    /// The ID of the task.
    pub holder: String,
    /// What the procedure does.
    pub title: Text,
    /// Who started it, and with which program.
    pub origin: String,
    pub claim: Claim,
    /// The nodes on which it has steps left.
    pub needs: Vec<NodeName>,
    /// Its place in line: the earliest comes first.
    pub since: Time,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum LeaseAction {
    /// Change nothing.
    Ask,
    /// Stand in line.
    Wait,
    /// Hold the lease, unless a conflicting one is held or earlier in line.
    Take,
    /// Hold the lease, unless a conflicting one is held. It also restores the lease on a node that has restarted.
    Renew,
    End,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LeaseRequest {
    pub action: LeaseAction,
    pub lease: Lease,
}

impl Lease {
    /// Whether the two procedures must not run at the same time.
    pub fn conflicts_with(&self, other: &Self) -> bool {
        match (&self.claim, &other.claim) {
            (Claim::Nothing, _) | (_, Claim::Nothing) => false,
            (Claim::Node(node), Claim::Configuration) => other.needs.contains(node),
            (Claim::Configuration, Claim::Node(node)) => self.needs.contains(node),
            _ => true,
        }
    }
}

#[derive(Debug, Clone)]
struct Entry {
    lease: Lease,
    is_held: bool,
    ends_ms: u64,
}

/// The leases that one node knows.
#[derive(Debug, Clone, Default)]
pub struct Leases(Vec<Entry>);

impl Leases {
    /// Returns the leases that the sender must wait for, held ones first; `None` if the line is full. `now_ms`: of a
    /// monotonic clock.
    pub fn handle(&mut self, LeaseRequest { action, lease }: &LeaseRequest, now_ms: u64) -> Option<Vec<Lease>> {
        let is_own = |entry: &Entry| entry.lease.holder == lease.holder;
        self.0.retain(|entry| entry.ends_ms > now_ms && (*action == LeaseAction::Ask || !is_own(entry)));
        self.0.sort_by_key(|entry| (!entry.is_held, entry.lease.since));
        let is_earlier = |other: &Lease| (other.since, &other.holder) < (lease.since, &lease.holder);
        let is_ahead = |entry: &&Entry| entry.is_held || (*action != LeaseAction::Renew && is_earlier(&entry.lease));
        let conflicting = self.0.iter().filter(|entry| !is_own(entry) && entry.lease.conflicts_with(lease));
        let ahead: Vec<Lease> = conflicting.filter(is_ahead).map(|entry| entry.lease.clone()).collect();
        if !matches!(action, LeaseAction::Ask | LeaseAction::End) {
            if self.0.len() >= LEASES_MAX {
                return None;
            }
            let is_held = *action != LeaseAction::Wait && ahead.is_empty();
            self.0.push(Entry { lease: lease.clone(), is_held, ends_ms: now_ms + LEASE_MS });
        }
        Some(ahead)
    }
}

#[cfg(test)]
mod tests {
    use super::LeaseAction::{Ask, End, Renew, Take, Wait};
    use super::*;

    fn lease(holder: &str, claim: Claim, since: u64) -> Lease {
        let (holder, needs) = (holder.to_owned(), vec!["n1".into()]);
        Lease { holder, title: Text::default(), origin: String::new(), claim, needs, since: Time(since) }
    }

    fn ahead(leases: &mut Leases, action: LeaseAction, (holder, since): (&str, u64), now_ms: u64) -> Vec<String> {
        let request = LeaseRequest { action, lease: lease(holder, Claim::Cluster, since) };
        leases.handle(&request, now_ms).unwrap().into_iter().map(|lease| lease.holder).collect()
    }

    #[test]
    fn claims_conflict_only_if_one_takes_what_the_other_needs() {
        let node = |name: &str| Claim::Node(name.into());
        for (one, other, expected) in [
            (Claim::Nothing, Claim::Cluster, false),
            (Claim::Configuration, Claim::Configuration, true),
            (Claim::Configuration, node("n1"), true),
            (Claim::Configuration, node("n2"), false),
            (node("n1"), node("n2"), true),
            (Claim::Cluster, Claim::Configuration, true),
            (Claim::Cluster, node("n2"), true),
        ] {
            let (one, other) = (lease("a", one, 0), lease("b", other, 0));
            assert_eq!((one.conflicts_with(&other), other.conflicts_with(&one)), (expected, expected), "{one:?}");
        }
    }

    #[test]
    fn leases_are_granted_in_order_and_end_without_renewal() {
        let (leases, [a, b, c]) = (&mut Leases::default(), [("a", 5), ("b", 1), ("c", 2)]);
        assert!(ahead(leases, Take, a, 0).is_empty());
        assert_eq!(ahead(leases, Wait, b, 0), ["a"]);
        assert_eq!(ahead(leases, Take, c, 0), ["a", "b"]);
        assert!(ahead(leases, Renew, a, 10).is_empty());
        assert_eq!(ahead(leases, Renew, b, 20), ["a"]);
        assert_eq!(ahead(leases, Take, c, LEASE_MS + 10), ["b"]);
        ahead(leases, End, b, LEASE_MS + 10);
        assert!(ahead(leases, Take, c, LEASE_MS + 10).is_empty());
        assert_eq!(ahead(leases, Ask, b, LEASE_MS + 10), ["c"]);
        assert!(ahead(leases, Ask, c, LEASE_MS + 10).is_empty());
        assert_eq!(ahead(leases, Ask, a, LEASE_MS + 10), ["c"]);
    }
}

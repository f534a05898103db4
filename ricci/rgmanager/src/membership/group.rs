//! Which process in the group is the rgmanager of its node, and which of its messages are valid.
//!
//! Used by the driver for all events of the group. Any root process can join the group and send messages: the engine
//! gets only one process per node, and only valid messages. Others are ignored and logged once per burst.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use engine::{GroupMember, LeftReason, Message};
use model::ids::NodeId;

use node::corosync;

/// Invalid messages at shorter intervals belong to the same burst.
const BURST_PAUSE: Duration = Duration::from_secs(10);

/// Members, as reported to the engine.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MembershipChange {
    pub(crate) members: Vec<GroupMember>,
    pub(crate) left: Vec<(GroupMember, LeftReason)>,
    pub(crate) joined: Vec<GroupMember>,
}

/// The current state of the group.
#[derive(Debug)]
pub(crate) struct Group {
    /// This process.
    own: corosync::Member,
    /// The process on each node that is its rgmanager.
    speakers: BTreeMap<NodeId, u32>,
    bursts: BTreeMap<corosync::Member, Burst>,
}

#[derive(Debug)]
struct Burst {
    last: Instant,
    /// Messages ignored without a log entry since the start of the burst.
    silent: u64,
}

impl Group {
    /// A group that this process is not in yet.
    pub(crate) fn of(own: corosync::Member) -> Self {
        Self { own, speakers: BTreeMap::new(), bursts: BTreeMap::new() }
    }

    /// The processes in the group changed. If a node already has an rgmanager, further processes are ignored: if its
    /// rgmanager ends, the node is lost, even if other processes remain in the group.
    pub(crate) fn change(
        &mut self,
        members: &[corosync::Member],
        left: &[(corosync::Member, corosync::LeftReason)],
        joined: &[corosync::Member],
    ) -> MembershipChange {
        let is_speaker = |speakers: &BTreeMap<NodeId, u32>, member: &corosync::Member| {
            speakers.get(&member.node) == Some(&member.pid)
        };
        let gone: Vec<_> = left.iter().filter(|(member, _)| is_speaker(&self.speakers, member)).copied().collect();
        for (member, _) in left {
            self.bursts.remove(member);
            if is_speaker(&self.speakers, member) {
                self.speakers.remove(&member.node);
            }
        }
        if joined.contains(&self.own) {
            // Among processes that joined before this one, the real rgmanager can be identified only on the local node.
            for member in std::iter::once(&self.own).chain(members) {
                self.speakers.entry(member.node).or_insert(member.pid);
            }
        } else {
            for member in joined {
                self.speakers.entry(member.node).or_insert(member.pid);
            }
        }
        let speaks = |member: &&corosync::Member| is_speaker(&self.speakers, member);
        MembershipChange {
            members: members.iter().filter(speaks).map(group_member).collect(),
            left: gone.iter().map(|(member, reason)| (group_member(member), left_reason(*reason))).collect(),
            joined: joined.iter().filter(speaks).map(group_member).collect(),
        }
    }

    /// The decoded message, or else a text for the log; `None`: this burst was already logged.
    pub(crate) fn read(
        &mut self,
        now: Instant,
        from: corosync::Member,
        payload: &[u8],
    ) -> Result<Message, Option<String>> {
        let who = format!("process {} of node ID {}", from.pid, from.node);
        let what = match Message::decode(payload) {
            Ok(_) if self.speakers.get(&from.node) != Some(&from.pid) => {
                format!("{who} is not the rgmanager of that node; ignoring its messages")
            }
            Ok(message) => return Ok(message),
            Err(error) => format!("invalid message from {who} ({}); ignoring it", model::chain(&error)),
        };
        Err(self.tell(now, from, what))
    }

    fn tell(&mut self, now: Instant, from: corosync::Member, what: String) -> Option<String> {
        let before = match self.bursts.get_mut(&from) {
            Some(burst) if now.duration_since(burst.last) < BURST_PAUSE => {
                burst.last = now;
                burst.silent += 1;
                return None;
            }
            Some(burst) => burst.silent,
            None => 0,
        };
        self.bursts.insert(from, Burst { last: now, silent: 0 });
        let seconds = BURST_PAUSE.as_secs();
        let before = if before > 0 { format!("; {before} more messages were ignored before") } else { String::new() };
        Some(format!("{what}, and further ones for {seconds} s{before}; check that process"))
    }
}

fn group_member(member: &corosync::Member) -> GroupMember {
    GroupMember { node: member.node, pid: member.pid }
}

/// An unknown reason from a later release counts as the worst case: the node is lost.
fn left_reason(reason: corosync::LeftReason) -> LeftReason {
    match reason {
        corosync::LeftReason::Leave => LeftReason::Leave,
        corosync::LeftReason::ProcDown => LeftReason::ProcessDown,
        corosync::LeftReason::NodeDown | corosync::LeftReason::Other(_) => LeftReason::NodeDown,
    }
}

#[cfg(test)]
mod tests {
    use engine::Incarnation;

    use super::*;

    const OWN: u32 = 10;

    fn process(node: u32, pid: u32) -> corosync::Member {
        corosync::Member { node: NodeId(node), pid }
    }

    fn seen(node: u32, pid: u32) -> GroupMember {
        GroupMember { node: NodeId(node), pid }
    }

    /// This process has joined, and n2's rgmanager is there.
    fn group() -> Group {
        let mut group = Group::of(process(1, OWN));
        let change = group.change(&[process(2, 20), process(1, OWN)], &[], &[process(1, OWN)]);
        assert_eq!(change.members, [seen(2, 20), seen(1, OWN)]);
        group
    }

    #[test]
    fn second_process_on_a_node_is_ignored_and_does_not_mask_node_loss() {
        let mut group = group();
        let with = [process(2, 20), process(1, OWN), process(2, 99), process(1, 98)];
        let change = group.change(&with, &[], &[process(2, 99), process(1, 98)]);
        assert_eq!((change.members.len(), change.joined.len()), (2, 0));
        let lost = (process(2, 20), corosync::LeftReason::ProcDown);
        let change = group.change(&[process(1, OWN), process(2, 99), process(1, 98)], &[lost], &[]);
        assert_eq!(change.left, [(seen(2, 20), LeftReason::ProcessDown)]);
        assert_eq!(change.members, [seen(1, OWN)]);
        let change = group.change(&[process(1, OWN), process(2, 99), process(2, 21)], &[], &[process(2, 21)]);
        assert_eq!((change.members, change.joined), (vec![seen(1, OWN), seen(2, 21)], vec![seen(2, 21)]));
    }

    #[test]
    fn successor_that_joins_as_its_predecessor_leaves_is_recognized() {
        let mut group = group();
        let lost = (process(2, 20), corosync::LeftReason::Leave);
        let change = group.change(&[process(1, OWN), process(2, 21)], &[lost], &[process(2, 21)]);
        assert_eq!((change.left.len(), change.joined), (1, vec![seen(2, 21)]));
    }

    #[test]
    fn own_process_is_the_rgmanager_of_the_local_node() {
        let mut group = Group::of(process(1, OWN));
        let change = group.change(&[process(1, 5), process(1, OWN)], &[], &[process(1, OWN)]);
        assert_eq!(change.members, [seen(1, OWN)]);
    }

    #[test]
    fn invalid_and_foreign_messages_are_logged_once_per_burst() {
        let (mut group, now) = (group(), Instant::now());
        let message = Message::Goodbye { incarnation: Incarnation(1) };
        assert_eq!(group.read(now, process(2, 20), &message.encode()), Ok(message.clone()));
        let told = group.read(now, process(2, 20), b"\x01{").unwrap_err().unwrap();
        assert!(told.starts_with("invalid message from process 20 of node ID 2 (cannot decode it: "), "{told}");
        assert_eq!(group.read(now, process(2, 20), b"x"), Err(None));
        assert_eq!(group.read(now + BURST_PAUSE / 2, process(2, 20), b""), Err(None));
        let told = group.read(now, process(1, 98), &message.encode()).unwrap_err().unwrap();
        assert!(told.starts_with("process 98 of node ID 1 is not the rgmanager of that node"), "{told}");
        let told = group.read(now + BURST_PAUSE * 2, process(2, 20), b"x").unwrap_err().unwrap();
        assert!(told.contains("; 2 more messages were ignored before"), "{told}");
    }
}

//! Carries alarms between members, in a corosync group of their own.
//!
//! A member sends all its alarms when they change and when another member joins. They end when it leaves the group.

use std::collections::BTreeMap;

use model::status::Alarm;
use node::corosync::Member;
use tokio::sync::{mpsc, watch};

use super::AlarmReport;
use crate::membership::side_group::{self, GroupEvent, GroupSender};

const GROUP: &str = "rgmanager-alarms";
/// Maximum alarms of one node. More would tell an operator nothing new.
pub(super) const ALARMS_MAX: usize = 50;

/// Runs until the driver ends.
pub(super) async fn run(own: watch::Receiver<Vec<Alarm>>, reports: mpsc::Sender<AlarmReport>) {
    let (sender, events) = mpsc::channel(1);
    tokio::select! {
        () = side_group::stay_in(GROUP, sender, std::convert::identity) => {}
        _ = exchange(events, own, reports) => {}
    }
}

async fn exchange(
    mut events: mpsc::Receiver<GroupEvent<Vec<Alarm>>>,
    mut own: watch::Receiver<Vec<Alarm>>,
    reports: mpsc::Sender<AlarmReport>,
) -> Option<()> {
    let mut group = GroupSender::default();
    let mut others: BTreeMap<Member, Vec<Alarm>> = BTreeMap::new();
    loop {
        let event = tokio::select! {
            event = events.recv() => event?,
            changed = own.changed() => {
                changed.ok()?;
                group.send(&*own.borrow_and_update());
                continue;
            }
        };
        let before = others.clone();
        match event {
            GroupEvent::Joined(sender) => group = sender,
            GroupEvent::Members { left, has_newcomers, .. } => {
                others.retain(|member, _| !left.contains(member));
                if has_newcomers && !own.borrow().is_empty() {
                    group.send(&*own.borrow());
                }
            }
            GroupEvent::Message { is_own: true, .. } => {}
            GroupEvent::Message { from, message: mut alarms, .. } => {
                alarms.truncate(ALARMS_MAX);
                others.insert(from, alarms);
            }
            GroupEvent::Unreadable { from } => others.retain(|member, _| *member != from),
            GroupEvent::Lost => {
                group = GroupSender::default();
                others.clear();
            }
        }
        if others != before {
            let by_node = others.iter().map(|(member, alarms)| (member.node, alarms.clone()));
            reports.send(AlarmReport::Members(by_node.collect())).await.ok()?;
        }
    }
}

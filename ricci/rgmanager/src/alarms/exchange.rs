//! Carries alarms between members, in a corosync group of their own that earlier releases do not join.
//!
//! A member sends all its alarms when they change and when another member joins. They end when it leaves the group.

use std::collections::BTreeMap;
use std::time::Duration;

use model::status::Alarm;
use node::corosync::{Corosync, Event, Handle, Member};
use tokio::sync::{mpsc, watch};

use super::AlarmReport;

const GROUP: &str = "rgmanager-alarms";
/// Maximum alarms of one node. More would tell an operator nothing new.
pub(super) const ALARMS_MAX: usize = 50;
/// Delay before joining again.
const RETRY: Duration = Duration::from_secs(1);

/// Runs until the driver ends.
pub(super) async fn run(mut own: watch::Receiver<Vec<Alarm>>, reports: mpsc::Sender<AlarmReport>) {
    loop {
        // The driver reports the loss of corosync.
        if let Ok(Ok((group, events))) = tokio::task::spawn_blocking(|| Corosync::spawn(GROUP)).await {
            serve(&group, events, &mut own, &reports).await;
        }
        if reports.send(AlarmReport::Members(BTreeMap::new())).await.is_err() {
            return;
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Returns when the connection has ended, or must be renewed to send the alarms.
async fn serve(
    group: &Handle,
    mut events: mpsc::Receiver<Event>,
    own: &mut watch::Receiver<Vec<Alarm>>,
    reports: &mpsc::Sender<AlarmReport>,
) -> Option<()> {
    let send = |alarms: &[Alarm]| group.multicast(serde_json::to_vec(alarms).ok()?).ok();
    let mut others: BTreeMap<Member, Vec<Alarm>> = BTreeMap::new();
    loop {
        let event = tokio::select! {
            event = events.recv() => event?,
            changed = own.changed() => {
                changed.ok()?;
                send(&own.borrow_and_update())?;
                continue;
            }
        };
        let before = others.clone();
        match event {
            Event::MembershipChanged { left, joined, .. } => {
                others.retain(|member, _| left.iter().all(|(gone, _)| gone != member));
                if !joined.is_empty() && !own.borrow().is_empty() {
                    send(&own.borrow())?;
                }
            }
            Event::Delivered { from, payload } if from.node != group.local().node => {
                // Any process of root can send to the group.
                let mut alarms: Vec<Alarm> = serde_json::from_slice(&payload).unwrap_or_default();
                alarms.truncate(ALARMS_MAX);
                others.insert(from, alarms);
            }
            _ => {}
        }
        if others != before {
            let by_node = others.iter().map(|(member, alarms)| (member.node, alarms.clone()));
            reports.send(AlarmReport::Members(by_node.collect())).await.ok()?;
        }
    }
}

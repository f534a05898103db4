//! A corosync group beside the engine's, for what members tell each other outside of the replicated state: alarms,
//! results of client checks, and evidence. Each has a group of its own, which releases without it do not join.
//!
//! Nothing is repeated here. After a failure the node joins again, and every member then sends all that it has.

use std::marker::PhantomData;
use std::time::Duration;

use node::corosync::{Corosync, Event, Handle, Member};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;

const RETRY: Duration = Duration::from_secs(1);

/// What happens in a group whose messages are `M`.
pub(crate) enum GroupEvent<M> {
    /// This node has joined, and can send.
    Joined(GroupSender<M>),
    /// `has_newcomers`: a member has joined, perhaps this node, so each member must send all that it has.
    Members { members: Vec<Member>, left: Vec<Member>, has_newcomers: bool },
    /// The messages of this node are delivered, too.
    Message { from: Member, is_own: bool, message: M },
    /// Later releases may send more kinds of messages, and any process of root can send to the group.
    Unreadable { from: Member },
    /// The connection has ended, and what other members have sent is no longer current.
    Lost,
}

/// Sends to a group. The default one has not joined, and sends nothing.
pub(crate) struct GroupSender<M> {
    handle: Option<Handle>,
    messages: PhantomData<fn(M)>,
}

impl<M> Default for GroupSender<M> {
    fn default() -> Self {
        Self { handle: None, messages: PhantomData }
    }
}

impl<M: Serialize> GroupSender<M> {
    /// Never blocks. If corosync does not accept the message, this node leaves the group, and joins again.
    pub(crate) fn send(&mut self, message: &M) {
        let Some(handle) = &self.handle else { return };
        let is_sent = serde_json::to_vec(message).is_ok_and(|bytes| handle.multicast(bytes).is_ok());
        if !is_sent {
            self.handle = None;
        }
    }
}

/// Stays in the group for as long as somebody receives its events. `wrap` gives them the type of the channel.
pub(crate) async fn stay_in<M: DeserializeOwned, T>(
    group: &'static str,
    events: mpsc::Sender<T>,
    wrap: fn(GroupEvent<M>) -> T,
) {
    while join_once(group, &events, wrap).await.is_ok() {
        tokio::time::sleep(RETRY).await;
    }
}

/// Returns when the connection has ended. The driver reports the loss of corosync.
async fn join_once<M: DeserializeOwned, T>(
    group: &'static str,
    events: &mpsc::Sender<T>,
    wrap: fn(GroupEvent<M>) -> T,
) -> Result<(), mpsc::error::SendError<T>> {
    if let Ok(Ok((handle, mut received))) = tokio::task::spawn_blocking(|| Corosync::spawn(group)).await {
        let local = handle.local();
        let sender = GroupSender { handle: Some(handle), messages: PhantomData };
        events.send(wrap(GroupEvent::Joined(sender))).await?;
        while let Some(event) = received.recv().await {
            if let Some(event) = translate(event, local) {
                events.send(wrap(event)).await?;
            }
        }
    }
    events.send(wrap(GroupEvent::Lost)).await
}

fn translate<M: DeserializeOwned>(event: Event, local: Member) -> Option<GroupEvent<M>> {
    match event {
        Event::MembershipChanged { members, left, joined } => {
            let left = left.into_iter().map(|(member, _)| member).collect();
            Some(GroupEvent::Members { members, left, has_newcomers: !joined.is_empty() })
        }
        Event::Delivered { from, payload } => Some(match serde_json::from_slice(&payload) {
            Ok(message) => GroupEvent::Message { from, is_own: from.node == local.node, message },
            Err(_) => GroupEvent::Unreadable { from },
        }),
        _ => None,
    }
}

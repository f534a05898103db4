//! Votes: how many each node has, how many are expected, how many make a quorum.
//!
//! This is the only service that corosync serves while it synchronizes a new membership, so it also reports that phase.

use std::cell::Cell;
use std::ffi::c_void;
use std::marker::PhantomData;
use std::os::fd::OwnedFd;

use model::ids::NodeId;

use super::{CallError, Connections, borrow_fd, check, raw};

static CONNECTIONS: Connections = Connections::new();

thread_local! {
    /// Set by the callbacks, which run only within `VoteQuorum::synchronization` on the same thread.
    static LATEST: Cell<Option<Synchronization>> = const { Cell::new(None) };
}

/// The phase in which corosync's services agree on their state after a new ring has formed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::corosync) enum Synchronization {
    Began,
    Ended,
}

/// One connection to corosync's votequorum service.
pub(in crate::corosync) struct VoteQuorum {
    handle: u64,
    not_send: PhantomData<*const ()>,
}

/// The votequorum data for one node and for the cluster, as our node sees it.
pub(in crate::corosync) struct VotesOfNode {
    pub(in crate::corosync) node: NodeId,
    pub(in crate::corosync) is_member: bool,
    pub(in crate::corosync) votes: u32,
    pub(in crate::corosync) votes_expected: u32,
    pub(in crate::corosync) votes_total: u32,
    pub(in crate::corosync) quorum: u32,
    pub(in crate::corosync) quorate: bool,
}

impl VoteQuorum {
    pub(in crate::corosync) fn open() -> Result<Self, CallError> {
        let mut handle = 0;
        let mut callbacks =
            raw::VotequorumCallbacks { quorum: on_quorum, expected_votes: None, node_list: on_node_list };
        // SAFETY: both pointers are valid for the call and the callbacks are copied by the library.
        let code = CONNECTIONS.change(|| unsafe { raw::votequorum_initialize(&raw mut handle, &raw mut callbacks) });
        check("votequorum_initialize", code)?;
        Ok(Self { handle, not_send: PhantomData })
    }

    /// Subscribes to the changes that [`VoteQuorum::synchronization`] reads.
    pub(in crate::corosync) fn track(&self) -> Result<(), CallError> {
        // SAFETY: the handle is open.
        check("votequorum_trackstart", unsafe {
            raw::votequorum_trackstart(self.handle, 0, raw::CS_TRACK_CHANGES_ONLY)
        })
    }

    /// A descriptor that is readable while [`VoteQuorum::synchronization`] has something to report.
    pub(in crate::corosync) fn changes(&self) -> Result<OwnedFd, CallError> {
        let mut fd = -1;
        // SAFETY: the handle is open and the target valid.
        check("votequorum_fd_get", unsafe { raw::votequorum_fd_get(self.handle, &raw mut fd) })?;
        // SAFETY: the library closes the descriptor only in `drop`.
        unsafe { borrow_fd(fd) }.try_clone_to_owned().map_err(|_| CallError::invalid("votequorum_fd_get"))
    }

    /// The last change since the previous call. Sends no request and does not wait.
    pub(in crate::corosync) fn synchronization(&self) -> Result<Option<Synchronization>, CallError> {
        // SAFETY: the handle is open; the callbacks touch only `LATEST`.
        match check("votequorum_dispatch", unsafe { raw::votequorum_dispatch(self.handle, raw::CS_DISPATCH_ALL) }) {
            Err(error) if !error.is_try_again() => Err(error),
            _ => Ok(LATEST.take()),
        }
    }

    /// Queries one node; node 0 means our own.
    pub(in crate::corosync) fn info(&self, node: NodeId) -> Result<VotesOfNode, CallError> {
        let mut info = raw::VotequorumInfo {
            node_id: 0,
            node_state: 0,
            node_votes: 0,
            node_expected_votes: 0,
            highest_expected: 0,
            total_votes: 0,
            quorum: 0,
            flags: 0,
            qdevice_votes: 0,
            qdevice_name: [0; raw::VOTEQUORUM_QDEVICE_MAX_NAME_LEN],
        };
        // SAFETY: the handle is open and the target valid.
        check("votequorum_getinfo", unsafe { raw::votequorum_getinfo(self.handle, node.0, &raw mut info) })?;
        Ok(VotesOfNode {
            node: NodeId(info.node_id),
            is_member: info.node_state == raw::VOTEQUORUM_NODESTATE_MEMBER,
            votes: info.node_votes,
            votes_expected: info.highest_expected,
            votes_total: info.total_votes,
            quorum: info.quorum,
            quorate: info.flags & raw::VOTEQUORUM_INFO_QUORATE != 0,
        })
    }
}

impl Drop for VoteQuorum {
    fn drop(&mut self) {
        // SAFETY: finalised exactly once.
        CONNECTIONS.change(|| unsafe { raw::votequorum_finalize(self.handle) });
    }
}

/// corosync sends the node list before it waits for a quorum device, and the quorum afterwards.
extern "C" fn on_node_list(_handle: u64, _context: u64, _ring: raw::VotequorumRingId, _len: u32, _nodes: *mut u32) {
    LATEST.set(Some(Synchronization::Began));
}

extern "C" fn on_quorum(_handle: u64, _context: u64, _quorate: u32, _len: u32, _nodes: *mut c_void) {
    LATEST.set(Some(Synchronization::Ended));
}

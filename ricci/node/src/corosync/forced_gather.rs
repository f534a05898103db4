//! Makes corosync drop a failed node without its usual timeouts (docs/reference/corosync-events.md#forced-gather).
//!
//! Called by rgmanager, which decides when. `runtime.force_gather` starts a membership change and a timer with the
//! current `totem.consensus`. The value is short only for that moment, so every later step has the usual timeout.

use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use model::ids::NodeId;
use rustix::process::{Flock, FlockType, fcntl_getlk};

use super::ffi::{CallError, Cmap, Map, Value, VoteQuorum};
use super::query::{QueryError, ask};
use super::token::number;

const CONSENSUS: &str = "totem.consensus";
/// Both values stay in corosync while the timeout is short, for the successor of a daemon that is killed.
const SAVED_USUAL: &str = "rgmanager.consensus.usual";
const SAVED_SHORT: &str = "rgmanager.consensus.short";
const RINGS: &str = "stats.srp.gather_entered";

/// corosync locks this file while it runs, and removes it when it exits cleanly.
const PID_FILE: &str = "/var/run/corosync.pid";
/// The kernel releases the lock of a dying process at about the time that it closes its connections.
const DEATH_POLL: Duration = Duration::from_millis(5);
const DEATH_POLLS: u32 = 60;

/// A request to drop a node.
#[derive(Debug, Clone, Copy)]
pub struct ForcedGather {
    pub node: NodeId,
    /// From [`Steady`](super::LastToken).
    pub rings: u64,
    pub consensus_ms: u32,
    /// After this time, the confirmations of the other members are too old.
    pub latest: Instant,
}

/// What came of a [`ForcedGather`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GatherOutcome {
    Done,
    /// The remaining nodes would have no quorum.
    NoQuorum,
    /// The membership is already changing.
    Changing,
    /// This node was delayed.
    TooLate,
}

/// Whether corosync responds and has not begun another membership change.
pub async fn is_unchanged(rings: u64, deadline: Duration) -> Result<bool, QueryError> {
    ask("the state of the ring", deadline, move || Ok(number(&Cmap::open(Map::Stats)?, RINGS)? == rings)).await
}

/// Starts the membership change at most once. After an error, the caller must call [`restore`].
pub async fn force(request: ForcedGather, deadline: Duration) -> Result<GatherOutcome, QueryError> {
    let forced = Arc::new(AtomicBool::new(false));
    // A stalled request is repeated, and a second `force_gather` would end the consensus time at once.
    ask("a new membership", deadline, move || {
        let conf = Cmap::open(Map::Conf)?;
        let outcome =
            if forced.load(Ordering::SeqCst) { Ok(GatherOutcome::Done) } else { gather(&conf, request, &forced) };
        restore_with(&conf)?;
        outcome
    })
    .await
}

fn gather(conf: &Cmap, request: ForcedGather, forced: &AtomicBool) -> Result<GatherOutcome, CallError> {
    let statistics = Cmap::open(Map::Stats)?;
    let votes = VoteQuorum::open()?;
    let own = votes.info(NodeId(0))?;
    let failed = votes.info(request.node)?;
    if !failed.is_member {
        return Ok(GatherOutcome::Changing);
    }
    if !own.quorate || own.votes_total.saturating_sub(failed.votes) < own.quorum {
        return Ok(GatherOutcome::NoQuorum);
    }
    restore_with(conf)?;
    let Some(Value::U32(usual)) = conf.value("runtime.config.totem.consensus")? else {
        return Ok(GatherOutcome::Changing);
    };
    let short = Value::U32(request.consensus_ms.min(usual));
    conf.set(SAVED_SHORT, &short)?;
    conf.set(SAVED_USUAL, &Value::U32(usual))?;
    conf.set(CONSENSUS, &short)?;
    if number(&statistics, RINGS)? != request.rings {
        return Ok(GatherOutcome::Changing);
    }
    if Instant::now() > request.latest {
        return Ok(GatherOutcome::TooLate);
    }
    if !forced.swap(true, Ordering::SeqCst) {
        conf.set("runtime.force_gather", &Value::Text("yes".into()))?;
    }
    Ok(GatherOutcome::Done)
}

/// Restores the consensus timeout if it is still short. Returns whether it was.
pub async fn restore(deadline: Duration) -> Result<bool, QueryError> {
    ask("the usual consensus timeout", deadline, || restore_with(&Cmap::open(Map::Conf)?)).await
}

fn restore_with(conf: &Cmap) -> Result<bool, CallError> {
    let Some(Value::U32(usual @ 1..)) = conf.value(SAVED_USUAL)? else { return Ok(false) };
    // A reload of corosync.conf may have set a new value since.
    let is_short = conf.value(CONSENSUS)? == conf.value(SAVED_SHORT)?;
    if is_short {
        conf.set(CONSENSUS, &Value::U32(usual))?;
    }
    conf.set(SAVED_USUAL, &Value::U32(0))?;
    Ok(is_short)
}

/// Whether the local corosync has crashed or was killed. Blocks for up to 0.3 s if it still runs. A corosync that exits
/// cleanly announces that to the other nodes itself.
pub fn has_died() -> bool {
    for _ in 0..DEATH_POLLS {
        let Ok(file) = File::open(PID_FILE) else { return false };
        if matches!(fcntl_getlk(&file, &Flock::from(FlockType::WriteLock)), Ok(None)) {
            // A clean exit removes the file before the lock ends.
            return std::fs::exists(PID_FILE).unwrap_or(false);
        }
        std::thread::sleep(DEATH_POLL);
    }
    false
}

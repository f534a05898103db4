//! What a primary does for its clients in planned work (`engine::database::SwitchoverStep`): it measures whether its
//! successor has caught up, and ends the sessions of its clients between their transactions.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use machine::atomic_files::off_loop;
use tokio::time::{sleep, timeout};

use super::DriverResult;
use super::server::{Context, Server};
use crate::resources::address::{self, HOLD_LIMIT, connections};

/// From then on, sessions are ended although their client is busy.
const BUSY_AFTER: Duration = Duration::from_millis(150);
/// Servers do not report the end of a transaction.
const POLL: Duration = Duration::from_millis(5);
/// A connection that the server does not list yet is logging in, unless it has been silent for this long.
const LOGIN_PAUSE_MS: u32 = 1_000;

/// Measures how long the successor takes to apply what the primary had at some moment.
#[derive(Default)]
pub(super) struct CatchUp {
    /// That moment, and the end of the primary's log then.
    goal: Option<(Instant, u64)>,
    is_ready: bool,
}

impl CatchUp {
    /// Returns whether the successor is no further behind than `lag_max`. `replayed` is `None` without a stream.
    pub(super) fn judge(&mut self, now: Instant, (offset, replayed): (u64, Option<u64>), lag_max: Duration) -> bool {
        let (since, goal) = *self.goal.get_or_insert((now, offset));
        let is_in_time = now - since <= lag_max;
        let has_reached = replayed >= Some(goal);
        self.is_ready = is_in_time && replayed.is_some() && (has_reached || self.is_ready);
        if has_reached {
            self.goal = None;
        }
        self.is_ready
    }
}

/// Which idle sessions are ended. One that has just logged in or tested its connection is about to send a query, and
/// its client would not repeat that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DrainStage {
    /// Those whose client has completed its request, as far as the server shows that.
    Quiet,
    /// Also those of clients that send one query after another.
    Busy,
}

/// A session over TCP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ClientSession {
    /// The port at the client.
    pub(super) port: u16,
    /// It is a replica or a subscriber, which never finishes.
    pub(super) is_stream: bool,
}

/// Returns when no transaction is open and no client can begin one, or when the time is up.
pub(super) async fn drain(server: &mut impl Server, ctx: &Context, addresses: &[IpAddr]) {
    let database = &ctx.job.database;
    let limit = Duration::from_millis(database.drain_ms());
    // Clients notice nothing of these two steps.
    for address in addresses {
        address::await_announcements(*address).await;
    }
    server.prepare_demotion(ctx).await;
    // A pooler may need a new connection to finish its pause, so it comes before the hold.
    ctx.surroundings.poolers.pause(&database.name).await;
    for address in addresses {
        address::hold_for_next_owner(*address, limit + HOLD_LIMIT * 2).await;
    }
    let begun = Instant::now();
    match timeout(limit, end_sessions(server, ctx, addresses)).await {
        Ok(Ok(())) => tracing::debug!("database {}: drained in {} ms", database.name, begun.elapsed().as_millis()),
        Ok(Err(why)) => tracing::warn!("database {}: cannot wait for open transactions: {why}", database.name),
        Err(_) if limit.is_zero() => {}
        Err(_) => tracing::warn!(
            "database {}: rolling back the transactions that are still open after {} s",
            database.name,
            limit.as_secs()
        ),
    }
}

/// Only new connections to the floating addresses are held, so later sessions over other addresses are not awaited.
async fn end_sessions(server: &mut impl Server, ctx: &Context, addresses: &[IpAddr]) -> DriverResult<()> {
    let begun = Instant::now();
    let mut awaited: Option<BTreeSet<u16>> = None;
    loop {
        let all = addresses.to_vec();
        let port = ctx.job.database.port;
        let sockets = off_loop(move || {
            let sockets = all.into_iter().flat_map(|address| connections::list(address).unwrap_or_default());
            let active = sockets.filter(|it| it.local_port() == port && it.is_active_within(LOGIN_PAUSE_MS));
            BTreeSet::from_iter(active.filter_map(|it| Some(it.peer()?.port())))
        })
        .await;
        let stage = if begun.elapsed() < BUSY_AFTER { DrainStage::Quiet } else { DrainStage::Busy };
        let sessions = server.end_idle_sessions(ctx, stage).await?;
        let awaited = awaited.get_or_insert_with(|| sessions.iter().map(|it| it.port).collect());
        awaited.extend(&sockets);
        let is_logging_in = sockets.iter().any(|port| sessions.iter().all(|it| it.port != *port));
        if !is_logging_in && sessions.iter().all(|it| it.is_stream || !awaited.contains(&it.port)) {
            return Ok(());
        }
        sleep(POLL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn successor_is_ready_only_while_it_applies_the_log_within_the_limit() {
        let (mut catch_up, begun) = (CatchUp::default(), Instant::now());
        let mut judge = |ms, offset, replayed| {
            catch_up.judge(begun + Duration::from_millis(ms), (offset, replayed), Duration::from_secs(1))
        };
        assert!(!judge(0, 100, Some(10)), "nothing is known yet");
        assert!(!judge(3000, 400, Some(100)), "it took 3 s");
        assert!(!judge(3020, 402, Some(390)));
        assert!(judge(3040, 404, Some(402)));
        assert!(judge(3060, 406, Some(404)), "a short delay under load");
        assert!(!judge(4100, 500, Some(404)), "its replay stands still");
        assert!(!judge(4120, 500, None));
    }
}

//! How long the token of the ring has been away, for a single thread that polls it.
//!
//! Watches the count of received tokens, because corosync updates `time_since_token_last_received` only every 1.5 s.

use std::time::Instant;

use super::ffi::{CallError, Cmap, Map, Value};

/// An open connection; it must be used by the thread that opened it.
pub struct TokenWatch {
    statistics: Cmap,
    conf: Cmap,
    tokens: u64,
    /// When `tokens` was first seen.
    since: Instant,
}

/// One sample.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TokenSeen {
    /// Time since the token was last here, excluding the time that members hold it.
    pub late_ms: u64,
    /// How many times corosync has formed a new ring.
    pub rings: u64,
}

impl TokenWatch {
    pub fn open() -> Result<Self, CallError> {
        Ok(Self { statistics: Cmap::open(Map::Stats)?, conf: Cmap::open(Map::Conf)?, tokens: 0, since: Instant::now() })
    }

    pub fn look(&mut self) -> Result<TokenSeen, CallError> {
        // Taken before the query, so that a delay of this thread is not mistaken for a late token.
        let mut away_ms = u64::try_from(self.since.elapsed().as_millis()).unwrap_or(u64::MAX);
        let tokens = number(&self.statistics, "stats.srp.orf_token_rx")?;
        if tokens != self.tokens {
            (self.tokens, self.since, away_ms) = (tokens, Instant::now(), 0);
        }
        // A new ring is committed before its first token is sent.
        let rings = number(&self.statistics, "stats.srp.commit_entered")?;
        // How long an idle member holds the token. It changes with the token timeout while corosync runs.
        let hold_ms = number(&self.conf, "runtime.config.totem.hold")?;
        Ok(TokenSeen { late_ms: away_ms.saturating_sub(hold_ms), rings })
    }

    /// The average latency of the slowest connected link.
    pub fn link_latency_ms(&self) -> Result<u64, CallError> {
        let mut longest_us = 0;
        for key in self.statistics.keys("stats.knet.node")? {
            if let Some(link) = key.strip_suffix(".latency_ave")
                && number(&self.statistics, &format!("{link}.connected"))? != 0
            {
                longest_us = longest_us.max(number(&self.statistics, &key)?);
            }
        }
        Ok(longest_us / 1000)
    }
}

fn number(cmap: &Cmap, key: &str) -> Result<u64, CallError> {
    Ok(cmap.value(key)?.as_ref().and_then(Value::as_u64).unwrap_or_default())
}

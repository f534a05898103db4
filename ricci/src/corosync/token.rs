//! How long the token of the ring has been away, as measured by corosync. For a single thread that polls it.

use super::ffi::{CallError, Cmap, Map, Value};

/// An open connection; it must be used by the thread that opened it.
pub struct TokenWatch {
    statistics: Cmap,
    conf: Cmap,
}

/// One sample.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TokenSeen {
    /// Time since the token was last here, excluding the time that members hold it.
    pub late_ms: u64,
    /// How many times corosync has gathered members for a new ring.
    pub gatherings: u64,
}

impl TokenWatch {
    pub fn open() -> Result<Self, CallError> {
        Ok(Self { statistics: Cmap::open(Map::Stats)?, conf: Cmap::open(Map::Conf)? })
    }

    pub fn look(&self) -> Result<TokenSeen, CallError> {
        let away_ms = number(&self.statistics, "stats.srp.time_since_token_last_received")?;
        let gatherings = number(&self.statistics, "stats.srp.gather_entered")?;
        // How long an idle member holds the token. It changes with the token timeout while corosync runs.
        let hold_ms = number(&self.conf, "runtime.config.totem.hold")?;
        Ok(TokenSeen { late_ms: away_ms.saturating_sub(hold_ms), gatherings })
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

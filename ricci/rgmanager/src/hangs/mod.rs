//! Has systemd replace a daemon whose main loop hangs (decisions.md#systemd-replaces-a-hung-rgmanager). `keepalive`
//! reports to systemd, and `record` counts the hangs for the next daemons.

pub(crate) mod keepalive;
pub(crate) mod record;

//! Watchdog fencing on this node: its own lease, and its countdowns for lost nodes.

mod countdown;
mod early_start;
mod lease;
mod long_lease;
mod rounds;
pub(super) mod timers;
mod witness;

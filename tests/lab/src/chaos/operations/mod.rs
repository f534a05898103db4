//! Generated operations: real commands, faults and habits of administrators on a drawn cluster, with the same audits
//! after every step. Run by `cargo xtask chaos --operations`.
//!
//! A seed becomes a [`Script`] before any host boots, so a failure can be replayed, shortened and kept as a test.
//! `steps.rs` lists what a script can do.

mod audits;
mod clients;
mod draw;
mod ledger;
mod play;
mod rebuild;
mod repair;
mod script;
mod servers;
mod shorten;
mod site;
mod step;
mod steps;
mod truth;

pub use self::audits::{Audit, Finding};
pub use self::draw::draw;
pub use self::play::{Outcome, play};
pub use self::script::{Part, Script};
pub use self::shorten::shorten;

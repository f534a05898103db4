//! The daemon's part in the files that follow a service. ricci compares and copies them; the daemon only says when
//! (`watch`), and which starts have failed.

pub(crate) mod failed_starts;
pub(crate) mod watch;

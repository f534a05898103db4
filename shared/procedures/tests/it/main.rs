//! Every procedure against a fake cluster with a virtual clock.

mod backups;
mod claims;
mod fake;
mod faults;
mod world;

//! Clusters as a whole: create, import, take over and destroy one; its tags, managers and witness.

mod destroy;
pub mod import;
pub mod lifecycle;
mod managers;
mod network_work;
pub mod power_off;
pub mod setup;
pub mod tags;
pub mod take_over;
pub mod witness;

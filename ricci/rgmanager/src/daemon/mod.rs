//! The process: its start and whether it may join, its log, and the main loop (`driver`) that connects the engine to
//! all other folders.

mod admission;
mod driver;
pub mod log;
mod reboot;
mod sleep;
pub mod startup;

//! Tests of the pages for fencing.

mod fence_devices;
mod fence_setup;
mod watchdog;

//! Tests of the pages for fencing.

mod fence_devices;
mod fence_setup;
mod set_up_without_fencing;
mod watchdog;

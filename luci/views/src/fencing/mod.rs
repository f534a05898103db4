//! Views of fencing: devices, methods, tests, the key of `fence_xvm`, and the watchdog.

pub mod fence_devices;
pub mod fence_key;
pub mod fence_methods;
pub mod fence_tests;
pub mod watchdog;

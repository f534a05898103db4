//! Fencing: the hardware of the nodes, the key of `fence_xvm`, and tests of fence methods.

mod fence_hardware;
pub mod fence_key;
pub mod fence_tests;

//! Pages for fencing: devices, methods, the setup for all nodes, tests, the key of `fence_xvm`, and the watchdog.

mod agent_parameters;
pub(super) mod fence_devices;
pub(super) mod fence_key;
pub(super) mod fence_key_panel;
pub(super) mod fence_methods;
pub(super) mod fence_setup;
pub(super) mod fence_tests;
pub(super) mod fence_tests_panel;
mod fenced_nodes;
mod plugs_form;
pub(super) mod watchdog;
pub(super) mod watchdog_panel;

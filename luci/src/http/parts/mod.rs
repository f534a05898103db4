//! What several handlers need of one subject: panels, addresses and parts of forms. Nothing here imports a handler.

pub(super) mod checks;
pub(super) mod clusters;
pub(super) mod domains;
pub(super) mod drills;
pub(super) mod events;
pub(super) mod fence_key;
pub(super) mod fence_methods;
pub(super) mod fence_plugs;
pub(super) mod fence_tests;
pub(super) mod guide;
pub(super) mod lists;
pub(super) mod logs;
pub(super) mod naming;
pub(super) mod nodes;
pub(super) mod notifications;
pub(super) mod overview;
pub(super) mod predictions;
pub(super) mod requests;
pub(super) mod resources;
pub(super) mod services;
pub(super) mod storage;
pub(super) mod tasks;
pub(super) mod templates;
pub(super) mod users;
pub(super) mod versions;
pub(super) mod watchdog;

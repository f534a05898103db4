//! luci in Chromium, with a cluster on hosts in namespaces.

mod agreement;
mod compose;
mod databases;
mod everyday;
mod fencing;
mod fencing_xvm;
mod first_service;
mod guests;
mod maintenance;
mod monitoring;
mod observers;
mod on_nodes;
mod outages;
mod quorum_device;
mod story;
mod support;
mod survival;
mod take_over;
mod templates;
mod tour;
mod troubles;
mod walkthrough;

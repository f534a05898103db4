//! luci in Chromium, with a cluster on hosts in namespaces.

mod fencing;
mod fencing_xvm;
mod maintenance;
mod monitoring;
mod outages;
mod story;
mod tour;
mod troubles;
mod walkthrough;

//! Compose applications: `adopt` makes a project that runs on one node a service, and `update` gives it new images.
//! `management::setup::applications` has the checks.

pub mod adopt;
pub mod update;

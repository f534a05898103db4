//! What the lab's hosts boot: their Debian system, their kernel, and the programs of earlier releases.

pub(crate) mod earlier_releases;
pub(crate) mod image;
pub(crate) mod kernel;
pub(crate) mod profiles;

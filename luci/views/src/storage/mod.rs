//! Views of the Storage page: disks and volumes, DRBD and SBD.

pub mod drbd;
pub mod pages;
pub mod sbd;

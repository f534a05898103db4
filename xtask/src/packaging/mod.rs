//! What is shipped: the compiled programs, the Debian and RPM packages, and the installation without packages.

pub(crate) mod build;
pub(crate) mod deb;
pub(crate) mod install;
mod manual;
pub(crate) mod rpm;

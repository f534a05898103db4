//! The installed packages.

pub mod distribution;
mod dpkg;
mod index;

pub use dpkg::{is_working, package_files, working_on};
pub use index::{Package, Packages};

/// Parses text as the database of packages. Only for tests with malformed input.
pub fn read_output(text: &str) {
    drop((index::installed(text), dpkg::unfinished([text])));
}

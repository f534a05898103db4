//! The one interface for packages: which are installed, which files they have, whether they are being changed, and
//! their update. Only `dpkg` knows a database. On a system without it, no file has a package and nothing is changing.

pub mod distribution;
mod dpkg;
mod index;
mod updates;

pub use dpkg::Package;
pub use index::Packages;
pub use updates::{PackageManager, restart_after_update};

/// Whether packages are being installed or removed.
pub fn is_working() -> bool {
    dpkg::is_working()
}

/// The package that has one of these files or stops one of these units, while it is being upgraded.
pub fn working_on(files: &[String], units: &[String]) -> Option<String> {
    dpkg::working_on(files, units)
}

/// The files and folders of the packages that have these files.
pub fn package_files(files: &[String]) -> Vec<String> {
    dpkg::package_files(files)
}

/// Parses text as the database of packages. Only for tests with malformed input.
pub(crate) fn read_output(text: &str) {
    drop((dpkg::parse_status(text), dpkg::unfinished([text])));
}

//! The one interface for packages: which are installed, which files they have, whether they are being changed, and
//! their update. Only `dpkg` and `rpm` know a database, and a system may have both. Without one, no file has a package
//! and nothing is changing.

pub mod distribution;
mod dpkg;
mod index;
mod package;
mod rpm;
mod updates;

pub use index::Packages;
use model::sentence;
use model::sentence::Sentence;
pub use package::Package;
pub use updates::{PackageManager, restart_after_update};

/// Whether packages are being installed or removed.
pub fn is_working() -> bool {
    dpkg::is_working() || rpm::Database::find().is_some_and(|database| database.is_working())
}

/// The upgrade of a package that has one of these files or stops one of these units, while it lasts. Blocks.
pub fn working_on(files: &[String], units: &[String]) -> Option<Sentence> {
    if let Some(package) = dpkg::working_on(files, units) {
        return Some(sentence!("dpkg is working on the package {package}", package));
    }
    let package = rpm::Database::find()?.working_on(files, units)?;
    Some(sentence!("rpm is working on the package {package}", package))
}

/// The files and folders of the packages that have these files. Blocks.
pub fn package_files(files: &[String]) -> Vec<String> {
    let mut all = dpkg::package_files(files);
    all.extend(rpm::Database::find().into_iter().flat_map(|database| database.package_files(files)));
    all
}

/// Parses text as the database of packages. Only for tests with malformed input.
pub(crate) fn read_output(text: &str) {
    drop((dpkg::parse_status(text), dpkg::unfinished([text])));
    drop((rpm::installed_since(text, 1), rpm::related(text, &[], &[])));
    Packages::default().add_of_rpm(rpm::parse_installed(text));
}

//! Which packages have the files in /etc, the units and the servers. Without a database of packages, none has.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use model::conf::services::service_files::FileSet;

use super::package::Package;
use super::{dpkg, rpm};
use crate::atomic_files::FileIdentity;
use crate::mutex::lock;

/// Without a leading /usr, which packages may leave out.
const INDEXED: [&str; 3] = ["/etc/", "/lib/systemd/system/", "/sbin/"];
/// Folders of /etc whose packages do not define the format of what others put there, such as units and certificates.
const COMMON: &str = "cron.d cron.daily cron.hourly cron.monthly cron.weekly default init.d letsencrypt logrotate.d \
    opt pki rc.d ssl sysconfig systemd tmpfiles.d";
/// A renewed certificate must not wait, also in the folder of a server.
const CERTIFICATES: [&str; 4] = [".pem", ".crt", ".cer", ".key"];
/// After a query of rpm has failed.
const RETRY: Duration = Duration::from_mins(1);

#[derive(Debug, Default)]
pub struct Packages {
    pub all: BTreeMap<String, Package>,
    /// The packages of each file or folder. A package has all folders above its files.
    pub paths: BTreeMap<String, BTreeSet<String>>,
    /// A query of rpm has failed, so packages may be missing.
    pub is_incomplete: bool,
}

struct IndexCache {
    /// Of the databases of dpkg and rpm.
    identity: (Option<FileIdentity>, Option<[Option<FileIdentity>; 2]>),
    failed_at: Option<Instant>,
    packages: Arc<Packages>,
}

/// A path, and then each folder above it, without the root.
fn with_folders(path: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(path), |path| Some(path.rsplit_once('/')?.0)).take_while(|path| !path.is_empty())
}

impl Packages {
    /// Blocks after packages have changed.
    pub fn read() -> Arc<Self> {
        static CACHE: Mutex<Option<IndexCache>> = Mutex::new(None);
        let mut cache = lock(&CACHE);
        let database = rpm::Database::find();
        let identity = (FileIdentity::of(Path::new(dpkg::STATUS)), database.as_ref().map(rpm::Database::identity));
        cache.take_if(|cache| cache.identity != identity || cache.failed_at.is_some_and(|at| at.elapsed() > RETRY));
        let cache = cache.get_or_insert_with(|| {
            let mut packages = Self::default();
            for (name, package) in dpkg::installed() {
                let list = dpkg::file_list(&name, &package);
                packages.add(name, package, list.lines());
            }
            let mut failed_at = None;
            match database.map(|database| database.installed()).transpose() {
                Ok(installed) => packages.add_of_rpm(installed.unwrap_or_default()),
                Err(error) => {
                    tracing::warn!("cannot list the installed packages with rpm: {error}");
                    failed_at = Some(Instant::now());
                    packages.is_incomplete = true;
                }
            }
            IndexCache { identity, failed_at, packages: Arc::new(packages) }
        });
        Arc::clone(&cache.packages)
    }

    fn add<'a>(&mut self, name: String, package: Package, paths: impl Iterator<Item = &'a str>) {
        for path in paths.map(|path| path.strip_prefix("/usr").unwrap_or(path)) {
            if INDEXED.iter().any(|folder| path.starts_with(folder)) {
                self.paths.entry(path.to_owned()).or_default().insert(name.clone());
            }
        }
        self.all.entry(name).or_insert(package);
    }

    /// Unlike dpkg, rpm does not list the folders above the files of a package.
    pub(super) fn add_of_rpm(&mut self, installed: BTreeMap<String, (Package, String)>) {
        for (name, (package, list)) in installed {
            self.add(name, package, list.lines().flat_map(with_folders));
        }
    }

    pub fn of(&self, path: &str) -> impl Iterator<Item = &String> + use<'_> {
        self.paths.get(path.strip_prefix("/usr").unwrap_or(path)).into_iter().flatten()
    }

    /// The packages of a path, or else of the nearest folder above it. No package lists the files that its scripts or
    /// administrators create, such as main.cf of Postfix.
    fn responsible_for(&self, path: &str) -> impl Iterator<Item = &String> + use<'_> {
        let folder = path.strip_prefix("/etc/").and_then(|rest| rest.split('/').next());
        let is_of_server = folder.is_some_and(|folder| !COMMON.split(' ').any(|common| common == folder));
        let follows_folder = is_of_server && !CERTIFICATES.iter().any(|ending| path.ends_with(ending));
        let nearest = with_folders(path).find(|above| follows_folder && self.paths.contains_key(*above));
        self.of(nearest.unwrap_or(path))
    }

    /// The versions of the packages that have one of these paths, or files below it.
    pub fn versions(&self, files: &FileSet) -> BTreeMap<String, String> {
        let names = files.paths.iter().flat_map(|path| self.responsible_for(path));
        names.map(|name| (name.clone(), self.all[name].version.clone())).collect()
    }

    /// A package of one of these files that has another version on another node.
    pub fn unlike(&self, paths: &[String], others: &BTreeMap<String, String>) -> Option<&String> {
        let mut names = paths.iter().flat_map(|path| self.responsible_for(path));
        names.find(|name| others.get(*name).is_some_and(|version| *version != self.all[*name].version))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(version: &str) -> Packages {
        let mut packages = Packages::default();
        for (name, list) in [("postfix", "/etc /etc/postfix /etc/postfix/post-install"), ("openssl", "/etc /etc/ssl")] {
            packages.add(name.into(), Package { version: version.into(), ..Package::default() }, list.split(' '));
        }
        packages
    }

    #[test]
    fn file_that_no_package_lists_waits_for_the_package_of_its_folder() {
        for (declared, edited, expected) in [
            ("/etc/postfix", "/etc/postfix/main.cf", Some("postfix")),
            ("/etc/postfix/main.cf", "/etc/postfix/main.cf", Some("postfix")),
            ("/etc/postfix", "/etc/postfix/maps/virtual", Some("postfix")),
            ("/etc/postfix", "/etc/postfix/tls/mail.pem", None),
            ("/etc/ssl", "/etc/ssl/shop.pem", None),
            ("/etc/shop.conf", "/etc/shop.conf", None),
        ] {
            let of_owner = node("2").versions(&FileSet::read(declared, ""));
            assert_eq!(node("1").unlike(&[edited.into()], &of_owner).map(String::as_str), expected, "{edited}");
            assert_eq!(node("2").unlike(&[edited.into()], &of_owner), None);
        }
    }
}

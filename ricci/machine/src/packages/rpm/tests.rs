//! With the real rpm, and packages that are installed into a temporary root.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Command};

use model::conf::services::service_files::FileSet;
use tempfile::TempDir;

use super::*;
use crate::packages::Packages;

const UNIT: &str = "/usr/lib/systemd/system/smb.service";
/// A script that reports its start, and waits for a line. The temporary root has no shell.
const PAUSE: &str = "-p <lua>\nlocal gate = io.open('/gate', 'r+')\nprint('paused')\nio.stdout:flush()\ngate:read()";

struct Root(TempDir);

impl Root {
    fn new() -> Self {
        let root = Self(tempfile::tempdir().unwrap());
        assert!(root.rpm().arg("--initdb").status().unwrap().success());
        assert!(Command::new("mkfifo").arg(root.0.path().join("gate")).status().unwrap().success());
        root
    }

    fn rpm(&self) -> Command {
        let mut rpm = Command::new("rpm");
        rpm.arg("--root").arg(self.0.path()).args(["--dbpath", "/var/lib/rpm"]);
        rpm
    }

    fn database(&self) -> Database {
        Database::at(&self.0.path().join("var/lib/rpm")).unwrap()
    }

    /// Builds the package `name` from the source package `source`.
    fn build(&self, [source, name, version]: [&str; 3], files: &[&str], scripts: &str) -> PathBuf {
        let folder = self.0.path().join("build");
        let spec = self.0.path().join("spec");
        let text = format!(
            "Name: {source}\nVersion: {version}\nRelease: 1.el9\nSummary: s\nLicense: MIT\nBuildArch: noarch\n\
             %description\n%package -n {name}\nSummary: s\n%description -n {name}\n\
             %install\nfor it in {}; do install -D /dev/null %{{buildroot}}$it; done\n%files -n {name}\n{}\n{scripts}\n",
            files.join(" "),
            files.join("\n")
        );
        fs::write(&spec, text).unwrap();
        let mut build = Command::new("rpmbuild");
        for macro_name in ["_topdir", "_dbpath"] {
            build.arg(format!("--define={macro_name} {}", folder.display()));
        }
        let built = build.args(["--define=__os_install_post %{nil}", "-bb"]).arg(spec).output().unwrap();
        assert!(built.status.success(), "{built:?}");
        folder.join(format!("RPMS/noarch/{name}-{version}-1.el9.noarch.rpm"))
    }

    fn upgrade(&self, package: &Path) -> Command {
        let mut rpm = self.rpm();
        rpm.args(["--upgrade", "--nodeps"]).arg(package);
        rpm
    }

    fn install(&self, names: [&str; 3], files: &[&str]) {
        let ended = self.upgrade(&self.build(names, files, "")).output().unwrap();
        assert!(ended.status.success(), "{ended:?}");
    }

    fn packages(&self) -> Packages {
        let mut packages = Packages::default();
        packages.add_of_rpm(self.database().installed().unwrap());
        packages
    }

    /// Returns when the upgrade has reached the script with `PAUSE`.
    fn pause_in(&self, package: &Path) -> PausedUpgrade {
        let mut rpm = self.upgrade(package).stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(rpm.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        let upgrade = PausedUpgrade { rpm, gate: self.0.path().join("gate") };
        assert_eq!(line, "paused\n");
        upgrade
    }
}

/// It runs to its end on drop.
struct PausedUpgrade {
    rpm: Child,
    gate: PathBuf,
}

impl Drop for PausedUpgrade {
    fn drop(&mut self) {
        let mut gate = File::options().read(true).write(true).open(&self.gate).unwrap();
        gate.write_all(b"\n").unwrap();
        self.rpm.wait().unwrap();
    }
}

#[test]
fn files_sources_and_versions_are_read() {
    let root = Root::new();
    assert!(root.packages().all.is_empty());
    root.install(["samba", "samba-server", "4.20"], &[UNIT, "/var/lib/samba/drivers"]);
    root.install(["samba", "samba-common", "4.20"], &["/etc/samba/smb.conf"]);
    let packages = root.packages();
    assert_eq!(Vec::from_iter(packages.of("/lib/systemd/system/smb.service")), ["samba-server"]);
    assert_eq!(packages.all["samba-common"].source, "samba");
    assert_eq!(root.database().package_files(&[UNIT.into(), "/etc/unknown".into()]), [UNIT, "/var/lib/samba/drivers"]);

    // The package does not list the folder, nor a file that an administrator has added.
    let versions = packages.versions(&FileSet::read("/etc/samba", ""));
    assert_eq!(versions, [("samba-common".to_owned(), "4.20-1.el9".to_owned())].into());
    let edited = ["/etc/samba/shares.conf".to_owned()];
    assert_eq!(packages.unlike(&edited, &versions), None);
    let before = root.database().identity();
    root.packages();
    assert_eq!(root.database().identity(), before);
    root.install(["samba", "samba-common", "4.21"], &["/etc/samba/smb.conf"]);
    assert_ne!(root.database().identity(), before);
    assert_eq!(root.packages().unlike(&edited, &versions).unwrap(), "samba-common");
}

#[test]
fn upgrade_is_seen_from_its_first_script_to_its_last() {
    let root = Root::new();
    let database = root.database();
    root.install(["samba", "samba-server", "1"], &[UNIT]);
    for (version, script) in [("2", "%pre"), ("3", "%post"), ("4", "%posttrans")] {
        let package =
            root.build(["samba", "samba-server", version], &[UNIT], &format!("{script} -n samba-server {PAUSE}"));
        let upgrade = root.pause_in(&package);
        assert!(database.is_working(), "{script}");
        assert_eq!(database.working_on(&[UNIT.into()], &[]).as_deref(), Some("samba-server"), "{script}");
        assert_eq!(database.working_on(&["/usr/sbin/httpd".into()], &["httpd.service".into()]), None, "{script}");
        drop(upgrade);
        assert!(!database.is_working());
        assert_eq!(database.working_on(&[UNIT.into()], &[]), None);
    }
}

#[test]
fn other_package_is_planned_work_only_if_it_stops_the_unit() {
    let root = Root::new();
    let database = root.database();
    // As if the server had been installed long ago.
    let mut install = root.upgrade(&root.build(["samba", "samba-server", "1"], &[UNIT], ""));
    assert!(install.env("SOURCE_DATE_EPOCH", "1000000000").status().unwrap().success());
    let script = format!("%pre -n vfs-module {PAUSE}\n-- systemctl stop smb");
    let _upgrade = root.pause_in(&root.build(["vfs", "vfs-module", "1"], &["/usr/lib/vfs.so"], &script));
    assert_eq!(database.working_on(&[UNIT.into()], &[]), None);
    assert_eq!(database.working_on(&[UNIT.into()], &["smb.service".into()]).as_deref(), Some("vfs-module"));
}

#[test]
fn empty_folder_is_no_database_and_a_damaged_one_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    assert!(Database::at(folder.path()).is_none());
    fs::write(folder.path().join(DATABASE), [7; 4096]).unwrap();
    assert!(Database::at(folder.path()).unwrap().installed().is_err());
}

//! Lists what the forms of resources propose. It reads folders, because a user waits and systemd lists its unit files
//! slowly. A folder that cannot be read proposes nothing.

use std::fs::Metadata;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use machine::atomic_files::off_loop;
use machine::systemd::{is_needed_by_node, unit_of_script};
use management::wire::servers::Inventory;

const UNIT_FOLDERS: [&str; 4] =
    ["etc/systemd/system", "run/systemd/generator", "usr/local/lib/systemd/system", "usr/lib/systemd/system"];
const NAMES_MAX: usize = 1000;

pub(crate) async fn read() -> Inventory {
    let mut networks = crate::balancer::network().await.map(|it| it.attached).unwrap_or_default();
    networks.retain(|it| it.contains('/') && !it.starts_with("fe80:") && !it.starts_with("169.254."));
    Inventory { networks, ..off_loop(|| below(Path::new("/"))).await }
}

fn below(root: &Path) -> Inventory {
    let is_program = |about: &Metadata| about.is_file() && about.permissions().mode() & 0o111 != 0;
    let scripts = names(&root.join("etc/init.d"), is_program).into_iter().map(|name| format!("/etc/init.d/{name}"));
    let scripts = scripts.filter(|path| unit_of_script(path).is_some_and(|unit| !is_needed_by_node(&unit))).collect();
    let mut units = Vec::from_iter(UNIT_FOLDERS.iter().flat_map(|it| names(&root.join(it), Metadata::is_file)));
    let masked = names(&root.join(UNIT_FOLDERS[0]), |about| !about.is_file());
    units.retain(|it| it.ends_with(".service") && !it.contains("@.") && !is_needed_by_node(it) && !masked.contains(it));
    units.sort();
    units.dedup();
    let mut interfaces = names(&root.join("sys/class/net"), Metadata::is_dir);
    interfaces.retain(|name| name != "lo");
    Inventory { scripts, units, interfaces, networks: Vec::new() }
}

fn names(folder: &Path, is_wanted: impl Fn(&Metadata) -> bool) -> Vec<String> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let wanted = entries.filter(|entry| entry.path().metadata().is_ok_and(|about| is_wanted(&about)));
    wanted.filter_map(|entry| entry.file_name().into_string().ok()).take(NAMES_MAX).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_programs_that_a_service_can_start_are_listed() {
        let root = tempfile::tempdir().unwrap();
        for (path, mode) in [
            ("etc/init.d/apache2", 0o755),
            ("etc/init.d/README", 0o644),
            ("etc/init.d/corosync", 0o755),
            ("etc/systemd/system/app.service", 0o644),
            ("usr/lib/systemd/system/app.service", 0o644),
            ("usr/lib/systemd/system/app@.service", 0o644),
            ("usr/lib/systemd/system/masked.service", 0o644),
            ("usr/lib/systemd/system/ssh.service", 0o644),
        ] {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, "x").unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        }
        std::os::unix::fs::symlink("/dev/null", root.path().join("etc/systemd/system/masked.service")).unwrap();
        let found = below(root.path());
        assert_eq!(found.scripts, ["/etc/init.d/apache2"]);
        assert_eq!(found.units, ["app.service"]);
    }
}

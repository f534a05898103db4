//! What this node does without the cluster: the units and file systems of services that it would start at boot, the
//! units that nothing guards, and those that it would keep running after a move.

use std::collections::BTreeSet;
use std::path::Path;

use machine::systemd::{self, systemctl};
use management::health::diagnosis::facts::{ProgramFault, ProgramProblem};
use model::agents::{mapping, servers};
use model::conf::services::{start_guards, start_order};
use model::conf::types::{Conf, Node, Resource};

use super::LIMIT;

/// A second mount destroys these.
const EXCLUSIVE_TYPES: [&str; 5] = ["btrfs", "ext2", "ext3", "ext4", "xfs"];

pub(super) async fn is_cluster_enabled() -> Option<bool> {
    match systemctl::stdout_or_empty(&["is-enabled", "rgmanager"], LIMIT).await.trim() {
        "enabled" => Some(true),
        "disabled" => Some(false),
        _ => None,
    }
}

pub(super) async fn started_at_boot(conf: &Conf, node: &Node) -> Vec<ProgramProblem> {
    let services = conf.services.iter().filter(|it| !it.copies && model::placement::is_allowed(conf, it, node.id));
    let names = BTreeSet::from_iter(services.clone().map(|service| &service.name));
    let mut configured = servers::with_those_of_agents(conf);
    configured.retain(|it| (it.is_resource || it.can_be_guarded) && it.services.iter().any(|it| names.contains(it)));
    let units = configured.iter().map(|server| server.unit.clone()).collect();
    let directories = BTreeSet::from_iter(services.flat_map(start_order::start_order).filter_map(exclusive_directory));
    let fstab = tokio::time::timeout(LIMIT, tokio::fs::read("/etc/fstab"));
    let (enabled, fstab) = tokio::join!(Box::pin(systemd::unsuitable(&units)), fstab);
    let fstab = fstab.ok().and_then(Result::ok).unwrap_or_default();
    let fstab = String::from_utf8_lossy(&fstab);
    let mounts = directories.into_iter().filter_map(|path| {
        let field = entry_for_boot(&fstab, &path)?.to_owned();
        Some(ProgramProblem { name: path, service: None, fault: ProgramFault::InFstab { field } })
    });
    let started = enabled.at_boot.into_iter().map(|(unit, start)| {
        let service = servers::unguarded_service(conf, &unit).filter(|_| !systemd::is_needed_by_node(&start.unit));
        let name = if service.is_some() { start.unit } else { start.enabled };
        ProgramProblem { name, service, fault: ProgramFault::Enabled { quadlet: start.quadlet } }
    });
    let mut found = Vec::from_iter(mounts.chain(started));
    configured
        .retain(|it| it.can_be_guarded && !enabled.missing.contains(&it.unit) && !systemd::is_needed_by_node(&it.unit));
    for service in start_guards::undecided(conf).into_iter().filter(|_| systemd::is_running()) {
        let server = configured.iter().find(|server| server.services.contains(&service.name));
        let service = Some(service.name.clone());
        // A start at boot has the same remedy.
        if let Some(server) = server.filter(|_| found.iter().all(|known| known.service != service)) {
            found.push(ProgramProblem { name: server.unit.clone(), service, fault: ProgramFault::Unguarded });
        }
    }
    found.extend(enabled.incomplete.into_iter().filter_map(|(name, others)| {
        let (service, others) = servers::left_running(conf, &name, others)?;
        Some(ProgramProblem { name, service: Some(service), fault: ProgramFault::LeavesUnits { others } })
    }));
    found
}

fn exclusive_directory(resource: &Resource) -> Option<String> {
    let mut parameters = mapping::map(resource).ok()?.parameters;
    let is_exclusive = parameters.get("fstype").is_some_and(|it| EXCLUSIVE_TYPES.contains(&it.as_str()));
    parameters.remove("directory").filter(|_| resource.kind == "fs" || is_exclusive)
}

/// The mount point of an entry of fstab(5) that is mounted at this path without a command.
fn entry_for_boot<'a>(fstab: &'a str, path: &str) -> Option<&'a str> {
    fstab.lines().filter(|line| !line.trim_start().starts_with('#')).find_map(|line| {
        let mut fields = line.split_whitespace().skip(1);
        let field = fields.next()?;
        let options = fields.nth(1).unwrap_or_default();
        let has = |option: &str| options.split(',').any(|it| it == option);
        let is_automatic = !has("noauto") || has("x-systemd.automount");
        (is_automatic && Path::new(&field.replace("\\040", " ")) == Path::new(path)).then_some(field)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_entries_that_mount_by_themselves_count() {
        for (line, expected) in [
            ("UUID=1a\t/srv/my\\040data/ ext4 defaults,nofail 0 2\r", Some("/srv/my\\040data/")),
            ("/dev/sdb /srv/my\\040data ext4", Some("/srv/my\\040data")),
            ("/dev/sdb /srv/my\\040data ext4 noauto,x-systemd.automount", Some("/srv/my\\040data")),
            ("/dev/sdb /srv/my\\040data ext4 rw,noauto", None),
            (" #/dev/sdb /srv/my\\040data ext4 defaults", None),
            ("/dev/sdb /srv ext4 defaults", None),
        ] {
            assert_eq!(entry_for_boot(&format!("\nproc\n{line}\n"), "/srv/my data"), expected, "{line}");
        }
    }
}

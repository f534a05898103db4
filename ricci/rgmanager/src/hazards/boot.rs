//! What this node does at boot without the cluster: the units and file systems of services that it would start.

use std::collections::BTreeSet;
use std::path::Path;

use management::judgement::diagnosis::facts::{Lack, LackFault};
use shared::agents::mapping::{self, Runner};
use shared::conf::model::{Conf, Node};

use super::{LIMIT, output};
use crate::systemd;

/// A second mount destroys these.
const EXCLUSIVE_TYPES: [&str; 5] = ["btrfs", "ext2", "ext3", "ext4", "xfs"];

pub(super) async fn is_cluster_enabled() -> Option<bool> {
    match output("systemctl", &["is-enabled", "rgmanager"]).await.trim() {
        "enabled" => Some(true),
        "disabled" => Some(false),
        _ => None,
    }
}

pub(super) async fn started_at_boot(conf: &Conf, node: &Node) -> Vec<Lack> {
    let services = conf.services.iter().filter(|it| !it.copies && shared::placement::is_allowed(conf, it, node.id));
    let (mut units, mut directories) = (BTreeSet::new(), BTreeSet::new());
    for resource in services.flat_map(shared::tree::start_order) {
        let Ok(mut mapped) = mapping::map(resource) else { continue };
        let is_exclusive = mapped.parameters.get("fstype").is_some_and(|it| EXCLUSIVE_TYPES.contains(&it.as_str()));
        match mapped.runner {
            Runner::Systemd { unit } => drop(units.insert(unit)),
            _ if resource.kind == "fs" || is_exclusive => directories.extend(mapped.parameters.remove("directory")),
            _ => {}
        }
    }
    let enabled = tokio::time::timeout(LIMIT, Box::pin(systemd::unsuitable(Path::new("systemctl"), &units)));
    let (enabled, fstab) = tokio::join!(enabled, tokio::time::timeout(LIMIT, tokio::fs::read("/etc/fstab")));
    let (enabled, fstab) = (enabled.unwrap_or_default(), fstab.ok().and_then(Result::ok).unwrap_or_default());
    let fstab = String::from_utf8_lossy(&fstab);
    let mounts = directories.into_iter().filter_map(|path| {
        let field = entry_for_boot(&fstab, &path)?.to_owned();
        Some((path, LackFault::InFstab { field }))
    });
    let plain = enabled.at_boot.into_iter().map(|unit| (unit, LackFault::Enabled { quadlet: None }));
    let quadlets = enabled.quadlets.into_iter().map(|(unit, file)| (unit, LackFault::Enabled { quadlet: Some(file) }));
    mounts.chain(plain).chain(quadlets).map(|(name, fault)| Lack { name, service: None, fault }).collect()
}

/// The mount point of an entry of fstab(5) that is mounted at this path without a command.
fn entry_for_boot<'a>(fstab: &'a str, path: &str) -> Option<&'a str> {
    fstab.lines().filter(|line| !line.trim_start().starts_with('#')).find_map(|line| {
        let mut fields = line.split_whitespace().skip(1);
        let (field, options) = (fields.next()?, fields.nth(1).unwrap_or_default());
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

//! Rules for where the file systems of services are mounted, and how they are exported.

mod gfs2;

use std::collections::{BTreeMap, BTreeSet};

use crate::agents::footprint::{FootprintItem, is_local_file_system, things};
use crate::agents::mapping::{self, MappedResource};
use crate::conf::check::{Context, Rule};
use crate::conf::document::ElementId;
use crate::conf::services::start_order;
use crate::conf::types::Resource;
use crate::ids::{ResourceName, ServiceName};
use crate::sentence;

pub(in crate::conf::check) const RULES: &[Rule] = &[
    check_system_folders,
    check_mount_order,
    check_cluster_file_systems,
    check_export_ids,
    gfs2::check_links,
    gfs2::check_exports,
];

/// A node needs these directories, and their parents, to run and to be a member.
const SYSTEM_FOLDERS: [&str; 28] = [
    "/bin",
    "/boot",
    "/dev/shm",
    "/etc/cluster/secrets",
    "/etc/corosync",
    "/etc/drbd.d",
    "/etc/lvm",
    "/etc/systemd/system",
    "/lib/modules",
    "/lib/systemd",
    "/lib64",
    "/proc",
    "/root",
    "/run/cluster",
    "/sbin",
    "/sys",
    "/usr/bin",
    "/usr/lib/modules",
    "/usr/lib/ocf",
    "/usr/lib/systemd",
    "/usr/lib64",
    "/usr/libexec/ricci",
    "/usr/sbin",
    "/var/lib/cluster",
    "/var/lib/cluster-folders",
    "/var/lib/corosync",
    "/var/lib/ricci",
    "/var/run/cluster",
];

/// Whether a mount there would hide files of the operating system or of the cluster.
pub fn hides_system_folder(path: &str) -> bool {
    path.starts_with('/') && SYSTEM_FOLDERS.iter().any(|folder| std::path::Path::new(folder).starts_with(path))
}

fn mount_point(resource: &Resource) -> Option<String> {
    things(resource).into_iter().find_map(|thing| match thing {
        FootprintItem::MountPoint { path, .. } => Some(path),
        _ => None,
    })
}

/// The resources of services with the elements that use them.
fn elements(ctx: &Context<'_>) -> BTreeMap<(ServiceName, ResourceName), ElementId> {
    let located = ctx.reading.resources.iter();
    located.map(|one| ((one.service.clone(), one.resource.name.clone()), one.element)).collect()
}

/// To stop the service, the agent kills every process that uses the file system.
fn check_system_folders(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    for located in &reading.resources {
        let Some(path) = mount_point(&located.resource).filter(|path| hides_system_folder(path)) else {
            continue;
        };
        let name = &located.resource.name;
        let text = sentence!("{name} is mounted at {path}, which the operating system needs", name, path);
        let hint = "use another folder, for example /srv/data";
        ctx.error("mount-point-system", ctx.document.place(located.element), text, hint);
    }
}

/// A later mount hides earlier mounts below it, so programs write to the wrong disk.
fn check_mount_order(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    let Some(conf) = &reading.conf else { return };
    let elements = elements(ctx);
    for service in &conf.services {
        let mut mounted: BTreeMap<String, &ResourceName> = BTreeMap::new();
        for resource in start_order::start_order(service) {
            let Some(path) = mount_point(resource) else { continue };
            let inside = format!("{}/", path.trim_end_matches('/'));
            let hidden = mounted.range(inside.clone()..).next().filter(|(other, _)| other.starts_with(&inside));
            if let Some((below, inner)) = hidden
                && let Some(element) = elements.get(&(service.name.clone(), (*inner).clone()))
            {
                let outer = &resource.name;
                let text = sentence!(
                    "{outer} is mounted at {path} after {inner} is mounted at {below}, and therefore hides it",
                    outer,
                    path,
                    inner,
                    below
                );
                let hint = sentence!("put {inner} after or inside {outer}", inner, outer);
                ctx.warning("mount-order", ctx.document.place(*element), text, hint);
            }
            mounted.entry(path).or_insert(&resource.name);
        }
    }
}

fn check_cluster_file_systems(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    let mut told = BTreeSet::new();
    for located in reading.resources.iter().filter(|located| located.resource.kind == "clusterfs") {
        let Some(fstype) = located.resource.attributes.get("fstype").filter(|fstype| is_local_file_system(fstype))
        else {
            continue;
        };
        if told.insert(&located.resource.name) {
            let name = &located.resource.name;
            let text = sentence!(
                "{fstype} is not a cluster file system: if two nodes mount {name} at the same time, its data \
                     is destroyed",
                fstype,
                name
            );
            ctx.error("cluster-fs-type", ctx.document.place(located.element), text, "use <fs> instead of <clusterfs>");
        }
    }
}

/// The kernel identifies an export by its ID; with a duplicate ID, clients see the wrong files.
fn check_export_ids(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    let mut known: BTreeMap<(String, String), String> = BTreeMap::new();
    for located in &reading.resources {
        let Ok(MappedResource { mut parameters, .. }) = mapping::map(&located.resource) else { continue };
        let mut take = |name: &str| parameters.remove(name);
        let (Some(id), Some(client), Some(path)) = (take("fsid"), take("clientspec"), take("directory")) else {
            continue;
        };
        let first = &*known.entry((id.clone(), client)).or_insert_with(|| path.clone());
        if *first != path {
            let text = sentence!(
                "{first} and {path} are exported with the same fsid {id}: clients see the wrong files",
                first,
                path,
                id
            );
            ctx.error("export-id-shared", ctx.document.place(located.element), text, "use a different fsid for each");
        }
    }
}

#[cfg(test)]
mod tests {
    /// The finding texts for a service's mounts.
    fn said(inside: &str) -> Vec<String> {
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes><rm>\
             <service name='s'>{inside}</service></rm></cluster>"
        );
        let rules = ["mount-point-system", "mount-order", "cluster-fs-type", "export-id-shared"];
        let findings = crate::conf::load(&text).findings.into_iter();
        findings.filter(|one| rules.contains(&one.rule.as_str())).map(|one| one.text.into()).collect()
    }

    fn fs(name: &str, path: &str, inside: &str) -> String {
        format!("<fs name='{name}' device='/dev/vg/{name}' mountpoint='{path}' fstype='ext4' fsid='7'>{inside}</fs>")
    }

    #[test]
    fn system_directory_as_mount_point_is_reported() {
        for path in ["/", "/var/", "/usr//"] {
            assert_eq!(said(&fs("x", path, "")).len(), 1, "{path}");
        }
        for path in ["/srv", "/var/lib/pgsql", "/home", "/opt"] {
            assert!(said(&fs("x", path, "")).is_empty(), "{path}");
        }
    }

    #[test]
    fn a_mount_that_a_later_one_hides_is_reported() {
        let (data, log) = (fs("data", "/data", ""), fs("log", "/data/log", ""));
        assert_eq!(
            said(&(log.clone() + &data)),
            ["fs:data is mounted at /data after fs:log is mounted at /data/log, and therefore hides it"]
        );
        assert!(said(&(data + &log)).is_empty());
        assert!(said(&fs("data", "/data", &log)).is_empty());
        assert!(said(&(fs("data2", "/data2", "") + &fs("data", "/data", ""))).is_empty());
    }

    #[test]
    fn a_local_file_system_is_no_cluster_file_system() {
        let clusterfs = |fstype: &str| format!("<clusterfs name='g' device='/dev/vg/g' mountpoint='/g' {fstype}/>");
        assert_eq!(said(&clusterfs("fstype='ext4'")).len(), 1);
        assert!(said(&clusterfs("fstype='gfs2'")).is_empty() && said(&clusterfs("")).is_empty());
    }

    #[test]
    fn two_folders_with_one_export_id_are_refused() {
        let export = |client: &str| {
            format!("<nfsexport name='e{client}'><nfsclient name='{client}' target='{client}'/></nfsexport>")
        };
        let (one, two) = (fs("one", "/one", &export("lan")), fs("two", "/two", ""));
        assert!(said(&(one.clone() + &two)).is_empty());
        let same = "<nfsexport name='e'><nfsclient name='c' target='lan'/></nfsexport>";
        let told = ["/one and /two are exported with the same fsid 7: clients see the wrong files"];
        assert_eq!(said(&(one.clone() + &fs("two", "/two", same))), told);
        assert!(said(&(one + &fs("two", "/two", &export("dmz")))).is_empty());
    }
}

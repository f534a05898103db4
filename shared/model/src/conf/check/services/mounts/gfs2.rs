//! Rules for setups in which GFS2 blocks or its locks do not protect files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::Context;
use crate::conf::view::LocatedResource;
use crate::ids::ServiceName;
use crate::sentence;

fn is_cluster_file_system(located: &&LocatedResource) -> bool {
    located.resource.kind == "clusterfs"
}

fn attribute<'a>(located: &'a LocatedResource, name: &str) -> &'a str {
    located.resource.attributes.get(name).map_or("", |value| value.trim())
}

/// dlm uses TCP, and with it only the first address of each node. corosync continues on the second link, so nobody is
/// fenced.
pub(super) fn check_links(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    let has_two_links = reading.conf.iter().flat_map(|conf| &conf.nodes).any(|node| node.altname.is_some());
    let Some(first) = reading.resources.iter().find(is_cluster_file_system).filter(|_| has_two_links) else { return };
    let name = &first.resource.name;
    let text = sentence!(
        "{name} hangs on all nodes if the first cluster link fails, because the lock manager (dlm) does not \
             use the second link",
        name
    );
    let hint = sentence!("use a bond of two network interfaces for the first link");
    ctx.warning("gfs2-two-links", ctx.document.place(first.element), text, hint);
}

/// The NFS server must keep the locks of its clients itself (`localflocks`), so other nodes do not see them.
pub(super) fn check_exports(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    let clients = reading.resources.iter().filter(|located| located.resource.kind == "nfsclient");
    let service = |name: &ServiceName| reading.conf.as_ref()?.service(name);
    // Folders by the services that can mount them for an export.
    let mut exported = BTreeSet::new();
    for client in clients {
        let needed = service(&client.service).into_iter().flat_map(|service| &service.needs);
        for name in needed.chain([&client.service]) {
            exported.extend(Path::new(attribute(client, "path")).ancestors().map(|folder| (name, folder)));
        }
    }
    let mut mounts: BTreeMap<&str, Vec<&LocatedResource>> = BTreeMap::new();
    for mount in reading.resources.iter().filter(is_cluster_file_system) {
        mounts.entry(attribute(mount, "device")).or_default().push(mount);
    }
    for uses in mounts.values() {
        let is_exported = |mount: &LocatedResource| {
            let folder = attribute(mount, "mountpoint");
            !folder.is_empty() && exported.contains(&(&mount.service, Path::new(folder)))
        };
        let Some(mount) = uses.iter().find(|mount| is_exported(mount)) else { continue };
        let name = &mount.resource.name;
        let place = ctx.document.place(mount.element);
        let has_copies = service(&mount.service).is_some_and(|service| service.copies);
        if let Some(other) = uses.iter().find(|other| has_copies || other.service != mount.service) {
            let text = sentence!(
                "{name} is exported by NFS and also mounted by {service}: locks do not reach other nodes, which can \
                 damage files",
                name,
                service = other.service
            );
            let hint =
                sentence!("mount the GFS2 file system only in the NFS service, and access its files only through NFS");
            ctx.warning("gfs2-nfs-shared", place, text, hint);
        } else if attribute(mount, "options").split(',').all(|option| option.trim() != "localflocks") {
            let text = sentence!(
                "{name} is exported by NFS without localflocks, so clients lose their locks in a failover",
                name
            );
            ctx.warning("gfs2-nfs-locks", place, text, sentence!("add localflocks to its mount options"));
        }
    }
}

#[cfg(test)]
mod tests {
    fn rules(altname: &str, options: &str, services: &str) -> Vec<String> {
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'>{altname}</clusternode>\
             </clusternodes><rm><resources><clusterfs name='g' device='/dev/vg/g' mountpoint='/g' options='{options}'/>\
             </resources>{services}</rm></cluster>"
        );
        let findings = crate::conf::load(&text).findings.into_iter();
        findings.map(|finding| finding.rule).filter(|rule| rule.starts_with("gfs2")).collect()
    }

    const WEB: &str = "<service name='web'><clusterfs ref='g'/></service>";
    const NFS: &str = "<service name='nfs'><clusterfs ref='g'><nfsexport name='e'><nfsclient name='c' target='lan'/>\
        </nfsexport></clusterfs></service>";

    #[test]
    fn second_link_gets_a_warning_only_with_gfs2_in_use() {
        assert_eq!(rules("<altname name='b'/>", "", WEB), ["gfs2-two-links"]);
        assert!(rules("<altname name='b'/>", "", "").is_empty() && rules("", "", WEB).is_empty());
    }

    #[test]
    fn export_needs_local_locks_and_the_only_mount() {
        assert_eq!(rules("", "noatime", NFS), ["gfs2-nfs-locks"]);
        assert!(rules("", "noatime,localflocks", NFS).is_empty());
        assert_eq!(rules("", "localflocks", &format!("{WEB}{NFS}")), ["gfs2-nfs-shared"]);
        let copies = "<service name='all' copies='all'><clusterfs ref='g'/></service><service name='nfs' needs='all'>\
            <nfsclient name='c' target='lan' path='/g/home'/></service>";
        assert_eq!(rules("", "localflocks", copies), ["gfs2-nfs-shared"]);
    }
}

//! The data of a cluster that its archive cannot bring back, with what to do about it. Pure.

use model::agents::footprint::{FootprintItem, things};
use model::conf::services::databases::{Database, DatabaseKind};
use model::conf::services::prerequisites::Prerequisite;
use model::conf::services::start_order::start_order;
use model::conf::types::{Conf, Service};
use model::rhel6_text::shell_word;
use model::sentence::Text;

use super::archive::ClusterArchive;
use super::source::has_lost_copies;
use crate::ccs::wording;

/// Empty if nothing is excluded.
pub(super) fn render(conf: &Conf, archive: &ClusterArchive) -> String {
    let mut lines = Vec::new();
    for service in &conf.services {
        let name = service.name.bare();
        lines.extend(of_service(service, archive).into_iter().map(|line| Text::from(format!("{name}: {line}"))));
    }
    if conf.fence_devices.iter().any(|device| device.agent == "fence_sbd") {
        lines.push("the SBD daemon of each node. After a rebuild, repeat --addsbd".into());
    }
    let lines = wording::bullets("excluded", &lines);
    if lines.is_empty() { lines } else { format!("The archive cannot bring back:\n{lines}") }
}

fn of_service(service: &Service, archive: &ClusterArchive) -> Vec<String> {
    let mut lines = Vec::from_iter(service.database.iter().map(|database| of_database(service, database, archive)));
    let mut copies = Vec::from_iter(service.prerequisites.iter().map(|prerequisite| match prerequisite {
        Prerequisite::Folder { name, .. } => format!("the replicated folder {name}"),
        Prerequisite::Application { project } => format!("the images and volumes of the Compose project {project}"),
    }));
    copies.extend(service.promoted.iter().map(|instance| format!("the data of the replicated resource {instance}")));
    if has_lost_copies(service) {
        lines.push(format!("{}. A rebuild leaves the service disabled", copies.join(", ")));
    }
    let is_folder = |path: &String| {
        let mut folders = service.prerequisites.iter();
        folders.any(|it| matches!(it, Prerequisite::Folder { mountpoint: Some(own), .. } if own == path))
    };
    for thing in start_order(service).into_iter().flat_map(things) {
        if let FootprintItem::MountPoint { path, device } = thing
            && !is_folder(&path)
        {
            lines.push(format!("the data in {path}. Connect the nodes to {device} before a rebuild"));
        }
    }
    if service.name.as_str().starts_with("vm:") {
        lines.push("the disks and the definition of the virtual machine".to_owned());
    } else if let Some(files) = archive.files.get(&service.name) {
        let paths = Vec::from_iter(files.declared.paths.iter().map(String::as_str)).join(", ");
        let except = Vec::from_iter(files.declared.except.iter().map(String::as_str)).join(", ");
        let except = if except.is_empty() { except } else { format!(", and {except}") };
        lines.push(format!("local files outside of {paths}{except}"));
    } else if service.database.is_none() && start_order(service).iter().any(|it| has_local_files(&it.kind)) {
        lines.push("its settings and local files, because the service has no synchronized files".to_owned());
    }
    lines
}

/// Whether a type of resource can be a server.
fn has_local_files(kind: &str) -> bool {
    !["service", "ip", "fs", "netfs", "clusterfs", "lvm", "drbd", "compose", "nfsclient", "nfsexport"].contains(&kind)
}

fn of_database(service: &Service, database: &Database, archive: &ClusterArchive) -> String {
    let name = shell_word(service.name.bare());
    match database.backup() {
        Some(_) if archive.disabled.contains(&service.name) => {
            format!("its data, because it is disabled. After a rebuild, run: ccs --restoredatabase {name} time=latest")
        }
        Some(backup) => format!("commits that are not archived in {}", backup.repository),
        None => {
            let cause = match database.kind {
                DatabaseKind::Postgresql => "it has no backups".to_owned(),
                other => format!("the cluster makes no backups of {}", other.title()),
            };
            format!("its data, because {cause}. After a rebuild, it waits for: clusvcadm --start-empty {name}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::archive::tests::sample;
    use super::*;

    #[test]
    fn each_kind_of_data_outside_of_the_archive_is_listed() {
        let text = "<cluster name='prod' config_version='1'><rm>\
            <service name='address'><ip address='10.0.0.1'/></service>\
            <service name='web' files='/etc/web'><systemd name='web' unit='nginx.service'/></service>\
            <service name='mail'><script name='mail' file='/etc/init.d/mail'/>\
              <fs name='spool' device='/dev/san/spool' mountpoint='/srv/spool'/></service>\
            <service name='shop'><drbd name='shop' resource='shop'>\
              <fs name='shop' device='/dev/drbd/by-res/shop/0' mountpoint='/srv/shop'/></drbd></service>\
            <service name='db'><database name='db' type='postgresql' backup_repository='/mnt/backup'/></service>\
            <service name='old'><database name='old' type='postgresql' backup_repository='/mnt/backup'/></service>\
            <service name='plain'><database name='plain' type='postgresql'/></service>\
            <service name='cache'><database name='cache' type='redis'/></service>\
            <vm name='guest'/></rm></cluster>";
        let expected = "The archive cannot bring back:\n\
            - web: local files outside of /etc/web\n\
            - mail: the data in /srv/spool. Connect the nodes to /dev/san/spool before a rebuild\n\
            - mail: its settings and local files, because the service has no synchronized files\n\
            - shop: the replicated folder shop. A rebuild leaves the service disabled\n\
            - db: commits that are not archived in /mnt/backup\n\
            - old: its data, because it is disabled. After a rebuild, run: ccs --restoredatabase old time=latest\n\
            - plain: its data, because it has no backups. After a rebuild, it waits for: clusvcadm --start-empty plain\n\
            - cache: its data, because the cluster makes no backups of Redis. After a rebuild, it waits for: \
              clusvcadm --start-empty cache\n\
            - guest: the disks and the definition of the virtual machine\n";
        assert_eq!(render(&model::conf::load_view(text).unwrap(), &sample(text)), expected);
    }
}

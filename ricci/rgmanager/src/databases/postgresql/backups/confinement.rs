//! Whether SELinux keeps the server from archiving. The cluster's own runs of pgBackRest are not confined, so they do
//! not show that.

use std::path::PathBuf;
use std::time::Duration;

use machine::atomic_files::off_loop;
use machine::selinux;
use model::conf::services::backups::{Backup, Storage};

/// Of packaging/selinux/luci_ricci.te.
const BOOLEAN: &str = "cluster_postgresql_archive";
/// For a folder on a server that does not respond.
const LABEL_WAIT: Duration = Duration::from_secs(5);

/// `folder_type`: the type in the label of a repository that is a folder.
fn is_allowed(storage: &Storage, folder_type: Option<&str>, has_boolean: bool) -> bool {
    match (storage, folder_type) {
        (Storage::Folder, Some("postgresql_db_t")) => true,
        (Storage::Folder, Some("nfs_t" | "cifs_t")) | (Storage::Ssh { .. } | Storage::S3(_), _) => has_boolean,
        (Storage::Folder, _) => false,
    }
}

pub(super) async fn may_prevent_archiving(backup: &Backup) -> bool {
    if !selinux::is_enforcing() {
        return false;
    }
    let path = PathBuf::from(&backup.repository.path);
    // A new folder inherits its label.
    let label = off_loop(move || path.ancestors().find_map(selinux::type_of));
    let folder_type = tokio::time::timeout(LABEL_WAIT, label).await.ok().flatten();
    !is_allowed(&backup.repository.storage, folder_type.as_deref(), selinux::is_on(BOOLEAN))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_needs_its_label_and_a_remote_repository_the_boolean() {
        let ssh = Storage::Ssh { user: "backup".into(), host: "vault".into(), port: 22 };
        for (storage, folder_type, expected) in [
            (&Storage::Folder, Some("postgresql_db_t"), [true, true]),
            (&Storage::Folder, Some("nfs_t"), [false, true]),
            (&Storage::Folder, Some("mnt_t"), [false, false]),
            (&Storage::Folder, None, [false, false]),
            (&ssh, Some("postgresql_db_t"), [false, true]),
        ] {
            assert_eq!([false, true].map(|on| is_allowed(storage, folder_type, on)), expected, "{folder_type:?}");
        }
        let module = include_str!("../../../../../../packaging/selinux/luci_ricci.te");
        assert!(module.contains(&format!("bool {BOOLEAN} false;")));
    }
}

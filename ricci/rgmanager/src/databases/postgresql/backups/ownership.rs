//! Whose history a repository holds, and whether this copy may add to it.
//!
//! The system identifier does not tell, because all machines from one image have the same. The names of the `Writer`
//! records do: each has the lineage of data that has archived there. A copy archives only after it has found one of its
//! own lineages among them, or no record at all. A file in the folder of generated files remembers that until the boot.

use std::path::{Path, PathBuf};

use model::conf::services::backups::Backup;

use super::catalog::Archive;
use super::pgbackrest::Pgbackrest;
use super::records::writer_lineage;
use crate::databases::{DriverResult, folder};

fn permit_name(backup: &Backup, data: &Path) -> String {
    let repository = model::conf::digest(&backup.repository.identity());
    format!("may-archive-{repository}-{}", folder::lineage(data).unwrap_or_default())
}

/// The file that allows the present data to archive in this repository.
pub(super) fn permit(backup: &Backup, run: &Path, data: &Path) -> PathBuf {
    run.join(permit_name(backup, data))
}

impl Pgbackrest {
    /// Whether the repository holds the history of this copy, or of nobody yet.
    pub(super) fn is_own(&self, archive: &Archive) -> bool {
        let data = &self.files.layout.data;
        let own = folder::lineages(data);
        let writers = Vec::from_iter(archive.records.iter().filter_map(|(_, name)| writer_lineage(name)));
        let is_recorded = writers.is_empty() || writers.iter().any(|lineage| own.contains(lineage));
        is_recorded && folder::lineage(data).is_some() && self.files.system().as_ref() == Some(&archive.system)
    }

    pub(super) fn may_archive(&self) -> bool {
        permit(&self.backup, &self.files.run, &self.files.layout.data).exists()
    }

    /// Reads the repository unless this copy has its permit, and creates that if the repository is its own.
    pub(super) async fn request_permit(&self) -> DriverResult<()> {
        let data = &self.files.layout.data;
        if self.may_archive() || folder::lineage(data).is_none() {
            return Ok(());
        }
        let name = permit_name(&self.backup, data);
        self.configure()?;
        let archive = self.listing().await?.ok_or_else(|| self.missing())?;
        // The data may have been replaced meanwhile.
        if self.is_own(&archive) && name == permit_name(&self.backup, data) {
            self.files.generate(&name, "The repository holds the history of this data.\n")?;
            self.files.wake_archiver();
        }
        Ok(())
    }
}

//! The retention of a repository that already has backups. The default of `keep` must never delete them.

use model::conf::services::backups::{Backup, KEEP, KEEP_DAYS_MAX};
use model::conf::services::databases::Database;
use model::sentence;

use super::review::catalog;
use super::{BackupEntries, RepositoryReport, Setup};
use crate::setup::databases::input::bare;
use crate::setup::review::{Finding, warning};

impl Setup {
    /// For a repository that the database does not write to now. Unless `keep` was entered, uses the longer of the
    /// repository's retention and that of the database. Returns a warning if the repository has no record of one.
    ///
    /// The longest retention stands for "delete nothing", because members of 0.6.0 reject any other word for it.
    pub fn inherit_retention(
        &mut self,
        entries: &BackupEntries,
        database: &Database,
        reports: &[RepositoryReport],
    ) -> Option<Finding> {
        let catalog = catalog(reports).filter(|it| !it.backups.is_empty() && bare(&entries.keep).is_empty())?;
        let recorded = catalog.writers.last().and_then(|writer| writer.keep_days);
        let own = database.backup().map_or(1, |Backup { keep_days, .. }| keep_days);
        let days = recorded.unwrap_or(KEEP_DAYS_MAX).clamp(own, KEEP_DAYS_MAX);
        self.attributes.insert(KEEP.to_owned(), format!("{days}d"));
        recorded.is_none().then(|| {
            warning(
                sentence!(
                    "{repository} does not record its retention, so the cluster will keep all backups",
                    repository = self.repository()
                ),
                sentence!("To limit its size, set a retention in the backup settings, such as keep=30d."),
            )
        })
    }
}

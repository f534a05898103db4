//! Deletes the backups that `keep` no longer needs. pgBackRest alone would do that only after a backup has succeeded,
//! which none does in a full repository, and it would count damaged backups.

use model::ids::Time;

use super::catalog::Archive;
use super::pgbackrest::Pgbackrest;
use crate::databases::DriverResult;

const DAY_MS: u64 = 86_400_000;

/// Whether a folder is that of a backup, such as `20261121-020003F` or `20261121-020003F_20261122-020004D`.
fn is_label(folder: &str) -> bool {
    let is_part = |part: &str| {
        let time = part.strip_suffix(['F', 'D', 'I']).unwrap_or_default();
        time.replace(|letter: char| letter.is_ascii_digit(), "0") == "00000000-000000"
    };
    folder.split('_').all(is_part)
}

impl Pgbackrest {
    /// The oldest time that must stay restorable.
    pub(super) fn kept_since(&self) -> Time {
        Time(super::now().0.saturating_sub(u64::from(self.backup.keep_days) * DAY_MS))
    }

    /// The folders of the backups before this one, and the others. pgBackRest drops a backup from its list first, so
    /// only the folders show what it has failed to delete.
    async fn folders_around(&self, label: &str) -> DriverResult<(Vec<String>, Vec<String>)> {
        let listed = self.run(&self.command(&["repo-ls", &format!("backup/{}", self.stanza)])).await?;
        Ok(listed.lines().filter(|it| is_label(it)).map(str::to_owned).partition(|it| it.as_str() < label))
    }

    /// pgBackRest also counts a complete backup that is not in its list yet.
    async fn count_full(&self, folders: &[String]) -> DriverResult<usize> {
        let mut count = 0;
        for folder in folders.iter().filter(|it| it.ends_with('F')) {
            let files = self.run(&self.command(&["repo-ls", &format!("backup/{}/{folder}", self.stanza)])).await?;
            count += usize::from(files.lines().any(|name| name == "backup.manifest"));
        }
        Ok(count)
    }

    /// The repository must be that of this primary. `is_retry`: the last attempt has failed, perhaps only on WAL files.
    pub(super) async fn expire(&self, mut archive: Archive, is_retry: bool) -> DriverResult<()> {
        let deleted = self.deleted_backups(&archive).await?;
        archive.verdict.damaged.extend(deleted.iter().cloned());
        let Some(oldest) = archive.oldest_needed(self.kept_since()) else { return Ok(()) };
        let (expired, kept) = self.folders_around(&oldest.label).await?;
        if expired.is_empty() && deleted.is_empty() && !is_retry {
            return Ok(());
        }
        let retention = format!("--repo1-retention-full={}", self.count_full(&kept).await?);
        let mut arguments = vec!["expire".to_owned(), retention];
        arguments.extend(self.tolerate_damaged_pages().await);
        let expire = self.writing_command(&[], &arguments);
        if let Err(why) = self.run_long(&expire, |_| ()).await {
            if !["No space left", "quota exceeded"].iter().any(|words| why.contains(words)) {
                return Err(why);
            }
            // pgBackRest writes its new list before it deletes anything.
            for label in expired.iter().rev() {
                self.run(&self.command(&["repo-rm", "--recurse", &format!("backup/{}/{label}", self.stanza)])).await?;
            }
            self.run_long(&expire, |_| ()).await?;
        }
        if let Some(left) = self.folders_around(&oldest.label).await?.0.first() {
            return Err(format!("pgBackRest reported success, but {} still has {left}", self.backup.repository));
        }
        if !expired.is_empty() {
            tracing::info!("database {}: deleted the expired backups {}", self.stanza, expired.join(", "));
        }
        Ok(())
    }
}

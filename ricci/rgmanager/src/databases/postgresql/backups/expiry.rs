//! Deletes the backups that `keep` no longer needs. pgBackRest alone would do that only after a backup has succeeded,
//! which none does in a full repository, and it would count damaged backups.

use shared::ids::Time;

use super::catalog::Archive;
use super::pgbackrest::Pgbackrest;
use crate::databases::server::Outcome;

const DAY_MS: u64 = 86_400_000;

impl Pgbackrest {
    /// The oldest time that must stay restorable.
    pub(super) fn kept_since(&self) -> Time {
        Time(super::now().0.saturating_sub(u64::from(self.backup.keep_days) * DAY_MS))
    }

    /// pgBackRest also counts a complete backup that is not in its list yet.
    async fn count_full_from(&self, label: &str) -> Outcome<usize> {
        let (root, mut count) = (format!("backup/{}", self.stanza), 0);
        for folder in self.run(&self.command(&["repo-ls", &root])).await?.lines() {
            if folder.ends_with('F') && folder >= label {
                let files = self.run(&self.command(&["repo-ls", &format!("{root}/{folder}")])).await?;
                count += usize::from(files.lines().any(|name| name == "backup.manifest"));
            }
        }
        Ok(count)
    }

    /// The repository must be that of this primary.
    pub(super) async fn expire(&self, mut archive: Archive) -> Outcome<()> {
        let deleted = self.deleted_backups(&archive).await?;
        archive.verdict.damaged.extend(deleted.iter().cloned());
        let Some(oldest) = archive.oldest_needed(self.kept_since()) else { return Ok(()) };
        let all = Vec::from_iter(archive.backups.iter().map(|it| &it.backup).filter(|it| !deleted.contains(&it.label)));

        let expired = Vec::from_iter(all.iter().take_while(|it| **it != oldest).map(|it| it.label.as_str()));
        if expired.is_empty() && deleted.is_empty() {
            return Ok(());
        }
        let kept = self.count_full_from(&oldest.label).await?;
        let expire = self.writing_command(&[], &["expire".to_owned(), format!("--repo1-retention-full={kept}")]);
        if let Err(why) = self.run(&expire).await {
            if !["No space left", "quota exceeded"].iter().any(|words| why.contains(words)) {
                return Err(why);
            }
            // pgBackRest writes its new list before it deletes anything.
            for label in expired.iter().rev() {
                self.run(&self.command(&["repo-rm", "--recurse", &format!("backup/{}/{label}", self.stanza)])).await?;
            }
            self.run(&expire).await?;
        }
        if !expired.is_empty() {
            tracing::info!("database {}: deleted the expired backups {}", self.stanza, expired.join(", "));
        }
        Ok(())
    }
}

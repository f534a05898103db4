//! Backups of a PostgreSQL database: starts the tasks that set them up, make one, restore one or test that.

use management::formats::period::Clock;
use management::setup::databases::backups::{BackupEntries, RestoreEntries, RestoreReview};
use management::setup::review::Review;
use model::ids::ServiceName;
use model::sentence;
use model::sentence::Text;
use procedures::databases::backups::BackUp;
use procedures::databases::restore::Restore;

use crate::app::tasks::lifecycle::Start;
use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;

/// Pages show the times of the browser, and the nodes have their own zone. A guess could restore the wrong hour.
fn clock_for(entries: &RestoreEntries) -> Result<Clock, AppError> {
    let utc = Clock::utc(crate::clock::now_ms().unsigned_abs() * 1000);
    if entries.target_us(utc, true)? != entries.target_us(Clock { offset_s: |_| 3600, ..utc }, true)? {
        return Err(AppError::field("time", sentence!("add the time zone, such as UTC or +01:00")));
    }
    Ok(utc)
}

fn changes(review: &Review) -> Text {
    Text::clauses(review.changes.iter().cloned())
}

impl App {
    /// Checks new or changed backups on the nodes. Changes nothing.
    pub async fn review_backups(
        &self,
        cluster: &Cluster,
        service: &ServiceName,
        entries: &BackupEntries,
    ) -> Result<(Review, Option<BackUp>), AppError> {
        Ok(Box::pin(BackUp::plan(&self.reach(cluster), service, entries)).await?)
    }

    /// Unless the review has errors, starts the task and also returns its ID.
    pub async fn set_backups(
        &self,
        who: &Principal,
        cluster: &Cluster,
        service: &ServiceName,
        entries: &BackupEntries,
    ) -> Result<(Review, Option<String>), AppError> {
        let (review, plan) = self.review_backups(cluster, service, entries).await?;
        let Some(plan) = plan else { return Ok((review, None)) };
        let start = Start::new(plan, "set-backups", service.as_str(), changes(&review));
        let task = self.start(who, cluster, Start { secret: entries.secrets(), ..start }).await?;
        Ok((review, Some(task)))
    }

    /// Returns the ID of the task.
    pub async fn back_up_now(
        &self,
        who: &Principal,
        cluster: &Cluster,
        service: &ServiceName,
    ) -> Result<String, AppError> {
        let plan = Box::pin(BackUp::now(&self.reach(cluster), service)).await?;
        self.start(who, cluster, Start::new(plan, "back-up-database", service.as_str(), "")).await
    }

    /// Checks a restore, or a test of one. Changes nothing. There is no plan if the review has errors.
    pub async fn review_restore(
        &self,
        cluster: &Cluster,
        service: &ServiceName,
        entries: &RestoreEntries,
        is_test: bool,
    ) -> Result<(RestoreReview, Option<Restore>), AppError> {
        Ok(Box::pin(Restore::plan(&self.reach(cluster), service, entries, clock_for(entries)?, is_test)).await?)
    }

    /// Starts what `review_restore` has planned for these entries. Returns the ID of the task.
    pub async fn start_restore(
        &self,
        who: &Principal,
        cluster: &Cluster,
        (review, plan): (&Review, Restore),
        entries: &RestoreEntries,
    ) -> Result<String, AppError> {
        let service = plan.service.clone();
        let action = if plan.is_test { "test-restore" } else { "restore-database" };
        let start = Start::new(plan, action, service.as_str(), changes(review));
        self.start(who, cluster, Start { secret: entries.backup.secrets(), ..start }).await
    }
}

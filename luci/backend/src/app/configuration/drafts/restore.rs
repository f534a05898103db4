//! Restores an earlier version from the console. An open draft keeps its changes, or the restoration is refused.

use model::conf::changes::diff::diff;
use model::conf::load_view;
use model::sentence;
use model::sentence::Text;

use super::{EditBase, after_steps, combine};
use crate::app::configuration::conf::{ChangeOutcome, CurrentConf};
use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;
use crate::repo::configuration::drafts::StepContent;
use crate::repo::configuration::versions::StoredConf;

/// The text of a draft before and after an earlier version is restored in it.
pub struct RestoredDraft {
    before: String,
    after: String,
}

/// Whether `next` takes back something that `draft` has changed in `base`.
fn loses_changes(base: &str, draft: &str, next: &str) -> bool {
    let [Some(base), Some(draft), Some(next)] = [base, draft, next].map(load_view) else { return true };
    let kept = diff(&base, &next);
    diff(&base, &draft).iter().any(|change| !kept.contains(change))
}

impl App {
    /// `None` if the user has no draft. Fails with a conflict if the draft would lose a change.
    pub async fn restored_draft(
        &self,
        who: &Principal,
        cluster: &Cluster,
        old: &StoredConf,
    ) -> Result<Option<RestoredDraft>, AppError> {
        let Some(draft) = self.repo.draft(cluster.id, who.id).await? else { return Ok(None) };
        if self.current_conf(cluster).await?.stored.version != draft.base {
            let text = "Your draft is based on an older version. Update or discard the draft first.";
            return Err(AppError::Conflict(text.into()));
        }
        let base = self.base_of(cluster, &draft).await?;
        let before = after_steps(&base.text, &draft.steps)?;
        let restored = StoredConf { version: base.version, ..old.clone() };
        let combined = combine((&base.text, &draft.steps), &before, &restored).text;
        let Some(after) = combined.filter(|after| !loses_changes(&base.text, &before, after)) else {
            let changes = Text::clauses(draft.steps.iter().map(|step| step.said()));
            let text =
                sentence!("This conflicts with your draft ({changes}). Apply or discard the draft first.", changes);
            return Err(AppError::Conflict(text.into()));
        };
        Ok(Some(RestoredDraft { before, after }))
    }

    /// `is_previewed`: the user has seen what happens to running services, so no draft is needed for that.
    pub async fn restore_version(
        &self,
        who: &Principal,
        cluster: &Cluster,
        (base, is_previewed): (EditBase, bool),
        old: StoredConf,
    ) -> Result<ChangeOutcome, AppError> {
        let message = Text::from(sentence!("version {version} restored", version = old.version));
        match self.restored_draft(who, cluster, &old).await? {
            Some(RestoredDraft { before, after }) => {
                let changed = "your draft has changed since you opened this page; reload the page and try again";
                let step = |current: &CurrentConf| match current.stored.text == before {
                    true => Ok(StepContent::Text(after)),
                    false => Err(AppError::Conflict(changed.into())),
                };
                self.add_step(who, cluster, base.version, &message, step).await
            }
            None if is_previewed && !base.to_draft => {
                self.put_text(who, cluster, base.version, message, old.text).await
            }
            None => self.change_text(who, cluster, base, message, old.text).await,
        }
    }
}

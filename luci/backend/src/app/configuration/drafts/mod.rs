//! Drafts collect several edits, which are reviewed and applied together. While a user has a draft for a cluster, pages
//! show the resulting configuration, and forms add changes to the draft. If the configuration has changed in the
//! meantime, the user decides for each conflicting object.

pub mod restore;

use model::conf::check::services::{data, without_fencing};
use model::conf::edit;
use model::conf::{self, Document, Finding, LoadedConf};
use model::ids::ConfVersion;
use model::sentence;
use model::sentence::Text;

use super::conf::{ChangeOutcome, ConfChange, check_message, moved, raise_version, refused, shorten_message};
use super::conflicts::{ConcurrentChanges, Merge, Resolution, words};
use super::form_base::{Choices, FormBase};
use super::secrets::in_edits;
use crate::app::{App, AppError, Principal, errors_of};
use crate::repo::clusters::Cluster;
use crate::repo::configuration::drafts::{Step, StepContent};
use crate::repo::configuration::versions::StoredConf;

/// Maximum number of changes in a draft.
const STEPS_MAX: usize = 500;

/// A draft, prepared for review.
#[derive(Debug, Clone)]
pub struct Review {
    /// Every button of the review is refused once the draft has another state.
    pub state: FormBase,
    pub steps: Vec<Step>,
    pub before: String,
    pub after: String,
    pub words: Vec<Text>,
    pub findings: Vec<Finding>,
    pub moved: Option<ConcurrentChanges>,
}

/// A draft with its texts.
pub(in crate::app) struct OpenDraft {
    base: StoredConf,
    steps: Vec<Step>,
    /// The configuration after all steps.
    result: StoredConf,
}

fn with_text(version: &StoredConf, text: String) -> StoredConf {
    StoredConf { digest: conf::digest(&text), text, ..version.clone() }
}

impl OpenDraft {
    fn merge<'a>(&'a self, newest: &'a StoredConf) -> Option<Merge<'a>> {
        Merge::new(&self.base.text, &self.result.text, newest)
    }

    /// The draft on top of the latest version; `None` if the user must resolve a conflict first.
    fn updated(&self, newest: &StoredConf) -> Option<StoredConf> {
        match newest.version == self.base.version {
            true => Some(self.result.clone()),
            false => Some(with_text(newest, self.merge(newest)?.combined()?)),
        }
    }

    /// The steps for the latest version. A step of which nothing remains is left out.
    fn steps_on(&self, newest: &StoredConf, resolution: &Resolution) -> Result<Vec<Step>, AppError> {
        let mut original = self.base.text.clone();
        let mut text = newest.text.clone();
        let mut steps = Vec::new();
        for step in &self.steps {
            original = after_step(&original, &step.content)?;
            let merge = Merge::new(&self.base.text, &original, newest);
            let merged = merge.ok_or_else(|| moved(self.base.version, newest))?.text(resolution);
            if merged == text {
                continue;
            }
            // Edits are much smaller than the whole text.
            let still_fits = after_step(&text, &step.content).is_ok_and(|after| after == merged);
            let content = if still_fits { step.content.clone() } else { StepContent::Text(merged.clone()) };
            steps.push(Step { content, ..step.clone() });
            text = merged;
        }
        Ok(steps)
    }
}

/// The text after one change.
pub(super) fn after_step(text: &str, content: &StepContent) -> Result<String, AppError> {
    match content {
        StepContent::Text(whole) => Ok(whole.clone()),
        StepContent::Edits(edits) => {
            let mut document = Document::parse(text).0;
            edit::apply_all(&mut document, edits).map_err(|(_, error)| refused(error))?;
            Ok(document.print())
        }
    }
}

/// Errors of `after` that `before` does not have.
pub(super) fn new_errors(before: &LoadedConf, after: &LoadedConf) -> Vec<Finding> {
    let mut findings = after.findings.clone();
    conf::drop_known_errors(&before.findings, &mut findings);
    errors_of(&findings).cloned().collect()
}

pub(super) fn outdated_page() -> AppError {
    AppError::Conflict("your draft has changed since you opened this page; reload the page and try again".into())
}

impl App {
    /// The configuration that a user sees and edits: the draft, or the latest version.
    pub async fn working_conf(&self, who: &Principal, cluster: &Cluster) -> Result<Option<StoredConf>, AppError> {
        match self.draft_conf(who, cluster).await? {
            Some(draft) => Ok(Some(draft)),
            None => Ok(self.repo.newest_conf(cluster.id).await?),
        }
    }

    /// The configuration of the user's draft. It includes later versions, unless they conflict with the draft. Queries
    /// no node.
    pub async fn draft_conf(&self, who: &Principal, cluster: &Cluster) -> Result<Option<StoredConf>, AppError> {
        let Some(draft) = self.load_draft(who, cluster).await? else { return Ok(None) };
        let updated = self.repo.newest_conf(cluster.id).await?.and_then(|newest| draft.updated(&newest));
        let shown = updated.unwrap_or(draft.result);
        self.shown_drafts.add((cluster.id, who.id), &shown);
        Ok(Some(shown))
    }

    async fn load_draft(&self, who: &Principal, cluster: &Cluster) -> Result<Option<OpenDraft>, AppError> {
        let Some(draft) = self.repo.draft(cluster.id, who.id).await? else { return Ok(None) };
        let base = self.repo.conf(cluster.id, draft.base).await?;
        let base = base.ok_or_else(|| AppError::NoSuch { what: "version", name: draft.base.to_string() })?;
        let text = draft.steps.iter().try_fold(base.text.clone(), |text, step| after_step(&text, &step.content))?;
        Ok(Some(OpenDraft { result: with_text(&base, text), base, steps: draft.steps }))
    }

    pub(in crate::app) async fn open_draft(&self, who: &Principal, cluster: &Cluster) -> Result<OpenDraft, AppError> {
        let draft = self.load_draft(who, cluster).await?;
        draft.ok_or_else(|| AppError::Conflict("you have no draft for this cluster; start one under Configure".into()))
    }

    /// Fails unless the draft is in the state that its review has shown.
    async fn reviewed_draft(&self, who: &Principal, cluster: &Cluster, state: FormBase) -> Result<OpenDraft, AppError> {
        let draft = Some(self.open_draft(who, cluster).await?).filter(|draft| FormBase::of(&draft.result) == state);
        draft.ok_or_else(|| {
            AppError::Conflict(
                "Nothing was done, because your draft has changed in another tab. Review it again.".into(),
            )
        })
    }

    /// Starts a draft from the latest version.
    pub async fn begin_draft(&self, who: &Principal, cluster: &Cluster) -> Result<(), AppError> {
        let current = self.current_conf(cluster).await?;
        Ok(self.repo.begin_draft(cluster.id, who.id, current.stored.version).await?)
    }

    /// Discards a draft.
    pub async fn discard_draft(&self, who: &Principal, cluster: &Cluster, state: FormBase) -> Result<(), AppError> {
        let draft = self.reviewed_draft(who, cluster, state).await?;
        self.repo.remove_draft(cluster.id, who.id).await?;
        let detail = sentence!("{count} changes", count = draft.steps.len());
        Ok(self.audit(who, Some(&cluster.name), "discard-draft", &cluster.name, &detail, "done").await?)
    }

    /// Undoes the last change.
    pub async fn undo_step(&self, who: &Principal, cluster: &Cluster, state: FormBase) -> Result<Text, AppError> {
        let lock = self.conf_lock.of(cluster.id);
        let _one_at_a_time = lock.lock().await;
        let mut draft = self.reviewed_draft(who, cluster, state).await?;
        let step = draft.steps.pop();
        let step = step.ok_or_else(|| AppError::Conflict("the draft is empty".into()))?;
        self.repo.set_draft(cluster.id, who.id, draft.base.version, &draft.steps).await?;
        Ok(step.said())
    }

    /// Adds a change to the user's draft, which is created if necessary. `base`: the text that the change was made for.
    pub(in crate::app) async fn add_to_draft(
        &self,
        who: &Principal,
        cluster: &Cluster,
        base: FormBase,
        message: &Text,
        content: StepContent,
    ) -> Result<ChangeOutcome, AppError> {
        let lock = self.conf_lock.of(cluster.id);
        let _one_at_a_time = lock.lock().await;
        let newest = self.repo.newest_conf(cluster.id).await?.ok_or_else(outdated_page)?;
        let (before, mut steps) = match self.load_draft(who, cluster).await? {
            None => (newest, Vec::new()),
            Some(draft) => match draft.updated(&newest).filter(|_| newest.version != draft.base.version) {
                Some(updated) => (updated, draft.steps_on(&newest, &Resolution::new())?),
                None => (draft.result, draft.steps),
            },
        };
        if FormBase::of(&before) != base {
            return Err(AppError::Conflict("the configuration was changed at the same moment; try again".into()));
        }
        if steps.len() >= STEPS_MAX {
            return Err(AppError::Conflict(
                sentence!("the draft has reached the limit of {max} changes; apply it first", max = STEPS_MAX).into(),
            ));
        }
        let content = self.checked_step(cluster, &before.text, content).await?;
        steps.push(Step { message: message.to_string(), sentence: message.sentence().cloned(), content });
        self.repo.begin_draft(cluster.id, who.id, before.version).await?;
        self.repo.set_draft(cluster.id, who.id, before.version, &steps).await?;
        Ok(ChangeOutcome { draft: Some(steps.len()), ..ChangeOutcome::only(before.version) })
    }

    /// The change with references in place of its passwords. Fails if it adds an error.
    async fn checked_step(
        &self,
        cluster: &Cluster,
        before: &str,
        content: StepContent,
    ) -> Result<StepContent, AppError> {
        let sealed = self.seal(cluster, before, &after_step(before, &content)?).await?;
        let content = match content {
            _ if sealed.replaced.is_empty() => content,
            StepContent::Edits(edits) => StepContent::Edits(in_edits(&edits, &sealed.replaced)?),
            StepContent::Text(_) => StepContent::Text(sealed.text),
        };
        let after = after_step(before, &content)?;
        if after == before {
            return Err(AppError::Conflict("no changes: the draft already has these settings".into()));
        }
        let loaded = conf::load(&after);
        if !loaded.document.is_well_formed() {
            return Err(AppError::Findings(loaded.findings));
        }
        let wrong = new_errors(&conf::load(before), &loaded);
        if wrong.is_empty() { Ok(content) } else { Err(AppError::Findings(wrong)) }
    }

    /// Everything to review before a draft is applied.
    pub async fn review(&self, who: &Principal, cluster: &Cluster) -> Result<Review, AppError> {
        let draft = self.open_draft(who, cluster).await?;
        let newest = self.current_conf(cluster).await?.stored;
        let moved = if newest.version == draft.base.version {
            None
        } else {
            let conflicts = draft.merge(&newest).map(|merge| merge.conflicts()).unwrap_or_default();
            Some(ConcurrentChanges { conflicts, ..self.changes_since(cluster, &draft.base, &newest).await? })
        };
        let loaded = conf::load(&draft.result.text);
        let differences = self.agent_differences(cluster, &loaded).await?;
        let before = conf::load(&draft.base.text);
        let mut findings = data::check_data(&before, &loaded);
        findings.extend(without_fencing::review_new_risks(&before, &loaded));
        findings.extend(loaded.findings);
        conf::drop_known_errors(&before.findings, &mut findings);
        findings.extend(differences);
        Ok(Review {
            state: FormBase::of(&draft.result),
            words: words(&draft.base.text, &draft.result.text),
            steps: draft.steps,
            before: draft.base.text,
            after: draft.result.text,
            findings,
            moved,
        })
    }

    /// The next version, with the user's draft if there is one. An outdated draft counts as updated, because its own text
    /// would undo the later versions. `None` while the user must resolve a conflict.
    pub(in crate::app) async fn next_conf(
        &self,
        who: &Principal,
        cluster: &Cluster,
    ) -> Result<Option<String>, AppError> {
        let newest = self.current_conf(cluster).await?.stored;
        let next = match self.load_draft(who, cluster).await? {
            Some(draft) => draft.updated(&newest),
            None => Some(newest.clone()),
        };
        next.map(|next| raise_version(&next.text, newest.version)).transpose()
    }

    /// Updates a draft to the latest version.
    pub async fn move_draft(
        &self,
        who: &Principal,
        cluster: &Cluster,
        state: FormBase,
        choices: &Choices,
    ) -> Result<ConfVersion, AppError> {
        let lock = self.conf_lock.of(cluster.id);
        let _one_at_a_time = lock.lock().await;
        let draft = self.reviewed_draft(who, cluster, state).await?;
        let newest = self.current_conf(cluster).await?.stored;
        let merge = draft.merge(&newest).ok_or_else(|| moved(draft.base.version, &newest))?;
        let Some(resolution) = merge.resolve(choices) else {
            let version = newest.version;
            let text = sentence!("Your draft was not updated. Choose what to keep of version {version}.", version);
            return Err(AppError::Conflict(text.into()));
        };
        self.repo.set_draft(cluster.id, who.id, newest.version, &draft.steps_on(&newest, &resolution)?).await?;
        Ok(newest.version)
    }

    /// Applies a draft as one version and deletes the draft.
    pub async fn apply_draft(
        &self,
        who: &Principal,
        cluster: &Cluster,
        state: FormBase,
        message: &str,
    ) -> Result<ChangeOutcome, AppError> {
        let draft = self.reviewed_draft(who, cluster, state).await?;
        if draft.steps.is_empty() {
            return Err(AppError::Conflict("the draft is empty".into()));
        }
        check_message(message)?;
        let message = match message.trim() {
            "" => shorten_message(Text::clauses(draft.steps.iter().map(Step::said))),
            given => given.into(),
        };
        let base = Some(draft.base.version);
        let change = ConfChange { cluster, user: &who.name, who: Some(who), message: message.clone(), base };
        let result = change.carry_out(self, |current| raise_version(&draft.result.text, current.stored.version)).await;
        self.audit_failure(who, cluster, &message, &result).await?;
        // Another tab may have added a change while the nodes were saving the version.
        if result.is_ok() && self.reviewed_draft(who, cluster, state).await.is_ok() {
            self.repo.remove_draft(cluster.id, who.id).await?;
        }
        result
    }
}

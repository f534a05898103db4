//! Drafts collect several edits, which are reviewed and applied together. While a user has a draft for a cluster, pages
//! show the resulting configuration, and forms add changes to the draft. If the configuration has changed in the
//! meantime, the user decides for each conflicting object.

mod catch_up;
mod keep_both;
mod merge;
mod restore;

use std::collections::BTreeSet;

use model::conf::changes::delta::{Delta, ServiceChange};
use model::conf::changes::diff::diff;
use model::conf::check::services::{data, without_fencing};
use model::conf::edit::{self, Edit};
use model::conf::services::placement::PlacementRule;
use model::conf::services::without_fencing::REQUIRE_FENCING;
use model::conf::{self, Document, Finding, LoadedConf};
use model::ids::{ConfVersion, ServiceName};
use model::sentence;
use model::sentence::Text;

use super::conf::{
    ChangeOutcome, ConfChange, ConfDerivation, CurrentConf, check_message, moved, or_edited, raise_version, refused,
    shorten_message,
};
use super::secrets::in_edits;
use crate::app::{App, AppError, Principal, errors_of};
use crate::repo::clusters::Cluster;
use crate::repo::configuration::drafts::{Draft, Step, StepContent};
use crate::repo::configuration::versions::StoredConf;
use crate::watcher::StreamState;
use catch_up::has_same_effect;
use keep_both::keep_both;
use merge::merge;

/// Maximum number of changes in a draft.
const STEPS_MAX: usize = 500;

/// The base version and destination of a change submitted from a form.
#[derive(Debug, Clone, Copy)]
pub struct EditBase {
    pub version: ConfVersion,
    /// Add the change to the user's draft, which is created if necessary, instead of applying it.
    pub to_draft: bool,
}

/// An object that was changed both in the draft and in the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    pub subject: String,
    /// The change in the draft.
    pub mine: Vec<Text>,
    /// The change in the cluster.
    pub theirs: Vec<Text>,
    /// Both changes can be kept.
    pub both: bool,
}

/// How to resolve objects that were changed both in the draft and in the cluster. For unlisted objects, the draft wins.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Choices {
    /// The draft's change is discarded.
    pub theirs: Vec<String>,
    /// Both changes are kept.
    pub both: Vec<String>,
}

/// Changes to the configuration since the draft was started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConcurrentChanges {
    pub newest: ConfVersion,
    /// Newer versions: number, author and message. A version that was saved on a node has no author.
    pub versions: Vec<(ConfVersion, Option<String>, Text)>,
    pub words: Vec<Text>,
    pub conflicts: Vec<Conflict>,
    /// The text after an update that keeps the changes of both sides; `None` if the user must choose.
    pub updated: Option<String>,
}

/// A draft, prepared for review.
#[derive(Debug, Clone)]
pub struct Review {
    pub draft: Draft,
    pub before: String,
    pub after: String,
    pub words: Vec<Text>,
    pub findings: Vec<Finding>,
    pub moved: Option<ConcurrentChanges>,
}

/// Differences between two texts, each with its object.
fn changes(before: &str, after: &str) -> Vec<(String, Text)> {
    match (conf::load_view(before), conf::load_view(after)) {
        (Some(before), Some(after)) => {
            diff(&before, &after).into_iter().map(|change| (change.subject, change.sentence.into())).collect()
        }
        _ => Vec::new(),
    }
}

fn subjects(before: &str, after: &str) -> BTreeSet<String> {
    changes(before, after).into_iter().map(|(subject, _)| subject).collect()
}

/// The text after one change.
fn after_step(text: &str, content: &StepContent) -> Result<String, AppError> {
    match content {
        StepContent::Text(whole) => Ok(whole.clone()),
        StepContent::Edits(edits) => {
            let mut document = Document::parse(text).0;
            edit::apply_all(&mut document, edits).map_err(|(_, error)| refused(error))?;
            Ok(document.print())
        }
    }
}

/// The text after all changes.
fn after_steps(base: &str, steps: &[Step]) -> Result<String, AppError> {
    steps.iter().try_fold(base.to_owned(), |text, step| after_step(&text, &step.content))
}

/// Errors of `after` that `before` does not have.
pub(super) fn new_errors(before: &LoadedConf, after: &LoadedConf) -> Vec<Finding> {
    let mut findings = after.findings.clone();
    conf::drop_known_errors(&before.findings, &mut findings);
    errors_of(&findings).cloned().collect()
}

/// Applies an edit of the whole text to a newer version.
fn merge_text(before: &str, edited: &str, onto: &str, newest: ConfVersion, message: &Text) -> Result<String, AppError> {
    // Both sides have different version numbers, which must not cause a conflict.
    let merged = merge(&raise_version(before, newest)?, &raise_version(edited, newest)?, &raise_version(onto, newest)?)
        .map_err(|clashes| {
            let lines: BTreeSet<usize> = clashes.iter().map(|clash| clash.line).collect();
            let lines: Vec<String> = lines.iter().map(ToString::to_string).collect();
            AppError::Conflict(
                sentence!(
                    "the change \"{message}\" conflicts with version {newest} (near line {lines} of the version that \
                your draft is based on); undo the change, move the draft to the new version, and make the \
                change again",
                    message,
                    newest,
                    lines = lines.join(", ")
                )
                .into(),
            )
        })?;
    let loaded = conf::load(&merged);
    if !loaded.document.is_well_formed() {
        return Err(AppError::Findings(loaded.findings));
    }
    Ok(merged)
}

/// Reapplies a draft's changes to the latest version; returns the changes and the resulting text.
fn repeat_steps(
    base: &str,
    steps: &[Step],
    newest: &StoredConf,
    choices: &Choices,
) -> Result<(Vec<Step>, String), AppError> {
    // Both histories, change by change: the original draft, and the draft on the latest version.
    let mut made = base.to_owned();
    let mut text = newest.text.clone();
    let mut repeated = Vec::new();
    for step in steps {
        let mut step = step.clone();
        let before = std::mem::take(&mut made);
        made = after_step(&before, &step.content)?;
        let is_in = |subjects: &[String]| step.subjects.iter().any(|subject| subjects.contains(subject));
        if is_in(&choices.theirs) {
            continue;
        }
        let both = is_in(&choices.both);
        match &step.content {
            StepContent::Text(whole) => {
                let merged = merge_text(&before, whole, &text, newest.version, &step.said())?;
                step.subjects = subjects(&text, &merged).into_iter().collect();
                step.content = StepContent::Text(merged);
            }
            StepContent::Edits(edits) if both => {
                let before = Document::parse(&before).0;
                let onto = Document::parse(&text).0;
                step.content = StepContent::Edits(edits.iter().map(|edit| keep_both(edit, &before, &onto)).collect());
            }
            StepContent::Edits(_) => {}
        }
        text = after_step(&text, &step.content).map_err(|error| {
            AppError::Conflict(
                sentence!(
                    "cannot apply your change \"{message}\" to version {version}: {error}; choose “Keep \
                         theirs” to discard this change",
                    message = step.said(),
                    version = newest.version,
                    error = error.text()
                )
                .into(),
            )
        })?;
        repeated.push(step);
    }
    Ok((repeated, text))
}

/// The changes of a draft on top of another text than its base.
struct Combination {
    conflicts: Vec<Conflict>,
    /// `None` unless it has all changes of both sides.
    text: Option<String>,
}

/// `after`: the text of the draft.
fn combine((base, steps): (&str, &[Step]), after: &str, other: &StoredConf) -> Combination {
    let mine = changes(base, after);
    let theirs = changes(base, &other.text);
    let about = |changes: &[(String, Text)], subject: &str| -> Vec<Text> {
        changes.iter().filter(|(of, _)| of == subject).map(|(_, words)| words.clone()).collect()
    };
    let both: BTreeSet<&String> = mine
        .iter()
        .map(|(subject, _)| subject)
        .filter(|subject| theirs.iter().any(|(other, _)| other == *subject))
        .collect();
    // Both changes can be kept if the merged configuration shows all of them.
    let choices = Choices { both: both.iter().map(|&subject| subject.clone()).collect(), ..Choices::default() };
    let updated = repeat_steps(base, steps, other, &choices).ok().map(|(_, text)| text);
    let merged = updated.as_ref().map(|text| changes(base, text)).unwrap_or_default();
    let conflicts: Vec<Conflict> = both
        .into_iter()
        .map(|subject| {
            let mine = about(&mine, subject);
            let theirs = about(&theirs, subject);
            let both = mine.iter().chain(&theirs).all(|words| merged.iter().any(|(_, other)| other == words));
            Conflict { subject: subject.clone(), mine, theirs, both }
        })
        .collect();
    Combination { text: updated.filter(|_| conflicts.iter().all(|conflict| conflict.both)), conflicts }
}

/// Whether a service without fencing could do something twice after the change. The review of a draft says what.
pub fn adds_double_runs(before: &str, after: &str) -> bool {
    after.contains(REQUIRE_FENCING)
        && !without_fencing::review_new_risks(&conf::load(before), &conf::load(after)).is_empty()
}

impl App {
    /// The configuration that a user sees and edits: the draft, or the latest version.
    pub async fn working_conf(&self, who: &Principal, cluster: &Cluster) -> Result<Option<StoredConf>, AppError> {
        match self.repo.draft(cluster.id, who.id).await? {
            Some(draft) => {
                let base = self.base_of(cluster, &draft).await?;
                let text = after_steps(&base.text, &draft.steps)?;
                Ok(Some(StoredConf { text, ..base }))
            }
            None => Ok(self.repo.newest_conf(cluster.id).await?),
        }
    }

    /// The text of the user's draft, for comparing it with the cluster. An outdated draft counts as updated, unless it
    /// has a conflict. Queries no node.
    pub async fn updated_draft(&self, who: &Principal, cluster: &Cluster) -> Result<Option<String>, AppError> {
        let Some(draft) = self.repo.draft(cluster.id, who.id).await? else { return Ok(None) };
        let base = self.base_of(cluster, &draft).await?;
        let after = after_steps(&base.text, &draft.steps)?;
        let newer = self.repo.newest_conf(cluster.id).await?.filter(|newest| newest.version != draft.base);
        let Some(newest) = newer else { return Ok(Some(after)) };
        let updated = self.moved(cluster, (&base, &draft.steps), &after, &newest).await?.updated;
        Ok(Some(updated.unwrap_or(after)))
    }

    async fn base_of(&self, cluster: &Cluster, draft: &Draft) -> Result<StoredConf, AppError> {
        let base = self.repo.conf(cluster.id, draft.base).await?;
        base.ok_or_else(|| AppError::NoSuch { what: "version", name: draft.base.to_string() })
    }

    pub(in crate::app) async fn open_draft(&self, who: &Principal, cluster: &Cluster) -> Result<Draft, AppError> {
        let draft = self.repo.draft(cluster.id, who.id).await?;
        draft.ok_or_else(|| AppError::Conflict("you have no draft for this cluster; start one under Configure".into()))
    }

    /// Starts a draft from the latest version.
    pub async fn begin_draft(&self, who: &Principal, cluster: &Cluster) -> Result<(), AppError> {
        let current = self.current_conf(cluster).await?;
        Ok(self.repo.begin_draft(cluster.id, who.id, current.stored.version).await?)
    }

    /// Discards a draft.
    pub async fn discard_draft(&self, who: &Principal, cluster: &Cluster) -> Result<(), AppError> {
        let draft = self.open_draft(who, cluster).await?;
        self.repo.remove_draft(cluster.id, who.id).await?;
        let detail = sentence!("{count} changes", count = draft.steps.len());
        Ok(self.audit(who, Some(&cluster.name), "discard-draft", &cluster.name, &detail, "done").await?)
    }

    /// Undoes the last change.
    pub async fn undo_step(&self, who: &Principal, cluster: &Cluster) -> Result<Text, AppError> {
        let lock = self.conf_lock.of(cluster.id);
        let _one_at_a_time = lock.lock().await;
        let mut draft = self.open_draft(who, cluster).await?;
        let step = draft.steps.pop();
        let step = step.ok_or_else(|| AppError::Conflict("the draft is empty".into()))?;
        self.repo.set_draft(cluster.id, who.id, draft.base, &draft.steps).await?;
        Ok(step.said())
    }

    /// Saves the changes from a form: in the user's draft if there is one or if the user asks for it, otherwise as a
    /// new version.
    pub async fn change_conf(
        &self,
        who: &Principal,
        cluster: &Cluster,
        base: EditBase,
        message: impl Into<Text>,
        make: impl FnOnce(&CurrentConf) -> Result<Vec<Edit>, AppError> + Send,
    ) -> Result<ChangeOutcome, AppError> {
        let message: &Text = &message.into();
        self.change_conf_boxed(who, cluster, base, message, Box::new(make)).await
    }

    async fn change_conf_boxed(
        &self,
        who: &Principal,
        cluster: &Cluster,
        base: EditBase,
        message: &Text,
        make: ConfDerivation<'_, Vec<Edit>>,
    ) -> Result<ChangeOutcome, AppError> {
        let has_draft = self.repo.draft(cluster.id, who.id).await?.is_some();
        let (version, make) =
            if has_draft { (base.version, make) } else { self.catch_up(cluster, base.version, make).await? };
        if base.to_draft || has_draft {
            return self.change_in_draft(who, cluster, version, message, make).await;
        }
        self.edit_conf(who, cluster, version, message, make).await
    }

    /// The latest version in place of the one that a form has shown, if the changes since do not concern the form.
    async fn catch_up<'a>(
        &self,
        cluster: &Cluster,
        shown: ConfVersion,
        make: ConfDerivation<'a, Vec<Edit>>,
    ) -> Result<(ConfVersion, ConfDerivation<'a, Vec<Edit>>), AppError> {
        let is_outdated = self.known_conf(cluster.id).await?.is_some_and(|latest| latest.version > shown);
        let seen = if is_outdated { self.repo.conf(cluster.id, shown).await? } else { None };
        let Some(seen) = seen else { return Ok((shown, make)) };
        let current = self.current_conf(cluster).await?;
        let edits = make(&current);
        let is_unrelated = edits.as_ref().is_ok_and(|edits| has_same_effect(&seen.text, &current.stored.text, edits));
        Ok((if is_unrelated { current.stored.version } else { shown }, Box::new(move |_| edits)))
    }

    /// Saves changes that can move or stop running services. If they do, they are added to a draft, whose review
    /// predicts the effect.
    pub async fn change_placement(
        &self,
        who: &Principal,
        cluster: &Cluster,
        mut base: EditBase,
        message: impl Into<Text>,
        make: impl Fn(&CurrentConf) -> Result<Vec<Edit>, AppError> + Send + Sync,
    ) -> Result<ChangeOutcome, AppError> {
        let message: &Text = &message.into();
        if !base.to_draft && self.repo.draft(cluster.id, who.id).await?.is_none() {
            let current = self.current_conf(cluster).await?;
            let edits = make(&current)?;
            let mut document = current.loaded.document;
            edit::apply_all(&mut document, &edits).map_err(|(_, error)| refused(error))?;
            let text = document.print();
            base.to_draft = adds_double_runs(&current.stored.text, &text) || self.disturbs(cluster, &text).await?;
        }
        self.change_conf(who, cluster, base, message, make).await
    }

    /// Adds changes to the user's draft, which is created if necessary.
    pub async fn change_in_draft(
        &self,
        who: &Principal,
        cluster: &Cluster,
        base: ConfVersion,
        message: impl Into<Text>,
        make: impl FnOnce(&CurrentConf) -> Result<Vec<Edit>, AppError> + Send,
    ) -> Result<ChangeOutcome, AppError> {
        let message: &Text = &message.into();
        self.begin_with(who, cluster, base, message, |current| Ok(StepContent::Edits(make(current)?))).await
    }

    /// Adds a change to the user's draft, which is created if necessary.
    async fn begin_with(
        &self,
        who: &Principal,
        cluster: &Cluster,
        base: ConfVersion,
        message: &Text,
        make: impl FnOnce(&CurrentConf) -> Result<StepContent, AppError>,
    ) -> Result<ChangeOutcome, AppError> {
        let begun = self.repo.draft(cluster.id, who.id).await?.is_none();
        if begun {
            let newest = self.current_conf(cluster).await?.stored;
            if newest.version != base {
                return Err(moved(base, &newest));
            }
            self.repo.begin_draft(cluster.id, who.id, base).await?;
        }
        let step = self.add_step(who, cluster, base, message, make).await;
        if begun && step.is_err() {
            // Deletes the draft that was created for a failed change, unless it has other changes by now.
            let lock = self.conf_lock.of(cluster.id);
            let _one_at_a_time = lock.lock().await;
            if self.repo.draft(cluster.id, who.id).await?.is_some_and(|draft| draft.steps.is_empty()) {
                self.repo.remove_draft(cluster.id, who.id).await?;
            }
        }
        step
    }

    /// Saves the whole file, as edited text: in the user's draft if there is one, or if running
    /// services would stop or move; the review of the draft predicts the effect. Otherwise as a new version.
    pub async fn change_text(
        &self,
        who: &Principal,
        cluster: &Cluster,
        base: EditBase,
        message: impl Into<Text>,
        text: String,
    ) -> Result<ChangeOutcome, AppError> {
        let message: &Text = &message.into();
        let drafting = base.to_draft || self.repo.draft(cluster.id, who.id).await?.is_some();
        if !drafting && !self.disturbs(cluster, &text).await? {
            return self.put_text(who, cluster, base.version, message, text).await;
        }
        let message = &or_edited(message);
        self.begin_with(who, cluster, base.version, message, |_| Ok(StepContent::Text(text))).await
    }

    /// Whether a running service would stop, restart partly or be placed by other rules with this configuration.
    pub async fn disturbs(&self, cluster: &Cluster, text: &str) -> Result<bool, AppError> {
        let snapshot = self.watchers.snapshot(cluster.id);
        if snapshot.as_ref().is_some_and(|snapshot| matches!(snapshot.link, StreamState::NotRunning { .. })) {
            return Ok(false);
        }
        let Some((now, next)) = self.current_conf(cluster).await?.loaded.conf.zip(conf::load_view(text)) else {
            return Ok(false);
        };
        let status = snapshot.as_ref().and_then(|snapshot| snapshot.status.as_deref());
        let runs =
            |name: &ServiceName| status.and_then(|status| status.service(name)).is_some_and(|it| it.owner.is_some());
        let delta = Delta::between(&now, &next);
        let placed = |name: &ServiceName| now.service(name).and_then(|service| service.domain.as_ref());
        let stops = delta.services.iter().any(|service| {
            let other_domain = service.attributes.iter().any(|attribute| attribute.name == "domain");
            let stops = service.change == ServiceChange::Removed || !service.tree.stop.is_empty();
            let before = next.service(&service.name).and_then(|renamed| now.service_by_instance(renamed.instance()));
            (stops || other_domain) && runs(before.map_or(&service.name, |before| &before.name))
        });
        let moves = now
            .services
            .iter()
            .map(|service| &service.name)
            .any(|name| placed(name).is_some_and(|domain| delta.domains.contains(domain)) && runs(name));
        let known = now.placement_rules();
        let has_other_attributes =
            now.nodes.iter().map(|it| &it.attributes).ne(next.nodes.iter().map(|it| &it.attributes));
        let is_enforced = next.placement_rules().iter().any(|rule| match rule {
            PlacementRule::Apart { services, always: true } | PlacementRule::Together { services } => {
                !known.contains(rule) && services.iter().any(runs)
            }
            PlacementRule::Require { service, .. } => (has_other_attributes || !known.contains(rule)) && runs(service),
            PlacementRule::Apart { .. } | PlacementRule::Prefer { .. } => false,
        });
        Ok(stops || moves || is_enforced)
    }

    async fn add_step(
        &self,
        who: &Principal,
        cluster: &Cluster,
        base: ConfVersion,
        message: &Text,
        make: impl FnOnce(&CurrentConf) -> Result<StepContent, AppError>,
    ) -> Result<ChangeOutcome, AppError> {
        check_message(message)?;
        let lock = self.conf_lock.of(cluster.id);
        let _one_at_a_time = lock.lock().await;
        let mut draft = self.open_draft(who, cluster).await?;
        if draft.base != base {
            let text = "your draft has changed since you opened this page; reload the page and try again";
            return Err(AppError::Conflict(text.into()));
        }
        if draft.steps.len() >= STEPS_MAX {
            return Err(AppError::Conflict(
                sentence!("the draft has reached the limit of {max} changes; apply it first", max = STEPS_MAX).into(),
            ));
        }
        let stored = self.base_of(cluster, &draft).await?;
        let before = after_steps(&stored.text, &draft.steps)?;
        let current =
            CurrentConf { loaded: conf::load(&before), stored: StoredConf { text: before.clone(), ..stored } };
        let content = make(&current)?;
        let after = after_step(&before, &content)?;
        let sealed = self.seal(cluster, &before, &after).await?;
        let content = match content {
            _ if sealed.replaced.is_empty() => content,
            StepContent::Edits(edits) => StepContent::Edits(in_edits(&edits, &sealed.replaced)?),
            StepContent::Text(_) => StepContent::Text(sealed.text),
        };
        let after = after_step(&before, &content)?;
        if after == before {
            return Err(AppError::Conflict("no changes: the draft already has these settings".into()));
        }
        let loaded = conf::load(&after);
        if !loaded.document.is_well_formed() {
            return Err(AppError::Findings(loaded.findings));
        }
        let wrong = new_errors(&current.loaded, &loaded);
        if !wrong.is_empty() {
            return Err(AppError::Findings(wrong));
        }
        let subjects = subjects(&before, &after).into_iter().collect();
        draft.steps.push(Step {
            message: message.to_string(),
            sentence: message.sentence().cloned(),
            subjects,
            content,
        });
        self.repo.set_draft(cluster.id, who.id, draft.base, &draft.steps).await?;
        let steps = Some(draft.steps.len());
        Ok(ChangeOutcome {
            version: draft.base,
            missed: Vec::new(),
            warnings: Vec::new(),
            draft: steps,
            still_wrong: 0,
        })
    }

    /// Everything to review before a draft is applied.
    pub async fn review(&self, who: &Principal, cluster: &Cluster) -> Result<Review, AppError> {
        let draft = self.open_draft(who, cluster).await?;
        let base = self.base_of(cluster, &draft).await?;
        let after = after_steps(&base.text, &draft.steps)?;
        let newest = self.current_conf(cluster).await?.stored;
        let moved = if newest.version == draft.base {
            None
        } else {
            Some(self.moved(cluster, (&base, &draft.steps), &after, &newest).await?)
        };
        let loaded = conf::load(&after);
        let differences = self.agent_differences(cluster, &loaded).await?;
        let before = conf::load(&base.text);
        let mut findings = data::check_data(&before, &loaded);
        findings.extend(without_fencing::review_new_risks(&before, &loaded));
        findings.extend(loaded.findings);
        conf::drop_known_errors(&before.findings, &mut findings);
        findings.extend(differences);
        Ok(Review {
            words: changes(&base.text, &after).into_iter().map(|(_, words)| words).collect(),
            findings,
            before: base.text,
            after,
            draft,
            moved,
        })
    }

    async fn moved(
        &self,
        cluster: &Cluster,
        (base, steps): (&StoredConf, &[Step]),
        after: &str,
        newest: &StoredConf,
    ) -> Result<ConcurrentChanges, AppError> {
        let Combination { conflicts, text } = combine((&base.text, steps), after, newest);
        let between = self.repo.confs(cluster.id).await?.into_iter().filter(|conf| conf.version > base.version);
        Ok(ConcurrentChanges {
            newest: newest.version,
            versions: between.map(|conf| (conf.version, conf.author, conf.message)).collect(),
            words: changes(&base.text, &newest.text).into_iter().map(|(_, words)| words).collect(),
            updated: text,
            conflicts,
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
        let Some(draft) = self.repo.draft(cluster.id, who.id).await? else {
            return raise_version(&newest.text, newest.version).map(Some);
        };
        let base = self.base_of(cluster, &draft).await?;
        let after = after_steps(&base.text, &draft.steps)?;
        let text = if newest.version == draft.base {
            Some(after)
        } else {
            self.moved(cluster, (&base, &draft.steps), &after, &newest).await?.updated
        };
        text.map(|text| raise_version(&text, newest.version)).transpose()
    }

    /// Updates a draft to the latest version.
    pub async fn move_draft(
        &self,
        who: &Principal,
        cluster: &Cluster,
        choices: &Choices,
    ) -> Result<ConfVersion, AppError> {
        let lock = self.conf_lock.of(cluster.id);
        let _one_at_a_time = lock.lock().await;
        let draft = self.open_draft(who, cluster).await?;
        let newest = self.current_conf(cluster).await?.stored;
        let base = self.base_of(cluster, &draft).await?;
        let (steps, _) = repeat_steps(&base.text, &draft.steps, &newest, choices)?;
        self.repo.set_draft(cluster.id, who.id, newest.version, &steps).await?;
        Ok(newest.version)
    }

    /// Applies a draft as one version and deletes the draft.
    pub async fn apply_draft(
        &self,
        who: &Principal,
        cluster: &Cluster,
        message: impl Into<Text>,
    ) -> Result<ChangeOutcome, AppError> {
        let message: &Text = &message.into();
        let review = self.review(who, cluster).await?;
        if review.draft.steps.is_empty() {
            return Err(AppError::Conflict("the draft is empty".into()));
        }
        check_message(message)?;
        let message = match message.trim() {
            "" => shorten_message(Text::clauses(review.draft.steps.iter().map(Step::said))),
            given => given.into(),
        };
        let change = ConfChange {
            cluster,
            user: &who.name,
            who: Some(who),
            message: message.clone(),
            base: Some(review.draft.base),
        };
        let result = change.carry_out(self, |current| raise_version(&review.after, current.stored.version)).await;
        self.audit_failure(who, cluster, &message, &result).await?;
        if result.is_ok() {
            self.repo.remove_draft(cluster.id, who.id).await?;
        }
        result
    }
}

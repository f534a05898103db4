//! Saves what a form has changed, and only that. A form is always interpreted with the configuration that it has shown.
//! If somebody has changed that since, the two changes are merged, and the user decides about objects that both touch.

use model::conf;
use model::conf::changes::delta::{Delta, ServiceChange};
use model::conf::check::services::without_fencing;
use model::conf::edit::Edit;
use model::conf::services::placement::PlacementRule;
use model::conf::services::without_fencing::REQUIRE_FENCING;
use model::ids::ServiceName;
use model::sentence::Text;

use super::conf::{ChangeOutcome, ConfDerivation, CurrentConf, check_message, moved, or_edited};
use super::conflicts::{ConcurrentChanges, Merge, words};
use super::drafts::{after_step, outdated_page};
use super::form_base::{EditBase, FormBase};
use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;
use crate::repo::configuration::drafts::StepContent;
use crate::repo::configuration::versions::StoredConf;
use crate::watcher::StreamState;

struct FormChange<'a> {
    base: EditBase,
    message: Text,
    /// It goes to a draft if it stops or moves a running service, because the review of a draft predicts the effect.
    can_disturb: bool,
    make: ConfDerivation<'a, StepContent>,
}

/// Whether a service without fencing could do something twice after the change. The review of a draft says what.
pub fn adds_double_runs(before: &str, after: &str) -> bool {
    after.contains(REQUIRE_FENCING)
        && !without_fencing::review_new_risks(&conf::load(before), &conf::load(after)).is_empty()
}

impl App {
    /// The configuration for a page. While a submitted form is handled, it is the one that the form has shown. A form
    /// that is drawn again therefore cannot pass its old values off as changes of a newer version.
    pub async fn page_conf(&self, who: &Principal, cluster: &Cluster) -> Result<Option<StoredConf>, AppError> {
        match &who.form {
            Some(form) => self.shown_conf(who, cluster, form.base).await.map(Some),
            None => self.working_conf(who, cluster).await,
        }
    }

    async fn shown_conf(&self, who: &Principal, cluster: &Cluster, base: FormBase) -> Result<StoredConf, AppError> {
        let is_shown = |conf: &StoredConf| FormBase::of(conf) == base;
        if let Some(working) = self.working_conf(who, cluster).await?.filter(is_shown) {
            return Ok(working);
        }
        let version = self.repo.conf(cluster.id, base.version).await?.filter(is_shown);
        version.or_else(|| self.shown_drafts.find((cluster.id, who.id), base)).ok_or_else(outdated_page)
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
        let make = Box::new(|shown: &CurrentConf| make(shown).map(StepContent::Edits));
        self.save_form(who, cluster, FormChange { base, message: message.into(), can_disturb: false, make }).await
    }

    /// Like `change_conf`, for changes that can move or stop running services. If they do, they are added to a draft.
    pub async fn change_placement(
        &self,
        who: &Principal,
        cluster: &Cluster,
        base: EditBase,
        message: impl Into<Text>,
        make: impl FnOnce(&CurrentConf) -> Result<Vec<Edit>, AppError> + Send,
    ) -> Result<ChangeOutcome, AppError> {
        let make = Box::new(|shown: &CurrentConf| make(shown).map(StepContent::Edits));
        self.save_form(who, cluster, FormChange { base, message: message.into(), can_disturb: true, make }).await
    }

    /// Like `change_placement`, for the whole file as edited text.
    pub async fn change_text(
        &self,
        who: &Principal,
        cluster: &Cluster,
        base: EditBase,
        message: impl Into<Text>,
        text: String,
    ) -> Result<ChangeOutcome, AppError> {
        let make = Box::new(|_: &CurrentConf| Ok(StepContent::Text(text)));
        self.save_form(who, cluster, FormChange { base, message: or_edited(&message.into()), can_disturb: true, make })
            .await
    }

    async fn save_form(
        &self,
        who: &Principal,
        cluster: &Cluster,
        change: FormChange<'_>,
    ) -> Result<ChangeOutcome, AppError> {
        let FormChange { base, message, can_disturb, make } = change;
        check_message(&message)?;
        let draft = self.draft_conf(who, cluster).await?;
        let mut to_draft = base.to_draft || draft.is_some();
        let present = match draft {
            Some(draft) => draft,
            None => self.current_conf(cluster).await?.stored,
        };
        let shown = self.shown_conf(who, cluster, base.shown).await?;
        let shown = CurrentConf { loaded: conf::load(&shown.text), stored: shown };
        let mut content = make(&shown)?;
        let mut text = after_step(&shown.stored.text, &content)?;
        let is_edited = text != shown.stored.text;
        if is_edited && FormBase::of(&present) != base.shown {
            text = Box::pin(self.merge_form(who, cluster, (&shown.stored, &text), &present)).await?;
            content = StepContent::Text(text.clone());
        }
        if !is_edited {
            return Err(AppError::Conflict(match to_draft {
                true => "no changes: the draft already has these settings".into(),
                false => "no changes: the configuration already has these settings".into(),
            }));
        }
        if can_disturb && !to_draft {
            to_draft = adds_double_runs(&present.text, &text) || self.disturbs(cluster, &text).await?;
        }
        match to_draft {
            true => Box::pin(self.add_to_draft(who, cluster, FormBase::of(&present), &message, content)).await,
            false => Box::pin(self.put_text(who, cluster, present.version, message, text)).await,
        }
    }

    /// The present text with the change of a form. Fails with a question unless the user has answered it. If nothing
    /// remains to be saved, the question has no conflicts.
    async fn merge_form(
        &self,
        who: &Principal,
        cluster: &Cluster,
        (shown, edited): (&StoredConf, &str),
        present: &StoredConf,
    ) -> Result<String, AppError> {
        let (document, findings) = conf::Document::parse(edited);
        if !document.is_well_formed() {
            return Err(AppError::Findings(findings));
        }
        let merge = Merge::new(&shown.text, edited, present).ok_or_else(|| moved(shown.version, present))?;
        let choices = who.form.as_ref().map(|form| form.choices.clone()).unwrap_or_default();
        let conflicts = match merge.resolve(&choices).map(|resolution| merge.text(&resolution)) {
            Some(text) if text != present.text => return Ok(text),
            Some(_) => Vec::new(),
            None => merge.conflicts(),
        };
        let changes = self.changes_since(cluster, shown, present).await?;
        Err(AppError::EditConflict(Box::new(ConcurrentChanges { conflicts, ..changes })))
    }

    /// Without the conflicts.
    pub(super) async fn changes_since(
        &self,
        cluster: &Cluster,
        base: &StoredConf,
        newest: &StoredConf,
    ) -> Result<ConcurrentChanges, AppError> {
        let mut between = self.repo.confs(cluster.id).await?;
        between.retain(|conf| conf.version > base.version && conf.version <= newest.version);
        Ok(ConcurrentChanges {
            newest: FormBase::of(newest),
            versions: between.into_iter().map(|conf| (conf.version, conf.author, conf.message)).collect(),
            words: words(&base.text, &newest.text),
            conflicts: Vec::new(),
        })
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
}

//! Restores an earlier version from the console. An open draft keeps its changes, or the restoration is refused.

use std::collections::BTreeSet;

use model::conf::types::Conf;
use model::sentence;
use model::sentence::Text;

use super::{Merge, outdated_page, with_text};
use crate::app::configuration::conf::{ChangeOutcome, moved};
use crate::app::configuration::form_base::{EditBase, FormBase};
use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;
use crate::repo::configuration::drafts::StepContent;
use crate::repo::configuration::versions::StoredConf;

/// Why restoring the version `old` cannot undo the changes up to `now`.
pub fn restore_obstacle(now: &Conf, old: &Conf) -> Option<Text> {
    let nodes = |conf: &Conf| BTreeSet::from_iter(conf.machines().map(|node| node.name.clone()));
    if nodes(now) != nodes(old) {
        return Some("This version has other nodes. Add or delete nodes on the Nodes page first.".into());
    }
    let restores = |conf: &Conf, name| Some(conf.service(name)?.database.as_ref()?.restored());
    let is_restored = |name| restores(old, name).is_some_and(|earlier| Some(earlier) < restores(now, name));
    let name = now.services.iter().map(|service| &service.name).find(|name| is_restored(name))?.bare();
    Some(
        sentence!("{name} was restored from a backup after this version. Only another restore can undo that.", name)
            .into(),
    )
}

/// The databases that the version `old` would bring back into the cluster need more than their configuration.
pub fn restore_warnings(now: &Conf, old: &Conf) -> Vec<Text> {
    let deleted =
        old.services.iter().filter(|it| it.database.is_some() && now.service_by_instance(it.instance()).is_none());
    let warning = |name: &str| {
        sentence!(
            "The database {name} has run outside the cluster since it was deleted, so its replicas no longer match. \
             You must discard each replica, which is then copied again.",
            name
        )
    };
    deleted.map(|service| warning(service.name.bare()).into()).collect()
}

impl App {
    /// The text of the user's draft with an earlier version restored in it; `None` if the user has no draft. Fails with
    /// a conflict if the draft would lose a change.
    pub async fn restored_draft(
        &self,
        who: &Principal,
        cluster: &Cluster,
        old: &StoredConf,
    ) -> Result<Option<String>, AppError> {
        let Some(draft) = self.load_draft(who, cluster).await? else { return Ok(None) };
        if self.current_conf(cluster).await?.stored.version != draft.base.version {
            let text = "Your draft is based on an older version. Update or discard the draft first.";
            return Err(AppError::Conflict(text.into()));
        }
        let restored = with_text(&draft.base, old.text.clone());
        draft.merge(&restored).and_then(Merge::combined).map(Some).ok_or_else(|| {
            let changes = Text::clauses(draft.steps.iter().map(|step| step.said()));
            let text =
                sentence!("This conflicts with your draft ({changes}). Apply or discard the draft first.", changes);
            AppError::Conflict(text.into())
        })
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
        let restored = self.restored_draft(who, cluster, &old).await?;
        // It undoes all later changes, so the user must have seen them.
        let newest = self.current_conf(cluster).await?.stored;
        if newest.version != base.shown.version {
            return Err(moved(base.shown.version, &newest));
        }
        if self.working_conf(who, cluster).await?.as_ref().map(FormBase::of) != Some(base.shown) {
            return Err(outdated_page());
        }
        match restored {
            Some(text) => self.add_to_draft(who, cluster, base.shown, &message, StepContent::Text(text)).await,
            None if is_previewed && !base.to_draft => {
                self.put_text(who, cluster, newest.version, message, old.text).await
            }
            None => self.change_text(who, cluster, base, message, old.text).await,
        }
    }
}

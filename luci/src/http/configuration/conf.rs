//! Common code of the configuration pages: luci's copy of the configuration, the frame, form attributes, and the
//! message after a change.

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use backend::app::configuration::conf::ChangeOutcome;
use backend::app::configuration::form_base::FormBase;
use backend::app::{App, AppError, Principal};
use backend::repo::clusters::Cluster;
use backend::repo::configuration::versions::StoredConf;
use management::formats::secret_marks;
use model::conf::edit::{AttributeChanges, Attributes};
use model::conf::types::Conf;
use model::conf::{Document, LoadedConf};
use model::sentence;
use model::sentence::Text;
use views::Shell;
use views::configuration::versions::FindingLine;
use views::layout::header::HeadPanel;

use crate::http::auth::cluster_name;
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, cluster_shell, go, snapshot};
use crate::http::state::RouterState;

/// A cluster with luci's copy of its configuration, so that pages never wait for a node.
pub(in crate::http) struct WorkingConf {
    pub(in crate::http) cluster: Cluster,
    pub(in crate::http) stored: StoredConf,
    pub(in crate::http) document: Document,
    pub(in crate::http) conf: Conf,
    pub(in crate::http) findings: Vec<FindingLine>,
}

impl WorkingConf {
    pub(in crate::http) fn base(&self) -> String {
        FormBase::of(&self.stored).to_string()
    }

    /// The `ccs` commands for edits; none if the edits are not possible.
    pub(in crate::http) fn commands_of(&self, edits: &[model::conf::Edit]) -> Vec<String> {
        let mut edited = self.document.clone();
        let done = model::conf::edit::apply_all(&mut edited, edits);
        done.map(|()| management::formats::commands::of_change(&self.document, &edited)).unwrap_or_default()
    }

    /// Attributes of the only element at a path.
    pub(in crate::http) fn attributes(&self, path: &str) -> Attributes {
        let element = self.document.select(path).into_iter().next();
        element.map(|id| self.document.attributes(id).iter().cloned().collect()).unwrap_or_default()
    }
}

/// The configuration of the cluster that the path names. The handler of a form must call `known` with the principal of
/// its `PostedForm` instead, to get the configuration that the form has shown.
impl FromRequestParts<RouterState> for WorkingConf {
    type Rejection = PageError;

    async fn from_request_parts(parts: &mut Parts, state: &RouterState) -> Result<Self, PageError> {
        if !parts.method.is_safe() {
            return Err(AppError::Internal("a submitted form was given the latest configuration".into()).into());
        }
        let who = Principal::from_request_parts(parts, state).await?;
        let name = cluster_name(parts).await;
        Ok(known(&state.0, &who, &name).await?)
    }
}

pub(in crate::http) async fn known(app: &App, who: &Principal, name: &str) -> Result<WorkingConf, AppError> {
    let cluster = app.cluster(name).await?;
    let stored = app.page_conf(who, &cluster).await?.ok_or_else(|| {
        AppError::Unreachable(
            sentence!(
                "the configuration of {name} is not available yet; luci reads it from the first node that responds",
                name
            )
            .into(),
        )
    })?;
    let LoadedConf { document, conf, findings } = app.load_conf(&stored);
    let conf = conf.ok_or_else(|| {
        AppError::Conflict(
            "the cluster configuration cannot be parsed; correct it in the text editor under \
            Configure"
                .into(),
        )
    })?;
    Ok(WorkingConf { cluster, stored, document, conf, findings: findings.iter().map(FindingLine::new).collect() })
}

/// The frame of a configuration page.
pub(in crate::http) async fn frame(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    tab: &'static str,
) -> Result<(Shell, HeadPanel), PageError> {
    let head = HeadPanel::new(&cluster.name, &snapshot(app, cluster), &who);
    Ok((cluster_shell(app, who, cluster, tab, "head").await?, head))
}

/// Attributes that a form sets or removes. An empty secret leaves the stored secret unchanged.
pub(in crate::http) fn attribute_changes(fields: &Fields) -> AttributeChanges {
    sent(fields).map(|(name, value)| (name, Some(value).filter(|value| !value.is_empty()))).collect()
}

/// The attributes of an element after the changes from a form.
pub(in crate::http) fn with_attribute_changes(mut attributes: Attributes, changes: &AttributeChanges) -> Attributes {
    for (name, value) in changes {
        match value {
            Some(value) => attributes.insert(name.clone(), value.clone()),
            None => attributes.remove(name),
        };
    }
    attributes
}

/// Attributes of a new element.
pub(in crate::http) fn new_attributes(fields: &Fields) -> Attributes {
    sent(fields).filter(|(_, value)| !value.is_empty()).collect()
}

fn sent(fields: &Fields) -> impl Iterator<Item = (String, String)> + '_ {
    let mut all = fields.prefixed("a-");
    all.extend(fields.attribute_rows());
    // The form marks secrets that only the agent's metadata identifies, because their names do not.
    let is_secret = |name: &str| secret_marks::is_secret(name) || fields.checked(&format!("keep-{name}"));
    // Browsers send CRLF line endings.
    let all = all.into_iter().map(|(name, value)| (name, value.replace("\r\n", "\n")));
    all.filter(move |(name, value)| !(value.is_empty() && is_secret(name)))
}

/// Redirects after a change and reports the new version.
pub(in crate::http) async fn changed(
    app: &App,
    who: &Principal,
    to: &str,
    what: impl Into<Text>,
    changed: &ChangeOutcome,
) -> Page {
    let what: Text = what.into();
    if let Some(steps) = changed.draft {
        return go(app, who, to, "ok", sentence!("{what}. Changes in your draft: {steps}", what, steps)).await;
    }
    let missed: Vec<&str> = changed.missed.iter().map(|node| node.as_str()).collect();
    if !changed.warnings.is_empty() && missed.is_empty() {
        let text = sentence!(
            "{what}. Saved as version {version}, but {warnings}",
            what,
            version = changed.version,
            warnings = Text::clauses(changed.warnings.clone())
        );
        return go(app, who, to, "warn", text).await;
    }
    if changed.still_wrong > 0 && missed.is_empty() {
        let text = sentence!(
            "{what}: saved as version {version}. Errors remaining from the previous version: {still_wrong}; correct them under \
                Configure",
            what,
            version = changed.version,
            still_wrong = changed.still_wrong
        );
        return go(app, who, to, "warn", text).await;
    }
    if missed.is_empty() {
        return go(
            app,
            who,
            to,
            "ok",
            sentence!("{what}. Saved as version {version}", what, version = changed.version),
        )
        .await;
    }
    let text = sentence!(
        "{what}. Saved as version {version}. These nodes were unreachable and will receive it when they join: {missed}",
        what,
        version = changed.version,
        missed = missed.join(", ")
    );
    go(app, who, to, "warn", text).await
}

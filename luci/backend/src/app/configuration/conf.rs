//! Changes to a cluster's configuration. Every change goes through `ConfChange::carry_out`: it checks the base version,
//! applies the edits to the lossless document, validates the result, stores the new version, and sends it to one
//! member, or to each node if the cluster is not running.

use std::sync::Arc;
use std::time::Duration;

use management::wire::api::{ConfAccepted, ProblemCode, PutConf};
use model::conf::check::services::{data, without_fencing};
use model::conf::cluster::fence_token::{self, VersionSource};
use model::conf::edit::{self, Edit, EditError};
use model::conf::services::{data_id, start_guards};
use model::conf::types::Conf;
use model::conf::{self, LoadedConf};
use model::ids::{ConfDigest, ConfVersion, NodeName};
use model::sentence;
use model::sentence::Text;

use crate::app::clusters::setup;
use crate::app::{App, AppError, Principal, errors_of};
use crate::clock;
use crate::ids::ClusterId;
use crate::repo::clusters::Cluster;
use crate::repo::configuration::versions::{ConfOrigin, StoredConf};
use crate::ricci_client::{Ricci, RicciError};
use crate::watcher::StreamState;

/// How long a page waits until all members have saved a new version. A version that becomes active later is still
/// detected.
const STORE: Duration = Duration::from_secs(25);

/// Name of a change in the audit log.
pub(in crate::app) const CHANGE: &str = "change-configuration";

/// Maximum length of the description of a change, in characters.
const MESSAGE_MAX: usize = 1000;

/// Validates a user-entered description. It is stored permanently in the version list and the audit log.
pub(super) fn check_message(message: &str) -> Result<(), AppError> {
    if message.chars().count() <= MESSAGE_MAX {
        return Ok(());
    }
    Err(AppError::field(
        "message",
        sentence!("the description is too long: at most {max} characters", max = MESSAGE_MAX),
    ))
}

/// Truncates a generated description.
pub(super) fn shorten_message(message: Text) -> Text {
    match message.char_indices().nth(MESSAGE_MAX - 1) {
        Some((end, _)) if message[end..].chars().count() > 1 => format!("{}…", &message[..end]).into(),
        _ => message,
    }
}

/// The message for a text that a user has edited.
pub(super) fn or_edited(message: &Text) -> Text {
    match message.trim() {
        "" => sentence!("edited as text").into(),
        _ if message.sentence().is_some() => message.clone(),
        typed => typed.into(),
    }
}

/// A configuration as shown and edited on the pages.
#[derive(Debug, Clone)]
pub struct CurrentConf {
    pub stored: StoredConf,
    pub loaded: LoadedConf,
}

/// A change to apply.
pub struct ConfChange<'a> {
    pub cluster: &'a Cluster,
    pub user: &'a str,
    /// The requesting user; `None` for a step of a task, whose start is in the audit log.
    pub who: Option<&'a Principal>,
    /// Message for the list of versions.
    pub message: Text,
    /// The version that the user has seen; `None` for the latest.
    pub base: Option<ConfVersion>,
}

/// Result of a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeOutcome {
    pub version: ConfVersion,
    /// Nodes that could not be written to; only if the cluster is not running.
    pub missed: Vec<NodeName>,
    /// Agents that the change requires and that are missing or different on a node, which would only become apparent on
    /// failover.
    pub warnings: Vec<Text>,
    /// The change was added to the user's draft, which now has this many changes.
    pub draft: Option<usize>,
    /// Errors that the previous version also had.
    pub still_wrong: usize,
}

impl ChangeOutcome {
    /// A version about which there is nothing more to say.
    pub fn only(version: ConfVersion) -> Self {
        Self { version, missed: Vec::new(), warnings: Vec::new(), draft: None, still_wrong: 0 }
    }
}

/// Derives something from the current configuration. Boxed, so that the long functions that take it are compiled once.
pub(crate) type ConfDerivation<'a, T> = Box<dyn FnOnce(&CurrentConf) -> Result<T, AppError> + Send + 'a>;

impl ConfChange<'_> {
    /// Creates the new text, validates and stores it, and sends it to the cluster. `edit` returns the new text with a
    /// higher version.
    pub async fn carry_out(
        self,
        app: &App,
        edit: impl FnOnce(&CurrentConf) -> Result<String, AppError> + Send,
    ) -> Result<ChangeOutcome, AppError> {
        self.carry_out_boxed(app, Box::new(edit)).await
    }

    async fn carry_out_boxed(self, app: &App, edit: ConfDerivation<'_, String>) -> Result<ChangeOutcome, AppError> {
        let lock = app.conf_lock.of(self.cluster.id);
        let _one_at_a_time = lock.lock().await;
        let current = app.current_conf(self.cluster).await?;
        if let Some(base) = self.base.filter(|base| *base != current.stored.version) {
            return Err(moved(base, &current.stored));
        }
        let edited = data_id::keep(&current.stored.text, &edit(&current)?);
        let edited = start_guards::add(&current.stored.text, &edited);
        let raised = fence_token::raise(&current.stored.text, &edited, VersionSource::Edit);
        let edited = raised.as_ref().map_or(&edited, |it| &it.text);
        let sealed = app.seal(self.cluster, &current.stored.text, edited).await?;
        let text = sealed.text;
        let obstacle = sealed.obstacle;
        let mut loaded = conf::load(&text);
        let digest = conf::digest(&text);
        // Same rule as on the nodes: existing errors do not block other changes.
        let wrong_before = errors_of(&loaded.findings).count();
        let loaded_now = loaded.clone();
        loaded.findings.extend(conf::check::check_new_fencing(current.loaded.conf.as_ref(), &loaded_now));
        let (new, _) = loaded.accept_after(&current.stored.text).map_err(AppError::Findings)?;
        let of_data = data::check_data(&current.loaded, &loaded_now);
        if errors_of(&of_data).next().is_some() {
            return Err(AppError::Findings(of_data));
        }
        if new.version <= current.stored.version {
            return Err(AppError::field(
                "text",
                sentence!("config_version must be higher than {version}", version = current.stored.version),
            ));
        }
        let stored = StoredConf {
            version: new.version,
            digest,
            text,
            author: Some(self.user.to_owned()),
            message: self.message,
            origin: ConfOrigin::Luci,
            at: clock::now_ms(),
            accepted: false,
        };
        // Audit before sending, so that no version takes effect without an entry.
        if let Some(who) = self.who {
            let name = &self.cluster.name;
            let result = sentence!("version {version}", version = stored.version);
            app.audit(who, Some(name), CHANGE, name, &stored.message, &result).await?;
        }
        // Stored before sending, so that luci can identify the version as its own in any case.
        app.repo.store_conf(self.cluster.id, &stored).await?;
        let origin = format!("{} via luci", self.user);
        let wait = self.who.map(|_| STORE);
        let handed = app.hand_over(self.cluster, &stored, &origin, wait).await;
        match &handed {
            // The cluster has accepted the version, so an error would be misleading. The status will show it, too.
            Ok(_) => {
                if let Err(error) = app.repo.accept_conf(self.cluster.id, &stored.digest).await {
                    tracing::error!(error = model::chain(&error), "cannot record that a version was accepted");
                }
            }
            // Without a response, the version may still become active; the status will show it.
            Err(AppError::Ricci(RicciError::Silent { .. } | RicciError::Saving { .. })) => {}
            Err(_) => app.repo.drop_unaccepted_conf(self.cluster.id, &stored.digest).await?,
        }
        app.touch(self.cluster.id);
        let missed = handed?;
        let mut warnings = app.new_agent_differences(self.cluster, &current.loaded, &loaded_now).await?;
        warnings.extend(Box::pin(app.missing_programs(self.cluster, &current.loaded, &loaded_now)).await?);
        warnings.extend(fencing_warnings(&current.loaded, &loaded_now));
        warnings.extend(obstacle.map(|why| {
            Text::from(sentence!(
                "the password is stored in cluster.conf, so that every node gets it ({why}). When all nodes are \
                 running, move it out on the Fence devices page",
                why
            ))
        }));
        warnings.extend(raised.map(|it| it.note.into()));
        Ok(ChangeOutcome { version: stored.version, missed, warnings, draft: None, still_wrong: wrong_before })
    }
}

/// What a service without fencing may now do twice, and a short token that would now get a node fenced.
fn fencing_warnings(before: &LoadedConf, after: &LoadedConf) -> Vec<Text> {
    let short_token = |loaded: &LoadedConf| loaded.findings.iter().find(|it| it.rule == "token-short").cloned();
    let token = short_token(after).filter(|_| short_token(before).is_none());
    let token = token.map(|it| Text::clauses([it.text, it.hint]));
    without_fencing::review_new_risks(before, after).into_iter().map(|risk| risk.text).chain(token).collect()
}

pub(in crate::app) fn moved(base: ConfVersion, now: &StoredConf) -> AppError {
    let who = now.author.as_deref().unwrap_or("an administrator on a node");
    AppError::Conflict(sentence!("the configuration has changed since you opened this page: version {version} by {who} ({message}) replaced version {base}. \
            Your change was not saved; review the new version and try again", version = now.version, who, message = now.message, base).into())
}

impl App {
    /// The latest stored configuration, for display; does not query a node.
    pub async fn known_conf(&self, cluster: ClusterId) -> Result<Option<Arc<Conf>>, AppError> {
        let Some(digest) = self.repo.newest_digest(cluster).await? else { return Ok(None) };
        self.conf_with(cluster, &digest).await
    }

    /// The document, the model and the findings of a version or a draft.
    pub fn load_conf(&self, stored: &StoredConf) -> LoadedConf {
        self.conf_cache.load(&stored.text)
    }

    /// The stored configuration with this digest.
    pub async fn conf_with(&self, cluster: ClusterId, digest: &ConfDigest) -> Result<Option<Arc<Conf>>, AppError> {
        if let Some(conf) = self.conf_cache.of(digest) {
            return Ok(Some(conf));
        }
        let Some(stored) = self.repo.conf_by_digest(cluster, digest).await? else { return Ok(None) };
        let conf = conf::load_view(&stored.text).map(Arc::new);
        if let Some(conf) = &conf {
            self.conf_cache.put(stored.digest, conf, self.watchers.count());
        }
        Ok(conf)
    }

    /// The latest configuration. If the cluster already uses a newer version, luci reads it from a node.
    pub async fn current_conf(&self, cluster: &Cluster) -> Result<CurrentConf, AppError> {
        let stored = self.repo.newest_conf(cluster.id).await?;
        let in_force = self.watchers.snapshot(cluster.id).and_then(|s| s.live().and_then(|status| status.conf.clone()));
        let stored = match (stored, in_force) {
            (Some(stored), Some(in_force)) if in_force.version > stored.version => {
                self.read_conf(cluster.id).await?.unwrap_or(stored)
            }
            (Some(stored), _) => stored,
            (None, _) => self.read_conf(cluster.id).await?.ok_or_else(|| {
                AppError::Unreachable(
                    sentence!(
                        "cannot read the configuration of {cluster}: no node is responding",
                        cluster = cluster.name
                    )
                    .into(),
                )
            })?,
        };
        let loaded = self.load_conf(&stored);
        Ok(CurrentConf { stored, loaded })
    }

    async fn read_conf(&self, cluster: ClusterId) -> Result<Option<StoredConf>, AppError> {
        for ricci in self.members(cluster).await? {
            let Ok(document) = ricci.call(calls::CONF, &()).await else { continue };
            return Ok(Some(self.repo.store_found_conf(cluster, document, ricci.node()).await?));
        }
        Ok(None)
    }

    /// Sends a version to one member, or to every node if the cluster is not running. Returns the nodes that could not
    /// be written to.
    async fn hand_over(
        &self,
        cluster: &Cluster,
        conf: &StoredConf,
        origin: &str,
        wait: Option<Duration>,
    ) -> Result<Vec<NodeName>, AppError> {
        let mut put =
            PutConf { text: conf.text.clone(), origin: origin.to_owned(), offline: false, despite_agents: false };
        let mut silent: Option<RicciError> = None;
        let members = self.members(cluster.id).await?;
        let mut not_running = Vec::new();
        for ricci in &members {
            match put_conf(ricci, &put, wait).await {
                Ok(ConfAccepted { .. }) => return Ok(Vec::new()),
                Err(error) if cannot_judge(&error) => silent = Some(error),
                Err(error) if has_code(&error, ProblemCode::Findings) => return Err(told(error)),
                Err(error) if has_code(&error, ProblemCode::ClusterNotRunning) => not_running.push(ricci),
                Err(error) if error.is_about_the_node() => silent = Some(error),
                Err(error) => return Err(error.into()),
            }
        }
        let all_answered = silent.is_none();
        let known_stopped = self
            .watchers
            .snapshot(cluster.id)
            .is_some_and(|snapshot| matches!(snapshot.link, StreamState::NotRunning { .. }));
        // If a node does not respond, the cluster may be running there. Writing files directly would then create two
        // different configurations.
        if not_running.is_empty() || !(all_answered || known_stopped) {
            return Err(match silent {
                Some(error) => told(error),
                None => AppError::Unreachable(
                    sentence!("no node of {cluster} is paired with luci", cluster = cluster.name).into(),
                ),
            });
        }
        put.offline = true;
        let mut missed = Vec::new();
        let mut refused = None;
        for ricci in not_running {
            if let Err(error) = put_conf(ricci, &put, wait).await {
                missed.push(ricci.node().clone());
                refused = Some(error);
            }
        }
        match refused {
            Some(error) if missed.len() == members.len() => Err(error.into()),
            _ => Ok(missed),
        }
    }

    /// Saves an edited text or an older version as the next version.
    pub async fn put_text(
        &self,
        who: &Principal,
        cluster: &Cluster,
        base: ConfVersion,
        message: impl Into<Text>,
        text: String,
    ) -> Result<ChangeOutcome, AppError> {
        let message: &Text = &message.into();
        check_message(message)?;
        let message = &or_edited(message);
        let change =
            ConfChange { cluster, user: &who.name, who: Some(who), message: message.clone(), base: Some(base) };
        let result = change.carry_out(self, |current| raise_version(&text, current.stored.version)).await;
        self.audit_failure(who, cluster, message, &result).await?;
        result
    }

    /// Restores an older version as a new version.
    pub async fn bring_back(
        &self,
        who: &Principal,
        cluster: &Cluster,
        base: ConfVersion,
        version: ConfVersion,
    ) -> Result<ChangeOutcome, AppError> {
        let old = self.repo.conf(cluster.id, version).await?;
        let old = old.ok_or_else(|| AppError::NoSuch { what: "version", name: version.to_string() })?;
        self.put_text(who, cluster, base, sentence!("version {version} restored", version), old.text).await
    }

    /// Audits why a change failed. Success is audited before the change is applied.
    pub(crate) async fn audit_failure(
        &self,
        who: &Principal,
        cluster: &Cluster,
        message: &Text,
        result: &Result<ChangeOutcome, AppError>,
    ) -> Result<(), AppError> {
        let Err(error) = result else { return Ok(()) };
        Ok(self
            .audit(
                who,
                Some(&cluster.name),
                CHANGE,
                &cluster.name,
                message,
                sentence!("failed: {error}", error = error.text()),
            )
            .await?)
    }
}

/// `wait`: for a page. A task waits as long as ricci does.
async fn put_conf(ricci: &Ricci, put: &PutConf, wait: Option<Duration>) -> Result<ConfAccepted, RicciError> {
    let Some(wait) = wait else { return ricci.call(calls::PUT_CONF, put).await };
    let saving = |_| Err(RicciError::Saving { node: ricci.node().clone() });
    tokio::time::timeout(wait, ricci.call(calls::PUT_CONF.fail_on_stall(), put)).await.unwrap_or_else(saving)
}

fn has_code(error: &RicciError, code: ProblemCode) -> bool {
    error.problem().is_some_and(|problem| problem.code == code)
}

/// The member cannot check the configuration because it has not joined yet or has no quorum; another member may be able
/// to.
fn cannot_judge(error: &RicciError) -> bool {
    let findings = error.problem().map_or(&[][..], |problem| &problem.findings);
    has_code(error, ProblemCode::Findings)
        && findings.iter().any(|finding| ["not-joined", "no-quorum"].contains(&finding.rule.as_str()))
}

/// Why a node rejected a configuration or a request.
fn told(error: RicciError) -> AppError {
    match error.problem() {
        Some(problem) if problem.code == ProblemCode::Findings => AppError::Findings(problem.findings.clone()),
        _ => AppError::Ricci(error),
    }
}

/// The text with the edits and the next version number.
fn edited(current: &CurrentConf, edits: &[Edit]) -> Result<String, AppError> {
    let mut document = current.loaded.document.clone();
    edit::apply_all(&mut document, edits).map_err(|(_, error)| refused(error))?;
    if document.print() == current.stored.text {
        return Err(AppError::Conflict("no changes: the configuration already has these settings".into()));
    }
    let version = Edit::SetVersion { version: ConfVersion(current.stored.version.0 + 1) };
    edit::apply(&mut document, &version).map_err(refused)?;
    Ok(document.print())
}

/// The form field for a rejected edit.
pub(in crate::app) fn refused(error: EditError) -> AppError {
    let text = Text::from(error.sentence());
    match error {
        EditError::NotFound { what, name } => AppError::NoSuch { what, name },
        EditError::InUse { .. } | EditError::NotEditable | EditError::TooLarge | EditError::NotChangeable { .. } => {
            AppError::Conflict(text)
        }
        EditError::Exists { .. } => AppError::field("name", text),
        EditError::AttributeMissing { attribute, .. } => AppError::field(attribute, text),
        EditError::NameInvalid { .. } => AppError::field("form", text),
        EditError::ValueInvalid { name } => AppError::field(name, text),
    }
}

/// The text with a version number higher than `than`; unchanged if its number is already higher.
pub(in crate::app) fn raise_version(text: &str, than: ConfVersion) -> Result<String, AppError> {
    let loaded = conf::load(text);
    if !loaded.document.is_well_formed() {
        return Err(AppError::Findings(loaded.findings));
    }
    if loaded.conf.as_ref().is_some_and(|conf| conf.version > than) {
        return Ok(text.to_owned());
    }
    let mut document = loaded.document;
    edit::apply(&mut document, &Edit::SetVersion { version: ConfVersion(than.0 + 1) }).map_err(refused)?;
    Ok(document.print())
}

/// The first version for a new cluster.
pub(in crate::app) fn first_version(
    name: &str,
    nodes: &[NodeName],
    setup: &setup::Setup,
    user: &str,
) -> Result<StoredConf, AppError> {
    let mut document = edit::new_document(name, nodes).map_err(refused)?;
    edit::apply_all(&mut document, &setup.edits()).map_err(|(_, error)| refused(error))?;
    let text = document.print();
    let loaded = conf::load(&text);
    let digest = conf::digest(&text);
    let conf = loaded.accept().map_err(AppError::Findings)?;
    Ok(StoredConf {
        version: conf.version,
        digest,
        text,
        author: Some(user.to_owned()),
        message: sentence!("cluster created").into(),
        origin: ConfOrigin::Luci,
        at: clock::now_ms(),
        accepted: true,
    })
}

/// Name and nodes from a cluster.conf.
pub(crate) fn cluster_and_nodes(text: &str) -> Result<(String, Vec<NodeName>), AppError> {
    let loaded = conf::load(text);
    match loaded.conf {
        // Accepts a file with errors, so that the administrator can correct it in luci.
        Some(conf) if !conf.name.is_empty() && !conf.nodes.is_empty() => {
            Ok((conf.name, conf.nodes.into_iter().map(|node| node.name).collect()))
        }
        _ => Err(AppError::Findings(loaded.findings)),
    }
}

/// Whether a cluster.conf contains this node.
pub(crate) fn names_node(text: &str, name: &NodeName) -> bool {
    conf::load_view(text).is_some_and(|conf| conf.machine(name).is_some())
}

impl App {
    /// Saves the changes from a form as one new version. `make` creates the edits from the current configuration.
    pub async fn edit_conf(
        &self,
        who: &Principal,
        cluster: &Cluster,
        base: ConfVersion,
        message: impl Into<Text>,
        make: impl FnOnce(&CurrentConf) -> Result<Vec<Edit>, AppError> + Send,
    ) -> Result<ChangeOutcome, AppError> {
        let message: &Text = &message.into();
        check_message(message)?;
        let change =
            ConfChange { cluster, user: &who.name, who: Some(who), message: message.clone(), base: Some(base) };
        let result = change.carry_out(self, |current| edited(current, &make(current)?)).await;
        self.audit_failure(who, cluster, message, &result).await?;
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptions_have_a_limit() {
        let longest = "ü".repeat(MESSAGE_MAX);
        assert!(check_message(&longest).is_ok() && check_message(&format!("{longest}x")).is_err());
        assert_eq!(shorten_message(longest.as_str().into()), longest);
        let shortened = shorten_message(format!("{longest}xy").into());
        assert!(check_message(&shortened).is_ok() && shortened.ends_with("ü…"), "{shortened}");
    }
}

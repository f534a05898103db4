//! The operations of luci. Every operation writes the audit log and stores its data before it acts. `http::auth` has
//! already checked the user's role. Called by `http` and `tasks`; calls `repo`, `ricci_client` and `watcher`.
//! Independent of HTML and HTTP.

pub mod access;
pub mod agents;
pub mod availability;
pub mod balancers;
pub mod bundle;
pub mod checks;
pub mod client_checks;
pub mod clusters;
pub mod conf;
mod conf_cache;
pub mod databases;
mod destroy;
pub mod detach;
pub mod diagnosis;
pub mod drafts;
pub mod drills;
pub mod factors;
pub mod fence_key;
pub mod fence_tests;
pub mod health;
pub mod import;
pub mod incidents;
pub mod known_storage;
pub mod login;
pub mod logs;
pub mod maintenance;
pub mod nodes;
pub mod notifications;
mod operators;
pub mod predictions;
mod renames;
pub mod requests;
pub mod resources;
pub mod secrets;
pub mod services;
pub mod setup;
pub mod storage;
pub mod survival;
pub mod tags;
pub mod take_over;
pub mod tasks;
pub mod templates;
pub mod users;
pub mod witness;

use std::sync::Arc;

use shared::conf::finding::{Finding, Severity};
use shared::sentence;
use shared::sentence::Text;

use crate::ids::ClusterId;
use crate::proxies::Proxies;
use crate::repo::audit::NewAudit;
use crate::repo::clusters::Cluster;
use crate::repo::retention::{KEEP_AUDIT_DAYS, KEEP_DAYS};
use crate::repo::users::Role;
use crate::repo::{Repo, RepoError};
use crate::ricci_client::{RicciClients, RicciError};
use crate::spawn::Background;
use crate::watcher::Watchers;
use tasks::{Secrets, Woken};

pub use access::Who;

/// The application state; cheap to clone.
#[derive(Clone)]
pub struct App {
    pub repo: Repo,
    pub clients: RicciClients,
    pub watchers: Watchers,
    pub background: Background,
    /// History retention in days; 0 means forever.
    pub keep_days: u32,
    /// Address of luci for links in messages; empty if unknown.
    pub console: String,
    /// Wakes the delivery of notifications.
    pub(crate) outbox: Arc<tokio::sync::Notify>,
    /// Wakes the checks of clusters.
    pub(crate) check_requested: Arc<tokio::sync::Notify>,
    /// Hour of the day, in local time, at which nightly checks begin.
    pub check_hour: u8,
    /// Expiry time of the certificate for browsers.
    pub certificate_ends_at: Option<i64>,
    /// Days to keep audit entries in the database; 0 means forever.
    pub keep_audit_days: u32,
    /// Reverse proxies that are trusted to report client addresses.
    pub proxies: Proxies,
    pub(crate) secrets: Secrets,
    /// Wakes `tasks`.
    pub(crate) woken: Woken,
    pub(crate) logins: Arc<login::LoginLimits>,
    pub(crate) pending: factors::Pending,
    /// Verifies system passwords; `None` if PAM login is disabled.
    pub(crate) pam: Option<Arc<login::PamLogin>>,
    /// Allows one fence device test at a time, because many devices accept only one session.
    pub(crate) fence_tests: Arc<tokio::sync::Mutex<()>>,
    /// Allows one support bundle at a time, because it is held in memory.
    pub(crate) bundling: Arc<tokio::sync::Mutex<()>>,
    pub(crate) conf_lock: Arc<conf::ConfLocks>,
    pub(crate) conf_cache: Arc<conf_cache::ConfCache>,
    pub(crate) survival_cache: Arc<survival::SurvivalCache>,
    pub(crate) known_storage: Arc<known_storage::KnownStorage>,
    /// Key for the hashes that identify repeated requests.
    pub(crate) repeat_key: [u8; 32],
    pub(crate) recent_events: Arc<incidents::RecentEvents>,
}

impl App {
    pub fn new(repo: Repo, clients: RicciClients) -> Self {
        let background = Background::default();
        let watchers = Watchers::new(repo.clone(), clients.clone(), background.clone());
        let repeat_key = clients.identity().derive_key("repeated-requests");
        Self {
            repeat_key,
            repo,
            clients,
            watchers,
            background,
            keep_days: KEEP_DAYS,
            keep_audit_days: KEEP_AUDIT_DAYS,
            proxies: Proxies::default(),
            console: String::new(),
            outbox: Arc::default(),
            check_requested: Arc::default(),
            check_hour: checks::CHECK_HOUR,
            certificate_ends_at: None,
            secrets: Secrets::default(),
            woken: Woken::default(),
            logins: Arc::new(login::LoginLimits::new()),
            pending: factors::Pending::default(),
            pam: None,
            fence_tests: Arc::default(),
            bundling: Arc::default(),
            conf_lock: Arc::default(),
            conf_cache: Arc::default(),
            survival_cache: Arc::default(),
            known_storage: Arc::default(),
            recent_events: Arc::default(),
        }
    }

    /// Writes the audit log; an operation fails if its entry cannot be written.
    pub(crate) async fn audit(
        &self,
        who: &Who,
        cluster: Option<&str>,
        action: &str,
        object: &str,
        detail: impl Into<Text>,
        result: impl Into<Text>,
    ) -> Result<(), RepoError> {
        let (user, detail, result): (_, Text, Text) = (who.audit_name(), detail.into(), result.into());
        tracing::info!(user, cluster, action, object, detail = &*detail, result = &*result, "audit");
        self.repo
            .add_audit(NewAudit { user: &user, address: &who.address, cluster, action, object, detail, result })
            .await
    }

    /// Like `audit`, for a user who is not logged in yet, for changes to the user's own account.
    pub(crate) async fn audit_of(
        &self,
        user: &str,
        address: &str,
        action: &str,
        object: &str,
        result: impl Into<Text>,
    ) -> Result<(), RepoError> {
        let (detail, result): (Text, Text) = (Text::default(), result.into());
        tracing::info!(user, action, object, result = &*result, "audit");
        self.repo.add_audit(NewAudit { user, address, cluster: None, action, object, detail, result }).await
    }

    /// The cluster with this name.
    pub async fn cluster(&self, name: &str) -> Result<Cluster, AppError> {
        self.repo
            .cluster_by_name(name)
            .await?
            .ok_or_else(|| AppError::NoSuch { what: "cluster", name: name.to_owned() })
    }

    pub(crate) fn touch(&self, cluster: ClusterId) {
        self.watchers.touch(Some(cluster));
    }
}

/// Why an operation failed.
#[derive(Debug, thiserror::Error)]
pub enum AppError {
    #[error("{}", self.text())]
    NotAllowed { needs: Role },
    /// An operator who is limited to these tags would affect a service without them.
    #[error("{}", self.text())]
    NotTagged { service: shared::ids::ServiceName, tags: String },
    /// A token with fewer rights than its owner would change the owner's account.
    #[error("permission denied: this token is limited; use a token without limits, or log in")]
    LimitedToken,
    #[error("{}", self.text())]
    NoSuch { what: &'static str, name: String },
    /// Invalid form fields.
    #[error("{}", self.text())]
    Invalid { fields: Vec<FieldError> },
    /// A concurrent change, or an operation that is not allowed in the current state.
    #[error("{0}")]
    Conflict(Text),
    /// The resulting configuration would be invalid.
    #[error("the configuration is not valid")]
    Findings(Vec<Finding>),
    /// No node responded.
    #[error("{0}")]
    Unreachable(Text),
    /// A node rejected the request.
    #[error(transparent)]
    Ricci(#[from] RicciError),
    #[error(transparent)]
    Repo(#[from] RepoError),
    #[error("{0}")]
    TooMany(Text),
    /// An internal error.
    #[error("internal: {0}")]
    Internal(String),
}

/// An error of one form field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldError {
    /// Field name.
    pub field: String,
    pub text: Text,
}

impl FieldError {
    pub fn new(field: impl Into<String>, text: impl Into<Text>) -> Self {
        Self { field: field.into(), text: text.into() }
    }
}

/// Only the findings that block a version; others do not explain the rejection.
pub fn errors_of(findings: &[Finding]) -> impl Iterator<Item = &Finding> {
    findings.iter().filter(|finding| finding.severity == Severity::Error)
}

impl AppError {
    /// The message, for translation.
    pub fn text(&self) -> Text {
        match self {
            Self::NotAllowed { needs } => {
                sentence!("permission denied: this requires the {role} role", role = needs.name()).into()
            }
            Self::NotTagged { service, tags } => sentence!(
                "permission denied: this affects {service}, and you can operate only services with the tags {tags}",
                service = service.bare(),
                tags
            )
            .into(),
            Self::NoSuch { what, name } => sentence!("{what} {name} not found", what, name).into(),
            Self::Invalid { fields } => Text::clauses(fields.iter().map(|field| field.text.clone())),
            Self::Conflict(text) | Self::Unreachable(text) | Self::TooMany(text) => text.clone(),
            Self::Ricci(error) => error.text(),
            Self::LimitedToken | Self::Findings(_) | Self::Repo(_) | Self::Internal(_) => self.to_string().into(),
        }
    }

    /// An error for a single field.
    pub fn field(field: impl Into<String>, text: impl Into<Text>) -> Self {
        Self::Invalid { fields: vec![FieldError::new(field, text)] }
    }
}

//! The operations of luci. Every operation writes the audit log and stores its data before it acts. `http::auth` has
//! already checked the user's role. Called by `http` and `tasks`; calls `repo`, `ricci_client` and `watcher`.
//! Independent of HTML and HTTP.

pub mod accounts;
pub mod clusters;
pub mod configuration;
mod error;
pub mod fencing;
pub mod health;
pub mod history;
pub mod memory;
pub mod nodes;
pub mod resources;
pub mod services;
pub mod storage;
pub mod tasks;

use std::sync::Arc;

use model::sentence::Text;

use self::memory::events::RecentEvents;
use self::memory::factors::Pending;
use self::memory::locks::{ConfLocks, OwnLeases};
use self::memory::logins::{LoginLimits, PamLogin};
use self::memory::storage::KnownStorage;
use self::memory::survival::SurvivalCache;
use self::memory::tasks::{RunQueue, Secrets};
use crate::ids::ClusterId;
use crate::proxies::Proxies;
use crate::repo::clusters::Cluster;
use crate::repo::history::audit::NewAudit;
use crate::repo::history::retention::{KEEP_AUDIT_DAYS, KEEP_DAYS};
use crate::repo::{Repo, RepoError};
use crate::ricci_client::RicciClients;
use crate::spawn::Background;
use crate::watcher::Watchers;

pub use accounts::access::Principal;
pub use error::{AppError, errors_of};
pub use procedures::runner::entries::FieldError;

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
    /// The certificate for browsers.
    pub certificate: Option<Arc<crate::tls::CertificateFiles>>,
    /// Days to keep audit entries in the database; 0 means forever.
    pub keep_audit_days: u32,
    /// Reverse proxies that are trusted to report client addresses.
    pub proxies: Proxies,
    pub(crate) secrets: Secrets,
    /// Wakes `tasks`.
    pub(crate) woken: RunQueue,
    pub(crate) leases: Arc<OwnLeases>,
    /// Held from the search for a duplicate until the new task is stored.
    pub(crate) starting: Arc<tokio::sync::Mutex<()>>,
    /// Held from the search for another node with the same certificate until that certificate is stored.
    pub(crate) contacting: Arc<tokio::sync::Mutex<()>>,
    pub(crate) logins: Arc<LoginLimits>,
    pub(crate) pending: Pending,
    /// Verifies system passwords; `None` if PAM login is disabled.
    pub(crate) pam: Option<Arc<PamLogin>>,
    /// Allows one fence device test at a time, because many devices accept only one session.
    pub(crate) fence_tests: Arc<tokio::sync::Mutex<()>>,
    /// Allows one support bundle at a time, because it is held in memory.
    pub(crate) bundling: Arc<tokio::sync::Mutex<()>>,
    pub(crate) conf_lock: Arc<ConfLocks>,
    pub(crate) conf_cache: Arc<configuration::conf_cache::ConfCache>,
    pub(crate) shown_drafts: Arc<memory::shown_drafts::ShownDrafts>,
    pub(crate) survival_cache: Arc<SurvivalCache>,
    pub(crate) known_storage: Arc<KnownStorage>,
    /// Key for the hashes that identify repeated requests.
    pub repeat_key: [u8; 32],
    pub(crate) recent_events: Arc<RecentEvents>,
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
            check_hour: CHECK_HOUR,
            certificate: None,
            secrets: Secrets::default(),
            woken: RunQueue::default(),
            leases: Arc::default(),
            starting: Arc::default(),
            contacting: Arc::default(),
            logins: Arc::new(LoginLimits::new()),
            pending: Pending::default(),
            pam: None,
            fence_tests: Arc::default(),
            bundling: Arc::default(),
            conf_lock: Arc::default(),
            conf_cache: Arc::default(),
            shown_drafts: Arc::default(),
            survival_cache: Arc::default(),
            known_storage: Arc::default(),
            recent_events: Arc::default(),
        }
    }

    /// Writes the audit log; an operation fails if its entry cannot be written.
    pub(crate) async fn audit(
        &self,
        who: &Principal,
        cluster: Option<&str>,
        action: &str,
        object: &str,
        detail: impl Into<Text>,
        result: impl Into<Text>,
    ) -> Result<(), RepoError> {
        let user = who.audit_name();
        let detail: Text = detail.into();
        let result: Text = result.into();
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
        let detail: Text = Text::default();
        let result: Text = result.into();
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
/// First hour of the nightly checks unless `LUCI_CHECK_HOUR` says otherwise.
pub const CHECK_HOUR: u8 = 2;

//! What the driver of one kind of database server must do, and what it gets for that.
//!
//! `worker` calls a driver, one step at a time. A new job cancels a step by dropping its future, and the daemon can be
//! replaced at any time. Every step must therefore be repeatable, and `look` must never report a server that may
//! become a primary as a standby.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use engine::database::{Job, Position, Timeline};
use model::conf::secrets::sealed::referred;
use model::conf::services::databases::Database;
use model::ids::{NodeName, Time};
use model::status::{DatabaseStatus, LocalSetting};
use node::corosync::addresses::Addresses;
use node::databases::Contents;
use node::secrets::Secrets;
use tokio::sync::watch;

use super::DriverResult;
use super::folder::Folder;
use super::poolers::Pauser;
use super::reporter::Reporter;
use super::switchover::{ClientSession, DrainStage};

/// A server that answers no query for this long has failed. A busy disk or a slow script can delay it for seconds.
pub(super) const ANSWER_WAIT: Duration = Duration::from_secs(30);

/// A driver. There is one for each database of this node.
pub(super) trait Server: Send + 'static {
    /// The data folder and its contents. Fails if the server is not installed.
    fn folder(&mut self, database: &Database) -> DriverResult<(PathBuf, Contents)>;

    /// Stops the distribution's unit for the data folder, and keeps it from starting.
    fn claim(&mut self, ctx: &Context) -> impl Future<Output = DriverResult<()>> + Send;

    /// Creates the data, or prepares existing data for replication. Leaves the server stopped.
    fn create(&mut self, ctx: &Context) -> impl Future<Output = DriverResult<()>> + Send;

    /// Starts a stopped server as a standby of nobody.
    fn start(&mut self, ctx: &Context) -> impl Future<Output = DriverResult<()>> + Send;

    /// Returns when all processes are gone. A primary first sends the rest of its log; the result is then its end.
    fn stop(&mut self, ctx: &Context) -> impl Future<Output = DriverResult<Option<Position>>> + Send;

    /// Does the slow part of a demotion while the primary still serves.
    fn prepare_demotion(&mut self, _: &Context) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Ends the sessions of TCP clients that are between two transactions, as far as the stage allows. Returns those
    /// that are left, after a pause if a call must not follow at once.
    fn end_idle_sessions(
        &mut self,
        ctx: &Context,
        stage: DrainStage,
    ) -> impl Future<Output = DriverResult<Vec<ClientSession>>> + Send;

    /// Returns when a primary acknowledges nothing any more, with the result of `stop`. It may continue as a standby.
    fn demote(&mut self, ctx: &Context) -> impl Future<Output = DriverResult<Option<Position>>> + Send {
        self.stop(ctx)
    }

    /// Never changes the role of the server. Fails if the server has processes but does not respond for long.
    fn look(&mut self, ctx: &Context) -> impl Future<Output = DriverResult<ServerObservation>> + Send;

    /// Whether the files of a stopped server show that it has accepted writes since its last start as a standby.
    fn has_left_standby(&self) -> bool {
        false
    }

    /// Other data has replaced that of the stopped server.
    fn forget_data(&mut self) {}

    /// Returns after `limit`, or at once when the server ends.
    fn pause(&mut self, limit: Duration) -> impl Future<Output = ()> + Send;

    /// Applies the settings and clients of cluster.conf to the running server. Must be fast if nothing has changed.
    fn configure(&mut self, ctx: &Context) -> impl Future<Output = DriverResult<()>> + Send;

    /// Fails if the server could not run with the job's settings, as far as that shows without a start, or if it would
    /// ignore one of those in `replaced` and so lose its previous value. Changes nothing in a running server.
    fn try_settings(&mut self, ctx: &Context, replaced: &[String]) -> impl Future<Output = DriverResult<()>> + Send;

    /// Makes a standby stop receiving, and returns its final position.
    fn freeze(&mut self, ctx: &Context) -> impl Future<Output = DriverResult<Position>> + Send;

    /// Begins the part of `follow` that needs no running server, and does not wait for it.
    fn prepare_following(&mut self, _: &Context, _: &NodeName) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Makes a standby follow `source` if it can. Does not wait for the stream.
    fn follow(&mut self, ctx: &Context, source: &NodeName) -> impl Future<Output = DriverResult<FollowAbility>> + Send;

    /// Called after every look at a following standby, or at a primary whose acknowledgers are in force. For servers
    /// that do not keep replicating by themselves.
    fn steer(&mut self, _: &Context) -> impl Future<Output = DriverResult<()>> + Send {
        std::future::ready(Ok(()))
    }

    /// Takes back what a running standby has beyond its source, and leaves it running. Calls `Folder::set_unfinished`
    /// before it changes the data. After a failure, the data is copied anew.
    fn rewind(
        &mut self,
        ctx: &Context,
        source: &NodeName,
        folder: &Folder,
    ) -> impl Future<Output = DriverResult<()>> + Send;

    /// Copies the data of `source` durably into the missing folder `into`, and calls `Context::copied` meanwhile.
    fn copy(&mut self, ctx: &Context, source: &NodeName, into: &Path) -> impl Future<Output = DriverResult<()>> + Send;

    /// Makes a frozen standby the primary, with the job's acknowledgers in force from the first commit. Also completes
    /// an interrupted promotion.
    fn promote(&mut self, ctx: &Context) -> impl Future<Output = DriverResult<()>> + Send;

    /// Gives the job's acknowledgers to a primary. Returns, when they are in force, the offset that one of them must
    /// reach.
    fn require(&mut self, ctx: &Context) -> impl Future<Output = DriverResult<u64>> + Send;

    /// Housekeeping of a primary, every few seconds: accounts, and the log that is kept for standbys.
    fn tend(&mut self, ctx: &Context) -> impl Future<Output = DriverResult<()>> + Send;

    /// Makes the data of a stopped server usable for the distribution's unit, which runs only if `was_primary`.
    fn release(&mut self, database: &Database, was_primary: bool) -> impl Future<Output = DriverResult<()>> + Send;
}

/// The result of `Server::look`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ServerObservation {
    pub(super) state: State,
    pub(super) needs_restart: bool,
    pub(super) last_commit: Option<Time>,
    pub(super) timeline: Option<Timeline>,
    /// The log of a standby ends with writes that no primary has made.
    pub(super) has_local_writes: bool,
    /// Why a standby does not replay or does not answer queries.
    pub(super) obstacle: Option<String>,
    /// Why the server cannot write, if it reports that itself.
    pub(super) write_error: Option<String>,
    /// The setting because of which a primary refuses the writes of clients.
    pub(super) write_refusal: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum State {
    /// No process is left that could write or send log.
    Down,
    /// It replays its log, and will be a standby.
    Starting,
    Standby {
        position: Position,
        is_complete: bool,
        /// The node from which it receives now.
        receives_from: Option<NodeName>,
    },
    /// It may become the primary at any moment, or accepts writes without being one.
    Promoting,
    Primary {
        /// The end of its saved log.
        offset: u64,
        standbys: BTreeMap<NodeName, StandbyProgress>,
    },
}

impl From<State> for ServerObservation {
    fn from(state: State) -> Self {
        Self {
            state,
            needs_restart: false,
            last_commit: None,
            timeline: None,
            has_local_writes: false,
            obstacle: None,
            write_error: None,
            write_refusal: None,
        }
    }
}

/// A streaming standby, as its primary sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct StandbyProgress {
    pub(super) saved: u64,
    pub(super) replayed: u64,
    /// `None` if the offsets are not bytes.
    pub(super) lag_bytes: Option<u64>,
    pub(super) lag_us: Option<u64>,
}

/// Whether a standby can follow a source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FollowAbility {
    /// `behind`: the position of the source, if that is a standby.
    Follows {
        behind: Option<Position>,
    },
    /// The source is unreachable or not promoted yet.
    Later(String),
    NeedsRewind,
    /// With the reason.
    NeedsCopy(String),
    /// It has a history that the cluster did not create.
    Stray,
}

/// Everybody who may see the status sees the result.
pub(super) fn local_setting(name: &str, value: &str, is_unsafe: bool) -> LocalSetting {
    let is_secret =
        ["command", "conninfo", "pass", "secret", "token", "_key", ".key"].iter().any(|it| name.contains(it));
    let is_hidden = is_secret && value.parse::<u64>().is_err() && name != "password_encryption";
    LocalSetting { name: name.to_owned(), value: if is_hidden { "VALUE" } else { value }.to_owned(), is_unsafe }
}

/// Whether a server that listens on this list of addresses is closed to other machines.
pub(super) fn is_local_only(addresses: &str) -> bool {
    let is_local = |it: &str| matches!(it, "" | "localhost") || it.parse::<IpAddr>().is_ok_and(|it| it.is_loopback());
    addresses.split(',').map(str::trim).all(is_local)
}

/// Why a value for which `is_local_only` holds is ignored.
pub(super) const LOCAL_ONLY: &str = "clients and replicas could not connect";

/// What this daemon gives to every driver.
#[derive(Debug, Clone)]
pub(crate) struct DriverEnvironment {
    pub(crate) secrets: Secrets,
    pub(crate) corosync_dir: PathBuf,
    /// Of the databases that have a copy on this node.
    pub(crate) statuses: watch::Sender<Vec<DatabaseStatus>>,
    pub(crate) poolers: Pauser,
}

/// One job, with what a driver needs for it.
#[derive(Clone)]
pub(super) struct Context {
    pub(super) job: Job,
    pub(super) surroundings: DriverEnvironment,
    pub(super) reporter: Reporter,
}

/// Contains the generated files of each server. A reboot deletes them, so that no role survives it.
const RUN: &str = "/run/cluster/databases";

/// The folder for the generated files of a database.
pub(super) fn run_folder(name: &str) -> PathBuf {
    Path::new(RUN).join(name)
}

impl Context {
    pub(super) fn with_settings(&self, settings: &BTreeMap<String, String>) -> Self {
        let mut job = self.job.clone();
        job.database.settings.clone_from(settings);
        Self { job, surroundings: self.surroundings.clone(), reporter: self.reporter.clone() }
    }

    /// The password that an attribute of the database contains or refers to.
    pub(super) fn password(&self, attribute: &str) -> DriverResult<String> {
        let value = self.job.database.attribute(attribute);
        let value = value.ok_or_else(|| format!("the database has no {attribute} in cluster.conf"))?;
        match referred(value) {
            Some(name) => self.surroundings.secrets.read(name).map_err(|error| model::chain(&error)),
            None => Ok(value.to_owned()),
        }
    }

    /// What all copies have last reported.
    pub(super) fn database_status(&self) -> Option<DatabaseStatus> {
        self.surroundings.statuses.borrow().iter().find(|status| status.name == self.job.database.name).cloned()
    }

    /// The address that corosync uses for a node, so that replication does not depend on DNS.
    pub(super) fn address(&self, node: &NodeName) -> Option<IpAddr> {
        Addresses::read(&self.surroundings.corosync_dir).of(node.as_str())
    }

    /// The address of a node, or else its name.
    pub(super) fn host(&self, node: &NodeName) -> String {
        self.address(node).map_or_else(|| node.to_string(), |address| address.to_string())
    }

    /// Sets or clears a fault that does not stop the copy.
    pub(super) fn warn(&self, warning: Option<String>) {
        self.reporter.note(|figures| {
            if let Some(new) = warning.as_ref().filter(|_| figures.warning != warning) {
                tracing::warn!("database {}: {new}", self.job.database.name);
            }
            figures.warning = warning;
        });
    }

    /// Reports the progress of a copy into `into`. Fails if the rest does not fit.
    pub(super) fn copied(&self, into: &Path, bytes: u64, total: u64) -> DriverResult<()> {
        self.reporter.copied(bytes, total);
        let parent = into.parent().unwrap_or(into);
        match super::folder::room(parent) {
            Some(room) if room.free < total.saturating_sub(bytes) => Err(format!(
                "a new replica needs {} MB, but {} has only {} MB free; free space there, or discard the old data",
                total.saturating_sub(bytes) >> 20,
                parent.display(),
                room.free >> 20
            )),
            _ => Ok(()),
        }
    }
}

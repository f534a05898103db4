//! The admin console of a PgBouncer (https://www.pgbouncer.org/usage.html).

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use model::conf::secrets::sealed::referred;
use model::conf::services::poolers::Pooler;
use node::client_checks::SaltedPassword;
use node::client_checks::postgresql::Login;
use node::secrets::Secrets;
use postgres_protocol::escape::escape_identifier;
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::databases::postgresql::session::Session;

/// For a name in PgBouncer's list of databases. One that takes longer is assumed to be ours.
const LOOKUP_WAIT: Duration = Duration::from_millis(100);
/// Before a pause, a PgBouncer whose machine takes longer to accept a connection is left out.
const CONNECT_WAIT: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum ConsoleError {
    #[error("{0}")]
    Unreachable(String),
    #[error("{0}")]
    Refused(String),
}

impl ConsoleError {
    pub(super) fn silent() -> Self {
        Self::Unreachable("it does not respond".into())
    }
}

/// What outlasts a change of the database's phase.
#[derive(Default)]
pub(super) struct Logins {
    salted: SaltedPassword,
    /// The sessions for the next pause, with the names of their entries.
    pauses: Mutex<Vec<(Session, String)>>,
    /// This node has paused the PgBouncer, and has not resumed it since.
    has_paused: AtomicBool,
    /// The session for the next resumption.
    spare: Mutex<Option<Session>>,
}

/// One PgBouncer, and the database server whose entries in it are meant.
#[derive(Clone)]
pub(super) struct Console {
    pub(super) pooler: Pooler,
    pub(super) secrets: Secrets,
    pub(super) logins: Arc<Logins>,
    /// The floating addresses of the server. Without any, every entry with its port is meant.
    pub(super) addresses: Vec<IpAddr>,
    pub(super) port: u16,
}

/// An entry in the section `[databases]`.
struct Entry {
    name: String,
    is_paused: bool,
}

async fn names(session: &mut Session, command: &str, column: &str) -> Result<BTreeSet<String>, ConsoleError> {
    let rows = session.query(command).await.map_err(ConsoleError::Refused)?;
    let column = session.column(column).map_err(ConsoleError::Refused)?;
    Ok(rows.iter().map(|row| row.text(column).to_owned()).collect())
}

impl Console {
    pub(super) fn has_entries_of(&self, other: &Self) -> bool {
        self.pooler.has_address_of(&other.pooler) && (&self.addresses, self.port) == (&other.addresses, other.port)
    }

    async fn connect(&self) -> Result<TcpStream, ConsoleError> {
        let stream = TcpStream::connect((self.pooler.host.as_str(), self.pooler.port)).await;
        stream.map_err(|error| ConsoleError::Unreachable(error.to_string()))
    }

    async fn log_in(&self) -> Result<Session, ConsoleError> {
        self.log_in_over(self.connect().await?).await
    }

    async fn log_in_over(&self, stream: TcpStream) -> Result<Session, ConsoleError> {
        let Pooler { user, password, .. } = &self.pooler;
        let password = match password.as_deref().and_then(referred) {
            Some(name) => Some(self.secrets.read(name).map_err(|error| ConsoleError::Refused(model::chain(&error)))?),
            None => password.clone(),
        };
        let salted = &self.logins.salted;
        let login = Login { user, database: "pgbouncer", password: password.as_deref(), salted, check: None };
        Session::log_in(stream, login).await.map_err(ConsoleError::Refused)
    }

    async fn is_ours(&self, host: &str) -> bool {
        for name in host.split(',').map(str::trim).filter(|name| !name.is_empty() && !name.starts_with(['/', '@'])) {
            let Ok(Ok(mut found)) = timeout(LOOKUP_WAIT, lookup_host((name, 0))).await else { return true };
            if self.addresses.is_empty() || found.any(|it| self.addresses.contains(&it.ip())) {
                return true;
            }
        }
        false
    }

    /// The entries that lead to our server.
    async fn entries(&self, session: &mut Session) -> Result<Vec<Entry>, ConsoleError> {
        let rows = session.query("SHOW DATABASES").await.map_err(ConsoleError::Refused)?;
        let column = |name| session.column(name).map_err(ConsoleError::Refused);
        let name = column("name")?;
        let host = column("host")?;
        let port = column("port")?;
        let paused = column("paused")?;
        let rows = Vec::from_iter(rows.iter().filter(|row| row.text(port).parse() == Ok(self.port)));
        let are_ours = join_all(rows.iter().map(|row| self.is_ours(row.text(host)))).await;
        let ours = rows.iter().zip(are_ours).filter(|(_, is_ours)| *is_ours);
        let entries =
            ours.map(|(row, _)| Entry { name: row.text(name).to_owned(), is_paused: row.text(paused) != "0" });
        Ok(entries.collect())
    }

    /// Logs in for each entry, because PgBouncer answers `PAUSE` only when the pause is complete. Pauses nothing yet.
    pub(super) async fn prepare_pause(&self) -> Result<(), ConsoleError> {
        let stream = timeout(CONNECT_WAIT, self.connect()).await.map_err(|_| ConsoleError::silent())??;
        let mut first = self.log_in_over(stream).await?;
        let entries = self.entries(&mut first).await?;
        let more = join_all(entries.iter().skip(1).map(|_| self.log_in())).await;
        let sessions = std::iter::once(Ok(first)).chain(more);
        let pauses = entries.into_iter().zip(sessions).map(|(entry, session)| Ok((session?, entry.name)));
        *self.logins.pauses.lock().await = pauses.collect::<Result<_, _>>()?;
        Ok(())
    }

    /// The prepared entries take no new transactions from now on, whether this is awaited to its end or not.
    pub(super) async fn pause(&self) -> Result<(), ConsoleError> {
        let prepared = std::mem::take(&mut *self.logins.pauses.lock().await);
        self.logins.has_paused.fetch_or(!prepared.is_empty(), Ordering::Relaxed);
        let pause = async |(mut session, name): (Session, String)| {
            session.query(&format!("PAUSE {}", escape_identifier(&name))).await.map(drop)
        };
        let results = join_all(Vec::from_iter(prepared.into_iter().map(pause))).await;
        results.into_iter().collect::<Result<(), _>>().map_err(ConsoleError::Refused)
    }

    /// A login takes much longer than a resumption, and clients would wait for it.
    pub(super) async fn prepare_resumption(&self) -> Result<(), ConsoleError> {
        let session = self.log_in().await?;
        *self.logins.spare.lock().await = Some(session);
        Ok(())
    }

    pub(super) async fn resume(&self) -> Result<(), ConsoleError> {
        let spare = self.logins.spare.lock().await.take();
        let mut session = match spare {
            Some(session) => session,
            None => self.log_in().await?,
        };
        let resume = |name: &str| format!("RESUME {}", escape_identifier(name));
        for entry in self.entries(&mut session).await?.iter().filter(|entry| entry.is_paused) {
            session.query(&resume(&entry.name)).await.map_err(ConsoleError::Refused)?;
            tracing::info!("resumed {} in the PgBouncer {}", entry.name, self.pooler);
        }
        // An entry that `*` has created is not listed while it has no connections, but it keeps its pool and its pause.
        let listed = names(&mut session, "SHOW DATABASES", "name").await?;
        for name in names(&mut session, "SHOW POOLS", "database").await?.difference(&listed) {
            // The answer for an entry that is not paused is an error.
            if session.query(&resume(name)).await.is_ok() {
                tracing::info!("resumed {name} in the PgBouncer {}", self.pooler);
            } else {
                session.recover().await.map_err(ConsoleError::Refused)?;
            }
        }
        self.logins.has_paused.store(false, Ordering::Relaxed);
        Ok(())
    }

    pub(super) fn has_paused(&self) -> bool {
        self.logins.has_paused.load(Ordering::Relaxed)
    }

    /// Fails if a pause would fail. A user in `stats_users` can log in, but not pause.
    pub(super) async fn check(&self) -> Result<(), ConsoleError> {
        let mut session = self.log_in().await?;
        let rows = session.query("SHOW CONFIG").await.map_err(ConsoleError::Refused)?;
        let value = |name: &str| rows.iter().find(|row| row.text(0) == name).map_or("", |row| row.text(1));
        let user = &self.pooler.user;
        if value("auth_type") == "any" || value("admin_users").split(',').any(|it| it.trim().trim_matches('"') == user)
        {
            return Ok(());
        }
        Err(ConsoleError::Refused(format!("{user} is not in its admin_users")))
    }
}

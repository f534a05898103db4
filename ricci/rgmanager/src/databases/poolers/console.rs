//! The admin console of a PgBouncer (https://www.pgbouncer.org/usage.html).

use std::net::IpAddr;
use std::sync::Arc;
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
pub(super) struct Entry {
    name: String,
    is_paused: bool,
}

/// A session that is about to pause one entry. PgBouncer answers `PAUSE` only when the pause is complete.
pub(super) struct PendingPause(Session, String);

impl PendingPause {
    /// The entry takes no new transactions from the moment of the command, whether this is awaited to its end or not.
    pub(super) async fn run(mut self) -> Result<(), String> {
        self.0.query(&format!("PAUSE {}", escape_identifier(&self.1))).await.map(drop)
    }
}

impl Console {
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
        let (name, host, port, paused) = (column("name")?, column("host")?, column("port")?, column("paused")?);
        let rows = Vec::from_iter(rows.iter().filter(|row| row.text(port).parse() == Ok(self.port)));
        let are_ours = join_all(rows.iter().map(|row| self.is_ours(row.text(host)))).await;
        let ours = rows.iter().zip(are_ours).filter(|(_, is_ours)| *is_ours);
        let entries =
            ours.map(|(row, _)| Entry { name: row.text(name).to_owned(), is_paused: row.text(paused) != "0" });
        Ok(entries.collect())
    }

    /// Logs in for each entry. Pauses nothing yet.
    pub(super) async fn prepare_pause(&self) -> Result<Vec<PendingPause>, ConsoleError> {
        let stream = timeout(CONNECT_WAIT, self.connect()).await.map_err(|_| ConsoleError::silent())??;
        let mut first = self.log_in_over(stream).await?;
        let entries = self.entries(&mut first).await?;
        let more = join_all(entries.iter().skip(1).map(|_| self.log_in())).await;
        let sessions = std::iter::once(Ok(first)).chain(more);
        entries.into_iter().zip(sessions).map(|(entry, session)| Ok(PendingPause(session?, entry.name))).collect()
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
        let entries = self.entries(&mut session).await?;
        for entry in entries.iter().filter(|entry| entry.is_paused) {
            session
                .query(&format!("RESUME {}", escape_identifier(&entry.name)))
                .await
                .map_err(ConsoleError::Refused)?;
            tracing::info!("resumed {} in the PgBouncer {}", entry.name, self.pooler);
        }
        Ok(())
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

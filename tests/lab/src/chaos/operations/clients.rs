//! A real client for each service, on another host. It writes all the time, and keeps a ledger.

use std::fmt::{self, Display, Formatter};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::Scope;
use std::time::{Duration, Instant, SystemTime};

use clap::ValueEnum;

use super::ledger::{Ledger, Rows, Snapshot};
use super::script::word_of;
use crate::cluster::SERVICE_ADDRESS;
use crate::database::{MARIADB, POSTGRESQL, numbers};
use crate::{Endpoint, Lab, epoch_s};

const WRITE_EVERY: Duration = Duration::from_millis(400);
const ANSWER_LIMIT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Service {
    /// nginx from its template. It stores nothing.
    Web,
    /// PostgreSQL.
    Db,
    Maria,
    /// Redis. Only a write that has reached a standby counts as acknowledged.
    Cache,
    Shop,
    /// Takes orders like the shop, and stores them in a replicated folder.
    Files,
}

impl Display for Service {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&word_of(self))
    }
}

impl Service {
    pub(super) fn address(self) -> IpAddr {
        let last = match self {
            Self::Shop => 80,
            Self::Web => 81,
            Self::Files => 82,
            Self::Maria => 83,
            Self::Cache => 84,
            Self::Db => 100,
        };
        Ipv4Addr::new(10, 77, 0, last).into()
    }

    /// A line that succeeds on a host that has its server or its mount. Every node has a server of the database.
    pub(super) fn presence(self) -> Option<&'static str> {
        match self {
            Self::Web => Some("pgrep -f '^nginx: '"),
            Self::Shop => Some("pgrep -f '^httpd -f -p 8080'"),
            Self::Files => Some("grep ' /srv/files ' /proc/1/mounts || grep -qs /files.service /proc/[0-9]*/cgroup"),
            Self::Db | Self::Maria | Self::Cache => None,
        }
    }

    /// How the command line of that server begins on a native host.
    pub(super) fn command_line(self) -> Option<&'static str> {
        match self {
            Self::Web => Some("nginx: "),
            Self::Shop => Some("httpd\0-f\0-p\x008080"),
            Self::Db | Self::Maria | Self::Cache | Self::Files => None,
        }
    }

    /// `request`: a statement, or the port and path of a URL.
    fn send(self, (lab, password): Access<'_>, request: &str) -> Option<String> {
        let words = match self {
            Self::Db => [(POSTGRESQL.client)(), vec![format!("--command={request}")]].concat(),
            Self::Maria => {
                let client = (MARIADB.client)()
                    .into_iter()
                    .map(|word| word.replace(SERVICE_ADDRESS, &self.address().to_string()));
                client.chain([format!("--execute={request}")]).collect()
            }
            Self::Cache => {
                let line = format!("echo '{request}' | REDISCLI_AUTH=\"$0\" redis-cli -h {}", self.address());
                vec!["sh".into(), "-c".into(), line, password.into()]
            }
            _ => vec![
                "curl".into(),
                "-sf".into(),
                "--noproxy".into(),
                "*".into(),
                format!("{}{request}", self.address()),
            ],
        };
        lab.exec_within(ANSWER_LIMIT, Endpoint::Client, &words).ok().filter(|done| done.ok()).map(|done| done.stdout)
    }

    /// `None`: not served. Otherwise whether the write is acknowledged.
    fn write(self, access: Access<'_>, number: u64) -> Option<bool> {
        let answer = match self {
            Self::Web => self.send(access, "/"),
            Self::Db => self.send(access, &(POSTGRESQL.insert)(number)),
            Self::Maria => self.send(access, &(MARIADB.insert)(number)),
            Self::Cache => {
                let answer = self.send(access, &format!("SADD numbers {number}\nWAIT 1 500"))?;
                return Some(answer.strip_prefix("1\n")?.trim().parse().is_ok_and(|standbys: u32| standbys > 0));
            }
            Self::Shop | Self::Files => {
                self.send(access, &format!(":8080/cgi-bin/order?{number}")).filter(|page| page.contains("stored"))
            }
        };
        answer.map(|_| true)
    }

    fn read(self, access: Access<'_>) -> Option<Rows> {
        let list = match self {
            Self::Db => self.send(access, POSTGRESQL.list),
            Self::Maria => self.send(access, MARIADB.list),
            // `redis-cli` prints errors like answers.
            Self::Cache => self
                .send(access, "MULTI\nSMEMBERS numbers\nECHO end\nEXEC")
                .filter(|list| list.starts_with("OK\nQUEUED\nQUEUED\n") && list.ends_with("end\n")),
            _ => self.send(access, ":8080/cgi-bin/orders").filter(|list| list.ends_with("end\n")),
        };
        list.as_deref().map(numbers)
    }
}

/// The lab, and the password that the cluster has generated for the service, if any.
type Access<'a> = (&'a Lab, &'a str);

/// Writes until it is dropped.
pub(super) struct Client<'a> {
    pub service: Service,
    lab: &'a Lab,
    password: String,
    /// Locked during a request.
    ledger: Arc<Mutex<Ledger>>,
    /// When the last acknowledged request was sent.
    served: Arc<Mutex<Option<Instant>>>,
    _stop: Sender<()>,
}

impl<'a> Client<'a> {
    pub(super) fn start(scope: &'a Scope<'a, '_>, lab: &'a Lab, service: Service) -> Self {
        let (_stop, stopped) = mpsc::channel();
        let secret = lab.sh(Endpoint::Host(1), &format!("cat /etc/cluster/secrets/{service}.password.*"));
        let password = secret.map(|done| done.stdout.trim().to_owned()).unwrap_or_default();
        let client =
            Self { service, lab, password: password.clone(), ledger: Arc::default(), served: Arc::default(), _stop };
        let (ledger, served) = (Arc::clone(&client.ledger), Arc::clone(&client.served));
        scope.spawn(move || {
            while stopped.recv_timeout(WRITE_EVERY) == Err(RecvTimeoutError::Timeout) {
                let mut ledger = lock(&ledger);
                let (number, sent) = (ledger.next, Instant::now());
                ledger.next += 1;
                if let Some(is_acknowledged) = service.write((lab, &password), number) {
                    ledger.acknowledged.extend(is_acknowledged.then_some(number));
                    *lock(&served) = Some(sent);
                }
            }
        });
        client
    }

    pub(super) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        lock(&self.ledger)
    }

    pub(super) fn is_served_since(&self, since: Instant) -> bool {
        lock(&self.served).is_some_and(|sent| sent > since)
    }

    /// Reads all data and compares it with the ledger. `None`: the service did not answer.
    pub(super) fn verify(&self) -> Option<Result<(), String>> {
        if self.service == Service::Web {
            return Some(Ok(()));
        }
        let mut ledger = self.ledger();
        let mut rows = self.service.read((self.lab, &self.password))?;
        rows.retain(|row| self.service != Service::Cache || ledger.acknowledged.contains(row));
        Some(ledger.compare(Snapshot { at_ms: (epoch_s(SystemTime::now()) * 1000.0) as u64, rows }))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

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
use crate::database::{POSTGRESQL, numbers};
use crate::{Lab, Place, epoch_s};

const WRITE_EVERY: Duration = Duration::from_millis(400);
const ANSWER_LIMIT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Service {
    /// nginx from its template. It stores nothing.
    Web,
    Db,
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
            Self::Db => None,
        }
    }

    /// `request`: a statement, or the port and path of a URL.
    fn send(self, lab: &Lab, request: &str) -> Option<String> {
        let words = match self {
            Self::Db => [(POSTGRESQL.client)(), vec![format!("--command={request}")]].concat(),
            _ => vec![
                "curl".into(),
                "-sf".into(),
                "--noproxy".into(),
                "*".into(),
                format!("{}{request}", self.address()),
            ],
        };
        lab.exec_within(ANSWER_LIMIT, Place::Client, &words).ok().filter(|done| done.ok()).map(|done| done.stdout)
    }

    fn write(self, lab: &Lab, number: u64) -> bool {
        match self {
            Self::Web => self.send(lab, "/").is_some(),
            Self::Db => self.send(lab, &(POSTGRESQL.insert)(number)).is_some(),
            Self::Shop | Self::Files => {
                self.send(lab, &format!(":8080/cgi-bin/order?{number}")).is_some_and(|page| page.contains("stored"))
            }
        }
    }

    fn read(self, lab: &Lab) -> Option<Rows> {
        let list = match self {
            Self::Db => self.send(lab, POSTGRESQL.list),
            _ => self.send(lab, ":8080/cgi-bin/orders").filter(|list| list.ends_with("end\n")),
        };
        list.as_deref().map(numbers)
    }
}

/// Writes until it is dropped.
pub(super) struct Client<'a> {
    pub service: Service,
    lab: &'a Lab,
    /// Locked during a request.
    ledger: Arc<Mutex<Ledger>>,
    /// When the last acknowledged request was sent.
    served: Arc<Mutex<Option<Instant>>>,
    _stop: Sender<()>,
}

impl<'a> Client<'a> {
    pub(super) fn start(scope: &'a Scope<'a, '_>, lab: &'a Lab, service: Service) -> Self {
        let (_stop, stopped) = mpsc::channel();
        let client = Self { service, lab, ledger: Arc::default(), served: Arc::default(), _stop };
        let (ledger, served) = (Arc::clone(&client.ledger), Arc::clone(&client.served));
        scope.spawn(move || {
            while stopped.recv_timeout(WRITE_EVERY) == Err(RecvTimeoutError::Timeout) {
                let mut ledger = lock(&ledger);
                let (number, sent) = (ledger.next, Instant::now());
                ledger.next += 1;
                if service.write(lab, number) {
                    ledger.acknowledged.insert(number);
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
        let rows = self.service.read(self.lab)?;
        Some(ledger.compare(Snapshot { at_ms: (epoch_s(SystemTime::now()) * 1000.0) as u64, rows }))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

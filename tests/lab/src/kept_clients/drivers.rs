//! The kinds of clients, and the usual sets of them. `clients.py` and `clients.mjs` implement them.

use serde::{Deserialize, Serialize};

use super::pgbouncer;
use crate::Endpoint;
use crate::database::{PASSWORD, USER};

/// A library, used with its defaults. A request to a database is a transaction that writes a row and takes 0.1 s.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Driver {
    /// The pool of psycopg.
    Psycopg,
    /// The pool of asyncpg.
    Asyncpg,
    /// The pool of node-postgres.
    NodePostgres,
    /// The pool of psycopg behind a [`super::PgBouncer`].
    PgBouncer,
    /// psycopg with a new connection for each request.
    PerRequest,
    /// The pool of SQLAlchemy, which tests a connection before each request.
    PrePing,
    /// PyMySQL with one connection for each worker.
    PyMySql,
    /// A session of requests for each worker.
    KeepAlive,
    /// One download after the other. Every 8 KiB are treated as a request.
    Download,
    /// A websocket that only receives. Every message is treated as a request.
    Websocket,
}

impl Driver {
    pub fn name(self) -> &'static str {
        match self {
            Self::Psycopg => "psycopg's pool",
            Self::Asyncpg => "asyncpg's pool",
            Self::NodePostgres => "node-postgres' pool",
            Self::PgBouncer => "through PgBouncer",
            Self::PerRequest => "connection per request",
            Self::PrePing => "SQLAlchemy, pre-ping",
            Self::PyMySql => "PyMySQL",
            Self::KeepAlive => "HTTP with keep-alive",
            Self::Download => "download",
            Self::Websocket => "websocket",
        }
    }

    /// The requests that run at the same time, and so the connections in use. psycopg's pool has 4 by default.
    pub fn workers(self) -> usize {
        match self {
            Self::Download | Self::Websocket => 1,
            // A login with TLS and SCRAM costs far more than a request.
            Self::PerRequest => 2,
            _ => 4,
        }
    }
}

/// A driver and its server. A set of clients has each driver at most once.
#[derive(Debug, Clone)]
pub struct Client {
    pub driver: Driver,
    pub url: String,
}

/// In these functions, `host` is written as in a URL: an IPv6 address has brackets.
impl Client {
    /// All clients of PostgreSQL. One of them needs a [`super::PgBouncer`], and all need [`super::create_table`].
    pub fn of_postgresql(host: &str) -> Vec<Self> {
        let url = |host: &str| format!("postgresql://{USER}:{PASSWORD}@{host}/{USER}");
        let direct = [Driver::Psycopg, Driver::Asyncpg, Driver::NodePostgres, Driver::PerRequest, Driver::PrePing];
        let mut clients = Vec::from(direct.map(|driver| Self { driver, url: url(host) }));
        let pooler = format!("{}:{}", Endpoint::Client.address(), pgbouncer::PORT);
        clients.push(Self { driver: Driver::PgBouncer, url: url(&pooler) });
        clients
    }

    /// The client of MariaDB. It needs [`super::create_table`].
    pub fn of_mariadb(host: &str) -> Vec<Self> {
        vec![Self { driver: Driver::PyMySql, url: format!("mysql://{USER}:{PASSWORD}@{host}/{USER}") }]
    }

    /// The clients of a web server on hosts that have [`crate::LabOptions::with_application`].
    pub fn of_web(host: &str) -> Vec<Self> {
        vec![
            Self { driver: Driver::KeepAlive, url: format!("http://{host}/slow") },
            Self { driver: Driver::Download, url: format!("http://{host}/download") },
            Self { driver: Driver::Websocket, url: format!("ws://{host}/feed") },
        ]
    }

    /// The same for hosts that have [`crate::LabOptions::with_shop`]. The HTTP client places orders.
    pub fn of_shop(host: &str) -> Vec<Self> {
        let mut clients = Self::of_web(host);
        clients[0].url = format!("http://{host}/order");
        clients
    }
}

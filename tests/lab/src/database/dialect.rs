//! What differs between database servers for the writer and the stories.

use std::path::PathBuf;

use super::{PASSWORD, USER};
use crate::cluster::SERVICE_ADDRESS;

/// One kind of server.
#[derive(Debug, Clone, Copy)]
pub struct Dialect {
    /// As in cluster.conf.
    pub kind: &'static str,
    pub port: u16,
    /// The server's own client, on this machine, logged in at the service's address. It runs the statements on its
    /// standard input, prints bare results without buffering, and exits at the first error.
    pub client: fn() -> Vec<String>,
    /// The same as a shell command on a host, for the local copy.
    pub local_client: &'static str,
    /// Creates the table if it is missing.
    pub create: &'static str,
    /// Stores a number, and prints only that number after the commit.
    pub insert: fn(u64) -> String,
    /// Prints all numbers, one per line.
    pub list: &'static str,
    /// A shell command that kills the main process of the server on a host.
    pub kill: &'static str,
    /// The data folder on a host, as a pattern of the shell.
    pub folder: &'static str,
}

pub const DIALECTS: &[Dialect] = &[POSTGRESQL, MARIADB];

pub const POSTGRESQL: Dialect = Dialect {
    kind: "postgresql",
    port: 5432,
    client: || {
        let login = postgresql_login(SERVICE_ADDRESS, 5432);
        vec![postgresql_program("psql"), "-XAtqw".into(), "--set=ON_ERROR_STOP=1".into(), login]
    },
    local_client: "setpriv --reuid postgres --reset-env psql -XAtq --set=ON_ERROR_STOP=1 app",
    create: "create table if not exists numbers (n bigint primary key);",
    insert: |number| format!("insert into numbers values ({number}) returning n;"),
    list: "select n from numbers;",
    kill: "pkill -KILL -o -x postgres",
    folder: "/var/lib/postgresql/*/main",
};

pub const MARIADB: Dialect = Dialect {
    kind: "mariadb",
    port: 3306,
    client: || {
        let options = "--no-defaults -BN --unbuffered --skip-reconnect --skip-ssl --connect-timeout=10";
        let command = format!("mariadb {options} --host={SERVICE_ADDRESS} --user={USER} --password={PASSWORD} {USER}");
        command.split(' ').map(str::to_owned).collect()
    },
    local_client: "mariadb -BN app",
    create: "create table if not exists numbers (n bigint primary key);",
    insert: |number| format!("insert into numbers values ({number}); select {number};"),
    list: "select n from numbers;",
    kill: "pkill -KILL -o -x mariadbd",
    folder: "/var/lib/mysql",
};

/// The connection string of the tests' account.
pub fn postgresql_login(host: &str, port: u16) -> String {
    format!("host={host} port={port} user={USER} password={PASSWORD} connect_timeout=10 sslmode=disable")
}

/// A program of this machine. Debian's wrapper in /usr/bin would add its own start to every measured gap.
pub fn postgresql_program(name: &str) -> String {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let found = versions.map(|version| version.path().join("bin").join(name)).filter(|path| path.exists()).max();
    found.unwrap_or_else(|| PathBuf::from(name)).display().to_string()
}

//! Debian's PgBouncer in front of the database at the service's address. It pools transactions, because it cannot be
//! paused while a client keeps a pooled session. Its timeouts are the defaults.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, Result};
use tempfile::TempDir;

use crate::cluster::SERVICE_ADDRESS;
use crate::database::{PASSWORD, USER};
use crate::machine::netns;
use crate::{BackgroundCommand, Endpoint, Lab, wait_for};

pub(super) const PORT: u16 = 6432;
const ADMINISTRATOR: &str = "cluster";
const ADMINISTRATOR_PASSWORD: &str = "canary-pooler-7Hq3";
/// With a plain password, PgBouncer picks a new salt for each login, and an unoptimized rgmanager is slow to hash it.
const ADMINISTRATOR_SECRET: &str = "SCRAM-SHA-256$4096:bGFiLXBvb2xlci1zYWx0IQ==$\
    67b2NbpffhYUj3OOnY//4+fupizfgXTF9BBOqPxoJWs=:i12PShYty9oNKvBmWiMy5zXxqWfa26uQMZ/xmS18/P0=";
const START_LIMIT: Duration = Duration::from_secs(30);

/// The names and contents of PgBouncer's files, for this folder.
pub(super) fn files(folder: &str) -> [(String, String); 2] {
    let settings = format!(
        "[databases]\n{USER} = host={SERVICE_ADDRESS}\n[pgbouncer]\nlisten_addr = *\nlisten_port = {PORT}\n\
         unix_socket_dir =\nauth_type = scram-sha-256\nauth_file = {folder}/userlist.txt\n\
         admin_users = {ADMINISTRATOR}\npool_mode = transaction\n"
    );
    let users = format!("\"{USER}\" \"{PASSWORD}\"\n\"{ADMINISTRATOR}\" \"{ADMINISTRATOR_SECRET}\"\n");
    [(format!("{folder}/pgbouncer.ini"), settings), (format!("{folder}/userlist.txt"), users)]
}

/// A PgBouncer on the lab's client; stops when dropped.
pub struct PgBouncer {
    _process: BackgroundCommand,
    folder: TempDir,
}

impl PgBouncer {
    pub fn start(lab: &Lab) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let files = files(&folder.path().to_string_lossy());
        files.iter().try_for_each(|(path, content)| fs::write(path, content))?;
        let words = ["/usr/sbin/pgbouncer", "--user=nobody", &files[0].0];
        let pooler = Self { _process: lab.spawn(Endpoint::Client, &words, &folder.path().join("log"))?, folder };
        let address = SocketAddr::from((Endpoint::Client.address(), PORT));
        let listens = netns::inside(&lab.namespace(Endpoint::Client)?, || {
            wait_for("PgBouncer to listen", START_LIMIT, || TcpStream::connect(address).ok().map(drop))
        });
        listens.with_context(|| pooler.log())?;
        Ok(pooler)
    }

    /// The options of `ccs --addpooler` for the PgBouncer on a node, or at the client's address.
    pub fn ccs_options(host: &str) -> String {
        format!("host={host} port={PORT} user={ADMINISTRATOR} password={ADMINISTRATOR_PASSWORD}")
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap_or_default()
    }
}

//! The installation of one copy of Redis: writes the files from which its server runs, and reads from other copies
//! through the server's own client.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use machine::atomic_files::{self, off_loop};
use model::conf::services::databases::Database;
use model::ids::NodeName;
use node::databases::redis::Layout;
use node::databases::{entries, set_aside};
use tokio::sync::Mutex;

use super::position::{PositionRecord, ServerInfo, TITLE};
use super::settings::{self, ADMINISTRATOR, Logins, REPLICATOR, Tls};
use crate::databases::DriverResult;
use crate::databases::folder::text;
use crate::databases::server::{Context, run_folder};
use crate::databases::unit::{self, Account, COMMAND_WAIT};

/// In the data folder.
pub(super) const RECORD: &str = "rgmanager.position";
/// In the run folder: the settings of cluster.conf that the server has now.
const IN_FORCE: &str = "settings.json";

const QUERY_WAIT: Duration = Duration::from_secs(10);
const PROGRESS_EVERY: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub(super) struct Files {
    pub(super) layout: Layout,
    pub(super) account: Account,
    pub(super) run: PathBuf,
    pub(super) unit: String,
    /// The last result of `Logins::certificates`.
    derived: Arc<Mutex<Option<(Logins, Tls)>>>,
}

fn word(path: &Path) -> String {
    path.display().to_string()
}

/// Writes the record of a data folder durably.
pub(super) async fn write_record(data: &Path, record: PositionRecord) -> DriverResult<()> {
    let path = data.join(RECORD);
    off_loop(move || atomic_files::write_atomic(&path, format!("{record}\n").as_bytes(), 0o644)).await.map_err(text)
}

impl Files {
    pub(super) async fn new(layout: Layout, database: &Database) -> DriverResult<Self> {
        let account = Account::find(layout.name).await?;
        Ok(Self {
            layout,
            account,
            run: run_folder(&database.name),
            unit: unit::name(database),
            derived: Arc::default(),
        })
    }

    /// Writes a file in the run folder, and returns its path.
    pub(super) fn generate(&self, name: &str, content: &str) -> DriverResult<String> {
        atomic_files::create_folder(&self.run, 0o755).map_err(text)?;
        self.account.write(&self.run.join(name), content)?;
        Ok(word(&self.run.join(name)))
    }

    /// SELinux lets the server create a socket only below its own folder in /run.
    fn socket_folder(&self) -> PathBuf {
        let usual = self.run.join("socket");
        if usual.exists() || !machine::selinux::is_enabled() {
            return usual;
        }
        Path::new("/run").join(self.layout.name).join(self.unit.trim_end_matches(".service"))
    }

    pub(super) fn socket(&self) -> PathBuf {
        self.socket_folder().join("server")
    }

    pub(super) fn administrator_password(&self) -> String {
        self.account.read(&self.run.join(ADMINISTRATOR)).unwrap_or_default()
    }

    /// Without a record, the copy ranks below every other.
    pub(super) fn record(&self) -> PositionRecord {
        self.account.read(&self.layout.data.join(RECORD)).and_then(|it| PositionRecord::read(&it)).unwrap_or_default()
    }

    pub(super) fn in_force(&self) -> BTreeMap<String, String> {
        self.account.read(&self.run.join(IN_FORCE)).and_then(|it| serde_json::from_str(&it).ok()).unwrap_or_default()
    }

    pub(super) fn set_in_force(&self, settings: &BTreeMap<String, String>) -> DriverResult<()> {
        self.generate(IN_FORCE, &serde_json::to_string(settings).map_err(text)?).map(drop)
    }

    /// Writes the certificates of the copies, and returns their paths.
    pub(super) async fn certificates(&self, logins: &Logins) -> DriverResult<Tls> {
        let mut derived = self.derived.lock().await;
        let own = logins.clone();
        let contents = match derived.take().filter(|(known, _)| known == logins) {
            Some((_, contents)) => contents,
            None => off_loop(move || own.certificates()).await?,
        };
        let write = |content: &str| self.generate(&settings::file_name(content), content);
        let paths = Tls { own: write(&contents.own)?, trusted: write(&contents.trusted)? };
        *derived = Some((logins.clone(), contents));
        Ok(paths)
    }

    /// The settings of cluster.conf with which the server would start, and why the others are left out.
    pub(super) async fn accepted(&self, database: &Database) -> (BTreeMap<String, String>, Option<String>) {
        let mut accepted = BTreeMap::new();
        let mut ignored = Vec::new();
        let in_force = self.in_force();
        for (name, value) in &database.settings {
            let name = name.to_ascii_lowercase();
            let refusal = match settings::objection(&name, value) {
                Some(why) => Some(why.to_owned()),
                None if in_force.get(&name) == Some(value) => None,
                None => self.refusal(&BTreeMap::from([(name.clone(), value.clone())])).await,
            };
            match refusal {
                Some(why) => ignored.push(format!("{name} is ignored: {why}")),
                None => drop(accepted.insert(name, value.clone())),
            }
        }
        (accepted, (!ignored.is_empty()).then(|| format!("the setting {}", ignored.join("; "))))
    }

    /// Redis has no option that tests a configuration. Without a port, it reads the configuration and ends.
    async fn refusal(&self, setting: &BTreeMap<String, String>) -> Option<String> {
        let program = self.layout.program("server");
        let config = format!("{}port 0\n", settings::lines(setting));
        let said = self.account.run(&[&program, "-"], &config, COMMAND_WAIT).await.err()?;
        let (_, complaint) = said.split_once(">>> '")?;
        Some(complaint.split_once("' ").map_or(complaint, |(_, why)| why).to_owned())
    }

    /// Starts the server with these lines, and does not wait for it. It loads the snapshot if there is no append-only
    /// file: with `appendonly yes`, it would start empty.
    pub(super) async fn launch(&self, lines: &str) -> DriverResult<()> {
        let password = uuid::Uuid::new_v4().simple().to_string();
        self.generate(ADMINISTRATOR, &password)?;
        let socket_folder = self.socket_folder();
        self.account.create_folder(&socket_folder)?;
        unit::relabel(socket_folder.parent().unwrap_or(&socket_folder)).await?;
        let config = format!(
            "{}{lines}{}{}{}appendonly {}\nshutdown-on-sigterm nosave now force\n\
            user {ADMINISTRATOR} reset on {} ~* &* +@all\n",
            settings::DEFAULTS,
            self.layout.names().map(|(name, value)| settings::line(name, value)).concat(),
            settings::line("dir", &word(&self.layout.data)),
            settings::line("unixsocket", &word(&self.socket())),
            if self.layout.has_log() { "yes" } else { "no" },
            settings::password_rule(&password),
        );
        let program = self.layout.program("server");
        let config = self.generate("server.conf", &config)?;
        let user = format!("User={}", self.layout.name);
        let properties = [user.as_str(), "LimitNOFILE=65535", "UMask=0077", "NoNewPrivileges=yes"];
        unit::start(&self.unit, &properties, &[&program, &config]).await
    }

    /// Renames an append-only file that the distribution's server no longer wrote. It would hide the snapshot.
    pub(super) fn set_stale_log_aside(&self) -> DriverResult<()> {
        let changed = |path: &PathBuf| path.metadata().and_then(|about| about.modified()).ok();
        let folder = self.layout.log_folder();
        let single = self.layout.data.join(self.layout.names()[1].1);
        let logged = entries(&folder).iter().chain([&single]).filter_map(changed).max();
        if self.layout.uses_log() || changed(&self.layout.snapshot()) <= logged {
            return Ok(());
        }
        for path in [folder, single].iter().filter(|path| path.exists()) {
            set_aside(path, "stale").map_err(|error| format!("cannot rename {}: {error}", path.display()))?;
        }
        Ok(())
    }

    /// The command of a client that is logged in at `source`. The password is in no list of arguments.
    async fn client(&self, ctx: &Context, source: &NodeName, redirection: &str) -> DriverResult<Vec<String>> {
        let logins = Logins::of(ctx)?;
        let tls = self.certificates(&logins).await?;
        let password = self.generate(REPLICATOR, &logins.replication)?;
        let script = format!("REDISCLI_AUTH=$(cat \"$0\"); export REDISCLI_AUTH; exec \"$@\" {redirection}");
        let program = self.layout.program("cli");
        let host = ctx.host(source);
        let port = settings::replication_port(ctx.job.database.port).to_string();
        let words: [&str; 18] = [
            "sh",
            "-c",
            &script,
            &password,
            &program,
            "-h",
            &host,
            "-p",
            &port,
            "--user",
            REPLICATOR,
            "--tls",
            "--cert",
            &tls.own,
            "--key",
            &tls.own,
            "--cacert",
            &tls.trusted,
        ];
        Ok(words.map(str::to_owned).to_vec())
    }

    pub(super) async fn ask_source(&self, ctx: &Context, source: &NodeName) -> DriverResult<ServerInfo> {
        // The client succeeds even if it cannot connect.
        let command = self.client(ctx, source, "2>&1").await?;
        let command: Vec<&str> = command.iter().map(String::as_str).collect();
        let output = self.account.run(&command, &format!("CONFIG GET {TITLE}\nINFO\n"), QUERY_WAIT).await?;
        ServerInfo::read(&output).ok_or_else(|| output.lines().next().unwrap_or("it did not answer").to_owned())
    }

    /// Saves a snapshot of `source`, which has about `total` bytes. The client syncs the file.
    pub(super) async fn copy(&self, ctx: &Context, source: &NodeName, into: &Path, total: u64) -> DriverResult<()> {
        self.account.create_folder(into)?;
        let target = into.join(self.layout.names()[0].1);
        let mut command = self.client(ctx, source, "").await?;
        command.extend(["--rdb".to_owned(), word(&target)]);
        let command: Vec<&str> = command.iter().map(String::as_str).collect();
        let is_routine = |line: &str| Ok(line.starts_with("sending ") || line.starts_with("SYNC sent"));
        let mut transfer = Box::pin(self.account.run_long(&command, is_routine));
        loop {
            if let Ok(ended) = tokio::time::timeout(PROGRESS_EVERY, &mut transfer).await {
                return ended;
            }
            let bytes = target.metadata().map_or(0, |about| about.len());
            ctx.copied(into, bytes, total.max(bytes))?;
        }
    }
}

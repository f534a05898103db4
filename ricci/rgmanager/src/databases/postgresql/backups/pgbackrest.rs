//! Runs pgBackRest for one database, with a generated configuration. /etc/pgbackrest.conf has no effect.

use std::fmt::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use management::formats::commands;
use model::conf::secrets::sealed::referred;
use model::conf::services::backups::{Backup, Bucket, Storage};
use model::conf::services::databases::Database;
use node::secrets::Secrets;

use super::catalog::Archive;
use crate::databases::DriverResult;
use crate::databases::folder::text;
use crate::databases::postgresql::files::{Files, word};
use crate::databases::postgresql::open;
use crate::databases::postgresql::session::without_timeouts;
use crate::databases::postgresql::source::WRITE_WAIT;
use crate::databases::unit::COMMAND_WAIT;

const PROGRAM: &str = "pgbackrest";
/// For a list of the whole archive, or a file of the log.
const REPOSITORY_WAIT: Duration = Duration::from_secs(600);
/// For a backup that is running.
const LOCK_WAIT: Duration = Duration::from_secs(120);
const LOCK_IS_HELD: &str = "is another pgBackRest process running?";
/// For a push over SSH. Its process on the repository host holds the lock of the archive, and by default waits 30 minutes
/// for a node that has lost its power. The limit applies to each block of a file, and the server repeats a failed push.
const PUSH_TIMEOUT_S: u32 = 30;
/// Makes it write a line for each file.
const VERBOSE: &str = "--log-level-stderr=detail";
const CIPHER: &str = "aes-256-cbc";
/// For a restore. They mostly wait: for the repository, and for the sync of each file.
const PROCESSES: &str = "--process-max=4";
/// Gives the passphrase in the configuration `$0` to a command. As an argument, every user could see it.
const SEND_PASSPHRASE: &str = "sed -n 's/^repo1-cipher-pass=//p' \"$0\" | \"$@\"";
const RECEIVE_PASSPHRASE: &str =
    "export PGBACKREST_REPO1_CIPHER_TYPE=\"$0\" PGBACKREST_REPO1_CIPHER_PASS=\"$(cat)\"; exec \"$@\"";

/// Runs a command on the repository host until the connection ends. Otherwise it would continue, and keep its locks.
const WHILE_CONNECTED: &str = "\"$@\" & job=$!; (trap '' PIPE; while echo; do sleep 1 >/dev/null; done; kill $job) 2>/dev/null & \
    wait $job; code=$?; kill $!; exit $code";

#[derive(Clone)]
pub(super) struct Pgbackrest {
    pub(super) files: Files,
    /// With the values of its secrets.
    pub(super) backup: Backup,
    pub(super) stanza: String,
    port: u16,
    pub(super) config: PathBuf,
    /// The number of the last restore.
    pub(super) restored: u64,
    /// cluster.conf names this repository.
    pub(super) is_configured: bool,
    /// Words that run a command with a low priority, if it should have one.
    pub(super) priority: &'static [&'static str],
}

/// The progress in a line such as `DETAIL: backup file base/5/1259 (104KB, 12.34%) checksum 5c1…`.
pub(super) fn percent(line: &str) -> Option<u8> {
    let number = line.rsplit_once("%)")?.0.rsplit_once(", ")?.1;
    number.split('.').next()?.parse().ok().filter(|percent| *percent <= 100)
}

/// Whether the error is that of a file that cannot be decrypted. Over SSH, version 2.45 crashes on one.
fn is_unreadable(why: &str) -> bool {
    let signs = ["[095]", "CryptoError", "FormatError", "unexpected output", "client state", "Segmentation", "Aborted"];
    signs.iter().any(|sign| why.contains(sign))
}

/// From 2.60 on, `restore` and `expire` refuse a backup with a damaged page, even if there is no other. We prefer and
/// keep a sound backup ourselves. Earlier versions reject the option.
fn page_error_option(version: &str) -> Option<String> {
    let mut numbers = version.split(|letter: char| !letter.is_ascii_digit()).map(|number| number.parse::<u32>().ok());
    ((numbers.next()??, numbers.next()??) >= (2, 60)).then(|| "--no-checksum-page-error".to_owned())
}

fn hostname() -> String {
    std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned()
}

fn bucket_options(bucket: &Bucket) -> Vec<(&'static str, String)> {
    // Other servers rarely have a host name for each bucket.
    let has_host = bucket.endpoint.ends_with(".amazonaws.com") && !bucket.name.contains('.');
    let mut options = vec![
        ("repo1-type", "s3".to_owned()),
        ("repo1-s3-bucket", bucket.name.clone()),
        ("repo1-s3-endpoint", bucket.endpoint.clone()),
        ("repo1-s3-region", bucket.region.clone()),
        ("repo1-s3-key", bucket.key_id.clone()),
        ("repo1-s3-key-secret", bucket.secret.clone()),
        ("repo1-s3-uri-style", if has_host { "host" } else { "path" }.to_owned()),
    ];
    options.extend(bucket.ca_file.clone().map(|file| ("repo1-storage-ca-file", file)));
    options
}

impl Pgbackrest {
    /// `config`: the name of a generated file. `configure` writes it.
    pub(super) fn new(files: &Files, database: &Database, secrets: &Secrets, config: &str) -> DriverResult<Self> {
        let mut backup = database.backup().ok_or("the database has no valid repository")?;
        if let Storage::S3(bucket) = &mut backup.repository.storage
            && let Some(name) = referred(&bucket.secret)
        {
            bucket.secret = secrets.read(name).map_err(text)?;
        }
        if let Some(name) = backup.passphrase.as_deref().and_then(referred) {
            backup.passphrase = Some(secrets.read(name).map_err(text)?);
        }
        let stanza = database.name.clone();
        let config = files.run.join(config);
        Ok(Self {
            files: files.clone(),
            backup,
            stanza,
            port: database.port,
            config,
            restored: database.restored(),
            is_configured: true,
            priority: &[],
        })
    }

    /// The options of a backup, which a repository host needs, too.
    fn backup_options() -> Vec<(&'static str, String)> {
        let fixed = [
            ("expire-auto", "n"),
            // Without any value, each backup warns.
            ("repo1-retention-full", "9999999"),
            ("repo1-bundle", "y"),
            ("compress-type", "zst"),
            ("start-fast", "y"),
            ("archive-timeout", "300"),
        ];
        fixed.into_iter().map(|(name, value)| (name, value.to_owned())).collect()
    }

    /// The words before a command that exempt its sessions from the administrator's timeouts.
    fn exemption(&self) -> [String; 2] {
        ["env".to_owned(), format!("PGOPTIONS={}", without_timeouts(self.files.layout.version))]
    }

    /// The socket is known only while the server runs.
    fn server_options(&self) -> Vec<String> {
        let socket = self.files.postmaster().and_then(|postmaster| postmaster.socket.parent().map(word));
        let socket = socket.map(|folder| format!("--pg1-socket-path={folder}"));
        socket.into_iter().chain([format!("--pg1-port={}", self.port)]).collect()
    }

    pub(super) fn configure(&self) -> DriverResult<()> {
        let mut options = Self::backup_options();
        let logging = [
            ("log-level-file", "off"),
            ("log-level-console", "off"),
            ("log-timestamp", "n"),
            ("log-level-stderr", "warn"),
        ];
        options.extend(logging.map(|(name, value)| (name, value.to_owned())));
        options.push(("repo1-path", self.backup.repository.path.clone()));
        match &self.backup.repository.storage {
            Storage::Folder => {}
            Storage::Ssh { user, host, port } => options.extend([
                ("repo1-host", host.clone()),
                ("repo1-host-user", user.clone()),
                ("repo1-host-port", port.to_string()),
                ("repo1-host-config", "/dev/null".to_owned()),
            ]),
            Storage::S3(bucket) => options.extend(bucket_options(bucket)),
        }
        if let Some(passphrase) = self.backup.passphrase.clone() {
            options.extend([("repo1-cipher-type", CIPHER.to_owned()), ("repo1-cipher-pass", passphrase)]);
        }
        let mut content = "[global]\n".to_owned();
        for (name, value) in options {
            let _ = writeln!(content, "{name}={value}");
        }
        if matches!(self.backup.repository.storage, Storage::Ssh { .. }) {
            let _ = writeln!(content, "[global:archive-push]\nprotocol-timeout={PUSH_TIMEOUT_S}");
        }
        let _ = writeln!(content, "[{}]\npg1-path={}", self.stanza, self.files.data());
        machine::atomic_files::create_folder(&self.files.run, 0o755).map_err(text)?;
        // The umask of ricci would lock out the account of the server.
        let open = |folder| std::fs::set_permissions(folder, std::fs::Permissions::from_mode(0o755));
        self.files.run.ancestors().take(2).try_for_each(open).map_err(text)?;
        self.files.account.write(&self.config, &content).map(drop)
    }

    pub(super) fn command(&self, arguments: &[&str]) -> Vec<String> {
        let own = [PROGRAM.to_owned(), format!("--config={}", word(&self.config)), format!("--stanza={}", self.stanza)];
        own.into_iter().chain(arguments.iter().map(|argument| (*argument).to_owned())).collect()
    }

    pub(super) async fn run(&self, command: &[String]) -> DriverResult<String> {
        let command: Vec<&str> = command.iter().map(String::as_str).collect();
        self.files.account.run_unabridged(&command, REPOSITORY_WAIT).await
    }

    /// Returns the warnings.
    pub(super) async fn run_long(&self, command: &[String], progress: impl Fn(u8)) -> DriverResult<Vec<String>> {
        let mut warnings = Vec::new();
        let each = |line: &str| {
            percent(line).map(&progress);
            warnings.extend(line.split_once("WARN: ").map(|(_, warning)| warning.to_owned()));
            Ok(["INFO: ", "DETAIL: ", "WARN: "].iter().any(|level| line.contains(level)) || line.trim().is_empty())
        };
        let command: Vec<&str> = self.priority.iter().copied().chain(command.iter().map(String::as_str)).collect();
        self.files.account.run_long(&command, each).await.map(|()| warnings)
    }

    /// `None`: it is not installed.
    pub(super) async fn version(&self) -> Option<String> {
        let printed = self.files.account.run(&[PROGRAM, "version"], "", COMMAND_WAIT).await.ok()?;
        printed.split_whitespace().nth(1).map(str::to_owned)
    }

    /// For `restore` and `expire`. A repository host must have the same version as the nodes.
    pub(super) async fn tolerate_damaged_pages(&self) -> Option<String> {
        page_error_option(&self.version().await?)
    }

    /// The command that runs these words on the repository host, if there is one.
    fn on_host(&self, words: &[String]) -> Option<Vec<String>> {
        let Storage::Ssh { user, host, port } = &self.backup.repository.storage else { return None };
        let options = ["ssh", "-oBatchMode=yes", "-oConnectTimeout=20", "-oServerAliveInterval=30", "-oLogLevel=error"];
        let own = [format!("-p{port}"), format!("{user}@{host}"), commands::line(words)];
        Some(options.into_iter().map(str::to_owned).chain(own).collect())
    }

    /// Tests what reading the repository does not: that a backup can be written.
    pub(super) async fn check_access(&self) -> DriverResult<()> {
        // Only versions from 2026 on accept such a name.
        if let Storage::S3(Bucket { name, .. }) = &self.backup.repository.storage
            && name.contains('.')
            && self.run(&self.command(&["repo-ls"])).await.is_err_and(|why| why.contains("dots"))
        {
            return Err(format!("this pgBackRest refuses the dot in {name}; use a bucket without one"));
        }
        let script =
            "test -d \"$0\" && test -w \"$0\" || { echo \"$0 is no folder that $(id -un) can write to\" >&2; exit 1; }";
        let folder = ["sh", "-c", script, &self.backup.repository.path].map(str::to_owned);
        let back = ["ssh", "-oBatchMode=yes", "-oConnectTimeout=20", &format!("postgres@{}", hostname()), "true"];
        match (self.on_host(&folder), self.on_host(&back.map(str::to_owned))) {
            (Some(folder), Some(back)) => {
                self.run(&folder).await?;
                self.run(&back)
                    .await
                    .map_err(|why| format!("that host cannot log in as postgres@{}: {why}", hostname()))?
            }
            _ if self.backup.repository.storage == Storage::Folder => self.run(&folder).await?,
            _ => String::new(),
        };
        Ok(())
    }

    /// The server must be the primary. Can be repeated.
    pub(super) async fn create_stanza(&self) -> DriverResult<()> {
        // It would need the lock of a backup that is running.
        if self.info().await.ok().flatten().is_some_and(|archive| Some(archive.system) == self.files.system()) {
            return Ok(());
        }
        let command = [self.command(&["stanza-create", &self.lock_option()]), self.server_options()].concat();
        self.run_in_turn(&command, |_| ()).await.map(drop)
    }

    /// pgBackRest names its locks only after the stanza, so one repository would lock out another.
    fn lock_option(&self) -> String {
        format!("--lock-path=/tmp/pgbackrest-{}", model::conf::digest(&self.backup.repository.identity()))
    }

    /// Like `run_long`. pgBackRest cannot wait for its lock, which may be on the repository host.
    async fn run_in_turn(&self, command: &[String], progress: impl Fn(u8)) -> DriverResult<Vec<String>> {
        let began = Instant::now();
        let command = [&self.exemption(), command].concat();
        loop {
            match self.run_long(&command, &progress).await {
                Err(why) if why.contains(LOCK_IS_HELD) && began.elapsed() < LOCK_WAIT => {
                    tokio::time::sleep(Duration::from_secs(2)).await;
                }
                Err(why) if why.contains(LOCK_IS_HELD) => {
                    return Err(format!("a backup of this database is running; wait until it has ended ({why})"));
                }
                result => return result,
            }
        }
    }

    async fn list(&self, archive: &Archive, options: &[&str]) -> DriverResult<String> {
        let folder = format!("archive/{}/{}", self.stanza, archive.id);
        self.run(&self.command(&[&["repo-ls", "--output=json", &folder], options].concat())).await
    }

    /// Without the files of the log.
    pub(super) async fn info(&self) -> DriverResult<Option<Archive>> {
        match self.run(&self.command(&["info", "--output=json"])).await.and_then(|info| Archive::read(&info)) {
            Err(why) => Err(Box::pin(self.cipher_fault(&why)).await.map_or(why, str::to_owned)),
            read => read,
        }
    }

    /// Explains an error of `info`, if the encryption has caused it.
    async fn cipher_fault(&self, why: &str) -> Option<&'static str> {
        let path = is_unreadable(why).then(|| format!("archive/{}/archive.info", self.stanza))?;
        let stored = self.run(&self.command(&["repo-get", "--raw", &path])).await.ok()?;
        if self.backup.passphrase.is_none() {
            return stored.starts_with("Salted__").then_some("it is encrypted, and needs its passphrase");
        }
        if !stored.starts_with("Salted__") {
            return stored.starts_with("[backrest]").then_some("it was created without a passphrase");
        }
        let fits = self.run(&self.command(&["repo-get", &path])).await.is_ok_and(|it| it.starts_with("[backrest]"));
        Some(if fits {
            "pgBackRest cannot read backup.info; if it is damaged, replace it with backup.info.copy"
        } else {
            "the passphrase is wrong"
        })
    }

    /// The labels of backups whose folder was deleted by hand. `info` still lists them, and `verify` passes over them.
    pub(super) async fn deleted_backups(&self, archive: &Archive) -> DriverResult<Vec<String>> {
        let folders = self.run(&self.command(&["repo-ls", &format!("backup/{}", self.stanza)])).await?;
        let labels = archive.backups.iter().map(|placed| placed.backup.label.clone());
        Ok(labels.filter(|label| !folders.lines().any(|folder| folder == label)).collect())
    }

    /// The error for a repository that should have been set up.
    pub(super) fn missing(&self) -> String {
        format!("{} has nothing of this database; is it mounted, and was it set up?", self.backup.repository)
    }

    pub(super) async fn newest_timeline(&self) -> DriverResult<u64> {
        Ok(self.listing().await?.map_or(0, |archive| archive.newest()))
    }

    /// Like `outline`, with only the names of histories and records.
    pub(super) async fn listing(&self) -> DriverResult<Option<Archive>> {
        let Some(mut archive) = self.info().await? else { return Ok(None) };
        archive.read_files(&self.list(&archive, &[]).await?)?;
        Ok(Some(archive))
    }

    /// `None`: the repository has nothing of this database.
    pub(super) async fn archive(&self) -> DriverResult<Option<Archive>> {
        Box::pin(self.read(&["--recurse"])).await
    }

    /// Like `archive`, without the WAL files.
    pub(super) async fn outline(&self) -> DriverResult<Option<Archive>> {
        Box::pin(self.read(&[])).await
    }

    async fn read(&self, options: &[&str]) -> DriverResult<Option<Archive>> {
        let Some(mut archive) = self.info().await? else { return Ok(None) };
        let listed = super::now();
        let files = self.list(&archive, options).await?;
        let mut archive = machine::atomic_files::off_loop(move || archive.read_files(&files).map(|()| archive)).await?;
        // Each file takes a process and a connection, and the newest history is nearly always needed.
        let id = archive.id.clone();
        let newest = archive.timelines.last().copied();
        let ahead = async {
            let name = format!("{:08X}.history", newest?);
            self.get(&id, &name).await.ok()
        };
        let ((), mut ahead) = tokio::join!(Box::pin(self.read_records(&mut archive, listed)), Box::pin(ahead));
        while let Some(timeline) = archive.unread_history() {
            if let Some(text) = ahead.take_if(|_| newest == Some(timeline)) {
                archive.histories.insert(timeline, text);
                continue;
            }
            let text = match self.get(&archive.id, &format!("{timeline:08X}.history")).await {
                // The primary replaces a damaged one.
                Err(why) if is_unreadable(&why) => String::new(),
                read => read?,
            };
            archive.histories.insert(timeline, text);
        }
        Ok(Some(archive))
    }

    /// A small file in the folder `Archive::id`.
    pub(super) async fn get(&self, id: &str, name: &str) -> DriverResult<String> {
        self.run(&self.command(&["repo-get", &format!("archive/{}/{id}/{name}", self.stanza)])).await
    }

    pub(super) async fn push(&self, path: &Path) -> DriverResult<()> {
        self.run(&self.command(&["archive-push", &word(path)])).await.map(drop)
    }

    /// Two processes that archive one file would write the same temporary file.
    pub(super) async fn lock_pushes(&self) -> DriverResult<std::fs::File> {
        let lock = std::fs::File::create(self.files.run.join("fill.lock")).map_err(text)?;
        machine::atomic_files::off_loop(move || lock.lock().map(|()| lock)).await.map_err(text)
    }

    /// Archives the missing files that the history of `timeline` needs, as far as this copy has them and
    /// `is_free` allows it. Adds them to `archive`.
    pub(super) async fn fill(
        &self,
        archive: &mut Archive,
        timeline: u64,
        is_free: impl Fn(&String) -> bool,
    ) -> DriverResult<()> {
        let _lock = self.lock_pushes().await?;
        for path in node::databases::entries(&self.files.layout.data.join("pg_wal")) {
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if archive.lacks(timeline, &name) && is_free(&name) {
                tracing::info!("database {}: archiving {name}, which the repository lacks", self.stanza);
                self.push(&path).await?;
                archive.add(&name, super::now());
            }
        }
        Ok(())
    }

    /// The command for these arguments. A repository host runs it itself, after the words `remote`.
    fn where_stored(&self, remote: Vec<String>, arguments: &[String]) -> Vec<String> {
        let script = |script: &str, first: &str| match self.backup.passphrase {
            Some(_) => ["sh", "-c", script, first].map(str::to_owned).to_vec(),
            None => Vec::new(),
        };
        match self.on_host(&[script(RECEIVE_PASSPHRASE, CIPHER), remote, arguments.to_vec()].concat()) {
            Some(remote) => [script(SEND_PASSPHRASE, &word(&self.config)), remote].concat(),
            None => [self.command(&[]), arguments.to_vec()].concat(),
        }
    }

    /// pgBackRest on the repository host.
    fn remote_program(&self) -> Vec<String> {
        let path = format!("--repo1-path={}", self.backup.repository.path);
        let stanza = format!("--stanza={}", self.stanza);
        [PROGRAM, "--no-config", "--log-level-file=off", "--no-log-timestamp", &path, &stanza]
            .map(str::to_owned)
            .to_vec()
    }

    /// It prints its log. Version 2.45 crashes if it verifies the repository of another host.
    pub(super) fn verify_command(&self) -> Vec<String> {
        let own = ["verify", "--log-level-console=info", "--log-level-stderr=error"];
        self.where_stored(self.remote_program(), &own.map(str::to_owned))
    }

    /// For `backup` and `expire`, which work only where the repository is. `remote`: options for a repository host.
    pub(super) fn writing_command(&self, remote: &[String], arguments: &[String]) -> Vec<String> {
        let guard = ["sh", "-c", WHILE_CONNECTED, "sh"].map(str::to_owned);
        let own = ["--log-level-console=off".to_owned(), self.lock_option()];
        self.where_stored(
            [&guard[..], &self.remote_program(), &own, remote].concat(),
            &[arguments, &[VERBOSE.to_owned()]].concat(),
        )
    }

    pub(super) async fn back_up(&self, is_full: bool, progress: impl Fn(u8)) -> DriverResult<()> {
        // pgBackRest fails while pg_control has the former timeline, and the checkpoint of a promotion takes minutes.
        // It reports a server that does not respond itself.
        let checkpoint = async { open(&self.files, false).await?.query("checkpoint").await };
        drop(tokio::time::timeout(WRITE_WAIT, Box::pin(checkpoint)).await);
        let own = ["backup", if is_full { "--type=full" } else { "--type=diff" }];
        // A repository host runs this in a shell on this node.
        let program = commands::line([&self.exemption()[..], &[PROGRAM.to_owned()]].concat());
        let mut remote = vec!["--pg1-host-config=/dev/null".to_owned(), format!("--pg1-host-cmd={program}")];
        remote.extend(Self::backup_options().into_iter().map(|(name, value)| match value.as_str() {
            "y" => format!("--{name}"),
            "n" => format!("--no-{name}"),
            _ => format!("--{name}={value}"),
        }));
        let places = [("pg1-host", hostname()), ("pg1-path", self.files.data())];
        remote.extend(places.iter().map(|(name, value)| format!("--{name}={value}")));
        let command = self.writing_command(&remote, &[own.map(str::to_owned).to_vec(), self.server_options()].concat());
        for warning in self.run_in_turn(&command, progress).await? {
            tracing::warn!("database {}: pgBackRest: {warning}", self.stanza);
        }
        Ok(())
    }

    /// Never writes to the paths that the tablespaces had. Returns the warnings.
    pub(super) async fn restore(
        &self,
        label: &str,
        into: &Files,
        tablespaces: &Path,
        progress: impl Fn(u8),
    ) -> DriverResult<Vec<String>> {
        let set = format!("--set={label}");
        let data = format!("--pg1-path={}", into.data());
        let tablespaces = format!("--tablespace-map-all={}", word(tablespaces));
        // From 2.55 on, it would refuse a backup that does not lead to the newest timeline.
        let mut restore = self.command(&["restore", &set, &data, &tablespaces, "--target-timeline=current", VERBOSE]);
        restore.extend(self.priority.is_empty().then(|| PROCESSES.to_owned()));
        restore.extend(self.tolerate_damaged_pages().await);
        // A test must not lock out a restore.
        let own_lock = vec!["env".to_owned(), format!("PGBACKREST_LOCK_PATH={}", word(&into.run))];
        self.run_long(&[own_lock, restore].concat(), progress).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_pages_are_tolerated_by_option_from_version_2_60_on() {
        for (version, has_option) in
            [("2.45", false), ("2.59.3", false), ("2.60.0", true), ("2.61dev", true), ("3.0", true), ("", false)]
        {
            assert_eq!(page_error_option(version).is_some(), has_option, "{version}");
        }
    }
}

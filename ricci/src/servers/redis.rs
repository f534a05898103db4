//! Redis: its settings, its password, and the append-only file that keeps acknowledged writes.

use std::fs::{self, Permissions};
use std::net::IpAddr;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};

use management::wire::servers::{Login, Settings, Setup};
use model::sentence;

use super::config::{self, ALL_ADDRESSES, Directive, Syntax, value};
use super::{Credentials, disk};
use crate::host::programs::{self, failed};
use crate::http::problem::ApiError;

/// The configuration without the cluster's block.
struct Config {
    file: PathBuf,
    directives: Vec<Directive>,
}

impl Config {
    async fn of(unit: &str) -> Result<Self, ApiError> {
        let command = programs::property(unit, "ExecStart").await?;
        let file = command.split(' ').map(PathBuf::from).find(|word| word.extension().is_some_and(|it| it == "conf"));
        let missing = || ApiError::refused(sentence!("cannot find the configuration file of {unit}", unit));
        let file = file.filter(|file| file.is_file()).ok_or_else(missing)?;
        Ok(Self { directives: config::read(&file, Path::new("/"), Syntax::Lines), file })
    }

    fn directory(&self) -> &Path {
        Path::new(value(&self.directives, "dir").unwrap_or("/var/lib/redis"))
    }

    fn addresses(&self) -> Vec<IpAddr> {
        let read = |word: &String| match word.trim_start_matches('-') {
            "*" => vec![ALL_ADDRESSES[0]],
            "::*" => vec![ALL_ADDRESSES[1]],
            word => config::addresses(word),
        };
        let words = config::last(&self.directives, "bind");
        words.map_or(ALL_ADDRESSES.to_vec(), |words| words.iter().flat_map(read).collect())
    }

    /// Rules for users override `requirepass`, and with an ACL file it has no effect.
    fn login(&self) -> Login {
        let acl = value(&self.directives, "aclfile").filter(|file| !file.is_empty());
        let listed = acl.map(|file| config::read(Path::new(file), Path::new("/"), Syntax::Lines));
        let users = || listed.as_ref().unwrap_or(&self.directives).iter().filter(|it| it[0] == "user" && it.len() > 1);
        let has = |user: &Directive, rule: &str| user[2..].iter().any(|word| word == rule);
        let file = acl.map_or_else(|| self.file.display().to_string(), str::to_owned);
        let has_default = users().any(|user| user[1] == "default");
        match users().find(|user| has(user, "on") && has(user, "nopass")) {
            Some(user) => Login::Passwordless { file, setting: format!("user {} on nopass", user[1]) },
            None if has_default => Login::OwnPassword,
            None if acl.is_some() => Login::Passwordless { file, setting: "user default on nopass".into() },
            None if value(&self.directives, "requirepass").is_some_and(|it| !it.is_empty()) => Login::OwnPassword,
            None => Login::NewAccount,
        }
    }

    /// Redis ignores its snapshot once the append-only file is on, and would start empty. It accepts a snapshot as
    /// that file.
    fn keep_snapshot(&self) -> Result<(), ApiError> {
        let path = |name: &str, default: &str| self.directory().join(value(&self.directives, name).unwrap_or(default));
        let snapshot = path("dbfilename", "dump.rdb");
        let log = path("appendfilename", "appendonly.aof");
        let logs = path("appenddirname", "appendonlydir");
        let changed = |file: &PathBuf| fs::metadata(file).and_then(|about| about.modified()).ok();
        let newest_log = config::entries(&logs).iter().chain([&log]).filter_map(changed).max();
        if changed(&snapshot) <= newest_log {
            return Ok(());
        }
        if logs.exists() {
            let aside = logs.with_extension(format!("old-{}", uuid::Uuid::new_v4().simple()));
            fs::rename(&logs, aside).map_err(failed("write", &logs))?;
        }
        let about = fs::metadata(&snapshot).map_err(failed("read", &snapshot))?;
        let unfinished = log.with_extension("new");
        let copied = fs::copy(&snapshot, &unfinished)
            .and_then(|_| chown(&unfinished, Some(about.uid()), Some(about.gid())))
            .and_then(|()| fs::File::open(&unfinished)?.sync_all())
            .and_then(|()| fs::rename(&unfinished, &log));
        Ok(copied.map_err(failed("write", &log))?)
    }

    fn block(&self, setup: &Setup, password: Option<&str>) -> Result<String, ApiError> {
        let mut lines = password.map(|password| format!("requirepass {password}\n")).unwrap_or_default();
        if let Some(address) = setup.listen.filter(|address| !config::covers(&self.addresses(), *address)) {
            let login = self.login();
            if login != Login::OwnPassword && (login != Login::NewAccount || password.is_none()) {
                return Err(ApiError::refused("Redis is not opened to the network without a password"));
            }
            let present = config::last(&self.directives, "bind").unwrap_or_default().join(" ");
            lines += &if address.is_unspecified() {
                "bind * -::*\n".to_owned()
            } else {
                format!("bind {present} {address}\n")
            };
        }
        if setup.sync_writes {
            lines += "appendonly yes\nappendfsync always\n";
        }
        Ok(lines)
    }
}

pub(super) async fn settings(unit: &str) -> Result<Settings, ApiError> {
    let config = Config::of(unit).await?;
    let user_id = programs::user_id(&programs::property(unit, "User").await?).await?;
    let is =
        |name: &str, wanted: &str| value(&config.directives, name).is_some_and(|it| it.eq_ignore_ascii_case(wanted));
    Ok(Settings {
        config: config.file.display().to_string(),
        port: value(&config.directives, "port").and_then(|port| port.parse().ok()).unwrap_or(6379),
        addresses: config.addresses(),
        data: Some(disk::data(config.directory(), config.directory(), user_id).await),
        login: config.login(),
        loses_writes: !(is("appendonly", "yes") && is("appendfsync", "always")),
    })
}

pub(super) async fn prepare_data(unit: &str) -> Result<(), ApiError> {
    let config = Config::of(unit).await?;
    machine::atomic_files::off_loop(move || config.keep_snapshot()).await
}

pub(super) async fn configure(unit: &str, setup: &Setup, account: Option<&Credentials>) -> Result<PathBuf, ApiError> {
    let config = Config::of(unit).await?;
    let lines = config.block(setup, account.map(|account| account.password.as_str()))?;
    if setup.sync_writes {
        // The local data is used again if the service is deleted.
        prepare_data(unit).await?;
    }
    let file = &config.file;
    if account.is_some() && fs::metadata(file).is_ok_and(|about| about.mode() & 0o004 != 0) {
        let group = fs::metadata(config.directory()).map_err(failed("read", config.directory()))?.gid();
        let hidden =
            chown(file, None, Some(group)).and_then(|()| fs::set_permissions(file, Permissions::from_mode(0o640)));
        hidden.map_err(failed("write", file))?;
    }
    config::write_block(file, &lines)?;
    Ok(config.file)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(text: &str) -> Config {
        Config { file: "redis.conf".into(), directives: config::directives(text, Syntax::Lines) }
    }

    #[test]
    fn redis_is_opened_only_with_a_password() {
        let setup = Setup { listen: "192.0.2.9".parse().ok(), ..Setup::default() };
        let block = |more: &str, password| config(&format!("bind 127.0.0.1 -::1\n{more}")).block(&setup, password).ok();
        assert_eq!(block("", Some("abc")).unwrap(), "requirepass abc\nbind 127.0.0.1 -::1 192.0.2.9\n");
        assert_eq!(block("requirepass own", None).unwrap(), "bind 127.0.0.1 -::1 192.0.2.9\n");
        assert_eq!(block("bind * -::*", Some("abc")).unwrap(), "requirepass abc\n");
        assert_eq!(block("# requirepass foobared", None), None);
        assert_eq!(block("requirepass \"\"", None), None);
        assert_eq!(block("user default on nopass ~* +@all", Some("abc")), None);
        assert_eq!(block("requirepass own\naclfile /nonexistent", None), None);
    }

    #[test]
    fn snapshot_becomes_the_append_only_file_unless_that_is_newer() {
        let folder = tempfile::tempdir().unwrap();
        let (config, log) = (config(&format!("dir {}", folder.path().display())), folder.path().join("appendonly.aof"));
        config.keep_snapshot().unwrap();
        assert!(!log.exists());
        fs::write(folder.path().join("dump.rdb"), "snapshot").unwrap();
        config.keep_snapshot().unwrap();
        assert_eq!(fs::read_to_string(&log).unwrap(), "snapshot");
        fs::write(&log, "later writes").unwrap();
        config.keep_snapshot().unwrap();
        assert_eq!(fs::read_to_string(&log).unwrap(), "later writes");
    }
}

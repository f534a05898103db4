//! PostgreSQL: its instances, its settings, and an account that is created while the server is stopped.
//!
//! Debian has one unit for each instance, and the configuration in /etc. Enterprise Linux has one instance, whose
//! configuration is in its data directory.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use management::wire::servers::{Login, Program, Settings, Setup};
use model::sentence;

use super::config::{self, Directive, Syntax, entries};
use super::{Credentials, disk};
use crate::host::programs;
use crate::http::problem::ApiError;

const DEBIAN: &str = "/etc/postgresql";
/// On Debian, it only starts the instances.
const MAIN_UNIT: &str = "postgresql.service";

struct Instance {
    server: String,
    /// The directory of postgresql.conf.
    folder: PathBuf,
}

/// Debian's instances with their units, the preferred one last: `main` of the latest version.
fn debian_instances() -> Vec<(String, Instance)> {
    let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let mut found = Vec::new();
    for version in entries(Path::new(DEBIAN)) {
        let server = format!("/usr/lib/postgresql/{}/bin/postgres", name(&version));
        for folder in entries(&version) {
            if folder.join("postgresql.conf").exists() && Path::new(&server).exists() {
                let rank = (name(&folder) == "main", name(&version).parse::<u32>().ok());
                let unit = format!("postgresql@{}-{}.service", name(&version), name(&folder));
                found.push((rank, unit, Instance { server: server.clone(), folder }));
            }
        }
    }
    found.sort_by_key(|(rank, ..)| *rank);
    found.into_iter().map(|(_, unit, instance)| (unit, instance)).collect()
}

pub(crate) async fn program(wanted: Option<&str>) -> Result<Option<Program>, ApiError> {
    if !Path::new(DEBIAN).exists() {
        return programs::unit(wanted.unwrap_or(MAIN_UNIT)).await;
    }
    let wanted =
        wanted.map(|unit| format!("{}.service", unit.trim_end_matches(".service"))).filter(|it| it != MAIN_UNIT);
    let found = debian_instances().into_iter().rfind(|(unit, _)| wanted.as_ref().is_none_or(|wanted| wanted == unit));
    let Some((unit, instance)) = found else { return Ok(None) };
    let Some(mut program) = programs::unit(&unit).await? else { return Ok(None) };
    let start = config::read(&instance.folder.join("start.conf"), &instance.folder, Syntax::Lines);
    program.starts_at_boot |= start.first().is_none_or(|it| it[0] == "auto") && programs::is_enabled(MAIN_UNIT).await?;
    Ok(Some(program))
}

/// Keeps Debian's main unit from starting the instance.
pub(super) async fn start_manually(unit: &str) -> Result<(), ApiError> {
    let Some((_, instance)) = debian_instances().into_iter().find(|(own, _)| own == unit) else { return Ok(()) };
    machine::atomic_files::write_atomic(
        &instance.folder.join("start.conf"),
        b"# The cluster starts it.\nmanual\n",
        0o644,
    )?;
    programs::run_systemctl(&["daemon-reload"]).await
}

impl Instance {
    async fn of(unit: &str) -> Result<Self, ApiError> {
        if let Some((_, instance)) = debian_instances().into_iter().find(|(own, _)| own == unit) {
            return Ok(instance);
        }
        let environment = programs::property(unit, "Environment").await?;
        let folder = environment.split(' ').find_map(|variable| variable.strip_prefix("PGDATA="));
        let missing = || ApiError::refused(sentence!("cannot find the configuration file of {unit}", unit));
        Ok(Self { server: "/usr/bin/postgres".into(), folder: folder.ok_or_else(missing)?.into() })
    }

    fn file(&self) -> PathBuf {
        self.folder.join("postgresql.conf")
    }

    /// `default` applies until the data directory is initialized.
    async fn setting(&self, name: &str, default: &str) -> Result<String, ApiError> {
        if !self.file().exists() {
            return Ok(default.to_owned());
        }
        // root may run the server only if -C comes first.
        programs::output(&self.server, &["-C", name, "-D", &self.folder.to_string_lossy()]).await
    }

    async fn directory(&self) -> Result<PathBuf, ApiError> {
        self.setting("data_directory", &self.folder.to_string_lossy()).await.map(PathBuf::from)
    }

    async fn login(&self) -> Result<Login, ApiError> {
        let file = self.setting("hba_file", "").await?;
        let rules = config::read(Path::new(&file), &self.folder, Syntax::Lines);
        Ok(match rules.iter().find(|rule| trusts_the_network(rule)) {
            Some(rule) => Login::Passwordless { file, setting: rule.join(" ") },
            None => Login::NewAccount,
        })
    }

    async fn open(&self, address: IpAddr, user: &str) -> Result<(), ApiError> {
        if self.login().await? != Login::NewAccount {
            return Err(ApiError::refused("PostgreSQL is not opened to the network while pg_hba.conf trusts it"));
        }
        let rules = self.setting("hba_file", "").await?;
        config::write_block(Path::new(&rules), &format!("host all \"{user}\" all scram-sha-256\n"))?;
        let present = self.setting("listen_addresses", "").await?;
        if config::covers(&addresses(&present), address) {
            return Ok(());
        }
        let all = if address.is_unspecified() { "*".to_owned() } else { format!("{present},{address}") };
        config::write_block(&self.file(), &format!("listen_addresses = '{}'\n", all.trim_start_matches(',')))
    }
}

fn addresses(list: &str) -> Vec<IpAddr> {
    list.split(',').flat_map(config::addresses).collect()
}

/// Whether a line of pg_hba.conf admits clients of other machines without a password.
fn trusts_the_network(rule: &Directive) -> bool {
    let [kind, _, _, source, rest @ ..] = rule.as_slice() else { return false };
    let is_local = source == "samehost"
        || config::addresses(source.split('/').next().unwrap_or_default()).iter().any(IpAddr::is_loopback);
    kind.starts_with("host") && !is_local && rest.iter().take(2).any(|word| word == "trust")
}

pub(super) async fn settings(unit: &str) -> Result<Settings, ApiError> {
    let instance = Instance::of(unit).await?;
    let directory = instance.directory().await?;
    // The root of a file system is no good data directory, but the disk must not hide another instance.
    let is_own = |parent: &&Path| {
        *parent == Path::new("/var/lib/pgsql")
            || (parent.starts_with("/var/lib/postgresql") && entries(parent).len() <= 1)
    };
    let mountpoint = directory.parent().filter(is_own).unwrap_or(&directory);
    Ok(Settings {
        config: instance.file().display().to_string(),
        port: instance.setting("port", "").await?.parse().unwrap_or(5432),
        addresses: addresses(&instance.setting("listen_addresses", "localhost").await?),
        data: Some(disk::data(&directory, mountpoint, programs::user_id("postgres").await?).await),
        login: instance.login().await?,
        loses_writes: false,
    })
}

/// Whether the configuration is on the shared disk.
fn is_on_disk(instance: &Instance, setup: &Setup) -> bool {
    setup.device.is_some() && setup.directory.as_ref().is_some_and(|directory| instance.folder.starts_with(directory))
}

pub(super) async fn prepare_data(unit: &str, setup: &Setup, account: Option<&Credentials>) -> Result<(), ApiError> {
    let instance = Instance::of(unit).await?;
    let directory = instance.directory().await?;
    if !directory.join("PG_VERSION").exists() {
        if !disk::is_unused(&directory) || !Path::new("/usr/bin/postgresql-setup").exists() {
            let directory = directory.display().to_string();
            return Err(ApiError::refused(sentence!(
                "{directory} contains no database, and none can be created there; use an empty disk",
                directory
            )));
        }
        programs::run("postgresql-setup", &["--initdb", "--unit", unit.trim_end_matches(".service")]).await?;
    }
    let Some(Credentials { user, password }) = account else { return Ok(()) };
    // In single-user mode, a line is a statement. The last one cannot be made conditional.
    let statements = format!(
        "DO $$BEGIN IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = '{user}') THEN CREATE ROLE \"{user}\"; \
            END IF; END$$\n\
        ALTER ROLE \"{user}\" LOGIN PASSWORD '{password}'\n\
        CREATE DATABASE \"{user}\" OWNER \"{user}\"\n"
    );
    let folder = instance.folder.to_string_lossy();
    let mut arguments = vec!["-u", "postgres", "--", instance.server.as_str(), "--single", "-D", &*folder];
    for setting in ["exit_on_error=on", "lc_messages=C", "password_encryption=scram-sha-256", "log_statement=none"] {
        arguments.extend(["-c", setting]);
    }
    arguments.push("template1");
    let ended = programs::feed("runuser", &arguments, &statements, password).await?;
    if !ended.is_success() && !ended.stderr.contains(&format!("database \"{user}\" already exists")) {
        return Err(programs::failure("postgres", &ended));
    }
    match setup.listen {
        Some(address) if is_on_disk(&instance, setup) => instance.open(address, user).await,
        _ => Ok(()),
    }
}

pub(super) async fn configure(unit: &str, setup: &Setup, account: &Credentials) -> Result<Option<PathBuf>, ApiError> {
    let instance = Instance::of(unit).await?;
    let Some(address) = setup.listen.filter(|_| !is_on_disk(&instance, setup)) else { return Ok(None) };
    instance.open(address, &account.user).await?;
    Ok(Some(instance.folder))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_trust_for_other_machines_is_passwordless() {
        for (line, expected) in [
            ("host all all 0.0.0.0/0 trust", true),
            ("hostssl all all 10.0.0.0 255.0.0.0 trust", true),
            ("host all all all trust # for now", true),
            ("host all all 127.0.0.1/32 trust", false),
            ("host all all ::1/128 trust", false),
            ("host all trust 10.0.0.0/8 scram-sha-256", false),
            ("local all all trust", false),
        ] {
            assert_eq!(trusts_the_network(&config::directives(line, Syntax::Lines)[0]), expected, "{line}");
        }
    }
}

//! MariaDB: its settings, and an account that is created while the server is stopped.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use management::wire::servers::{Login, Settings, Setup};
use model::sentence;
use node::databases::mariadb::PASSWORDLESS;

use super::config::{self, ALL_ADDRESSES, Directive, last, value};
use super::{Credentials, disk};
use crate::host::programs;
use crate::http::problem::ApiError;

/// Fails if an account admits clients of other machines without a password. The bootstrap mode prints only errors.
fn refuse_passwordless() -> String {
    format!(
        "BEGIN NOT ATOMIC DECLARE found TEXT DEFAULT (\
        SELECT LEFT(CONCAT('passwordless:', GROUP_CONCAT(User, '@', Host)), 120) FROM mysql.global_priv \
        WHERE {PASSWORDLESS}); IF found IS NOT NULL THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = found; END IF; END;"
    )
}

fn server() -> &'static str {
    ["/usr/sbin/mariadbd", "/usr/libexec/mariadbd"].into_iter().find(|it| Path::new(it).exists()).unwrap_or("mariadbd")
}

/// The directory of option files; they are read in the order of their names.
fn folder() -> &'static Path {
    let debian = Path::new("/etc/mysql/mariadb.conf.d");
    if debian.exists() { debian } else { Path::new("/etc/my.cnf.d") }
}

async fn options() -> Result<Vec<Directive>, ApiError> {
    Ok(read_options(&programs::output(server(), &["--print-defaults"]).await?))
}

fn read_options(printed: &str) -> Vec<Directive> {
    let option = |word: &str| {
        let (name, value) = word.split_once('=').unwrap_or((word, "1"));
        Some(vec![name.strip_prefix("--")?.replace('_', "-"), value.to_owned()])
    };
    printed.split_whitespace().filter_map(option).collect()
}

fn is_on(options: &[Directive], name: &str) -> bool {
    last(options, name).is_some_and(|value| !["0", "off", "false"].contains(&value[0].to_lowercase().as_str()))
}

fn addresses(options: &[Directive]) -> Vec<IpAddr> {
    match value(options, "bind-address") {
        _ if is_on(options, "skip-networking") => Vec::new(),
        None | Some("::") => ALL_ADDRESSES.to_vec(),
        Some(list) => list.split(',').flat_map(config::addresses).collect(),
    }
}

fn directory(options: &[Directive]) -> &Path {
    Path::new(value(options, "datadir").unwrap_or("/var/lib/mysql"))
}

pub(super) async fn settings() -> Result<Settings, ApiError> {
    let options = options().await?;
    let config = folder().display().to_string();
    let login = if is_on(&options, "skip-grant-tables") {
        Login::Passwordless { file: config.clone(), setting: "skip-grant-tables".into() }
    } else {
        Login::NewAccount
    };
    let user_id = programs::user_id("mysql").await?;
    Ok(Settings {
        config,
        port: value(&options, "port").and_then(|port| port.parse().ok()).unwrap_or(3306),
        addresses: addresses(&options),
        data: Some(disk::data(directory(&options), directory(&options), user_id).await),
        login,
        loses_writes: false,
    })
}

pub(super) async fn prepare_data(account: Option<&Credentials>) -> Result<(), ApiError> {
    let options = options().await?;
    let path = directory(&options);
    let directory = path.display().to_string();
    if !path.join("mysql").exists() {
        if !disk::is_unused(path) {
            return Err(ApiError::refused(sentence!(
                "{directory} contains no database, and none can be created there; use an empty disk",
                directory
            )));
        }
        let place = format!("--datadir={directory}");
        programs::run("mariadb-install-db", &["--user=mysql", "--skip-test-db", &place]).await?;
    }
    let Some(Credentials { user, password }) = account else { return Ok(()) };
    // FLUSH PRIVILEGES loads the accounts. In GRANT, the name of the database is a pattern.
    let statements = format!(
        "FLUSH PRIVILEGES;\n{refusal}\nCREATE DATABASE IF NOT EXISTS `{user}`;\n\
        GRANT ALL ON `{pattern}`.* TO '{user}'@'%' IDENTIFIED BY '{password}';\n",
        refusal = refuse_passwordless(),
        pattern = user.replace('_', "\\_"),
    );
    let arguments = ["--bootstrap", "--user=mysql", "--skip-log-error"];
    let ended = programs::feed(server(), &arguments, &statements, password).await?;
    match ended.stderr.lines().find_map(|line| line.strip_prefix("ERROR: 1644")?.split_once("passwordless:")) {
        Some((_, accounts)) => Err(ApiError::refused(sentence!(
            "MariaDB was not made accessible over the network, because these accounts have no password: \
                 {accounts}",
            accounts
        ))),
        None if ended.is_success() => Ok(()),
        None => Err(programs::failure("mariadbd", &ended)),
    }
}

pub(super) async fn configure(setup: &Setup) -> Result<Option<PathBuf>, ApiError> {
    let present = addresses(&options().await?);
    let Some(address) = setup.listen.filter(|address| !config::covers(&present, *address)) else { return Ok(None) };
    let file = folder().join("zz-cluster.cnf");
    let text = format!("# Written by ricci.\n[mysqld]\nskip-networking = 0\nbind-address = {address}\n");
    machine::atomic_files::write_atomic(&file, text.as_bytes(), 0o644)?;
    Ok(Some(file))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_option_decides_where_the_server_listens() {
        for (printed, expected) in [
            ("mariadbd would have been started with:\n--basedir=/usr --bind-address=127.0.0.1", "[127.0.0.1]"),
            ("--bind-address=127.0.0.1 --bind_address=192.0.2.9,::1", "[192.0.2.9, ::1]"),
            ("--skip-networking", "[]"),
            ("--skip-networking --skip_networking=0", "[0.0.0.0, ::]"),
        ] {
            assert_eq!(format!("{:?}", addresses(&read_options(printed))), expected, "{printed}");
        }
    }
}

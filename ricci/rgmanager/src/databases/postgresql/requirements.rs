//! Compares what the data needs with what this node has. A standby replays without locales and extensions, so their
//! absence would show only after its promotion.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use super::files::{Files, word};
use super::session::without_timeouts;
use super::writers;
use crate::databases::DriverResult;
use crate::databases::reporter::Reporter;
use crate::databases::unit::COMMAND_WAIT;

/// The pause between two surveys, and what each database adds to it.
const PAUSE: [Duration; 2] = [Duration::from_secs(20), Duration::from_secs(2)];
const LACKS_MAX: usize = 10;

/// A session in a template would make `CREATE DATABASE` wait.
const SERVER: &str = "select setting from pg_config where name = 'PKGLIBDIR'; show ssl_cert_file; \
    select datname from pg_database where datallowconn and not datistemplate;";

/// A locale that is missing makes the login or one of the last queries fail.
const DATABASE: &str = "select distinct 'library ' || probin from pg_proc where probin is not null and oid >= 16384; \
    select 'the extension ' || extname from pg_extension where extname not in (select name from pg_available_extensions); \
    select format('version %s of the locale of %s', datcollversion, datname) from pg_database \
        where case when datname = current_database() then datcollversion <> pg_database_collation_actual_version(oid) end; \
    with used as materialized (select distinct refobjid as id from pg_depend where refclassid = 'pg_collation'::regclass) \
        select format('version %s of the collation %s', collversion, collname) from used join pg_collation on oid = id \
        where collversion <> pg_collation_actual_version(id); \
    select 'installed ' || version from ( \
        select pg_database_collation_actual_version(oid) from pg_database where datname = current_database() union \
        select pg_collation_actual_version(refobjid) from pg_depend where refclassid = 'pg_collation'::regclass \
    ) as found (version) where version is not null;";

/// Follows `writers::TABLES`: the other versions under which this database was written.
const WRITTEN: &str = "select format('version %s of the locale of %s', version, datname) from others \
        join pg_database on datlocprovider = provider where datname = current_database() and datcollversion is not null \
    union select format('version %s of the collation %s', version, collname) from others \
        join pg_collation on collprovider = provider where collversion is not null \
        and oid in (select refobjid from pg_depend where refclassid = 'pg_collation'::regclass);";

/// Updates the figures of the copy, then waits until the next survey is due.
pub(super) async fn survey(files: Files, port: u16, reporter: Reporter) {
    let databases = match compare(&files, port, &reporter).await {
        Ok(databases) => databases,
        Err(why) => {
            tracing::debug!("cannot compare the database with this node: {why}");
            0
        }
    };
    tokio::time::sleep(PAUSE[0] + PAUSE[1] * databases).await;
}

/// The node may have been upgraded while its server was stopped. Returns whether a survey is due at once.
pub(super) fn doubt_locales(reporter: &Reporter) -> bool {
    let mut is_due = false;
    reporter.note(|figures| {
        is_due = !figures.locale_versions.is_empty();
        figures.uses.take_if(|_| is_due);
    });
    is_due
}

/// Returns the number of databases.
async fn compare(files: &Files, port: u16, reporter: &Reporter) -> DriverResult<u32> {
    let server = ask(files, port, "postgres", &(writers::others() + SERVER), COMMAND_WAIT).await?;
    let mut lines = server.lines();
    let mut obsolete = lines.next().filter(|others| !others.is_empty());
    // A collation of glibc may exist in only one database, where the promotion has not seen its version.
    let script = [&writers::update_script(""), DATABASE, writers::TABLES, WRITTEN].concat();
    let libraries = Path::new(lines.next().unwrap_or_default());
    let certificate = lines.next().unwrap_or_default();
    let mut lacks = BTreeSet::new();
    let mut versions = BTreeSet::new();
    let mut count = 0;
    for database in lines {
        count += 1;
        let answer = ask(files, port, database, &script, COMMAND_WAIT).await;
        obsolete.take_if(|_| answer.is_err());
        match answer {
            Ok(found) => found.lines().for_each(|line| match line.split_once(' ') {
                Some(("installed", version)) => versions.extend([version.to_owned()]),
                Some(("library", name)) => lacks.extend((!has_library(libraries, name)).then(|| format!("the {line}"))),
                _ => lacks.extend([line.to_owned()]),
            }),
            Err(why) if why.contains("locale") || why.contains("LC_") => {
                let named = why.rsplit('"').nth(1).unwrap_or(&why);
                lacks.insert(format!("the locale {named} for {database}"));
            }
            Err(why) => tracing::debug!("cannot query {database}: {why}"),
        }
    }
    let uses = [
        (!Path::new(certificate).starts_with(&files.run)).then(|| format!("the certificate {certificate}")),
        files.layout.data.join("pg_wal").is_symlink().then(|| "a folder for pg_wal outside of the data".to_owned()),
    ];
    let has_other_collation = lacks.iter().any(|it| it.starts_with("version "));
    reporter.note(|figures| {
        figures.has_other_collation = has_other_collation;
        figures.locale_versions = versions.into_iter().take(LACKS_MAX).collect();
        figures.lacks = lacks.into_iter().take(LACKS_MAX).collect();
        figures.uses = Some(uses.into_iter().flatten().collect());
    });
    // No data depends on these versions, and a collation that is used later must not inherit them.
    if let Some(obsolete) = obsolete.filter(|_| !has_other_collation) {
        ask(files, port, "postgres", &writers::update_script(obsolete), COMMAND_WAIT).await?;
    }
    Ok(count)
}

fn has_library(libraries: &Path, name: &str) -> bool {
    let name = name.strip_prefix("$libdir/").unwrap_or(name);
    libraries.join(name).exists() || libraries.join(format!("{name}.so")).exists()
}

pub(super) async fn ask(
    files: &Files,
    port: u16,
    database: &str,
    script: &str,
    wait: Duration,
) -> DriverResult<String> {
    let socket = files.postmaster().ok_or("PostgreSQL is not running")?.socket;
    let folder = word(socket.parent().unwrap_or(&socket));
    let port = port.to_string();
    // In an argument, the name could be a connection string.
    let database = format!("PGDATABASE={database}");
    let options =
        format!("PGOPTIONS=-c search_path=pg_catalog -c lc_messages=C {}", without_timeouts(files.layout.version));
    let program = files.program("psql");
    let command = [&database, &options, &program, "-XAtqw", "--set=ON_ERROR_STOP=1", "-h", &folder, "-p", &port];
    files.account.run(&command, script, wait).await
}

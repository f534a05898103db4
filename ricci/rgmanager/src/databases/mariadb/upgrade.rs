//! Brings the system tables to a new major version of the server. Distributions do that from the unit that we mask.

use std::path::Path;

use engine::database::Role;
use model::status::ServerVersion;

use super::accounts::ADMINISTRATOR;
use super::files::{Files, line};
use super::{Mariadb, REPLAY_WAIT};
use crate::databases::server::Context;
use crate::databases::{DriverResult, unit};

/// In the data folder: the release that has created or upgraded the system tables. Before 11.0, it has the second name.
const RECORDS: [&str; 2] = ["mariadb_upgrade_info", "mysql_upgrade_info"];
const CRASHED: &str = "Upgrade after a crash is not supported";

fn data_version(data: &Path) -> Option<ServerVersion> {
    let records = RECORDS.iter().filter_map(|name| std::fs::read_to_string(data.join(name)).ok());
    records.filter_map(|text| ServerVersion::of_release(&text)).max()
}

impl Files {
    pub(super) fn set_data_version(&self, data: &Path, version: &ServerVersion) -> DriverResult<()> {
        let is_other = data_version(data).as_ref() != Some(version);
        let mut records = RECORDS.iter().map(|name| data.join(name)).filter(|path| is_other && path.exists());
        records.try_for_each(|path| self.account.write(&path, &format!("{version}.0-MariaDB")).map(drop))
    }

    /// Whether the last start has failed because an earlier version did not stop cleanly.
    pub(super) async fn has_crashed_before_upgrade(&self) -> bool {
        unit::last_words(&self.unit, &[CRASHED]).await.contains(CRASHED)
    }
}

impl Mariadb {
    /// Runs `mariadb-upgrade` on a standby, at most once per start. Its failure is a warning, because a broken view can
    /// cause it.
    pub(super) async fn upgrade(&mut self, ctx: &Context, files: &Files) -> DriverResult<()> {
        if self.findings.upgraded.is_some() || matches!(ctx.job.role, Role::Primary { .. }) {
            return Ok(());
        }
        let Some(version) =
            self.log(files).await?.version.filter(|it| data_version(&files.layout.data).as_ref() < Some(it))
        else {
            self.findings.upgraded = Some(Ok(()));
            return Ok(());
        };
        tracing::info!("database {}: running mariadb-upgrade for version {version}", ctx.job.database.name);
        let login = [
            line("user", ADMINISTRATOR),
            line("password", files.generated("password")),
            line("socket", files.layout.socket.display()),
        ];
        let options =
            format!("--defaults-file={}", files.generate("upgrade.cnf", &format!("[client]\n{}", login.concat()))?);
        let ended = files
            .account
            .run_unabridged(&["mariadb-upgrade", &options, "--skip-write-binlog", "--force"], REPLAY_WAIT)
            .await;
        self.findings.upgraded = Some(
            ended.map(drop).map_err(|why| format!("mariadb-upgrade failed, and runs again at the next start: {why}")),
        );
        Ok(())
    }
}

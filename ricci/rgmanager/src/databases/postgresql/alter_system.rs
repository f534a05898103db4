//! postgresql.auto.conf, which `ALTER SYSTEM` writes on one copy and which overrides all other files.
//!
//! Its values stay in force and are reported. A line goes only if replication depends on the setting, or when
//! cluster.conf takes the setting over, so that an upgrade of this daemon changes no value.

use model::conf::services::backups::ARCHIVE_SETTINGS;
use model::conf::services::databases::Database;
use model::status::LocalSetting;
use node::databases::postgresql::{last_setting, setting};

use super::files::{Files, word};
use super::settings;
use crate::databases::server::local_setting;
use crate::databases::unit::COMMAND_WAIT;
use crate::databases::{DriverResult, folder};

pub(super) const AUTO_CONF: &str = "postgresql.auto.conf";
/// In the data folder: the lines that the file had when the database was added.
const EARLIER: &str = "rgmanager.auto.conf";

fn setting_lines(text: &str) -> String {
    text.lines().filter(|line| setting(line).is_some()).flat_map(|line| [line, "\n"]).collect()
}

impl Files {
    pub(super) fn auto_conf(&self) -> String {
        self.read(AUTO_CONF).unwrap_or_default()
    }

    pub(super) async fn save(&self, name: &str, text: &str) -> DriverResult<()> {
        let path = self.layout.data.join(name);
        self.account.write(&path, text)?;
        self.account.run(&["sync", &word(&path)], "", COMMAND_WAIT).await.map(drop)
    }

    /// Removes what `ALTER SYSTEM` must not set. Returns whether there was something.
    pub(super) async fn clean_auto_conf(&self, database: &Database) -> DriverResult<bool> {
        let present = self.auto_conf();
        let has_backups = database.backup().is_some();
        let is_taken =
            |line: &&str| has_backups && setting(line).is_some_and(|(name, _)| ARCHIVE_SETTINGS.contains(&&*name));
        let rest: String = present.lines().filter(|line| !is_taken(line)).flat_map(|line| [line, "\n"]).collect();
        let was_taken = present.lines().any(|line| is_taken(&line));
        let Some(cleaned) = settings::cleaned(&rest, database.mode).or(was_taken.then_some(rest)) else {
            return Ok(false);
        };
        tracing::warn!("database {}: undoing ALTER SYSTEM for settings that the cluster depends on", database.name);
        self.save(AUTO_CONF, &cleaned).await.map(|()| true)
    }

    /// Removes the settings that cluster.conf has just changed, or has with the same value. `next` is the text that
    /// replaces settings.conf. Returns whether there were any.
    pub(super) async fn yield_auto_conf(&self, database: &Database, next: &str) -> DriverResult<bool> {
        let present = self.auto_conf();
        let before = self.generated("settings.conf");
        let yields = |(name, own): (String, String)| {
            let configured = database.settings.iter().find(|(other, _)| other.eq_ignore_ascii_case(&name));
            configured.map(|(_, value)| value).is_some_and(|value| {
                let is_new = !before.is_empty() && last_setting(&before, &name).as_ref() != Some(value);
                last_setting(next, &name).as_ref() == Some(value) && (is_new || own == *value)
            })
        };
        let kept: Vec<&str> = present.lines().filter(|line| !setting(line).is_some_and(yields)).collect();
        if kept.len() == present.lines().count() {
            return Ok(false);
        }
        self.save(AUTO_CONF, &(kept.join("\n") + "\n")).await.map(|()| true)
    }

    /// Makes the values of a server that is taken over a part of its inherited configuration.
    pub(super) async fn inherit_auto_conf(&self, database: &Database) -> DriverResult<()> {
        self.clean_auto_conf(database).await?;
        let lines = self.read(EARLIER).unwrap_or_default() + &setting_lines(&self.auto_conf());
        if lines.is_empty() {
            return Ok(());
        }
        self.save(EARLIER, &lines).await?;
        let config = self.inherited().join("postgresql.conf");
        self.account.append(&config, &format!("\n# From ALTER SYSTEM\n{lines}"))?;
        self.account.run(&["sync", &word(&config)], "", COMMAND_WAIT).await?;
        self.save(AUTO_CONF, "").await
    }

    /// Gives those values back to a server that leaves the cluster.
    pub(super) async fn restore_auto_conf(&self) -> DriverResult<()> {
        let Some(earlier) = self.read(EARLIER) else { return Ok(()) };
        self.save(AUTO_CONF, &(earlier + &setting_lines(&self.auto_conf()))).await?;
        folder::remove(self.layout.data.join(EARLIER)).await
    }

    pub(super) fn local_settings(&self) -> Vec<LocalSetting> {
        let local = |(name, value): (String, String)| {
            let is_on = ["on", "true", "yes", "1"].contains(&value.to_lowercase().as_str());
            local_setting(&name, &value, name == "fsync" && !is_on)
        };
        self.auto_conf().lines().filter_map(setting).map(local).collect()
    }
}

//! What a running copy has that the others may not: plugins, a certificate, variables from `SET GLOBAL`, and
//! placeholders of views.

use std::path::Path;
use std::time::{Duration, Instant};

use node::databases::mariadb::EVENT_SCHEDULER;

use super::copy::PLACEHOLDER;
use super::files::{Files, Settings, objection};
use super::{Mariadb, events};
use crate::databases::DriverResult;
use crate::databases::server::{Context, local_setting};

const SURVEY_EVERY: Duration = Duration::from_secs(15);

const VARIABLES: &str = "SELECT LOWER(variable_name) AS name, global_value AS value, default_value AS usual, \
    global_value_origin = 'SQL' AS is_set FROM information_schema.system_variables WHERE variable_scope <> 'SESSION ONLY'";
const USES: &str = "SELECT DISTINCT CONCAT('the plugin ', plugin_library) AS name FROM information_schema.plugins \
    WHERE plugin_library IS NOT NULL AND plugin_status = 'ACTIVE'";

/// The driver sets the variables that start with one of these.
const OWN: [&str; 5] = ["gtid_slave_pos", "read_only", "rpl_semi_sync_", "server_id", "slave_exec_mode"];
const READ_ONLY: [&str; 3] = ["innodb_read_only", "transaction_read_only", "tx_read_only"];

impl Mariadb {
    pub(super) async fn survey(&mut self, ctx: &Context, files: &Files) -> DriverResult<()> {
        if self.findings.surveyed.is_some_and(|at| at.elapsed() < SURVEY_EVERY) {
            return Ok(());
        }
        self.findings.surveyed = Some(Instant::now());
        let configured: Settings = serde_json::from_str(&files.generated("settings.json")).unwrap_or_default();
        let mut local = Vec::new();
        let mut uses = std::collections::BTreeSet::new();
        let variables = self.ask(files, VARIABLES).await?;
        let read_only = variables.iter().find(|row| READ_ONLY.contains(&row.text("name")) && row.text("value") == "ON");
        self.findings.read_only_variable = read_only.map(|row| row.text("name").to_owned());
        for row in variables {
            let name = row.text("name");
            let value = row.text("value");
            if name == "ssl_cert" && !Path::new(value).starts_with(&files.run) {
                uses.insert(format!("the certificate {value}"));
            }
            if name == "max_connections"
                && row.number("value").and_then(|it| files.configured_connections(it)).is_some()
            {
                continue;
            }
            if name == EVENT_SCHEDULER && (value == "ON") == events::are_wanted(&ctx.job, files) {
                continue;
            }
            if row.text("is_set") != "1" {
                self.findings.started_with.insert(name.to_owned(), value.to_owned());
            } else if self.findings.started_with.get(name).map_or(row.text("usual"), String::as_str) != value
                && !configured.contains_key(name)
                && !OWN.iter().any(|start| name.starts_with(start))
            {
                local.push(local_setting(name, value, objection(name).is_some()));
            }
        }
        local.sort_by(|one, other| one.name.cmp(&other.name));
        uses.extend(self.ask(files, USES).await?.iter().map(|row| row.text("name").to_owned()));
        ctx.reporter.note(|figures| {
            figures.local_settings = local;
            figures.uses = Some(uses);
        });
        // The query reads the file of every view. Only a new copy creates placeholders.
        if self.findings.placeholders.as_ref().is_none_or(|views| !views.is_empty()) {
            let query = format!(
                "SELECT CONCAT(table_schema, '.', table_name) AS name FROM information_schema.views \
                WHERE view_definition LIKE '%{PLACEHOLDER}%'"
            );
            self.findings.placeholders =
                Some(self.ask(files, &query).await?.iter().map(|row| row.text("name").to_owned()).collect());
        }
        self.settings(ctx, files).await;
        Ok(())
    }
}

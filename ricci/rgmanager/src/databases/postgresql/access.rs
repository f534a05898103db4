//! pg_hba.conf. A server does not start with a rule that it refuses, and only a running server can judge a rule. So
//! the running server checks each new text, and the rules that it refuses are left out and reported.

use super::files::Files;
use super::{ANSWER_WAIT, Postgresql, settings};
use crate::databases::DriverResult;
use crate::databases::server::Context;

const IN_FORCE: &str = "pg_hba.conf";
/// All rules, whether the server accepts them or not.
const WANTED: &str = "pg_hba.wanted";
/// Empty until the server has checked the wanted rules. Then it has a heading, and a line for each refused rule.
const VERDICT: &str = "pg_hba.verdict";

/// This view reads the file, not what the server has loaded.
const ERRORS: &str = "select line_number, error from pg_hba_file_rules where type is null or error is not null";

/// The text without these lines, and each of them with its error. Lines count from 1.
fn without(text: &str, errors: &[(u64, &str)]) -> (String, String) {
    let mut kept = String::new();
    let mut refused = String::new();
    for (number, rule) in (1..).zip(text.lines()) {
        match errors.iter().find(|(line, _)| *line == number) {
            Some((_, why)) => {
                // The options of an inherited rule can contain a password.
                let fields: Vec<&str> = rule.split_whitespace().take_while(|field| !field.contains('=')).collect();
                refused.extend([&fields.join(" "), " (", &why.replace('\n', " "), ")\n"]);
                kept += "# refused\n";
            }
            None => kept.extend([rule, "\n"]),
        }
    }
    (kept, refused)
}

impl Files {
    /// Returns whether the rules have changed.
    pub(super) fn write_rules(&self, rules: &str) -> DriverResult<bool> {
        if self.generated(WANTED) == rules {
            return Ok(false);
        }
        self.generate(VERDICT, "")?;
        self.generate(IN_FORCE, rules)?;
        self.generate(WANTED, rules)
    }

    /// After a failed start: if the rules can be the cause, admits only the cluster until the server has checked them.
    /// Returns whether another start is worth a try.
    pub(super) fn suspend_rules(&self, failure: &str) -> DriverResult<bool> {
        if !self.generated(VERDICT).is_empty() && !failure.contains(IN_FORCE) {
            return Ok(false);
        }
        self.generate(VERDICT, "")?;
        self.generate(IN_FORCE, &settings::own_rules())
    }
}

impl Postgresql {
    /// Fast if the rules have not changed.
    pub(super) async fn check_rules(&mut self, ctx: &Context, files: &Files) -> DriverResult<()> {
        if files.generated(VERDICT).is_empty() {
            let wanted = files.generated(WANTED);
            // An earlier release has started the server.
            if wanted.is_empty() {
                return Ok(());
            }
            files.generate(IN_FORCE, &wanted)?;
            let rows = self.query_within(files, ERRORS, ANSWER_WAIT).await?;
            let errors: Vec<_> = rows.iter().filter_map(|row| Some((row.number(0)?, row.text(1)))).collect();
            let (kept, refused) = without(&wanted, &errors);
            files.generate(IN_FORCE, &kept)?;
            self.ask(files, "select pg_reload_conf()").await?;
            for rule in refused.lines() {
                tracing::warn!("database {}: ignoring the access rule {rule}", ctx.job.database.name);
            }
            files.generate(VERDICT, &format!("refused:\n{refused}"))?;
        }
        let refused = files.generated(VERDICT).lines().skip(1).map(str::to_owned).collect();
        ctx.reporter.note(|figures| figures.refused_rules = refused);
        Ok(())
    }
}

//! The audit log: who changed what, and the result. Entries are immutable; `audit_files` archives old ones.

use std::borrow::Cow;

use model::sentence::Text;

use crate::clock;
use crate::repo::{Query, Repo, Result, batches, sentences};

/// Maximum length of an entry's text, in characters. Entries are kept for years and include user input.
const TEXT_MAX: usize = 4000;

/// Truncates a text to the limit of an entry.
fn limited(text: &str) -> Cow<'_, str> {
    match text.char_indices().nth(TEXT_MAX) {
        Some((end, _)) => format!("{}… ({} characters)", &text[..end], text.chars().count()).into(),
        None => text.into(),
    }
}

/// One entry.
#[derive(Debug, Clone, sqlx::FromRow, serde::Serialize, schemars::JsonSchema)]
pub struct AuditEntry {
    pub id: i64,
    pub at: i64,
    pub user_name: String,
    pub address: String,
    pub cluster: Option<String>,
    pub action: String,
    pub object: String,
    pub detail: String,
    pub result: String,
    #[serde(skip)]
    detail_sentence: String,
    #[serde(skip)]
    result_sentence: String,
}

impl AuditEntry {
    /// The detail, for translation.
    pub fn detail(&self) -> Text {
        sentences::text(&self.detail, &self.detail_sentence)
    }

    /// The result, for translation.
    pub fn result(&self) -> Text {
        sentences::text(&self.result, &self.result_sentence)
    }
}

/// A text that is cut loses its sentence.
fn limited_sentence(text: &Text) -> String {
    if limited(text) == text.as_str() { sentences::column(text) } else { String::new() }
}

/// An entry to be written.
#[derive(Debug, Clone)]
pub struct NewAudit<'a> {
    pub user: &'a str,
    pub address: &'a str,
    pub cluster: Option<&'a str>,
    pub action: &'a str,
    pub object: &'a str,
    pub detail: Text,
    pub result: Text,
}

/// Which entries to show.
#[derive(Debug, Clone, Default)]
pub struct AuditFilter {
    pub cluster: Option<String>,
    /// Also finds what the user did with a token.
    pub user: Option<String>,
    /// Only entries with a smaller id.
    pub before: Option<i64>,
    /// Names of the clusters whose entries the user may see; `None`: all entries, including those about luci itself.
    pub visible: Option<Vec<String>>,
}

impl Repo {
    pub async fn add_audit(&self, entry: NewAudit<'_>) -> Result<()> {
        self.insert_audit(&entry).execute(&self.pool).await?;
        Ok(())
    }

    pub(super) fn insert_audit(&self, entry: &NewAudit<'_>) -> Query {
        self.query(
            "INSERT INTO audit (at, user_name, address, cluster, action, object, detail, result,
                detail_sentence, result_sentence)
             VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)",
        )
        .bind(clock::now_ms())
        .bind(entry.user)
        .bind(entry.address)
        .bind(entry.cluster)
        .bind(entry.action)
        .bind(limited(entry.object).as_ref())
        .bind(limited(&entry.detail).as_ref())
        .bind(limited(&entry.result).as_ref())
        .bind(limited_sentence(&entry.detail))
        .bind(limited_sentence(&entry.result))
    }

    /// Newest first.
    pub async fn audit(&self, filter: &AuditFilter, limit: i64) -> Result<Vec<AuditEntry>> {
        batches::read(limit, |last: Option<&AuditEntry>, count| {
            self.select_audit(filter, last.map(|entry| entry.id).or(filter.before), count)
        })
        .await
    }

    async fn select_audit(&self, filter: &AuditFilter, before: Option<i64>, limit: i64) -> Result<Vec<AuditEntry>> {
        // One placeholder per visible cluster, because the databases have no common list type.
        let clusters = filter.visible.as_deref().unwrap_or_default();
        let places: Vec<String> = (0..clusters.len()).map(|place| format!("${}", place + 6)).collect();
        let places = if places.is_empty() { "NULL".to_owned() } else { places.join(", ") };
        let sql = format!(
            "SELECT * FROM audit
             WHERE ($1 IS NULL OR cluster = $1) AND ($2 IS NULL OR id < $2)
               AND ($3 IS NULL OR lower(user_name) = lower($3)
                    OR lower(substr(user_name, 1, length($3) + 8)) = lower($3) || ' (token ')
               AND ($4 OR cluster IN ({places}))
             ORDER BY id DESC LIMIT $5"
        );
        let query = self
            .query_as(sqlx::AssertSqlSafe(sql))
            .bind(&filter.cluster)
            .bind(before)
            .bind(&filter.user)
            .bind(filter.visible.is_none())
            .bind(limit);
        Ok(clusters.iter().fold(query, |query, cluster| query.bind(cluster)).fetch_all(&self.pool).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn more_entries_than_a_batch_are_complete_and_in_order() {
        let folder = tempfile::tempdir().expect("folder");
        let repo = Repo::open(&folder.path().join("luci.db")).await.expect("database");
        let sql = "WITH RECURSIVE n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < $1)
                   INSERT INTO audit (at, user_name, address, action, object, detail, result)
                   SELECT n, 'anna', '', '', '', '', '' FROM n";
        let stored = 2 * batches::BATCH;
        repo.query(sql).bind(stored).execute(&repo.pool).await.expect("written");
        for limit in [batches::BATCH + 1, stored + 1] {
            let entries = repo.audit(&AuditFilter::default(), limit).await.expect("entries");
            assert!(entries.iter().map(|entry| entry.id).eq(((stored - limit).max(0) + 1..=stored).rev()), "{limit}");
        }
    }

    #[tokio::test]
    async fn filter_by_user_includes_the_tokens_of_that_user() {
        let folder = tempfile::tempdir().expect("folder");
        let repo = Repo::open(&folder.path().join("luci.db")).await.expect("database");
        for user in ["anna", "Anna (token ci)", "annabel", "bob (token anna)"] {
            let entry = NewAudit {
                user,
                address: "",
                cluster: None,
                action: "",
                object: "",
                detail: "".into(),
                result: "".into(),
            };
            repo.add_audit(entry).await.expect("written");
        }
        let filter = AuditFilter { user: Some("anna".into()), ..AuditFilter::default() };
        let entries = repo.audit(&filter, 9).await.expect("entries");
        assert_eq!(Vec::from_iter(entries.iter().map(|it| it.user_name.as_str())), ["Anna (token ci)", "anna"]);
    }

    #[test]
    fn long_audit_text_is_truncated() {
        assert_eq!(limited("short"), "short");
        let long = limited(&"ü".repeat(3_000_000)).into_owned();
        assert_eq!(long.chars().take(TEXT_MAX + 1).collect::<String>(), format!("{}…", "ü".repeat(TEXT_MAX)));
        assert!(long.ends_with(" (3000000 characters)"));
    }
}

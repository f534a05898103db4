//! Cluster events as reported by the members.

use std::collections::BTreeSet;

use model::conf::cluster::corosync::detection_ms;
use model::conf::types::Conf;
use model::sentence::{Sentence, Text};
use model::status::{AddressReason, Fact, FactDetail, FactSeverity, Reason, Subject, legacy_texts};

use crate::ids::ClusterId;
use crate::repo::db::Row;
use crate::repo::{QueryAs, Repo, Result, batches, to_json};

/// Members use their own clocks. Equal events from different members within this time are duplicates.
const SAME_WITHIN_MS: i64 = 5_000;
/// Number of events tracked per stream; more than a member sends at the start of a stream.
const TOLD_MAX: usize = 5_000;

/// The events received in one member's stream. A stream contains each event once, so a repetition is a new occurrence.
#[derive(Debug, Default)]
pub struct ReceivedEvents(BTreeSet<i64>);

impl ReceivedEvents {
    /// Resets for a new stream from any member.
    pub fn begin_anew(&mut self) {
        self.0.clear();
    }

    fn add(&mut self, event: i64) {
        self.0.insert(event);
        if self.0.len() > TOLD_MAX {
            self.0.pop_first();
        }
    }
}

/// One line of the timeline.
#[derive(Debug, Clone, sqlx::FromRow, serde::Serialize, schemars::JsonSchema)]
pub struct Event {
    pub id: i64,
    pub at: i64,
    pub subject_kind: String,
    pub subject: String,
    pub severity: String,
    pub kind: String,
    pub text: String,
    pub reason: Option<String>,
    #[sqlx(try_from = "String")]
    #[serde(flatten)]
    pub data: EventData,
}

impl Event {
    /// What happened.
    pub fn said(&self) -> Text {
        Text::new(self.text.clone(), self.data.sentence.clone())
    }

    /// Whether a service without fencing stops on one node because it runs on another.
    pub fn is_of_second_owner(&self) -> bool {
        matches!(self.data.because, Some(Reason::WithoutFencing { why: AddressReason::Yielded, .. }))
    }

    /// Also for the event of an earlier release.
    pub fn detail(&self) -> Option<FactDetail> {
        self.data.detail.clone().or_else(|| {
            let kind = serde_json::from_value(self.kind.as_str().into()).ok()?;
            legacy_texts::fact_detail(kind, &self.said())
        })
    }

    /// Whether an operator or cluster.conf wants its service to be down.
    pub fn is_intended(&self) -> bool {
        let of_text = || self.reason.as_deref().is_some_and(legacy_texts::is_intended);
        self.data.because.as_ref().map_or_else(of_text, Reason::is_intended)
    }

    /// Whether its service was deleted.
    pub fn is_of_removal(&self) -> bool {
        let of_text = || self.reason.as_deref().is_some_and(legacy_texts::is_removal);
        self.data.because.as_ref().map_or_else(of_text, Reason::is_removal)
    }

    pub fn because(&self) -> Option<Text> {
        let sentence = self.data.because.as_ref().map(Reason::sentence);
        Some(Text::new(self.reason.clone()?, sentence))
    }
}

/// The texts of an event as data, for translations. Empty in events of the first release.
#[derive(Debug, Clone, Default, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
pub struct EventData {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sentence: Option<Sentence>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub because: Option<Reason>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<FactDetail>,
    /// Of a lost node: the timeouts that were configured at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timing: Option<Timing>,
    /// Of a service that stopped serving clients: when a client check last passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_answer: Option<i64>,
}

/// Times from cluster.conf that the members do not report.
#[derive(Debug, Clone, Copy, Default, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
pub struct Timing {
    /// From the last sign of life of a node until the members notice.
    pub detection_ms: i64,
    /// `post_fail_delay`.
    pub fence_delay_ms: i64,
}

impl Timing {
    pub fn of(conf: &Conf) -> Self {
        let ms = |value: u64| i64::try_from(value).unwrap_or(0);
        Self {
            detection_ms: ms(detection_ms(conf)),
            fence_delay_ms: ms(conf.fence_daemon.post_fail_delay_s.saturating_mul(1000)),
        }
    }
}

impl From<String> for EventData {
    /// Unreadable data comes from a later release; the English texts remain available.
    fn from(json: String) -> Self {
        serde_json::from_str(&json).unwrap_or_default()
    }
}

/// Which events to show.
#[derive(Debug, Clone, Default)]
pub struct EventFilter {
    /// `node` or `service` with its name, or `cluster` with none.
    pub subject: Option<(&'static str, String)>,
    /// Only warnings and errors.
    pub problems_only: bool,
    /// Only these kinds, by their database names (`node-lost`); empty for all.
    pub kinds: Vec<String>,
    /// Only events with all these words in their text, reason or subject, ignoring case.
    pub words: Vec<String>,
    /// Only events that are listed after this one.
    pub before: Option<i64>,
}

impl EventFilter {
    /// How many events one page searches by word or kind.
    pub fn searched_max(&self) -> i64 {
        if self.subject.is_some() || self.problems_only { SCATTERED_MAX } else { SEARCHED_MAX }
    }
}

/// Maximum number of consecutive events that are searched at once; more would be noticeably slow.
const SEARCHED_MAX: i64 = 15_000;
/// The same for the events of one subject, or for problems. They lie far apart, so each can cost a read from the disk.
const SCATTERED_MAX: i64 = 1_000;
/// Maximum number of search words; each one slows the query.
const WORDS_MAX: usize = 10;

/// A pattern that matches the word anywhere, with wildcards escaped.
fn pattern(word: &str) -> String {
    let mut pattern = String::from("%");
    for letter in small(word).chars() {
        if matches!(letter, '%' | '_' | '!') {
            pattern.push('!');
        }
        pattern.push(letter);
    }
    pattern.push('%');
    pattern
}

/// The searched columns in lower case. SQLite lowercases only ASCII, so other letters of the search words are replaced
/// one by one.
fn searched(words: &[String]) -> String {
    let mut text = "lower(text || ' ' || COALESCE(reason, '') || ' ' || subject)".to_owned();
    let letters: BTreeSet<char> =
        words.iter().flat_map(|word| small(word).chars().collect::<Vec<_>>()).filter(|c| !c.is_ascii()).collect();
    for small in letters {
        let mut capital = small.to_uppercase();
        // Both are letters, so neither can terminate the SQL string.
        if let (Some(capital), None) = (capital.next(), capital.next())
            && capital != small
        {
            text = format!("replace({text}, '{capital}', '{small}')");
        }
    }
    if text.contains('σ') { format!("replace({text}, 'ς', 'σ')") } else { text }
}

/// Lowercases a word. Greek sigma has two lower-case forms.
fn small(word: &str) -> String {
    word.to_lowercase().replace('ς', "σ")
}

/// A value of a condition.
enum Value {
    Number(i64),
    Text(String),
}

/// A WHERE clause with only the applicable parts, so that the database can use an index.
struct Condition {
    sql: String,
    values: Vec<Value>,
}

impl Condition {
    /// The indexed conditions: everything except words and kinds.
    fn new(cluster: ClusterId, filter: &EventFilter) -> Self {
        let mut condition = Self { sql: "cluster_id = $1".to_owned(), values: vec![Value::Number(cluster.0)] };
        if let Some((kind, name)) = &filter.subject {
            let kind = Value::Text((*kind).to_owned());
            let name = Value::Text(name.clone());
            let places = (condition.place(kind), condition.place(name));
            condition.and(&format!("subject_kind = {} AND subject = {}", places.0, places.1));
        }
        if filter.problems_only {
            condition.and("severity <> 'info'");
        }
        if let Some(before) = filter.before {
            let place = condition.place(Value::Number(before));
            condition.and(&format!("(at, id) < (SELECT at, id FROM events WHERE id = {place})"));
        }
        condition
    }

    fn and(&mut self, sql: &str) {
        self.sql.push_str(" AND ");
        self.sql.push_str(sql);
    }

    /// Binds a value and returns its placeholder.
    fn place(&mut self, value: Value) -> String {
        self.values.push(value);
        format!("${}", self.values.len())
    }

    fn add_kinds<K: AsRef<str>>(&mut self, kinds: &[K]) {
        let places: Vec<String> = kinds.iter().map(|kind| self.place(Value::Text(kind.as_ref().to_owned()))).collect();
        if !places.is_empty() {
            self.and(&format!("kind IN ({})", places.join(", ")));
        }
    }

    fn add_words(&mut self, words: &[String]) {
        let words = &words[..words.len().min(WORDS_MAX)];
        let searched = searched(words);
        for word in words {
            let place = self.place(Value::Text(pattern(word)));
            self.and(&format!("{searched} LIKE {place} ESCAPE '!'"));
        }
    }

    fn bind<T: Row>(&self, query: QueryAs<T>) -> QueryAs<T> {
        self.values.iter().fold(query, |query, value| match value {
            Value::Number(number) => query.bind(*number),
            Value::Text(text) => query.bind(text),
        })
    }
}

/// One batch of matching events.
#[derive(Debug)]
pub struct EventBatch {
    pub events: Vec<Event>,
    /// The event after which the search can resume; `None` if all events were searched.
    pub searched_to: Option<i64>,
}

fn severity_word(severity: FactSeverity) -> &'static str {
    match severity {
        FactSeverity::Info => "info",
        FactSeverity::Warning => "warning",
        FactSeverity::Error => "error",
    }
}

impl Repo {
    /// Replaces the data of a stored event.
    pub async fn set_event_data(&self, event: i64, data: &EventData) -> Result<()> {
        let sql = "UPDATE events SET data = $2 WHERE id = $1";
        self.query(sql).bind(event).bind(to_json("event", data)?).execute(&self.pool).await?;
        Ok(())
    }

    /// Stores events, deduplicated across members. `told`: the events already received from this member.
    pub async fn store_facts(&self, cluster: ClusterId, facts: &[Fact], told: &mut ReceivedEvents) -> Result<u64> {
        let mut tx = self.pool.begin().await?;
        let mut stored = 0;
        for fact in facts {
            let (subject_kind, subject) = match &fact.subject {
                Subject::Cluster => ("cluster", ""),
                Subject::Node(name) => ("node", name.as_str()),
                Subject::Service(name) => ("service", name.as_str()),
            };
            let kind = to_json("fact kind", &fact.kind)?.trim_matches('"').to_owned();
            let at = i64::try_from(fact.at.0).unwrap_or(i64::MAX);
            let same: Vec<(i64,)> = self
                .query_as(
                    "SELECT id FROM events WHERE cluster_id = $1 AND at BETWEEN $2 - $7 AND $2 + $7
                     AND subject_kind = $3 AND COALESCE(reported_as, subject) = $4 AND kind = $5 AND text = $6
                     ORDER BY abs(at - $2), id",
                )
                .bind(cluster)
                .bind(at)
                .bind(subject_kind)
                .bind(subject)
                .bind(&kind)
                .bind(&*fact.text)
                .bind(SAME_WITHIN_MS)
                .fetch_all(&mut tx)
                .await?;
            if let Some((known,)) = same.into_iter().find(|(id,)| !told.0.contains(id)) {
                told.add(known);
                continue;
            }
            let data = EventData {
                sentence: fact.text.sentence().cloned(),
                because: fact.reason.clone(),
                detail: fact.detail.clone(),
                ..EventData::default()
            };
            let (id,): (i64,) = self
                .query_as(
                    "INSERT INTO events (cluster_id, at, subject_kind, subject, severity, kind, text, reason, data)
                     VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9) RETURNING id",
                )
                .bind(cluster)
                .bind(at)
                .bind(subject_kind)
                .bind(subject)
                .bind(severity_word(fact.severity))
                .bind(kind)
                .bind(&*fact.text)
                .bind(fact.reason.as_ref().map(Reason::text))
                .bind(to_json("event", &data)?)
                .fetch_one(&mut tx)
                .await?;
            told.add(id);
            stored += 1;
        }
        tx.commit().await?;
        Ok(stored)
    }

    /// Events of these kinds up to a time, newest first, among the last `SEARCHED_MAX`.
    pub async fn events_until(
        &self,
        cluster: ClusterId,
        kinds: &[&str],
        until: i64,
        most: usize,
    ) -> Result<Vec<Event>> {
        let mut condition = Condition::new(cluster, &EventFilter::default());
        let place = condition.place(Value::Number(until));
        condition.and(&format!("at <= {place}"));
        let mut condition = self.nearest(condition, SEARCHED_MAX).await?.0;
        condition.add_kinds(kinds);
        self.select(condition, i64::try_from(most).unwrap_or(i64::MAX)).await
    }

    /// The highest event ID of a cluster; 0 without events.
    pub async fn last_event(&self, cluster: ClusterId) -> Result<i64> {
        let newest: Option<(i64,)> = self
            .query_as("SELECT id FROM events WHERE cluster_id = $1 ORDER BY id DESC LIMIT 1")
            .bind(cluster)
            .fetch_optional(&self.pool)
            .await?;
        Ok(newest.map_or(0, |(id,)| id))
    }

    /// All matching events, newest first. Slow if few of many events match; see `search_events`.
    pub async fn events(&self, cluster: ClusterId, filter: &EventFilter, limit: i64) -> Result<Vec<Event>> {
        batches::read(limit, |last: Option<&Event>, count| {
            let before = last.map(|event| event.id).or(filter.before);
            let mut condition = Condition::new(cluster, &EventFilter { before, ..filter.clone() });
            condition.add_kinds(&filter.kinds);
            condition.add_words(&filter.words);
            self.select(condition, count)
        })
        .await
    }

    /// Like `events`, but fast enough for a page: searches at most `searched_max` events for words and kinds.
    pub async fn search_events(&self, cluster: ClusterId, filter: &EventFilter, limit: i64) -> Result<EventBatch> {
        let is_search = !filter.kinds.is_empty() || !filter.words.is_empty();
        let condition = Condition::new(cluster, filter);
        let (mut condition, last) =
            if is_search { self.nearest(condition, filter.searched_max()).await? } else { (condition, None) };
        condition.add_kinds(&filter.kinds);
        condition.add_words(&filter.words);
        let events = self.select(condition, limit).await?;
        let is_full = i64::try_from(events.len()).is_ok_and(|count| count >= limit);
        let searched_to = if is_full { events.last().map(|event| event.id) } else { last };
        Ok(EventBatch { events, searched_to })
    }

    /// Limits a condition to the newest `count` events that match so far. Also returns the last of them, if there are
    /// more.
    async fn nearest(&self, mut condition: Condition, count: i64) -> Result<(Condition, Option<i64>)> {
        let sql = format!(
            "SELECT at, id FROM events WHERE {} ORDER BY at DESC, id DESC LIMIT 1 OFFSET {}",
            condition.sql,
            count - 1
        );
        let query = condition.bind(self.query_as(sqlx::AssertSqlSafe(sql)));
        let last: Option<(i64, i64)> = query.fetch_optional(&self.pool).await?;
        if let Some((at, id)) = last {
            let places = (condition.place(Value::Number(at)), condition.place(Value::Number(id)));
            condition.and(&format!("(at, id) >= ({}, {})", places.0, places.1));
        }
        Ok((condition, last.map(|(_, id)| id)))
    }

    async fn select(&self, condition: Condition, limit: i64) -> Result<Vec<Event>> {
        let sql = format!(
            "SELECT id, at, subject_kind, subject, severity, kind, text, reason, data FROM events
             WHERE {} ORDER BY at DESC, id DESC LIMIT {limit}",
            condition.sql
        );
        Ok(condition.bind(self.query_as(sqlx::AssertSqlSafe(sql))).fetch_all(&self.pool).await?)
    }
}

/// An event about a service (`service:web`) or a node, for tests here and in `views`.
pub fn event(id: i64, at: i64, subject: &str, kind: &str, text: &str) -> Event {
    Event {
        id,
        at,
        subject_kind: if subject.contains(':') { "service" } else { "node" }.into(),
        subject: subject.into(),
        severity: "info".into(),
        kind: kind.into(),
        text: text.into(),
        reason: None,
        data: EventData::default(),
    }
}

#[cfg(test)]
mod tests {
    use model::ids::{ServiceName, Time};
    use model::sentence;
    use model::status::FactKind;

    use super::*;
    use crate::repo::batches::BATCH;
    use crate::repo::clusters::ClusterState;

    fn frozen(at: u64) -> Fact {
        Fact {
            at: Time(at),
            subject: Subject::Service(ServiceName::parse("web")),
            severity: FactSeverity::Info,
            kind: FactKind::ServiceStarted,
            text: format!("Übersicht {}", at / 3_600_000).into(),
            reason: None,
            detail: None,
        }
    }

    async fn stage() -> (tempfile::TempDir, Repo, ClusterId) {
        let folder = tempfile::tempdir().expect("folder");
        let repo = Repo::open(&folder.path().join("luci.db")).await.expect("database");
        let cluster = repo.add_cluster("alpha", ClusterState::Managed).await.expect("added").expect("new");
        (folder, repo, cluster)
    }

    #[tokio::test]
    async fn more_events_than_a_batch_are_complete_and_in_order() {
        let (_folder, repo, cluster) = stage().await;
        // Seven events share each time, so that batches end between equal times.
        let sql = "WITH RECURSIVE n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < $2)
                   INSERT INTO events (cluster_id, at, subject_kind, subject, severity, kind, text)
                   SELECT $1, n / 7, 'cluster', '', 'info', 'node-left', '' FROM n";
        let stored = 3 * BATCH;
        repo.query(sql).bind(cluster).bind(stored).execute(&repo.pool).await.expect("written");
        for limit in [1, BATCH, 2 * BATCH + 1, stored, stored + 1] {
            let events = repo.events(cluster, &EventFilter::default(), limit).await.expect("events");
            let newest_first = ((stored - limit).max(0) + 1..=stored).rev();
            assert!(events.iter().map(|event| event.id).eq(newest_first), "limit {limit}");
        }
    }

    #[tokio::test]
    async fn events_of_members_with_different_clocks_are_all_listed_once_page_by_page() {
        let (_folder, repo, cluster) = stage().await;
        let hour = 3_600_000;
        // Every other event comes from a member whose clock is an hour behind.
        let facts: Vec<Fact> = (0..30).map(|n| frozen(10 * hour + n * 60_000 - (n % 2) * hour)).collect();
        repo.store_facts(cluster, &facts, &mut ReceivedEvents::default()).await.expect("stored");
        let (mut seen, mut before) = (Vec::new(), None);
        loop {
            let filter = EventFilter { before, ..EventFilter::default() };
            let page = repo.events(cluster, &filter, 7).await.expect("read");
            let Some(last) = page.last() else { break };
            before = Some(last.id);
            seen.extend(page.into_iter().map(|event| event.at));
        }
        let mut sorted: Vec<i64> = facts.iter().map(|fact| i64::try_from(fact.at.0).expect("small")).collect();
        sorted.sort_by_key(|at| std::cmp::Reverse(*at));
        assert_eq!(seen, sorted);
    }

    #[tokio::test]
    async fn events_are_deduplicated_only_across_members() {
        let (_folder, repo, cluster) = stage().await;
        let (mut one, mut other) = (ReceivedEvents::default(), ReceivedEvents::default());
        assert_eq!(repo.store_facts(cluster, &[frozen(1_000)], &mut one).await.expect("stored"), 1);
        assert_eq!(repo.store_facts(cluster, &[frozen(3_000)], &mut one).await.expect("stored"), 1);
        assert_eq!(repo.store_facts(cluster, &[frozen(1_400), frozen(3_400)], &mut other).await.expect("stored"), 0);
        assert_eq!(repo.store_facts(cluster, &[frozen(4_000)], &mut other).await.expect("stored"), 1);
    }

    #[tokio::test]
    async fn event_search_is_bounded_and_continues_on_next_page() {
        let (_folder, repo, cluster) = stage().await;
        let count = SEARCHED_MAX * 2 + 10;
        let sql = "WITH RECURSIVE n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < $2)
                   INSERT INTO events (cluster_id, at, subject_kind, subject, severity, kind, text)
                   SELECT $1, n / 3, 'cluster', '', 'info', CASE WHEN n = 5 THEN 'fenced' ELSE 'node-left' END, 'x' FROM n";
        repo.query(sql).bind(cluster).bind(count).execute(&repo.pool).await.expect("written");
        let (mut pages, mut filter) = (0, EventFilter { kinds: vec!["fenced".into()], ..EventFilter::default() });
        let found = loop {
            let found = repo.search_events(cluster, &filter, 20).await.expect("searched");
            pages += 1;
            if !found.events.is_empty() {
                break found;
            }
            filter.before = Some(found.searched_to.expect("there are more"));
        };
        assert_eq!((pages, found.events[0].id, found.searched_to), (3, 5, None));
        let all = EventFilter { before: None, ..filter };
        assert_eq!(repo.events(cluster, &all, 20).await.expect("read").len(), 1, "programs get everything at once");
    }

    #[tokio::test]
    async fn search_reads_fewer_events_at_once_if_they_are_scattered() {
        let (_folder, repo, cluster) = stage().await;
        let sql = "WITH RECURSIVE n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < 2500)
                   INSERT INTO events (cluster_id, at, subject_kind, subject, severity, kind, text)
                   SELECT $1, n, 'node', 'node1', 'error', 'node-lost', CASE WHEN n = 5 THEN 'rare' ELSE 'x' END FROM n";
        repo.query(sql).bind(cluster).execute(&repo.pool).await.expect("written");
        let words = EventFilter { words: vec!["rare".into()], ..EventFilter::default() };
        let of_node = EventFilter { subject: Some(("node", "node1".into())), ..words.clone() };
        let problems = EventFilter { problems_only: true, ..words.clone() };
        for (mut filter, ends) in [(words, vec![]), (of_node, vec![1501, 501]), (problems, vec![1501, 501])] {
            for end in ends {
                let found = repo.search_events(cluster, &filter, 20).await.expect("searched");
                assert_eq!((found.events.len(), found.searched_to), (0, Some(end)), "{filter:?}");
                filter.before = found.searched_to;
            }
            let found = repo.search_events(cluster, &filter, 20).await.expect("searched");
            assert_eq!((found.events[0].id, found.searched_to), (5, None), "{filter:?}");
        }
    }

    #[tokio::test]
    async fn texts_are_stored_as_data_and_old_events_have_none() {
        let (_folder, repo, cluster) = stage().await;
        let text = sentence!("Service {service} is now running on {node}", service = "web", node = "node1");
        let fact = Fact { text: text.clone().into(), reason: Some(Reason::Autostart), ..frozen(1) };
        repo.store_facts(cluster, &[fact], &mut ReceivedEvents::default()).await.expect("stored");
        let old = "INSERT INTO events (cluster_id, at, subject_kind, subject, severity, kind, text)
                   VALUES ($1, 2, 'cluster', '', 'info', 'node-left', 'node1 left')";
        repo.query(old).bind(cluster).execute(&repo.pool).await.expect("an event of the first release");
        let events = repo.events(cluster, &EventFilter::default(), 9).await.expect("read");
        assert_eq!(events[0].said(), Text::from("node1 left"));
        assert_eq!(events[1].said(), Text::from(text));
        assert_eq!(events[1].because(), Some(Reason::Autostart.sentence().into()));
    }

    #[tokio::test]
    async fn event_search_ignores_case_in_any_script() {
        let (_folder, repo, cluster) = stage().await;
        let fact = Fact { text: "ÜBERSICHT of the Данные in Ω's 集群 ΣΟΦΌΣ".into(), ..frozen(1) };
        repo.store_facts(cluster, &[fact], &mut ReceivedEvents::default()).await.expect("stored");
        for (word, found) in
            [("Übersicht", 1), ("übersicht", 1), ("ДАННЫЕ", 1), ("ω's", 1), ("σοφός", 1), ("集群", 1), ("ubersicht", 0)]
        {
            let filter = EventFilter { words: vec![word.to_owned()], ..EventFilter::default() };
            assert_eq!(repo.events(cluster, &filter, 9).await.expect("read").len(), found, "{word}");
        }
    }
}

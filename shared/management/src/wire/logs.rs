//! The log of a node or a service: which entries of the journal belong to it, and how the logs of several nodes merge.
//! `commands::cluster::logs` runs `journalctl`; luci and `clustat --bundle` merge.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use model::agents::servers::unit_of;
use model::conf::services::start_order::start_order;
use model::conf::types::{Conf, Service};
use model::ids::{NodeName, ServiceName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::formats::masking::Mask;
use crate::formats::passwords::Passwords;
use crate::formats::period::{Period, SECOND_US};
use crate::formats::quotes::{FOLLOWING_MAX, Quotes};

/// Maximum lines of one node.
pub const LINES_MAX: usize = 50_000;
/// Maximum size of the messages of one node.
pub const BYTES_MAX: usize = 4 * 1024 * 1024;
/// Longer messages are truncated.
const TEXT_MAX_BYTES: usize = 4096;
/// Whether a line quotes settings depends on the lines before it, so a record waits for this many older ones.
const CONTEXT_RECORDS: usize = 2 * FOLLOWING_MAX;
/// The lines of one message arrive within this time.
const CONTEXT_US: u64 = 2 * SECOND_US;
const PENDING_MAX: usize = 4 * CONTEXT_RECORDS;

/// Agents run in the unit of rgmanager.
const CLUSTER_UNITS: [&str; 4] = ["rgmanager.service", "corosync.service", "corosync-qdevice.service", "dlm.service"];
const RICCI_UNIT: &str = "ricci.service";
/// rgmanager's cgroup for services, with one child for each.
const SERVICE_CGROUPS: &str = "/cluster-services/";

/// Which lines to read.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct LogQuery {
    /// `None`: the cluster software, all services, and errors of the kernel.
    pub service: Option<ServiceName>,
    pub period: Period,
    /// Only lines with all these words, ignoring case.
    pub words: String,
    /// Only warnings and errors.
    pub problems: bool,
    /// The newest so many lines.
    pub lines: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LogLevel {
    Error,
    Warning,
    Info,
}

impl LogLevel {
    /// What precedes the message in a log file.
    pub fn prefix(self) -> &'static str {
        match self {
            Self::Error => "error: ",
            Self::Warning => "warning: ",
            Self::Info => "",
        }
    }
}

/// One message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LogEntry {
    /// By the clock of its node, in microseconds since 1970.
    pub at_us: u64,
    pub program: String,
    pub level: LogLevel,
    pub text: String,
}

/// The lines of one node, with secrets masked.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeLog {
    /// Newest first.
    pub entries: Vec<LogEntry>,
    /// Reading stopped at a limit: there may be more lines at or before this time.
    pub older_us: Option<u64>,
}

/// A message with its origin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JournalRecord {
    pub entry: LogEntry,
    /// The unit that wrote the message, or that systemd wrote about.
    pub unit: String,
    pub cgroup: String,
}

impl JournalRecord {
    /// Reads a line of `journalctl --output=json`.
    pub fn parse(line: &[u8]) -> Option<Self> {
        let fields: Value = serde_json::from_slice(line).ok()?;
        let field = |name: &str| text_of(fields.get(name)?);
        let level = match field("PRIORITY").as_deref() {
            Some("0" | "1" | "2" | "3") => LogLevel::Error,
            Some("4") => LogLevel::Warning,
            _ => LogLevel::Info,
        };
        let entry = LogEntry {
            at_us: field("__REALTIME_TIMESTAMP")?.parse().ok()?,
            program: field("SYSLOG_IDENTIFIER").or_else(|| field("_COMM")).unwrap_or_default(),
            level,
            text: field("MESSAGE")?,
        };
        let about = field("UNIT").filter(|_| field("_PID").as_deref() == Some("1"));
        let unit = about.or_else(|| field("_SYSTEMD_UNIT")).unwrap_or_default();
        Some(Self { entry, unit, cgroup: field("_SYSTEMD_CGROUP").unwrap_or_default() })
    }
}

/// A field is a string, an array of bytes if it is not printable, or an array of these if it occurs more than once.
fn text_of(field: &Value) -> Option<String> {
    match field {
        Value::String(text) => Some(text.clone()),
        Value::Array(items) if items.first().is_some_and(Value::is_number) => {
            let bytes: Vec<u8> = items.iter().filter_map(|item| u8::try_from(item.as_u64()?).ok()).collect();
            Some(String::from_utf8_lossy(&bytes).into_owned())
        }
        Value::Array(items) => text_of(items.first()?),
        _ => None,
    }
}

/// Collects the lines of a query from records that arrive newest first.
#[derive(Debug)]
pub struct Selection {
    query: LogQuery,
    words: Vec<String>,
    /// Of the services.
    pub units: BTreeSet<String>,
    /// In their settings.
    pub passwords: Passwords,
    /// The name of the service's cgroup, which a rename does not change.
    cgroup: String,
    /// Whether errors of the kernel are included.
    kernel: bool,
    mask: Mask,
    /// Newest first.
    pending: Vec<JournalRecord>,
    log: NodeLog,
    bytes: usize,
}

impl Selection {
    pub fn new(query: &LogQuery, conf: Option<&Conf>, mask: Mask) -> Self {
        let services = conf.iter().flat_map(|conf| &conf.services);
        let services = services.filter(|service| query.service.as_ref().is_none_or(|name| *name == service.name));
        let units = services.flat_map(start_order).filter_map(unit_of);
        let configured = |name| conf?.service(name).map(Service::instance);
        let instance = query.service.as_ref().map(|name| configured(name).unwrap_or(name).as_str());
        Self {
            cgroup: instance.unwrap_or_default().replace('%', "%25").replace('/', "%2f"),
            words: query.words.split_whitespace().map(str::to_lowercase).collect(),
            units: units.collect(),
            passwords: Passwords::default(),
            query: LogQuery { lines: query.lines.clamp(1, LINES_MAX), ..query.clone() },
            kernel: query.service.is_none(),
            mask,
            pending: Vec::new(),
            log: NodeLog::default(),
            bytes: 0,
        }
    }

    /// Only the cluster software.
    pub fn of_daemons(query: &LogQuery, mask: Mask) -> Self {
        Self { kernel: false, ..Self::new(query, None, mask) }
    }

    /// The arguments of `journalctl`. Matches of one field are alternatives, and so are the groups between `+`.
    pub fn arguments(&self) -> Vec<String> {
        let fields = "--output-fields=MESSAGE,PRIORITY,SYSLOG_IDENTIFIER,UNIT,_COMM,_PID,_SYSTEMD_UNIT,_SYSTEMD_CGROUP";
        let mut words =
            ["--quiet", "--no-pager", "--reverse", "--all", "--output=json", fields].map(String::from).to_vec();
        let time = |at_us: u64| format!("@{}.{:06}", at_us / SECOND_US, at_us % SECOND_US);
        words.push(format!("--since={}", time(self.query.period.since_us.saturating_sub(CONTEXT_US))));
        words.extend(self.query.period.until_us.map(|until_us| format!("--until={}", time(until_us))));
        let of_node = self.query.service.is_none();
        let units = self.units.iter().map(String::as_str).chain(CLUSTER_UNITS).chain(of_node.then_some(RICCI_UNIT));
        words.extend(units.clone().map(|unit| format!("_SYSTEMD_UNIT={unit}")));
        words.extend(["+", "_PID=1"].map(String::from));
        words.extend(units.map(|unit| format!("UNIT={unit}")));
        if self.kernel {
            words.extend(["+", "_TRANSPORT=kernel"].map(String::from));
            words.extend((0..=3).map(|priority| format!("PRIORITY={priority}")));
        }
        words
    }

    /// Returns false when the log is full.
    pub fn take(&mut self, record: JournalRecord) -> bool {
        self.pending.push(record);
        self.pending.len() < PENDING_MAX || self.release(PENDING_MAX - CONTEXT_RECORDS)
    }

    /// Selects from the newest `count` pending records, without what services quote from their settings. rgmanager has
    /// removed that from its own lines.
    fn release(&mut self, count: usize) -> bool {
        let mut programs: BTreeMap<(String, String), Quotes> = BTreeMap::new();
        for (at, record) in self.pending.iter_mut().enumerate().rev() {
            if self.units.contains(&record.unit) || record.cgroup.contains(SERVICE_CGROUPS) {
                let quotes = programs.entry((record.unit.clone(), record.entry.program.clone())).or_default();
                let text = quotes.hide(&printable(&record.entry.text));
                if at < count {
                    record.entry.text = self.passwords.hide(&text);
                }
            }
        }
        let released: Vec<JournalRecord> = self.pending.drain(..count).collect();
        self.log.older_us.is_none() && released.into_iter().all(|record| self.select(record))
    }

    fn select(&mut self, record: JournalRecord) -> bool {
        let at_us = record.entry.at_us;
        let is_routine = self.query.problems && record.entry.level == LogLevel::Info;
        if is_routine || !self.query.period.contains(at_us) || !self.concerns(&record) {
            return true;
        }
        // The search sees only masked text, so that it cannot be used to guess a secret.
        let program = self.clean(&record.entry.program);
        let text = self.clean(&record.entry.text);
        let searched = format!("{program} {text}").to_lowercase();
        if !self.words.iter().all(|word| searched.contains(word.as_str())) {
            return true;
        }
        self.bytes += program.len() + text.len();
        if self.log.entries.len() >= self.query.lines || self.bytes > BYTES_MAX {
            self.log.older_us = Some(at_us);
            return false;
        }
        self.log.entries.push(LogEntry { program, text, ..record.entry });
        true
    }

    pub fn finish(mut self) -> NodeLog {
        self.release(self.pending.len());
        self.log
    }

    /// The lines so far, if the time is up before the period is read. `None` if no record has arrived.
    pub fn interrupt(mut self) -> Option<NodeLog> {
        let complete_us = self.pending.last()?.entry.at_us.saturating_add(CONTEXT_US);
        self.release(self.pending.iter().take_while(|record| record.entry.at_us > complete_us).count());
        Some(NodeLog { older_us: self.log.older_us.or(Some(self.pending.first()?.entry.at_us)), ..self.log })
    }

    /// Lines about membership, quorum and fencing concern every service.
    fn concerns(&self, record: &JournalRecord) -> bool {
        let Some(service) = &self.query.service else { return true };
        if let Some((_, below)) = record.cgroup.split_once(SERVICE_CGROUPS) {
            return below.split('/').next() == Some(self.cgroup.as_str());
        }
        let text = &record.entry.text;
        self.units.contains(&record.unit)
            || (CLUSTER_UNITS.contains(&record.unit.as_str()) && (names(text, service) || !names_any_service(text)))
    }

    /// Masks before it truncates, because half a secret cannot be recognised.
    fn clean(&self, text: &str) -> String {
        let mut text = self.mask.hide(printable(text).trim_end());
        if text.len() > TEXT_MAX_BYTES {
            text.truncate(text.floor_char_boundary(TEXT_MAX_BYTES));
            text.push('…');
        }
        text
    }
}

fn is_in_name(letter: char) -> bool {
    letter.is_alphanumeric() || matches!(letter, '_' | '-')
}

/// `service:web` is not in `service:web2` or `service:web.old`.
fn names(text: &str, service: &ServiceName) -> bool {
    let rests = text.match_indices(service.as_str()).map(|(at, name)| &text[at + name.len()..]);
    rests.map(|rest| rest.strip_prefix('.').unwrap_or(rest)).any(|rest| !rest.starts_with(is_in_name))
}

fn names_any_service(text: &str) -> bool {
    let mut found = ["service:", "vm:"].into_iter().flat_map(|kind| text.match_indices(kind));
    found.any(|(at, kind)| !text[..at].ends_with(is_in_name) && text[at + kind.len()..].starts_with(is_in_name))
}

/// Without the colours and control characters of terminals.
fn printable(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let first = parts.next();
    let rests = parts.map(|part| part.split_once(|letter| ('@'..='~').contains(&letter)).map_or("", |(_, rest)| rest));
    let letters = first.into_iter().chain(rests).flat_map(str::chars);
    letters.filter(|letter| !letter.is_control() || matches!(letter, '\n' | '\t')).collect()
}

/// A message and its node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct MergedEntry {
    pub node: NodeName,
    #[serde(flatten)]
    pub entry: LogEntry,
}

/// The newest `lines` of all nodes, newest first, and the time at which older ones continue. The result ends where the
/// first node reached its limit, so that it has no gap.
pub fn merge(logs: Vec<(NodeName, NodeLog)>, lines: usize) -> (Vec<MergedEntry>, Option<u64>) {
    let limits = logs.iter().filter_map(|(_, log)| log.older_us).max();
    let of_node = |(node, log): (NodeName, NodeLog)| {
        log.entries.into_iter().map(move |entry| MergedEntry { node: node.clone(), entry })
    };
    let mut merged: Vec<MergedEntry> = logs.into_iter().flat_map(of_node).collect();
    merged.sort_by_key(|merged| Reverse(merged.entry.at_us));
    let older_us = limits.max(merged.get(lines).map(|omitted| omitted.entry.at_us));
    merged.retain(|merged| older_us.is_none_or(|older_us| merged.entry.at_us > older_us));
    (merged, older_us)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONF: &str = r#"<cluster name="a" config_version="1"><rm>
        <service name="web"><systemd unit="nginx"/></service><service name="web2"><systemd unit="redis"/></service>
        </rm></cluster>"#;

    fn record(at_us: u64, unit: &str, text: &str) -> JournalRecord {
        let entry = LogEntry { at_us, program: "p".into(), level: LogLevel::Info, text: text.into() };
        JournalRecord { entry, unit: unit.into(), cgroup: String::new() }
    }

    fn selection(query: &LogQuery) -> Selection {
        Selection::new(query, model::conf::load_view(CONF).as_ref(), Mask::of(["hunter2"]))
    }

    fn read(query: &LogQuery, records: Vec<JournalRecord>) -> NodeLog {
        let mut selection = selection(query);
        let _complete = records.into_iter().all(|record| selection.take(record));
        selection.finish()
    }

    fn times(log: &NodeLog) -> Vec<u64> {
        log.entries.iter().map(|entry| entry.at_us).collect()
    }

    #[test]
    fn service_has_its_units_its_agents_and_what_concerns_all_services() {
        let query = LogQuery { service: Some("service:web".into()), lines: 20, ..LogQuery::default() };
        let arguments = selection(&query).arguments().join(" ");
        assert!(arguments.contains(" _SYSTEMD_UNIT=nginx.service") && !arguments.contains("redis"), "{arguments}");
        let agent = |at_us, service: &str| JournalRecord {
            cgroup: format!("/system.slice/rgmanager.service/cluster-services/{service}/ip:a"),
            ..record(at_us, "rgmanager.service", "x")
        };
        let records = vec![
            record(9, "nginx.service", "about service:web2"),
            record(8, "rgmanager.service", "Service service:web2 is now running"),
            record(7, "rgmanager.service", "service:web: start of ip:a failed"),
            record(6, "rgmanager.service", "fence node2 success"),
            record(5, "corosync.service", "corosync.service: Main process exited"),
            record(4, "redis.service", "ready"),
            agent(3, "service:web"),
            agent(2, "service:web2"),
        ];
        assert_eq!(times(&read(&query, records)), [9, 7, 6, 5, 3]);
    }

    #[test]
    fn secret_is_masked_before_the_search_and_before_truncation() {
        let long = format!("{}hunter2", "x".repeat(TEXT_MAX_BYTES - 3));
        let records = || vec![record(2, "", "got \x1b[1mhunt\x1b[0mer2\r"), record(1, "", &long)];
        let log = read(&LogQuery { lines: 9, ..LogQuery::default() }, records());
        assert_eq!(log.entries[0].text, "got (secret)");
        assert!(log.entries[1].text.ends_with("x(se…"));
        let found =
            |words: &str| times(&read(&LogQuery { lines: 9, words: words.into(), ..LogQuery::default() }, records()));
        assert_eq!((found("hunt"), found(" GOT secret")), (vec![], vec![2]));
    }

    #[test]
    fn pages_of_merged_logs_have_every_line_once() {
        let journals = [("busy", vec![20, 19, 18, 17, 16, 3]), ("quiet", vec![18, 5, 1])];
        let (mut until_us, mut seen) = (None, Vec::new());
        loop {
            let query = LogQuery { lines: 3, period: Period { since_us: 2, until_us }, ..LogQuery::default() };
            let log = |times: &[u64]| read(&query, times.iter().map(|at_us| record(*at_us, "", "x")).collect());
            let (page, older_us) =
                merge(journals.iter().map(|(node, times)| ((*node).into(), log(times))).collect(), 3);
            assert!(page.len() <= 3);
            seen.extend(page.iter().map(|merged| merged.entry.at_us));
            until_us = older_us;
            if until_us.is_none() {
                break;
            }
        }
        assert_eq!(seen, [20, 19, 18, 18, 17, 16, 5, 3]);
    }

    #[test]
    fn fields_of_the_journal_may_be_bytes_or_repeated() {
        let line = br#"{"__REALTIME_TIMESTAMP":"17","PRIORITY":"4","SYSLOG_IDENTIFIER":["a","b"],"MESSAGE":[104,255],
            "_PID":"1","UNIT":"nginx.service","_SYSTEMD_UNIT":"init.scope"}"#;
        let entry = LogEntry { at_us: 17, program: "a".into(), level: LogLevel::Warning, text: "h\u{fffd}".into() };
        assert_eq!(
            JournalRecord::parse(line),
            Some(JournalRecord { entry, unit: "nginx.service".into(), cgroup: String::new() })
        );
    }

    #[test]
    fn quoted_setting_is_hidden_wherever_a_page_or_a_batch_ends() {
        for newer in [0, PENDING_MAX - CONTEXT_RECORDS - 1, PENDING_MAX - 1] {
            let mut records = vec![record(9, "redis.service", "ready"); newer];
            records.push(record(8, "nginx.service", "Illegal option Zq7"));
            records.push(record(7, "redis.service", "ready"));
            records.push(record(6, "nginx.service", "AH00526: Syntax error on line 1 of /etc/a.conf:"));
            records.extend(vec![record(5, "redis.service", "ready"); PENDING_MAX]);
            let period = Period { since_us: 8, until_us: None };
            let log = read(&LogQuery { lines: newer + 1, period, ..LogQuery::default() }, records);
            assert_eq!(log.entries[newer].text, "Illegal option (hidden)");
        }
    }
}

//! The last lines of our daemons' logs: from the journal where systemd runs, else from the files of the daemons that
//! ricci started, with ricci's own lines from memory. Limits apply regardless of log size.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use commands::cluster::logs;
use machine::atomic_files;
use management::formats::masking::Mask;
use management::wire::api::LogLine;
use management::wire::logs::{JournalRecord, LogEntry, LogLevel, LogQuery, NodeLog, Selection};
use time::format_description::well_known::Rfc3339;
use time::{Date, Month, OffsetDateTime, PrimitiveDateTime, Time};
use tracing_subscriber::fmt::MakeWriter;

use super::Host;
use crate::clock::now_ms;
use crate::http::problem::ApiError;

/// Maximum lines per response.
pub(crate) const LINES_MAX: usize = 2000;
/// How far back a file is read.
const TAIL_BYTES: u64 = 512 * 1024;
/// ricci's own lines kept in memory.
const OWN_LINES_MAX: usize = 500;
const JOURNAL_WAIT: Duration = Duration::from_secs(5);

/// ricci's own recent lines; a writer for the tracing subscriber.
#[derive(Debug, Clone, Default)]
pub struct OwnLines(Arc<Mutex<VecDeque<LogLine>>>);

impl Write for OwnLines {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(bytes).trim_end().to_owned();
        let mut lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if lines.len() >= OWN_LINES_MAX {
            lines.pop_front();
        }
        lines.push_back(LogLine { at_ms: now_ms(), program: "ricci".into(), text });
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'a> MakeWriter<'a> for OwnLines {
    type Writer = Self;

    fn make_writer(&'a self) -> Self {
        self.clone()
    }
}

/// The log sources.
#[derive(Debug)]
pub(crate) struct Log {
    own: OwnLines,
    /// `None`: in the journal.
    files: Option<Vec<(&'static str, PathBuf)>>,
}

impl Log {
    pub(crate) fn new(host: &Host, own: OwnLines) -> Self {
        Self { own, files: host.log_files() }
    }

    /// The last `count` lines of all programs, oldest first.
    pub(crate) async fn lines(&self, count: usize) -> Result<Vec<LogLine>, ApiError> {
        let count = count.min(LINES_MAX);
        let Some(of_daemons) = self.files.clone() else { return journal(count).await };
        let mut lines: Vec<LogLine> = atomic_files::off_loop(move || {
            of_daemons.iter().flat_map(|(program, path)| parse_file(program, &last_lines(path, count))).collect()
        })
        .await;
        lines.extend(self.own.0.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned());
        lines.sort_by_key(|line| line.at_ms);
        Ok(lines.split_off(lines.len().saturating_sub(count)))
    }

    /// The selected lines. Log files have only those of the daemons.
    pub(crate) async fn select(&self, mut selection: Selection) -> Result<NodeLog, ApiError> {
        if self.files.is_none() {
            return read_journal(selection).await;
        }
        let _complete = self.lines(LINES_MAX).await?.into_iter().rev().all(|line| selection.take(record_of(line)));
        Ok(selection.finish())
    }

    /// The last few lines of one program on one line, for an error text.
    pub(crate) async fn last_words(&self, program: &str) -> String {
        let lines = self.lines(LINES_MAX).await.unwrap_or_default();
        let mut words: Vec<String> =
            lines.into_iter().rev().filter(|line| line.program == program).take(5).map(|line| line.text).collect();
        words.reverse();
        words.join(" | ")
    }
}

async fn read_journal(selection: Selection) -> Result<NodeLog, ApiError> {
    logs::read(selection, JOURNAL_WAIT).await.map_err(|error| ApiError::internal(&error))
}

async fn journal(count: usize) -> Result<Vec<LogLine>, ApiError> {
    let query = LogQuery { lines: count, ..LogQuery::default() };
    let log = read_journal(Selection::of_daemons(&query, Mask::default())).await?;
    Ok(log.entries.into_iter().take(count).rev().map(line_of).collect())
}

/// In the format of the log files.
fn line_of(LogEntry { at_us, program, level, text }: LogEntry) -> LogLine {
    LogLine { at_ms: at_us / 1000, program, text: format!("{}{text}", level.prefix()) }
}

fn record_of(LogLine { at_ms, program, text }: LogLine) -> JournalRecord {
    let level = match text.split([' ', ':']).next().unwrap_or_default().to_ascii_lowercase().as_str() {
        "error" | "crit" => LogLevel::Error,
        "warning" | "warn" => LogLevel::Warning,
        _ => LogLevel::Info,
    };
    let text = text.strip_prefix(level.prefix()).unwrap_or(&text).to_owned();
    let unit = format!("{program}.service");
    JournalRecord {
        entry: LogEntry { at_us: at_ms.saturating_mul(1000), program, level, text },
        unit,
        cgroup: String::new(),
    }
}

fn parse_journal(line: &str) -> Option<LogLine> {
    JournalRecord::parse(line.as_bytes()).map(|record| line_of(record.entry))
}

/// The last `count` lines of a file; none if it cannot be read.
pub(crate) fn last_lines(path: &Path, count: usize) -> Vec<String> {
    let tail = || -> io::Result<Vec<u8>> {
        let mut file = File::open(path)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
        let mut bytes = Vec::new();
        file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    let bytes = tail().unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    lines.iter().skip(lines.len().saturating_sub(count)).map(|line| (*line).to_owned()).collect()
}

/// Reads a text as lines of the journal and of each log file. Only for tests with damaged text.
pub fn read_log(text: &str) {
    text.lines().for_each(|line| drop(parse_journal(line)));
    let lines: Vec<String> = text.lines().map(str::to_owned).collect();
    ["corosync", "rgmanager"].into_iter().for_each(|program| drop(parse_file(program, &lines)));
}

/// Lines without a timestamp belong to the previous line.
fn parse_file(program: &str, lines: &[String]) -> Vec<LogLine> {
    let today = OffsetDateTime::now_utc().date();
    let mut at_ms = 0;
    let stamped = lines.iter().map(|line| {
        let (stamp, text) = split_stamp(line, today).unwrap_or((at_ms, line));
        at_ms = stamp;
        // rgmanager prefixes each line with its name, for the system log.
        let text = text.trim().trim_start_matches(program).trim_start_matches(": ").trim();
        LogLine { at_ms, program: program.to_owned(), text: text.to_owned() }
    });
    stamped.collect()
}

/// rgmanager uses RFC 3339 timestamps. corosync uses `Nov 21 02:00:00.123`, in UTC because ricci starts it that way.
fn split_stamp(line: &str, today: Date) -> Option<(u64, &str)> {
    let millis = |at: OffsetDateTime| u64::try_from(at.unix_timestamp_nanos() / 1_000_000).ok();
    if let Some((stamp, text)) = line.trim_start().split_once(' ')
        && let Ok(at) = OffsetDateTime::parse(stamp, &Rfc3339)
    {
        return Some((millis(at)?, text));
    }
    let mut words = line.splitn(4, ' ').filter(|word| !word.is_empty());
    let month = words.next()?;
    let day = words.next()?;
    let clock = words.next()?;
    let month = match month {
        "Jan" => Month::January,
        "Feb" => Month::February,
        "Mar" => Month::March,
        "Apr" => Month::April,
        "May" => Month::May,
        "Jun" => Month::June,
        "Jul" => Month::July,
        "Aug" => Month::August,
        "Sep" => Month::September,
        "Oct" => Month::October,
        "Nov" => Month::November,
        "Dec" => Month::December,
        _ => return None,
    };
    let (seconds, fraction) = clock.split_once('.').unwrap_or((clock, "0"));
    let mut parts = seconds.split(':').map(str::parse::<u8>);
    let time =
        Time::from_hms_milli(parts.next()?.ok()?, parts.next()?.ok()?, parts.next()?.ok()?, fraction.parse().ok()?);
    // In January, a line of December is from the previous year.
    let year = today.year() - i32::from(u8::from(month) > u8::from(today.month()));
    let date = Date::from_calendar_date(year, month, day.parse().ok()?).ok()?;
    let text = words.next().unwrap_or_default();
    Some((millis(PrimitiveDateTime::new(date, time.ok()?).assume_utc())?, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_timestamp_formats_agree_across_the_new_year() {
        let today = Date::from_calendar_date(2027, Month::January, 1).unwrap();
        let corosync = split_stamp("Nov 21 02:00:00.250 notice  [TOTEM ] ready", today).unwrap();
        let ours = split_stamp("2026-11-21T02:00:00.250Z  INFO joined", today).unwrap();
        assert_eq!(corosync.0, ours.0);
        assert_eq!(corosync.1.trim(), "notice  [TOTEM ] ready");
        assert_eq!(split_stamp("no stamp at all", today), None);
    }

    #[test]
    fn a_warning_in_the_journal_reads_as_one_in_a_log_file() {
        let entry = r#"{"__REALTIME_TIMESTAMP":"1797617137309999","PRIORITY":"4","SYSLOG_IDENTIFIER":"rgmanager","MESSAGE":"x"}"#;
        let line = parse_journal(entry).unwrap();
        assert_eq!(
            (line.at_ms, line.program.as_str(), line.text.as_str()),
            (1_797_617_137_309, "rgmanager", "warning: x")
        );
    }

    #[test]
    fn the_tail_of_a_file_is_its_last_lines() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("x.log");
        std::fs::write(&path, "one\ntwo\n\nthree\n").unwrap();
        assert_eq!(last_lines(&path, 2), ["two", "three"]);
        assert!(last_lines(&folder.path().join("none"), 2).is_empty());
    }
}

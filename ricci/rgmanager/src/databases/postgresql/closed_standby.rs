//! A standby that has replayed its log but accepts no connections, and the processes of a server.
//!
//! PostgreSQL stays closed while a transaction with more than 64 subtransactions is open at the checkpoint from which
//! it starts. Only more log or a promotion ends that. The driver reads the position of such a server from its files,
//! and controls it by signals.

use std::path::Path;
use std::time::{Duration, Instant};

use engine::database::Position;
use node::databases::entries;
use rustix::process::{Pid, Signal};

use super::files::{Files, word};
use super::session::lsn;
use super::settings::ConfiguredRole;
use super::source::WRITE_WAIT;
use super::{Postgresql, history};
use crate::databases::DriverResult;
use crate::databases::server::{ServerObservation, State};

/// A replay that sleeps for this long has reached the end of the log.
const IDLE: Duration = Duration::from_secs(1);
/// A standby that lacks log may get it from its source within this time.
const INCONSISTENT_MAX: Duration = Duration::from_secs(60);
/// Each page of the log begins with a header, which is longer on the first page of a file (a segment).
const FIRST_PAGE_HEADER_BYTES: u64 = 40;
const PAGE_HEADER_BYTES: u64 = 24;
/// Records begin at multiples of this.
const RECORD_ALIGNMENT: u64 = 8;

/// A process of the server.
pub(super) struct Child {
    pid: u32,
    is_asleep: bool,
    /// Such as `walsender USER HOST streaming 0/3000148`.
    pub(super) title: String,
}

impl Child {
    fn read(process: &Path, parent: u32) -> Option<Self> {
        let pid = process.file_name()?.to_str()?.parse().ok()?;
        let stat = std::fs::read_to_string(process.join("stat")).ok()?;
        let mut fields = stat.rsplit_once(") ")?.1.split(' ');
        let is_asleep = fields.next()? == "S";
        if fields.next()?.parse() != Ok(parent) {
            return None;
        }
        // `postgres: CLUSTER_NAME: TITLE`
        let command = std::fs::read(process.join("cmdline")).ok()?;
        Some(Self { pid, is_asleep, title: String::from_utf8_lossy(&command).splitn(3, ": ").nth(2)?.to_owned() })
    }

    pub(super) fn is(&self, kind: &str) -> bool {
        self.title.split([' ', '\0']).next() == Some(kind)
    }

    pub(super) fn end(&self) {
        signal(self.pid, Signal::TERM);
    }
}

fn signal(pid: u32, signal: Signal) {
    if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) {
        // It may have ended.
        let _ = rustix::process::kill_process(pid, signal);
    }
}

/// The end of the record in a line of `pg_waldump`, which gives only its start and its length:
/// `rmgr: Heap len (rec/tot): 49/59, tx: 735, lsn: 0/01000060, prev 0/01000028, desc: INSERT off 1`.
/// The headers of the pages that it spans are not part of that length. A `SWITCH` fills the rest of its segment.
pub(super) fn record_end(line: &str, page_bytes: u64, segment_bytes: u64) -> Option<u64> {
    let field = |name: &str| line.split_once(name)?.1.split(',').next();
    let mut left = u64::from(field("(rec/tot):")?.split_once('/')?.1.trim().parse::<u32>().ok()?);
    let mut at = lsn(field(" lsn:")?)?;
    if line.starts_with("rmgr: XLOG") && field(" desc:")?.trim() == "SWITCH" {
        return at.checked_add(left)?.checked_next_multiple_of(segment_bytes);
    }
    if page_bytes <= FIRST_PAGE_HEADER_BYTES {
        return None;
    }
    loop {
        let room = page_bytes - at % page_bytes;
        if left <= room {
            return at.checked_add(left)?.checked_next_multiple_of(RECORD_ALIGNMENT);
        }
        left -= room;
        at = at.checked_add(room)?;
        at += if at.is_multiple_of(segment_bytes) { FIRST_PAGE_HEADER_BYTES } else { PAGE_HEADER_BYTES };
    }
}

impl Files {
    pub(super) fn children(&self) -> Vec<Child> {
        let Some(postmaster) = self.postmaster() else { return Vec::new() };
        entries(Path::new("/proc")).iter().filter_map(|process| Child::read(process, postmaster.pid)).collect()
    }

    pub(super) fn is_starting(&self) -> bool {
        self.postmaster().is_some_and(|postmaster| postmaster.status == "starting")
    }

    pub(super) fn reload(&self) {
        self.postmaster().into_iter().for_each(|postmaster| signal(postmaster.pid, Signal::HUP));
    }

    /// Begins a fast shutdown.
    pub(super) fn interrupt(&self) {
        self.postmaster().into_iter().for_each(|postmaster| signal(postmaster.pid, Signal::INT));
    }

    /// The latest history file from this timeline on, with its number. A standby replays towards it.
    pub(super) fn latest_history(&self, timeline: u64) -> Option<(u64, String)> {
        let read = |number| Some((number, self.read(&history::file(number))?));
        (timeline.max(2)..u64::from(u32::MAX)).map_while(read).last()
    }

    /// Where each later timeline begins. A line of a history file says where its timeline ends. There begins the
    /// timeline of the next line, or after the last line that of the file itself.
    fn timeline_starts_after(&self, timeline: u64) -> Vec<Position> {
        let (latest, text) = self.latest_history(timeline).unwrap_or_default();
        let forks = history::forks(&text);
        let successors = forks.iter().skip(1).map(|(number, _)| *number).chain([latest]);
        let starts = successors.zip(&forks).map(|(successor, (_, end))| Position { timeline: successor, offset: *end });
        starts.filter(|start| start.timeline > timeline).collect()
    }

    /// The end of the last complete record in the log files. `None`: the data is not consistent there.
    async fn log_end(&self) -> DriverResult<Option<Position>> {
        let control = self.control().await?;
        let program = self.program("pg_waldump");
        if !Path::new(&program).exists() {
            return Err(format!("the server accepts no connections, and {program} is missing; install it"));
        }
        let (checkpoint, (page, segment)) =
            control.checkpoint().zip(control.log_sizes()).ok_or("unexpected output of pg_controldata")?;
        let mut starts = vec![checkpoint];
        starts.extend(self.timeline_starts_after(checkpoint.timeline));
        // A history file can arrive before the first record of its timeline.
        for Position { timeline, offset } in starts.into_iter().rev() {
            // The program always ends with an error at the end of the log.
            let script = "\"$0\" -p \"$1\" -t \"$2\" -s \"$3\" 2> /dev/null | grep -a '^rmgr: ' | tail -n 1";
            let folder = word(&self.layout.data.join("pg_wal"));
            let number = timeline.to_string();
            let start = format!("{:X}/{:X}", offset >> 32, offset & 0xffff_ffff);
            let last =
                self.account.run(&["sh", "-c", script, &program, &folder, &number, &start], "", WRITE_WAIT).await?;
            if let Some(offset) = record_end(&last, page, segment) {
                let is_consistent = control.is_consistent_at(offset) && self.read("backup_label").is_none();
                return Ok(is_consistent.then_some(Position { timeline, offset }));
            }
        }
        Ok(None)
    }
}

impl Postgresql {
    /// The position of a standby that is known to be closed.
    pub(super) fn closed_at(&mut self, files: &Files) -> Option<Position> {
        self.closed = self.closed.filter(|_| files.is_starting());
        self.closed
    }

    /// Looks at a server that is starting. Fails if it waits for log that does not come.
    pub(super) async fn see_starting(&mut self, files: &Files) -> DriverResult<ServerObservation> {
        let source = match files.part() {
            ConfiguredRole::Frozen => None,
            ConfiguredRole::Follows(node) => Some(node),
            ConfiguredRole::Promoting | ConfiguredRole::Primary => {
                return Ok(ServerObservation::from(State::Promoting));
            }
        };
        let children = files.children();
        let is_idle = children.iter().any(|child| child.is("startup") && child.is_asleep);
        self.idle_since = is_idle.then(|| self.idle_since.unwrap_or_else(Instant::now));
        let idle = self.idle_since.map_or(Duration::ZERO, |since| since.elapsed());
        let has_finished_replay = self.closed.is_none() && idle >= IDLE;
        let may_have_advanced = self.closed.is_some() && self.catches_up && source.is_some();
        if has_finished_replay || may_have_advanced {
            self.closed = files.log_end().await?;
        }
        let Some(position) = self.closed else {
            if idle >= INCONSISTENT_MAX {
                return Err("PostgreSQL is missing WAL that it needs to start".into());
            }
            return Ok(ServerObservation::from(State::Starting));
        };
        let receives_from = source.filter(|_| children.iter().any(|child| child.is("walreceiver")));
        let why = "it accepts no connections until a transaction with many subtransactions has ended on the primary";
        Ok(ServerObservation {
            timeline: files.timeline(position.timeline),
            obstacle: Some(why.into()),
            ..ServerObservation::from(State::Standby { position, is_complete: true, receives_from })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_ends_after_the_page_headers_that_it_spans() {
        let end = |manager: &str, length: u64, start: &str, description: &str| {
            let line = format!(
                "rmgr: {manager:11} len (rec/tot):     49/{length:6}, tx:        735, lsn: {start}, prev 0/01000028, \
                desc: {description} \n"
            );
            record_end(&line, 0x2000, 0x100_0000)
        };
        assert_eq!(end("Heap", 59, "0/01000060", "INSERT off 1"), Some(0x100_00a0));
        assert_eq!(end("Heap", 0x40, "0/01001FC0", "INSERT off 1"), Some(0x100_2000));
        assert_eq!(end("Heap", 0x48, "0/01001FC0", "INSERT off 1"), Some(0x100_2020));
        assert_eq!(end("Heap", 0x48, "0/01FFFFC0", "INSERT off 1"), Some(0x200_0030));
        assert_eq!(end("XLOG", 24, "0/01000060", "SWITCH"), Some(0x200_0000));
        assert_eq!(record_end("", 0x2000, 0x100_0000), None);
    }
}

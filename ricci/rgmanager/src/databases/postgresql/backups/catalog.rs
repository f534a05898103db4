//! What a repository can restore, from the lists that pgBackRest prints. Pure.
//!
//! pgBackRest knows only the first and the last file of its archive. This follows the timelines file by file. After a
//! restore, the archive has several histories; each time belongs to the one that the database had at that time.

use std::collections::{BTreeMap, BTreeSet};

use management::setup::databases::backups::Writer;
use model::ids::Time;
use model::status::{RestorablePeriod, StoredBackup};
use serde::Deserialize;

use super::records::{self, RestoreTestRecord};
use crate::databases::DriverResult;
use crate::databases::postgresql::history;
use crate::databases::postgresql::session::lsn;

/// The default first.
const SEGMENT_MB: [u64; 11] = [16, 1, 2, 4, 8, 32, 64, 128, 256, 512, 1024];

/// An element of `pgbackrest info --output=json`.
#[derive(Deserialize)]
struct Stanza {
    db: Vec<System>,
    backup: Vec<Set>,
    repo: Vec<Repo>,
}

#[derive(Deserialize)]
struct System {
    id: u64,
    #[serde(rename = "system-id")]
    identifier: u64,
    version: String,
}

#[derive(Deserialize)]
struct Repo {
    status: Status,
}

#[derive(Deserialize)]
struct Status {
    code: u32,
    message: String,
}

#[derive(Deserialize)]
struct Set {
    label: String,
    #[serde(rename = "type")]
    kind: String,
    database: Owner,
    archive: Span<String>,
    /// Missing in backups of versions before 2.38.
    lsn: Option<Span<String>>,
    timestamp: Span<u64>,
    info: Size,
    /// Pages had invalid checksums.
    error: Option<bool>,
}

#[derive(Deserialize)]
struct Span<T> {
    start: T,
    stop: T,
}

#[derive(Deserialize)]
struct Owner {
    id: u64,
}

#[derive(Deserialize)]
struct Size {
    size: u64,
}

/// A value of `pgbackrest repo-ls --output=json`.
#[derive(Deserialize)]
struct RepositoryEntry {
    time: Option<u64>,
}

/// A backup and its place in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LocatedBackup {
    pub(super) backup: StoredBackup,
    pub(super) timeline: u64,
    start: u64,
    pub(super) stop: u64,
}

/// What a repository has of one database.
#[derive(Debug, Clone, Default)]
pub(super) struct Archive {
    pub(super) system: String,
    pub(super) version: String,
    /// The folder of its log.
    pub(super) id: String,
    /// Oldest first.
    pub(super) backups: Vec<LocatedBackup>,
    pub(super) segment_bytes: u64,
    /// When each file of the log was archived, by its timeline and start.
    segments: BTreeMap<(u64, u64), Time>,
    /// Those with a history file.
    pub(super) timelines: BTreeSet<u64>,
    /// The history files that were read.
    pub(super) histories: BTreeMap<u64, String>,
    /// The names of our own files, with the time of their last change.
    pub(super) records: BTreeSet<(Time, String)>,
    /// The latest last.
    pub(super) writers: Vec<Writer>,
    pub(super) verdict: RestoreTestRecord,
    /// A timeline that the database is known to have had lately.
    pub(super) own: Option<u64>,
    /// A WAL file that its primary has archived.
    pub(super) archived: String,
    /// By the name of the file before a hole: the last commit up to there.
    pub(super) last_commits: BTreeMap<String, Time>,
}

/// A timeline with those that lead to it.
#[derive(Debug, Clone)]
pub(super) struct TimelinePath<'a> {
    archive: &'a Archive,
    pub(super) timeline: u64,
    forks: Vec<(u64, u64)>,
}

/// Only for tests with damaged text.
pub(super) fn read_output(text: &str) {
    let mut archive =
        Archive::read(text).ok().flatten().unwrap_or_else(|| Archive { segment_bytes: 1 << 24, ..Archive::default() });
    drop(archive.read_files(text));
    archive.histories.insert(archive.newest(), text.to_owned());
    drop(archive.files_before_holes());
    drop((archive.periods(), archive.head().has_hole(&[]), archive.line_for(Some(Time(1))).candidates(None)));
}

pub(super) fn history_number(name: &str) -> Option<u64> {
    u32::from_str_radix(name.strip_suffix(".history")?, 16).ok().map(u64::from)
}

/// An error of S3 goes on with the whole request and response, which differ each time.
fn gist(message: &str) -> String {
    let code = message.split_once("<Code>").and_then(|(_, rest)| rest.split_once('<')).map(|(code, _)| code);
    let words = message.split_whitespace().take_while(|word| *word != "***").take(60);
    words.chain(code).collect::<Vec<_>>().join(" ")
}

fn seconds(seconds: u64) -> Time {
    Time(seconds.saturating_mul(1000))
}

impl Set {
    /// With the size of a file of the log.
    fn placed(self) -> Option<(LocatedBackup, u64)> {
        let (start, stop) = self.lsn.and_then(|span| lsn(&span.start).zip(lsn(&span.stop)))?;
        let (timeline, bytes) = SEGMENT_MB.into_iter().map(|mb| mb << 20).find_map(|bytes| {
            let (timeline, at) = history::segment(&self.archive.start, bytes)?;
            (at == start - start % bytes).then_some((timeline, bytes))
        })?;
        let backup = StoredBackup {
            label: self.label,
            is_full: self.kind == "full",
            started: seconds(self.timestamp.start),
            // The fraction of the second is unknown.
            finished: seconds(self.timestamp.stop).plus_ms(1000),
            size_bytes: self.info.size,
            has_page_errors: self.error == Some(true),
        };
        Some((LocatedBackup { backup, timeline, start, stop }, bytes))
    }
}

impl Archive {
    /// Reads the output of `info`, which succeeds even if the repository cannot be read.
    pub(super) fn read(info: &str) -> DriverResult<Option<Self>> {
        let stanzas: Vec<Stanza> =
            serde_json::from_str(info).map_err(|error| format!("unexpected output of pgbackrest info: {error}"))?;
        let Some(stanza) = stanzas.into_iter().next() else { return Ok(None) };
        // 1 to 3: no stanza, no backup, no files of the stanza.
        if let Some(repo) = stanza.repo.iter().find(|repo| repo.status.code > 3) {
            return Err(gist(&repo.status.message));
        }
        let Some(system) = stanza.db.into_iter().max_by_key(|system| system.id) else { return Ok(None) };
        let own = stanza.backup.into_iter().filter(|set| set.database.id == system.id);
        let (backups, sizes): (Vec<LocatedBackup>, Vec<u64>) = own.filter_map(Set::placed).unzip();
        Ok(Some(Self {
            system: system.identifier.to_string(),
            id: format!("{}-{}", system.version, system.id),
            version: system.version,
            backups,
            segment_bytes: sizes.into_iter().find(|bytes| *bytes != SEGMENT_MB[0] << 20).unwrap_or(SEGMENT_MB[0] << 20),
            ..Self::default()
        }))
    }

    /// Reads the output of `repo-ls` for the folder `id`.
    pub(super) fn read_files(&mut self, list: &str) -> DriverResult<()> {
        let files: BTreeMap<String, RepositoryEntry> =
            serde_json::from_str(list).map_err(|error| format!("unexpected output of pgbackrest repo-ls: {error}"))?;
        for (path, listed) in files.iter().filter(|(path, _)| !path.contains(".pgbackrest.tmp")) {
            let name = path.rsplit('/').next().and_then(|name| name.split('-').next()).unwrap_or_default();
            self.records.extend(
                path.starts_with(records::PREFIX).then(|| (seconds(listed.time.unwrap_or_default()), path.clone())),
            );
            self.add(name, seconds(listed.time.unwrap_or_default()));
        }
        Ok(())
    }

    /// Notes a file of pg_wal as archived.
    pub(super) fn add(&mut self, name: &str, at: Time) {
        self.timelines.extend(history_number(name));
        self.segments.extend(history::segment(name, self.segment_bytes).map(|segment| (segment, at)));
    }

    /// The highest timeline that the repository knows. The cluster never begins a lower one.
    pub(super) fn newest(&self) -> u64 {
        let known = self.timelines.iter().chain(self.histories.keys()).copied();
        known.chain(self.backups.iter().map(|backup| backup.timeline)).max().unwrap_or(1)
    }

    pub(super) fn knows(&self, timeline: u64) -> bool {
        self.timelines.contains(&timeline) || self.backups.iter().any(|backup| backup.timeline == timeline)
    }

    /// Whether the repository has another timeline with this number than that of this history file.
    pub(super) fn contradicts(&self, timeline: u64, text: &str) -> bool {
        let theirs = history::forks(self.history(timeline));
        !theirs.is_empty() && theirs != history::forks(text)
    }

    /// The last timeline to which only failovers lead from `own`. A restore or a promotion by hand leaves no mark.
    fn present(&self) -> u64 {
        let Some(own) = self.own else { return self.newest() };
        let continues = |text: &str| {
            let place = history::forks(text).iter().position(|(earlier, _)| *earlier == own);
            place.is_some_and(|place| history::marks(text).iter().skip(place).all(|mark| *mark != 0))
        };
        self.histories.iter().rfind(|(_, text)| continues(text)).map_or(own, |(timeline, _)| *timeline)
    }

    fn departures(&self) -> impl Iterator<Item = (u64, Time)> {
        self.histories.values().flat_map(|text| history::departures(text))
    }

    /// When the database last left a history.
    pub(super) fn last_departure(&self) -> Option<Time> {
        history::departures(self.history(self.present())).map(|(_, at)| at).max()
    }

    /// A history file that `periods` needs.
    pub(super) fn unread_history(&self) -> Option<u64> {
        let latest = self.timelines.range(self.own.unwrap_or_else(|| self.newest())..).copied();
        let mut needed = self.departures().map(|(timeline, _)| timeline).chain(latest);
        needed.find(|timeline| self.timelines.contains(timeline) && !self.histories.contains_key(timeline))
    }

    fn history(&self, timeline: u64) -> &str {
        self.histories.get(&timeline).map_or("", String::as_str)
    }

    fn line(&self, timeline: u64) -> TimelinePath<'_> {
        // After a restore to a time before a failover, PostgreSQL still lists that failover, and then an earlier fork.
        let mut forks = history::forks(self.history(timeline));
        let mut end = u64::MAX;
        for (_, fork) in forks.iter_mut().rev() {
            end = end.min(*fork);
            *fork = end;
        }
        TimelinePath { archive: self, timeline, forks }
    }

    /// The present history.
    pub(super) fn head(&self) -> TimelinePath<'_> {
        self.line(self.present())
    }

    fn line_at(&self, time: Time) -> TimelinePath<'_> {
        let mut timeline = self.present();
        loop {
            let later = history::departures(self.history(timeline)).filter(|(left, at)| *at > time && *left < timeline);
            match later.min_by_key(|(_, at)| *at) {
                Some((left, _)) => timeline = left,
                None => return self.line(timeline),
            }
        }
    }

    /// Whether a file in pg_wal of the primary on this timeline is complete, and is needed but missing. PostgreSQL
    /// archives a history file only once, so a new repository lacks even the present one.
    pub(super) fn lacks(&self, timeline: u64, name: &str) -> bool {
        let line = self.line(timeline);
        let first = line.backups().next();
        if let Some(number) = history_number(name) {
            let is_own = number == timeline || line.forks.iter().any(|(earlier, _)| *earlier == number);
            return is_own
                && number >= first.map_or(timeline, |it| it.timeline).max(2)
                && !self.timelines.contains(&number);
        }
        history::segment(name, self.segment_bytes).zip(first).is_some_and(|((number, at), first)| {
            let is_needed = number == line.timeline_of(at) && at.saturating_add(self.segment_bytes) > first.start;
            let is_complete = number < timeline || Some(at) <= line.last_archived();
            is_needed && is_complete && !self.segments.contains_key(&(number, at))
        })
    }

    /// The history from which a time is restored; `None` stands for the end of the archive.
    pub(super) fn line_for(&self, target: Option<Time>) -> TimelinePath<'_> {
        target.map_or_else(|| self.head(), |time| self.line_at(time))
    }

    /// The label of a differential backup begins with that of its full one.
    pub(super) fn is_damaged(&self, placed: &LocatedBackup) -> bool {
        self.verdict.damaged.iter().any(|label| placed.backup.label.starts_with(label))
    }

    /// The oldest full backup that restores of all times from `since` on need. A sound one stays until a later sound one
    /// can replace it. `None`: no backup is that old.
    pub(super) fn oldest_needed(&self, since: Time) -> Option<&StoredBackup> {
        let best = |line: TimelinePath<'_>, until: Time| {
            let fits =
                |it: &&LocatedBackup| it.backup.is_full && it.backup.finished <= until && line.end_after(it) >= it.stop;
            let found = line.backups().filter(fits).max_by_key(|it| !it.backup.has_page_errors)?;
            self.backups.iter().position(|it| it == found)
        };
        // After a restore, the present history may build on an older one.
        let then = best(self.line_at(since), since)?;
        let now = best(self.head(), Time(u64::MAX))?;
        Some(&self.backups[then.min(now)].backup)
    }

    pub(super) fn has_file(&self, name: &str) -> bool {
        history::segment(name, self.segment_bytes).is_some_and(|segment| self.segments.contains_key(&segment))
    }

    /// When WAL last arrived.
    pub(super) fn last_write(&self) -> Option<Time> {
        self.segments.values().copied().max()
    }

    /// Each history, with the beginning and the end of its time.
    fn eras(&self) -> Vec<(TimelinePath<'_>, Time, Time)> {
        let turns: BTreeSet<Time> = self.departures().map(|(_, at)| at).chain([Time(0), Time(u64::MAX)]).collect();
        turns.iter().zip(turns.iter().skip(1)).map(|(&begin, &end)| (self.line_at(begin), begin, end)).collect()
    }

    /// For each hole that ends a period: the file before it, and earlier ones at growing distances.
    pub(super) fn files_before_holes(&self) -> Vec<Vec<String>> {
        let mut holes = Vec::new();
        for (line, ..) in self.eras() {
            let mut reached = 0;
            for placed in line.backups() {
                if placed.start < reached {
                    continue;
                }
                reached = line.end_after(placed);
                let starts = (0..16).filter_map(|step| reached.checked_sub(self.segment_bytes << step));
                let files = starts.filter(|at| at + self.segment_bytes > placed.start).map(|at| line.file_at(at));
                let files: Vec<String> = files.collect();
                if line.continues_after(reached) && !holes.contains(&files) {
                    holes.push(files);
                }
            }
        }
        holes
    }

    /// A period ends at its entry in `last_commits`, or else when its last file was archived.
    pub(super) fn periods(&self) -> Vec<RestorablePeriod> {
        let mut periods: Vec<RestorablePeriod> = Vec::new();
        for (line, begin, end) in self.eras() {
            let mut reached = 0;
            for placed in line.backups().filter(|placed| placed.backup.finished < end) {
                let is_continuous = placed.start < reached;
                if !is_continuous {
                    reached = line.first_missing(placed.start, &[]);
                }
                let archived = line.archived_before(reached);
                let Some(archived) = archived.filter(|at| reached >= placed.stop && *at >= begin) else { continue };
                let committed = self.last_commits.get(&line.file_at(reached.saturating_sub(1))).copied();
                let from = placed.backup.finished.max(begin);
                if committed.is_some_and(|at| at < begin) {
                    continue;
                }
                let until = committed.unwrap_or(archived).min(end).max(from);
                match periods
                    .last_mut()
                    .filter(|period| from <= period.until || (is_continuous && archived <= period.until))
                {
                    Some(period) => period.until = period.until.max(until),
                    None => periods.push(RestorablePeriod { from, until }),
                }
            }
        }
        periods
    }
}

impl TimelinePath<'_> {
    /// The timeline of the file that begins at this offset. A file in which a timeline begins belongs to that one.
    pub(super) fn timeline_of(&self, offset: u64) -> u64 {
        let end = offset.saturating_add(self.archive.segment_bytes);
        self.forks.iter().find(|(_, fork)| *fork >= end).map_or(self.timeline, |(timeline, _)| *timeline)
    }

    /// The name of the WAL file with this offset.
    pub(super) fn file_at(&self, offset: u64) -> String {
        let bytes = self.archive.segment_bytes;
        format!(
            "{:08X}{:08X}{:08X}",
            self.timeline_of(offset - offset % bytes),
            offset >> 32,
            offset % (1 << 32) / bytes
        )
    }

    /// The start of the last file of this timeline that has reached the repository.
    fn last_archived(&self) -> Option<u64> {
        let Archive { segments, archived, segment_bytes, .. } = self.archive;
        let listed = segments.range(..=(self.timeline, u64::MAX)).next_back().map(|(segment, _)| *segment);
        let all = listed.into_iter().chain(history::segment(archived, *segment_bytes));
        all.filter(|(timeline, _)| *timeline == self.timeline).map(|(_, at)| at).max()
    }

    /// The backups from which a time can be restored, best first. They all reach as far as the first one.
    pub(super) fn candidates(&self, target: Option<Time>) -> Vec<LocatedBackup> {
        let fits =
            |it: &&LocatedBackup| target.is_none_or(|time| it.backup.finished <= time) && self.end_after(it) >= it.stop;
        let mut all: Vec<LocatedBackup> = self.all_backups().filter(fits).cloned().collect();
        all.reverse();
        // A damaged one may have been repaired.
        all.sort_by_key(|placed| self.archive.is_damaged(placed));
        let end = all.first().map(|best| self.end_after(best));
        all.retain(|placed| Some(self.end_after(placed)) >= end);
        all.sort_by_key(|placed| (self.archive.is_damaged(placed), placed.backup.has_page_errors));
        all
    }

    /// The sound ones that are a part of this history, oldest first.
    pub(super) fn backups(&self) -> impl Iterator<Item = &LocatedBackup> {
        self.all_backups().filter(|placed| !self.archive.is_damaged(placed))
    }

    fn all_backups(&self) -> impl Iterator<Item = &LocatedBackup> {
        self.archive.backups.iter().filter(|placed| {
            let is_before = |(timeline, fork): &(u64, u64)| *timeline == placed.timeline && placed.stop <= *fork;
            placed.timeline == self.timeline || self.forks.iter().any(is_before)
        })
    }

    /// The start of the first file from this offset on that is neither archived nor `coming`.
    fn first_missing(&self, offset: u64, coming: &[String]) -> u64 {
        let Archive { segments, segment_bytes, .. } = self.archive;
        let coming: BTreeSet<_> = coming.iter().filter_map(|name| history::segment(name, *segment_bytes)).collect();
        let damaged: BTreeSet<_> =
            self.archive.verdict.damaged.iter().filter_map(|name| history::segment(name, *segment_bytes)).collect();
        let is_there = |at: u64| {
            let segment = (self.timeline_of(at), at);
            (segments.contains_key(&segment) || coming.contains(&segment)) && !damaged.contains(&segment)
        };
        let mut at = offset - offset % segment_bytes;
        while let Some(next) = at.checked_add(*segment_bytes).filter(|_| is_there(at)) {
            at = next;
        }
        at
    }

    /// The end of the log that can be replayed on this backup.
    pub(super) fn end_after(&self, backup: &LocatedBackup) -> u64 {
        self.first_missing(backup.start, &[])
    }

    /// Whether log is missing after the last backup, and is not among the files that are `coming`.
    pub(super) fn has_hole(&self, coming: &[String]) -> bool {
        let Some(last) = self.backups().last() else { return false };
        let missing = self.first_missing(last.start, coming);
        missing < last.stop || self.continues_after(missing)
    }

    /// Whether the history goes on after the start of this missing file.
    fn continues_after(&self, missing: u64) -> bool {
        self.timeline_of(missing) != self.timeline || Some(missing) <= self.last_archived()
    }

    /// When the file that ends at this offset was archived.
    pub(super) fn archived_before(&self, end: u64) -> Option<Time> {
        let last = end.saturating_sub(self.archive.segment_bytes);
        self.archive.segments.get(&(self.timeline_of(last), last)).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As pgBackRest 2.45 prints it, with smaller times.
    fn set(segment: &str, second: u64) -> String {
        let number = segment[22..].trim_start_matches('0');
        format!(
            r#"{{"archive":{{"start":"{segment}","stop":"{segment}"}},"database":{{"id":1,"repo-key":1}},"error":false,
            "info":{{"delta":9,"repository":{{"delta":2,"size":2}},"size":9}},"label":"{second}F",
            "lsn":{{"start":"0/{number}000028","stop":"0/{number}000100"}},"prior":null,
            "timestamp":{{"start":{},"stop":{}}},"type":"full"}}"#,
            second - 5,
            second - 1
        )
    }

    fn name(timeline: u64, number: u64) -> String {
        format!("{timeline:08X}{number:016X}")
    }

    /// Backups and files are a timeline, the number of a file, and a second.
    fn archive(backups: &[(u64, u64, u64)], files: &[(u64, u64, u64)], histories: &[(u64, &str)]) -> Archive {
        let sets: Vec<String> =
            backups.iter().map(|&(timeline, number, at)| set(&name(timeline, number), at)).collect();
        let info = format!(
            r#"[{{"backup":[{}],"db":[{{"id":1,"repo-key":1,"system-id":7724622045903424537,"version":"15"}}],
            "repo":[{{"key":1,"status":{{"code":0,"message":"ok"}}}}]}}]"#,
            sets.join(",")
        );
        let mut archive = Archive::read(&info).unwrap().unwrap();
        let file = |&(timeline, number, at): &(u64, u64, u64)| {
            format!(r#""d/{}-e229.zst":{{"time":{at}}}"#, name(timeline, number))
        };
        let unfinished = format!(r#""d/{}-e229.zst.pgbackrest.tmp":{{"time":1}}"#, name(1, 4));
        let listed = histories.iter().map(|(timeline, _)| format!(r#""{timeline:08X}.history":{{"time":1}}"#));
        let all: Vec<String> = files.iter().map(file).chain(listed).chain([unfinished]).collect();
        archive.read_files(&format!("{{{}}}", all.join(","))).unwrap();
        while let Some(timeline) = archive.unread_history() {
            archive.histories.insert(timeline, histories.iter().find(|it| it.0 == timeline).unwrap().1.to_owned());
        }
        archive
    }

    fn periods(archive: &Archive) -> Vec<(u64, u64)> {
        archive.periods().iter().map(|period| (period.from.0 / 1000, period.until.0 / 1000)).collect()
    }

    #[test]
    fn file_that_a_crashed_primary_did_not_archive_is_a_hole_until_it_is_filled_or_a_backup_follows() {
        let (files, history) = ([(1, 2, 100), (1, 3, 200), (2, 5, 400), (2, 6, 500)], [(2, "1\t0/5000100\tx\n")]);
        let mut holed = archive(&[(1, 2, 100)], &files, &history);
        assert_eq!((periods(&holed), holed.head().has_hole(&[])), (vec![(100, 200)], true));
        assert!(!holed.head().has_hole(&[name(1, 4)]));
        let lacking =
            [(1, 1), (1, 3), (1, 4), (1, 5), (2, 4), (2, 7)].map(|(timeline, at)| holed.lacks(2, &name(timeline, at)));
        assert_eq!(lacking, [false, false, true, false, false, false]);
        let renewed = archive(&[(1, 2, 100), (2, 6, 450)], &files, &history);
        assert_eq!((periods(&renewed), renewed.head().has_hole(&[])), (vec![(100, 200), (450, 500)], false));
        holed.add(&name(1, 4), Time(410_000));
        assert_eq!((periods(&holed), holed.head().has_hole(&[])), (vec![(100, 500)], false));
        // The new primary has archived nothing yet.
        assert!(archive(&[(1, 2, 100)], &files[..2], &history).head().has_hole(&[]));
    }

    #[test]
    fn sound_backup_is_preferred_and_outlasts_its_time() {
        let all = [(1, 1, 100), (1, 2, 200), (1, 3, 300)];
        let mut whole = archive(&all, &all, &[]);
        let oldest = |archive: &Archive| {
            [50, 250, 900].map(|at| archive.oldest_needed(seconds(at)).map_or(0, |it| it.finished.0 / 1000))
        };
        let best = |archive: &Archive| archive.head().candidates(None).remove(0).backup.label;
        assert_eq!((oldest(&whole), best(&whole)), ([0, 200, 300], "300F".into()));
        whole.backups[2].backup.has_page_errors = true;
        assert_eq!((oldest(&whole), best(&whole)), ([0, 200, 200], "200F".into()));
        whole.verdict.damaged.insert("200F".into());
        assert_eq!((oldest(&whole), best(&whole)), ([0, 100, 100], "100F".into()));
        // Its WAL no longer reaches the same time.
        whole.verdict.damaged.insert(name(1, 2));
        assert_eq!((oldest(&whole), best(&whole)), ([0, 100, 100], "300F".into()));
    }

    #[test]
    fn restore_to_a_time_before_a_failover_also_leaves_the_backups_between_them() {
        let history = "1\t0/50000A0\tno recovery target specified\n2\t0/3000100\tbefore 1970\n";
        let files = [(1, 2, 100), (1, 3, 200), (1, 4, 300), (2, 5, 400), (3, 3, 460)];
        let archive = archive(&[(1, 2, 100), (1, 4, 300)], &files, &[(3, history)]);
        let line = archive.head();
        assert_eq!(Vec::from_iter(line.candidates(None).into_iter().map(|it| it.backup.label)), ["100F"]);
        assert_eq!([line.file_at(2 << 24), line.file_at(4 << 24)], [name(1, 2), name(3, 4)]);
    }

    #[test]
    fn time_before_a_restore_belongs_to_the_history_that_the_restore_has_left() {
        let history = format!("1\t0/3000100\tbefore 1970\n{}", history::departure(1, Time(450_000)));
        let files = [(1, 2, 100), (1, 3, 200), (1, 4, 300), (1, 5, 400), (2, 3, 460), (2, 4, 500)];
        let archive = archive(&[(1, 2, 100), (1, 4, 300)], &files, &[(2, &history)]);
        assert_eq!(periods(&archive), [(100, 400), (450, 500)]);
        let chosen = |second: Option<u64>| {
            let line = archive.line_for(second.map(seconds));
            line.candidates(second.map(seconds)).first().map(|placed| (line.timeline, placed.backup.label.clone()))
        };
        let expected = [None, Some((1, "100F")), Some((1, "300F")), Some((2, "100F")), Some((2, "100F"))];
        let expected = expected.map(|it| it.map(|(timeline, label)| (timeline, label.to_owned())));
        assert_eq!([Some(99), Some(299), Some(350), Some(470), None].map(chosen), expected);
    }

    #[test]
    fn failover_continues_our_history_and_the_restore_of_another_cluster_does_not() {
        let failover = format!("{}1\t0/3000100\tx\n", history::new_mark());
        let foreign = format!(
            "{failover}2\t0/4000000\tx\n{}{}3\t0/4000100\tx\n",
            history::departure(2, Time(250_000)),
            history::new_mark()
        );
        let files = [(1, 2, 100), (2, 3, 200), (2, 4, 300), (4, 4, 400)];
        let archive = Archive { own: Some(1), ..archive(&[(1, 2, 100)], &files, &[(2, &failover), (4, &foreign)]) };
        assert_eq!((archive.line_for(Some(seconds(280))).timeline, periods(&archive)), (2, vec![(100, 300)]));
    }

    #[test]
    fn damaged_and_lost_files_shorten_the_periods() {
        let whole = archive(&[(1, 2, 100), (1, 4, 300)], &[(1, 2, 100), (1, 3, 200), (1, 4, 300), (1, 5, 400)], &[]);
        for (damaged, expected, has_hole) in [
            ("100F".to_owned(), vec![(300, 400)], false),
            ("300F".to_owned(), vec![(100, 400)], false),
            (name(1, 3), vec![(100, 100), (300, 400)], false),
            (name(1, 5), vec![(100, 300)], true),
        ] {
            let mut archive = whole.clone();
            archive.verdict.damaged.insert(damaged);
            assert_eq!((periods(&archive), archive.head().has_hole(&[])), (expected, has_hole));
        }
        let shortened = Archive { archived: name(1, 6), ..whole };
        assert!(shortened.head().has_hole(&[]) && shortened.lacks(1, &name(1, 6)) && !shortened.lacks(1, &name(1, 7)));
    }

    #[test]
    fn unreadable_repository_is_not_taken_for_an_empty_one() {
        let info =
            |code: u32| format!(r#"[{{"backup":[],"db":[],"repo":[{{"status":{{"code":{code},"message":"why"}}}}]}}]"#);
        assert!(Archive::read(&info(1)).unwrap().is_none());
        assert_eq!(Archive::read(&info(99)).unwrap_err(), "why");
        let refusal = "failed with 403 (Forbidden):\n*** Path/Query ***:\n<Error><Code>AccessDenied</Code>";
        assert_eq!(gist(refusal), "failed with 403 (Forbidden): AccessDenied");
    }
}

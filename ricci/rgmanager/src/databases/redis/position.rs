//! Where a copy of Redis stands, and whether it has writes that its source lacks.
//!
//! Redis has an offset but no timeline, and forgets the offset when it starts from its append-only file. The timeline
//! is therefore the term of the primary whose writes the copy has. A running server carries it in its process title,
//! which ends with the server and which other nodes can query. A stopped one has a `PositionRecord` in its data folder.

use std::collections::BTreeMap;
use std::fmt;

use engine::database::Position;
use model::ids::NodeName;

use crate::databases::server::{FollowAbility, StandbyProgress};

/// The setting that holds the `TermRecord`.
pub(super) const TITLE: &str = "proc-title-template";

/// A standby reports every second. The connection of a node that lost its power stays listed for a minute.
const SILENT_SECONDS: u64 = 10;

/// A position that the data has reached. After a crash it may have more, so a crashed copy never outranks a standby
/// that has more, and never counts as a part of another copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct PositionRecord {
    pub(super) position: Position,
    pub(super) is_exact: bool,
}

impl PositionRecord {
    pub(super) fn read(text: &str) -> Option<Self> {
        let (timeline, offset) = text.trim().trim_end_matches('+').split_once(':')?;
        let position = Position { timeline: timeline.parse().ok()?, offset: offset.parse().ok()? };
        Some(Self { position, is_exact: !text.trim().ends_with('+') })
    }

    pub(super) fn at_least(position: Position) -> Self {
        Self { position, is_exact: false }
    }
}

impl fmt::Display for PositionRecord {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}:{}{}", self.position.timeline, self.position.offset, if self.is_exact { "" } else { "+" })
    }
}

/// Set before a server is promoted or follows a primary. Both change its replication ID; from then on it is in `term`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TermRecord {
    pub(super) term: u64,
    pub(super) before: PositionRecord,
    /// The start of the replication ID at `before`. `None` in the title with which a server starts.
    id: Option<String>,
}

impl TermRecord {
    pub(super) fn at_start(record: PositionRecord) -> Self {
        Self { term: record.position.timeline, before: record, id: None }
    }

    fn read(line: &str) -> Option<Self> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [_, _, "term", term, "after", before, id @ ..] = words.as_slice() else { return None };
        Some(Self {
            term: term.parse().ok()?,
            before: PositionRecord::read(before)?,
            id: id.first().map(|id| (*id).to_owned()),
        })
    }
}

impl fmt::Display for TermRecord {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{{title}} {{listen-addr}} term {} after {}", self.term, self.before)?;
        self.id.as_ref().map_or(Ok(()), |id| write!(out, " {id}"))
    }
}

/// The title of a server and its answer to `INFO`.
#[derive(Debug, Clone)]
pub(super) struct ServerInfo {
    pub(super) title: TermRecord,
    lines: Vec<(String, String)>,
}

impl ServerInfo {
    pub(super) fn read(text: &str) -> Option<Self> {
        let pairs = text.lines().filter_map(|line| line.trim().split_once(':'));
        let lines = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let info = Self { title: text.lines().find_map(TermRecord::read)?, lines };
        (!info.text("master_replid").is_empty()).then_some(info)
    }

    pub(super) fn text(&self, name: &str) -> &str {
        self.lines.iter().find(|(found, _)| found == name).map_or("", |(_, value)| value.as_str())
    }

    /// Valkey also reports the release of Redis that it is compatible with.
    pub(super) fn version(&self) -> Option<model::status::ServerVersion> {
        ["valkey_version", "redis_version"]
            .into_iter()
            .find_map(|name| model::status::ServerVersion::of_release(self.text(name)))
    }

    pub(super) fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or_default()
    }

    pub(super) fn offset(&self) -> u64 {
        self.number("master_repl_offset")
    }

    pub(super) fn is_primary(&self) -> bool {
        self.text("role") == "master"
    }

    /// Whether a standby was made writable. Such writes do not change its offset.
    pub(super) fn accepts_writes(&self) -> bool {
        self.text("slave_read_only") == "0"
    }

    pub(super) fn is_loading(&self) -> bool {
        self.number("loading") != 0
    }

    /// The host that a standby follows, or tries to.
    pub(super) fn source(&self) -> Option<&str> {
        (self.number("master_port") != 0).then(|| self.text("master_host"))
    }

    pub(super) fn has_log(&self) -> bool {
        self.number("aof_enabled") != 0
    }

    /// Whether the append-only file has the data. After a full transfer it has the earlier data until it is rewritten.
    pub(super) fn is_logged(&self) -> bool {
        self.has_log()
            && ["loading", "aof_rewrite_in_progress", "aof_rewrite_scheduled"].iter().all(|it| self.number(it) == 0)
            && ["aof_last_bgrewrite_status", "aof_last_write_status"].iter().all(|it| self.text(it) == "ok")
    }

    pub(super) fn record(&self) -> PositionRecord {
        let TermRecord { term, before, id } = &self.title;
        let exact =
            |timeline| PositionRecord { position: Position { timeline, offset: self.offset() }, is_exact: true };
        match id {
            Some(id) if !self.text("master_replid").starts_with(id.as_str()) => exact(*term),
            // The backlog exists from the first contact with a primary.
            Some(_) if self.number("repl_backlog_active") != 0 => exact(before.position.timeline),
            _ => *before,
        }
    }

    /// The title with which a frozen standby enters a term.
    pub(super) fn next_title(&self, term: u64) -> TermRecord {
        TermRecord { term, before: self.record(), id: Some(self.text("master_replid").chars().take(12).collect()) }
    }

    /// Whether this is the primary of a term.
    pub(super) fn leads(&self, term: u64) -> bool {
        self.is_primary() && self.title.term == term
    }

    /// Whether a frozen standby may follow this server. Redis would replace the standby's data without a check.
    pub(super) fn fit(&self, own: PositionRecord, term: u64) -> FollowAbility {
        let PositionRecord { position, is_exact } = own;
        let fork = self.title.before.position;
        if !self.leads(term) {
            FollowAbility::Later("it is not promoted".into())
        } else if position.timeline == term || (is_exact && position.timeline == fork.timeline && position <= fork) {
            FollowAbility::Follows { behind: None }
        } else {
            FollowAbility::NeedsCopy("it may have writes that the primary does not have".into())
        }
    }

    /// The streaming standbys, which announce the name of their node, and the seconds since their last report.
    pub(super) fn followers(&self) -> BTreeMap<NodeName, (StandbyProgress, u64)> {
        let follower = |(name, line): &(String, String)| {
            name.strip_prefix("slave")?.parse::<u32>().ok()?;
            let field = |name: &str| line.split(',').find_map(|it| it.strip_prefix(name)?.strip_prefix('='));
            let saved = field("offset")?.parse::<u64>().ok()?;
            let silent = field("lag")?.parse::<u64>().ok()?;
            if field("state")? != "online" || silent > SILENT_SECONDS {
                return None;
            }
            // The offset is 0 until the first report.
            let lag_bytes = (saved > 0 || self.offset() == 0).then(|| self.offset().saturating_sub(saved));
            let lag_us = (silent > 1).then_some(silent * 1_000_000).or((lag_bytes == Some(0)).then_some(0));
            Some((
                NodeName::from(field("ip")?),
                (StandbyProgress { saved, replayed: saved, lag_bytes, lag_us }, silent),
            ))
        };
        self.lines.iter().filter_map(follower).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(title: &str, lines: &str) -> ServerInfo {
        ServerInfo::read(&format!("{TITLE}\n{{title}} {{listen-addr}} {title}\n{}", lines.replace(' ', "\r\n")))
            .unwrap()
    }

    #[test]
    fn copy_enters_a_term_only_when_it_has_reached_its_primary() {
        let record = |title, id, backlog| {
            let lines = format!("master_replid:{id} master_repl_offset:90 repl_backlog_active:{backlog}");
            info(title, &lines).record().to_string()
        };
        assert_eq!(record("term 4 after 4:70+", "aa11", 0), "4:70+");
        assert_eq!(record("term 5 after 4:70+ aa", "aa11", 0), "4:70+");
        assert_eq!(record("term 5 after 4:70+ aa", "bb22", 1), "5:90");
        assert_eq!(record("term 4 after 4:70 aa", "aa11", 1), "4:90");
        let title = info("term 4 after 4:70", "master_replid:0123456789abcdef").next_title(6);
        assert_eq!(TermRecord::read(&title.to_string()), Some(title));
    }

    #[test]
    fn data_is_replaced_in_place_only_if_the_primary_has_all_of_it() {
        let primary = info("term 5 after 4:70 aa", "role:master master_replid:bb22");
        let follows = |own| matches!(primary.fit(PositionRecord::read(own).unwrap(), 5), FollowAbility::Follows { .. });
        for own in ["4:70", "4:12", "5:900+"] {
            assert!(follows(own), "{own}");
        }
        for own in ["4:71", "4:12+", "3:12", "0:0+", "6:1"] {
            assert!(!follows(own), "{own}");
        }
    }

    #[test]
    fn restarted_primary_is_no_source_until_it_is_promoted_in_the_term_of_the_standby() {
        let own = PositionRecord::read("5:900").unwrap();
        assert!(matches!(
            info("term 5 after 5:800+", "role:slave master_replid:cc").fit(own, 5),
            FollowAbility::Later(_)
        ));
        let promoted = info("term 6 after 0:0+ cc", "role:master master_replid:dd");
        assert!(matches!(
            (promoted.fit(own, 5), promoted.fit(own, 6)),
            (FollowAbility::Later(_), FollowAbility::NeedsCopy(_))
        ));
    }

    #[test]
    fn only_streaming_standbys_count_and_the_newest_connection_of_a_node_wins() {
        let lines = "master_replid:aa master_repl_offset:90 slave_priority:100 \
            slave0:ip=n2,port=1,state=online,offset=10,lag=8 slave1:ip=n3,port=1,state=wait_bgsave,offset=0,lag=0 \
            slave2:ip=n4,port=1,state=online,offset=90,lag=11 slave3:ip=n2,port=1,state=online,offset=80,lag=0";
        let followers = info("term 1 after 0:0", lines).followers();
        let lags: Vec<_> = followers.iter().map(|(node, it)| (node.as_str(), it.0.lag_bytes)).collect();
        assert_eq!(lags, [("n2", Some(10))]);
    }
}

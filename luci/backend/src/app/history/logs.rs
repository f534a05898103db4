//! The logs of a cluster, merged over its nodes. They are read anew for every request and never stored; each node masks
//! its secrets before it responds.

use futures_util::future::join_all;
use management::formats::period::{Clock, HOUR_US, Period, time_text};
use management::wire::logs::{LogQuery, MergedEntry, merge};
use model::ids::ServiceName;
use model::sentence;
use model::sentence::Text;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::app::health::diagnosis::UnreachableNode;
use crate::app::{App, AppError};
use crate::clock;
use crate::repo::clusters::Cluster;

pub const LINES_DEFAULT: usize = 200;
pub const LINES_MAX: usize = 2000;
const WORDS_MAX_BYTES: usize = 600;

/// Which lines to show, as entered. Empty fields select all nodes and services for the last hour.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct LogChoice {
    pub service: String,
    pub node: String,
    pub since: String,
    pub until: String,
    pub words: String,
    /// Only warnings and errors, unless it is empty, `false` or `0`.
    pub problems: String,
    pub lines: String,
    /// The time of a failure in milliseconds since 1970; the page marks its first line.
    pub failure: String,
}

impl LogChoice {
    pub fn only_problems(&self) -> bool {
        !matches!(self.problems.trim().to_ascii_lowercase().as_str(), "" | "false" | "0")
    }

    /// Whether new lines can still arrive.
    pub fn is_open(&self) -> bool {
        self.until.trim().is_empty()
    }

    fn query(&self) -> Result<LogQuery, AppError> {
        let lines = match self.lines.trim() {
            "" => Some(LINES_DEFAULT),
            lines => lines.parse().ok().filter(|lines| (1..=LINES_MAX).contains(lines)),
        };
        let too_many =
            || AppError::field("lines", sentence!("lines must be a number from 1 to {most}", most = LINES_MAX));
        if self.words.len() > WORDS_MAX_BYTES {
            return Err(AppError::field("words", "the search text is too long; enter fewer words"));
        }
        Ok(LogQuery {
            service: Some(self.service.trim()).filter(|name| !name.is_empty()).map(ServiceName::parse),
            period: period(&self.since, &self.until, HOUR_US)?,
            words: self.words.clone(),
            problems: self.only_problems(),
            lines: lines.ok_or_else(too_many)?,
        })
    }
}

/// Times without a zone are in UTC.
pub(in crate::app) fn period(since: &str, until: &str, length_us: u64) -> Result<Period, AppError> {
    let clock = Clock::utc(clock::now_ms().unsigned_abs() * 1000);
    Period::parse(since, until, length_us, clock).map_err(|error| AppError::field(error.field, error.text))
}

/// The lines of several nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct ClusterLog {
    /// Newest first.
    pub entries: Vec<MergedEntry>,
    /// The start of the period, in RFC 3339.
    pub since: String,
    /// If the period may have older lines: the value of `until` that returns them.
    pub older: Option<String>,
    /// The nodes whose lines are missing.
    pub unreachable: Vec<UnreachableNode>,
}

impl App {
    /// Queries the chosen nodes at once.
    pub async fn logs(&self, cluster: &Cluster, choice: &LogChoice) -> Result<ClusterLog, AppError> {
        let query = &choice.query()?;
        if let Some(name) = &query.service
            && self.known_conf(cluster.id).await?.is_some_and(|conf| conf.service(name).is_none())
        {
            return Err(AppError::NoSuch { what: "service", name: name.bare().to_owned() });
        }
        let nodes = match choice.node.trim() {
            "" => self.repo.nodes_of(cluster.id).await?,
            name => vec![self.node(cluster, name).await?],
        };
        let seen = &self.watchers.snapshot_or_unknown(cluster).nodes;
        let asked = nodes.iter().map(|node| async move {
            // A failed node would delay every update of the page by a timeout.
            if let Some(why) = seen.get(&node.name).and_then(|seen| seen.silent_why.clone()) {
                return Err(Text::from(why));
            }
            let log = async { self.clients.paired(node)?.call(calls::LOGS, query).await };
            log.await.map_err(|error| error.text())
        });
        let mut logs = Vec::new();
        let mut unreachable = Vec::new();
        for (node, result) in nodes.iter().zip(join_all(asked).await) {
            match result {
                Ok(log) => logs.push((node.name.clone(), log)),
                Err(error) => unreachable.push(UnreachableNode { node: node.name.clone(), error }),
            }
        }
        let (entries, older_us) = merge(logs, query.lines);
        Ok(ClusterLog { entries, since: time_text(query.period.since_us), older: older_us.map(time_text), unreachable })
    }
}

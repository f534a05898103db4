//! Reads cluster.conf from disk, for commands that work without rgmanager. `model::conf` checks it.

use std::io::Read;
use std::path::{Path, PathBuf};

use model::conf::document::encoding::{NotText, decode};
use model::conf::{self, Finding, Severity};

/// Default path. `CLUSTER_CONF` overrides it.
const CONF_PATH: &str = "/etc/cluster/cluster.conf";

/// Overrides the path of cluster.conf.
const CONF_VARIABLE: &str = "CLUSTER_CONF";

pub(crate) const NO_CLUSTER: &str = "This node has no cluster.conf. To create a cluster, see: ccs --setup --help\n\
    If it belongs to one, run: clustat --diagnose";

/// The path of the local cluster.conf.
pub fn default_path() -> PathBuf {
    std::env::var_os(CONF_VARIABLE).map_or_else(|| PathBuf::from(CONF_PATH), PathBuf::from)
}

/// Whether this machine certainly has no cluster.conf.
pub(crate) fn is_missing() -> bool {
    matches!(default_path().try_exists(), Ok(false))
}

/// The message for a node without the daemons.
pub(crate) fn not_running() -> &'static str {
    if is_missing() {
        NO_CLUSTER
    } else {
        "The cluster is not running on this node. Start it with: systemctl start rgmanager"
    }
}

/// Why a file cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ConfFileError {
    #[error("cannot read {}", path.display())]
    Unreadable {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error("{} exceeds the size limit of {} bytes", path.display(), conf::BYTES_MAX)]
    TooLong { path: PathBuf },
    #[error("cannot read {}", path.display())]
    NotText {
        path: PathBuf,
        #[source]
        source: NotText,
    },
}

/// The text of a file.
pub fn read(path: &Path) -> Result<String, ConfFileError> {
    let unreadable = |source| ConfFileError::Unreadable { path: path.to_owned(), source };
    let file = std::fs::File::open(path).map_err(unreadable)?;
    let mut bytes = Vec::new();
    let limit = u64::try_from(conf::BYTES_MAX).unwrap_or(u64::MAX).saturating_add(1);
    file.take(limit).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() > conf::BYTES_MAX {
        return Err(ConfFileError::TooLong { path: path.to_owned() });
    }
    decode(&bytes).map_err(|source| ConfFileError::NotText { path: path.to_owned(), source })
}

/// Formats problems like a compiler, `FILE:LINE:COLUMN: error: …`, followed by the hint. Omits those below the
/// severity `least`.
pub fn render_findings(file: &str, findings: &[Finding], least: Severity) -> String {
    let mut out = String::new();
    for finding in findings {
        let word = match finding.severity {
            Severity::Error => "error",
            Severity::Warning => "warning",
            Severity::Info => "note",
        };
        // `Severity` is ordered from the most severe.
        if finding.severity > least {
            continue;
        }
        let place = &finding.place;
        out.push_str(&format!("{file}:{}:{}: {word}: {} [{}]\n", place.line, place.column, finding.text, finding.rule));
        if !finding.hint.is_empty() {
            out.push_str(&format!("    {}\n", finding.hint));
        }
    }
    out
}

/// New problems of a version that the cluster has accepted, compared with the version `before` (can be empty): our
/// own warnings and `told`, which the cluster reported, mostly from agents.
pub fn news_of(text: &str, before: &str, told: &[Finding]) -> Vec<Finding> {
    let known = conf::load(before).findings;
    let says_the_same = |one: &Finding, other: &Finding| (&one.rule, &one.text) == (&other.rule, &other.text);
    let mut news: Vec<Finding> = Vec::new();
    for finding in conf::load(text).findings.iter().chain(told) {
        if !known.iter().chain(&news).any(|other| says_the_same(finding, other)) {
            news.push(finding.clone());
        }
    }
    news
}

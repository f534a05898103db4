//! Versions of the configuration: list, comparison, and cluster.conf as text.

use askama::Template;
use backend::app::configuration::form_base::FormBase;
use backend::language::filters;
use backend::repo::configuration::versions::{ConfEntry, ConfOrigin};
use backend::repo::history::retention::VERSIONS_KEPT;
use model::sentence;
use model::sentence::Text;

use crate::components::form_errors::FormErrors;
use crate::components::{badge, preferred};
use crate::layout::header::HeadPanel;
use crate::{Shell, time};

/// A version in the list of versions.
#[derive(Debug, Clone)]
pub struct VersionLine {
    pub version: String,
    pub at: String,
    pub author: String,
    pub message: Text,
    pub origin: &'static str,
    pub current: bool,
    pub pending: bool,
}

impl VersionLine {
    pub fn new(conf: &ConfEntry, current: bool) -> Self {
        Self {
            version: conf.version.to_string(),
            at: time(conf.at),
            author: conf.author.clone().unwrap_or_else(|| "–".into()),
            message: conf.message.clone(),
            origin: match conf.origin {
                ConfOrigin::Luci => "luci",
                ConfOrigin::Node => "changed outside luci",
            },
            current,
            pending: !conf.accepted,
        }
    }
}

#[derive(Debug, Template)]
#[template(path = "configuration/versions.html")]
pub struct ConfigurePage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub cluster: String,
    pub versions: Vec<VersionLine>,
    pub findings: Vec<FindingLine>,
    pub base: String,
    /// Days for which older versions are kept; 0: for ever.
    pub keep_days: u32,
}

impl ConfigurePage {
    /// Newest versions, which are always kept.
    fn always_kept(&self) -> i64 {
        VERSIONS_KEPT
    }

    fn pages(&self) -> &'static [(&'static str, &'static str)] {
        super::settings::PAGES
    }
}

/// A finding as shown on a page.
#[derive(Debug, Clone)]
pub struct FindingLine {
    pub badge: badge::Badge,
    pub place: Text,
    pub text: Text,
    /// The place and the text without line numbers, for pages that do not show the file.
    pub path: String,
    pub brief: Text,
    pub hint: Text,
}

impl FindingLine {
    pub fn new(finding: &model::conf::Finding) -> Self {
        Self {
            badge: badge::finding(finding.severity),
            place: sentence!("line {line}, {path}", line = finding.place.line, path = finding.place.path).into(),
            text: finding.text.clone(),
            path: finding.place.path.clone(),
            brief: backend::language::without_lines(&finding.text),
            hint: finding.hint.clone(),
        }
    }
}

/// A line of a diff.
#[derive(Debug, Clone)]
pub struct DiffRow {
    pub class: &'static str,
    pub text: String,
}

/// Two compared versions; a version compared with itself is only displayed.
#[derive(Debug, Template)]
#[template(path = "configuration/version.html")]
pub struct VersionPage {
    /// Why the version could not be restored.
    pub errors: FormErrors,
    pub shell: Shell,
    pub head: HeadPanel,
    pub cluster: String,
    pub heading: Text,
    pub from: String,
    pub to: VersionLine,
    pub words: Vec<Text>,
    pub rows: Vec<DiffRow>,
    /// The `ccs` commands that restore the version.
    pub commands: Vec<String>,
    pub text: Option<String>,
    /// Which nodes have stored and activated the version.
    pub rollout: super::drafts::RolloutPanel,
    /// Set if the version is the current one and has changed failover domains.
    pub moves: Option<preferred::MovesPanel>,
    pub base: FormBase,
}

#[derive(Debug, Template)]
#[template(path = "configuration/version_text.html")]
pub struct TextPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub cluster: String,
    pub text: String,
    pub message: String,
    pub findings: Vec<FindingLine>,
    pub base: FormBase,
    pub errors: FormErrors,
}

impl TextPage {
    /// CSS class of the findings box; notes alone do not make it a warning.
    fn worst(&self) -> &'static str {
        self.findings.iter().map(|finding| finding.badge.kind).max().map_or("", badge::Kind::class)
    }
}

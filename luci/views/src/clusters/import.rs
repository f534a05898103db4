//! Import from Heartbeat or Pacemaker: the old files, how each line is converted, and the form for the new cluster.

use askama::Template;
use backend::app::clusters::import::{Files, Format, passwords};
use backend::language::filters;
use imports::report::{LineOutcome, Outcome, Question, SourceLocation};
use imports::{Answers, Import, ImportedGroup};
use model::ids::NodeName;

use crate::Shell;
use crate::components::form_errors::FormErrors;
use crate::components::node_row::NodeRowForm;

/// Encoded as a form, this still fits into a request.
const PASTED_CIB_KIB: usize = 2048;

#[derive(Debug, Template)]
#[template(path = "clusters/import.html")]
pub struct ImportPage {
    pub shell: Shell,
    pub files: Files,
    pub source: SourceForm,
    /// `None` until the files have been read.
    pub read: Option<ImportPreview>,
    pub errors: FormErrors,
}

impl ImportPage {
    /// The files are collapsed unless the user must enter or correct them.
    fn shows_files(&self) -> bool {
        self.read.as_ref().is_none_or(|read| read.import.report.has_errors())
    }

    fn is_heartbeat(&self) -> bool {
        self.files.format() == Format::Heartbeat
    }

    /// The largest file that the form accepts. The status section of a CIB is large, and dropped before the import.
    fn limit_kib(&self, field: &str) -> usize {
        let is_cib = field == "cib" && !self.is_heartbeat();
        if is_cib { PASTED_CIB_KIB } else { imports::BYTES_MAX / 1024 }
    }

    fn file_names(&self) -> String {
        Vec::from_iter(self.file_fields().into_iter().map(|(_, name, _)| name)).join(", ")
    }

    fn address(&self) -> &'static str {
        if self.is_heartbeat() { "/import-heartbeat" } else { "/import-pacemaker" }
    }

    /// Form field, file name and text of each file.
    fn file_fields(&self) -> Vec<(&str, &str, &String)> {
        match &self.files {
            Files::Heartbeat(files) => vec![
                ("ha-cf", "ha.cf", &files.ha_cf),
                ("haresources", "haresources", &files.haresources),
                ("ldirectord", "ldirectord.cf", &files.ldirectord_cf),
                ("cib", "cib.xml", &files.cib_xml),
            ],
            Files::Pacemaker(files) => {
                vec![("cib", "cib.xml", &files.cib_xml), ("corosync", "corosync.conf", &files.corosync_conf)]
            }
        }
    }
}

/// The form that reads the files from a node.
#[derive(Debug, Default)]
pub struct SourceForm {
    pub host: String,
    pub port: String,
    /// `None` until luci has connected to the node.
    pub fingerprint: Option<String>,
}

/// The preview of an import.
#[derive(Debug)]
pub struct ImportPreview {
    pub import: Import,
    /// The new cluster.conf, if the files name nodes.
    pub conf: Option<String>,
    /// Import without the parts that have errors.
    pub rest: bool,
    pub name: String,
    pub same_secret: bool,
    /// The nodes, each with its name in the old files.
    pub rows: Vec<(String, NodeRowForm)>,
    pub homes: Vec<HomeNode>,
    pub answers: Answers,
}

/// The home node of a group, under a name that `ha.cf` does not have.
#[derive(Debug)]
pub struct HomeNode {
    pub old: String,
    /// The node's row index.
    pub row: Option<usize>,
}

impl ImportPreview {
    /// Every node with the groups that prefer it, then the groups without a home node.
    fn groups_by_home(&self) -> Vec<(Option<&NodeName>, Vec<&ImportedGroup>)> {
        let homes = self.import.nodes.iter().map(Some).chain([None]);
        let groups = |home| self.import.groups.iter().filter(|group| group.home.as_ref() == home).collect::<Vec<_>>();
        homes.map(|home| (home, groups(home))).filter(|(home, groups)| home.is_some() || !groups.is_empty()).collect()
    }

    /// The questions that can be answered here.
    fn decisions(&self) -> Vec<&Question> {
        self.import.report.questions.iter().filter(|question| !question.controls.is_empty()).collect()
    }

    fn notes(&self) -> Vec<&Question> {
        self.import.report.questions.iter().filter(|question| question.controls.is_empty()).collect()
    }

    fn has_passwords(&self) -> bool {
        !passwords(&self.import).is_empty()
    }

    fn missing(&self) -> Vec<&LineOutcome> {
        self.import.report.lines_with(Outcome::NotTranslated)
    }

    fn changed(&self) -> Vec<&LineOutcome> {
        self.import.report.lines_with(Outcome::Changed)
    }

    fn place(place: &SourceLocation) -> String {
        place.to_string()
    }
}

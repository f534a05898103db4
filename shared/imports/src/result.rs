//! The result of an import, and the cluster.conf that its edits create. Independent of the format.

use model::conf::edit::apply_all;
use model::conf::services::start_guards;
use model::conf::{Document, Edit, EditError, Severity, load, new_document};
use model::ids::NodeName;
use schemars::JsonSchema;
use serde::Serialize;

use crate::File;
use crate::report::{Mistake, Report};

/// The result of an import.
#[derive(Debug, Clone)]
pub struct Import {
    pub report: Report,
    /// `None`: the files name no nodes.
    pub document: Option<Document>,
    /// The edits that turn a cluster.conf with only the nodes into `document`.
    pub edits: Vec<Edit>,
    pub nodes: Vec<NodeName>,
    pub groups: Vec<ImportedGroup>,
}

impl Import {
    /// The error that prevents a usable cluster.conf, even without the parts that have errors.
    pub fn blocker(&self) -> Option<&Mistake> {
        let errors = || self.report.mistakes.iter().filter(|mistake| mistake.severity == Severity::Error);
        let of_result = errors().find(|mistake| matches!(mistake.rule, "nodes-missing" | "not-created" | "not-valid"));
        of_result.or_else(|| errors().next().filter(|_| self.document.is_none()))
    }
}

/// The service that a group becomes, for previews.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct ImportedGroup {
    pub service: String,
    /// The preferred node, if there is one.
    pub home: Option<NodeName>,
    /// Type and name of each resource, in start order.
    pub resources: Vec<String>,
    pub failback: bool,
    pub autostart: bool,
}

/// Creates the cluster.conf and reports its errors. Adds the start guards to `edits`.
pub(crate) fn build(name: &str, nodes: &[NodeName], edits: &mut Vec<Edit>, report: &mut Report) -> Option<Document> {
    let mut refuse = |error: EditError| {
        report.error(
            File::ClusterConf.whole(),
            "not-created",
            error.sentence(),
            "correct the old files, then import again",
        );
    };
    let mut document = new_document(name, nodes).map_err(&mut refuse).ok()?;
    apply_all(&mut document, edits).map_err(|(_, error)| refuse(error)).ok()?;
    edits.extend(start_guards::add_in("", &mut document));
    for finding in load(&document.print()).findings {
        if finding.severity == Severity::Error {
            report.error(File::ClusterConf.line(finding.place.line), "not-valid", finding.text, finding.hint);
        }
    }
    Some(document)
}

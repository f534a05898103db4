//! cluster.conf: the lossless document, typed views of it, edits, readable diffs, findings, and the generated
//! corosync.conf.
//!
//! `load` is the entry point: it turns text into a document, a view and all findings. Call `LoadedConf::accept` before
//! writing or using a configuration; it fails if there is an error. `load_view` skips the checks.

pub mod agent_validation;
pub mod changes;
pub mod check;
pub mod cluster;
pub mod document;
pub mod duration;
pub mod edit;
pub mod elements;
pub mod finding;
mod index;
pub mod secrets;
pub mod services;
pub mod types;
pub mod view;

use std::fmt::Write as _;

use sha2::{Digest as _, Sha256};

pub use check::{check_successor, drop_known_errors};
pub use document::parse::{BYTES_MAX, DEPTH_MAX, ELEMENTS_MAX};
pub use document::xml::is_name as is_xml_name;
pub use document::{Document, ElementId};
pub use edit::{Edit, EditError, apply, new_document};
pub use finding::{ConfLocation, Finding, Severity};

use crate::ids::ConfDigest;
use crate::sentence;
use types::Conf;

/// Maximum number of findings; keeps responses bounded and readable.
const FINDINGS_MAX: usize = 500;

/// A parsed and validated cluster.conf.
#[derive(Debug, Clone)]
pub struct LoadedConf {
    pub document: Document,
    /// `None`: the text is not a cluster.conf at all. If there are errors, the view is incomplete and for display only.
    pub conf: Option<Conf>,
    /// All findings, in file order.
    pub findings: Vec<Finding>,
}

impl LoadedConf {
    /// Whether any finding is an error, in which case the configuration must not be written.
    pub fn has_errors(&self) -> bool {
        self.findings.iter().any(|finding| finding.severity == Severity::Error)
    }

    /// The configuration to use, or the findings that block it.
    pub fn accept(self) -> Result<Conf, Vec<Finding>> {
        match self.conf {
            Some(conf) if !self.findings.iter().any(|finding| finding.severity == Severity::Error) => Ok(conf),
            _ => Err(self.findings),
        }
    }

    /// Like `accept`, but tolerates errors that `present` also has (see `check::drop_known_errors`). Returns the
    /// configuration with the remaining findings.
    pub fn accept_after(mut self, present: &str) -> Result<(Conf, Vec<Finding>), Vec<Finding>> {
        let present = load(present);
        drop_known_errors(&present.findings, &mut self.findings);
        let undone = present.conf.map(|old| check::check_restores(&old, &self));
        self.findings.extend(undone.into_iter().flatten());
        match self.conf {
            Some(conf) if !self.findings.iter().any(|finding| finding.severity == Severity::Error) => {
                Ok((conf, self.findings))
            }
            _ => Err(self.findings),
        }
    }
}

/// Reads and checks a cluster.conf. Never fails; all problems are returned as findings.
pub fn load(text: &str) -> LoadedConf {
    let (document, mut findings) = Document::parse(text);
    let reading = view::read_located(&document);
    findings.extend(reading.findings.iter().cloned());
    if reading.conf.is_some() {
        findings.extend(check::check(&document, &reading));
    }
    findings.sort_by_key(|finding| (finding.place.line, finding.place.column));
    let findings = limit_findings(findings);
    LoadedConf { document, conf: reading.conf, findings }
}

/// The same view as `load(text).conf`, without the checks, which take most of the time.
pub fn load_view(text: &str) -> Option<Conf> {
    view::read(&Document::parse(text).0).0
}

/// If there are too many findings, keeps the most severe ones and reports the truncation.
fn limit_findings(findings: Vec<Finding>) -> Vec<Finding> {
    if findings.len() <= FINDINGS_MAX {
        return findings;
    }
    let left_out = findings.len() - FINDINGS_MAX;
    let mut kept = findings;
    kept.sort_by_key(|finding| finding.severity);
    kept.truncate(FINDINGS_MAX);
    kept.sort_by_key(|finding| (finding.place.line, finding.place.column));
    kept.push(Finding {
        rule: "too-many-findings".to_owned(),
        severity: Severity::Info,
        place: ConfLocation { line: 1, column: 1, path: "/cluster".to_owned() },
        text: sentence!("{left_out} more problems not shown", left_out).into(),
        hint: "correct these first".into(),
    });
    kept
}

/// The digest by which members compare configurations.
pub fn digest(text: &str) -> ConfDigest {
    let mut hexadecimal = String::with_capacity(64);
    for byte in Sha256::digest(text.as_bytes()) {
        // Writing to a String cannot fail.
        let _ = write!(hexadecimal, "{byte:02x}");
    }
    ConfDigest(hexadecimal)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_is_the_sha_256_of_the_bytes() {
        assert_eq!(digest("abc").0, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    }

    #[test]
    fn text_that_is_not_cluster_conf_is_rejected() {
        for text in ["", "garbage", "<cluster", "<html/>"] {
            let loaded = load(text);
            assert!(loaded.has_errors(), "{text}");
            assert!(loaded.accept().is_err(), "{text}");
        }
    }
}

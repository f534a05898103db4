//! Imports of whole clusters. `fixtures/pacemaker/make.sh` creates the CIBs with pcs.

mod keepalived;
mod pacemaker;
mod without_fencing;

use imports::report::{LineOutcome, Outcome};
use imports::{Answers, Import};

/// The new cluster.conf, which must be valid.
fn conf(import: &Import) -> String {
    let text = import.document.as_ref().map(model::conf::Document::print).unwrap_or_default();
    assert!(!import.report.has_errors(), "{:#?}\n{text}", import.report.mistakes);
    text
}

/// The values of an attribute in the elements at a path below `<cluster>`; empty where it is missing.
fn values(import: &Import, path: &str, attribute: &str) -> Vec<String> {
    let document = import.document.as_ref().expect("a cluster.conf");
    let value = |element| document.attribute(element, attribute).unwrap_or_default().to_owned();
    document.select(&format!("/cluster/{path}")).into_iter().map(value).collect()
}

fn assert_values(import: &Import, table: &[(&str, &str, &[&str])]) {
    let text = conf(import);
    for (path, attribute, expected) in table {
        assert_eq!(values(import, path, attribute), *expected, "{attribute} of {path} in\n{text}");
    }
}

/// Checks the outcome and the reason of the first line that begins with `text`.
fn assert_line(import: &Import, text: &str, outcome: Outcome, reason: &str) {
    let line: Option<&LineOutcome> = import.report.lines.iter().find(|line| line.text.starts_with(text));
    assert!(line.is_some_and(|line| line.outcome == outcome && line.reason.contains(reason)), "{text}: {line:?}");
}

fn not_started(import: &Import) -> Vec<&str> {
    import.groups.iter().filter(|group| !group.autostart).map(|group| group.service.as_str()).collect()
}

fn rules(import: &Import) -> Vec<&str> {
    import.report.mistakes.iter().map(|mistake| mistake.rule).collect()
}

fn answers(pairs: &[(&str, &str)]) -> Answers {
    Answers(pairs.iter().map(|(key, answer)| ((*key).to_owned(), (*answer).to_owned())).collect())
}

//! The difference between two versions.

use model::conf::Document;
use model::conf::changes::diff::{LineKind, line_diff};
use views::configuration::versions::DiffRow;

/// Rows of a diff without context.
pub(in crate::http) fn diff_rows(old: &str, new: &str) -> Vec<DiffRow> {
    let mut rows = Vec::new();
    for hunk in line_diff(old, new) {
        rows.push(DiffRow { class: "gap", text: format!("line {}", hunk.new_start) });
        rows.extend(hunk.lines.into_iter().map(|line| DiffRow {
            class: match line.kind {
                LineKind::Both => "same",
                LineKind::Old => "del",
                LineKind::New => "add",
            },
            text: line.text,
        }));
    }
    rows
}

/// The `ccs` commands for a change; none if one of them would address an element by its path.
pub(super) fn readable_commands(before: &Document, after: &Document) -> Vec<String> {
    let commands = management::formats::commands::of_change(before, after);
    if commands.iter().any(|command| command.contains(" --exp")) { Vec::new() } else { commands }
}

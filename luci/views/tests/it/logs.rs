//! Tests of `views::history::logs`.

use backend::app::history::logs::{ClusterLog, LogChoice};
use management::wire::logs::LogEntry;
use management::wire::logs::{LogLevel, MergedEntry};
use views::history::logs::LogsPanel;

#[test]
fn equal_lines_of_the_members_are_one_row_and_the_failure_is_marked() {
    let lines = [
        (9000, "n1", "lost"),
        (5200, "n2", "lost"),
        (5100, "n2", "fencing"),
        (5000, "n1", "lost"),
        (4900, "n1", "lost"),
        (10, "n1", "ok"),
    ];
    let entry = |(ms, node, text): (u64, &str, &str)| MergedEntry {
        node: node.into(),
        entry: LogEntry { at_us: ms * 1000, level: LogLevel::Info, program: "rgmanager".into(), text: text.into() },
    };
    let choice = LogChoice { failure: "4000".into(), ..LogChoice::default() };
    let panel = LogsPanel::new("c", &choice, ClusterLog { entries: lines.map(entry).into(), ..ClusterLog::default() });
    let rows =
        Vec::from_iter(panel.rows.iter().map(|row| format!("{} {} {}", row.nodes.join("+"), row.text, row.is_failure)));
    assert_eq!(rows, ["n1 lost false", "n1+n2 lost false", "n2 fencing false", "n1 lost true", "n1 ok false"]);
}

//! No logic reads our own English: it uses typed fields, so that a text can be reworded.

use std::path::Path;

use super::sources::is_of_product;

/// The files that may take a sentence apart.
const READERS: [&str; 9] = [
    "shared/model/src/sentence.rs",
    "shared/model/src/status/legacy_texts.rs",
    // They translate, or put a text into other words.
    "luci/backend/src/language/",
    "luci/views/src/layout/problems.rs",
    "ricci/commands/src/heartbeat/ha_log.rs",
    // Each reads only what it has built itself.
    "shared/model/src/status/advice.rs",
    "shared/model/src/status/alarms.rs",
    "shared/management/src/health/checks/mod.rs",
    "shared/procedures/src/databases/add.rs",
];
const PARTS: [&str; 3] = [".args.get(", ".args.contains_key(", "sentence.args"];
const TEXTS: [&str; 4] = [".text", ".text()", ".reason", ".summary"];
const SEARCHES: [&str; 5] = ["contains", "starts_with", "ends_with", "strip_prefix", "split_once"];

pub(super) fn check(path: &Path, text: &str, complaints: &mut Vec<String>) {
    if !is_of_product(path) || READERS.iter().any(|reader| path.starts_with(reader)) {
        return;
    }
    let lines = text.lines().take_while(|line| *line != "#[cfg(test)]");
    for (index, _) in lines.enumerate().filter(|(_, line)| reads_text(line)) {
        complaints.push(format!(
            "{}:{}: this depends on the wording of a text; add a typed field (docs/architecture.md#texts)",
            path.display(),
            index + 1
        ));
    }
}

fn reads_text(line: &str) -> bool {
    let mut calls = TEXTS.iter().flat_map(|text| SEARCHES.map(|search| format!("{text}.{search}(\"")));
    PARTS.iter().any(|part| line.contains(part)) || (line.contains("(\"") && calls.any(|call| line.contains(&call)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_in_a_text_is_refused_outside_of_tests_and_readers() {
        let count = |path: &str, text: &str| {
            let mut complaints = Vec::new();
            check(Path::new(path), text, &mut complaints);
            complaints.len()
        };
        let search = "event.text.starts_with(\"Request fence \")";
        assert_eq!(count("luci/backend/src/scan.rs", search), 1);
        assert_eq!(count("luci/backend/src/scan.rs", "alarm.cause.args.get(\"method\")"), 1);
        assert_eq!(count("luci/backend/src/scan.rs", &format!("#[cfg(test)]\n{search}")), 0);
        assert_eq!(count("luci/backend/src/scan.rs", "output.contains(\"Access denied\")"), 0);
        assert_eq!(count("shared/model/src/status/legacy_texts.rs", search), 0);
    }
}

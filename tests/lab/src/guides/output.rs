//! Compares what a command printed with what its page shows, apart from times and IDs.

use std::sync::LazyLock;

use regex_lite::Regex;

/// In the page, this line stands for any number of lines.
const OMISSION: &str = "...";

/// The networks of the manual, and those of the lab.
const NETWORKS: [(&str, &str); 3] = [("192.0.2.", "10.77.0."), ("198.51.100.", "10.78.0."), ("203.0.113.", "10.79.0.")];

/// What differs from run to run.
const VARIABLE: [&str; 9] = [
    // Fingerprints, UUIDs and other IDs.
    r"\b[0-9A-Fa-f]{2}(:[0-9A-Fa-f]{2}){5,}\b",
    r"\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b",
    r"\b\d{8}-\d{6}[FDI](_\d{8}-\d{6}[DI])?\b",
    r"\b[0-9a-f]{8,}\b",
    // Dates and times of day.
    r"\b(Mon|Tue|Wed|Thu|Fri|Sat|Sun) [A-Z][a-z]{2} +\d+ [\d:]+ \d{4}\b",
    r"\b\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d(:?\d\d)?)?)?",
    r"\b\d\d:\d\d:\d\d(\.\d+)?\b",
    // Durations and sizes.
    r"\b\d+(\.\d+)? ?(ms|s|min|h)\b( \d+ (s|min)\b)?",
    r"\b\d+(\.\d+)? ?([kKMG]i?B|bytes)\b",
];

static VARIABLE_PARTS: LazyLock<Regex> = LazyLock::new(|| Regex::new(&VARIABLE.join("|")).expect("a valid pattern"));

pub(super) fn to_lab(text: &str) -> String {
    NETWORKS.iter().fold(text.to_owned(), |text, (manual, lab)| text.replace(manual, lab))
}

/// The output as the page would show it.
pub(super) fn to_manual(printed: &str) -> String {
    let text = NETWORKS.iter().fold(printed.to_owned(), |text, (manual, lab)| text.replace(lab, manual));
    text.lines().map(str::trim_end).collect::<Vec<_>>().join("\n").trim_matches('\n').to_owned()
}

pub(super) fn agrees(shown: &str, printed: &str) -> bool {
    lines_agree(&comparable(shown), &comparable(printed))
}

/// Columns are as wide as their values, so blanks are not compared.
fn comparable(text: &str) -> Vec<String> {
    let line = |line: &str| VARIABLE_PARTS.replace_all(line, "#").split_whitespace().collect::<Vec<_>>().join(" ");
    text.lines().map(line).filter(|line| !line.is_empty()).collect()
}

fn lines_agree(shown: &[String], printed: &[String]) -> bool {
    match shown {
        [] => printed.is_empty(),
        [first, rest @ ..] if first == OMISSION => (0..=printed.len()).any(|from| lines_agree(rest, &printed[from..])),
        [first, rest @ ..] => printed.first() == Some(first) && lines_agree(rest, &printed[1..]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_times_ids_blanks_and_omitted_lines_may_differ() {
        let cases = [
            ("prod @ Mon Jan  4 10:00:01 2027", "prod @ Tue Feb 16 23:59:59 2027", true),
            ("web  is down for 3 s", "web is down for 1 min 12 s", true),
            ("task 0badc0de at 2027-01-04 10:00:00", "task 12345678 at 2028-11-30 01:02:03", true),
            ("a\n...\nd", "a\nb\nc\nd", true),
            ("a\n...\nd", "a\nd", true),
            ("a\n...\nd", "a\nd\ne", false),
            ("a", "a\nb", false),
            ("a\nb", "a", false),
            ("web node1 started", "web node2 started", false),
            ("2 of 2 votes", "1 of 2 votes", false),
            ("192.0.2.80", "192.0.2.81", false),
        ];
        for (shown, printed, expected) in cases {
            assert_eq!(agrees(shown, printed), expected, "{shown} and {printed}");
        }
    }
}

//! Checks the list that maps RHEL 6 rules to scenarios. Every rule needs a scenario unless it is listed, with a reason,
//! as unable to occur. Called by `tidy`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};

use super::sources;

const MAP: &str = "tests/scenarios/README.md";
const STORIES: &str = "tests/scenarios";
const CANNOT_OCCUR_HEADING: &str = "Rules that cannot occur";

/// Sections of docs/reference/rhel6.md and how many rules each has, those that cannot occur included.
const SECTIONS: &[(&str, usize)] = &[
    ("results", 20),
    ("states", 10),
    ("admission", 13),
    ("start-failures", 7),
    ("recovery", 11),
    ("service-attributes", 13),
    ("domain-summary", 7),
    ("fault-isolation", 7),
    ("fence-methods", 16),
];

/// Rules that need no scenario, because no administrator action triggers them. Never add a rule that can occur.
const CANNOT_OCCUR: &[&str] = &[
    "results: -3 Service not mastered locally",
    "results: -14 S/Lang Script Error",
    "states: uninitialized, checking",
    "start-failures: a node without the configuration is asked again",
];

/// One item of a list, `- **rule** `scenario` …`, with the heading above it.
struct Line {
    number: usize,
    heading: String,
    rule: String,
    stories: Vec<String>,
    /// Whether text follows the rule.
    has_words: bool,
}

/// Compares the map with the scenario directory. Returns one line of counts.
pub(crate) fn check(complaints: &mut Vec<String>) -> Result<String> {
    let text = fs::read_to_string(MAP).with_context(|| format!("{MAP} cannot be read"))?;
    let mut files = Vec::new();
    sources::collect(Path::new(STORIES), "txt", &mut files)?;
    let present = files.iter().filter_map(|path| path.file_stem()).map(|stem| stem.to_string_lossy().into_owned());
    let present: BTreeSet<String> = present.collect();
    let exists = |path: &str| Path::new(path).exists();
    let lines = read_lines(&text);
    complaints.extend(compare(&lines, &present, &exists));
    let rules = lines.iter().filter(|line| section(line).is_some()).count();
    Ok(format!("{rules} rules in {MAP}, {} scenarios, {} rules that cannot occur", present.len(), CANNOT_OCCUR.len()))
}

fn read_lines(text: &str) -> Vec<Line> {
    let mut heading = String::new();
    let mut lines: Vec<Line> = Vec::new();
    let mut in_item = false;
    for (index, line) in text.lines().enumerate() {
        if let Some(title) = line.strip_prefix("## ") {
            title.clone_into(&mut heading);
        }
        let item = line.strip_prefix("- **").and_then(|item| item.split_once("**"));
        in_item = item.is_some() || in_item && line.starts_with("  ");
        if let Some((rule, _)) = item {
            let (heading, rule) = (heading.clone(), rule.to_owned());
            lines.push(Line { number: index + 1, heading, rule, stories: Vec::new(), has_words: false });
        }
        let Some(last) = lines.last_mut().filter(|_| in_item) else { continue };
        let rest = item.map_or(line, |(_, rest)| rest);
        last.stories.extend(rest.split('`').skip(1).step_by(2).map(str::to_owned));
        last.has_words |= rest.chars().any(char::is_alphanumeric);
    }
    lines
}

/// The section of docs/reference/rhel6.md that the rule in a line belongs to.
fn section(line: &Line) -> Option<&'static str> {
    SECTIONS.iter().map(|(name, _)| *name).find(|name| line.heading.ends_with(&format!("(rhel6.md#{name})")))
}

fn compare(lines: &[Line], present: &BTreeSet<String>, exists: &dyn Fn(&str) -> bool) -> Vec<String> {
    let mut complaints = Vec::new();
    for line in lines {
        let cannot_occur = line.heading == CANNOT_OCCUR_HEADING;
        if line.stories.is_empty() && !cannot_occur {
            complaints.push(format!("{MAP}:{}: \"{}\" has no story; write one", line.number, line.rule));
        }
        for story in &line.stories {
            let known = if story.contains('/') { exists(story) } else { present.contains(story) };
            if !known {
                complaints.push(format!("{MAP}:{}: there is no {story}; correct the name", line.number));
            }
        }
        if cannot_occur && !CANNOT_OCCUR.contains(&line.rule.as_str()) {
            complaints.push(format!("{MAP}:{}: \"{}\" may not be without a story", line.number, line.rule));
        } else if cannot_occur && !line.has_words {
            complaints.push(format!("{MAP}:{}: \"{}\" cannot occur; say why", line.number, line.rule));
        }
    }
    let left_over =
        |rule: &&&str| !lines.iter().any(|line| line.heading == CANNOT_OCCUR_HEADING && line.rule == **rule);
    for rule in CANNOT_OCCUR.iter().filter(left_over) {
        complaints.push(format!(
            "xtask/src/checks/stories.rs: \"{rule}\" is no longer in {MAP}; remove it from CANNOT_OCCUR"
        ));
    }
    for (name, expected) in SECTIONS {
        let shown = lines.iter().filter(|line| section(line) == Some(*name)).count();
        let without = CANNOT_OCCUR.iter().filter(|rule| rule.starts_with(&format!("{name}: "))).count();
        if shown + without < *expected {
            complaints.push(format!(
                "{MAP}: {name} has {expected} rules in docs/reference/rhel6.md, here {}",
                shown + without
            ));
        }
    }
    complaints
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complaints(text: &str, stories: &[&str]) -> String {
        let present = stories.iter().map(|&story| story.to_owned()).collect();
        compare(&read_lines(text), &present, &|path| path == "ricci/tests/there.rs").join("\n")
    }

    #[test]
    fn uncovered_rule_and_wrong_name_are_reported() {
        let text = "## Results (rhel6.md#results)\n\n- **0 Success**\n- **-1 Failure**\n  `gone`\n\
                    - **-18** `ricci/tests/there.rs`\n";
        let told = complaints(text, &["lonely"]);
        assert!(told.contains("tests/scenarios/README.md:3: \"0 Success\" has no story"), "{told}");
        assert!(told.contains("tests/scenarios/README.md:4: there is no gone"), "{told}");
        assert!(!told.contains("lonely"), "{told}");
        assert!(told.contains("results has 20 rules in docs/reference/rhel6.md, here 5"), "{told}");
        assert!(!told.contains("there.rs"), "{told}");
    }

    #[test]
    fn rule_without_scenario_must_be_exempt_and_give_a_reason() {
        let text = "## Rules that cannot occur\n- **states: started** x\n\
                    - **states: uninitialized, checking** reserved\n- **results: -14 S/Lang Script Error**\n";
        let told = complaints(text, &[]);
        assert!(told.contains("\"states: started\" may not be without a story"), "{told}");
        assert!(told.contains("\"results: -3 Service not mastered locally\" is no longer in"), "{told}");
        assert!(told.contains("\"results: -14 S/Lang Script Error\" cannot occur; say why"), "{told}");
        assert!(!told.contains("\"states: uninitialized, checking\""), "{told}");
    }
}

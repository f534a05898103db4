//! Keeps templates readable: short lines, and one block element per line.

use std::fs;
use std::path::Path;

use anyhow::Result;

use crate::checks::sources::collect;

const COLUMNS: usize = 120;

/// Elements that start a line of their own.
const BLOCKS: &[&str] = &[
    "article", "dd", "details", "div", "dl", "dt", "fieldset", "form", "h1", "h2", "h3", "header", "li", "nav", "ol",
    "p", "section", "table", "tbody", "td", "th", "thead", "tr", "ul",
];

pub(crate) fn check(complaints: &mut Vec<String>) -> Result<()> {
    let mut templates = Vec::new();
    collect(Path::new("templates"), "html", &mut templates)?;
    for path in templates {
        for (number, line) in fs::read_to_string(&path)?.lines().enumerate() {
            complaints.extend(fault(line).map(|fault| format!("{}:{}: {fault}", path.display(), number + 1)));
        }
    }
    Ok(())
}

fn fault(line: &str) -> Option<String> {
    if line.chars().count() > COLUMNS {
        return Some(format!("wrap this line at {COLUMNS} columns; a translated literal may span lines"));
    }
    let names = line.split('<').skip(1).filter_map(|tag| tag.split([' ', '>', '{']).next());
    let second = names.filter(|name| BLOCKS.contains(name)).nth(1)?;
    Some(format!("start a new line for <{second}>"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lines_and_second_blocks_are_refused() {
        assert_eq!(fault("<p class=\"x\"><a href=\"/\">–</a><progress></progress></p>"), None);
        assert_eq!(fault(&"…".repeat(COLUMNS)), None);
        assert!(fault(&"x".repeat(COLUMNS + 1)).is_some());
        assert_eq!(fault("<tr><td{% if x %} id=\"y\"{% endif %}>").as_deref(), Some("start a new line for <td>"));
    }
}

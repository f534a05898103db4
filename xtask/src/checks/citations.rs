//! Citations of documents: `rhel6.md#scores` in a comment, a link in a document. Fails on a document or section that
//! does not exist in the repository. Called by `tidy`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context as _, Result};

/// Directories with generated or third-party text.
const SKIPPED: &[&str] = &["target", ".git", "node_modules", "fixtures", "corpus"];
const ENDINGS: &[&str] = &["rs", "md", "toml", "html", "js", "css", "sql", "sh", "8", "service", "yml"];
const MARKDOWN: &str = ".md";
/// The section sign. Only standards are cited by number.
const SECTION_SIGN: char = '\u{a7}';

/// Markdown files by path from the root, each with the anchors of its headings.
struct Documents(BTreeMap<PathBuf, BTreeSet<String>>);

/// Checks every text file. Returns one line of counts.
pub(crate) fn check(complaints: &mut Vec<String>) -> Result<String> {
    let mut files = Vec::new();
    collect(Path::new("."), &mut files)?;
    let mut texts = Vec::new();
    for path in files {
        let text = fs::read_to_string(&path).with_context(|| format!("{} cannot be read", path.display()))?;
        texts.push((path, text));
    }
    let documents = Documents::of(&texts);
    let mut count = 0;
    for (path, text) in &texts {
        count += check_text(path, text, &documents, complaints);
    }
    Ok(format!("{count} citations of {} documents", documents.0.len()))
}

fn collect(folder: &Path, found: &mut Vec<PathBuf>) -> Result<()> {
    let entries = fs::read_dir(folder).with_context(|| format!("{} cannot be read", folder.display()))?;
    for entry in entries {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if path.is_dir() {
            if !SKIPPED.contains(&name.as_ref()) {
                collect(&path, found)?;
            }
        } else if path.extension().is_some_and(|ending| ENDINGS.iter().any(|known| ending == *known)) {
            found.push(path.strip_prefix(".").unwrap_or(&path).to_path_buf());
        }
    }
    found.sort();
    Ok(())
}

impl Documents {
    fn of(texts: &[(PathBuf, String)]) -> Self {
        let markdown = texts.iter().filter(|(path, _)| path.extension().is_some_and(|ending| ending == "md"));
        Self(markdown.map(|(path, text)| (path.clone(), anchors(text))).collect())
    }

    /// The documents that a citation in a file may mean: by path from the file's folder or from the root, else by name.
    fn find(&self, citing: &Path, cited: &str) -> Vec<&Path> {
        let beside = normalize(&citing.parent().unwrap_or(Path::new("")).join(cited));
        let exact = [beside, normalize(Path::new(cited))];
        if let Some((path, _)) = exact.iter().find_map(|path| self.0.get_key_value(path)) {
            return vec![path];
        }
        if cited.contains('/') {
            return Vec::new();
        }
        self.0.keys().filter(|path| path.file_name().is_some_and(|name| name == cited)).map(PathBuf::as_path).collect()
    }
}

fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => {
                normal.pop();
            }
            Component::CurDir => {}
            other => normal.push(other),
        }
    }
    normal
}

/// The anchors that GitHub gives to the headings of a document.
fn anchors(text: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut in_code = false;
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            in_code = !in_code;
        }
        let title = line.trim_start_matches('#');
        if in_code || title.len() == line.len() || !title.starts_with(' ') {
            continue;
        }
        let kept = title.trim().chars().filter(|&c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
        let anchor: String = kept.map(|c| if c == ' ' { '-' } else { c }).collect::<String>().to_lowercase();
        let repeated = (1..).map(|number| format!("{anchor}-{number}"));
        let free = std::iter::once(anchor.clone()).chain(repeated).find(|name| !found.contains(name));
        found.extend(free);
    }
    found
}

/// Reports each broken citation. Returns the total number of citations.
fn check_text(path: &Path, text: &str, documents: &Documents, complaints: &mut Vec<String>) -> usize {
    let mut count = 0;
    for (index, line) in text.lines().enumerate() {
        let place = format!("{}:{}", path.display(), index + 1);
        if line.contains(SECTION_SIGN) && !line.contains("RFC ") {
            complaints.push(format!("{place}: cite a section by document and heading: rhel6{MARKDOWN}#scores"));
        }
        for (cited, sections) in citations(line) {
            count += 1;
            let found = documents.find(path, &cited);
            let [document] = found[..] else {
                let problem = if found.is_empty() { "does not exist" } else { "exists more than once; cite its path" };
                complaints.push(format!("{place}: {cited} {problem}"));
                continue;
            };
            for section in sections.iter().filter(|section| !documents.0[document].contains(*section)) {
                complaints.push(format!("{place}: {} has no section #{section}", document.display()));
            }
        }
        let own = documents.0.get(path);
        for section in line.split("](#").skip(1).filter_map(|rest| rest.split(')').next()) {
            count += 1;
            if own.is_some_and(|anchors| !anchors.contains(section)) {
                complaints.push(format!("{place}: this document has no section #{section}"));
            }
        }
    }
    count
}

/// Documents that a line cites, each with its sections: `rhel6.md#states, #recovery` has two.
fn citations(line: &str) -> Vec<(String, Vec<String>)> {
    let in_path = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '/' | '_' | '-' | ':');
    let in_anchor = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-');
    let mut found = Vec::new();
    for (at, _) in line.match_indices(MARKDOWN) {
        let (before, after) = (&line[..at], &line[at + MARKDOWN.len()..]);
        let start = before
            .rfind(|c| !in_path(c))
            .map_or(0, |last| last + before[last..].chars().next().map_or(1, char::len_utf8));
        let name = &before[start..];
        // A pattern such as `*.md`, a longer extension, or a URL.
        if name.is_empty() || name.contains("://") || after.starts_with(|c: char| c.is_alphanumeric()) {
            continue;
        }
        let mut sections = Vec::new();
        let mut rest = after;
        while let Some(anchor) = rest.strip_prefix('#').or_else(|| rest.strip_prefix(", #")) {
            let end = anchor.find(|c| !in_anchor(c)).unwrap_or(anchor.len());
            // A format string: the name of the section is defined elsewhere.
            if end == 0 {
                break;
            }
            sections.push(anchor[..end].to_owned());
            rest = &anchor[end..];
        }
        found.push((format!("{name}{MARKDOWN}"), sections));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a text in which `~` stands for the Markdown extension, because this file is checked as well.
    fn complaints(path: &str, text: &str) -> String {
        let written_out = |text: &str| text.replace('~', MARKDOWN);
        let document = "# States of a service\n## `cman_tool`\n## Twice\n## Twice\n```\n# comment\n```\n";
        let texts = [("docs/a/one~", document), ("docs/b/two~", ""), ("docs/c/two~", "")]
            .map(|(path, text)| (PathBuf::from(written_out(path)), text.to_owned()));
        let mut complaints = Vec::new();
        check_text(Path::new(&written_out(path)), &written_out(text), &Documents::of(&texts), &mut complaints);
        complaints.join("\n")
    }

    #[test]
    fn existing_documents_and_sections_are_accepted() {
        for text in [
            "/// See one~#states-of-a-service, #cman_tool.",
            "(docs/a/one~#twice-1)",
            "https://example.com/lost~ and *~",
            "RFC 9110 \u{a7}12.5.4",
        ] {
            assert_eq!(complaints("engine/src/law.rs", text), "", "{text}");
        }
        assert_eq!(complaints("docs/b/two~", "[one](../a/one~#twice)"), "");
    }

    #[test]
    fn missing_documents_and_sections_are_reported_with_their_place() {
        let told = |text| complaints("engine/src/law.rs", text);
        assert_eq!(told("x\n// lost~#states"), format!("engine/src/law.rs:2: lost{MARKDOWN} does not exist"));
        assert!(told("one~#twice, #comment").ends_with("has no section #comment"));
        assert!(told("docs/b/one~").ends_with("does not exist"));
        assert!(told("two~").ends_with("exists more than once; cite its path"));
        assert!(told("design \u{a7}3.4").contains("cite a section by document and heading"));
        assert!(complaints("docs/a/one~", "[there](#nowhere)").ends_with("no section #nowhere"));
    }
}

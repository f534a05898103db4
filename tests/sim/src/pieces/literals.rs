//! The string literals of Rust code. Those of a parser and its tests contain every keyword that it knows.

use std::path::Path;

/// The literals in these files and folders of the repository.
pub fn literals(paths: &[&str]) -> Vec<String> {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    paths.iter().flat_map(|path| of_path(&repository.join(path))).collect()
}

fn of_path(path: &Path) -> Vec<String> {
    let Ok(entries) = std::fs::read_dir(path) else {
        let is_code = path.extension().is_some_and(|extension| extension == "rs");
        return std::fs::read_to_string(path).ok().filter(|_| is_code).map(|code| of_code(&code)).unwrap_or_default();
    };
    entries.flatten().flat_map(|entry| of_path(&entry.path())).collect()
}

fn of_code(mut code: &str) -> Vec<String> {
    let mut found = Vec::new();
    while let Some(start) = code.find(['"', '/', '\'']) {
        let (before, rest) = code.split_at(start);
        let after = |end: &str| rest[1..].split_once(end).unwrap_or_default();
        code = if rest.starts_with("//") {
            after("\n").1
        } else if !rest.starts_with('"') {
            rest.strip_prefix("'\"'").unwrap_or(&rest[1..])
        } else if before.ends_with("r#") {
            found.push(after("\"#").0.to_owned());
            after("\"#").1
        } else {
            let (literal, remaining) = unescape(&rest[1..]);
            found.push(literal);
            remaining
        };
    }
    found
}

/// The text up to the closing quote, and the code after it.
fn unescape(code: &str) -> (String, &str) {
    let (mut literal, mut characters) = (String::new(), code.chars());
    while let Some(character) = characters.next().filter(|character| *character != '"') {
        match (character == '\\').then(|| characters.next()).flatten() {
            None => literal.push(character),
            Some('n') => literal.push('\n'),
            Some('r') => literal.push('\r'),
            Some('t') => literal.push('\t'),
            Some('\n') => characters = characters.as_str().trim_start().chars(),
            Some(other) => literal.push(other),
        }
    }
    (literal, characters.as_str())
}

#[cfg(test)]
mod tests {
    #[test]
    fn literals_are_found_between_comments_and_characters() {
        let code = "// \"no\"\nf('\"', \"a=\\\"1\\\"\\n\\\n    b\", 2 / 1, r#\"<c d=\"//\"/>\"#);";
        assert_eq!(super::of_code(code), ["a=\"1\"\nb", "<c d=\"//\"/>"]);
    }
}

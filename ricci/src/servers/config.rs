//! Reads the configuration files of servers, and keeps the cluster's settings in a marked block at their end.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};

use machine::atomic_files;

use crate::host::programs::failed;
use crate::http::problem::ApiError;

pub(super) const ALL_ADDRESSES: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED)];

const BEGIN: &str = "# BEGIN settings for the cluster, written by ricci";
const END: &str = "# END settings for the cluster";
/// Limits for included files, which may include each other.
const DEPTH_MAX: usize = 8;
const FILES_MAX: usize = 2000;

/// The words of one setting. The first is its name, in lower case.
pub(crate) type Directive = Vec<String>;

/// How settings end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Syntax {
    /// With their line. A comment is a whole line.
    Lines,
    /// With a semicolon or a brace, as in nginx.
    Blocks,
}

pub(super) fn directives(text: &str, syntax: Syntax) -> Vec<Directive> {
    let directive = |part: &str| {
        let mut words: Directive = part.split_whitespace().map(|word| word.trim_matches(['"', '\'']).into()).collect();
        words.first_mut()?.make_ascii_lowercase();
        (!words[0].starts_with('#')).then_some(words)
    };
    match syntax {
        Syntax::Lines => text.lines().filter_map(directive).collect(),
        Syntax::Blocks => {
            let lines: Vec<&str> = text.lines().map(|line| line.split('#').next().unwrap_or_default()).collect();
            lines.join(" ").split([';', '{', '}']).filter_map(directive).collect()
        }
    }
}

/// The administrator's settings in a file and in those that it includes. `root`: the base of relative paths.
pub(crate) fn read(file: &Path, root: &Path, syntax: Syntax) -> Vec<Directive> {
    let mut reader = Reader { root, syntax, files: 0, found: Vec::new() };
    reader.read(file, 0);
    reader.found
}

struct Reader<'a> {
    root: &'a Path,
    syntax: Syntax,
    files: usize,
    found: Vec<Directive>,
}

impl Reader<'_> {
    fn read(&mut self, file: &Path, depth: usize) {
        self.files += 1;
        if depth > DEPTH_MAX || self.files > FILES_MAX || !file.is_file() {
            return;
        }
        let text = fs::read(file).unwrap_or_default();
        for directive in directives(&with_block(&String::from_utf8_lossy(&text), ""), self.syntax) {
            match directive.as_slice() {
                [name, pattern] if name == "include" || name == "includeoptional" => {
                    for file in matching(&self.root.join(pattern)) {
                        self.read(&file, depth + 1);
                    }
                }
                _ => self.found.push(directive),
            }
        }
    }
}

/// The files of a path whose last part may contain one `*`, or is a directory.
fn matching(pattern: &Path) -> Vec<PathBuf> {
    let pattern = if pattern.is_dir() { pattern.join("*") } else { pattern.to_owned() };
    let name = pattern.file_name().unwrap_or_default().to_string_lossy();
    let (Some((start, end)), Some(folder)) = (name.split_once('*'), pattern.parent()) else {
        return vec![pattern.clone()];
    };
    let fits = |name: &str| name.starts_with(start) && name.ends_with(end) && !name.starts_with('.');
    entries(folder)
        .into_iter()
        .filter(|path| path.file_name().is_some_and(|name| fits(&name.to_string_lossy())))
        .collect()
}

/// The entries of a directory, sorted; none if it cannot be read.
pub(super) fn entries(folder: &Path) -> Vec<PathBuf> {
    let mut entries: Vec<PathBuf> = fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path()).collect();
    entries.sort();
    entries
}

/// The values of the last setting with this name.
pub(super) fn last<'a>(directives: &'a [Directive], name: &str) -> Option<&'a [String]> {
    directives.iter().rfind(|directive| directive[0] == name).map(|directive| &directive[1..])
}

/// The first value of the last setting with this name.
pub(super) fn value<'a>(directives: &'a [Directive], name: &str) -> Option<&'a str> {
    last(directives, name)?.first().map(String::as_str)
}

/// The addresses that a server means by this word; none for a host name.
pub(super) fn addresses(word: &str) -> Vec<IpAddr> {
    match word.trim().trim_matches(['[', ']']) {
        "*" => ALL_ADDRESSES.to_vec(),
        "localhost" => vec![Ipv4Addr::LOCALHOST.into()],
        word => word.parse().into_iter().collect(),
    }
}

pub(super) fn covers(addresses: &[IpAddr], wanted: IpAddr) -> bool {
    addresses.iter().any(|one| *one == wanted || (one.is_unspecified() && one.is_ipv4() == wanted.is_ipv4()))
}

/// The text with these lines as the cluster's block, or without a block if there are none. A block without its end
/// mark is left alone.
fn with_block(text: &str, lines: &str) -> String {
    let mut text = text.to_owned();
    while let Some(end) = text.find(END)
        && let Some(begin) = text[..end].rfind(BEGIN)
    {
        let end = end + END.len();
        let end = end + usize::from(text[end..].starts_with('\n'));
        text.replace_range(begin..end, "");
    }
    if lines.is_empty() {
        return text;
    }
    let gap = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
    format!("{text}{gap}{BEGIN}\n{lines}{END}\n")
}

/// Replaces the cluster's block in a file, which keeps its owner and mode.
pub(super) fn write_block(file: &Path, lines: &str) -> Result<(), ApiError> {
    let file = &file.canonicalize().map_err(failed("read", file))?;
    let about = fs::metadata(file).map_err(failed("read", file))?;
    let text = fs::read_to_string(file).map_err(failed("read", file))?;
    atomic_files::write_atomic(file, with_block(&text, lines).as_bytes(), about.mode() & 0o777)?;
    Ok(chown(file, Some(about.uid()), Some(about.gid())).map_err(failed("write", file))?)
}

/// For tests with damaged text: the number of settings in each syntax, and the text with these lines as its block.
pub fn read_server_config(text: &str, lines: &str) -> ([usize; 2], String) {
    ([Syntax::Lines, Syntax::Blocks].map(|syntax| directives(text, syntax).len()), with_block(text, lines))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn block_is_replaced_and_the_rest_of_the_file_stays() {
        let first = with_block("port 6379", "bind a\n");
        assert_eq!(first, format!("port 6379\n{BEGIN}\nbind a\n{END}\n"));
        let second = with_block(&format!("{first}timeout 5\n"), "bind b\n");
        assert_eq!(second, format!("port 6379\ntimeout 5\n{BEGIN}\nbind b\n{END}\n"));
        let damaged = format!("{BEGIN}\nmine 1\n");
        assert_eq!(with_block(&with_block(&damaged, "bind a\n"), ""), damaged);
    }

    #[test]
    fn included_files_are_read_in_order_and_a_circle_ends() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
        write("main", "http { include *.conf; } # listen 1;\n");
        write("b.conf", "server { listen 81; }");
        write("a.conf", "server {\n  LISTEN\n  \"80\";\n}");
        write("circle", "include circle\nport 1");
        let found = read(&folder.path().join("main"), folder.path(), Syntax::Blocks);
        let ports: Vec<&str> = found.iter().filter(|it| it[0] == "listen").map(|it| it[1].as_str()).collect();
        assert_eq!(ports, ["80", "81"]);
        assert_eq!(value(&read(&folder.path().join("circle"), folder.path(), Syntax::Lines), "port"), Some("1"));
    }
}

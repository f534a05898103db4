//! What a file says, apart from its comments, its spaces and the names of nodes. The order of its lines counts.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::conf::services::service_files::matches;
use node::service_files::version::Digest;
use serde::{Deserialize, Serialize};

/// A file with this word differs on purpose.
pub(super) const MARK: &str = "node-specific";
/// Packages generate these with other secrets on each node.
const GENERATED: [&str; 3] = ["*.key", "*.secret", "/etc/mysql/debian.cnf"];
/// The same for lines in the settings of OpenLDAP.
const GENERATED_KEYS: [&str; 5] = ["entryuuid", "entrycsn", "createtimestamp", "modifytimestamp", "olcrootpw"];
/// With `id` behind it, such a key numbers the node.
const NUMBERED: [&str; 8] = ["server", "node", "broker", "router", "instance", "member", "host", "my"];
/// Indentation has a meaning there.
const INDENTED: [&str; 3] = [".py", ".yaml", ".yml"];

/// Names and addresses of nodes, longest first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeNames(Vec<String>);

impl NodeNames {
    pub fn new(names: impl IntoIterator<Item = String>) -> Self {
        let mut all = BTreeSet::new();
        for name in names.into_iter().map(|name| name.to_ascii_lowercase()) {
            all.extend(name.split('.').next().filter(|_| name.parse::<IpAddr>().is_err()).map(str::to_owned));
            all.insert(name);
        }
        let mut all: Vec<String> = all.into_iter().filter(|name| !name.is_empty() && name != "localhost").collect();
        all.sort_by_key(|name| std::cmp::Reverse(name.len()));
        Self(all)
    }

    /// Replaces the names that are whole words: the node `db` is not in `db_password`.
    fn blank(&self, line: &str) -> String {
        let joins = |letter: char| letter.is_alphanumeric() || "-_".contains(letter);
        self.0.iter().fold(line.to_owned(), |line, name| {
            let mut blanked = String::new();
            let mut done = 0;
            for (at, _) in line.to_ascii_lowercase().match_indices(name.as_str()) {
                let before = &line[..at];
                let after = &line[at + name.len()..];
                if !before.ends_with(joins) && !before.ends_with('.') && !after.starts_with(joins) {
                    blanked.extend([&line[done..at], "\0"]);
                    done = at + name.len();
                }
            }
            blanked + &line[done..]
        })
    }
}

/// The default is that of a folder, or of a file that does not exist.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentSummary {
    /// `None`: it has no settings.
    pub(super) settings: Option<Digest>,
    /// The lines that name a node, if there are any.
    pub(super) node_lines: Option<Digest>,
    /// It is or contains a key, a certificate or compiled data, which `settings` does not cover.
    pub(super) has_generated: bool,
    pub(super) is_marked: bool,
}

fn is_comment(line: &str) -> bool {
    ["#", ";", "// "].iter().any(|sign| line.starts_with(sign))
        && !line.starts_with("#!")
        && !line.starts_with("#include")
}

/// Packages generate only certificates that sign themselves.
fn is_issued_certificate(bytes: &[u8]) -> bool {
    let mut blocks = x509_parser::pem::Pem::iter_from_buffer(bytes).map_while(Result::ok);
    bytes.starts_with(b"-----BEGIN ")
        && blocks.any(|block| block.parse_x509().is_ok_and(|it| it.issuer() != it.subject()))
}

impl ContentSummary {
    pub fn of(path: &str, bytes: &[u8], names: &NodeNames) -> Self {
        let is_binary = bytes.contains(&0);
        // As Latin-1, every byte of any encoding counts.
        let text: String = if is_binary { String::new() } else { bytes.iter().copied().map(char::from).collect() };
        let is_marked = text.contains(MARK);
        if is_issued_certificate(bytes) {
            return Self { settings: Some(Digest::of(bytes)), node_lines: None, has_generated: false, is_marked };
        }
        if is_binary || text.starts_with("-----BEGIN ") || GENERATED.iter().any(|pattern| matches(pattern, path)) {
            return Self { settings: Some(Digest::of(&[])), node_lines: None, has_generated: true, is_marked };
        }
        // LDIF continues a line after a space.
        let text = if path.ends_with(".ldif") { text.replace("\n ", "") } else { text };
        // postconf appends its settings in random order, and continues a line after an indentation.
        let is_unordered = path.ends_with("/main.cf");
        let text = if is_unordered {
            let lines: Vec<&str> = text.lines().filter(|line| !is_comment(line.trim_ascii())).collect();
            lines.join("\n").replace("\n ", " ").replace("\n\t", " ")
        } else {
            text
        };
        // Such as a password that begins with a number sign.
        let is_one_word = text.split_ascii_whitespace().nth(1).is_none();
        let is_indented = INDENTED.iter().any(|ending| path.ends_with(ending));
        let mut settings = Vec::new();
        let mut node_lines = Vec::new();
        let mut has_generated = false;
        for whole in
            text.lines().filter(|line| !line.trim_ascii().is_empty() && (is_one_word || !is_comment(line.trim_ascii())))
        {
            let (words, quoted) = whole
                .split_at(whole.find(['"', '\'']).filter(|at| !whole[..*at].contains(" # ")).unwrap_or(whole.len()));
            let words: Vec<&str> = words.split_ascii_whitespace().take_while(|word| *word != "#").collect();
            let line = if is_indented {
                whole.to_owned()
            } else {
                words.join(" ").replace(" =", "=").replace("= ", "=") + quoted.trim_ascii()
            };
            let key = line.trim_ascii().split([' ', '=', ':']).next().unwrap_or_default().to_ascii_lowercase();
            let is_number =
                key.strip_suffix("id").is_some_and(|it| NUMBERED.contains(&it.trim_end_matches(['_', '-', '.'])));
            if GENERATED_KEYS.contains(&key.as_str()) {
                has_generated = true;
                continue;
            }
            let common = if is_number { key } else { names.blank(&line) };
            node_lines.extend((common != line).then_some(line));
            settings.push(common);
        }
        for lines in [&mut settings, &mut node_lines].into_iter().filter(|_| is_unordered) {
            lines.sort_by(|one, other| one.split('=').next().cmp(&other.split('=').next()));
        }
        let digest = |lines: Vec<String>| (!lines.is_empty()).then(|| Digest::of(lines.join("\n").as_bytes()));
        Self { settings: digest(settings), node_lines: digest(node_lines), has_generated, is_marked }
    }
}

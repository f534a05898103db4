//! Removes what programs quote from their settings, because a rejected line can contain a password without a label.
//!
//! A message about settings keeps its file, its line, and the usual words of error messages. Quotation marks cannot
//! delimit the rest: programs do not escape them, or use none. rgmanager calls this for the output of failures and
//! trials, and `wire::logs` for the journal. `masking` hides known and labelled secrets.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::LazyLock;

/// Replaces the removed words.
pub const HIDDEN: &str = "(hidden)";
/// How many lines can continue a message.
pub const FOLLOWING_MAX: usize = 32;

/// How nginx, HAProxy and Redis reject their settings.
const FATAL: [&str; 4] = ["[emerg]", "[ALERT]", "Reading the configuration file", ">>> '"];
/// Other messages about settings that name no line: of HAProxy, Apache and systemd.
const NOTICES: [&str; 3] = [": config : ", "AH00111", "environment assignment"];
/// With one of these words, any program reports a value that it rejects.
const REJECTING: &str = "bad illegal invalid malformed parse parsing syntax unexpected unknown unrecognised unrecognized unterminated value";
/// Of files with settings outside of /etc.
const ENDINGS: &str = ".cfg .cnf .conf .env .ini .json .properties .service .toml .xml .yaml .yml conf.py config.php config.py settings.py";
/// A word that begins with another slash may be a password in Base64.
const FOLDERS: &str = "/bin/ /data/ /dev/ /etc/ /home/ /lib/ /mnt/ /opt/ /run/ /sbin/ /srv/ /tmp/ /usr/ /var/";
/// Beginnings that rgmanager reads.
const LABELS: [&str; 2] = ["ocf-exit-reason:", "Cause: "];
const QUOTES: [char; 3] = ['"', '\'', '`'];

/// The names of settings, in lower case. A word that is one of them, or a typo of one, is no secret.
const SETTINGS: &str = include_str!("quotes_settings.txt");
/// What stands beside the name of a setting in a message.
const BESIDE_SETTING: [&str; 6] = ["command", "directive", "keyword", "parameter", "section", "variable"];

static WORDS: LazyLock<BTreeSet<&str>> =
    LazyLock::new(|| include_str!("quotes_words.txt").split_whitespace().chain(REJECTING.split(' ')).collect());

/// Reads the lines of one program in their order.
#[derive(Debug, Default)]
pub struct Quotes {
    /// How many further lines can belong to the last message about settings.
    left: usize,
    /// The last line has announced another one.
    is_continued: bool,
    /// nginx quotes a value with its line breaks.
    is_in_value: bool,
}

impl Quotes {
    pub fn hide(&mut self, text: &str) -> String {
        text.split('\n').map(|line| self.line(line)).collect::<Vec<_>>().join("\n")
    }

    fn line(&mut self, line: &str) -> String {
        let is_excerpt = line.starts_with([' ', '\t']) || line.contains(" | ");
        let follows = self.left > 0 && (self.is_continued || self.is_in_value || is_excerpt);
        let has_place = names_a_place(line);
        if has_place || FATAL.iter().chain(&NOTICES).any(|mark| line.contains(mark)) {
            self.left = FOLLOWING_MAX;
            self.is_in_value = !has_place && line.matches('"').count() % 2 == 1;
        } else if follows {
            self.left -= 1;
        } else {
            self.left = 0;
            return without_arguments(line).or_else(|| without_value(line)).unwrap_or_else(|| line.to_owned());
        }
        self.is_continued = is_continued(line);
        // Such a line of Redis is only a quote, so even its usual words can be parts of a password.
        if line.starts_with(">>> '") { format!(">>> {HIDDEN}") } else { reduce(line) }
    }
}

/// The output of one program without what it quotes from its settings.
pub fn hide(text: &str) -> String {
    Quotes::default().hide(text)
}

/// The first message that rejects settings, as one line.
pub fn rejection(lines: &[&str]) -> Option<String> {
    let is_rejection = |line: &&str| {
        let is_harmless = ["warn", "ignoring"].iter().any(|word| line.to_lowercase().contains(word));
        FATAL.iter().any(|mark| line.contains(mark)) || (names_a_place(line) && rejects(line) && !is_harmless)
    };
    let message = &lines[lines.iter().position(is_rejection)?..];
    let count = message.iter().position(|line| !is_continued(line)).map_or(message.len(), |last| last + 1);
    Some(message[..count].join(" "))
}

/// Keeps only the harmless words of a line that is known to be about settings. It also drops the time and process ID.
pub fn reduce(line: &str) -> String {
    let rest = LABELS.iter().find_map(|label| line.strip_prefix(label)).unwrap_or(line).trim_start();
    let words: Vec<&str> = rest.split_whitespace().collect();
    let mut kept = Vec::new();
    let mut has_begun = rest.starts_with(QUOTES);
    let mut is_quoted = false;
    for (at, word) in words.iter().enumerate() {
        has_begun |= word.contains(char::is_alphabetic) && !word.starts_with('[');
        is_quoted |= word.starts_with(QUOTES);
        // A password can consist of usual words.
        let is_usual = !is_quoted && WORDS.contains(bare(word).to_lowercase().as_str());
        if is_usual || is_harmless(&words, at) || is_setting(&words, at) {
            kept.push(*word);
        } else if has_begun && kept.last() != Some(&HIDDEN) {
            kept.push(HIDDEN);
        }
        is_quoted &= !word.trim_end_matches([')', ']', ',', '.', ':', ';']).ends_with(QUOTES);
    }
    format!("{}{}", &line[..line.len() - rest.len()], kept.join(" "))
}

/// Whether a word is the setting that a message is about: `unknown directive "lisen"`, `"listen" directive`. Any other
/// word in that place can be the end of a password, so it must resemble a known setting.
fn is_setting(words: &[&str], at: usize) -> bool {
    let is_label = |word: &&str| BESIDE_SETTING.contains(&bare(word));
    let name = bare(words[at]).to_lowercase();
    // No known setting has a digit or a symbol, but a password such as `Server1` does.
    if !name.chars().all(|letter| letter.is_ascii_alphabetic() || "-_".contains(letter)) {
        return false;
    }
    let typos = match name.len() {
        0..4 => return false,
        4 => 0,
        5..9 => 1,
        _ => 2,
    };
    (words[..at].last().is_some_and(is_label) || words.get(at + 1).is_some_and(is_label))
        && SETTINGS.split_whitespace().any(|known| is_within_typos(name.as_bytes(), known.as_bytes(), typos))
}

/// A typo adds, drops or changes a letter, or swaps two.
fn is_within_typos(one: &[u8], other: &[u8], typos: usize) -> bool {
    let same = one.iter().zip(other).take_while(|(a, b)| a == b).count();
    let rest = |skipped: usize, other_skipped: usize| {
        let rests = one.get(same + skipped..).zip(other.get(same + other_skipped..));
        rests.is_some_and(|(one, other)| is_within_typos(one, other, typos - 1))
    };
    let is_swapped = matches!((&one[same..], &other[same..]), ([a, b, ..], [c, d, ..]) if a == d && b == c);
    one == other || (typos > 0 && (rest(1, 0) || rest(0, 1) || rest(1, 1) || (is_swapped && rest(2, 2))))
}

/// Without the punctuation around it.
fn bare(word: &str) -> &str {
    word.trim_start_matches(|letter| "\"'`([".contains(letter))
        .trim_end_matches(|letter| "\"'`()],.:;".contains(letter))
}

fn is_number(text: &str) -> bool {
    (1..=5).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The path in `/etc/a.conf` or `/etc/a.conf:3`, and whether a number follows it.
fn path(word: &str) -> Option<(&str, bool)> {
    let (path, numbers) = bare(word).split_once(':').unwrap_or((bare(word), ""));
    let is_plain = path.chars().all(|letter| letter.is_alphanumeric() || "/._-@*".contains(letter));
    (is_plain && numbers.split_terminator(':').all(is_number)).then_some((path, !numbers.is_empty()))
}

fn has_settings(path: &str) -> bool {
    path.starts_with("/etc/") || (path.contains('.') && ENDINGS.split(' ').any(|ending| path.ends_with(ending)))
}

pub(super) fn is_file(word: &str) -> bool {
    path(word).is_some_and(|(path, _)| has_settings(path) || FOLDERS.split(' ').any(|folder| path.starts_with(folder)))
}

/// Whether the line names a line in a file with settings.
fn names_a_place(line: &str) -> bool {
    let words: Vec<&str> = line.split_whitespace().collect();
    let has_number = (1..words.len()).any(|at| is_line_number(&words, at));
    let mut paths = words.iter().filter(|word| word.contains(['/', '.'])).filter_map(|word| path(word));
    paths.any(|(path, is_numbered)| (is_numbered || has_number) && has_settings(path))
        || (has_number && line.contains("Syntax error on line"))
}

/// As in `line 3`, or in `sh: 3:` and `/etc/init.d/app: 3:` of dash.
fn is_line_number(words: &[&str], at: usize) -> bool {
    let Some(before) = words[..at].last() else { return false };
    let is_of_dash = at == 1 && before.ends_with(':') && words[at].ends_with(':');
    (is_of_dash || before.trim_matches(['(', ':']).eq_ignore_ascii_case("line")) && is_number(bare(words[at]))
}

fn is_harmless(words: &[&str], at: usize) -> bool {
    let word = words[at];
    let text = bare(words[at]);
    let is_place = |(path, is_numbered): (&str, bool)| {
        path.starts_with('/') && (is_numbered || (at >= 2 && words[at - 1] == "of" && is_line_number(words, at - 2)))
    };
    let is_error_number = word.starts_with('(') && word.ends_with(':') && text.len() <= 3 && is_number(text);
    let is_position = at > 0 && ["column", "position"].contains(&words[at - 1]) && text.len() <= 3 && is_number(text);
    is_file(word)
        || is_position
        || (word.len() <= 4 && !word.contains(char::is_alphanumeric))
        || path(word).is_some_and(is_place)
        || is_line_number(words, at)
        || is_error_number
        || text.strip_prefix("AH").is_some_and(is_number)
        || [word, text].iter().any(|address| address.parse::<SocketAddr>().is_ok())
}

/// Apache ends such a line with a colon. Redis needs three lines: the place, the quote, and the reason.
fn is_continued(line: &str) -> bool {
    line.trim_end().ends_with(':') || line.starts_with(">>> ") || line.starts_with("Reading the configuration file")
}

fn rejects(line: &str) -> bool {
    let mut words = line.split(|letter: char| !letter.is_alphabetic());
    words.any(|word| REJECTING.split(' ').any(|rejecting| word.eq_ignore_ascii_case(rejecting)))
}

/// For a message that names no file, such as `unknown variable 'a=b'`: reduces it from its first quotation mark to
/// the last one. The marks in a line of JSON quote nothing.
fn without_value(line: &str) -> Option<String> {
    let opens = |at: &usize| {
        let before = &line[..*at];
        let is_json =
            line.starts_with('{') && before.trim_end().ends_with(['{', ':', ',']) && line[*at..].starts_with('"');
        !is_json && !before.ends_with(char::is_alphanumeric)
    };
    let (before, quoted) = line.split_at(line.match_indices(QUOTES).map(|(at, _)| at).find(opens)?);
    let last = quoted.rfind(QUOTES).filter(|last| *last > 0 && quoted[*last..].starts_with(&quoted[..1]));
    let end = last.and_then(|last| Some(last + quoted[last..].find(' ')?)).unwrap_or(quoted.len());
    rejects(line).then(|| format!("{before}{}{}", reduce(&quoted[..end]), &quoted[end..]))
}

/// `systemctl status` quotes the commands of a unit, and lists its processes with their arguments.
fn without_arguments(line: &str) -> Option<String> {
    let listed =
        ["Process: ", "├─", "└─"].iter().find_map(|mark| line.trim_start_matches([' ', '│']).strip_prefix(mark))?;
    let rest = listed.trim_start().splitn(3, ' ').nth(2)?;
    let (arguments, result) = rest.split_at(rest.rfind("(code=").unwrap_or(rest.len()));
    let reduced = format!("{} {result}", reduce(arguments));
    Some(format!("{}{}", &line[..line.len() - rest.len()], reduced.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As the programs of Debian 12 print them, and what remains.
    const MESSAGES: [(&str, &str); 15] = [
        ("bad login 'SECRET' at db7: try again", "bad login (hidden) at db7: try again"),
        (
            "2026/12/31 12:17:44 [emerg] 22#22: invalid port in upstream \"shop:SECRET@10.0.0.1\" in /web/site:7",
            "[emerg] invalid port in upstream (hidden) in /web/site:7",
        ),
        (
            "nginx: [emerg] unknown directive \"x\nSECRET\nx\" in /etc/n:3\nBye Anna",
            "nginx: [emerg] unknown directive (hidden)\n(hidden)\n(hidden) in /etc/n:3\nBye Anna",
        ),
        ("nginx: [emerg] unknown \"SECRET\" variable", "nginx: [emerg] unknown (hidden) variable"),
        (
            "AH00526: Syntax error on line 1 of /web/site:\nIllegal option SECRET\nBye Anna",
            "AH00526: Syntax error on line 1 of /web/site:\nIllegal option (hidden)\nBye Anna",
        ),
        (
            "[ALERT]    (22) : config : parsing [/etc/h.cfg:4]: unmatched quote at position 13:\n  auth \"a:SECRET",
            "[ALERT] : config : parsing [/etc/h.cfg:4]: unmatched quote at position 13:\n  (hidden)",
        ),
        (
            "Reading the configuration file, at line 1\n>>> 'requirepass two SECRET'\nwrong number of arguments",
            "Reading the configuration file, at line 1\n>>> (hidden)\nwrong number of arguments",
        ),
        ("0 [ERROR] mariadbd: unknown variable 'pasword=SECRET'", "0 [ERROR] mariadbd: unknown variable (hidden)"),
        (
            "LOG:  syntax error in file \"/db/postgresql.conf\" line 1, near token \"SECRET\"",
            "LOG: syntax error in file \"/db/postgresql.conf\" line 1, near token (hidden)",
        ),
        ("invalid value for parameter \"port\": \"SECRET\"", "invalid value for parameter (hidden)"),
        ("sh: 1: /etc/default/a: SECRET: not found", "sh: 1: /etc/default/a: (hidden) not found"),
        ("/a/.env: line 1: SECRET: command not found", "/a/.env: line 1: (hidden) command not found"),
        ("  File \"/a/settings.py\", line 1\n    A=(SECRET", "  File \"/a/settings.py\", line 1\n    (hidden)"),
        (
            "    Process: 7 ExecStart=/bin/app -p SECRET /etc/a.conf (code=exited, status=1/FAILURE)",
            "    Process: 7 ExecStart=/bin/app (hidden) /etc/a.conf (code=exited, status=1/FAILURE)",
        ),
        ("ocf-exit-reason:SECRET is invalid in a.ini:2", "ocf-exit-reason:(hidden) is invalid in a.ini:2"),
    ];

    #[test]
    fn message_keeps_its_place_and_its_reason() {
        for (message, expected) in MESSAGES {
            assert_eq!(hide(message), expected);
        }
    }

    #[test]
    fn no_part_of_a_password_remains() {
        let separators = ["", " ", "\"", "'", "\" in \"", " /", ":", "@", "=", "\t", "\\", "密"];
        for (message, _) in MESSAGES {
            for (first, second) in separators.iter().flat_map(|first| separators.map(|second| (first, second))) {
                let hidden = hide(&message.replace("SECRET", &format!("Zq7{first}4711{second}Zq7")));
                assert!(!hidden.contains("Zq7") && !hidden.contains("4711"), "{hidden}");
            }
        }
    }

    #[test]
    fn usual_words_are_hidden_between_quotation_marks() {
        assert_eq!(hide("[emerg] unknown \"open the file\" in /etc/n:3"), "[emerg] unknown (hidden) in /etc/n:3");
    }

    #[test]
    fn message_without_a_value_stays_whole() {
        for text in [
            "nginx: [emerg] unknown directive \"lisen\" in /etc/nginx/conf.d/a.conf:1",
            "nginx: [emerg] \"proxy_pass\" directive is not allowed here in /etc/nginx/a.conf:3",
            "nginx: [emerg] directive \"listen\" is not terminated by \";\" in /etc/nginx/a.conf:3",
            "nginx: [emerg] a duplicate default server for 0.0.0.0:80 in /etc/nginx/a.conf:2",
            "Syntax error on line 1 of /etc/a.conf:\nInvalid command 'DocumentRot', perhaps misspelled or defined by a \
             module not included in the server configuration",
            "Syntax error on line 9 of /etc/a.conf:\nCannot define multiple Listeners on the same IP:port",
            "[ALERT] : config : parsing [/etc/h.cfg:4]: unknown keyword 'balanse' in 'backend' section",
            "[ALERT] : config : parsing [/etc/h.cfg:9]: Missing LF on last line, file might have been truncated at position 7.",
        ] {
            assert_eq!(hide(text), text);
        }
    }

    #[test]
    fn word_in_the_place_of_a_setting_is_hidden_unless_it_resembles_one() {
        for word in ["hunter", "Tr0ub4dor", "listen4711", "rootpw", "sesame", "Server1", "b@ckend", "Keepalive24"] {
            let hidden = hide(&format!("[emerg] unknown directive \"{word}\" in /etc/n:3"));
            assert_eq!(hidden, "[emerg] unknown directive (hidden) in /etc/n:3");
        }
    }

    #[test]
    fn other_causes_stay() {
        for text in [
            "nginx: [emerg] bind() to [::]:80 failed (98: Address already in use)",
            "nginx: [emerg] open() \"/var/log/a/b.log\" failed (2: No such file or directory)",
            "main.go:33: cannot reach db7\n  File \"/opt/shop/app.py\", line 3\n    import redis\nNo module named 'redis'",
            "mount: /data: can't read superblock, bad disk\n",
            "app.service: Failed with result 'exit-code'.",
            r#"{"level":"error","msg":"unexpected answer of db7"}"#,
            "    Process: 7 ExecStart=/bin/app (code=exited, status=1/FAILURE)",
        ] {
            assert_eq!(hide(text), text);
        }
    }
}

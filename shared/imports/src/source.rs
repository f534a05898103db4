//! Normalizes the files of any format: encodings, line ends, and characters that a web page or a Chinese input method
//! substituted for ASCII. Used by each file's parser.

use model::conf::document::encoding::{DecodedText, NotText};
use model::sentence;

use crate::{File, Report};

/// Maximum file size. Heartbeat's own samples are about 10 KiB.
pub const BYTES_MAX: usize = 64 * 1024;

/// Where a `#` begins a comment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comments {
    Anywhere,
    /// Only as the first character of a line.
    AtStart,
}

/// A line without its comment and leading white space. Trailing white space is kept because it matters after a
/// backslash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Line {
    /// One-based.
    pub(crate) number: u32,
    pub(crate) text: String,
    /// The same part of the line as written, for passwords.
    pub(crate) raw: String,
    /// The text was normalized and differs from what the old program would read.
    pub(crate) is_repaired: bool,
}

/// The text of a file without its byte order mark. An invalid byte becomes U+FFFD, which is harmless in comments.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    Ok(DecodedText::of(bytes).lossy()?.trim_start_matches('\u{feff}').to_owned())
}

/// The text of a file; empty if the file cannot be used. `if_missing` says where to find the file.
pub(crate) fn usable<'t>(text: Option<&'t str>, file: File, if_missing: &'static str, report: &mut Report) -> &'t str {
    let Some(text) = text else {
        report.error(
            file.whole(),
            "file-missing",
            sentence!("the file {file} is missing", file = file.name()),
            if_missing,
        );
        return "";
    };
    if text.len() > BYTES_MAX {
        let text =
            sentence!("the file {file} is larger than {limit} KiB", file = file.name(), limit = BYTES_MAX / 1024);
        report.error(file.whole(), "file-too-large", text, "remove comments");
        return "";
    }
    report_undecoded(text, file, report);
    text
}

/// Reports the first line that has bytes of an unknown encoding outside its comment.
pub(crate) fn report_undecoded(text: &str, file: File, report: &mut Report) {
    let lines = lines(text, Comments::Anywhere);
    if let Some(line) = lines.iter().find(|line| line.text.contains(char::REPLACEMENT_CHARACTER)) {
        let text = "the line contains characters that are not UTF-8";
        let hint = "convert the file to UTF-8 with iconv";
        report.warning(file.line(line.number), "encoding", text, hint);
    }
}

/// The text without a byte order mark, and with a line feed for every kind of line end. A file that was converted for
/// Windows twice has two carriage returns.
fn with_line_feeds(text: &str) -> String {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    text.replace("\r\r\n", "\n").replace("\r\n", "\n").replace(['\r', '\u{85}', '\u{2028}', '\u{2029}'], "\n")
}

/// All lines, including empty ones.
pub(crate) fn lines(text: &str, comments: Comments) -> Vec<Line> {
    (1..).zip(with_line_feeds(text).split('\n')).map(|(number, line)| clean(number, line, comments)).collect()
}

fn clean(number: u32, raw: &str, comments: Comments) -> Line {
    let mut line = Line { number, text: String::with_capacity(raw.len()), raw: String::new(), is_repaired: false };
    for c in raw.chars() {
        let plain = plain(c);
        if plain == Some('#') && (comments == Comments::Anywhere || line.text.is_empty()) {
            break;
        }
        if line.text.is_empty() && plain.is_some_and(char::is_whitespace) {
            continue;
        }
        line.is_repaired |= plain != Some(c);
        line.text.extend(plain);
        line.raw.push(c);
    }
    line
}

/// Replaces typographic characters from web pages and word processors with ASCII, except inside quotes and comments.
/// For files in which quotes are significant, such as `ldirectord.cf`.
pub(crate) fn with_plain_characters(text: &str) -> String {
    let text = with_line_feeds(text);
    let mut is_quoted = false;
    let mut is_comment = false;
    let replace = |c: char| {
        let is_quote = matches!(c, '"' | '\u{201c}'..='\u{201f}' | '\u{ff02}');
        match c {
            '\n' => {
                is_quoted = false;
                is_comment = false;
            }
            '#' if !is_quoted => is_comment = true,
            _ if is_quote && !is_comment => {
                is_quoted = !is_quoted;
                return Some('"');
            }
            _ if !is_quoted && !is_comment && !c.is_ascii() => return plain(c),
            _ => {}
        }
        Some(c)
    };
    text.chars().filter_map(replace).collect()
}

/// The intended character; `None` for one that has no meaning in these files.
fn plain(c: char) -> Option<char> {
    match c {
        '\t' => Some(c),
        // Full-width forms of the printable ASCII characters.
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(c) - 0xfee0).and_then(plain),
        '\u{3000}' | '\u{a0}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{205f}' => Some(' '),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => Some('-'),
        '\u{3002}' | '\u{ff61}' => Some('.'),
        '\u{3001}' => Some(','),
        '"' | '\'' | '`' | '\u{2018}'..='\u{201f}' => None,
        '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => None,
        _ if c.is_control() => None,
        _ => Some(c),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(text: &str) -> Vec<(String, bool)> {
        lines(text, Comments::Anywhere).into_iter().map(|line| (line.text, line.is_repaired)).collect()
    }

    #[test]
    fn characters_of_web_pages_and_windows_become_plain() {
        let table = [
            ("\u{feff}node a", "node a", false),
            ("  \tnode a # b", "node a ", false),
            ("\u{3000}node\u{a0}a", "node a", true),
            ("ＩＰａｄｄｒ：：１０。０。０。１／２４", "IPaddr::10.0.0.1/24", true),
            ("node “a”", "node a", true),
            ("mysql–server", "mysql-server", true),
            ("＃ node a", "", false),
            ("node\u{1b}[31m a", "node[31m a", true),
        ];
        for (text, expected, is_repaired) in table {
            assert_eq!(texts(text), [(expected.to_owned(), is_repaired)], "{text:?}");
        }
    }

    #[test]
    fn lines_keep_their_numbers() {
        let numbers: Vec<_> = lines("a\r\r#c\r\nb", Comments::Anywhere).into_iter().map(|line| line.number).collect();
        assert_eq!(numbers, [1, 2, 3, 4]);
    }

    #[test]
    fn files_in_utf_16_are_read() {
        let little = [0xff, 0xfe, b'a', 0, b'\n', 0, 0x2d, 0x4e];
        let big = [0xfe, 0xff, 0, b'a', 0, b'\n', 0x4e, 0x2d];
        assert_eq!(decode(&little).unwrap(), "a\n中");
        assert_eq!(decode(&big).unwrap(), "a\n中");
        assert_eq!(decode(b"\xb6\xd4 a").unwrap(), "\u{fffd}\u{fffd} a");
        assert_eq!(decode(b"\xef\xbb\xbfnode a").unwrap(), "node a");
        assert_eq!(decode(&little[2..]), Err(NotText::NulBytes));
    }

    #[test]
    fn quotes_and_comments_keep_their_characters() {
        let table = [
            ("\u{feff}autoreload=yes", "autoreload=yes"),
            ("\u{a0}\u{a0}\u{a0}\u{a0}request=“好，了”", "    request=\"好，了\""),
            ("virtual＝192.0.2.80：80 # 网站：“a”", "virtual=192.0.2.80:80 # 网站：“a”"),
            ("receive=\"a#b，\" ＃\nreal＝x", "receive=\"a#b，\" #\nreal=x"),
        ];
        for (text, expected) in table {
            assert_eq!(with_plain_characters(text), expected, "{text:?}");
        }
    }
}

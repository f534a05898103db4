//! `authkeys`, the keys that sign Heartbeat's messages: `auth NUMBER`, then `NUMBER METHOD KEY` for each key. Corosync
//! gets a new key, so this module only reports errors. Keys are never stored or shown.

use crate::File;
use crate::report::{Outcome, Report};
use crate::source::{Comments, Line, lines};
use model::sentence;

/// The highest key number that Heartbeat accepts.
const NUMBER_MAX: u32 = 15;

const NEW_KEY: &str = "corosync gets a new key, and its traffic is encrypted";
const REFUSED: &str = "Heartbeat does not start with this line";

/// Heartbeat only checks whether others can read the file.
const READABLE: u32 = 0o044;

/// Reports each line. `mode` has the permissions of the file, if they are known.
pub fn read(text: &str, mode: Option<u32>, report: &mut Report) {
    if let Some(mode) = mode.filter(|mode| mode & READABLE != 0) {
        let mode = format!("{:o}", mode & 0o777);
        let text = sentence!("other users can access the file (mode {mode}); Heartbeat does not start", mode);
        report.warning(File::Authkeys.whole(), "authkeys-mode", text, "ignored; the old keys are not used");
    }
    let mut selected = None;
    let mut keys = Vec::new();
    for line in lines(text, Comments::AtStart) {
        let words: Vec<&str> = line.text.split_whitespace().collect();
        match words[..] {
            [] => {}
            ["auth", number, ..] => {
                selected = Some((line.number, number.parse::<u32>().ok()));
                report_fate(&line, &words, Outcome::Translated, report);
            }
            _ => {
                if selected.is_none() {
                    let text = "Heartbeat does not find this key, because it comes before the auth line";
                    report.warning(File::Authkeys.line(line.number), "key-before-auth", text, NEW_KEY);
                }
                keys.extend(words[0].parse::<u32>().ok().filter(|_| selected.is_some()));
                check_key(&line, &words, report);
                report_fate(&line, &words, Outcome::Dropped, report);
            }
        }
    }
    match selected {
        None => {
            let text = "the file has no auth line; Heartbeat does not start";
            report.warning(File::Authkeys.whole(), "auth-missing", text, NEW_KEY);
        }
        Some((line, number)) if number.is_none_or(|number| !keys.contains(&number)) => {
            let text = "the auth line selects a key that the file does not contain";
            report.warning(File::Authkeys.line(line), "key-missing", text, NEW_KEY);
        }
        Some(_) => {}
    }
}

/// Any other word could be part of a key.
fn is_harmless(word: &str) -> bool {
    matches!(word, "auth" | "crc" | "md5" | "sha1") || word.parse::<u8>().is_ok()
}

fn report_fate(line: &Line, words: &[&str], outcome: Outcome, report: &mut Report) {
    let mut shown: Vec<&str> = words.iter().take(2).copied().take_while(|word| is_harmless(word)).collect();
    if shown.len() < words.len() {
        shown.push("***");
    }
    report.fate(File::Authkeys.line(line.number), &shown.join(" "), outcome, NEW_KEY);
}

/// Heartbeat reads exactly three words.
fn check_key(line: &Line, words: &[&str], report: &mut Report) {
    let place = File::Authkeys.line(line.number);
    let number_is_valid = words[0].parse::<u32>().is_ok_and(|number| number <= NUMBER_MAX);
    if !number_is_valid {
        let text = sentence!("the line does not begin with the number of a key (1 to {limit})", limit = NUMBER_MAX);
        return report.warning(place, "key-number", text, REFUSED);
    }
    match words[1..] {
        ["crc"] => {
            let text = "crc detects damaged messages but not forged ones";
            report.note(place, "key-weak", text, NEW_KEY);
        }
        ["crc", ..] => report.warning(place, "key-unexpected", "the crc method does not take a key", REFUSED),
        ["md5" | "sha1"] => report.warning(place, "key-missing", "the key is missing", REFUSED),
        ["md5" | "sha1", _] => {}
        ["md5" | "sha1", ..] => {
            let text = "Heartbeat uses only the third word as key and ignores the rest";
            report.warning(place, "key-words", text, NEW_KEY);
        }
        _ => report.warning(place, "key-method", "the method is not crc, md5 or sha1", REFUSED),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(text: &str, mode: u32) -> Vec<&'static str> {
        let mut report = Report::default();
        read(text, Some(mode), &mut report);
        report.mistakes.into_iter().map(|mistake| mistake.rule).collect()
    }

    #[test]
    fn mistakes_in_keys_are_named() {
        let table: [(&str, u32, &[&str]); 15] = [
            ("auth 1\n1 crc", 0o600, &["key-weak"]),
            ("auth 3\n3 md5 Hello!", 0o400, &[]),
            ("# auth 2\nauth 1\r\n1 sha1 4ece\r\n2 md5 x", 0o600, &[]),
            ("auth 1\n1 crc secret", 0o600, &["key-unexpected"]),
            ("auth 1\n1 sha1", 0o600, &["key-missing"]),
            ("auth 1\n1 sha1 sha1 myAuthkey", 0o600, &["key-words"]),
            ("1 sha1 k\nauth 1", 0o600, &["key-before-auth", "key-missing"]),
            ("auth 2\n1 sha1 k", 0o600, &["key-missing"]),
            ("auth 16\n16 sha1 k", 0o600, &["key-number"]),
            ("auth 1\n1 des k", 0o600, &["key-method"]),
            ("auth 1\n1 sha1 k", 0o640, &["authkeys-mode"]),
            ("auth 1\n1 sha1 k", 0o604, &["authkeys-mode"]),
            ("auth 1\n1 sha1 k", 0o711, &[]),
            ("", 0o600, &["auth-missing"]),
            ("auth\n", 0o600, &["key-before-auth", "key-number", "auth-missing"]),
        ];
        for (text, mode, expected) in table {
            assert_eq!(rules(text, mode), expected, "{text:?} {mode:o}");
        }
    }

    #[test]
    fn keys_are_never_shown() {
        let mut report = Report::default();
        read("auth 1 1 sha1 geheim\n1 sha1 geheim mehr\ngeheim\n1 crc geheim\n2 geheim", None, &mut report);
        let shown = format!("{report:?}");
        assert!(shown.contains("1 sha1 ***"));
        assert!(!shown.contains("mehr") && !shown.contains("geheim"), "{shown}");
    }
}

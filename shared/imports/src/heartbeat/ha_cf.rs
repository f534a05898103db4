//! `ha.cf`, the main file of Heartbeat: one directive and its values per line. This module parses the lines; `settings`
//! interprets them.

use super::directives::{Directive, Form, find};
use super::dropped::report_dropped;
use super::note_repair;
use crate::File;
use crate::report::{Outcome, Report, short};
use crate::source::{Comments, Line, lines};
use model::sentence;
use model::sentence::Sentence;

/// A directive with its values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub line: u32,
    pub name: &'static str,
    pub value: Value,
    /// Without comments.
    pub text: String,
}

/// The value of a directive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    /// In milliseconds.
    Time(u64),
    Words(Vec<String>),
}

impl Entry {
    /// The values; empty for a duration.
    pub fn words(&self) -> &[String] {
        match &self.value {
            Value::Words(words) => words,
            Value::Time(_) => &[],
        }
    }

    /// The first value.
    pub fn word(&self) -> &str {
        self.words().first().map_or("", String::as_str)
    }
}

/// Parses the file. Lines that Heartbeat rejects are reported and skipped.
pub fn parse(text: &str, report: &mut Report) -> Vec<Entry> {
    let mut entries = Vec::new();
    for line in lines(text, Comments::Anywhere) {
        // Passwords can contain commas and quotes.
        if let Some(("stonith_host", values)) = line.raw.split_once([' ', '\t'])
            && !values.trim().is_empty()
        {
            let values = Value::Words(values.split_whitespace().map(str::to_owned).collect());
            entries.push(Entry { line: line.number, name: "stonith_host", value: values, text: line.raw.clone() });
            continue;
        }
        let words = words_of(&line, report);
        for part in split_joined(&words, &line, report) {
            entries.extend(read(part, &line, report));
        }
    }
    entries
}

/// Values are separated by white space or commas.
fn words_of<'a>(line: &'a Line, report: &mut Report) -> Vec<&'a str> {
    let mut words: Vec<&str> = line.text.split([' ', '\t', ',']).filter(|word| !word.is_empty()).collect();
    if let Some(comment) = words.iter().position(|word| word.starts_with("//")) {
        words.truncate(comment);
        let text = "Heartbeat reads text after // as values, not as a comment";
        report.note(File::HaCf.line(line.number), "slash-comment", text, "ignored; comments begin with #");
    }
    // All values are ASCII.
    if let Some(remark) = words.iter().skip(2).position(|word| !word.is_ascii()) {
        words.truncate(remark + 2);
        let text = "Heartbeat reads the text after the value as more values, not as a comment";
        report.warning(File::HaCf.line(line.number), "remark", text, "ignored; comments begin with #");
    }
    words
}

/// Splits lines that were pasted as one. Requires two more directives on the line, because a single one could be a
/// value, as in `crm respawn`.
fn split_joined<'w, 'a>(words: &'w [&'a str], line: &Line, report: &mut Report) -> Vec<&'w [&'a str]> {
    let is_whole_line = |word: &&str| matches!(*word, "respawn" | "failfast" | "env" | "apiauth");
    if words.is_empty() {
        return Vec::new();
    }
    let starts: Vec<usize> = (1..words.len()).filter(|index| find(words[*index]).is_some()).collect();
    if starts.len() < 2 || words.first().is_some_and(is_whole_line) {
        return vec![words];
    }
    let text =
        sentence!("the line contains {count} directives; Heartbeat reads one per line", count = starts.len() + 1);
    report.warning(File::HaCf.line(line.number), "lines-joined", text, "read as separate lines");
    let ends = starts.iter().copied().chain([words.len()]);
    [0].into_iter().chain(starts.iter().copied()).zip(ends).map(|(start, end)| &words[start..end]).collect()
}

fn read(words: &[&str], line: &Line, report: &mut Report) -> Option<Entry> {
    let (first, values) = words.split_first()?;
    let place = File::HaCf.line(line.number);
    let text = words.join(" ");
    let lower = first.to_ascii_lowercase();
    let Some(directive) = find(&lower) else {
        report_unknown(first, line, report);
        return None;
    };
    if line.is_repaired {
        note_repair(place, report);
    }
    if lower != **first {
        let text = sentence!("Heartbeat does not start with {first}: directives are lower case", first);
        report.note(place, "directive-case", text, sentence!("read as the directive {lower}", lower));
    }
    if let (Form::Word, [_, others @ ..]) = (directive.form, values)
        && !others.is_empty()
    {
        report_dropped(directive.name, others, place, report);
    }
    match read_value(directive, values) {
        Ok(value) => Some(Entry { line: line.number, name: directive.name, value, text }),
        Err(fault) => {
            let hint = "Heartbeat does not start with this line; the default applies";
            report.warning(place, "value-invalid", fault, hint);
            report.fate(place, &text, Outcome::Dropped, "not valid");
            None
        }
    }
}

fn report_unknown(word: &str, line: &Line, report: &mut Report) {
    let place = File::HaCf.line(line.number);
    let (text, hint) = if word.is_ascii() {
        (sentence!("{word} is not a directive; Heartbeat does not start with this line", word = short(word)), "ignored")
    } else {
        let text = sentence!("the line is not a directive; Heartbeat does not start with this line");
        (text, "ignored; it is probably the rest of a comment and needs a # at its start")
    };
    report.warning(place, "directive-unknown", text, hint);
    // It can be a misspelled `stonith_host` line, or the wrapped rest of one, with a password.
    let shown = if line.text.trim() == word { short(word) } else { format!("{} ***", short(word)) };
    report.fate(place, &shown, Outcome::Dropped, "not a directive");
}

fn read_value(directive: &Directive, values: &[&str]) -> Result<Value, Sentence> {
    if values.is_empty() {
        return Err(sentence!("{directive} has no value", directive = directive.name));
    }
    match directive.form {
        Form::Word | Form::Words => Ok(Value::Words(values.iter().map(|word| (*word).to_owned()).collect())),
        Form::Time => {
            let text = values.join(" ");
            let time = parse_time_ms(&text).ok_or_else(|| {
                sentence!(
                    "{value} is not a valid time for {directive}; use seconds (10) or milliseconds (1500ms)",
                    value = short(&text),
                    directive = directive.name
                )
            });
            time.map(Value::Time)
        }
    }
}

/// `2`, `1.5`, `250ms`, `900 us`. Seconds have no unit.
pub fn parse_time_ms(text: &str) -> Option<u64> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(end);
    let (whole, part) = number.split_once('.').unwrap_or((number, ""));
    if (whole.is_empty() && part.is_empty()) || part.contains('.') {
        return None;
    }
    // Nanoseconds, so that all units divide evenly.
    let scale: u64 = match unit.trim() {
        "" => 1_000_000_000,
        "ms" => 1_000_000,
        "us" => 1000,
        _ => return None,
    };
    let whole: u64 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    let part: String = part.chars().chain("000000000".chars()).take(9).collect();
    let part = part.parse::<u64>().ok()?.saturating_mul(scale / 1000) / 1_000_000;
    Some(whole.saturating_mul(scale).saturating_add(part).saturating_add(500_000) / 1_000_000)
}

/// Parses Heartbeat's boolean keywords.
pub fn parse_switch(word: &str) -> Option<bool> {
    match word.to_ascii_lowercase().as_str() {
        "true" | "on" | "yes" | "y" | "1" => Some(true),
        "false" | "off" | "no" | "n" | "0" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_seconds_unless_they_have_a_unit() {
        let table = [
            ("5", Some(5000)),
            ("500ms", Some(500)),
            ("1.5", Some(1500)),
            ("0.1", Some(100)),
            (".5", Some(500)),
            ("1500 us", Some(2)),
            ("250 ms", Some(250)),
            ("10s", None),
            ("2m", None),
            ("", None),
            (".", None),
            ("1.2.3", None),
            ("-1", None),
            ("99999999999999999999", None),
        ];
        for (text, expected) in table {
            assert_eq!(parse_time_ms(text), expected, "{text}");
        }
    }

    /// Line, directive and values.
    type DirectiveLine = (u32, &'static str, Vec<String>);

    fn read_file(text: &str) -> (Vec<DirectiveLine>, Vec<(u32, &'static str)>) {
        let mut report = Report::default();
        let entries = parse(text, &mut report).into_iter();
        let entries = entries.map(|entry| (entry.line, entry.name, entry.words().to_vec())).collect();
        (entries, report.mistakes.into_iter().map(|mistake| (mistake.place.line, mistake.rule)).collect())
    }

    fn words(words: &[&str]) -> Vec<String> {
        words.iter().map(|word| (*word).to_owned()).collect()
    }

    #[test]
    fn values_end_at_a_comment_and_commas_separate_them() {
        let (entries, mistakes) = read_file("node a,b c\n\nucast eth0 10.0.0.2 # peer\n");
        assert_eq!(entries, [(1, "node", words(&["a", "b", "c"])), (3, "ucast", words(&["eth0", "10.0.0.2"]))]);
        assert_eq!(mistakes, []);
    }

    #[test]
    fn remarks_without_a_comment_sign_are_no_values() {
        let (entries, mistakes) = read_file("node a <==主节点 b\nping 10.0.0.1 说明 10.0.0.2\nnode 主");
        let expected = [(1, "node", words(&["a"])), (2, "ping", words(&["10.0.0.1"])), (3, "node", words(&["主"]))];
        assert_eq!((entries, mistakes), (expected.to_vec(), vec![(1, "remark"), (2, "remark")]));
    }

    #[test]
    fn lines_that_stop_heartbeat_are_named() {
        let (entries, mistakes) =
            read_file("deadtime 10s\nnoode a\nKeepalive 2\n网络等\nnode\nping 10.0.0.1 //gateway\n“node” a");
        let read: Vec<_> = entries.iter().map(|(line, name, _)| (*line, *name)).collect();
        assert_eq!(read, [(3, "keepalive"), (6, "ping"), (7, "node")]);
        assert_eq!(entries[1].2, ["10.0.0.1"]);
        assert_eq!(
            mistakes,
            [
                (1, "value-invalid"),
                (2, "directive-unknown"),
                (3, "directive-case"),
                (4, "directive-unknown"),
                (5, "value-invalid"),
                (6, "slash-comment"),
                (7, "characters-replaced"),
            ]
        );
    }

    #[test]
    fn a_file_pasted_as_one_line_is_split_at_its_directives() {
        let (entries, mistakes) = read_file("node a node b serial /dev/ttyS0 baud 19200 deadtime 5\ncrm respawn");
        let read: Vec<_> = entries.iter().map(|(line, name, _)| (*line, *name)).collect();
        assert_eq!(read, [(1, "node"), (1, "node"), (1, "serial"), (1, "baud"), (1, "deadtime"), (2, "crm")]);
        assert_eq!(mistakes, [(1, "lines-joined")]);
    }
}

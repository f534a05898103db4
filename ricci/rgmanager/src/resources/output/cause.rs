//! Finds the cause of a failure in the output of an agent or the log of a unit.
//!
//! The driver marks it in the output (`model::status::with_cause`), from where it reaches events, results of requests
//! and notifications. Secrets and quoted settings are removed before.

use engine::Operation;
use management::formats::quotes;
use model::status::FULL_OUTPUT;
use node::output::excerpt::names_a_fault;

use super::ports;

use crate::resources::run::EXIT_REASON;

/// Maximum length of a cause. The service's page has the longer output.
pub(crate) const CAUSE_BYTES_MAX: usize = 300;

/// How many of the last lines can explain a failed check. Earlier ones were logged while the resource worked.
const RECENT_LINES: usize = 5;

/// Parts of the lines in which systemd reports that a unit failed, but not why.
const OF_SYSTEMD: [&str; 9] = [
    "Job for ",
    "See \"systemctl status",
    "Starting ",
    "Started ",
    "Failed to start ",
    ": Failed with result ",
    " process exited, code=",
    ": Killing process ",
    ": Consumed ",
];

/// Parts of the lines in which systemd reports that a running program was killed; the most specific first.
const KILLED: [&str; 3] = ["OOM killer", "code=dumped", "code=killed"];

/// The one or two lines that explain a failure, as one line. Empty if there is no output.
pub(crate) fn cause(output: &str, operation: Operation) -> String {
    let (commands, lines): (Vec<&str>, Vec<&str>) =
        output.lines().filter(|line| !line.trim().is_empty()).partition(|line| line.starts_with(FULL_OUTPUT));
    let cause = explanation(&lines, operation);
    match commands.first().filter(|_| cause.contains(quotes::HIDDEN)) {
        Some(command) => {
            let command = shortened(bounded(command), 2 * CAUSE_BYTES_MAX / 3);
            format!("{}; {command}", shortened(cause, CAUSE_BYTES_MAX - "; ".len() - command.len()))
        }
        None => cause,
    }
}

fn explanation(lines: &[&str], operation: Operation) -> String {
    if let Some(line) = lines.iter().rfind(|line| ports::is_finding(line)) {
        return bounded(line);
    }
    let is_check = operation == Operation::Monitor;
    let logged: Vec<&str> = lines.iter().copied().filter(|line| !is_header(line)).collect();
    let with = |part: &str| logged.iter().copied().rfind(|line| line.contains(part));
    if let Some(line) = KILLED.into_iter().find_map(with).filter(|_| is_check) {
        return bounded(line);
    }
    let own: Vec<&str> = logged.iter().copied().filter(|line| !is_routine(line)).collect();
    let recent = if is_check { &own[own.len().saturating_sub(RECENT_LINES)..] } else { &own };
    if let Some(message) = quotes::rejection(recent) {
        return bounded(without_level(&message));
    }
    let is_fault = |line: &&str| names_a_fault(line) && !line.to_lowercase().contains("warn");
    let fault = match is_check {
        true => recent.iter().copied().rfind(is_fault),
        false => own.iter().copied().find(is_fault),
    };
    let reason = logged.iter().rev().find_map(|line| line.strip_prefix(EXIT_REASON));
    match (fault.map(without_level), reason) {
        (Some(fault), Some(reason)) if !fault.contains(reason.trim()) => bounded(&format!("{reason}; {fault}")),
        (_, Some(line)) | (Some(line), None) => bounded(line),
        (None, None) => {
            let line = own.last().copied().or_else(|| with(" process exited, code=")).or(lines.first().copied());
            bounded(line.map(without_level).unwrap_or_default())
        }
    }
}

/// The lines that `systemctl status` prints above the log.
fn is_header(line: &str) -> bool {
    line.starts_with([' ', '\t', '×', '●', '○', '↻']) || line.starts_with("TriggeredBy:")
}

fn is_routine(line: &str) -> bool {
    let is_part =
        |part: &&str| if part.starts_with([':', ' ']) { line.contains(*part) } else { line.starts_with(*part) };
    line.starts_with(EXIT_REASON) || OF_SYSTEMD.iter().any(is_part)
}

/// OCF agents and nginx begin their lines with a time and a level.
fn without_level(line: &str) -> &str {
    ["[emerg] ", "ERROR: ", "INFO: "]
        .into_iter()
        .find_map(|level| line.split_once(level))
        .map_or(line, |(_, rest)| rest)
}

/// Without control characters, which would reach terminals, and within `CAUSE_BYTES_MAX`.
fn bounded(line: &str) -> String {
    let mut parts = line.split("\x1b[");
    let first = parts.next().unwrap_or_default();
    let colored = parts.map(|part| part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';'));
    let plain: String = [first].into_iter().chain(colored.map(|part| part.strip_prefix('m').unwrap_or(part))).collect();
    let words: Vec<&str> =
        plain.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty()).collect();
    shortened(words.join(" "), CAUSE_BYTES_MAX)
}

fn shortened(mut text: String, bytes_max: usize) -> String {
    if text.len() > bytes_max {
        let end = (0..=bytes_max - '…'.len_utf8()).rev().find(|&at| text.is_char_boundary(at));
        text.truncate(end.unwrap_or(0));
        text.push('…');
    }
    text
}

#[cfg(test)]
mod tests {
    use management::formats::passwords::Passwords;

    use super::*;
    use crate::resources::output::quoted_settings;

    /// As systemd 252 reports a unit that failed to start with these lines in its log.
    fn unit(log: &str) -> String {
        format!(
            "Job for app.service failed because the control process exited with error code.\n\
             See \"systemctl status app.service\" and \"journalctl -xeu app.service\" for details.\n\
             × app.service - Error tracker\n     Active: failed (Result: exit-code)\n\n\
             Starting app.service - Error tracker...\n{log}\n\
             app.service: Control process exited, code=exited, status=1/FAILURE\n\
             app.service: Failed with result 'exit-code'.\nFailed to start app.service - Error tracker."
        )
    }

    #[test]
    fn failed_start_is_explained_by_the_program_and_not_by_systemd() {
        for (output, expected) in [
            (unit("[warn] cannot tune\ncannot open /etc/app.conf\nstart failed"), "cannot open /etc/app.conf"),
            (unit("reading keys\nthe licence has expired"), "the licence has expired"),
            (unit(""), "app.service: Control process exited, code=exited, status=1/FAILURE"),
            (unit("bind() failed") + "\nport 80 is in use by apache2", "port 80 is in use by apache2"),
            (
                "Failed to start x.service: Unit x.service is masked.".into(),
                "Failed to start x.service: Unit x.service is masked.",
            ),
            (
                "mount: /data: can't read superblock\nocf-exit-reason:Couldn't mount /dev/sdb".into(),
                "Couldn't mount /dev/sdb; mount: /data: can't read superblock",
            ),
            ("ocf-exit-reason:No such disk\nDec 26 ERROR: No such disk".into(), "No such disk"),
            ("\x1b[1;31mfatal\x1b[0m:\tno\x07 space".into(), "fatal: no space"),
            (" \n".into(), ""),
        ] {
            assert_eq!(cause(&output, Operation::Start), expected, "{output}");
        }
    }

    #[test]
    fn failed_check_is_explained_by_the_end_of_the_log() {
        let log = "app.service is failed (failed, result: signal)\nerror: a client disconnected\n1\n2\n3\n4\n";
        let killed = "app.service: Main process exited, code=killed, status=9/KILL";
        assert_eq!(cause(&format!("{log}{killed}"), Operation::Monitor), killed);
        assert_eq!(cause(&format!("{log}fatal: disk full\nbye"), Operation::Monitor), "fatal: disk full");
        assert_eq!(cause(&format!("{log}shutting down"), Operation::Monitor), "shutting down");
    }

    #[test]
    fn long_cause_is_cut_between_characters() {
        let told = cause(&format!("error {}", "集".repeat(500)), Operation::Start);
        assert!(told.len() <= CAUSE_BYTES_MAX && told.ends_with("集…"), "{told}");
    }

    #[test]
    fn rejected_setting_is_explained_by_its_place_and_a_command() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("output/web");
        let log = "AH00526: Syntax error on line 4 of /etc/a.conf:\nIllegal option Zq7\nAction 'start' failed.";
        let output = quoted_settings::withhold_quotes(&unit(log), Some(&Passwords::default()), &file);
        let place = "AH00526: Syntax error on line 4 of /etc/a.conf: Illegal option (hidden)";
        for operation in [Operation::Start, Operation::Monitor] {
            assert_eq!(cause(&output, operation), format!("{place}; {FULL_OUTPUT}cat {}", file.display()));
        }
        assert!(!output.contains("Zq7") && std::fs::read_to_string(file).unwrap().contains(log));
    }
}

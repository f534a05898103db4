//! Counts the results in the output of test programs.

use anyhow::{Result, ensure};

#[derive(Default)]
pub(crate) struct Counts {
    pub(crate) passed: u64,
    pub(crate) failed: u64,
    /// Why they failed: for each a heading and the first lines of its message.
    pub(crate) messages: Vec<String>,
    /// How many more lines of the last message are kept.
    lines_left: usize,
}

/// Begins a line about tests that this machine cannot run, also in .cargo/runner.
pub(crate) const LEFT_OUT: &str = "left out, ";

/// Lines that are kept of the message of a failed test.
const MESSAGE_LINES: usize = 12;

impl Counts {
    pub(crate) fn step(&mut self, name: &str, result: Result<()>) {
        match result {
            Ok(()) => self.passed += 1,
            Err(error) => {
                self.failed += 1;
                self.messages.push(format!("FAILED: {name}: {error:#}"));
            }
        }
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.messages.extend(other.messages);
    }

    /// Prints the closing lines, and fails unless all tests passed.
    pub(crate) fn conclude(&self) -> Result<()> {
        self.messages.iter().for_each(|line| println!("{line}"));
        println!("{} passed, {} failed", self.passed, self.failed);
        ensure!(self.failed == 0 && self.passed > 0, "not everything holds");
        Ok(())
    }

    /// A program that was killed counts as a failure, too.
    pub(crate) fn note_bad_end(&mut self, program: &str, succeeded: bool) {
        if !succeeded && self.failed == 0 {
            self.failed += 1;
            self.messages.push(format!("FAILED: {program} ended without reporting a failed test"));
        }
    }

    /// Adds a line of one program, such as `test result: ok. 12 passed; 0 failed; 0 ignored; …`.
    pub(crate) fn read(&mut self, line: &str) {
        self.read_message(line);
        if line.starts_with(LEFT_OUT) || line.starts_with("HANGS: ") {
            self.messages.push(line.to_owned());
        }
        let Some(rest) = line.trim().strip_prefix("test result:") else { return };
        // The program's own result is the last one.
        for part in rest.split([';', '.']) {
            let mut words = part.split_whitespace();
            let (Some(number), Some(what)) = (words.next().and_then(|word| word.parse::<u64>().ok()), words.next())
            else {
                continue;
            };
            match what {
                "passed" => self.passed = number,
                "failed" => self.failed = number,
                _ => {}
            }
        }
    }

    /// Keeps the beginning of the output below `---- its_name stdout ----`, and of the cause, which can follow long logs.
    fn read_message(&mut self, line: &str) {
        let is_panic = line.starts_with("thread '") && line.contains(" panicked at ");
        let is_late_cause = self.lines_left == 0 && (is_panic || line.starts_with("Error: "));
        if (line.starts_with("---- ") && line.ends_with(" ----")) || line == "Caused by:" || is_late_cause {
            self.messages.push(line.to_owned());
            self.lines_left = MESSAGE_LINES;
        } else if line.eq_ignore_ascii_case("stack backtrace:") || line == "failures:" {
            self.lines_left = 0;
        } else if self.lines_left > 0 && !line.trim().is_empty() {
            self.messages.push(line.to_owned());
            self.lines_left -= 1;
        }
    }
}

impl std::iter::Sum for Counts {
    fn sum<I: Iterator<Item = Self>>(parts: I) -> Self {
        let mut total = Self::default();
        parts.for_each(|part| total.add(part));
        total
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_of_a_failed_test_is_kept_without_its_backtrace() {
        let printed = "test web::moves ... FAILED\n\nfailures:\n\n---- web::moves stdout ----\n\nthread 'web::moves' panicked at \
                       web.rs:7:5:\nno owner\nstack backtrace:\n   0: main\n\n\nfailures:\n    web::moves\n\n\
                       test result: FAILED. 3 passed; 1 failed; 0 ignored";
        let mut counts = Counts::default();
        printed.lines().for_each(|line| counts.read(line));
        assert_eq!((counts.passed, counts.failed), (3, 1));
        let kept = ["---- web::moves stdout ----", "thread 'web::moves' panicked at web.rs:7:5:", "no owner"];
        assert_eq!(counts.messages, kept);
    }

    #[test]
    fn cause_is_kept_after_long_logs() {
        let logs = "a line of a log\n".repeat(100);
        let printed =
            format!("---- db stdout ----\nError: {logs}\nCaused by:\n    lost data\n\nStack backtrace:\n   0: main");
        let mut counts = Counts::default();
        printed.lines().for_each(|line| counts.read(line));
        assert_eq!(counts.messages[MESSAGE_LINES + 1..], ["Caused by:", "    lost data"]);

        let printed = format!("---- db stdout ----\n{logs}thread 'db' panicked at db.rs:7:5:\nno page");
        let mut counts = Counts::default();
        printed.lines().for_each(|line| counts.read(line));
        assert_eq!(counts.messages[MESSAGE_LINES + 1..], ["thread 'db' panicked at db.rs:7:5:", "no page"]);
    }

    #[test]
    fn quoted_results_are_not_counted() {
        let printed = "test story ... FAILED\n\nfailures:\n\n---- story stdout ----\ntest story ... FAILED\n\
                       test result: FAILED. 0 passed; 1 failed\nfailures:\n    story\n\
                       test result: FAILED. 199 passed; 1 failed";
        let mut counts = Counts::default();
        printed.lines().for_each(|line| counts.read(line));
        assert_eq!((counts.passed, counts.failed), (199, 1));
    }
}

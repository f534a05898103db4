//! Formats log lines for the systemd journal: with a priority (sd-daemon(3)) and without a timestamp, which the
//! journal adds.
//!
//! Used by `rgmanager`, `ricci` and `luci` when their standard error is connected to the journal.
// SPDX-License-Identifier: MIT OR Apache-2.0

use std::fmt;
use std::os::unix::fs::MetadataExt as _;

use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// Whether standard error goes to the journal (systemd.exec(5), `JOURNAL_STREAM`). The variable is inherited, so it
/// applies only if it identifies this stream.
pub fn is_connected() -> bool {
    let named = std::env::var("JOURNAL_STREAM").unwrap_or_default();
    std::fs::metadata("/proc/self/fd/2").is_ok_and(|stream| names(&named, stream.dev(), stream.ino()))
}

fn names(variable: &str, device: u64, inode: u64) -> bool {
    variable == format!("{device}:{inode}")
}

/// One event as lines for the journal.
#[derive(Debug, Clone, Copy)]
pub struct JournalLine;

impl<S, N> FormatEvent<S, N> for JournalLine
where
    S: Subscriber + for<'lookup> LookupSpan<'lookup>,
    N: for<'writer> FormatFields<'writer> + 'static,
{
    fn format_event(&self, ctx: &FmtContext<'_, S, N>, mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let mut text = String::new();
        ctx.field_format().format_fields(Writer::new(&mut text), event)?;
        writer.write_str(&with_priority(*event.metadata().level(), &text))
    }
}

/// The journal stores each line as a separate entry, so each needs the priority.
fn with_priority(level: Level, text: &str) -> String {
    let priority = match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 6,
        Level::DEBUG | Level::TRACE => 7,
    };
    text.lines().map(|line| format!("<{priority}>{line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_has_the_priority_of_its_level() {
        assert_eq!(with_priority(Level::WARN, "web failed\nsee the agent"), "<4>web failed\n<4>see the agent\n");
        assert_eq!(with_priority(Level::ERROR, "x"), "<3>x\n");
        assert_eq!(with_priority(Level::INFO, "x"), "<6>x\n");
        assert_eq!(with_priority(Level::DEBUG, "x"), "<7>x\n");
    }

    #[test]
    fn journal_is_detected_only_for_the_matching_stream() {
        assert!(names("9:4711", 9, 4711));
        assert!(!names("9:4712", 9, 4711));
        assert!(!names("", 9, 4711));
    }
}

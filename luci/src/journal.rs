//! Log lines for the systemd journal, each prefixed with its priority (sd-daemon(3)).
//!
//! Used by `main` when standard error is connected to the journal, which adds the time itself.

use std::io::{self, StderrLock, Write as _};
use std::os::unix::fs::MetadataExt as _;

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

/// Whether standard error goes to the journal. The variable is inherited, so it counts only if it identifies this
/// stream (systemd.exec(5), `JOURNAL_STREAM`).
pub fn is_connected() -> bool {
    let stream = std::fs::metadata("/proc/self/fd/2").map(|stream| format!("{}:{}", stream.dev(), stream.ino()));
    stream.is_ok_and(|stream| std::env::var("JOURNAL_STREAM").is_ok_and(|named| named == stream))
}

/// Writes to standard error, prefixed with the event's priority.
#[derive(Debug, Clone, Copy)]
pub struct Journal;

impl<'a> MakeWriter<'a> for Journal {
    type Writer = StderrLock<'static>;

    fn make_writer(&'a self) -> Self::Writer {
        io::stderr().lock()
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> Self::Writer {
        let mut stderr = io::stderr().lock();
        // There is nowhere to report a failed log write.
        let _ = write!(stderr, "<{}>", priority(*event.level()));
        stderr
    }
}

fn priority(level: Level) -> u8 {
    match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 6,
        Level::DEBUG | Level::TRACE => 7,
    }
}

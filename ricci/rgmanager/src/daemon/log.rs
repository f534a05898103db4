//! The daemon's log format on standard error: `Nov 21 02:03:04.567 rgmanager: text`, with `warning:` or `error:` before
//! the text; in the journal only the text, with its priority. Set up once by `main`.

use std::fmt;
use std::sync::OnceLock;

use time::macros::format_description;
use time::{OffsetDateTime, UtcOffset};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use node::journal::{self, JournalLine};

/// `RGMANAGER_LOG` sets the log level, e.g. `debug`.
pub const LEVEL_VARIABLE: &str = "RGMANAGER_LOG";

enum LineFormat {
    Journal,
    Plain {
        /// Read once while there is a single thread; reading it later is not safe on Unix.
        offset: UtcOffset,
    },
}

/// The level if neither the environment nor cluster.conf sets one.
const LEVEL: &str = "info";

type SetLevel = Box<dyn Fn(&str) + Send + Sync>;

/// Changes the level of the process-wide log. Unset before logging starts, and permanently if the environment sets the
/// level.
static SET_LEVEL: OnceLock<SetLevel> = OnceLock::new();

/// Applies the log level of cluster.conf (`Conf::log_level`; `None`: the default).
pub fn follow(level: Option<usize>) {
    if let Some(set_level) = SET_LEVEL.get() {
        set_level(level.map_or(LEVEL, word));
    }
}

/// Maps a syslog level to a level of this log.
fn word(level: usize) -> &'static str {
    match level {
        0..=3 => "error",
        4 => "warn",
        5 | 6 => "info",
        _ => "debug",
    }
}

/// Starts logging to standard error. Call this before starting any thread.
pub fn start() {
    let line = match journal::is_connected() {
        true => LineFormat::Journal,
        false => LineFormat::Plain { offset: UtcOffset::current_local_offset().unwrap_or(UtcOffset::UTC) },
    };
    let chosen = tracing_subscriber::EnvFilter::try_from_env(LEVEL_VARIABLE);
    let is_chosen = chosen.is_ok();
    let filter = chosen.unwrap_or_else(|_| tracing_subscriber::EnvFilter::new(LEVEL));
    let log = tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        // The journal and log files need plain text, which also works on a terminal.
        .with_ansi(false)
        .with_env_filter(filter)
        .event_format(line)
        .with_filter_reloading();
    if !is_chosen {
        let handle = log.reload_handle();
        let set_level = move |level: &str| {
            if let Err(error) = handle.reload(tracing_subscriber::EnvFilter::new(level)) {
                tracing::error!("cannot change the log level: {error}");
            }
        };
        // Called once, by `main`.
        let _ = SET_LEVEL.set(Box::new(set_level));
    }
    log.init();
}

impl<S, N> FormatEvent<S, N> for LineFormat
where
    S: Subscriber + for<'lookup> LookupSpan<'lookup>,
    N: for<'writer> FormatFields<'writer> + 'static,
{
    fn format_event(&self, ctx: &FmtContext<'_, S, N>, mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let Self::Plain { offset } = self else { return JournalLine.format_event(ctx, writer, event) };
        let now = OffsetDateTime::now_utc().to_offset(*offset);
        let format =
            format_description!("[month repr:short] [day padding:space] [hour]:[minute]:[second].[subsecond digits:3]");
        let stamp = now.format(format).map_err(|_| fmt::Error)?;
        let word = match *event.metadata().level() {
            Level::ERROR => "error: ",
            Level::WARN => "warning: ",
            Level::INFO => "",
            Level::DEBUG | Level::TRACE => "debug: ",
        };
        write!(writer, "{stamp} rgmanager: {word}")?;
        ctx.field_format().format_fields(writer.by_ref(), event)?;
        writeln!(writer)
    }
}

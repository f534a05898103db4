//! Standard input and output of the commands: data goes to stdout, messages go to stderr.
//!
//! A closed pipe (`clustat | head -1`) ends the program silently. Other write errors, such as a full disk, end it
//! with an error message, because truncated output must not look complete.

use std::io::{self, BufRead, IsTerminal, Write};
use std::process;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

static IS_OUTPUT_OPTIONAL: AtomicBool = AtomicBool::new(false);

/// From now on, the program continues without its output.
pub(crate) fn outlive_terminal() {
    IS_OUTPUT_OPTIONAL.store(true, Ordering::Relaxed);
}

fn captured() -> MutexGuard<'static, Option<String>> {
    static CAPTURED: Mutex<Option<String>> = Mutex::new(None);
    CAPTURED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns what `work` prints, which goes to stderr meanwhile.
pub(crate) fn capture<T>(work: impl FnOnce() -> T) -> (T, String) {
    *captured() = Some(String::new());
    let result = work();
    (result, captured().take().unwrap_or_default())
}

/// Writes data to stdout. Exits on errors.
pub fn print(text: &str) {
    if let Some(captured) = captured().as_mut() {
        captured.push_str(text);
        let _ = io::stderr().write_all(text.as_bytes());
        return;
    }
    let mut stdout = io::stdout().lock();
    let Err(error) = stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()) else { return };
    if IS_OUTPUT_OPTIONAL.load(Ordering::Relaxed) {
        return;
    }
    if error.kind() == io::ErrorKind::BrokenPipe {
        process::exit(0);
    }
    complain(&format!("cannot write to standard output: {error}"));
    process::exit(1);
}

/// Prints a message on stderr. Write errors are ignored.
pub fn complain(text: &str) {
    let mut stderr = io::stderr().lock();
    let _ = writeln!(stderr, "{}", text.trim_end_matches('\n'));
}

/// Reads one line from stdin without the line break. `None` at the end of the input.
pub fn read_line() -> Option<String> {
    let mut line = String::new();
    match io::stdin().lock().read_line(&mut line) {
        Ok(count) if count > 0 => Some(line.trim_end_matches(['\n', '\r']).to_owned()),
        _ => None,
    }
}

/// Asks a question on stderr. Any answer but yes is a no.
pub(crate) fn confirm(question: &str) -> bool {
    // Without a prompt, nobody answers yes.
    let _ = write!(io::stderr(), "{question} ");
    read_line().is_some_and(|answer| ["y", "yes"].contains(&answer.trim().to_lowercase().as_str()))
}

/// Whether to use colors: stdout is a terminal that supports them, and `NO_COLOR` is not set.
pub fn wants_color() -> bool {
    let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    io::stdout().is_terminal() && !is_set("NO_COLOR") && std::env::var_os("TERM").is_some_and(|term| term != "dumb")
}

/// Width of the terminal. 80 columns if stdout is not a terminal.
pub fn terminal_width() -> usize {
    let stdout = io::stdout();
    if !stdout.is_terminal() {
        return 80;
    }
    let from_environment = std::env::var("COLUMNS").ok().and_then(|columns| columns.parse::<usize>().ok());
    let columns =
        from_environment.or_else(|| rustix::termios::tcgetwinsize(&stdout).ok().map(|size| usize::from(size.ws_col)));
    // The name columns need at least this width.
    columns.filter(|columns| *columns >= 40).unwrap_or(80)
}

//! Says at Ctrl-C that a request continues. The command still ends by the signal, so that a shell leaves its loop.

use std::path::Path;
use std::sync::{Mutex, Once, PoisonError};

use machine::process::inheriting;
use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};

use crate::terminal::console::complain;

static TEXT: Mutex<Option<&str>> = Mutex::new(None);

/// Prints `text` if `work` is interrupted.
pub(crate) fn explained<T>(text: &'static str, work: impl FnOnce() -> T) -> T {
    static WATCH: Once = Once::new();
    let set = |text| *TEXT.lock().unwrap_or_else(PoisonError::into_inner) = text;
    set(Some(text));
    // Without the handler, only the text is missing.
    WATCH.call_once(|| drop(watch()));
    let result = work();
    set(None);
    result
}

fn watch() -> std::io::Result<()> {
    if is_ignored()? {
        return Ok(());
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut interrupt = runtime.block_on(async { signal(SignalKind::interrupt()) })?;
    let end = move || {
        runtime.block_on(interrupt.recv());
        // The lock keeps the command from continuing.
        let text = TEXT.lock().unwrap_or_else(PoisonError::into_inner);
        text.iter().for_each(|text| complain(&format!("\n{text}")));
        // Only a new program gets the default action back without unsafe code.
        drop(inheriting::replace(Path::new("/bin/sh"), "/bin/sh", ["-c", "kill -INT $$"]));
        std::process::exit(128 + Signal::INT.as_raw());
    };
    std::thread::Builder::new().spawn::<_, ()>(end).map(drop)
}

/// As it is for the background jobs of a script.
fn is_ignored() -> std::io::Result<bool> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let mask = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    Ok(mask.is_some_and(|mask| mask & (1 << (Signal::INT.as_raw() - 1)) != 0))
}

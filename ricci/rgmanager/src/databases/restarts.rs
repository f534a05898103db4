//! Why a running server should restart, apart from its settings: an operator has requested it, or its program was
//! replaced. Only the request causes a restart.

use std::path::PathBuf;

use model::conf::services::databases::Database;

use super::server::run_folder;
use super::unit;

/// Has the number `restart` that the database had when its server started. It outlasts this daemon, but no reboot.
fn record(database: &Database) -> PathBuf {
    run_folder(&database.name).join("restart")
}

/// Called before a start: it fulfils all requests so far.
pub(super) fn note_start(database: &Database) {
    let created =
        machine::atomic_files::create_folder(&run_folder(&database.name), 0o755).map_err(|error| error.to_string());
    let written =
        || std::fs::write(record(database), database.restart().to_string()).map_err(|error| error.to_string());
    if let Err(why) = created.and_then(|()| written()) {
        tracing::warn!("database {}: cannot record the start of its server: {why}", database.name);
    }
}

/// The last request that the running server has fulfilled.
pub(super) fn fulfilled(database: &Database) -> u64 {
    let recorded = std::fs::read_to_string(record(database)).ok().and_then(|text| text.parse().ok());
    recorded.unwrap_or_else(|| {
        note_start(database);
        database.restart()
    })
}

/// The program of the unit's server, if a package has replaced or removed that file since the start.
pub(super) async fn replaced_program(unit: &str) -> Option<String> {
    let program = std::fs::read_link(format!("/proc/{}/exe", unit::main_pid(unit).await?)).ok()?;
    // dpkg keeps the old file under another name until the package is unpacked.
    Some(program.to_str()?.strip_suffix(" (deleted)")?.trim_end_matches(".dpkg-tmp").to_owned())
}

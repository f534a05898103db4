//! The replicated folders that this node has, whether or not a service uses them, and which data is in them.

pub mod files_and_store;
pub mod mount_points;

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::time::Duration;

use machine::atomic_files::off_loop;
use machine::process::stdout_if_success;
use management::setup::folders::contents::SUPERBLOCK;
use management::setup::folders::{Contents, DataState, Space, find, mountpoint_of};
use management::setup::storage::drbd::is_name;
use model::conf::types::Conf;
use rustix::fs::OFlags;

pub const DEFINITIONS: &str = "/etc/drbd.d";
/// The largest sector, to which direct I/O is aligned.
const SECTOR: usize = 4096;
const WAIT: Duration = Duration::from_secs(60);

/// `None` for any other DRBD resource.
pub fn mountpoint(name: &str) -> Option<String> {
    let text = fs::read_to_string(is_name(name).then(|| format!("{DEFINITIONS}/{name}.res"))?).ok()?;
    mountpoint_of(&text).map(str::to_owned)
}

/// The names and mount points of all folders.
pub fn all() -> BTreeMap<String, String> {
    let files = fs::read_dir(DEFINITIONS).into_iter().flatten().flatten();
    let names = files.filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(".res")?.to_owned()));
    names.filter_map(|name| mountpoint(&name).map(|path| (name, path))).collect()
}

/// Those of `all` that no service has.
pub fn unused(conf: &Conf) -> BTreeMap<String, String> {
    all().into_iter().filter(|(name, _)| find(conf, name).is_none()).collect()
}

/// Reads below DRBD, so it also works on the standby.
pub async fn contents(name: &str) -> Contents {
    match stdout_if_success("drbdadm", &["sh-ll-dev", name], WAIT).await {
        Some(disk) if disk == Space::File.device(name) && !Path::new(&disk).exists() => {
            contents_of(&Space::file(name)).await
        }
        Some(disk) => contents_of(&disk).await,
        None => Contents::of(DataState::Unreadable),
    }
}

/// Bypasses the page cache, as the writes of DRBD do.
pub async fn contents_of(device: &str) -> Contents {
    let device = device.to_owned();
    let read = off_loop(move || -> io::Result<Contents> {
        let file = OpenOptions::new().read(true).custom_flags(OFlags::DIRECT.bits().cast_signed()).open(device)?;
        let mut buffer = vec![0; 2 * SECTOR];
        let start = buffer.as_ptr().align_offset(SECTOR);
        let sector = &mut buffer[start..start + SECTOR];
        file.read_exact_at(sector, 0)?;
        Ok(Contents::read(&sector[SUPERBLOCK]))
    });
    tokio::time::timeout(WAIT, read).await.ok().and_then(Result::ok).unwrap_or(Contents::of(DataState::Unreadable))
}

/// The version of DRBD that is loaded, or that the next boot will load, unless both are 8.4.
pub async fn unsupported_drbd() -> Option<String> {
    let states = tokio::fs::read_to_string("/proc/drbd").await.unwrap_or_default();
    let loaded = states.split_whitespace().nth(1).map(str::to_owned);
    let installed = stdout_if_success("modinfo", &["--field", "version", "drbd"], WAIT).await;
    loaded.into_iter().chain(installed).find(|version| !version.is_empty() && !version.starts_with("8."))
}

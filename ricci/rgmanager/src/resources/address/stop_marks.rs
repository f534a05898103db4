//! Marks an address whose stop has begun, so that rgmanager does not put it back. The mark is a file, because
//! `rg_test` stops the resources of a frozen service without the daemon.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use engine::Operation;

use super::probe::any_address_of;
use super::record::FOLDER;
use crate::resources::run::RunSpec;

fn path(address: IpAddr) -> PathBuf {
    Path::new(FOLDER).join(format!("{address}.stopped"))
}

/// Called before each run. Without the folder, no daemon watches an address.
pub(crate) fn before_run(spec: &RunSpec) {
    let Some(address) = any_address_of(spec).filter(|_| spec.operation == Operation::Stop) else { return };
    if let Err(error) = std::fs::write(path(address), "")
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::warn!("cannot record the stop of {address}: {error}");
    }
}

/// Called after a successful run.
pub(crate) fn after_success(spec: &RunSpec) {
    if let Some(address) = any_address_of(spec).filter(|_| spec.operation == Operation::Start || spec.is_probe()) {
        // Most addresses have no mark.
        let _ = std::fs::remove_file(path(address));
    }
}

pub(super) fn prepare() -> std::io::Result<()> {
    std::fs::create_dir_all(FOLDER)
}

pub(super) fn is_marked(address: IpAddr) -> bool {
    path(address).exists()
}

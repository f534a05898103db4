//! The daemon's part in a take-over from another cluster manager, and in the hand-back.
//! ricci asks for it with a `TakeOverMarker`.

use std::path::Path;

use machine::atomic_files;
use model::attributes::AttributeChange;
use node::take_over::TakeOverMarker;

use super::options::Options;

pub(crate) fn is_set(marker: TakeOverMarker, options: &Options) -> bool {
    marker.path(&options.socket).exists()
}

pub(crate) fn clear(marker: TakeOverMarker, options: &Options) {
    remove(&marker.path(&options.socket));
}

/// Reads and deletes `TakeOverMarker::Attributes`.
pub(crate) fn take_attributes(options: &Options) -> Vec<AttributeChange> {
    let Ok(Some(bytes)) = atomic_files::read(&TakeOverMarker::Attributes.path(&options.socket)) else {
        return Vec::new();
    };
    clear(TakeOverMarker::Attributes, options);
    serde_json::from_slice(&bytes).unwrap_or_else(|error| {
        tracing::warn!("cannot read the attributes from Pacemaker: {error}");
        Vec::new()
    })
}

/// Deletes what would make a later daemon treat the services as its own.
pub(crate) fn release(options: &Options) {
    tracing::info!("the services are handed back to another cluster manager; they keep running");
    remove(&options.places.started);
    clear(TakeOverMarker::Release, options);
}

fn remove(path: &Path) {
    if let Err(error) = atomic_files::remove_all(path) {
        tracing::warn!("{}", model::chain(&error));
    }
}

//! Replicated folders: a file system on DRBD between two nodes, in whatever space they have.
//!
//! Pure. `input` reads the entries, `review` checks the nodes and chooses the `space`, `edits` changes cluster.conf,
//! `contents` identifies the data, and `state_text` describes the state. ricci runs the steps of `wire`, in the order
//! that `procedures::folders` gives them.

pub mod contents;
pub mod edits;
mod input;
mod review;
mod space;
pub mod state_text;
mod wire;

pub use contents::{Contents, DataState};
pub use input::{FolderSpec, NewFolder, find, parse_size, resource_name};
pub(super) use input::{check_mountpoint, clean_path};
pub use review::{ExistingFolder, Nodes, Survey, review_existing, review_folder, review_growth, review_removal};
pub use space::{FILES, Space};
pub use wire::{
    BackingSpace, CopyProgress, FolderData, FolderFacts, FolderQuery, FolderStep, Layout, VolumePass, mountpoint_of,
    render, secret_name,
};

#[cfg(test)]
mod tests;

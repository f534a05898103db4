//! Replicated folders: a file system on DRBD between two nodes, in whatever space they have.
//!
//! Pure. `wanted` reads the entries, `review` checks the nodes and chooses the `space`, `edits` changes cluster.conf,
//! `contents` identifies the data, and `words` describes the state. ricci runs the steps of `wire`, in the order that
//! `procedures::folder` gives them.

pub mod contents;
pub mod edits;
mod review;
mod space;
mod wanted;
mod wire;
pub mod words;

pub use contents::{Contents, DataState};
pub use review::{ExistingFolder, Nodes, Survey, review_existing, review_folder, review_growth, review_removal};
pub use space::{FILES, Space};
pub use wanted::{FolderSpec, NewFolder, find, parse_size, resource_name};
pub(super) use wanted::{check_mountpoint, clean_path};
pub use wire::{
    BackingSpace, CopyProgress, FolderData, FolderFacts, FolderQuery, FolderStep, Layout, mountpoint_of, render,
    secret_name,
};

#[cfg(test)]
mod tests;

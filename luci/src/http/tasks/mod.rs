//! The pages of tasks.

pub(super) mod pages;
pub(super) mod panels;
mod undo;

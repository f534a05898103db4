//! The Storage page.

pub(super) mod pages;
pub(super) mod panels;

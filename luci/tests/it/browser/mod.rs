//! Tests of all pages and of everyday tasks in Chromium.

mod actions;
mod building;
mod everyday;
mod forms;
mod link;
pub(crate) mod pages;
mod states;

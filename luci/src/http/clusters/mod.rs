//! Pages for clusters as a whole: the list, creating, importing and destroying one, its guide, tags, managers and
//! witness.

pub(super) mod destroy;
pub(super) mod guide;
mod guide_panel;
pub(super) mod import;
pub(super) mod managers;
pub(super) mod network_work;
pub(super) mod pages;
pub(super) mod panels;
pub(super) mod power_off;
pub(super) mod removal;
pub(super) mod tags;
pub(super) mod witness;

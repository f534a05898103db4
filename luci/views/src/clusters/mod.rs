//! Views of clusters as a whole: the list with its search, the guide, imports, managers and the witness.

pub mod guide;
pub mod import;
pub mod managers;
pub mod network_work;
pub mod pages;
pub mod search;
pub mod witness;

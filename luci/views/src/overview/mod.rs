//! Views of the overview of a cluster: its problems, its figures, and the matrix of services and nodes.

pub mod matrix;
pub mod pages;
pub mod problem_panel;
pub mod tiles;

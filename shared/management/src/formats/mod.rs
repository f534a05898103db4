//! Formats of text for people and for other programs.

pub mod addresses;
pub mod commands;
pub mod masking;
pub mod openmetrics;
pub mod page;
pub mod passwords;
pub mod period;
pub mod point_in_time;
pub mod quotes;
pub mod secret_marks;

//! Tasks of `ccs`: running a procedure, its saved steps, its progress, and the list of unfinished tasks.

mod hand_over;
mod journal;
pub(super) mod list;
mod progress;
#[cfg(test)]
mod released_tasks;
pub(super) mod run;

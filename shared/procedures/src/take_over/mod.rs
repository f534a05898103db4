//! Procedures that take services over from another cluster manager, or hand them back.

pub mod completion;
pub mod hand_back;
pub mod keepalived;
pub mod pacemaker;
pub(crate) mod shared_steps;

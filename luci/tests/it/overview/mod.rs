//! Tests of the overview, the lists, and their live updates.

mod lists;
pub(crate) mod live;
mod offers;
mod situations;
pub(crate) mod sizes;

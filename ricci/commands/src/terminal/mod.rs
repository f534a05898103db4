//! What the commands print and read: standard streams, times, predictions, and the notice at Ctrl-C.

pub mod clock;
pub mod console;
pub(crate) mod interruption;
pub(crate) mod prediction;

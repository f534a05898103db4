//! Delivers arbitrary bytes as group messages, unchanged and adapted, to busy members and to one without a state.
#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use sim::nonsense::{Listener, deliver, listeners};

static LISTENERS: LazyLock<Vec<Listener>> = LazyLock::new(listeners);

fuzz_target!(|bytes: &[u8]| {
    deliver(&LISTENERS, bytes);
});

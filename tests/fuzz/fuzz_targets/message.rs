//! Delivers arbitrary bytes as group messages, unchanged and adapted, to busy members and to one without a state.
#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use sim::nonsense::{Listener, deliver, listeners};
use sim::pieces::FragmentPool;

static LISTENERS: LazyLock<Vec<Listener>> = LazyLock::new(listeners);

// Creating the members takes seconds, which must not count as the time of the first input.
fuzz_target!(init: LazyLock::force(&LISTENERS), |bytes: &[u8]| {
    deliver(&LISTENERS, bytes);
});

fuzz::mutator!(FragmentPool::collect(&parsers::files("tests/fuzz/corpus/message", ""), &[]));

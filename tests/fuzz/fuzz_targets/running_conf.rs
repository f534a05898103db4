//! Runs valid configurations on simulated nodes (`sim::any_conf`).
#![no_main]

use sim::any_conf::{run, samples};
use sim::pieces::{FragmentPool, literals};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    // The length selects the faults, so that a small change keeps them.
    run(&String::from_utf8_lossy(bytes), bytes.len() as u64 / 16);
});

fuzz::mutator!(FragmentPool::collect(
    &samples(),
    &literals(&["shared/model/src/conf", "shared/model/src/agents", "shared/model/tests/it"])
));
